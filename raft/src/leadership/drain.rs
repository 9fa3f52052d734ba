//! Keeps a drained node out of elections as long as another node can be elected.
//!
//! If no leader has responded for a few seconds, the other nodes may be unelectable because they lack an entry that
//! only the drained node has. The drained node then stands for election too, and transfers leadership once another node
//! has caught up (see `handover`).

use std::sync::Arc;
use std::time::Duration;

use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::lease::LeaseTracker;
use crate::state::local::LocalState;

/// How often a node checks whether it may stand for election. This is well below the election timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After this long without a leader, a drained node stands for election. The other nodes have held several elections by
/// then.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(4);

/// Enables or disables this node's candidacy as needed, until `stop` is cancelled.
pub(crate) async fn run_candidacy_loop(state: LocalState, lease: Arc<LeaseTracker>, stop: CancellationToken) {
    let mut tick = tokio::time::interval(CHECK_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut campaigns = true;
    loop {
        tokio::select! {
            _ = tick.tick() => {}
            () = stop.cancelled() => return,
        }
        let drained = lease.local_status().drained;
        let may_campaign = should_campaign(drained, lease.time_since_response());
        if may_campaign != campaigns {
            if drained && may_campaign {
                tracing::warn!(
                    "no leader is responding, so this node is taking part in leader elections again even though \
                     it is drained"
                );
            }
            state.raft().runtime_config().elect(may_campaign);
            campaigns = may_campaign;
        }
    }
}

fn should_campaign(drained: bool, since_response: Option<Duration>) -> bool {
    !drained || since_response.is_none_or(|since_response| since_response >= LEADERLESS_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drained_node_campaigns_only_without_leader() {
        assert!(should_campaign(false, Some(Duration::ZERO)));
        assert!(!should_campaign(true, Some(Duration::ZERO)));
        assert!(!should_campaign(true, Some(Duration::from_secs(3))));
        assert!(should_campaign(true, Some(LEADERLESS_TIMEOUT)));
        assert!(should_campaign(true, None));
    }
}
