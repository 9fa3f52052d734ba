//! Finds expired time buckets. A bucket is one day of attempts, or one hour of idempotency keys, request results or
//! per-minute counters.

use pushrail_model::ids::TenantNo;
use pushrail_model::limits;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::command::{Bucketed, DropBuckets};
use crate::keys::{
    AttemptByTenantKey, AttemptsByRecordKey, KeptKeyExpiryKey, Key, MinuteCountsKey, RequestExpiryKey, prefix,
};
use crate::query::upkeep::Keeper;
use crate::retention;
use crate::store::{KeyRange, Read, StoreError, prefix_end};
use crate::tables;

/// Returns up to `limit` commands that delete expired buckets (days or hours) of the kind `rows`, oldest first, for the
/// tenants in `keepers`. Each bucket gets one command per partition, or several if the partition has many tenants.
pub fn over(
    read: &dyn Read,
    rows: Bucketed,
    keepers: &[Keeper],
    now: Timestamp,
    limit: usize,
) -> Result<Vec<DropBuckets>, StoreError> {
    if matches!(rows, Bucketed::Requests | Bucketed::Minutes) {
        return of_all_over(read, rows, now, limit);
    }
    let mut found = Vec::new();
    let shortest = keepers
        .iter()
        .map(|keeper| retention::kept(rows, &keeper.retention));
    let Some(last) = shortest
        .min()
        .and_then(|shortest| retention::last_bucket(rows, shortest, now))
    else {
        return Ok(found);
    };
    let mut next = first_bucket(read, rows, 0)?;
    while let Some(bucket) = next.filter(|bucket| *bucket <= last) {
        let over: Vec<_> = keepers
            .iter()
            .filter(|keeper| retention::bucket_over(rows, bucket, &keeper.retention, now))
            .map(|keeper| (keeper.partition, keeper.tenant))
            .collect();
        let holders = holders(read, rows, bucket, &over)?;
        for of_partition in holders.chunk_by(|one, other| one.0 == other.0) {
            for tenants in of_partition.chunks(limits::UPKEEP_TENANTS_MAX) {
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
        next = first_bucket(read, rows, bucket + 1)?;
    }
    Ok(found)
}

/// Returns the commands that delete expired request results or per-minute counters, one per hour and partition. These
/// rows have the same retention for all tenants, including removed tenants.
fn of_all_over(
    read: &dyn Read,
    rows: Bucketed,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<DropBuckets>, StoreError> {
    let mut found: Vec<DropBuckets> = Vec::new();
    let kept = retention::kept(rows, &Retention::default());
    let Some(last) = retention::last_bucket(rows, kept, now) else {
        return Ok(found);
    };
    let mut start = Some(Vec::new());
    while let Some(from) = start.take().filter(|_| found.len() < limit) {
        let range = KeyRange {
            start: from,
            ..KeyRange::prefix(&[])
        };
        let Some((bucket, partition)) =
            first_of_all(read, rows, range)?.filter(|(bucket, _)| *bucket <= last)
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

fn first_of_all(
    read: &dyn Read,
    rows: Bucketed,
    range: KeyRange,
) -> Result<Option<(u32, Partition)>, StoreError> {
    let mut first = None;
    if rows == Bucketed::Minutes {
        tables::scan_keys(read, range, |key: MinuteCountsKey| {
            first = Some((key.hour, key.partition));
            Ok(tables::more(false))
        })?;
    } else {
        tables::scan_keys(read, range, |key: RequestExpiryKey| {
            first = Some((key.hour, key.partition));
            Ok(tables::more(false))
        })?;
    }
    Ok(first)
}

type Holder = (Partition, TenantNo);

/// Returns the tenants in `over` that have rows in `bucket`. `over` must be in key order.
///
/// The search alternates between two moves: it seeks in the table to the next listed tenant, and it skips ahead in
/// `over` to the tenant that the seek found. The number of seeks therefore depends on whichever of the two has fewer
/// tenants.
fn holders(read: &dyn Read, rows: Bucketed, bucket: u32, over: &[Holder]) -> Result<Vec<Holder>, StoreError> {
    let mut found = Vec::new();
    let mut rest = over;
    while let Some((partition, tenant)) = rest.first() {
        let Some(holder) = holder_from(read, rows, bucket, prefix(&[&bucket, partition, tenant]))? else {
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
fn first_bucket(read: &dyn Read, rows: Bucketed, bucket: u32) -> Result<Option<u32>, StoreError> {
    let range = KeyRange {
        start: prefix(&[&bucket]),
        ..KeyRange::prefix(&[])
    };
    Ok(first(read, rows, range)?.map(|(bucket, _)| bucket))
}

fn holder_from(
    read: &dyn Read,
    rows: Bucketed,
    bucket: u32,
    start: Vec<u8>,
) -> Result<Option<Holder>, StoreError> {
    let range = KeyRange {
        start,
        ..KeyRange::prefix(&prefix(&[&bucket]))
    };
    Ok(first(read, rows, range)?.map(|(_, holder)| holder))
}

fn first(read: &dyn Read, rows: Bucketed, range: KeyRange) -> Result<Option<(u32, Holder)>, StoreError> {
    Ok(match rows {
        // Check both the index by start time and the index by recording time. An attempt that starts before midnight
        // and is recorded after it may be the tenant's only row on the second day.
        Bucketed::Attempts => {
            let begun = first_key(read, range.clone(), |key: AttemptByTenantKey| {
                (key.day, (key.partition, key.tenant))
            })?;
            let recorded = first_key(read, range, |key: AttemptsByRecordKey| {
                (key.day, (key.partition, key.tenant))
            })?;
            begun.into_iter().chain(recorded).min()
        }
        Bucketed::IdempotencyKeys => first_key(read, range, |key: KeptKeyExpiryKey| {
            (key.hour, (key.partition, key.tenant))
        })?,
        // Request results and per-minute counters are not deleted per tenant. `of_all_over` handles them.
        Bucketed::Requests | Bucketed::Minutes => None,
    })
}

fn first_key<K: Key, T>(
    read: &dyn Read,
    range: KeyRange,
    of: impl Fn(K) -> T,
) -> Result<Option<T>, StoreError> {
    let mut found = None;
    tables::scan_keys(read, range, |key| {
        found = Some(of(key));
        Ok(tables::more(false))
    })?;
    Ok(found)
}
