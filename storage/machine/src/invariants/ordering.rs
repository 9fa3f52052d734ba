//! Checks that each ordering group has exactly one delivery at its head, which is scheduled or dead, and that the
//! group's other deliveries wait or are dead letters after the head. Also checks that every waiting delivery belongs to
//! a group, and that only unfinished jobs have sorted dead letters.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::delivery::{DeliveryKey, DeliveryState, NEVER};
use pushrail_model::ids::EventSeq;

use crate::invariants::{InvariantChecker, all_rows};
use crate::keys::{DestinationKey, JobKey, OrderingGroupKey, SortedDeadLetterKey, TableKey};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

pub(super) fn check(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let mut waiting = BTreeSet::new();
    let mut heads: BTreeMap<OrderingGroupKey, usize> = BTreeMap::new();
    let mut members = Vec::<OrderingGroupKey>::new();
    read.scan(OrderingGroupKey::TABLE, KeyRange::prefix(&[]), &mut |key, _| {
        match SortedDeadLetterKey::decode(key) {
            Some(row) => check_sorted_dead_letter(check, read, &row)?,
            None => members.push(tables::decode_key(key)?),
        }
        Ok(tables::continue_if(true))
    })?;
    for row in members {
        let key = DeliveryKey {
            partition: row.partition,
            tenant: row.tenant,
            destination: row.destination,
            seq: row.seq,
        };
        let state = tables::get(read, &key)?.map(|delivery| delivery.state);
        let open = matches!(
            state,
            Some(DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. })
        );
        check.record_violation_unless(open, || {
            format!(
                "{row:?} is in an ordering group, but its delivery is neither scheduled nor dead: {state:?}"
            )
        });
        let group = heads.entry(OrderingGroupKey {
            seq: EventSeq::ZERO,
            ..row
        });
        let heads = group.or_default();
        if state == Some(DeliveryState::Scheduled { due: NEVER }) {
            waiting.insert(key);
        } else if *heads == 0 || !matches!(state, Some(DeliveryState::Dead { .. })) {
            *heads += 1;
        }
    }
    for (group, heads) in heads {
        let destination = DestinationKey {
            partition: group.partition,
            tenant: group.tenant,
            destination: group.destination,
        };
        // At a removed destination, a group may have no head, because all its deliveries are being cancelled.
        let removed = tables::get(read, &destination)?.is_some_and(|destination| destination.is_removed());
        check.record_violation_unless(removed || heads == 1, || {
            format!(
                "the ordering group {group:?} has {heads} deliveries at its head, but must have exactly one"
            )
        });
    }
    let deliveries = all_rows::<DeliveryKey>(read)?.into_iter();
    let never = deliveries.filter(|(_, delivery)| delivery.state == DeliveryState::Scheduled { due: NEVER });
    let never = never.map(|(key, _)| key).collect();
    check.expect_same_keys("waiting deliveries in ordering groups", &never, &waiting);
    Ok(())
}

fn check_sorted_dead_letter(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
    row: &SortedDeadLetterKey,
) -> Result<(), StoreError> {
    let key = JobKey {
        partition: row.partition,
        tenant: row.tenant,
        job: row.job,
    };
    let is_unfinished = tables::get(read, &key)?.is_some_and(|job| !job.state.is_finished());
    check.record_violation_unless(is_unfinished, || format!("{row:?} belongs to no unfinished job"));
    Ok(())
}
