//! Finds events that were kept past their retention, and that are no longer needed or no longer need their payload.

use std::collections::BTreeMap;

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::command::{DropRetained, EventIndexRow};
use crate::format;
use crate::keys::{EventKey, RetainedEventKey, TableKey, prefix};
use crate::query::page::range_after_cursor;
use crate::query::upkeep::{TenantRetention, find_retention};
use crate::retention::RetentionNeed;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
use crate::tables::retained::RetainedEvent;

/// The result of examining some of a tenant's retained events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedEventScanResult {
    /// The command that deletes the events or payloads that are no longer needed, or `None` if all are still needed.
    pub command: Option<DropRetained>,
    /// The position after which the next call continues, or `None` if no events remain.
    pub next: Option<EventSeq>,
}

/// Examines up to `limit` of a tenant's events that were kept past their retention, starting after `after`. It reads
/// one row per delivery. An event's own row is read only if the event or its payload can be deleted.
pub fn scan_retained_events(
    read: &dyn StoreReader,
    tenant_retention: &TenantRetention,
    after: Option<EventSeq>,
    limit: usize,
    now: Timestamp,
) -> Result<RetainedEventScanResult, StoreError> {
    let tenant_range = KeyRange::prefix(&prefix(&[&tenant_retention.partition, &tenant_retention.tenant]));
    let after = after.map(|seq| prefix(&[&tenant_retention.partition, &tenant_retention.tenant, &seq]));
    let rows = tables::read_rows::<RetainedEventKey>(
        read,
        range_after_cursor(tenant_range, after.as_deref()),
        limit,
    )?;
    let (command, examined) = plan_drop(read, tenant_retention, &rows, now)?;
    let more = examined < rows.len() || rows.len() >= limit;
    let next = rows[..examined].last().filter(|_| more).map(|(key, _)| key.seq);
    Ok(RetainedEventScanResult { command, next })
}

/// Like [`scan_retained_events`], but examines only the events of `deliveries`, which have just ended.
pub fn plan_drops_for_deliveries(
    read: &dyn StoreReader,
    retentions: &[TenantRetention],
    deliveries: &[DeliveryKey],
    now: Timestamp,
) -> Result<Vec<DropRetained>, StoreError> {
    let mut by_tenant = BTreeMap::<_, BTreeMap<_, _>>::new();
    for &DeliveryKey {
        partition,
        tenant,
        seq,
        ..
    } in deliveries
    {
        let key = RetainedEventKey {
            partition,
            tenant,
            seq,
        };
        if let Some(retained) = tables::get(read, &key)? {
            by_tenant
                .entry((partition, tenant))
                .or_default()
                .insert(key, retained);
        }
    }
    let mut commands = Vec::new();
    for ((partition, tenant), rows) in by_tenant {
        let tenant_retention = find_retention(retentions, partition, tenant);
        let mut rows = Vec::from_iter(rows);
        while !rows.is_empty() {
            let (command, examined) = plan_drop(read, &tenant_retention, &rows, now)?;
            commands.extend(command);
            rows.drain(..examined);
        }
    }
    Ok(commands)
}

/// Examines `rows` until one command is full. Returns the command and the number of rows that it accounts for.
fn plan_drop(
    read: &dyn StoreReader,
    tenant_retention: &TenantRetention,
    rows: &[(RetainedEventKey, RetainedEvent)],
    now: Timestamp,
) -> Result<(Option<DropRetained>, usize), StoreError> {
    let mut events = Vec::new();
    let mut deliveries = 0;
    let mut bytes = 0;
    let mut examined = 0;
    for (key, retained) in rows {
        let need = retention_need(read, tenant_retention, key, retained, now)?;
        if need == RetentionNeed::Nothing || (need == RetentionNeed::Metadata && !retained.stripped) {
            deliveries += retained.destinations.len();
            if need == RetentionNeed::Metadata {
                bytes += event_bytes(read, key)?;
            }
            let fits = events.is_empty()
                || (events.len() < limits::UPKEEP_RETAINED_MAX
                    && deliveries <= limits::UPKEEP_ROWS_MAX
                    && bytes <= limits::UPKEEP_BYTES_MAX);
            if !fits {
                break;
            }
            events.push(key.seq);
        }
        examined += 1;
    }
    Ok((drop_command_if_any(read, tenant_retention, events)?, examined))
}

fn event_bytes(read: &dyn StoreReader, key: &RetainedEventKey) -> Result<usize, StoreError> {
    let event = EventKey {
        partition: key.partition,
        tenant: key.tenant,
        seq: key.seq,
    };
    let row = read.get(EventKey::TABLE, &event.encode())?;
    Ok(row.map_or(0, |row| row.len()))
}

/// Counts a tenant's retained events. It reads one row for each.
pub fn count_retained_events(
    read: &dyn StoreReader,
    tenant_retention: &TenantRetention,
) -> Result<usize, StoreError> {
    let tenant_range = KeyRange::prefix(&prefix(&[&tenant_retention.partition, &tenant_retention.tenant]));
    Ok(tables::read_rows::<RetainedEventKey>(read, tenant_range, usize::MAX)?.len())
}

fn drop_command_if_any(
    read: &dyn StoreReader,
    tenant_retention: &TenantRetention,
    events: Vec<EventSeq>,
) -> Result<Option<DropRetained>, StoreError> {
    match events.as_slice() {
        [] => Ok(None),
        [..] => {
            build_drop_command(read, tenant_retention.partition, tenant_retention.tenant, events).map(Some)
        }
    }
}

/// Builds the `DropRetained` command for `events`. The command lists the events' rows in the search index, so that the
/// handler can delete those rows if it deletes the events.
pub fn build_drop_command(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    events: Vec<EventSeq>,
) -> Result<DropRetained, StoreError> {
    let mut index = Vec::new();
    if format::current(read)? >= FORMAT_V2 {
        for (position, &seq) in events.iter().enumerate() {
            if let Some(event) = tables::events::get(read, tenant, EventId { partition, seq })? {
                index.extend(EventIndexRow::for_event(position, &event.new));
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

fn retention_need(
    read: &dyn StoreReader,
    tenant_retention: &TenantRetention,
    key: &RetainedEventKey,
    retained: &RetainedEvent,
    now: Timestamp,
) -> Result<RetentionNeed, StoreError> {
    let mut most = RetentionNeed::Nothing;
    for &destination in &retained.destinations {
        let delivery = DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination,
            seq: key.seq,
        };
        if let Some(delivery) = tables::get(read, &delivery)? {
            most = most.max(RetentionNeed::for_state(
                delivery.state,
                &tenant_retention.retention,
                now,
            ));
        }
    }
    Ok(most)
}
