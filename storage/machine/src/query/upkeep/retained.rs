//! Finds events that were kept past their retention, and that are no longer needed or no longer need their payload.

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::command::{DropRetained, EventIndexRow};
use crate::format;
use crate::keys::{EventKey, Key, RetainedKey, prefix};
use crate::query::page::behind;
use crate::query::upkeep::Keeper;
use crate::retention::Need;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;
use crate::tables::retained::Retained;

/// The result of examining some of a tenant's retained events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Looked {
    /// The command that deletes the events or payloads that are no longer needed, or `None` if all are still needed.
    pub command: Option<DropRetained>,
    /// The position after which the next call continues, or `None` if no events remain.
    pub next: Option<EventSeq>,
}

/// Examines up to `limit` of a tenant's events that were kept past their retention, starting after `after`. It reads
/// one row per delivery. An event's own row is read only if the event or its payload can be deleted.
pub fn look(
    read: &dyn Read,
    keeper: &Keeper,
    after: Option<EventSeq>,
    limit: usize,
    now: Timestamp,
) -> Result<Looked, StoreError> {
    let of_tenant = KeyRange::prefix(&prefix(&[&keeper.partition, &keeper.tenant]));
    let after = after.map(|seq| prefix(&[&keeper.partition, &keeper.tenant, &seq]));
    let rows = tables::rows::<RetainedKey>(read, behind(of_tenant, after.as_deref()), limit)?;
    let next = rows
        .last()
        .filter(|_| rows.len() >= limit)
        .map(|(key, _)| key.seq);
    let mut events = Vec::new();
    let (mut deliveries, mut bytes) = (0, 0);
    let mut last = None;
    for (key, retained) in rows {
        let need = need(read, keeper, &key, &retained, now)?;
        if need == Need::Nothing || (need == Need::Record && !retained.stripped) {
            deliveries += retained.destinations.len();
            if need == Need::Record {
                bytes += event_bytes(read, &key)?;
            }
            let fits = events.is_empty()
                || (events.len() < limits::UPKEEP_RETAINED_MAX
                    && deliveries <= limits::UPKEEP_ROWS_MAX
                    && bytes <= limits::UPKEEP_BYTES_MAX);
            if !fits {
                // The command is full. Return a cursor that makes the next call start with this event.
                return Ok(Looked {
                    command: command(read, keeper, events)?,
                    next: last,
                });
            }
            events.push(key.seq);
        }
        last = Some(key.seq);
    }
    Ok(Looked {
        command: command(read, keeper, events)?,
        next,
    })
}

fn event_bytes(read: &dyn Read, key: &RetainedKey) -> Result<usize, StoreError> {
    let event = EventKey {
        partition: key.partition,
        tenant: key.tenant,
        seq: key.seq,
    };
    let row = read.get(EventKey::TABLE, &event.encode())?;
    Ok(row.map_or(0, |row| row.len()))
}

/// Counts a tenant's retained events. It reads one row for each.
pub fn count(read: &dyn Read, keeper: &Keeper) -> Result<usize, StoreError> {
    let of_tenant = KeyRange::prefix(&prefix(&[&keeper.partition, &keeper.tenant]));
    Ok(tables::rows::<RetainedKey>(read, of_tenant, usize::MAX)?.len())
}

fn command(
    read: &dyn Read,
    keeper: &Keeper,
    events: Vec<EventSeq>,
) -> Result<Option<DropRetained>, StoreError> {
    match events.as_slice() {
        [] => Ok(None),
        [..] => again(read, keeper.partition, keeper.tenant, events).map(Some),
    }
}

/// Builds the `DropRetained` command for `events`. The command lists the events' rows in the search index, so that the
/// handler can delete those rows if it deletes the events.
pub fn again(
    read: &dyn Read,
    partition: Partition,
    tenant: TenantNo,
    events: Vec<EventSeq>,
) -> Result<DropRetained, StoreError> {
    let mut index = Vec::new();
    if format::present(read)? >= FORMAT_V2 {
        for (place, &seq) in events.iter().enumerate() {
            if let Some(event) = tables::events::get(read, tenant, EventId { partition, seq })? {
                index.extend(EventIndexRow::of(place, &event.new));
            }
        }
    }
    Ok(DropRetained {
        partition,
        tenant,
        events,
        index,
    })
}

fn need(
    read: &dyn Read,
    keeper: &Keeper,
    key: &RetainedKey,
    retained: &Retained,
    now: Timestamp,
) -> Result<Need, StoreError> {
    let mut most = Need::Nothing;
    for &destination in &retained.destinations {
        let delivery = DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination,
            seq: key.seq,
        };
        if let Some(delivery) = tables::get(read, &delivery)? {
            most = most.max(Need::of(delivery.state, &keeper.retention, now));
        }
    }
    Ok(most)
}
