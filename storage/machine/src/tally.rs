//! Collects an entry's changes to the counters while its commands are applied, and writes them once at the end.

use std::collections::BTreeMap;

use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::health::{AttemptCounters, LastFailure, LatestAttempts};
use pushrail_model::hint::DestinationRef;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::shard::ShardId;
use pushrail_model::time::Timestamp;

use crate::keys::{CauseCountKey, DestinationCountsKey, MinuteCountsKey, ShardCountKey, TableKey};
use crate::store::{StoreError, StoreReader};
use crate::tables::counts::{CauseCount, DestinationCounts, ShardCount};
use crate::tables::{self, corrupt_row_error};
use crate::txn::Txn;

/// How an attempt ended its delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FinalDeliveryState {
    /// The delivery succeeded.
    Delivered,
    /// The delivery became a dead letter.
    Dead,
}

/// The pending changes to the counters.
#[derive(Default)]
pub(crate) struct PendingCounters {
    destinations: BTreeMap<DestinationCountsKey, CounterDeltas>,
    shards: BTreeMap<ShardId, i64>,
    causes: BTreeMap<CauseCountKey, i64>,
    minutes: BTreeMap<MinuteCountsKey, AttemptCounters>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct CounterDeltas {
    scheduled: i64,
    dead: i64,
    delivered: i64,
    expired: i64,
    delivered_dropped: i64,
    expired_dropped: i64,
    discarded: i64,
    discarded_dropped: i64,
    latest: LatestAttempts,
}

impl PendingCounters {
    /// Counts a delivery that enters `state`.
    pub(crate) fn increment_state_count(
        &mut self,
        shard: ShardId,
        delivery: &DeliveryKey,
        state: DeliveryState,
    ) {
        self.adjust_state_count(shard, delivery, state, 1);
    }

    /// Counts a delivery that leaves `state`.
    pub(crate) fn decrement_state_count(
        &mut self,
        shard: ShardId,
        delivery: &DeliveryKey,
        state: DeliveryState,
    ) {
        self.adjust_state_count(shard, delivery, state, -1);
    }

    /// Increments the number of dead letters with one cause. This is called for each new dead letter, and for each
    /// existing dead letter that `CountCauses` finds.
    pub(crate) fn increment_cause_count(&mut self, key: CauseCountKey) {
        *self.causes.entry(key).or_default() += 1;
    }

    /// Decrements the number of dead letters with one cause.
    pub(crate) fn decrement_cause_count(&mut self, key: CauseCountKey) {
        *self.causes.entry(key).or_default() -= 1;
    }

    /// Counts an attempt. `ended` is the delivery's final state, if the attempt ended it.
    pub(crate) fn count_attempt(
        &mut self,
        attempt: &Attempt,
        ended: Option<FinalDeliveryState>,
        now: Timestamp,
    ) {
        let latest = &mut self.deltas_mut(&attempt.delivery).latest;
        let mut counted = AttemptCounters {
            delivered: u64::from(ended == Some(FinalDeliveryState::Delivered)),
            dead: u64::from(ended == Some(FinalDeliveryState::Dead)),
            total_duration: attempt.duration,
            slowest: attempt.duration,
            ..AttemptCounters::default()
        };
        match &attempt.outcome {
            Outcome::Delivered => latest.record_success(now),
            // If the attempt failed because the event had expired, nothing was sent. Such an attempt therefore does not
            // affect the destination's health.
            Outcome::Failed(failure) if failure.cause == Cause::Expired => {}
            Outcome::Failed(failure) => {
                counted.failed = 1;
                latest.record_failure(LastFailure {
                    cause: failure.cause,
                    status: attempt.observed.status,
                    at: now,
                });
            }
        }
        let minute = self
            .minutes
            .entry(MinuteCountsKey::for_delivery(&attempt.delivery, now));
        let minute = minute.or_default();
        *minute = minute.merge(counted);
    }

    /// Returns the last failure at a delivery's destination since its last success, including this log entry.
    pub(crate) fn last_failure(
        &self,
        read: &dyn StoreReader,
        delivery: &DeliveryKey,
    ) -> Result<Option<LastFailure>, StoreError> {
        let key = DestinationCountsKey {
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
        };
        let stored = tables::get(read, &key)?.unwrap_or_default().latest;
        let pending = self.destinations.get(&key).map(|deltas| deltas.latest);
        Ok(stored.merge_later(pending.unwrap_or_default()).last_failure)
    }

    /// Returns the number of a destination's dead letters, including the pending changes of this log entry. If `cause`
    /// is set, only dead letters with that cause are counted.
    pub(crate) fn dead_letter_count(
        &self,
        read: &dyn StoreReader,
        key: &DestinationCountsKey,
        cause: Option<Cause>,
    ) -> Result<u64, StoreError> {
        let Some(cause) = cause else {
            let counts = tables::get(read, key)?.unwrap_or_default();
            let delta = self.destinations.get(key).map_or(0, |deltas| deltas.dead);
            return apply_delta(key, counts.dead, delta);
        };
        let cause_key = CauseCountKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
            cause,
        };
        let CauseCount(dead) = tables::get(read, &cause_key)?.unwrap_or_default();
        apply_delta(
            &cause_key,
            dead,
            self.causes.get(&cause_key).copied().unwrap_or(0),
        )
    }

