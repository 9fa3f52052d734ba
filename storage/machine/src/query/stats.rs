//! What came of attempts, minute by minute: of a destination, a tenant, or all.

use std::ops::ControlFlow;

use pushrail_model::health::Counted;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{MinuteCountsKey, prefix};
use crate::store::{Direction, KeyRange, Read, StoreError, prefix_end};
use crate::tables;

/// Whose attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Of this tenant; `None`: of all.
    pub tenant: Option<(Partition, TenantNo)>,
    /// At this destination of it; `None`: at all.
    pub destination: Option<DestinationNo>,
}

/// A minute of a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Minute {
    /// Its tenant's partition.
    pub partition: Partition,
    /// Whose.
    pub tenant: TenantNo,
    /// Which.
    pub destination: DestinationNo,
    /// When it begins.
    pub begins: Timestamp,
    /// What came of its attempts.
    pub counted: Counted,
}

/// Shows the minutes that begin from `since` (its own included) to `until`, hour by hour.
pub fn minutes(
    read: &dyn Read,
    scope: Scope,
    since: Timestamp,
    until: Timestamp,
    mut show: impl FnMut(Minute) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    const MINUTE: u64 = Span::from_secs(60).0;
    let since = Timestamp(since.0 / MINUTE * MINUTE);
    let mut next = Some(since.hour());
    let mut ended = false;
    while let Some(hour) = next.take().filter(|hour| *hour <= until.hour()) {
        let of_scope = match (scope.tenant, scope.destination) {
            (Some((partition, tenant)), Some(destination)) => {
                prefix(&[&hour, &partition, &tenant, &destination])
            }
            (Some((partition, tenant)), None) => prefix(&[&hour, &partition, &tenant]),
            (None, _) => prefix(&[&hour]),
        };
        tables::scan(
            read,
            KeyRange::prefix(&of_scope),
            |key: MinuteCountsKey, counted| {
                let begins = key.begins();
                if begins >= since && begins < until {
                    let minute = Minute {
                        partition: key.partition,
                        tenant: key.tenant,
                        destination: key.destination,
                        begins,
                        counted,
                    };
                    ended = show(minute).is_break();
                }
                Ok(tables::more(!ended))
            },
        )?;
        if let Some(start) = prefix_end(&prefix(&[&hour])).filter(|_| !ended && hour < until.hour()) {
            // An hour without attempts has no rows: one seek finds the next one that has.
            let later = KeyRange {
                start,
                end: None,
                direction: Direction::Ascending,
            };
            tables::scan_keys(read, later, |key: MinuteCountsKey| {
                next = Some(key.hour);
                Ok(tables::more(false))
            })?;
        }
    }
    Ok(())
}
