//! Finds expired time buckets. A bucket is one day of attempts, or one hour of idempotency keys, request results or
//! per-minute counters.

use pushrail_model::ids::TenantNo;
use pushrail_model::limits;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::command::{BucketKind, DropBuckets};
use crate::keys::{
    AttemptByTenantKey, AttemptsByRecordKey, IdempotencyExpiryKey, MinuteCountsKey, RequestExpiryKey,
    TableKey, prefix,
};
use crate::query::upkeep::TenantRetention;
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader, prefix_end};
use crate::tables;

/// Returns up to `limit` commands that delete expired buckets (days or hours) of the kind `rows`, oldest first, for the
/// tenants in `retentions`. Each bucket gets one command per partition, or several if the partition has many tenants.
pub fn plan_expired_bucket_drops(
    read: &dyn StoreReader,
    rows: BucketKind,
    retentions: &[TenantRetention],
    now: Timestamp,
    limit: usize,
) -> Result<Vec<DropBuckets>, StoreError> {
    if matches!(rows, BucketKind::Requests | BucketKind::Minutes) {
        return plan_cross_tenant_bucket_drops(read, rows, now, limit);
    }
    let mut found = Vec::new();
    let shortest = retentions
        .iter()
        .map(|tenant_retention| retention::retention_period(rows, &tenant_retention.retention));
    let Some(last) = shortest
        .min()
        .and_then(|shortest| retention::last_expired_bucket(rows, shortest, now))
    else {
        return Ok(found);
    };
    let mut next = first_non_empty_bucket(read, rows, 0)?;
    while let Some(bucket) = next.filter(|bucket| *bucket <= last) {
        let expired: Vec<_> = retentions
            .iter()
            .filter(|tenant_retention| {
                retention::is_bucket_expired(rows, bucket, &tenant_retention.retention, now)
            })
            .map(|tenant_retention| (tenant_retention.partition, tenant_retention.tenant))
            .collect();
        let with_rows = tenants_with_rows(read, rows, bucket, &expired)?;
        for partition_tenants in with_rows.chunk_by(|previous, other| previous.0 == other.0) {
            for tenants in partition_tenants.chunks(limits::UPKEEP_TENANTS_MAX) {
                if found.len() >= limit {
                    return Ok(found);
                }
                found.push(DropBuckets {
                    partition: tenants[0].0,
                    rows,
                    bucket,
                    tenants: tenants.iter().map(|(_, tenant)| *tenant).collect(),
                });
            }
        }
        next = first_non_empty_bucket(read, rows, bucket + 1)?;
    }
    Ok(found)
}

