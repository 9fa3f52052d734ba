//! Queries for a tenant's jobs, and for the running jobs that the leader advances.

use pushrail_model::delivery::{Delivery, DeliveryKey};
use pushrail_model::ids::{JobNo, TenantNo};
use pushrail_model::job::Job;
use pushrail_model::shard::Partition;

use crate::jobs;
use crate::keys::{JobKey, RunningJobKey, TableKey as _};
use crate::query::page::successor_key;
use crate::replay_order;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if};

/// Returns a tenant's job.
pub fn job(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    job: JobNo,
) -> Result<Option<Job>, StoreError> {
    let key = JobKey {
        partition,
        tenant,
        job,
    };
    tables::get(read, &key)
}

/// Returns all jobs of a tenant, newest first. There are at most about a hundred.
pub fn list(read: &dyn StoreReader, partition: Partition, tenant: TenantNo) -> Result<Vec<Job>, StoreError> {
    let all = jobs::list_for_tenant(read, partition, tenant)?;
    Ok(all.into_iter().rev().map(|(_, job)| job).collect())
}

/// Returns the recovery that a scheduled delivery waits for, because that job may still have to replay an earlier event
/// with the same ordering key.
pub fn holding_recovery(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    delivery: &Delivery,
) -> Result<Option<JobNo>, StoreError> {
    let Some(group) = delivery.order_group else {
        return Ok(None);
    };
    let hold = replay_order::find_hold(read, key, group)?;
    Ok(hold.and_then(|(after, job)| (after < key.seq).then_some(job)))
}

/// Identifies a job across tenants.
pub type JobRef = (Partition, TenantNo, JobNo);

/// Returns up to `limit` running jobs of all tenants, starting after `after` and wrapping around. Passing the last
/// returned job as `after` visits all jobs round-robin.
pub fn list_running(
    read: &dyn StoreReader,
    after: Option<JobRef>,
    limit: usize,
) -> Result<Vec<(Partition, TenantNo, Job)>, StoreError> {
    let all = KeyRange::prefix(&[]);
    let ranges = match after {
        None => vec![all],
        Some((partition, tenant, job)) => {
            let running_key = RunningJobKey {
                partition,
                tenant,
                job,
            };
            let middle = successor_key(&running_key.encode());
            vec![
                KeyRange {
                    start: middle.clone(),
                    ..all.clone()
                },
                KeyRange {
                    end: Some(middle),
                    ..all
                },
            ]
        }
    };
    let mut found = Vec::new();
    let mut keys: Vec<RunningJobKey> = Vec::new();
    for range in ranges {
        if keys.len() < limit {
            tables::scan_keys(read, range, |key| {
                keys.push(key);
                Ok(continue_if(keys.len() < limit))
            })?;
        }
    }
    for key in keys {
        if let Some(job) = job(read, key.partition, key.tenant, key.job)? {
            found.push((key.partition, key.tenant, job));
        }
    }
    Ok(found)
}
