//! Checks the invariants of a state and of the transition between two states. Tests run these checks after every entry.
//! They are slow, because they read every row.

mod certificates;
mod change_chain;
mod dead_letters;
mod emails;
mod event_types;
mod index;
mod issuer;
mod jobs;
mod ordering;
mod payloads;
mod portal;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, FilteringState};
use pushrail_model::health::LatestAttempts;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, EventId, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::Timestamp;

use crate::keys::{
    AssignmentKey, AttemptByTenantKey, AttemptKey, AttemptsByRecordKey, DeadLetterExpiryKey, DeadLetterKey,
    DestinationCountsKey, DueKey, EventCursorKey, EventKey, IdempotencyExpiryKey, IdempotencyRecordKey,
    RecordOrderKey, RetainedEventKey, SessionBatchKey, SessionKey, ShardCountKey, TableKey, WaitingKey,
};
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::cluster::cluster_time;
use crate::tables::counts::{DestinationCounts, ShardCount};
use crate::tables::recorded::RecordOrderStart;
use crate::tables::retained::EventCursor;
use crate::tables::{self, RowKey, events};

/// Checks that a state is consistent, and returns all violations if it is not.
pub fn check(read: &dyn StoreReader) -> Result<(), Vec<String>> {
    collect_violations(InvariantChecker::default(), |check| check.check_state(read))
}

/// Checks that `after` can follow `before`: the clock, the epochs and the versions have not decreased.
pub fn check_transition(before: &dyn StoreReader, after: &dyn StoreReader) -> Result<(), Vec<String>> {
    collect_violations(InvariantChecker::default(), |check| {
        check.check_monotonicity(before, after)
    })
}

fn collect_violations(
    mut check: InvariantChecker,
    run: impl FnOnce(&mut InvariantChecker) -> Result<(), StoreError>,
) -> Result<(), Vec<String>> {
    if let Err(error) = run(&mut check) {
        check.violations.push(error.to_string());
    }
    if check.violations.is_empty() {
        Ok(())
    } else {
        Err(check.violations)
    }
}

#[derive(Default)]
struct InvariantChecker {
    violations: Vec<String>,
}

type DestinationShards = BTreeMap<(Partition, TenantNo, DestinationNo), ShardId>;

