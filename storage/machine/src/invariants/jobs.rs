//! Checks the outcomes of jobs, and the events that backfills have changed.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::limits;

use crate::invariants::{InvariantChecker, all_rows};
use crate::keys::{BackfillWatermarkKey, EventKey, JobKey, TableKey};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::retained::BackfillWatermark;
use crate::tables::{self, events};

/// Checks that only scheduled deliveries refer to a job, and that each job's counts agree with them.
pub(super) fn check_outcomes(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let mut followed: BTreeMap<(JobKey, bool), u64> = BTreeMap::new();
    for (key, delivery) in all_rows::<DeliveryKey>(read)? {
        let Some(by) = delivery.tracked_by else {
            continue;
        };
        let is_scheduled = matches!(delivery.state, DeliveryState::Scheduled { .. });
        check.record_violation_unless(is_scheduled, || {
            format!("the delivery {key:?} has ended, but still refers to the job that tracks it: {by:?}")
        });
        let job = JobKey {
            partition: key.partition,
            tenant: key.tenant,
            job: by.job,
        };
        *followed.entry((job, by.has_failed)).or_default() += 1;
    }
    for (key, job) in all_rows::<JobKey>(read)? {
        let found = [false, true].map(|failed| followed.get(&(key.clone(), failed)).copied().unwrap_or(0));
        let adds_up = job.outcome.map_or(found == [0, 0], |outcome| {
            let ended = outcome.delivered + outcome.failed + outcome.cancelled;
            outcome.retrying == found[1] && ended + found[0] + found[1] == job.taken
        });
        let skips_add_up = job.skipped.is_none_or(|skipped| skipped.total() == job.passed);
        check.record_violation_unless(adds_up && skips_add_up, || {
            format!(
                "the counters of {job:?} do not add up; its numbers of pending and retrying deliveries are \
                 {found:?}"
            )
        });
    }
    Ok(())
}

/// Checks that no event has a duplicate destination or too many destinations. Also checks that the tenant's
/// `BackfillWatermark` position, which retention relies on, covers every event that a backfill has changed.
pub(super) fn check_backfills(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    read.scan(EventKey::TABLE, KeyRange::prefix(&[]), &mut |key, value| {
        let key: EventKey = tables::decode_key(key)?;
        let new = events::decode_row(&key, value)?.new;
        let distinct = new.destinations.iter().collect::<BTreeSet<_>>().len();
        check.record_violation_unless(
            distinct == new.destinations.len() && distinct <= limits::EVENT_DESTINATIONS_MAX,
            || format!("{key:?} has the destinations {:?}", new.destinations),
        );
        let mark = tables::get(
            read,
            &BackfillWatermarkKey {
                partition: key.partition,
                tenant: key.tenant,
            },
        )?;
        let is_changed = new.decisions.iter().any(|decision| decision.backfill.is_some());
        check.record_violation_unless(
            !is_changed || mark.is_some_and(|BackfillWatermark(before)| key.seq < before),
            || format!("the event {key:?} was backfilled, but the tenant's `BackfillWatermark` mark {mark:?} does not cover it"),
        );
        Ok(tables::continue_if(true))
    })
}
