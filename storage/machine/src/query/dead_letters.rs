//! Lists a tenant's dead letters, and counts them by cause and time.

use bytes::Bytes;

use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::event::EventType;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::outcome::Cause;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{CauseCountKey, CauseCountingKey, DeadLetterKey, Key, prefix};
use crate::query::event::is_of_type;
use crate::query::page::{Budget, Look, Page, behind};
use crate::query::replays::starts;
use crate::store::{Direction, KeyRange, Read, StoreError};
use crate::tables::counts::CauseCount;
use crate::tables::{self, more};

/// A filter for dead letters. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct Filter {
    /// Only dead letters of this destination.
    pub destination: Option<DestinationNo>,
    /// Only dead letters whose last attempt failed with this cause.
    pub cause: Option<Cause>,
    /// Only dead letters whose last attempt had this status code.
    pub status: Option<u16>,
    /// Only dead letters of events of this type.
    pub event_type: Option<EventType>,
    /// Only dead letters created at or after this time.
    pub since: Timestamp,
    /// Only dead letters created before this time.
    pub until: Timestamp,
}

impl Default for Filter {
    fn default() -> Self {
        Self {
            destination: None,
            cause: None,
            status: None,
            event_type: None,
            since: Timestamp::ZERO,
            until: Timestamp::MAX,
        }
    }
}

/// Lists a tenant's dead letters, sorted by destination and then by time. `from` is the previous page's `next`.
pub fn list(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    filter: &Filter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut Budget,
) -> Result<Page<DeadLetter>, StoreError> {
    let range = match &filter.destination {
        Some(destination) => {
            let of = prefix(&[&partition, &tenant, destination]);
            KeyRange {
                start: [of.as_slice(), &filter.since.0.to_be_bytes()].concat(),
                end: Some([of.as_slice(), &filter.until.0.to_be_bytes()].concat()),
                direction,
            }
        }
        None => KeyRange {
            direction,
            ..KeyRange::prefix(&prefix(&[&partition, &tenant]))
        },
    };
    let mut look = Look::new(budget);
    tables::scan(read, behind(range, from), |key: DeadLetterKey, letter| {
        if look.is_over() {
            return Ok(look.stop());
        }
        let matches = matches(read, &mut look, filter, &letter)?;
        look.at(key.encode(), matches.then_some(letter));
        Ok(more(true))
    })?;
    Ok(look.page())
}

fn matches(
    read: &dyn Read,
    look: &mut Look<'_, DeadLetter>,
    filter: &Filter,
    letter: &DeadLetter,
) -> Result<bool, StoreError> {
    let plain = (filter.since..filter.until).contains(&letter.died)
        && filter.cause.is_none_or(|cause| cause == letter.cause)
        && filter.status.is_none_or(|status| letter.status == Some(status));
    match &filter.event_type {
        Some(wanted) if plain => is_of_type(read, &letter.delivery, letter.event_type.as_ref(), wanted, look),
        Some(_) | None => Ok(plain),
    }
}

/// Returns a delivery's dead letter, or `None` if the delivery is not dead.
pub fn letter(read: &dyn Read, key: &DeliveryKey) -> Result<Option<DeadLetter>, StoreError> {
    match tables::get(read, key)?.map(|delivery| delivery.state) {
        Some(DeliveryState::Dead { at, .. }) => tables::get(read, &DeadLetterKey::of(key, at)),
        Some(
            DeliveryState::Scheduled { .. }
            | DeliveryState::Delivered { .. }
            | DeliveryState::Expired { .. }
            | DeliveryState::Discarded { .. }
            | DeliveryState::Cancelled { .. },
        )
        | None => Ok(None),
    }
}

/// The number of a destination's dead letters with one cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OfCause {
    /// The destination.
    pub destination: DestinationNo,
    /// The cause.
    pub cause: Cause,
    /// The number of dead letters, which is never zero.
    pub dead: u64,
}

/// Lists the numbers of dead letters by cause, for a tenant or one of its destinations. It reads only counters.
pub fn causes(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    destination: Option<DestinationNo>,
    from: Option<&[u8]>,
    limit: usize,
) -> Result<Page<OfCause>, StoreError> {
    let of = match &destination {
        Some(destination) => prefix(&[&partition, &tenant, destination]),
        None => prefix(&[&partition, &tenant]),
    };
    let mut budget = Budget {
        rows: limit,
        reads: limit,
    };
    let mut look = Look::new(&mut budget);
    tables::scan(
        read,
        behind(KeyRange::prefix(&of), from),
        |key: CauseCountKey, CauseCount(dead)| {
            if look.is_over() {
                return Ok(look.stop());
            }
            let group = OfCause {
                destination: key.destination,
                cause: key.cause,
                dead,
            };
            look.at(key.encode(), Some(group));
            Ok(more(true))
        },
    )?;
    Ok(look.page())
}

/// A histogram of a destination's dead letters over time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deaths {
    /// The start of each interval and its number of dead letters. The intervals have equal length.
    pub parts: Vec<(Timestamp, u64)>,
    /// An opaque cursor, if the count is incomplete. Pass it back with the same query to continue.
    pub next: Option<Vec<u8>>,
}

/// Returns the time of a destination's oldest dead letter.
pub fn oldest(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    destination: DestinationNo,
) -> Result<Option<Timestamp>, StoreError> {
    let mut oldest = None;
    let range = KeyRange::prefix(&prefix(&[&partition, &tenant, &destination]));
    tables::scan_keys(read, range, |key: DeadLetterKey| {
        oldest = Some(key.died);
        Ok(more(false))
    })?;
    Ok(oldest)
}

/// Divides a time range into `parts` intervals, and counts a destination's dead letters in each. Reads at most `reads`
/// rows.
pub fn deaths(
    read: &dyn Read,
    (partition, tenant, destination): (Partition, TenantNo, DestinationNo),
    cause: Option<Cause>,
    (since, until, parts): (Timestamp, Timestamp, u32),
    from: Option<&[u8]>,
    reads: usize,
) -> Result<Deaths, StoreError> {
    let at = |time: Timestamp| prefix(&[&partition, &tenant, &destination, &time]);
    let range = KeyRange {
        start: at(since),
        end: Some(at(until)),
        direction: Direction::Ascending,
    };
    let mut deaths = Deaths {
        parts: starts(since, until, parts).map(|start| (start, 0)).collect(),
        next: None,
    };
    let (mut looked, mut last) = (0, None);
    tables::scan(read, behind(range, from), |key: DeadLetterKey, letter| {
        if looked >= reads {
            deaths.next = last.take();
            return Ok(more(false));
        }
        looked += 1;
        let part = deaths.parts.partition_point(|(start, _)| *start <= key.died);
        if let Some((_, dead)) = deaths.parts.get_mut(part.saturating_sub(1)) {
            *dead += u64::from(cause.is_none_or(|cause| cause == letter.cause));
        }
        last = Some(key.encode());
        Ok(more(true))
    })?;
    Ok(deaths)
}

/// Returns the key after which the `CountCauses` backfill continues, or `None` if all dead letters have been counted by
/// cause.
pub fn counted_to(read: &dyn Read) -> Result<Option<Bytes>, StoreError> {
    let counting = tables::get(read, &CauseCountingKey {})?.unwrap_or_default();
    Ok((!counting.done).then_some(counting.counted_to))
}
