//! Deletes the records of old requests: stored replay responses and finished jobs.

use pushrail_machine::command::Command;
use pushrail_machine::query::upkeep::requests::{self, ScanCursor};

use crate::upkeep::{RetentionError, RetentionRun};

/// The maximum number of rows that one query reads.
const ROWS_MAX: usize = 4096;

/// Deletes old records, and returns their number.
pub(super) async fn delete_expired(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let mut dropped = 0;
    let mut cursor = Some(ScanCursor::default());
    while let Some(from) = cursor {
        let scanned = retention
            .query(move |_, read, now| requests::scan_expired(read, &from, ROWS_MAX, now))
            .await?;
        cursor = scanned.next;
        if let Some(command) = scanned.command {
            let result = retention
                .propose_deletion("requests", Command::DropRequests(command))
                .await?;
            dropped += result.dropped;
        }
    }
    Ok(dropped)
}
