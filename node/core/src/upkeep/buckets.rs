//! Deletes expired time buckets: hourly buckets of idempotency keys, requests and counts, and daily buckets of
//! attempts.

use pushrail_machine::command::{BucketKind, Command};
use pushrail_machine::query::upkeep::buckets;

use crate::upkeep::{RetentionError, RetentionRun};

/// The maximum number of commands that one query returns.
const COMMANDS_MAX: usize = 256;

/// Deletes all expired buckets. Returns one total for everything that was deleted. Each idempotency key, request, day
/// of attempts and hour of counts adds one to it.
pub(super) async fn delete_expired(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let keys = delete_expired_buckets(retention, BucketKind::IdempotencyKeys, "idempotency_keys").await?;
    let attempts = delete_expired_buckets(retention, BucketKind::Attempts, "attempt_days").await?;
    let requests = delete_expired_buckets(retention, BucketKind::Requests, "requests").await?;
    let minutes = delete_expired_buckets(retention, BucketKind::Minutes, "minutes").await?;
    Ok(keys + attempts + requests + minutes)
}

async fn delete_expired_buckets(
    retention: &RetentionRun,
    rows: BucketKind,
    label: &'static str,
) -> Result<u64, RetentionError> {
    let mut dropped = 0;
    loop {
        let commands = retention
            .query(move |tenants, read, now| {
                buckets::plan_expired_bucket_drops(read, rows, tenants, now, COMMANDS_MAX)
            })
            .await?;
        let mut moved = false;
        for command in commands {
            loop {
                let result = retention
                    .propose_deletion(label, Command::DropBuckets(command.clone()))
                    .await?;
                dropped += result.dropped;
                moved |= result.moved;
                if !result.more {
                    break;
                }
            }
        }
        if !moved {
            return Ok(dropped);
        }
    }
}
