//! Finds failed attempts through the index that groups them by cause and status. A query merges the groups that match
//! its filter and reads only matching records, so rare failures are found as quickly as frequent ones.

use pushrail_model::attempt::AttemptRecord;

use crate::keys::{AttemptByTenantKey, FailedAttemptKey, FailureGroup, TableKey, prefix};
use crate::query::attempts::{AttemptFilter, OutcomeKind, read_if_matching};
use crate::query::page::{PageBuilder, range_after_cursor, replace_prefix};
use crate::store::{Direction, KeyRange, StoreError, StoreReader, prefix_end};
use crate::tables;

/// The maximum number of index keys that the first round of a search reads for each cause and status. If too few keys
/// match the filter, the search runs further rounds, and each reads twice as many keys as the one before.
const KEYS_MIN: usize = 64;
/// The maximum number of index keys that any round of a search reads for each cause and status.
const KEYS_MAX: usize = 4096;

/// Finds the days on which a tenant has rows in the index. Most tenants have none on most days, and one scan over many
/// days is cheaper than a scan for each.
pub(super) struct DaysWithFailures<'a> {
    /// The tenant's key prefix for each day, in the order of the search.
    day_prefixes: &'a [Vec<u8>],
    direction: Direction,
    /// The position of the day that the last scan found, or the number of days if it found none.
    found: Option<usize>,
}

impl<'a> DaysWithFailures<'a> {
    pub(super) fn new(day_prefixes: &'a [Vec<u8>], direction: Direction) -> Self {
        Self {
            day_prefixes,
            direction,
            found: None,
        }
    }

    /// Whether the day at `position` has rows. Positions must increase from call to call.
    pub(super) fn includes(&mut self, read: &dyn StoreReader, position: usize) -> Result<bool, StoreError> {
        if self.found.is_none_or(|found| found < position) {
            let remaining = &self.day_prefixes[position..];
            let range = |day_prefix: &Vec<u8>| KeyRange {
                direction: self.direction,
                ..KeyRange::prefix(day_prefix)
            };
            let ranges: Vec<_> = remaining.iter().map(range).collect();
            let mut empty_days = ranges.len();
            read.scan_ranges(FailedAttemptKey::TABLE, &ranges, &mut |key, _| {
                empty_days = ranges.iter().take_while(|range| !range.contains(key)).count();
                Ok(tables::continue_if(false))
            })?;
            self.found = Some(position + empty_days);
        }
        Ok(self.found == Some(position))
    }
}

/// Adds a tenant's failed attempts of one day to the page. `day_prefix` is the key prefix for that day and tenant. Both
/// `range` and the page's cursor are expressed as `AttemptByTenantKey`s. Returns whether the page ended within the
/// range.
pub(super) fn scan_day(
    read: &dyn StoreReader,
    day_prefix: &[u8],
    mut range: KeyRange,
    filter: &AttemptFilter,
    builder: &mut PageBuilder<'_, AttemptRecord>,
) -> Result<bool, StoreError> {
    let groups = matching_failure_group_prefixes(read, day_prefix, filter, builder)?;
    let mut keys_max = KEYS_MIN;
    loop {
        let round = merge_next_candidates(read, day_prefix, &groups, &range, filter, keys_max)?;
        for key in round.keys {
            if builder.is_exhausted() {
                builder.mark_truncated();
                return Ok(true);
            }
            let attempt = tables::decode_key::<AttemptByTenantKey>(&key)?.attempt_key();
            let record = read_if_matching(read, filter, &attempt, builder)?;
            builder.record_examined_row(key, record);
        }
        let Some(horizon) = round.horizon else {
            return Ok(false);
        };
        builder.skip_keys(&horizon, round.scanned);
        if builder.is_exhausted() {
            builder.mark_truncated();
            return Ok(true);
        }
        range = range_after_cursor(range, Some(&horizon));
        keys_max = (keys_max * 2).min(KEYS_MAX);
    }
}

/// Returns one index key prefix for each combination of cause and status that occurs on this day and matches the
/// filter. Finding them costs one database seek for each combination that occurs on this day.
fn matching_failure_group_prefixes(
    read: &dyn StoreReader,
    day_prefix: &[u8],
    filter: &AttemptFilter,
    builder: &mut PageBuilder<'_, AttemptRecord>,
) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut groups = Vec::new();
    let mut rest = Some(KeyRange::prefix(day_prefix));
    while let Some(range) = rest.take() {
        builder.charge_read(0);
        tables::scan_keys(read, range.clone(), |key: FailedAttemptKey| {
            let group = [day_prefix, prefix(&[&key.failure]).as_slice()].concat();
            rest = prefix_end(&group).map(|start| KeyRange {
                start,
                ..range.clone()
            });
            if group_matches(filter, key.failure) {
                groups.push(group);
            }
            Ok(tables::continue_if(false))
        })?;
    }
    Ok(groups)
}

fn group_matches(filter: &AttemptFilter, group: FailureGroup) -> bool {
    let outcome_kind = match group.cause {
        Some(_) => OutcomeKind::Failed,
        None => OutcomeKind::Delivered,
    };
    filter.outcome.is_none_or(|expected| expected == outcome_kind)
        && filter.cause.is_none_or(|expected| Some(expected) == group.cause)
        && filter.status.is_none_or(|expected| expected == group.status)
}

/// The result of one round of the search: the next attempts that may match, merged across all causes and statuses. The
/// keys are encoded `AttemptByTenantKey`s.
struct MergedCandidates {
    keys: Vec<Vec<u8>>,
    /// The last key up to which all causes and statuses have been read, so that `keys` has no gaps before it. `None` if
    /// the whole range has been read.
    horizon: Option<Vec<u8>>,
    scanned: usize,
}

fn merge_next_candidates(
    read: &dyn StoreReader,
    day_prefix: &[u8],
    groups: &[Vec<u8>],
    range: &KeyRange,
    filter: &AttemptFilter,
    keys_max: usize,
) -> Result<MergedCandidates, StoreError> {
    let is_after = |candidate: &[u8], other: &[u8]| match range.direction {
        Direction::Ascending => candidate > other,
        Direction::Descending => candidate < other,
    };
    let mut keys: Vec<Vec<u8>> = Vec::new();
    let mut horizon: Option<Vec<u8>> = None;
    let mut scanned = 0;
    for group in groups {
        let group_range = replace_prefix(range, day_prefix, group);
        if group_range.is_empty() {
            continue;
        }
        let mut left = keys_max;
        read.scan(FailedAttemptKey::TABLE, group_range, &mut |key, _| {
            left -= 1;
            let by_tenant = || [day_prefix, key.get(group.len()..).unwrap_or_default()].concat();
            let failed: FailedAttemptKey = tables::decode_key(key)?;
            if filter.may_match(failed.seq, failed.destination) {
                keys.push(by_tenant());
            }
            // The scan stopped at its limit, so this group may have unread keys. The round's result is therefore
            // complete only up to the last key that was read.
            if left == 0 {
                let last = by_tenant();
                if horizon.as_ref().is_none_or(|horizon| is_after(horizon, &last)) {
                    horizon = Some(last);
                }
            }
            Ok(tables::continue_if(left > 0))
        })?;
        scanned += keys_max - left;
    }
    if let Some(horizon) = &horizon {
        keys.retain(|key| !is_after(key, horizon));
    }
    keys.sort_unstable();
    if range.direction == Direction::Descending {
        keys.reverse();
    }
    Ok(MergedCandidates {
        keys,
        horizon,
        scanned,
    })
}
