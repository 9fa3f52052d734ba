//! Transfers leadership when another node is better suited to lead. This happens if the leader's clock disagrees with
//! the majority, if the leader is drained or has withdrawn, or if it must apply a far larger backlog than another node.
//! It also happens if a member has lost its disk, because only a new leader replicates the log to that member again,
//! and if the previous leader can resume a snapshot transfer.
//!
//! A transfer cannot be cancelled. If no node takes over within an election timeout, the old leader may stand again.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use crate::leadership::candidates::{self, TransferCandidate};
use crate::lease::LeaseTracker;
use crate::lease::table::LeaseTable;
use crate::peer::connections::PeerRegistry;
use crate::state::local::LocalState;
use crate::time::agreement::ClockAgreement;
use crate::time::clock::Clock;
use crate::time::leader_clock::{ClockObservation, LeaderClock};

/// If the chosen successor has not become leader after this long, the leadership transfer is requested again, possibly
/// with another successor.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// If a new leader has not applied the entries of earlier terms after this long, it looks for a successor that has
/// applied more entries. The delay gives all members time to report their progress.
const NEW_LEADER_GRACE: Duration = Duration::from_secs(3);

/// The state of a node's leadership transfer.
pub(crate) struct LeadershipTransfer {
    state: LocalState,
    lease_table: Arc<LeaseTable>,
    time: Arc<LeaderClock>,
    clock: Arc<dyn Clock>,
    peers: Arc<PeerRegistry>,
    // Used to check whether this node is out of service.
    lease: Arc<LeaseTracker>,
    // The term in which the transfer began, and when a candidate was last asked to take over.
    last_transfer: Option<(u64, Instant)>,
}

impl LeadershipTransfer {
    pub(crate) fn new(
        state: LocalState,
        lease_table: Arc<LeaseTable>,
        time: Arc<LeaderClock>,
        clock: Arc<dyn Clock>,
        peers: Arc<PeerRegistry>,
        lease: Arc<LeaseTracker>,
    ) -> Self {
        Self {
            state,
            lease_table,
            time,
            clock,
            peers,
            lease,
            last_transfer: None,
        }
    }

    /// Checks whether there is a reason to transfer leadership, and if so asks the best candidate to take over.
    pub(crate) async fn transfer_if_needed(&mut self, observation: &ClockObservation) {
        let last_transfer = self.last_transfer.filter(|(term, _)| *term == observation.term);
        if last_transfer.is_some_and(|(_, requested_at)| requested_at.elapsed() < RETRY_AFTER) {
            return;
        }
        let raft = self.state.raft();
        let mut others = candidates::list_candidates(raft, &self.lease_table, self.clock.monotonic());
        let voters = others.len() + 1;
        let lost_log = self.peers.nodes_with_lost_log();
        others.retain(|candidate| !lost_log.contains(&candidate.node));
        let senders = self.peers.snapshot_transfers().awaited_senders(observation.term);
        let local = self.lease.local_status();
        let out_of_service_reason = || match local.withdrawn {
            Some(fault) => format!("this node has withdrawn because {}", fault.description()),
            None => "this node is drained".to_owned(),
        };
        let reason = match (&observation.agreement, last_transfer) {
            (
                ClockAgreement::Skewed {
                    transfer_candidates, ..
                },
                _,
            ) => {
                others.retain(|candidate| transfer_candidates.contains(&candidate.node));
                observation.skew_message.clone().unwrap_or_default()
            }
            (_, Some(_)) => String::new(),
            // Any working node leads better than a stalled one. If this node cannot send the successor its last
            // entries, the others still elect a leader, because the transfer also ends this node's heartbeats.
            (_, None) if local.declines_lease() => {
                others.retain(|candidate| {
                    candidate.recently_seen
                        && (!candidate.leaving || candidate.drained)
                        && !observation.skewed.contains_key(&candidate.node)
                });
                out_of_service_reason()
            }
            // This leader cannot assign timestamps yet, so look for a successor with a smaller backlog. Skip candidates
            // with a wrong clock, which would only transfer leadership back.
            (_, None) if !self.time.is_term_started(observation.term) => {
                let unapplied = self.unapplied_entry_count(observation.term);
                others.retain(|candidate| {
                    has_much_smaller_backlog(candidate, unapplied)
                        && !observation.skewed.contains_key(&candidate.node)
                });
                format!(
                    "this node must apply {unapplied} more log entries before it can assign timestamps to new writes"
                )
            }
            (_, None) if local.is_out_of_service() => {
                others.retain(|candidate| {
                    candidate.is_up_to_date() && !observation.skewed.contains_key(&candidate.node)
                });
                out_of_service_reason()
            }
            (_, None) => {
                let needed = !(lost_log.is_empty() && senders.is_empty())
                    && self.has_led_long_enough(observation.term);
                others.retain(|candidate| {
                    needed && candidate.is_up_to_date() && !observation.skewed.contains_key(&candidate.node)
                });
                if (others.len() + 1) * 2 <= voters {
                    return;
                }
                if lost_log.is_empty() {
                    others.retain(|candidate| senders.contains(&candidate.node));
                    "only the previous leader can resume a snapshot transfer".to_owned()
                } else {
                    "a node has lost acknowledged log entries, and only a new leader can resend them"
                        .to_owned()
                }
            }
        };
        let Some(TransferCandidate { node: candidate, .. }) = candidates::best_candidate(&others) else {
            return;
        };
        if last_transfer.is_none() {
            tracing::warn!(node = %raft.node_id(), %candidate, why = reason, "handing over leadership");
        }
        self.last_transfer = Some((observation.term, Instant::now()));
        // This fails only if the Raft core has stopped, which other tasks detect.
        raft.trigger().transfer_leader(candidate.0).await.ok();
    }

