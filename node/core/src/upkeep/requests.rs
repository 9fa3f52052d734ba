//! Deletes the records of old requests: stored replay responses and finished jobs.

use pushrail_machine::command::Command;
use pushrail_machine::query::upkeep::requests::{self, ScanCursor};

use crate::upkeep::{Interrupted, RetentionRun};

/// The maximum number of rows that one query reads.
const ROWS_MAX: usize = 4096;

/// Deletes old records, and returns their number.
pub(super) async fn drop_all(retention: &RetentionRun) -> Result<u64, Interrupted> {
    let mut dropped = 0;
    let mut place = Some(ScanCursor::default());
    while let Some(from) = place {
        let looked = retention
            .query(move |_, read, now| requests::scan_expired(read, &from, ROWS_MAX, now))
            .await?;
        place = looked.next;
        if let Some(command) = looked.command {
            let result = retention
                .propose("requests", Command::DropRequests(command))
                .await?;
            dropped += result.dropped;
        }
    }
    Ok(dropped)
}
