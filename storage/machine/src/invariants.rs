//! Checks the invariants of a state and of the transition between two states. Tests run these checks after every entry.
//! They are slow, because they read every row.

mod certificates;
mod change_chain;
mod dead_letters;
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
    DestinationCountsKey, DueKey, EventCursorKey, EventKey, KeptKeyExpiryKey, KeptKeyKey, Key,
    RecordOrderKey, RetainedKey, SessionBatchKey, SessionKey, ShardCountKey,
};
use crate::retention;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::cluster::clock;
use crate::tables::counts::{DestinationCounts, ShardCount};
use crate::tables::recorded::RecordOrderBegun;
use crate::tables::retained::EventCursor;
use crate::tables::{self, Row, events};

/// Checks that a state is consistent, and returns all violations if it is not.
pub fn check(read: &dyn Read) -> Result<(), Vec<String>> {
    verdict(Check::default(), |check| check.state(read))
}

/// Checks that `after` can follow `before`: the clock, the epochs and the versions have not decreased.
pub fn check_step(before: &dyn Read, after: &dyn Read) -> Result<(), Vec<String>> {
    verdict(Check::default(), |check| check.step(before, after))
}

fn verdict(
    mut check: Check,
    run: impl FnOnce(&mut Check) -> Result<(), StoreError>,
) -> Result<(), Vec<String>> {
    if let Err(error) = run(&mut check) {
        check.wrong.push(error.to_string());
    }
    if check.wrong.is_empty() {
        Ok(())
    } else {
        Err(check.wrong)
    }
}

#[derive(Default)]
struct Check {
    wrong: Vec<String>,
}

type Targets = BTreeMap<(Partition, TenantNo, DestinationNo), ShardId>;

impl Check {
    fn expect(&mut self, holds: bool, what: impl FnOnce() -> String) {
        if !holds {
            self.wrong.push(what());
        }
    }

    /// Checks that both sets contain the same keys.
    fn same<T: Ord + std::fmt::Debug>(&mut self, what: &str, wanted: &BTreeSet<T>, found: &BTreeSet<T>) {
        for key in wanted.difference(found) {
            self.wrong.push(format!("{what}: missing {key:?}"));
        }
        for key in found.difference(wanted) {
            self.wrong.push(format!("{what}: unexpected {key:?}"));
        }
    }

    fn state(&mut self, read: &dyn Read) -> Result<(), StoreError> {
        let targets = settings::targets(self, read)?;
        self.deliveries(read, &targets)?;
        settings::rest(self, read)?;
        self.events(read)?;
        self.attempts(read)?;
        ordering::check(self, read)?;
        payloads::check(self, read)?;
        portal::check(self, read)?;
        certificates::check(self, read)?;
        issuer::check(self, read)?;
        jobs::outcomes(self, read)?;
        jobs::backfills(self, read)?;
        index::events(self, read)?;
        index::attempts(self, read)?;
        event_types::check(self, read)?;
        change_chain::chains(self, read)?;
        self.idempotency(read)?;
        self.sessions(read)?;
        dead_letters::causes(read, &mut self.wrong)?;
        dead_letters::jobs(read, &mut self.wrong)
    }

