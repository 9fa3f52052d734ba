//! The results of transforms. They are deleted together with their event's payload.

use std::ops::RangeInclusive;

use pushrail_model::delivery::{AttemptMark, DeliveryKey};
use pushrail_model::ids::{EventSeq, TenantNo};
use pushrail_model::payload::TransformResult;
use pushrail_model::shard::Partition;

use crate::keys::{TransformResultKey, prefix};
use crate::store::{KeyRange, StoreError};
use crate::tables::{self, RowKey};
use crate::txn::Txn;

impl RowKey for TransformResultKey {
    type Value = TransformResult;
}

impl TransformResultKey {
    /// Returns the key of the result of the transform that `attempt` ran.
    pub(crate) fn for_attempt(delivery: &DeliveryKey, attempt: &AttemptMark) -> Self {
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

/// Deletes the transform results of each event in the range `events` for which `should_delete` returns true.
pub(crate) fn delete_transform_results(
    txn: &mut Txn<'_>,
    (partition, tenant): (Partition, TenantNo),
    events: RangeInclusive<EventSeq>,
    should_delete: impl Fn(&EventSeq) -> bool,
) -> Result<(), StoreError> {
    let range = KeyRange {
        start: prefix(&[&partition, &tenant, events.start()]),
        ..KeyRange::prefix(&prefix(&[&partition, &tenant, events.end()]))
    };
    let mut keys = Vec::new();
    tables::scan_keys(txn, range, |key: TransformResultKey| {
        keys.push(key);
        Ok(tables::continue_if(true))
    })?;
    for key in keys.iter().filter(|key| should_delete(&key.seq)) {
        tables::delete(txn, key);
    }
    Ok(())
}
