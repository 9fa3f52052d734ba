//! Erases tenants' payloads in small steps, one tenant at a time.

use pushrail_machine::command::Command;
use pushrail_machine::query::expunges;
use pushrail_model::response::Response;
use pushrail_raft::replica::Replica;

use crate::state_reader::read_state;

/// The maximum number of steps per round, so that other work is not starved.
const STEPS_PER_ROUND: usize = 16;

/// Continues an unfinished erasure. An error means that the node cannot read its state.
pub(super) async fn advance_erasure(replica: &Replica, term: u64) -> Result<(), String> {
    let Some(step) = read_state(replica, |view| expunges::next_step(view)).await? else {
        return Ok(());
    };
    for _ in 0..STEPS_PER_ROUND {
        let proposed = replica
            .propose_as_leader(term, Command::AdvanceExpunge(step.clone()))
            .await;
        // Stop when the erasure is done or a step fails. After a failure, the next round tries again.
        if !proposed.is_ok_and(|proposed| matches!(proposed.response, Response::Advanced { done: false, .. }))
        {
            break;
        }
    }
    Ok(())
}
