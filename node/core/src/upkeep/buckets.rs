//! Deletes expired time buckets: hourly buckets of idempotency keys, requests and counts, and daily buckets of
//! attempts.

use pushrail_machine::command::{BucketKind, Command};
use pushrail_machine::query::upkeep::buckets;

use crate::upkeep::{Interrupted, RetentionRun};

/// The maximum number of commands that one query returns.
const COMMANDS_MAX: usize = 256;

/// Deletes all expired buckets. Returns one total for everything that was deleted. Each idempotency key, request, day
/// of attempts and hour of counts adds one to it.
pub(super) async fn drop_all(retention: &RetentionRun) -> Result<u64, Interrupted> {
    let keys = drop_those(retention, BucketKind::IdempotencyKeys, "idempotency_keys").await?;
    let attempts = drop_those(retention, BucketKind::Attempts, "attempt_days").await?;
    let requests = drop_those(retention, BucketKind::Requests, "requests").await?;
    let minutes = drop_those(retention, BucketKind::Minutes, "minutes").await?;
    Ok(keys + attempts + requests + minutes)
}

async fn drop_those(
    retention: &RetentionRun,
    rows: BucketKind,
    what: &'static str,
) -> Result<u64, Interrupted> {
    let mut dropped = 0;
    loop {
        let commands = retention
            .query(move |keepers, read, now| buckets::find_expired(read, rows, keepers, now, COMMANDS_MAX))
            .await?;
        let mut moved = false;
        for command in commands {
            loop {
                let result = retention
                    .propose(what, Command::DropBuckets(command.clone()))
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
