//! The results of transforms. They are deleted together with their event's payload.

use std::ops::RangeInclusive;

use pushrail_model::delivery::{AttemptMark, DeliveryKey};
use pushrail_model::ids::{EventSeq, TenantNo};
use pushrail_model::payload::TransformResult;
use pushrail_model::shard::Partition;

use crate::keys::{TransformedKey, prefix};
use crate::store::{KeyRange, StoreError};
use crate::tables::{self, Row};
use crate::txn::Txn;

impl Row for TransformedKey {
    type Value = TransformResult;
}

impl TransformedKey {
    /// Returns the key of the result of the transform that `attempt` ran.
    pub(crate) fn of(delivery: &DeliveryKey, attempt: &AttemptMark) -> Self {
        Self {
            partition: delivery.partition,
            tenant: delivery.tenant,
            seq: delivery.seq,
            destination: delivery.destination,
            run: attempt.run,
            number: attempt.number,
            epoch: attempt.epoch,
        }
    }
}

/// Deletes the transform results of each event in the range `events` for which `goes` returns true.
pub(crate) fn delete(
    txn: &mut Txn<'_>,
    (partition, tenant): (Partition, TenantNo),
    events: RangeInclusive<EventSeq>,
    goes: impl Fn(&EventSeq) -> bool,
) -> Result<(), StoreError> {
    let range = KeyRange {
        start: prefix(&[&partition, &tenant, events.start()]),
        ..KeyRange::prefix(&prefix(&[&partition, &tenant, events.end()]))
    };
    let mut keys = Vec::new();
    tables::scan_keys(txn, range, |key: TransformedKey| {
        keys.push(key);
        Ok(tables::more(true))
    })?;
    for key in keys.iter().filter(|key| goes(&key.seq)) {
        tables::delete(txn, key);
    }
    Ok(())
}
