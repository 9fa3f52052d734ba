//! Compares the digests of the nodes' states at one log index and determines the outcome. The functions are pure.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use pushrail_machine::digest::StateDigest;
use pushrail_model::ids::{LogIndex, NodeId};

/// What one node knows about a comparison of the nodes' states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateComparison {
    /// The entry at which the states are compared.
    pub index: LogIndex,
    /// The voters at that entry.
    pub voters: BTreeSet<NodeId>,
    /// All members at that entry, each with its digest once that is known.
    pub digests: BTreeMap<NodeId, Option<StateDigest>>,
    /// Whether this node has stopped waiting for digests.
    pub finished: bool,
    /// Where the next slice starts, once the comparison has finished. It is empty at the end of the state.
    pub next: Bytes,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparisonOutcome {
    /// Digests are still being computed.
    Running,
    /// All members have the same digest.
    Agreed,
    /// No digests differ, but at least one member did not provide one.
    Incomplete,
    /// A majority has the same digest. At least one member has a different digest, and that member stops.
    Diverged,
    /// The digests differ and no majority agrees, so all members keep running.
    NoMajority,
}

impl StateComparison {
    /// Returns the result so far.
    pub fn outcome(&self) -> ComparisonOutcome {
        match (self.has_mismatch(), self.majority_digest()) {
            (true, Some(_)) => ComparisonOutcome::Diverged,
            _ if !self.finished => ComparisonOutcome::Running,
            (true, None) => ComparisonOutcome::NoMajority,
            (false, _) if self.digests.values().all(Option::is_some) => ComparisonOutcome::Agreed,
            (false, _) => ComparisonOutcome::Incomplete,
        }
    }

    /// Whether a majority has the same digest and this member's digest differs from it.
    pub fn differs_from_majority(&self, node: NodeId) -> bool {
        self.digest(node)
            .zip(self.majority_digest())
            .is_some_and(|(own, agreed)| own != agreed)
    }

    pub(crate) fn digest(&self, node: NodeId) -> Option<StateDigest> {
        self.digests.get(&node).copied().flatten()
    }

    /// Returns the digest that more than half of all voters share. "All voters" includes those that have not responded.
    pub(crate) fn majority_digest(&self) -> Option<StateDigest> {
        let votes = || self.voters.iter().filter_map(|voter| self.digest(*voter));
        votes().find(|digest| votes().filter(|other| other == digest).count() > self.voters.len() / 2)
    }

    pub(crate) fn has_mismatch(&self) -> bool {
        self.digests.values().flatten().collect::<BTreeSet<_>>().len() > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn divergence_requires_majority_of_voters() {
        // Node 4 is not a voter, and 0 stands for a missing digest.
        for (digests, outcome, stopped) in [
            ([7, 7, 7, 7], ComparisonOutcome::Agreed, None),
            ([7, 7, 0, 7], ComparisonOutcome::Incomplete, None),
            ([7, 8, 7, 0], ComparisonOutcome::Diverged, Some(2)),
            ([7, 7, 7, 8], ComparisonOutcome::Diverged, Some(4)),
            ([7, 8, 0, 7], ComparisonOutcome::NoMajority, None),
            ([7, 8, 9, 7], ComparisonOutcome::NoMajority, None),
        ] {
            let digests = digests.map(|digest| (digest > 0).then_some(StateDigest(digest)));
            let comparison = StateComparison {
                index: LogIndex(1),
                voters: (1..=3).map(NodeId).collect(),
                digests: (1..).map(NodeId).zip(digests).collect(),
                finished: true,
                next: Bytes::new(),
            };

            assert_eq!(comparison.outcome(), outcome);
            assert_eq!(
                (1..=4).find(|node| comparison.differs_from_majority(NodeId(*node))),
                stopped
            );
        }
    }
}
