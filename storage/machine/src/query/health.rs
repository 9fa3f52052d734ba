//! Reads the counters and other inputs from which a destination's health is computed. This reads only a few rows,
//! regardless of the size of the destination's backlog.

mod waiting;

use std::collections::BTreeMap;

use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::health::{AttemptCounters, HEALTH_WINDOW, Health, HealthInputs, LatestAttempts};
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::outcome::Cause;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::DeathReason;

use crate::format;
use crate::keys::{DeadLetterKey, DestinationCountsKey, MinuteCountsKey, prefix};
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
    let mut inputs = read_all_inputs(read, &[(partition, tenant, destination)], now, |_| true)?;
    Ok(inputs.remove(0))
}

/// Returns the health of each destination at `now`, in order. This is much faster than calling `inputs` for each.
pub fn evaluate_all(
    read: &dyn StoreReader,
    destinations: &[(Partition, TenantNo, &Destination)],
    now: Timestamp,
) -> Result<Vec<Health>, StoreError> {
    let inputs = read_all_inputs(read, destinations, now, |latest| failed_lately(latest, now))?;
    Ok(inputs.iter().map(|inputs| inputs.evaluate().0).collect())
}

/// Whether the per-minute counters can affect a destination's health. They cover whole minutes, so a failure counts
/// for up to one minute longer than `HEALTH_WINDOW`.
pub(super) fn failed_lately(latest: &LatestAttempts, now: Timestamp) -> bool {
    latest.last_failed_at() >= Some(now.minus(HEALTH_WINDOW.plus(MINUTE)))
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
            let mut inputs = HealthInputs {
                now,
                latest: counts.latest,
                recent: recent.get(&counter_key).copied().unwrap_or_default(),
                expired: counts.dead > 0 && has_last_delivery_expired(read, counter_key, &counts.latest)?,
                paused: destination.state == DestinationState::Paused,
                disabled: matches!(destination.state, DestinationState::Disabled { .. }),
                ..HealthInputs::default()
            };
            // Scanning an empty queue would be slow, because the scan would pass all the deletion markers (tombstones)
            // of its former rows.
            if counts.scheduled > 0 && !inputs.disabled && !destination.is_removed() {
                let waits = waiting::read_waits(read, queue, counts.scheduled, now)?;
                inputs.waited = waits.longest;
                inputs.blocked =
                    destination.spec.hold_behind_dead && counts.dead > 0 && waits.behind.is_some();
                if !inputs.paused {
                    inputs.overdue = waits.overdue;
                    inputs.stalled_key = waits.stalled_key(read, queue)?;
                }
            }
            Ok(inputs)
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

/// Whether a destination's newest dead letter ran out of time, and nothing has succeeded since. A delivery that expires
/// unsent is not a failed attempt, so the counters do not show it.
fn has_last_delivery_expired(
    read: &dyn StoreReader,
    (partition, tenant, number): DestinationCounterKey,
    latest: &LatestAttempts,
) -> Result<bool, StoreError> {
    let range = KeyRange {
        start: prefix(&[
            &partition,
            &tenant,
            &number,
            &latest.last_worked_at().plus(Span(1)),
        ]),
        ..KeyRange::prefix(&prefix(&[&partition, &tenant, &number])).descending()
    };
    let newest = tables::read_rows::<DeadLetterKey>(read, range, 1)?.pop();
    let has_expired = newest.is_some_and(|(_, letter)| {
        letter.cause == Cause::Expired || letter.reason == DeathReason::WindowExhausted
    });
    // Data format 1 does not record when a delivery last succeeded.
    Ok(has_expired && format::current(read)? >= FORMAT_V2)
}