    /// Checks that each scheduled delivery has exactly one due row, and that each dead delivery has a dead letter and
    /// an expiry row. Also checks that the counters are correct.
    fn deliveries(&mut self, read: &dyn Read, targets: &Targets) -> Result<(), StoreError> {
        let (mut due, mut letters, mut expiries) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut counts: BTreeMap<DestinationCountsKey, DestinationCounts> = BTreeMap::new();
        let mut shards: BTreeMap<ShardId, u64> = BTreeMap::new();
        for (key, delivery) in all::<DeliveryKey>(read)? {
            let Some(&shard) = targets.get(&(key.partition, key.tenant, key.destination)) else {
                self.wrong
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
            self.expect(
                is_cancelled || delivery.filtering != FilteringState::Excluded,
                || format!("the delivery {key:?} is excluded by filtering, but was not cancelled"),
            );
            match delivery.state {
                DeliveryState::Scheduled { due: at } => {
                    due.insert(DueKey::of(queue, at, key.seq));
                    counts.scheduled += 1;
                    *shards.entry(shard).or_default() += 1;
                }
                DeliveryState::Delivered { .. } => counts.delivered += 1,
                DeliveryState::Expired { .. } => counts.expired += 1,
                DeliveryState::Cancelled { .. } => {}
                DeliveryState::Dead { at, .. } => {
                    let letter = DeadLetterKey::of(&key, at);
                    expiries.insert(letter.expiry());
                    letters.insert(letter);
                    counts.dead += 1;
                }
                DeliveryState::Discarded { .. } => counts.discarded += 1,
            }
            self.needed(read, &key, &delivery)?;
            self.marks(read, &key, &delivery)?;
        }
        self.same("due rows", &due, &marks::<DueKey>(read)?);
        self.same("dead letters", &letters, &keys_of(&all::<DeadLetterKey>(read)?));
        self.same(
            "expiry index of dead letters",
            &expiries,
            &marks::<DeadLetterExpiryKey>(read)?,
        );

        let stored = all::<DestinationCountsKey>(read)?.into_iter();
        let stored: BTreeMap<_, _> = stored
            .map(|(key, row)| (key, with_rows(row)))
            .filter(|(_, row)| *row != DestinationCounts::default())
            .collect();
        counts.retain(|_, row| *row != DestinationCounts::default());
        self.expect(stored == counts, || {
            format!(
                "the stored destination counters are {stored:?}, but counting the deliveries gives {counts:?}"
            )
        });
        let stored = all::<ShardCountKey>(read)?.into_iter();
        let stored: BTreeMap<_, _> = stored
            .map(|(key, ShardCount(scheduled))| (key.shard, scheduled))
            .filter(|(_, scheduled)| *scheduled > 0)
            .collect();
        self.expect(stored == shards, || {
            format!("the stored shard counters are {stored:?}, but counting the deliveries gives {shards:?}")
        });
        Ok(())
    }

    /// Checks that a delivery's event exists and lists the delivery's destination at the index `delivery.place`. If the
    /// delivery is scheduled or dead, also checks that the event still has its payload.
    fn needed(&mut self, read: &dyn Read, key: &DeliveryKey, delivery: &Delivery) -> Result<(), StoreError> {
        let id = EventId {
            partition: key.partition,
            seq: key.seq,
        };
        let event = events::get(read, key.tenant, id)?;
        let there = event.as_ref().is_some_and(|event| {
            event
                .new
                .destinations
                .get(usize::from(delivery.destination_index))
                == Some(&key.destination)
        });
        self.expect(there, || {
            format!("the event of {key:?} is missing, or lists another destination at the delivery's index")
        });
        let whole = event.is_some_and(|event| event.stripped.is_none());
        let owed = matches!(
            delivery.state,
            DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. }
        );
        self.expect(whole || !owed, || {
            format!("{key:?} is scheduled or dead, but its event has no payload")
        });
        Ok(())
    }

