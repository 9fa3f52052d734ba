//! Keeps a drained node out of elections as long as another node can be elected.
//!
//! If no leader has responded for a few seconds, the other nodes may be unelectable because they lack an entry that
//! only the drained node has. The drained node then stands for election too, and transfers leadership once another node
//! has caught up (see `handover`).

use std::sync::Arc;
use std::time::Duration;

use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::lease::LeaseKeeper;
use crate::state::own::OwnState;

/// How often a node checks whether it may stand for election. This is well below the election timeout.
const LOOK: Duration = Duration::from_millis(100);
/// After this long without a leader, a drained node stands for election. The other nodes have held several elections by
/// then.
const NEEDED: Duration = Duration::from_secs(4);

/// Enables or disables this node's candidacy as needed, until `stop` is cancelled.
pub(crate) async fn keep_out(state: OwnState, lease: Arc<LeaseKeeper>, stop: CancellationToken) {
    let mut tick = tokio::time::interval(LOOK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut stands = true;
    loop {
        tokio::select! {
            _ = tick.tick() => {}
            () = stop.cancelled() => return,
        }
        let drained = lease.reported().drained;
        let may_stand = stands_for_election(drained, lease.unanswered());
        if may_stand != stands {
            if drained && may_stand {
                tracing::warn!(
                    "no leader is responding, so this node is taking part in leader elections again even though \
                     it is drained"
                );
            }
            state.raft().runtime_config().elect(may_stand);
            stands = may_stand;
        }
    }
}

fn stands_for_election(drained: bool, unanswered: Option<Duration>) -> bool {
    !drained || unanswered.is_none_or(|unanswered| unanswered >= NEEDED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drained_node_stands_for_election_only_where_no_leader_answers() {
        assert!(stands_for_election(false, Some(Duration::ZERO)));
        assert!(!stands_for_election(true, Some(Duration::ZERO)));
        assert!(!stands_for_election(true, Some(Duration::from_secs(3))));
        assert!(stands_for_election(true, Some(NEEDED)));
        assert!(stands_for_election(true, None));
    }
}