    /// Returns how many entries the leader must apply before it can assign timestamps. Always returns 0 during the
    /// first few seconds of its leadership.
    fn unapplied_entry_count(&self, term: u64) -> u64 {
        if !self.has_led_long_enough(term) {
            return 0;
        }
        let committed = self.state.raft().metrics().borrow_watched().cluster_committed;
        committed
            .map_or(0, |id| id.index)
            .saturating_sub(self.state.applied_index().0)
    }

    /// Whether this node has led for a few seconds, so that its information about the members is from its own term.
    fn has_led_long_enough(&self, term: u64) -> bool {
        let now = self.clock.monotonic();
        let leadership = self.lease_table.current_leadership();
        leadership.is_some_and(|(leader_term, since)| {
            leader_term == term && now.saturating_duration_since(since) >= NEW_LEADER_GRACE
        })
    }
}

/// Whether `candidate` has at most half as many unapplied entries as the leader. `unapplied` is the leader's number of
/// unapplied entries.
///
/// This rule keeps leadership from moving back and forth: each transfer at least halves the backlog, and no entries are
/// added until a leader has applied the backlog.
fn has_much_smaller_backlog(candidate: &TransferCandidate, unapplied: u64) -> bool {
    unapplied > 0 && candidate.recently_seen && !candidate.leaving && candidate.unapplied <= unapplied / 2
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::NodeId;

    use super::*;

    #[test]
    fn transfer_requires_half_the_apply_backlog() {
        let candidate = |unapplied| TransferCandidate {
            node: NodeId(2),
            recently_seen: true,
            leaving: false,
            drained: false,
            unwritten: 0,
            unapplied,
        };

        assert!(has_much_smaller_backlog(&candidate(500), 1000));
        assert!(!has_much_smaller_backlog(&candidate(501), 1000));
        assert!(has_much_smaller_backlog(&candidate(0), 1));
        assert!(!has_much_smaller_backlog(&candidate(0), 0), "nothing keeps it");
        let gone = TransferCandidate {
            recently_seen: false,
            ..candidate(0)
        };
        assert!(!has_much_smaller_backlog(&gone, 1000));
    }
}
