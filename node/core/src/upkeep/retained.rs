//! Deletes events that were retained past their expiry, once they are no longer needed.

use futures::future::try_join_all;
use pushrail_machine::command::{Command, DropRetained};
use pushrail_machine::query::upkeep::{TenantRetention, retained};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::EventSeq;
use pushrail_model::time::Timestamp;

use crate::upkeep::{COMMANDS_IN_FLIGHT, RetentionError, RetentionRun};

/// The maximum number of events that one query reads. Checking an event reads one or a few rows.
const EVENTS_MAX: usize = 4096;

/// A position in the scan of the events that were kept past their expiry, across all tenants.
#[derive(Clone, Copy, Debug, Default)]
struct ScanCursor {
    tenant: usize,
    after: Option<EventSeq>,
}

/// Checks all events that were kept past their expiry, deletes those that are no longer needed, and returns how many
/// were deleted.
pub(super) async fn delete_unneeded_events(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let mut dropped = 0;
    let mut cursor = ScanCursor::default();
    while cursor.tenant < retention.tenants.len() {
        let (next, commands) = retention
            .query(move |tenants, read, now| scan_from(read, tenants, cursor, now))
            .await?;
        cursor = next;
        dropped += propose_all(retention, commands).await?;
    }
    Ok(dropped)
}

/// Deletes the events or payloads that were kept only for `deliveries`, which have just ended.
pub(super) async fn recheck_events(
    retention: &RetentionRun,
    deliveries: Vec<DeliveryKey>,
) -> Result<(), RetentionError> {
    let commands = retention
        .query(move |tenants, read, now| retained::plan_drops_for_deliveries(read, tenants, &deliveries, now))
        .await?;
    propose_all(retention, commands).await.map(drop)
}

/// Proposes the commands, and returns the number of deleted events.
async fn propose_all(retention: &RetentionRun, commands: Vec<DropRetained>) -> Result<u64, RetentionError> {
    let mut dropped = 0;
    for commands in commands.chunks(COMMANDS_IN_FLIGHT) {
        let proposals = commands
            .iter()
            .map(|command| retention.propose_deletion("events", Command::DropRetained(command.clone())));
        let results = try_join_all(proposals).await?;
        dropped += results.iter().map(|result| result.dropped).sum::<u64>();
    }
    Ok(dropped)
}

/// Continues the scan at `cursor`. Returns the position at which to continue afterwards, and the next commands.
fn scan_from(
    read: &dyn StoreReader,
    tenants: &[TenantRetention],
    mut cursor: ScanCursor,
    now: Timestamp,
) -> Result<(ScanCursor, Vec<DropRetained>), StoreError> {
    let mut commands = Vec::new();
    while let Some(tenant) = tenants.get(cursor.tenant) {
        let scanned = retained::scan_retained_events(read, tenant, cursor.after, EVENTS_MAX, now)?;
        cursor = match scanned.next {
            Some(after) => ScanCursor {
                after: Some(after),
                ..cursor
            },
            None => ScanCursor {
                tenant: cursor.tenant + 1,
                after: None,
            },
        };
        commands.extend(scanned.command);
        if commands.len() >= COMMANDS_IN_FLIGHT || scanned.next.is_some() {
            break;
        }
    }
    Ok((cursor, commands))
}
