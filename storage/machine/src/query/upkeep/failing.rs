//! Finds destinations that have been failing for so long that they should be disabled.

use std::ops::ControlFlow;

use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::health::{LastFailure, LatestAttempts};
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{DestinationCountsKey, DestinationKey};
use crate::query::stats::{self, StatsScope};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// The number of intervals into which the latest `disable_after` period is split. A destination is disabled only if
/// each interval contains a failure, so that two failures far apart are not mistaken for a continuous outage.
const INTERVALS: u64 = 5;

/// A destination to disable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingDestination {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// When the consecutive failures began.
    pub since: Timestamp,
    /// How long the destination may fail before it is disabled.
    pub after: Span,
    /// The last failure.
    pub last: Option<LastFailure>,
}

/// Returns all destinations that should be disabled at `now`.
pub fn find_destinations_to_disable(
    read: &dyn StoreReader,
    now: Timestamp,
) -> Result<Vec<FailingDestination>, StoreError> {
    let mut candidates = Vec::new();
    let latest_start = now.minus(limits::DISABLE_AFTER_MIN);
    tables::scan(
        read,
        KeyRange::prefix(&[]),
        |key: DestinationCountsKey, counts| {
            let LatestAttempts {
                failing,
                failing_since,
                ..
            } = counts.latest;
            if let (Some(_), Some(since)) = (failing, failing_since)
                && since <= latest_start
            {
                candidates.push((key, since, counts.latest.last_failure));
            }
            Ok(tables::continue_if(true))
        },
    )?;
    let mut found = Vec::new();
    for (key, since, last) in candidates {
        let destination_key = DestinationKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let destination: Option<Destination> = tables::get(read, &destination_key)?;
        let after = destination
            .filter(|destination| destination.state == DestinationState::Active)
            .and_then(|destination| destination.spec.effective_disable_after());
        if let Some(after) = after.filter(|after| since <= now.minus(*after))
            && has_failure_in_every_interval(read, &destination_key, now.minus(after), now, INTERVALS)?
        {
            found.push(FailingDestination {
                partition: key.partition,
                tenant: key.tenant,
                destination: key.destination,
                since,
                after,
                last,
            });
        }
    }
    Ok(found)
}

/// Returns the earliest time at which a destination is disabled, if it needs to fail for only one more interval.
/// Returns `None` if the warning that was given at `warned_at` still applies.
pub(crate) fn deadline_to_warn_of(
    read: &dyn StoreReader,
    key: &DestinationKey,
    destination: &Destination,
    latest: &LatestAttempts,
    warned_at: Timestamp,
    now: Timestamp,
) -> Result<Option<Timestamp>, StoreError> {
    let (Some(after), Some(since)) = (destination.spec.effective_disable_after(), latest.failing_since)
    else {
        return Ok(None);
    };
    let interval = Span(after.0 / INTERVALS);
    let start = now.plus(interval).minus(after);
    let is_close = destination.state == DestinationState::Active
        && since <= start
        && warned_at < since.max(now.minus(after))
        && latest.last_failed_at() >= Some(now.minus(interval))
        && has_failure_in_every_interval(read, key, start, now, INTERVALS - 1)?;
    if !is_close {
        return Ok(None);
    }
    // If the failures had a gap, the period effectively began after it.
    let deadline = since.plus(after).max(now);
    let had_gap =
        deadline == now && !has_failure_in_every_interval(read, key, now.minus(after), now, INTERVALS)?;
    Ok(Some(if had_gap { now.plus(interval) } else { deadline }))
}

/// Splits the time from `since` to `until` into `intervals` parts, and returns whether the destination had a failed
/// attempt in each.
fn has_failure_in_every_interval(
    read: &dyn StoreReader,
    destination_key: &DestinationKey,
    since: Timestamp,
    until: Timestamp,
    intervals: u64,
) -> Result<bool, StoreError> {
    let scope = StatsScope {
        tenant: Some((destination_key.partition, destination_key.tenant)),
        destination: Some(destination_key.destination),
    };
    let length = (until.since(since).0 / intervals).max(1);
    let mut next = 0;
    stats::scan_minute_counters(read, scope, since, until, |minute| {
        let part = minute.starts_at.since(since).0 / length;
        if minute.counts.failed > 0 && part == next {
            next += 1;
        }
        if part <= next {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(next >= intervals)
}
