//! Finds expired replay results and finished jobs. There are few such rows, so the search reads all of them in steps.

use pushrail_model::job::JobState;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::command::{DropRequests, Left, RequestRow};
use crate::jobs;
use crate::keys::{JobKey, ReplayKey};
use crate::query::page::behind;
use crate::retention;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, Row};

/// The position that the search has reached. The default value starts a new search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    table: u8,
    after: Option<Vec<u8>>,
}

/// The result of one step of the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Looked {
    /// The command that deletes the expired rows, if there are any.
    pub command: Option<DropRequests>,
    /// Where the search continues, or `None` if it is complete.
    pub next: Option<Place>,
}

/// Examines up to `limit` rows after `place`.
pub fn look(read: &dyn Read, place: &Place, limit: usize, now: Timestamp) -> Result<Looked, StoreError> {
    let over = |at| retention::request_over(at, now);
    let piece = match place.table {
        0 => piece::<ReplayKey>(read, place, limit, |key, replay| {
            let row = RequestRow {
                tenant: key.tenant,
                left: Left::Replay(key.request_id.clone()),
            };
            Ok(over(replay.started).then_some((key.partition, row)))
        }),
        _ => piece::<JobKey>(read, place, limit, |key, job| {
            let ended = job.ended.filter(|_| job.state != JobState::Running);
            if !ended.is_some_and(over) || jobs::is_newest(read, key)? {
                return Ok(None);
            }
            let row = RequestRow {
                tenant: key.tenant,
                left: Left::Job(key.job),
            };
            Ok(Some((key.partition, row)))
        }),
    }?;
    let next = match piece.next {
        Some(after) => Some(Place {
            table: place.table,
            after: Some(after),
        }),
        None => (place.table < 1).then_some(Place {
            table: place.table + 1,
            after: None,
        }),
    };
    let command = piece
        .found
        .map(|(partition, rows)| DropRequests { partition, rows });
    Ok(Looked { command, next })
}

struct Piece {
    /// The expired rows, which all belong to one partition.
    found: Option<(Partition, Vec<RequestRow>)>,
    /// The last examined key, if the step ended before the end of the table.
    next: Option<Vec<u8>>,
}

fn piece<K: Row>(
    read: &dyn Read,
    place: &Place,
    limit: usize,
    over: impl Fn(&K, &K::Value) -> Result<Option<(Partition, RequestRow)>, StoreError>,
) -> Result<Piece, StoreError> {
    let mut found: Option<(Partition, Vec<RequestRow>)> = None;
    let (mut looked_at, mut last, mut cut) = (0, place.after.clone(), false);
    let range = behind(KeyRange::prefix(&[]), place.after.as_deref());
    tables::scan(read, range, |key: K, value| {
        if let Some((partition, row)) = over(&key, &value)? {
            let (of, rows) = found.get_or_insert_with(|| (partition, Vec::new()));
            // A command covers one partition and has a size limit, so this row does not fit. Stop here, and let the
            // next step start at this row.
            if *of != partition || rows.len() >= limits::UPKEEP_REQUESTS_MAX {
                cut = true;
                return Ok(tables::more(false));
            }
            rows.push(row);
        }
        looked_at += 1;
        last = Some(key.encode());
        cut = looked_at >= limit;
        Ok(tables::more(!cut))
    })?;
    Ok(Piece {
        found,
        next: last.filter(|_| cut),
    })
}
