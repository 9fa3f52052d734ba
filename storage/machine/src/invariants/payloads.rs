//! Checks that the key of a private event is stored for as long as it is needed and no longer. Also checks that no
//! transform result outlives its event's payload.

use std::collections::BTreeMap;

use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::ids::EventId;

use super::{Check, all};
use crate::keys::{HeldKeyKey, TransformedKey};
use crate::store::{Read, StoreError};
use crate::tables::events;
use crate::working_keys;

pub(super) fn check(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let mut needed: BTreeMap<HeldKeyKey, u32> = BTreeMap::new();
    for (key, delivery) in all::<DeliveryKey>(read)? {
        match (delivery.content, delivery.state.is_open()) {
            (PayloadState::Sealed, true) => *needed.entry(working_keys::place(&key)).or_default() += 1,
            (PayloadState::Expunged, true) => check.wrong.push(format!(
                "{key:?} is scheduled or dead, but its payload was erased"
            )),
            (PayloadState::Plain, _) | (_, false) => {}
        }
    }
    let held = all::<HeldKeyKey>(read)?
        .into_iter()
        .map(|(key, held)| (key, held.open));
    check.same("working keys", &needed.into_iter().collect(), &held.collect());
    for (key, _) in all::<TransformedKey>(read)? {
        let event = events::get(
            read,
            key.tenant,
            EventId {
                partition: key.partition,
                seq: key.seq,
            },
        )?;
        check.expect(event.is_some_and(|event| event.stripped.is_none()), || {
            format!("the transform result {key:?} is still stored, although its event's payload was deleted")
        });
    }
    Ok(())
}
