//! Reads the per-minute attempt counters of a destination, a tenant or the cluster.

use std::ops::ControlFlow;

use pushrail_model::health::AttemptCounters;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{MinuteCountsKey, prefix};
use crate::store::{Direction, KeyRange, Read, StoreError, prefix_end};
use crate::tables;

/// Selects the counters to read: those of one destination, of one tenant or of the whole cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The tenant, or `None` for all tenants.
    pub tenant: Option<(Partition, TenantNo)>,
    /// The tenant's destination, or `None` for all of them.
    pub destination: Option<DestinationNo>,
}

/// A destination's counters for one minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Minute {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// The start of the minute.
    pub begins: Timestamp,
    /// The counters.
    pub counted: AttemptCounters,
}

/// Calls `show` with the counters of each destination and minute, from the minute that contains `since` up to `until`.
/// The hours are visited in order.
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
            // Seek to the next hour that has counters. Hours without attempts have no rows, so one seek skips them all.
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
