//! Transfers leadership when another node is better suited to lead. This happens if the leader's clock disagrees with
//! the majority, or if the leader is drained. It also happens if the leader must apply a backlog before it can assign
//! timestamps and another node has far less to apply. Finally, it happens if a member has lost its disk, because only a
//! new leader replicates the log to that member again.
//!
//! Once started, a transfer is never cancelled: the Raft core stops proposing, even if the clocks or the state recover.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use crate::leadership::candidates::{self, TransferCandidate};
use crate::lease::LeaseKeeper;
use crate::lease::table::LeaseTable;
use crate::peer::connections::Peers;
use crate::state::own::OwnState;
use crate::time::agreement::Agreement;
use crate::time::clock::Clock;
use crate::time::timekeeper::{Sight, Timekeeper};

/// If the chosen successor has not become leader after this long, the leadership transfer is requested again, possibly
/// with another successor.
const AGAIN: Duration = Duration::from_secs(2);
/// If a new leader has not applied the entries of earlier terms after this long, it looks for a successor that has
/// applied more entries. The delay gives all members time to report their progress.
const LATE: Duration = Duration::from_secs(3);

/// The state of a node's leadership transfer.
pub(crate) struct LeadershipTransfer {
    state: OwnState,
    lease_table: Arc<LeaseTable>,
    time: Arc<Timekeeper>,
    clock: Arc<dyn Clock>,
    peers: Arc<Peers>,
    // Used to check whether this node is drained.
    lease: Arc<LeaseKeeper>,
    // The term in which the transfer began, and when a candidate was last asked to take over.
    begun: Option<(u64, Instant)>,
}

impl LeadershipTransfer {
    pub(crate) fn new(
        state: OwnState,
        lease_table: Arc<LeaseTable>,
        time: Arc<Timekeeper>,
        clock: Arc<dyn Clock>,
        peers: Arc<Peers>,
        lease: Arc<LeaseKeeper>,
    ) -> Self {
        Self {
            state,
            lease_table,
            time,
            clock,
            peers,
            lease,
            begun: None,
        }
    }

    /// Checks whether there is a reason to transfer leadership, and if so asks the best candidate to take over.
    pub(crate) async fn look(&mut self, sight: &Sight) {
        let begun = self.begun.filter(|(term, _)| *term == sight.term);
        if begun.is_some_and(|(_, asked)| asked.elapsed() < AGAIN) {
            return;
        }
        let raft = self.state.raft();
        let mut others = candidates::others(raft, &self.lease_table, self.clock.monotonic());
        let voters = others.len() + 1;
        let lost_log = self.peers.lost_log();
        others.retain(|candidate| !lost_log.contains(&candidate.node));
        let why = match (&sight.agreement, begun) {
            (
                Agreement::Apart {
                    transfer_candidates, ..
                },
                _,
            ) => {
                others.retain(|candidate| transfer_candidates.contains(&candidate.node));
                sight.apart.clone().unwrap_or_default()
            }
            (_, Some(_)) => String::new(),
            // This leader cannot assign timestamps yet, so look for a successor with a smaller backlog. Skip candidates
            // with a wrong clock, which would only transfer leadership back.
            (_, None) if !self.time.has_begun(sight.term) => {
                let left = self.left_to_apply(sight.term);
                others.retain(|candidate| {
                    is_nearer(candidate, left) && !sight.off.contains_key(&candidate.node)
                });
                format!(
                    "this node must apply {left} more log entries before it can assign timestamps to new writes"
                )
            }
            (_, None) if self.lease.reported().drained => {
                others.retain(|candidate| candidate.is_level() && !sight.off.contains_key(&candidate.node));
                "this node is drained".to_owned()
            }
            (_, None) => {
                let wanted = !lost_log.is_empty() && self.is_settled(sight.term);
                others.retain(|candidate| {
                    wanted && candidate.is_level() && !sight.off.contains_key(&candidate.node)
                });
                if (others.len() + 1) * 2 <= voters {
                    return;
                }
                "a node has lost acknowledged log entries, and only a new leader can resend them".to_owned()
            }
        };
        let Some(TransferCandidate { node: candidate, .. }) = candidates::best(&others) else {
            return;
        };
        if begun.is_none() {
            tracing::warn!(node = %raft.node_id(), %candidate, why, "handing over leadership");
        }
        self.begun = Some((sight.term, Instant::now()));
        // This fails only if the Raft core has stopped, which other tasks detect.
        raft.trigger().transfer_leader(candidate.0).await.ok();
    }

    /// Returns how many entries the leader must apply before it can assign timestamps. Always returns 0 during the
    /// first few seconds of its leadership.
    fn left_to_apply(&self, term: u64) -> u64 {
        if !self.is_settled(term) {
            return 0;
        }
        let committed = self.state.raft().metrics().borrow_watched().cluster_committed;
        committed
            .map_or(0, |id| id.index)
            .saturating_sub(self.state.applied().0)
    }

    /// Whether this node has led for a few seconds, so that its information about the members is from its own term.
    fn is_settled(&self, term: u64) -> bool {
        let now = self.clock.monotonic();
        let led = self.lease_table.leading();
        led.is_some_and(|(led, since)| led == term && now.saturating_duration_since(since) >= LATE)
    }
}

/// Whether `candidate` has at most half as many unapplied entries as the leader. `left` is the leader's number of
/// unapplied entries.
///
/// This rule keeps leadership from moving back and forth: each transfer at least halves the backlog, and no entries are
/// added until a leader has applied the backlog.
fn is_nearer(candidate: &TransferCandidate, left: u64) -> bool {
    left > 0 && candidate.heard && !candidate.leaving && candidate.unapplied <= left / 2
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::NodeId;

    use super::*;

    #[test]
    fn a_leader_gives_way_only_to_whoever_has_half_as_much_to_apply() {
        let candidate = |unapplied| TransferCandidate {
            node: NodeId(2),
            heard: true,
            leaving: false,
            unwritten: 0,
            unapplied,
        };

        assert!(is_nearer(&candidate(500), 1000));
        assert!(!is_nearer(&candidate(501), 1000));
        assert!(is_nearer(&candidate(0), 1));
        assert!(!is_nearer(&candidate(0), 0), "nothing keeps it");
        let gone = TransferCandidate {
            heard: false,
            ..candidate(0)
        };
        assert!(!is_nearer(&gone, 1000));
    }
}
