//! Disables destinations whose attempts have all failed for the configured period. Also turns deliveries into dead
//! letters once they have waited too long at a disabled destination.

use pushrail_machine::command::{Command, DisableDestination};
use pushrail_machine::query::upkeep::{failing, held};
use pushrail_model::change::Actor;
use pushrail_model::response::{RecordResult, Response};
use pushrail_model::units::format_duration;
use tracing::info;

use crate::convert;
use crate::delivery::outbound::sample::earliest_onset;
use crate::upkeep::disable_pause::DisablePause;
use crate::upkeep::{RetentionError, RetentionRun};

/// The actor name under which the change log records that a destination was disabled. The records have no client
/// address for this actor.
const ACTOR: &str = "pushrail";

/// Disables the destinations whose attempts have all failed for their configured period.
pub(super) async fn disable_failing(
    retention: &RetentionRun,
    pause: &DisablePause,
) -> Result<(), RetentionError> {
    let (mut found, onset) = retention
        .query(|_, read, now| {
            Ok((
                failing::find_destinations_to_disable(read, now)?,
                earliest_onset(read, now)?,
            ))
        })
        .await?;
    pause.remove_spared(&mut found, onset, retention.now);
    for failing in found {
        let last = failing
            .last
            .map(convert::health::describe_failure)
            .unwrap_or_default();
        let after = format_duration(failing.after.as_duration());
        let command = DisableDestination {
            partition: failing.partition,
            tenant: failing.tenant,
            destination: failing.destination,
            failing_since: failing.since,
            reason: format!("no successful delivery for {after}: {last}"),
            actor: Some(Actor {
                name: ACTOR.to_owned(),
                address: String::new(),
                received_by: retention.replica.node_id(),
            }),
        };
        retention
            .propose_and_pause("destinations", Command::DisableDestination(command))
            .await?;
    }
    Ok(())
}

/// Turns deliveries that are waiting at a disabled destination into dead letters, once they have waited for as long as
/// the retention period of dead letters.
pub(super) async fn dead_letter_held_deliveries(retention: &RetentionRun) -> Result<(), RetentionError> {
    let node = retention.replica.node_id();
    for destination in retention
        .query(|_, read, _| held::list_disabled_destinations(read))
        .await?
    {
        while let Some(command) = retention
            .query(move |tenants, read, now| {
                held::plan_held_delivery_dead_letters(read, tenants, destination, now, node)
            })
            .await?
        {
            let response = retention
                .propose_and_pause("held deliveries", Command::RecordAttempts(command))
                .await?;
            let Response::Attempts(results) = response else {
                break;
            };
            let deliveries = results
                .iter()
                .filter(|result| **result == RecordResult::Effective)
                .count();
            // If a command changes nothing, its destination waits for the next run.
            if deliveries == 0 {
                break;
            }
            info!(
                deliveries,
                "deliveries became dead letters because their destinations were disabled for too long"
            );
        }
    }
    Ok(())
}
