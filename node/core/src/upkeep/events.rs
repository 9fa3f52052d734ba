//! Deletes expired events, tenant by tenant, in the order in which they were accepted.

use pushrail_machine::command::{Command, DropEvents};
use pushrail_machine::query::upkeep::{TenantRetention, events};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::time::Timestamp;

use crate::upkeep::{RetentionError, RetentionRun};

/// Deletes all expired events, except for those that must be retained. Returns the number of deleted events.
pub(super) async fn delete_expired(retention: &RetentionRun) -> Result<u64, RetentionError> {
    let mut dropped = 0;
    let mut start_index = 0;
    loop {
        let found = retention
            .query(move |tenants, read, now| find_next_expired(read, tenants, start_index, now))
            .await?;
        let Some((tenant_index, command)) = found else {
            return Ok(dropped);
        };
        let result = retention
            .propose_deletion("events", Command::DropEvents(command))
            .await?;
        dropped += result.dropped;
        // Stay with the same tenant while there is progress. If a command changes nothing, that tenant waits for the
        // next run.
        start_index = if result.moved {
            tenant_index
        } else {
            tenant_index + 1
        };
    }
}

/// Finds the first tenant with expired events, starting at the index `start_index`.
fn find_next_expired(
    read: &dyn StoreReader,
    tenants: &[TenantRetention],
    start_index: usize,
    now: Timestamp,
) -> Result<Option<(usize, DropEvents)>, StoreError> {
    for (tenant_index, tenant) in tenants.iter().enumerate().skip(start_index) {
        if let Some(command) = events::plan_expired_event_drop(read, tenant, now)? {
            return Ok(Some((tenant_index, command)));
        }
    }
    Ok(None)
}
