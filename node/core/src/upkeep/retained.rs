//! Deletes events that were retained past their expiry, once they are no longer needed.

use pushrail_machine::command::{Command, DropRetained};
use pushrail_machine::query::upkeep::{TenantRetention, retained};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::ids::EventSeq;
use pushrail_model::time::Timestamp;

use crate::upkeep::{Interrupted, RetentionRun};

/// The maximum number of events that one query reads. Checking an event reads one or a few rows.
const EVENTS_MAX: usize = 4096;

/// A position in the scan of the events that were kept past their expiry, across all tenants.
#[derive(Clone, Copy, Debug, Default)]
struct Place {
    tenant: usize,
    after: Option<EventSeq>,
}

/// Checks all events that were kept past their expiry, deletes those that are no longer needed, and returns how many
/// were deleted.
pub(super) async fn drop_all(retention: &RetentionRun) -> Result<u64, Interrupted> {
    let mut dropped = 0;
    let mut place = Place::default();
    loop {
        let found = retention
            .query(move |keepers, read, now| next_from(read, keepers, place, now))
            .await?;
        let Some((next, command)) = found else {
            return Ok(dropped);
        };
        place = next;
        if let Some(command) = command {
            let result = retention
                .propose("events", Command::DropRetained(command))
                .await?;
            dropped += result.dropped;
        }
    }
}

/// Continues the scan at `place`. Returns the position at which to continue afterwards and the next command to propose,
/// or `None` if the scan is complete.
fn next_from(
    read: &dyn StoreReader,
    keepers: &[TenantRetention],
    mut place: Place,
    now: Timestamp,
) -> Result<Option<(Place, Option<DropRetained>)>, StoreError> {
    while let Some(keeper) = keepers.get(place.tenant) {
        let looked = retained::scan_retained(read, keeper, place.after, EVENTS_MAX, now)?;
        place = match looked.next {
            Some(after) => Place {
                after: Some(after),
                ..place
            },
            None => Place {
                tenant: place.tenant + 1,
                after: None,
            },
        };
        if looked.command.is_some() || looked.next.is_some() {
            return Ok(Some((place, looked.command)));
        }
    }
    Ok(None)
}
