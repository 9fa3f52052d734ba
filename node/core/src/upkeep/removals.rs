//! Completes deletions in small steps. It cancels the deliveries of deleted destinations, one destination at a time,
//! and it deletes tenants together with all their contents.

use std::time::Duration;

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_model::response::Response;
use pushrail_raft::replica::Replica;
use tracing::{debug, info, warn};

use crate::state_reader::read_state;

/// The maximum number of steps per round, so that other work is not starved.
const STEPS_PER_ROUND: usize = 32;
/// The maximum number of destinations per round. The others are handled in later rounds.
const DESTINATIONS_PER_ROUND: usize = 8;
/// How long to wait for this node to apply a step.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Continues the removals of tenants. An error means that the node cannot read its state.
pub(crate) async fn advance_tenant_removals(replica: &Replica, term: u64) -> Result<(), String> {
    for _ in 0..STEPS_PER_ROUND {
        let Some(step) = read_state(replica, |view| query::removals::next_tenant_step(view)).await? else {
            break;
        };
        let proposed = replica.propose_as_leader(term, Command::AdvanceTenantRemoval(step));
        // After a failure, the next round tries again.
        let Ok(proposed) = proposed.await else {
            break;
        };
        // Wait until the step is applied, because the next step is derived from the resulting state.
        replica.await_applied(proposed.index, APPLY_TIMEOUT).await.ok();
    }
    Ok(())
}

/// Continues the removals of destinations. An error means that the node cannot read its state.
pub(crate) async fn advance_destination_removals(replica: &Replica, term: u64) -> Result<(), String> {
    let steps = read_state(replica, |view| {
        query::removals::next_destination_steps(view, DESTINATIONS_PER_ROUND)
    })
    .await?;
    let mut taken = 0;
    for step in steps {
        loop {
            if taken == STEPS_PER_ROUND {
                return Ok(());
            }
            taken += 1;
            let command = Command::CancelDeliveries(step.clone());
            let proposed = match replica.propose_as_leader(term, command).await {
                Ok(proposed) => proposed,
                Err(error) => {
                    debug!(%error, "failed to cancel the deliveries of a deleted destination; retrying");
                    return Ok(());
                }
            };
            let Response::Advanced { done, .. } = proposed.response else {
                warn!(destination = %step.destination, answer = ?proposed.response,
                    "unexpected response while cancelling the deliveries of a deleted destination");
                break;
            };
            if !done {
                continue;
            }
            info!(
                destination = %step.destination,
                tenant = %step.tenant,
                index = %proposed.index,
                "deletion completed"
            );
            // Wait until the step is applied, so that the next round does not find this destination again.
            replica.await_applied(proposed.index, APPLY_TIMEOUT).await.ok();
            break;
        }
    }
    Ok(())
}