    /// Returns the number of a destination's scheduled deliveries, including the pending changes of this log entry.
    pub(crate) fn scheduled_count(
        &self,
        read: &dyn StoreReader,
        key: &DestinationCountsKey,
    ) -> Result<u64, StoreError> {
        let counts = tables::get(read, key)?.unwrap_or_default();
        let delta = self.destinations.get(key).map_or(0, |deltas| deltas.scheduled);
        apply_delta(key, counts.scheduled, delta)
    }

    fn adjust_state_count(&mut self, shard: ShardId, delivery: &DeliveryKey, state: DeliveryState, by: i64) {
        if let DeliveryState::Scheduled { .. } = state {
            *self.shards.entry(shard).or_default() += by;
        }
        let deltas = self.deltas_mut(delivery);
        match state {
            DeliveryState::Scheduled { .. } => deltas.scheduled += by,
            DeliveryState::Delivered { .. } => deltas.delivered += by,
            DeliveryState::Dead { .. } => deltas.dead += by,
            DeliveryState::Expired { .. } => deltas.expired += by,
            DeliveryState::Discarded { .. } => deltas.discarded += by,
            DeliveryState::Cancelled { .. } => {}
        }
    }

    /// Counts that a finished delivery's row was deleted. The total for the delivery's state, such as `delivered`, does
    /// not decrease.
    pub(crate) fn count_deleted_delivery(&mut self, delivery: &DeliveryKey, state: DeliveryState) {
        let deltas = self.deltas_mut(delivery);
        match state {
            DeliveryState::Delivered { .. } => deltas.delivered_dropped += 1,
            DeliveryState::Expired { .. } => deltas.expired_dropped += 1,
            DeliveryState::Discarded { .. } => deltas.discarded_dropped += 1,
            DeliveryState::Cancelled { .. } => {}
            DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. } => {
                unreachable!("retention never deletes a scheduled or dead delivery")
            }
        }
    }

    fn deltas_mut(&mut self, delivery: &DeliveryKey) -> &mut CounterDeltas {
        let key = DestinationCountsKey {
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
        };
        self.destinations.entry(key).or_default()
    }

    /// Applies the pending changes to the stored counters. Returns the destinations that started failing or recovered,
    /// or that gained or lost dead letters.
    pub(crate) fn write(self, txn: &mut Txn<'_>) -> Result<Vec<DestinationRef>, StoreError> {
        let mut changed = Vec::new();
        for (key, deltas) in self.destinations {
            if deltas == CounterDeltas::default() {
                continue;
            }
            let counts = tables::get(txn, &key)?.unwrap_or_default();
            let health =
                |counts: &DestinationCounts| (counts.dead, counts.latest.failing, counts.latest.recovered);
            let before = health(&counts);
            let counts = DestinationCounts {
                scheduled: apply_delta(&key, counts.scheduled, deltas.scheduled)?,
                dead: apply_delta(&key, counts.dead, deltas.dead)?,
                delivered: apply_delta(&key, counts.delivered, deltas.delivered)?,
                expired: apply_delta(&key, counts.expired, deltas.expired)?,
                delivered_dropped: apply_delta(&key, counts.delivered_dropped, deltas.delivered_dropped)?,
                expired_dropped: apply_delta(&key, counts.expired_dropped, deltas.expired_dropped)?,
                discarded: apply_delta(&key, counts.discarded, deltas.discarded)?,
                discarded_dropped: apply_delta(&key, counts.discarded_dropped, deltas.discarded_dropped)?,
                latest: counts.latest.merge_later(deltas.latest),
                alerts: counts.alerts,
            };
            tables::put(txn, &key, &counts);
            if health(&counts) != before {
                changed.push((key.partition, key.tenant, key.destination));
            }
        }
        for (key, added) in self.minutes {
            if added.dead > 0 {
                // Report the destination whenever it has new dead letters. The code above only compares totals, so it
                // misses the case in which this log entry removed as many dead letters as it added.
                changed.push((key.partition, key.tenant, key.destination));
            }
            let counted = tables::get(txn, &key)?.unwrap_or_default();
            tables::put(txn, &key, &counted.merge(added));
        }
        for (shard, delta) in self.shards {
            if delta == 0 {
                continue;
            }
            let key = ShardCountKey { shard };
            let ShardCount(scheduled) = tables::get(txn, &key)?.unwrap_or_default();
            tables::put(txn, &key, &ShardCount(apply_delta(&key, scheduled, delta)?));
        }
        for (key, delta) in self.causes {
            if delta == 0 {
                continue;
            }
            let CauseCount(dead) = tables::get(txn, &key)?.unwrap_or_default();
            match apply_delta(&key, dead, delta)? {
                // Delete empty counters, so that listing the causes does not scan them.
                0 => tables::delete(txn, &key),
                dead => tables::put(txn, &key, &CauseCount(dead)),
            }
        }
        changed.sort_unstable();
        changed.dedup();
        Ok(changed)
    }
}

fn apply_delta<K: TableKey>(key: &K, count: u64, delta: i64) -> Result<u64, StoreError> {
    count
        .checked_add_signed(delta)
        .ok_or_else(|| corrupt_row_error(K::TABLE, &key.encode(), "a counter would fall below zero"))
}
