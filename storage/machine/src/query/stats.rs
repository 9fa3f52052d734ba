//! Reads the per-minute attempt counters of a destination, a tenant or the cluster.

use std::ops::ControlFlow;

use pushrail_model::health::AttemptCounters;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{MinuteCountsKey, prefix};
use crate::store::{Direction, KeyRange, StoreError, StoreReader, prefix_end};
use crate::tables;

/// Selects the counters to read: those of one destination, of one tenant or of the whole cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatsScope {
    /// The tenant, or `None` for all tenants.
    pub tenant: Option<(Partition, TenantNo)>,
    /// The tenant's destination, or `None` for all of them.
    pub destination: Option<DestinationNo>,
}

/// A destination's counters for one minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MinuteStats {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// The start of the minute.
    pub starts_at: Timestamp,
    /// The counters.
    pub counts: AttemptCounters,
}

/// Calls `visitor` with the counters of each destination and minute, from the minute that contains `since` up to
/// `until`. The hours are visited in order.
pub fn scan_minute_counters(
    read: &dyn StoreReader,
    scope: StatsScope,
    since: Timestamp,
    until: Timestamp,
    mut visitor: impl FnMut(MinuteStats) -> ControlFlow<()>,
) -> Result<(), StoreError> {
    const MINUTE: u64 = Span::from_secs(60).0;
    let since = Timestamp(since.0 / MINUTE * MINUTE);
    let mut next = Some(since.hour());
    let mut ended = false;
    while let Some(hour) = next.take().filter(|hour| *hour <= until.hour()) {
        let scope_prefix = match (scope.tenant, scope.destination) {
            (Some((partition, tenant)), Some(destination)) => {
                prefix(&[&hour, &partition, &tenant, &destination])
            }
            (Some((partition, tenant)), None) => prefix(&[&hour, &partition, &tenant]),
            (None, _) => prefix(&[&hour]),
        };
        tables::scan(
            read,
            KeyRange::prefix(&scope_prefix),
            |key: MinuteCountsKey, counts| {
                let starts_at = key.start_time();
                if starts_at >= since && starts_at < until {
                    let minute = MinuteStats {
                        partition: key.partition,
                        tenant: key.tenant,
                        destination: key.destination,
                        starts_at,
                        counts,
                    };
                    ended = visitor(minute).is_break();
                }
                Ok(tables::continue_if(!ended))
            },
        )?;
        if let Some(start) = prefix_end(&prefix(&[&hour]))
            && !ended
            && hour < until.hour()
        {
            // Seek to the next hour that has counters. Hours without attempts have no rows, so one seek skips them all.
            let later = KeyRange {
                start,
                end: None,
                direction: Direction::Ascending,
            };
            tables::scan_keys(read, later, |key: MinuteCountsKey| {
                next = Some(key.hour);
                Ok(tables::continue_if(false))
            })?;
        }
    }
    Ok(())
}
