//! Checks that the key of a private event is stored for as long as it is needed and no longer. Also checks that no
//! transform result outlives its event's payload.

use std::collections::BTreeMap;

use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::ids::EventId;

use super::{InvariantChecker, all_rows};
use crate::keys::{TransformResultKey, WorkingKeyRowKey};
use crate::store::{StoreError, StoreReader};
use crate::tables::events;
use crate::working_keys;

pub(super) fn check_payload_keys_and_erasure(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let mut needed: BTreeMap<WorkingKeyRowKey, u32> = BTreeMap::new();
    for (key, delivery) in all_rows::<DeliveryKey>(read)? {
        match (delivery.content, delivery.state.is_open()) {
            (PayloadState::Sealed, true) => *needed.entry(working_keys::storage_key(&key)).or_default() += 1,
            (PayloadState::Expunged, true) => check.violations.push(format!(
                "{key:?} is scheduled or dead, but its payload was erased"
            )),
            (PayloadState::Plain, _) | (_, false) => {}
        }
    }
    let held = all_rows::<WorkingKeyRowKey>(read)?
        .into_iter()
        .map(|(key, held)| (key, held.open));
    check.expect_same_keys("working keys", &needed.into_iter().collect(), &held.collect());
    for (key, _) in all_rows::<TransformResultKey>(read)? {
        let event = events::get(
            read,
            key.tenant,
            EventId {
                partition: key.partition,
                seq: key.seq,
            },
        )?;
        check.record_violation_unless(event.is_some_and(|event| event.stripped.is_none()), || {
            format!("the transform result {key:?} is still stored, although its event's payload was deleted")
        });
    }
    Ok(())
}
