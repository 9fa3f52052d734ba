//! Starts scheduled comparisons of the nodes' states. The task runs on the leader. The time of the last comparison is
//! stored in the replicated state, so the schedule survives restarts and elections.

use std::time::Duration;

use pushrail_machine::command::{Command, VerifyState};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_raft::replica::Replica;
use tracing::debug;

use crate::telemetry::error_chain;

/// The maximum interval between two checks of the schedule.
const INTERVAL_MAX: Duration = Duration::from_secs(10 * 60);
/// The minimum interval between two checks of the schedule.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Starts a state comparison at the interval `period`, until the future is dropped. Returns only if the state cannot be
/// read, with the reason.
pub(crate) async fn run_periodic_state_comparison(replica: Replica, period: Duration) -> String {
    if period.is_zero() {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep((period / 10).clamp(INTERVAL_MIN, INTERVAL_MAX)).await;
        let Some(leadership) = replica.leader_view() else {
            continue;
        };
        match is_due(&replica, period) {
            Ok(false) => {}
            Ok(true) => {
                if let Err(error) = replica
                    .propose_as_leader(leadership.term, Command::VerifyState(VerifyState))
                    .await
                {
                    debug!(%error, "failed to start the periodic comparison of the nodes' data; retrying");
                }
            }
            Err(error) => return error_chain(&error),
        }
    }
}

fn is_due(replica: &Replica, period: Duration) -> Result<bool, StoreError> {
    let view = replica.view();
    let is_running = replica
        .last_state_comparison()
        .is_some_and(|latest| !latest.finished);
    if is_running || query::data_format(&view)? < Command::VerifyState(VerifyState).required_format() {
        return Ok(false);
    }
    let last = query::last_state_comparison_point(&view)?
        .map(|last| last.at)
        .or(query::cluster_identity(&view)?.map(|row| row.created));
    Ok(last.is_some_and(|last| replica.lease().state_time_now().since(last).as_duration() >= period))
}
