//! Deletes expired events, tenant by tenant, in the order in which they were accepted.

use pushrail_machine::command::{Command, DropEvents};
use pushrail_machine::query::upkeep::{TenantRetention, events};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::time::Timestamp;

use crate::upkeep::{Interrupted, RetentionRun};

/// Deletes all expired events, except for those that must be retained. Returns the number of deleted events.
pub(super) async fn drop_all(retention: &RetentionRun) -> Result<u64, Interrupted> {
    let mut dropped = 0;
    let mut place = 0;
    loop {
        let found = retention
            .query(move |keepers, read, now| first_from(read, keepers, place, now))
            .await?;
        let Some((of, command)) = found else {
            return Ok(dropped);
        };
        let result = retention.propose("events", Command::DropEvents(command)).await?;
        dropped += result.dropped;
        // Stay with the same tenant while there is progress. If a command changes nothing, that tenant waits for the
        // next run.
        place = if result.moved { of } else { of + 1 };
    }
}

/// Finds the first tenant with expired events, starting at the index `place`.
fn first_from(
    read: &dyn StoreReader,
    keepers: &[TenantRetention],
    place: usize,
    now: Timestamp,
) -> Result<Option<(usize, DropEvents)>, StoreError> {
    for (of, keeper) in keepers.iter().enumerate().skip(place) {
        if let Some(command) = events::find_expired(read, keeper, now)? {
            return Ok(Some((of, command)));
        }
    }
    Ok(None)
}
