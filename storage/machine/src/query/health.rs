//! Reads the counters and other inputs from which a destination's health is computed. This reads only a few rows,
//! regardless of the size of the destination's backlog.

use std::collections::BTreeMap;

use pushrail_model::delivery::NEVER;
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::health::{AttemptCounters, HEALTH_WINDOW, Health, HealthInputs, LatestAttempts};
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{DestinationCountsKey, DueKey, MinuteCountsKey, prefix};
use crate::query::counts::DestinationCounts;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

const MINUTE: Span = Span::from_secs(60);

/// Identifies a destination's counters.
type DestinationCounterKey = (Partition, TenantNo, DestinationNo);

/// Returns the inputs for a destination's health at `now`.
pub fn read_inputs(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    destination: &Destination,
    now: Timestamp,
) -> Result<HealthInputs, StoreError> {
    let inputs = read_all_inputs(read, &[(partition, tenant, destination)], now, |_| true)?;
    Ok(inputs[0])
}

/// Returns the health of each destination at `now`, in order. This is much faster than calling `inputs` for each.
pub fn evaluate_all(
    read: &dyn StoreReader,
    destinations: &[(Partition, TenantNo, &Destination)],
    now: Timestamp,
) -> Result<Vec<Health>, StoreError> {
    // The per-minute counters affect a destination's health only if an attempt failed recently, so they are read only
    // in that case. "Recently" is `HEALTH_WINDOW` plus one minute, because the counters cover whole minutes.
    let since = now.minus(HEALTH_WINDOW.plus(MINUTE));
    let failed_lately = |latest: &LatestAttempts| latest.last_failed_at().is_some_and(|at| at >= since);
    let inputs = read_all_inputs(read, destinations, now, failed_lately)?;
    Ok(inputs.iter().map(|inputs| inputs.evaluate().0).collect())
}

/// Returns the inputs for the health of each destination. A destination's per-minute counters are read only if
/// `needs_recent` returns true for it.
fn read_all_inputs(
    read: &dyn StoreReader,
    destinations: &[(Partition, TenantNo, &Destination)],
    now: Timestamp,
    needs_recent: impl Fn(&LatestAttempts) -> bool,
) -> Result<Vec<HealthInputs>, StoreError> {
    let keys = || {
        destinations
            .iter()
            .map(|(partition, tenant, destination)| (*partition, *tenant, destination.number))
    };
    let counts = read_all_destination_counts(read, keys())?;
    let needed = counts.iter().filter(|(_, counts)| needs_recent(&counts.latest));
    let recent = read_all_recent_counts(read, needed.map(|(counter_key, _)| *counter_key), now)?;
    let inputs = destinations
        .iter()
        .zip(keys())
        .map(|((_, tenant, destination), counter_key)| {
            let counts = counts.get(&counter_key).copied().unwrap_or_default();
            let queue = QueueKey {
                shard: destination.shard,
                tenant: *tenant,
                destination: destination.number,
            };
            Ok(HealthInputs {
                latest: counts.latest,
                recent: recent.get(&counter_key).copied().unwrap_or_default(),
                overdue: match destination.state {
                    // Scan the queue only if it has scheduled deliveries. Scanning an empty queue would be slow,
                    // because the scan would pass all the deletion markers (tombstones) of its former rows.
                    DestinationState::Active if counts.scheduled > 0 => {
                        queue_head_overdue_by(read, queue, now)?
                    }
                    DestinationState::Active
                    | DestinationState::Paused
                    | DestinationState::Disabled { .. }
                    | DestinationState::Removed { .. } => Span::ZERO,
                },
                disabled: matches!(destination.state, DestinationState::Disabled { .. }),
                blocked: destination.spec.hold_behind_dead
                    && counts.dead > 0
                    && has_blocked_delivery(read, queue)?,
            })
        });
    inputs.collect()
}

/// Returns a destination's attempt counters for the last 15 minutes.
pub fn recent_attempt_counts(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    destination: DestinationNo,
    now: Timestamp,
) -> Result<AttemptCounters, StoreError> {
    let recent = read_all_recent_counts(read, [(partition, tenant, destination)].into_iter(), now)?;
    Ok(recent.into_values().next().unwrap_or_default())
}

fn read_all_destination_counts(
    read: &dyn StoreReader,
    keys: impl Iterator<Item = DestinationCounterKey>,
) -> Result<BTreeMap<DestinationCounterKey, DestinationCounts>, StoreError> {
    let ranges =
        keys.map(|(partition, tenant, number)| KeyRange::prefix(&prefix(&[&partition, &tenant, &number])));
    let mut found = BTreeMap::new();
    tables::scan_ranges(read, &sort_ranges(ranges), |key: DestinationCountsKey, counts| {
        found.insert((key.partition, key.tenant, key.destination), counts);
    })?;
    Ok(found)
}

/// Sums each destination's per-minute counters for the last 15 minutes. The counters are grouped by hour. The scan
/// skips an hour's older minutes with a seek, because reading them would otherwise take most of the time.
fn read_all_recent_counts(
    read: &dyn StoreReader,
    keys: impl Iterator<Item = DestinationCounterKey>,
    now: Timestamp,
) -> Result<BTreeMap<DestinationCounterKey, AttemptCounters>, StoreError> {
    let since = now.minus(HEALTH_WINDOW);
    let until = now.plus(MINUTE);
    let ranges = keys.flat_map(|(partition, tenant, number)| {
        (since.hour()..=until.hour()).map(move |hour| {
            let mut range = KeyRange::prefix(&prefix(&[&hour, &partition, &tenant, &number]));
            if hour == since.hour() {
                range.start.push(MinuteCountsKey::minute_in_hour(since));
            }
            range
        })
    });
    let mut found = BTreeMap::<DestinationCounterKey, AttemptCounters>::new();
    tables::scan_ranges(read, &sort_ranges(ranges), |key: MinuteCountsKey, counted| {
        if key.start_time() < until {
            let sum = found
                .entry((key.partition, key.tenant, key.destination))
                .or_default();
            *sum = sum.merge(counted);
        }
    })?;
    Ok(found)
}

fn sort_ranges(ranges: impl Iterator<Item = KeyRange>) -> Vec<KeyRange> {
    let mut ranges: Vec<_> = ranges.collect();
    ranges.sort_unstable_by(|a, b| a.start.cmp(&b.start));
    ranges.dedup();
    ranges
}

/// Returns how long the first delivery in a queue has been due.
fn queue_head_overdue_by(
    read: &dyn StoreReader,
    queue: QueueKey,
    now: Timestamp,
) -> Result<Span, StoreError> {
    let mut first = None;
    let queue_prefix = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    tables::scan_keys(read, KeyRange::prefix(&queue_prefix), |key: DueKey| {
        first = Some(key.due);
        Ok(tables::continue_if(false))
    })?;
    Ok(first.map_or(Span::ZERO, |due| now.since(due)))
}

/// Whether any delivery in `queue` is waiting for an earlier delivery with the same ordering key. Such deliveries have
/// the due time `NEVER`, so they sort last in the queue.
fn has_blocked_delivery(read: &dyn StoreReader, queue: QueueKey) -> Result<bool, StoreError> {
    let mut last = None;
    let queue_prefix = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    tables::scan_keys(
        read,
        KeyRange::prefix(&queue_prefix).descending(),
        |key: DueKey| {
            last = Some(key.due);
            Ok(tables::continue_if(false))
        },
    )?;
    Ok(last == Some(NEVER))
}