impl InvariantChecker {
    fn record_violation_unless(&mut self, holds: bool, describe: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(describe());
        }
    }

    /// Checks that both sets contain the same keys.
    fn expect_same_keys<T: Ord + std::fmt::Debug>(
        &mut self,
        label: &str,
        expected: &BTreeSet<T>,
        found: &BTreeSet<T>,
    ) {
        for key in expected.difference(found) {
            self.violations.push(format!("{label}: missing {key:?}"));
        }
        for key in found.difference(expected) {
            self.violations.push(format!("{label}: unexpected {key:?}"));
        }
    }

    fn check_state(&mut self, read: &dyn StoreReader) -> Result<(), StoreError> {
        let targets = settings::check_destinations(self, read)?;
        self.check_deliveries(read, &targets)?;
        settings::check_removals_and_changes(self, read)?;
        self.check_events(read)?;
        self.check_attempts(read)?;
        ordering::check(self, read)?;
        payloads::check_payload_keys_and_erasure(self, read)?;
        portal::check_logo_image(self, read)?;
        certificates::check_expiry_warnings(self, read)?;
        emails::check_indexes(self, read)?;
        issuer::check(self, read)?;
        jobs::check_outcomes(self, read)?;
        jobs::check_backfills(self, read)?;
        index::check_event_index(self, read)?;
        index::check_attempt_index(self, read)?;
        event_types::check(self, read)?;
        change_chain::check_chains(self, read)?;
        self.check_idempotency_keys(read)?;
        self.check_stored_batch_responses(read)?;
        dead_letters::check_cause_counts(read, &mut self.violations)?;
        dead_letters::check_jobs(read, &mut self.violations)
    }

    /// Checks that each scheduled delivery has exactly one due row, and that each dead delivery has a dead letter and
    /// an expiry row. Also checks that the counters are correct.
    fn check_deliveries(
        &mut self,
        read: &dyn StoreReader,
        targets: &DestinationShards,
    ) -> Result<(), StoreError> {
        let mut due = BTreeSet::new();
        let mut waiting = BTreeSet::new();
        let mut letters = BTreeSet::new();
        let mut expiries = BTreeSet::new();
        let mut counts: BTreeMap<DestinationCountsKey, DestinationCounts> = BTreeMap::new();
        let mut shards: BTreeMap<ShardId, u64> = BTreeMap::new();
        for (key, delivery) in all_rows::<DeliveryKey>(read)? {
            let Some(&shard) = targets.get(&(key.partition, key.tenant, key.destination)) else {
                self.violations
                    .push(format!("the destination of the delivery {key:?} does not exist"));
                continue;
            };
            let queue = QueueKey {
                shard,
                tenant: key.tenant,
                destination: key.destination,
            };
            let counts = counts.entry(DestinationCountsKey {
                partition: key.partition,
                tenant: key.tenant,
                destination: key.destination,
            });
            let counts = counts.or_default();
            let is_cancelled = matches!(delivery.state, DeliveryState::Cancelled { .. });
            self.record_violation_unless(
                is_cancelled || delivery.filtering != FilteringState::Excluded,
                || format!("the delivery {key:?} is excluded by filtering, but was not cancelled"),
            );
            waiting.extend(
                delivery
                    .waiting_since
                    .map(|at| WaitingKey::new(queue, at, key.seq)),
            );
            match delivery.state {
                DeliveryState::Scheduled { due: at } => {
                    due.insert(DueKey::new(queue, at, key.seq));
                    counts.scheduled += 1;
                    *shards.entry(shard).or_default() += 1;
                }
                DeliveryState::Delivered { .. } => counts.delivered += 1,
                DeliveryState::Expired { .. } => counts.expired += 1,
                DeliveryState::Cancelled { .. } => {}
                DeliveryState::Dead { at, .. } => {
                    let letter = DeadLetterKey::for_delivery(&key, at);
                    expiries.insert(letter.expiry_key());
                    letters.insert(letter);
                    counts.dead += 1;
                }
                DeliveryState::Discarded { .. } => counts.discarded += 1,
            }
            self.check_delivery_event(read, &key, &delivery)?;
            self.check_delivery_attempt_list(read, &key, &delivery)?;
        }
        self.expect_same_keys("due rows", &due, &all_keys::<DueKey>(read)?);
        self.expect_same_keys("waiting rows", &waiting, &all_keys::<WaitingKey>(read)?);
        self.expect_same_keys(
            "dead letters",
            &letters,
            &key_set(&all_rows::<DeadLetterKey>(read)?),
        );
        self.expect_same_keys(
            "expiry index of dead letters",
            &expiries,
            &all_keys::<DeadLetterExpiryKey>(read)?,
        );

        let stored = all_rows::<DestinationCountsKey>(read)?.into_iter();
        let stored: BTreeMap<_, _> = stored
            .map(|(key, row)| (key, stored_delivery_counts(row)))
            .filter(|(_, row)| *row != DestinationCounts::default())
            .collect();
        counts.retain(|_, row| *row != DestinationCounts::default());
        self.record_violation_unless(stored == counts, || {
            format!(
                "the stored destination counters are {stored:?}, but counting the deliveries gives {counts:?}"
            )
        });
        let stored = all_rows::<ShardCountKey>(read)?.into_iter();
        let stored: BTreeMap<_, _> = stored
            .map(|(key, ShardCount(scheduled))| (key.shard, scheduled))
            .filter(|(_, scheduled)| *scheduled > 0)
            .collect();
        self.record_violation_unless(stored == shards, || {
            format!("the stored shard counters are {stored:?}, but counting the deliveries gives {shards:?}")
        });
        Ok(())
    }

    /// Checks that a delivery's event exists and lists the delivery's destination at the index `delivery.place`. If the
    /// delivery is scheduled or dead, also checks that the event still has its payload.
    fn check_delivery_event(
        &mut self,
        read: &dyn StoreReader,
        key: &DeliveryKey,
        delivery: &Delivery,
    ) -> Result<(), StoreError> {
        let id = EventId {
            partition: key.partition,
            seq: key.seq,
        };
        let event = events::get(read, key.tenant, id)?;
        let is_listed = event.as_ref().is_some_and(|event| {
            event
                .new
                .destinations
                .get(usize::from(delivery.destination_index))
                == Some(&key.destination)
        });
        self.record_violation_unless(is_listed, || {
            format!("the event of {key:?} is missing, or lists another destination at the delivery's index")
        });
        let has_payload = event.is_some_and(|event| event.stripped.is_none());
        let is_open = matches!(
            delivery.state,
            DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. }
        );
        self.record_violation_unless(has_payload || !is_open, || {
            format!("{key:?} is scheduled or dead, but its event has no payload")
        });
        Ok(())
    }

    /// Checks the list of attempts in a delivery's row. Each listed attempt must be in the attempt log unless it may
    /// have expired, and the attempt numbers of each run must have no gaps.
    fn check_delivery_attempt_list(
        &mut self,
        read: &dyn StoreReader,
        key: &DeliveryKey,
        delivery: &Delivery,
    ) -> Result<(), StoreError> {
        let now = cluster_time(read)?;
        let mut numbers: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
        let mut identities = BTreeSet::new();
        for mark in &delivery.marks {
            numbers.entry(mark.run.0).or_default().insert(mark.number.0);
            let once = identities.insert((mark.run, mark.number, mark.epoch));
            self.record_violation_unless(once, || {
                format!("the delivery {key:?} lists the attempt {mark:?} twice")
            });
            let row = AttemptKey {
                day: mark.start.day(),
                partition: key.partition,
                tenant: key.tenant,
                destination: key.destination,
                start: mark.start,
                seq: key.seq,
                run: mark.run,
                number: mark.number,
                epoch: mark.epoch,
            };
            let exists = tables::exists(read, &row)?;
            let may_be_gone = retention::attempt_may_have_expired(mark.start, now);
            self.record_violation_unless(exists || may_be_gone, || {
                format!(
                    "the delivery {key:?} lists the attempt {mark:?}, which is missing from the attempt log"
                )
            });
        }
        self.record_violation_unless(delivery.marks.len() <= limits::ATTEMPT_MARKS_MAX, || {
            format!("the delivery {key:?} lists more than ATTEMPT_MARKS_MAX attempts")
        });
        if delivery.marks.len() < limits::ATTEMPT_MARKS_MAX {
            for (run, numbers) in &numbers {
                self.record_violation_unless(
                    numbers
                        .iter()
                        .copied()
                        .eq(1..=u32::try_from(numbers.len()).unwrap_or(0)),
                    || format!("the attempt numbers of {key:?} have a gap in run {run}: {numbers:?}"),
                );
            }
        }
        Ok(())
    }

    /// Checks that all deliveries of each event exist. Also checks that a stored event is marked as retained if and
    /// only if the deletion of the tenant's expired events has already passed it.
    fn check_events(&mut self, read: &dyn StoreReader) -> Result<(), StoreError> {
        let mut expected = Vec::new();
        read.scan(EventKey::TABLE, KeyRange::prefix(&[]), &mut |key, _| {
            let key: EventKey = tables::decode_key(key)?;
            expected.push(key);
            Ok(ControlFlow::Continue(()))
        })?;
        let retained: BTreeMap<_, _> = all_rows::<RetainedEventKey>(read)?.into_iter().collect();
        let cursors: BTreeMap<_, _> = all_rows::<EventCursorKey>(read)?.into_iter().collect();
        for key in retained.keys() {
            let event = EventKey {
                partition: key.partition,
                tenant: key.tenant,
                seq: key.seq,
            };
            self.record_violation_unless(expected.contains(&event), || {
                format!("{key:?} marks a missing event as retained")
            });
        }
        for key in expected {
            let partition = key.partition;
            let tenant = key.tenant;
            let seq = key.seq;
            let cursor = cursors.get(&EventCursorKey { partition, tenant });
            let below = cursor.is_some_and(|EventCursor(cursor)| seq < *cursor);
            let retained = retained.get(&RetainedEventKey {
                partition,
                tenant,
                seq,
            });
            self.record_violation_unless(below == retained.is_some(), || {
                format!(
                    "wrong retention mark for {key:?}: an event must have a mark if and only if it is before \
                     the deletion cursor (before the cursor: {below}, mark: {retained:?})"
                )
            });
            let id = EventId {
                partition: key.partition,
                seq: key.seq,
            };
            let Some(event) = events::get(read, key.tenant, id)? else {
                continue;
            };
            if let Some(retained) = retained {
                let named = &retained.destinations;
                let chosen = &event.new.destinations;
                let all = named.len() == chosen.len() && chosen.iter().all(|number| named.contains(number));
                self.record_violation_unless(all && (!retained.stripped || event.stripped.is_some()), || {
                    format!(
                        "the event {key:?} does not match the row that marks it as retained: {retained:?}"
                    )
                });
            }
            for delivery in crate::query::event::delivery_keys(&event) {
                let exists = tables::exists(read, &delivery)?;
                self.record_violation_unless(exists, || {
                    format!("the delivery {delivery:?} of the event {id} is missing")
                });
            }
        }
        Ok(())
    }

    /// Checks that the attempt log and its per-tenant index contain the same attempts, each under the right key.
    fn check_attempts(&mut self, read: &dyn StoreReader) -> Result<(), StoreError> {
        let mut expected = BTreeSet::new();
        for (key, record) in all_rows::<AttemptKey>(read)? {
            self.record_violation_unless(key == AttemptKey::for_attempt(&record.attempt), || {
                format!("the attempt that is stored under {key:?} belongs under a different key")
            });
            expected.insert(key.tenant_index_key());
        }
        self.expect_same_keys(
            "attempts by tenant",
            &expected,
            &all_keys::<AttemptByTenantKey>(read)?,
        );
        self.check_recording_order_index(read)
    }

    /// Checks the index that lists attempts in the order in which they were recorded. Each attempt that was recorded
    /// since the index was introduced must be listed exactly once, under the time at which it was recorded.
    fn check_recording_order_index(&mut self, read: &dyn StoreReader) -> Result<(), StoreError> {
        let now = cluster_time(read)?;
        let mut listed = BTreeSet::new();
        for (row, attempts) in all_rows::<AttemptsByRecordKey>(read)? {
            for attempt in &attempts.0 {
                let key = row.attempt_key(attempt);
                let record = tables::get(read, &key)?;
                let is_valid = match &record {
                    Some(record) => record.recorded <= row.at && row.day == row.at.day(),
                    None => retention::attempt_may_have_expired(key.start, now),
                };
                self.record_violation_unless(is_valid, || {
                    format!(
                        "{row:?} lists the attempt {key:?}, whose record is missing or has the wrong time: \
                         {record:?}"
                    )
                });
                let once = listed.insert(key);
                self.record_violation_unless(once, || {
                    format!("{row:?} lists the attempt {attempt:?}, which is already in the index")
                });
            }
        }
        let begun = tables::get(read, &RecordOrderKey {})?;
        let begun = begun.map_or(Timestamp::MAX, |RecordOrderStart(begun)| begun);
        for (key, record) in all_rows::<AttemptKey>(read)? {
            let expected = record.recorded >= begun;
            let may_be_gone = retention::attempt_may_have_expired(record.recorded, now);
            self.record_violation_unless(listed.contains(&key) == expected || may_be_gone, || {
                format!(
                    "{key:?} was recorded at {:?}; the index must list an attempt if and only if it was \
                     recorded at or after {begun:?}",
                    record.recorded
                )
            });
        }
        Ok(())
    }

    /// Checks that each stored idempotency key has an expiry row.
    fn check_idempotency_keys(&mut self, read: &dyn StoreReader) -> Result<(), StoreError> {
        let kept = all_rows::<IdempotencyRecordKey>(read)?;
        let expected = kept
            .iter()
            .map(|(key, row)| key.expiry_key(row.accepted))
            .collect();
        self.expect_same_keys(
            "expiry index of idempotency keys",
            &expected,
            &all_keys::<IdempotencyExpiryKey>(read)?,
        );
        Ok(())
    }

    /// Checks that responses are stored only for batches that a node may still send again. These are the batches that
    /// the node has sent since its last restart and whose number is at least `lowest_open`.
    fn check_stored_batch_responses(&mut self, read: &dyn StoreReader) -> Result<(), StoreError> {
        let heads: BTreeMap<_, _> = all_rows::<SessionKey>(read)?
            .into_iter()
            .map(|(key, head)| (key.node, head))
            .collect();
        for (key, _) in all_rows::<SessionBatchKey>(read)? {
            let open = heads
                .get(&key.node)
                .is_some_and(|head| key.boot == head.boot && key.number >= head.lowest_open);
            self.record_violation_unless(open, || {
                format!(
                    "the responses to the batch {key:?} are still stored, although its node can no longer \
                     resend the batch"
                )
            });
        }
        Ok(())
    }

    fn check_monotonicity(
        &mut self,
        before: &dyn StoreReader,
        after: &dyn StoreReader,
    ) -> Result<(), StoreError> {
        let then: Timestamp = cluster_time(before)?;
        let now: Timestamp = cluster_time(after)?;
        self.record_violation_unless(now >= then, || {
            format!("the cluster time went back from {then:?} to {now:?}")
        });
        for (key, was) in all_rows::<AssignmentKey>(before)? {
            let is = tables::get(after, &key)?;
            let holds =
                is.is_some_and(|is| is.epoch > was.epoch || (is.epoch == was.epoch && is.owner == was.owner));
            self.record_violation_unless(holds, || {
                format!("the shard assignment {key:?} changed from {was:?} to {is:?} without a higher epoch")
            });
        }
        settings::check_versions_increase(self, before, after)
    }
}

