//! Deletes events that were retained past their expiry, once they are no longer needed.

use pushrail_machine::command::{Command, DropRetained};
use pushrail_machine::query::upkeep::{TenantRetention, retained};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::ids::EventSeq;
use pushrail_model::time::Timestamp;

use crate::upkeep::{RetentionError, RetentionRun};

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
    loop {
        let found = retention
            .query(move |tenants, read, now| scan_from(read, tenants, cursor, now))
            .await?;
        let Some((next, command)) = found else {
            return Ok(dropped);
        };
        cursor = next;
        if let Some(command) = command {
            let result = retention
                .propose_deletion("events", Command::DropRetained(command))
                .await?;
            dropped += result.dropped;
        }
    }
}

/// Continues the scan at `cursor`. Returns the position at which to continue afterwards and the next command to
/// propose, or `None` if the scan is complete.
fn scan_from(
    read: &dyn StoreReader,
    tenants: &[TenantRetention],
    mut cursor: ScanCursor,
    now: Timestamp,
) -> Result<Option<(ScanCursor, Option<DropRetained>)>, StoreError> {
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
        if scanned.command.is_some() || scanned.next.is_some() {
            return Ok(Some((cursor, scanned.command)));
        }
    }
    Ok(None)
}