/// Returns the commands that delete expired request results or per-minute counters, one per hour and partition. These
/// rows have the same retention for all tenants, including removed tenants.
fn plan_cross_tenant_bucket_drops(
    read: &dyn StoreReader,
    rows: BucketKind,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<DropBuckets>, StoreError> {
    let mut found: Vec<DropBuckets> = Vec::new();
    let kept = retention::retention_period(rows, &Retention::default());
    let Some(last) = retention::last_expired_bucket(rows, kept, now) else {
        return Ok(found);
    };
    let mut start = Some(Vec::new());
    while let Some(from) = start.take()
        && found.len() < limit
    {
        let range = KeyRange {
            start: from,
            ..KeyRange::prefix(&[])
        };
        let Some((bucket, partition)) =
            first_cross_tenant_bucket(read, rows, range)?.filter(|(bucket, _)| *bucket <= last)
        else {
            break;
        };
        found.push(DropBuckets {
            partition,
            rows,
            bucket,
            tenants: Vec::new(),
        });
        // Skip to the next bucket and partition that has rows.
        start = prefix_end(&prefix(&[&bucket, &partition]));
    }
    Ok(found)
}

fn first_cross_tenant_bucket(
    read: &dyn StoreReader,
    rows: BucketKind,
    range: KeyRange,
) -> Result<Option<(u32, Partition)>, StoreError> {
    let mut first = None;
    if rows == BucketKind::Minutes {
        tables::scan_keys(read, range, |key: MinuteCountsKey| {
            first = Some((key.hour, key.partition));
            Ok(tables::continue_if(false))
        })?;
    } else {
        tables::scan_keys(read, range, |key: RequestExpiryKey| {
            first = Some((key.hour, key.partition));
            Ok(tables::continue_if(false))
        })?;
    }
    Ok(first)
}

type TenantRef = (Partition, TenantNo);

/// Returns the tenants in `expired` that have rows in `bucket`. `expired` must be in key order.
///
/// The search alternates between two moves: it seeks in the table to the next listed tenant, and it skips ahead in
/// `expired` to the tenant that the seek found. The number of seeks therefore depends on whichever of the two has fewer
/// tenants.
fn tenants_with_rows(
    read: &dyn StoreReader,
    rows: BucketKind,
    bucket: u32,
    expired: &[TenantRef],
) -> Result<Vec<TenantRef>, StoreError> {
    let mut found = Vec::new();
    let mut rest = expired;
    while let Some((partition, tenant)) = rest.first() {
        let Some(holder) = next_tenant_in_bucket(read, rows, bucket, prefix(&[&bucket, partition, tenant]))?
        else {
            break;
        };
        rest = &rest[rest.partition_point(|other| *other < holder)..];
        if rest.first() == Some(&holder) {
            found.push(holder);
            rest = &rest[1..];
        }
    }
    Ok(found)
}

/// Returns the first non-empty bucket at or after `bucket`.
fn first_non_empty_bucket(
    read: &dyn StoreReader,
    rows: BucketKind,
    bucket: u32,
) -> Result<Option<u32>, StoreError> {
    let range = KeyRange {
        start: prefix(&[&bucket]),
        ..KeyRange::prefix(&[])
    };
    Ok(first_bucket_and_tenant(read, rows, range)?.map(|(bucket, _)| bucket))
}

fn next_tenant_in_bucket(
    read: &dyn StoreReader,
    rows: BucketKind,
    bucket: u32,
    start: Vec<u8>,
) -> Result<Option<TenantRef>, StoreError> {
    let range = KeyRange {
        start,
        ..KeyRange::prefix(&prefix(&[&bucket]))
    };
    Ok(first_bucket_and_tenant(read, rows, range)?.map(|(_, holder)| holder))
}

fn first_bucket_and_tenant(
    read: &dyn StoreReader,
    rows: BucketKind,
    range: KeyRange,
) -> Result<Option<(u32, TenantRef)>, StoreError> {
    Ok(match rows {
        // Check both the index by start time and the index by recording time. An attempt that starts before midnight
        // and is recorded after it may be the tenant's only row on the second day.
        BucketKind::Attempts => {
            let started = first_key(read, range.clone(), |key: AttemptByTenantKey| {
                (key.day, (key.partition, key.tenant))
            })?;
            let recorded = first_key(read, range, |key: AttemptsByRecordKey| {
                (key.day, (key.partition, key.tenant))
            })?;
            started.into_iter().chain(recorded).min()
        }
        BucketKind::IdempotencyKeys => first_key(read, range, |key: IdempotencyExpiryKey| {
            (key.hour, (key.partition, key.tenant))
        })?,
        // Request results and per-minute counters are not deleted per tenant. `plan_cross_tenant_bucket_drops` handles them.
        BucketKind::Requests | BucketKind::Minutes => None,
    })
}

fn first_key<K: TableKey, T>(
    read: &dyn StoreReader,
    range: KeyRange,
    extract: impl Fn(K) -> T,
) -> Result<Option<T>, StoreError> {
    let mut found = None;
    tables::scan_keys(read, range, |key| {
        found = Some(extract(key));
        Ok(tables::continue_if(false))
    })?;
    Ok(found)
}
