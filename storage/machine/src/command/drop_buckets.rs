//! `DropBuckets` deletes expired time buckets. A bucket is one day of attempts, or one hour of idempotency keys,
//! request results or per-minute counters. The handler does not trust the proposer: it checks again that the bucket has
//! expired. For attempts and idempotency keys, that check uses the tenant's retention period. A bucket that is already
//! empty costs only one database seek.

use std::collections::BTreeSet;

use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::TenantNo;
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;

use crate::codec::wire::{choice, message};
use crate::context::ApplyContext;
use crate::keys::{IdempotencyExpiryKey, IdempotencyRecordKey, RequestExpiryKey, TableKey, prefix};
use crate::purge::RangeDeleter;
use crate::reject;
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader, Table, prefix_end};
use crate::tables;

/// Deletes one day or hour of expired rows, for some tenants of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropBuckets {
    /// The partition.
    pub partition: Partition,
    /// The kind of rows to delete.
    pub rows: BucketKind,
    /// The bucket's day or hour, counted from the Unix epoch.
    pub bucket: u32,
    /// The tenants whose rows are deleted, at most [`pushrail_model::limits::UPKEEP_TENANTS_MAX`]. A tenant is skipped
    /// if the bucket has not yet expired under its retention period. The list is empty for request results and
    /// per-minute counters, which are deleted for all tenants at once.
    pub tenants: Vec<TenantNo>,
}

/// The kinds of rows that are grouped by day or hour, so that a whole group (a bucket) can be deleted at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketKind {
    /// The attempt log, by the day on which an attempt began.
    Attempts,
    /// Idempotency keys, by the hour in which they would expire under the default retention.
    IdempotencyKeys,
    /// The stored results of requests that changed settings, by the hour in which they expire. Their retention is the
    /// same for all tenants.
    Requests,
    /// Per-minute attempt counters, by hour. Their retention is the same for all tenants.
    Minutes,
}