/// Returns the counts of only those deliveries that are still stored. The counters also include deliveries whose rows
/// have been deleted, so they cannot be compared directly with a scan of the table.
fn stored_delivery_counts(counts: DestinationCounts) -> DestinationCounts {
    DestinationCounts {
        delivered: counts.delivered.saturating_sub(counts.delivered_dropped),
        expired: counts.expired.saturating_sub(counts.expired_dropped),
        discarded: counts.discarded.saturating_sub(counts.discarded_dropped),
        discarded_dropped: 0,
        delivered_dropped: 0,
        expired_dropped: 0,
        latest: LatestAttempts::default(),
        alerts: None,
        ..counts
    }
}

fn all_rows<K: RowKey>(read: &dyn StoreReader) -> Result<Vec<(K, K::Value)>, StoreError> {
    tables::read_rows(read, KeyRange::prefix(&[]), usize::MAX)
}

fn key_set<K: Ord + Clone, V>(rows: &[(K, V)]) -> BTreeSet<K> {
    rows.iter().map(|(key, _)| key.clone()).collect()
}

fn all_keys<K: TableKey + Ord>(read: &dyn StoreReader) -> Result<BTreeSet<K>, StoreError> {
    let mut keys = BTreeSet::new();
    tables::scan_keys(read, KeyRange::prefix(&[]), |key| {
        keys.insert(key);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(keys)
}
