//! Chooses the best successor for a leader that is stepping down.
//!
//! Missing log entries are replicated quickly, but applying a backlog can take minutes, during which a new leader
//! cannot assign timestamps or accept writes. So among the members whose log is up to date, the one with the fewest
//! unapplied entries is preferred.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use openraft::async_runtime::watch::WatchReceiver;
use pushrail_model::ids::NodeId;

use crate::lease::table::LeaseTable;
use crate::state::machine::Raft;

/// The number of entries by which a member may lag and still count as up to date. At full load, about this many entries
/// are in flight.
const LAG_TOLERANCE: u64 = 1000;
/// A member that has not requested a lease for this long may be down. Members send a request every 300 ms, but an
/// overloaded leader can handle it much later.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The leader's view of a member that could succeed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TransferCandidate {
    pub(crate) node: NodeId,
    /// Whether the member has reported recently.
    pub(crate) recently_seen: bool,
    /// Whether the member is about to stop, is drained or has withdrawn.
    pub(crate) leaving: bool,
    /// Whether an operator has drained the member.
    pub(crate) drained: bool,
    /// The number of entries in the leader's log that the member has not stored.
    pub(crate) unwritten: u64,
    /// The number of committed entries that the member had not applied at its last report.
    pub(crate) unapplied: u64,
}

impl TransferCandidate {
    /// Whether the member is up to date and could take over immediately.
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.recently_seen
            && !self.leaving
            && self.unwritten <= LAG_TOLERANCE
            && self.unapplied <= LAG_TOLERANCE
    }
}

/// Returns the leader's possible successors, which are all voters except this node.
pub(crate) fn list_candidates(raft: &Raft, lease_table: &LeaseTable, now: Instant) -> Vec<TransferCandidate> {
    let core = raft.metrics().borrow_watched().clone();
    let last = core.last_log_index.unwrap_or(0);
    let committed = core.cluster_committed.map_or(0, |id| id.index);
    let records = lease_table.members();
    let voters: BTreeSet<u64> = core.membership_config.voter_ids().collect();
    let replicated = core.replication.unwrap_or_default().into_iter();
    replicated
        .filter(|(node, _)| *node != core.id && voters.contains(node))
        .map(|(node, matched)| {
            let node = NodeId(node);
            let record = records.get(&node);
            TransferCandidate {
                node,
                recently_seen: record
                    .is_some_and(|record| now.saturating_duration_since(record.at) < REPORT_TIMEOUT),
                leaving: record.is_some_and(|record| record.report.leaving),
                drained: record.is_some_and(|record| record.report.drained),
                unwritten: last.saturating_sub(matched.map_or(0, |id| id.index)),
                unapplied: committed.saturating_sub(record.map_or(0, |record| record.report.applied.0)),
            }
        })
        .collect()
}

/// Returns the best candidate.
pub(crate) fn best_candidate(transfer_candidates: &[TransferCandidate]) -> Option<TransferCandidate> {
    transfer_candidates.iter().copied().min_by_key(|candidate| {
        let level = candidate.unwritten <= LAG_TOLERANCE;
        let left = if level {
            candidate.unapplied
        } else {
            candidate.unwritten
        };
        (
            !candidate.recently_seen,
            candidate.leaving,
            !level,
            left,
            candidate.unwritten,
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(node: u64, unwritten: u64, unapplied: u64) -> TransferCandidate {
        TransferCandidate {
            node: NodeId(node),
            recently_seen: true,
            leaving: false,
            drained: false,
            unwritten,
            unapplied,
        }
    }

    fn best_node_id(transfer_candidates: &[TransferCandidate]) -> Option<u64> {
        best_candidate(transfer_candidates).map(|candidate| candidate.node.0)
    }

    #[test]
    fn prefers_fewest_unapplied_entries() {
        assert_eq!(
            best_node_id(&[candidate(2, 3, 40), candidate(3, 0, 900_000)]),
            Some(2)
        );
        assert_eq!(
            best_node_id(&[candidate(2, 0, 900_000), candidate(3, 3, 40)]),
            Some(3)
        );
        assert_eq!(best_node_id(&[]), None);
    }

    #[test]
    fn lagging_or_silent_candidates_rank_last() {
        assert_eq!(
            best_node_id(&[candidate(2, 50_000, 50_000), candidate(3, 0, 900_000)]),
            Some(3)
        );
        assert_eq!(
            best_node_id(&[candidate(2, 50_000, 0), candidate(3, 60_000, 0)]),
            Some(2)
        );
        let gone = TransferCandidate {
            recently_seen: false,
            ..candidate(2, 0, 0)
        };
        assert_eq!(best_node_id(&[gone, candidate(3, 50_000, 900_000)]), Some(3));
    }
}
