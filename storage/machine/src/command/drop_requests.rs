//! `DropRequests` deletes replay results and finished jobs. These rows are kept to recognise a repeated request, and
//! expire when the period for repeating it ends. The handler checks each row's expiry itself, and keeps rows that have
//! not expired.

use pushrail_model::ids::{JobNo, TenantNo};
use pushrail_model::job::JobState;
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::codec::wire::{WireField, message, require_oneof};
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::jobs;
use crate::keys::{JobKey, ReplayKey, TableKey};
use crate::reject;
use crate::retention;
use crate::store::StoreError;
use crate::tables::{self, RowKey};

/// Deletes expired replay results and finished jobs of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropRequests {
    /// The partition.
    pub partition: Partition,
    /// The rows to delete if they have expired, at most [`pushrail_model::limits::UPKEEP_REQUESTS_MAX`].
    pub rows: Vec<RequestRow>,
}

/// A row that is kept to recognise a repeated request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestRowId {
    /// The results of a replay of selected deliveries, identified by its request id.
    Replay(String),
    /// A job that has ended.
    Job(JobNo),
}

/// Identifies a tenant's replay result or finished job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestRow {
    /// The tenant.
    pub tenant: TenantNo,
    /// The row to delete.
    pub id: RequestRowId,
}

message!(DropRequests = DropRequests { partition, rows });
message!(RequestRow = RequestRow { tenant, id: left });

impl WireField<Option<proto::request_row::Left>> for RequestRowId {
    fn to_field(&self) -> Option<proto::request_row::Left> {
        Some(match self {
            Self::Replay(request_id) => proto::request_row::Left::Replay(request_id.clone()),
            Self::Job(job) => proto::request_row::Left::Job(job.0),
        })
    }

    fn from_field(found: Option<proto::request_row::Left>, name: &'static str) -> Result<Self, DecodeError> {
        Ok(match require_oneof(found, name)? {
            proto::request_row::Left::Replay(request_id) => Self::Replay(request_id),
            proto::request_row::Left::Job(job) => Self::Job(JobNo(job)),
        })
    }
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DropRequests,
) -> Result<Response, StoreError> {
    if command.rows.len() > limits::UPKEEP_REQUESTS_MAX {
        let limit = u64::try_from(limits::UPKEEP_REQUESTS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("rows in a drop of requests", limit));
    }
    let mut dropped = 0;
    for row in &command.rows {
        if drop_request_row_if_expired(context, command, row)? {
            dropped += 1;
        }
    }
    Ok(Response::Swept {
        dropped,
        retained: 0,
        more: false,
    })
}

/// Deletes the row if it has expired. Returns whether it was deleted.
fn drop_request_row_if_expired(
    context: &mut ApplyContext<'_, '_>,
    command: &DropRequests,
    row: &RequestRow,
) -> Result<bool, StoreError> {
    let partition = command.partition;
    let tenant = row.tenant;
    match &row.id {
        RequestRowId::Replay(request_id) => {
            let key = ReplayKey {
                partition,
                tenant,
                request_id: request_id.clone(),
            };
            drop_if_expired(context, &key, |replay| Some(replay.started))
        }
        RequestRowId::Job(job) => {
            let key = JobKey {
                partition,
                tenant,
                job: *job,
            };
            // Keep the tenant's newest job, because the next job's number is derived from it and numbers must not be
            // reused.
            if jobs::is_newest(context.txn, &key)? {
                return Ok(false);
            }
            drop_if_expired(context, &key, |job| {
                job.ended.filter(|_| job.state != JobState::Running)
            })
        }
    }
}

fn drop_if_expired<K: TableKey + RowKey>(
    context: &mut ApplyContext<'_, '_>,
    key: &K,
    since: impl Fn(&K::Value) -> Option<Timestamp>,
) -> Result<bool, StoreError> {
    let row = tables::get(context.txn, key)?;
    let since = row.as_ref().and_then(since);
    let is_expired = since.is_some_and(|at| retention::is_request_expired(at, context.now));
    if is_expired {
        tables::delete(context.txn, key);
    }
    Ok(is_expired)
}
