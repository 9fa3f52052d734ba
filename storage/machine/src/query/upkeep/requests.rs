//! Finds expired replay results and finished jobs. There are few such rows, so the search reads all of them in steps.

use pushrail_model::job::JobState;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::command::{DropRequests, RequestRow, RequestRowId};
use crate::jobs;
use crate::keys::{JobKey, ReplayKey};
use crate::query::page::range_after_cursor;
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, RowKey};

/// The position that the search has reached. The default value starts a new search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanCursor {
    table: u8,
    after: Option<Vec<u8>>,
}

/// The result of one step of the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredRequestScanResult {
    /// The command that deletes the expired rows, if there are any.
    pub command: Option<DropRequests>,
    /// Where the search continues, or `None` if it is complete.
    pub next: Option<ScanCursor>,
}

/// Examines up to `limit` rows after `cursor`.
pub fn scan_expired(
    read: &dyn StoreReader,
    cursor: &ScanCursor,
    limit: usize,
    now: Timestamp,
) -> Result<ExpiredRequestScanResult, StoreError> {
    let is_expired = |at| retention::is_request_expired(at, now);
    let scan = match cursor.table {
        0 => scan_table::<ReplayKey>(read, cursor, limit, |key, replay| {
            let row = RequestRow {
                tenant: key.tenant,
                id: RequestRowId::Replay(key.request_id.clone()),
            };
            Ok(is_expired(replay.started).then_some((key.partition, row)))
        }),
        _ => scan_table::<JobKey>(read, cursor, limit, |key, job| {
            let ended = job.ended.filter(|_| job.state != JobState::Running);
            if !ended.is_some_and(is_expired) || jobs::is_newest(read, key)? {
                return Ok(None);
            }
            let row = RequestRow {
                tenant: key.tenant,
                id: RequestRowId::Job(key.job),
            };
            Ok(Some((key.partition, row)))
        }),
    }?;
    let next = match scan.next {
        Some(after) => Some(ScanCursor {
            table: cursor.table,
            after: Some(after),
        }),
        None => (cursor.table < 1).then_some(ScanCursor {
            table: cursor.table + 1,
            after: None,
        }),
    };
    let command = scan
        .found
        .map(|(partition, rows)| DropRequests { partition, rows });
    Ok(ExpiredRequestScanResult { command, next })
}

struct ExpiredRowsPage {
    /// The expired rows, which all belong to one partition.
    found: Option<(Partition, Vec<RequestRow>)>,
    /// The last examined key, if the step ended before the end of the table.
    next: Option<Vec<u8>>,
}

fn scan_table<K: RowKey>(
    read: &dyn StoreReader,
    cursor: &ScanCursor,
    limit: usize,
    expired_row: impl Fn(&K, &K::Value) -> Result<Option<(Partition, RequestRow)>, StoreError>,
) -> Result<ExpiredRowsPage, StoreError> {
    let mut found: Option<(Partition, Vec<RequestRow>)> = None;
    let mut scanned = 0;
    let mut last = cursor.after.clone();
    let mut cut = false;
    let range = range_after_cursor(KeyRange::prefix(&[]), cursor.after.as_deref());
    tables::scan(read, range, |key: K, value| {
        if let Some((partition, row)) = expired_row(&key, &value)? {
            let (found_partition, rows) = found.get_or_insert_with(|| (partition, Vec::new()));
            // A command covers one partition and has a size limit, so this row does not fit. Stop here, and let the
            // next step start at this row.
            if *found_partition != partition || rows.len() >= limits::UPKEEP_REQUESTS_MAX {
                cut = true;
                return Ok(tables::continue_if(false));
            }
            rows.push(row);
        }
        scanned += 1;
        last = Some(key.encode());
        cut = scanned >= limit;
        Ok(tables::continue_if(!cut))
    })?;
    Ok(ExpiredRowsPage {
        found,
        next: last.filter(|_| cut),
    })
}
