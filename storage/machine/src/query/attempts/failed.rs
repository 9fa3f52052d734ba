//! Finds failed attempts through the index that groups them by cause and status. A query merges the groups that match
//! its filter and reads only matching records, so rare failures are found as quickly as frequent ones.

use pushrail_model::attempt::AttemptRecord;

use crate::keys::{AttemptByTenantKey, FailedAttemptKey, FailureGroup, Key, prefix};
use crate::query::attempts::{Came, Filter, wanted};
use crate::query::page::{Look, behind, under};
use crate::store::{Direction, KeyRange, Read, StoreError, prefix_end};
use crate::tables;

/// The maximum number of index keys that the first round of a search reads for each cause and status. If too few keys
/// match the filter, the search runs further rounds, and each reads twice as many keys as the one before.
const KEYS_MIN: usize = 64;
/// The maximum number of index keys that any round of a search reads for each cause and status.
const KEYS_MAX: usize = 4096;

/// Adds a tenant's failed attempts of one day to the page. `of_day` is the key prefix for that day and tenant. Both
/// `range` and the page's cursor are expressed as `AttemptByTenantKey`s. Returns whether the page ended within the
/// range.
pub(super) fn of_day(
    read: &dyn Read,
    of_day: &[u8],
    mut range: KeyRange,
    filter: &Filter,
    look: &mut Look<'_, AttemptRecord>,
) -> Result<bool, StoreError> {
    let groups = groups(read, of_day, filter, look)?;
    let mut keys_max = KEYS_MIN;
    loop {
        let round = round(read, of_day, &groups, &range, filter, keys_max)?;
        for key in round.keys {
            if look.is_over() {
                look.cut();
                return Ok(true);
            }
            let attempt = tables::key_of::<AttemptByTenantKey>(&key)?.attempt();
            let record = wanted(read, filter, &attempt, look)?;
            look.at(key, record);
        }
        let Some(horizon) = round.horizon else {
            return Ok(false);
        };
        look.at_last_key(&horizon, round.looked_at);
        if look.is_over() {
            look.cut();
            return Ok(true);
        }
        range = behind(range, Some(&horizon));
        keys_max = (keys_max * 2).min(KEYS_MAX);
    }
}

/// Returns one index key prefix for each combination of cause and status that occurs on this day and matches the
/// filter. Finding them costs one database seek for each combination that occurs on this day.
fn groups(
    read: &dyn Read,
    of_day: &[u8],
    filter: &Filter,
    look: &mut Look<'_, AttemptRecord>,
) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut groups = Vec::new();
    let mut rest = Some(KeyRange::prefix(of_day));
    while let Some(range) = rest.take() {
        look.read(0);
        tables::scan_keys(read, range.clone(), |key: FailedAttemptKey| {
            let group = [of_day, prefix(&[&key.failure]).as_slice()].concat();
            rest = prefix_end(&group).map(|start| KeyRange {
                start,
                ..range.clone()
            });
            if holds_wanted(filter, key.failure) {
                groups.push(group);
            }
            Ok(tables::more(false))
        })?;
    }
    Ok(groups)
}

fn holds_wanted(filter: &Filter, group: FailureGroup) -> bool {
    let came = match group.cause {
        Some(_) => Came::Failed,
        None => Came::Delivered,
    };
    filter.outcome.is_none_or(|wanted| wanted == came)
        && filter.cause.is_none_or(|wanted| Some(wanted) == group.cause)
        && filter.status.is_none_or(|wanted| wanted == group.status)
}

/// The result of one round of the search: the next attempts that may match, merged across all causes and statuses. The
/// keys are encoded `AttemptByTenantKey`s.
struct Round {
    keys: Vec<Vec<u8>>,
    /// The last key up to which all causes and statuses have been read, so that `keys` has no gaps before it. `None` if
    /// the whole range has been read.
    horizon: Option<Vec<u8>>,
    looked_at: usize,
}

fn round(
    read: &dyn Read,
    of_day: &[u8],
    groups: &[Vec<u8>],
    range: &KeyRange,
    filter: &Filter,
    keys_max: usize,
) -> Result<Round, StoreError> {
    let is_behind = |one: &[u8], other: &[u8]| match range.direction {
        Direction::Ascending => one > other,
        Direction::Descending => one < other,
    };
    let mut keys: Vec<Vec<u8>> = Vec::new();
    let mut horizon: Option<Vec<u8>> = None;
    let mut looked_at = 0;
    for group in groups {
        let of_group = under(range, of_day, group);
        if of_group.is_empty() {
            continue;
        }
        let mut left = keys_max;
        read.scan(FailedAttemptKey::TABLE, of_group, &mut |key, _| {
            left -= 1;
            let by_tenant = || [of_day, key.get(group.len()..).unwrap_or_default()].concat();
            let failed: FailedAttemptKey = tables::key_of(key)?;
            if filter.may_match(failed.seq, failed.destination) {
                keys.push(by_tenant());
            }
            // The scan stopped at its limit, so this group may have unread keys. The round's result is therefore
            // complete only up to the last key that was read.
            if left == 0 {
                let last = by_tenant();
                if horizon.as_ref().is_none_or(|horizon| is_behind(horizon, &last)) {
                    horizon = Some(last);
                }
            }
            Ok(tables::more(left > 0))
        })?;
        looked_at += keys_max - left;
    }
    if let Some(horizon) = &horizon {
        keys.retain(|key| !is_behind(key, horizon));
    }
    keys.sort_unstable();
    if range.direction == Direction::Descending {
        keys.reverse();
    }
    Ok(Round {
        keys,
        horizon,
        looked_at,
    })
}
