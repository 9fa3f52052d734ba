//! Finds destinations that have been failing for so long that they should be disabled.

use std::ops::ControlFlow;

use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::health::{LastFailure, LatestAttempts};
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{DestinationCountsKey, DestinationKey};
use crate::query::stats::{self, Scope};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;

/// The number of intervals into which the latest `disable_after` period is split. A destination is disabled only if
/// each interval contains a failure, so that two failures far apart are not mistaken for a continuous outage.
const PARTS: u64 = 5;

/// A destination to disable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failing {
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
pub fn too_long(read: &dyn Read, now: Timestamp) -> Result<Vec<Failing>, StoreError> {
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
            Ok(tables::more(true))
        },
    )?;
    let mut found = Vec::new();
    for (key, since, last) in candidates {
        let place = DestinationKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let destination: Option<Destination> = tables::get(read, &place)?;
        let after = destination
            .filter(|destination| destination.state == DestinationState::Active)
            .and_then(|destination| destination.spec.effective_disable_after());
        if let Some(after) = after.filter(|after| since <= now.minus(*after))
            && failed_throughout(read, &place, now.minus(after), now)?
        {
            found.push(Failing {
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

/// Splits the time from `since` to `until` into `PARTS` intervals, and returns whether the destination had a failed
/// attempt in each.
fn failed_throughout(
    read: &dyn Read,
    place: &DestinationKey,
    since: Timestamp,
    until: Timestamp,
) -> Result<bool, StoreError> {
    let scope = Scope {
        tenant: Some((place.partition, place.tenant)),
        destination: Some(place.destination),
    };
    let length = (until.since(since).0 / PARTS).max(1);
    let mut next = 0;
    stats::minutes(read, scope, since, until, |minute| {
        let part = minute.begins.since(since).0 / length;
        if minute.counted.failed > 0 && part == next {
            next += 1;
        }
        match part <= next {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    })?;
    Ok(next >= PARTS)
}