message!(
    DropBuckets = DropBuckets {
        partition,
        rows,
        bucket,
        tenants
    }
);
choice!(
    BucketKind = Bucketed {
        Attempts,
        IdempotencyKeys,
        Requests,
        Minutes
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DropBuckets,
) -> Result<Response, StoreError> {
    if command.tenants.len() > limits::UPKEEP_TENANTS_MAX {
        let limit = u64::try_from(limits::UPKEEP_TENANTS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("tenants in a drop of buckets", limit));
    }
    let mut expired_tenants = BTreeSet::new();
    for &tenant in &command.tenants {
        let retention = context.tenant_retention(command.partition, tenant)?;
        if retention::is_bucket_expired(command.rows, command.bucket, &retention, context.now) {
            expired_tenants.insert(tenant);
        }
    }
    match command.rows {
        BucketKind::Attempts => drop_attempts(context, command, &expired_tenants),
        BucketKind::IdempotencyKeys => drop_idempotency_keys(context, command, &expired_tenants),
        BucketKind::Requests => drop_request_results(context, command),
        BucketKind::Minutes => drop_minute_counters(context, command),
    }
}

/// Deletes an hour of per-minute counters for all tenants of the partition.
fn drop_minute_counters(
    context: &mut ApplyContext<'_, '_>,
    command: &DropBuckets,
) -> Result<Response, StoreError> {
    let start = prefix(&[&command.bucket, &command.partition]);
    let is_over =
        retention::is_bucket_expired(command.rows, command.bucket, &Retention::default(), context.now);
    let mut dropped = 0;
    if let Some(end) = prefix_end(&start)
        && is_over
        && has_rows(context.txn, Table::MinuteCounts, &start, &end)?
    {
        context.txn.delete_range(Table::MinuteCounts, start, end);
        dropped = 1;
    }
    Ok(Response::Swept {
        dropped,
        retained: 0,
        more: false,
    })
}

/// Deletes one hour of stored request results for all tenants of the partition. The results are keyed by tenant id and
/// not by tenant number, because a result can outlive its tenant.
fn drop_request_results(
    context: &mut ApplyContext<'_, '_>,
    command: &DropBuckets,
) -> Result<Response, StoreError> {
    let mut expired = Vec::new();
    if retention::is_bucket_expired(command.rows, command.bucket, &Retention::default(), context.now) {
        let range = KeyRange::prefix(&prefix(&[&command.bucket, &command.partition]));
        tables::scan_keys(context.txn, range, |key: RequestExpiryKey| {
            expired.push(key);
            Ok(tables::continue_if(expired.len() < limits::UPKEEP_ROWS_MAX))
        })?;
    }
    let mut run = RangeDeleter::default();
    for key in &expired {
        tables::delete(context.txn, &key.request_key());
        run.add(key.encode());
    }
    run.flush(context.txn, RequestExpiryKey::TABLE);
    Ok(Response::Swept {
        dropped: u64::try_from(expired.len()).unwrap_or(u64::MAX),
        retained: 0,
        more: expired.len() >= limits::UPKEEP_ROWS_MAX,
    })
}

/// Deletes one day of attempts for the tenants in `expired_tenants`.
///
/// Keys of the attempt log and its indexes start with the day, the partition and the tenant, so a tenant's day is one
/// key range in each table. Adjacent ranges are merged. If all tenants of a partition have the same retention, deleting
/// a day therefore takes only one range deletion per table.
fn drop_attempts(
    context: &mut ApplyContext<'_, '_>,
    command: &DropBuckets,
    expired_tenants: &BTreeSet<TenantNo>,
) -> Result<Response, StoreError> {
    let mut dropped = 0;
    let mut runs: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
    for tenant in expired_tenants {
        let start = prefix(&[&command.bucket, &command.partition, tenant]);
        let Some(end) = prefix_end(&start) else {
            continue;
        };
        if !has_attempts(context.txn, &start, &end)? {
            continue;
        }
        dropped += 1;
        match runs.last_mut() {
            Some(run) if !has_attempts(context.txn, &run.1, &start)? => run.1 = end,
            Some(_) | None => runs.push((start, end)),
        }
    }
    for (start, end) in runs {
        context
            .txn
            .delete_range(Table::AttemptsByTenant, start.clone(), end.clone());
        if context.format >= FORMAT_V2 {
            context
                .txn
                .delete_range(Table::FailedAttempts, start.clone(), end.clone());
        }
        // The `AttemptsByRecord` table has rows only from data format 2 on. Delete the key range from that table only
        // if the range contains rows.
        if has_rows(context.txn, Table::AttemptsByRecord, &start, &end)? {
            context
                .txn
                .delete_range(Table::AttemptsByRecord, start.clone(), end.clone());
        }
        context.txn.delete_range(Table::Attempts, start, end);
    }
    Ok(Response::Swept {
        dropped,
        retained: 0,
        more: false,
    })
}

/// Whether the `Attempts` table or its index `AttemptsByRecord` has a row in this key range. The index can have a row
/// even if the table has none: an attempt that starts before midnight and is recorded after midnight is indexed under
/// the next day.
fn has_attempts(read: &dyn StoreReader, start: &[u8], end: &[u8]) -> Result<bool, StoreError> {
    Ok(has_rows(read, Table::Attempts, start, end)? || has_rows(read, Table::AttemptsByRecord, start, end)?)
}

fn has_rows(read: &dyn StoreReader, table: Table, start: &[u8], end: &[u8]) -> Result<bool, StoreError> {
    let mut any = false;
    let range = KeyRange {
        end: Some(end.to_vec()),
        ..KeyRange::prefix(start)
    };
    if !range.is_empty() {
        read.scan(table, range, &mut |_, _| {
            any = true;
            Ok(tables::continue_if(false))
        })?;
    }
    Ok(any)
}

/// Deletes expired idempotency keys. Their rows are sorted by hash and not by time, so they are deleted one by one. The
/// expiry index contains each key's hash, so the rows need not be read first.
fn drop_idempotency_keys(
    context: &mut ApplyContext<'_, '_>,
    command: &DropBuckets,
    expired_tenants: &BTreeSet<TenantNo>,
) -> Result<Response, StoreError> {
    let mut expired = Vec::new();
    for tenant in expired_tenants {
        let remaining = limits::UPKEEP_ROWS_MAX - expired.len();
        if remaining == 0 {
            break;
        }
        let range = KeyRange::prefix(&prefix(&[&command.bucket, &command.partition, tenant]));
        let end = expired.len() + remaining;
        tables::scan_keys(context.txn, range, |key: IdempotencyExpiryKey| {
            expired.push(key);
            Ok(tables::continue_if(expired.len() < end))
        })?;
    }
    for key in &expired {
        let kept = IdempotencyRecordKey {
            partition: key.partition,
            tenant: key.tenant,
            hash: key.hash,
        };
        tables::delete(context.txn, &kept);
    }
    // Delete the expiry rows tenant by tenant. A range across tenants could include another tenant's rows that have not
    // expired.
    for tenant_rows in expired.chunk_by(|previous, next| previous.tenant == next.tenant) {
        let mut run = RangeDeleter::default();
        for key in tenant_rows {
            run.add(key.encode());
        }
        run.flush(context.txn, IdempotencyExpiryKey::TABLE);
    }
    Ok(Response::Swept {
        dropped: u64::try_from(expired.len()).unwrap_or(u64::MAX),
        retained: 0,
        more: expired.len() >= limits::UPKEEP_ROWS_MAX,
    })
}