    /// Checks the list of attempts in a delivery's row. Each listed attempt must be in the attempt log unless it may
    /// have expired, and the attempt numbers of each run must have no gaps.
    fn marks(&mut self, read: &dyn Read, key: &DeliveryKey, delivery: &Delivery) -> Result<(), StoreError> {
        let now = clock(read)?;
        let mut numbers: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
        let mut identities = BTreeSet::new();
        for mark in &delivery.marks {
            numbers.entry(mark.run.0).or_default().insert(mark.number.0);
            let once = identities.insert((mark.run, mark.number, mark.epoch));
            self.expect(once, || {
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
            let may_be_gone = retention::attempt_may_be_gone(mark.start, now);
            self.expect(exists || may_be_gone, || {
                format!(
                    "the delivery {key:?} lists the attempt {mark:?}, which is missing from the attempt log"
                )
            });
        }
        self.expect(delivery.marks.len() <= limits::ATTEMPT_MARKS_MAX, || {
            format!("the delivery {key:?} lists more than ATTEMPT_MARKS_MAX attempts")
        });
        if delivery.marks.len() < limits::ATTEMPT_MARKS_MAX {
            for (run, numbers) in &numbers {
                self.expect(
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
    fn events(&mut self, read: &dyn Read) -> Result<(), StoreError> {
        let mut wanted = Vec::new();
        read.scan(EventKey::TABLE, KeyRange::prefix(&[]), &mut |key, _| {
            let key: EventKey = tables::key_of(key)?;
            wanted.push(key);
            Ok(ControlFlow::Continue(()))
        })?;
        let retained: BTreeMap<_, _> = all::<RetainedKey>(read)?.into_iter().collect();
        let cursors: BTreeMap<_, _> = all::<EventCursorKey>(read)?.into_iter().collect();
        for key in retained.keys() {
            let event = EventKey {
                partition: key.partition,
                tenant: key.tenant,
                seq: key.seq,
            };
            self.expect(wanted.contains(&event), || {
                format!("{key:?} marks a missing event as retained")
            });
        }
        for key in wanted {
            let (partition, tenant, seq) = (key.partition, key.tenant, key.seq);
            let cursor = cursors.get(&EventCursorKey { partition, tenant });
            let below = cursor.is_some_and(|EventCursor(cursor)| seq < *cursor);
            let retained = retained.get(&RetainedKey {
                partition,
                tenant,
                seq,
            });
            self.expect(below == retained.is_some(), || {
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
                let (named, chosen) = (&retained.destinations, &event.new.destinations);
                let all = named.len() == chosen.len() && chosen.iter().all(|number| named.contains(number));
                self.expect(all && (!retained.stripped || event.stripped.is_some()), || {
                    format!(
                        "the event {key:?} does not match the row that marks it as retained: {retained:?}"
                    )
                });
            }
            for delivery in crate::query::event::delivery_keys(&event) {
                let exists = tables::exists(read, &delivery)?;
                self.expect(exists, || {
                    format!("the delivery {delivery:?} of the event {id} is missing")
                });
            }
        }
        Ok(())
    }

    /// Checks that the attempt log and its per-tenant index contain the same attempts, each under the right key.
    fn attempts(&mut self, read: &dyn Read) -> Result<(), StoreError> {
        let mut wanted = BTreeSet::new();
        for (key, record) in all::<AttemptKey>(read)? {
            self.expect(key == AttemptKey::of(&record.attempt), || {
                format!("the attempt that is stored under {key:?} belongs under a different key")
            });
            wanted.insert(key.by_tenant());
        }
        self.same("attempts by tenant", &wanted, &marks::<AttemptByTenantKey>(read)?);
        self.attempts_by_record(read)
    }

    /// Checks the index that lists attempts in the order in which they were recorded. Each attempt that was recorded
    /// since the index was introduced must be listed exactly once, under the time at which it was recorded.
    fn attempts_by_record(&mut self, read: &dyn Read) -> Result<(), StoreError> {
        let now = clock(read)?;
        let mut listed = BTreeSet::new();
        for (row, attempts) in all::<AttemptsByRecordKey>(read)? {
            for attempt in &attempts.0 {
                let key = row.attempt(attempt);
                let record = tables::get(read, &key)?;
                let fits = match &record {
                    Some(record) => record.recorded <= row.at && row.day == row.at.day(),
                    None => retention::attempt_may_be_gone(key.start, now),
                };
                self.expect(fits, || {
                    format!(
                        "{row:?} lists the attempt {key:?}, whose record is missing or has the wrong time: \
                         {record:?}"
                    )
                });
                let once = listed.insert(key);
                self.expect(once, || {
                    format!("{row:?} lists the attempt {attempt:?}, which is already in the index")
                });
            }
        }
        let begun = tables::get(read, &RecordOrderKey {})?;
        let begun = begun.map_or(Timestamp::MAX, |RecordOrderBegun(begun)| begun);
        for (key, record) in all::<AttemptKey>(read)? {
            let wanted = record.recorded >= begun;
            let may_be_gone = retention::attempt_may_be_gone(record.recorded, now);
            self.expect(listed.contains(&key) == wanted || may_be_gone, || {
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
    fn idempotency(&mut self, read: &dyn Read) -> Result<(), StoreError> {
        let kept = all::<KeptKeyKey>(read)?;
        let wanted = kept.iter().map(|(key, row)| key.expiry(row.accepted)).collect();
        self.same(
            "expiry index of idempotency keys",
            &wanted,
            &marks::<KeptKeyExpiryKey>(read)?,
        );
        Ok(())
    }

    /// Checks that responses are stored only for batches that a node may still send again. These are the batches that
    /// the node has sent since its last restart and whose number is at least `lowest_open`.
    fn sessions(&mut self, read: &dyn Read) -> Result<(), StoreError> {
        let heads: BTreeMap<_, _> = all::<SessionKey>(read)?
            .into_iter()
            .map(|(key, head)| (key.node, head))
            .collect();
        for (key, _) in all::<SessionBatchKey>(read)? {
            let open = heads
                .get(&key.node)
                .is_some_and(|head| key.boot == head.boot && key.number >= head.lowest_open);
            self.expect(open, || {
                format!(
                    "the responses to the batch {key:?} are still stored, although its node can no longer \
                     resend the batch"
                )
            });
        }
        Ok(())
    }

    fn step(&mut self, before: &dyn Read, after: &dyn Read) -> Result<(), StoreError> {
        let (then, now): (Timestamp, Timestamp) = (clock(before)?, clock(after)?);
        self.expect(now >= then, || {
            format!("the cluster time went back from {then:?} to {now:?}")
        });
        for (key, was) in all::<AssignmentKey>(before)? {
            let is = tables::get(after, &key)?;
            let holds =
                is.is_some_and(|is| is.epoch > was.epoch || (is.epoch == was.epoch && is.owner == was.owner));
            self.expect(holds, || {
                format!("the shard assignment {key:?} changed from {was:?} to {is:?} without a higher epoch")
            });
        }
        settings::step(self, before, after)
    }
}

/// Returns the counts of only those deliveries that are still stored. The counters also include deliveries whose rows
/// have been deleted, so they cannot be compared directly with a scan of the table.
fn with_rows(counts: DestinationCounts) -> DestinationCounts {
    DestinationCounts {
        delivered: counts.delivered.saturating_sub(counts.delivered_dropped),
        expired: counts.expired.saturating_sub(counts.expired_dropped),
        discarded: counts.discarded.saturating_sub(counts.discarded_dropped),
        discarded_dropped: 0,
        delivered_dropped: 0,
        expired_dropped: 0,
        latest: LatestAttempts::default(),
        ..counts
    }
}

fn all<K: Row>(read: &dyn Read) -> Result<Vec<(K, K::Value)>, StoreError> {
    tables::rows(read, KeyRange::prefix(&[]), usize::MAX)
}

fn keys_of<K: Ord + Clone, V>(rows: &[(K, V)]) -> BTreeSet<K> {
    rows.iter().map(|(key, _)| key.clone()).collect()
}

fn marks<K: Key + Ord>(read: &dyn Read) -> Result<BTreeSet<K>, StoreError> {
    let mut keys = BTreeSet::new();
    tables::scan_keys(read, KeyRange::prefix(&[]), |key| {
        keys.insert(key);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(keys)
}
