//! Chooses the next step toward the desired membership. The functions are pure: the members' status is an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Instant;

use pushrail_model::ids::NodeId;
use pushrail_model::member::{DesiredMember, DesiredStatus, NodeAddresses};

use crate::lease::table::Granted;

/// The current and the desired membership.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    /// All nodes that receive the log, including learners.
    pub(super) nodes: BTreeMap<NodeId, NodeAddresses>,
    pub(super) voters: BTreeSet<NodeId>,
    /// Whether a change of voters is in its joint consensus phase.
    pub(super) joint: bool,
    /// The nodes that have reported recently and have caught up.
    pub(super) ready: BTreeSet<NodeId>,
    /// The nodes that own shards.
    pub(super) owners: BTreeSet<NodeId>,
    pub(super) wishes: BTreeMap<NodeId, DesiredMember>,
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Completes a change of voters that is in progress.
    Finish,
    /// Adds these nodes as learners, or updates their addresses.
    Place(BTreeMap<NodeId, NodeAddresses>),
    /// Replaces the set of voters.
    Vote(BTreeSet<NodeId>),
    /// Removes nodes that are not voters.
    Forget(BTreeSet<NodeId>),
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |nodes: Vec<&NodeId>| {
            let names: Vec<String> = nodes.into_iter().map(ToString::to_string).collect();
            names.join(", ")
        };
        match self {
            Self::Finish => f.write_str("finish the change of voters that is in progress"),
            Self::Place(places) => write!(
                f,
                "add or update the addresses of nodes that receive the log: {}",
                named(places.keys().collect())
            ),
            Self::Vote(voters) => write!(f, "set the voters to {}", named(voters.iter().collect())),
            Self::Forget(gone) => write!(f, "remove {}", named(gone.iter().collect())),
        }
    }
}

/// Returns the nodes that have reported recently and have caught up.
pub(super) fn ready(known: &BTreeMap<NodeId, Granted>, now: Instant) -> BTreeSet<NodeId> {
    let ready = known
        .iter()
        .filter(|(_, granted)| !granted.report.behind && granted.over_at > now);
    ready.map(|(node, _)| *node).collect()
}

/// Returns how many of `voters` have caught up and have reported after `since`.
pub(super) fn heard_since(
    known: &BTreeMap<NodeId, Granted>,
    voters: &BTreeSet<NodeId>,
    since: Instant,
) -> usize {
    let heard = voters.iter().filter_map(|node| known.get(node));
    heard
        .filter(|granted| !granted.report.behind && granted.at > since)
        .count()
}

/// Returns the nodes that are leaving permanently, and whose shards must therefore move. A node that is being replaced
/// is included only once its replacement is ready.
pub(crate) fn retiring(
    wishes: &BTreeMap<NodeId, DesiredMember>,
    known: &BTreeMap<NodeId, Granted>,
    now: Instant,
) -> BTreeSet<NodeId> {
    let ready = ready(known, now);
    let leaving = wishes
        .iter()
        .filter(|(_, wish)| is_due(wish, wishes, |node| ready.contains(&node)));
    leaving.map(|(node, _)| *node).collect()
}

/// Whether a member is leaving and does not have to wait for a node that replaces it.
fn is_due(
    wish: &DesiredMember,
    wishes: &BTreeMap<NodeId, DesiredMember>,
    is_ready: impl Fn(NodeId) -> bool,
) -> bool {
    match wish.status {
        DesiredStatus::Active => false,
        DesiredStatus::Retired { successor: None } => true,
        DesiredStatus::Retired {
            successor: Some(successor),
        } => is_ready(successor) || wishes.get(&successor).is_none_or(DesiredMember::is_retired),
    }
}

impl Members {
    /// Returns the next step, if one is needed and possible.
    pub(super) fn next(&self) -> Option<Step> {
        if self.joint {
            return Some(Step::Finish);
        }
        let misplaced: BTreeMap<NodeId, NodeAddresses> = self
            .wishes
            .iter()
            .filter(|(node, wish)| !wish.is_retired() && self.nodes.get(node) != Some(&wish.addresses))
            .map(|(node, wish)| (*node, wish.addresses.clone()))
            .collect();
        if !misplaced.is_empty() {
            return Some(Step::Place(misplaced));
        }
        if let Some(voters) = self.next_voters() {
            return Some(Step::Vote(voters));
        }
        let gone = self.leaving().filter(|node| !self.voters.contains(node));
        let gone: BTreeSet<NodeId> = gone.collect();
        (!gone.is_empty()).then_some(Step::Forget(gone))
    }

    /// Returns the members that can be removed now.
    fn leaving(&self) -> impl Iterator<Item = NodeId> {
        let due = |wish| is_due(wish, &self.wishes, |node| self.ready.contains(&node));
        let leaving = self
            .wishes
            .iter()
            .filter(move |(node, wish)| self.nodes.contains_key(node) && due(wish));
        leaving
            .map(|(node, _)| *node)
            .filter(|node| !self.owners.contains(node))
    }

    /// Returns the next set of voters. A majority of that set must be ready.
    ///
    /// The set includes all pending changes if possible. Otherwise it includes only the first addition or removal that
    /// keeps a majority ready.
    fn next_voters(&self) -> Option<BTreeSet<NodeId>> {
        let leaving: BTreeSet<NodeId> = self.leaving().filter(|node| self.voters.contains(node)).collect();
        // A replacement becomes a voter only when the voter that it replaces leaves.
        let waits = |node: &NodeId| {
            self.voters.iter().any(|voter| {
                let wish = self.wishes.get(voter).map(|wish| wish.status);
                wish == Some(DesiredStatus::Retired {
                    successor: Some(*node),
                }) && !leaving.contains(voter)
            })
        };
        let joining: BTreeSet<NodeId> = self
            .wishes
            .iter()
            .filter(|(node, wish)| {
                !wish.is_retired() && !self.voters.contains(node) && self.ready.contains(node) && !waits(node)
            })
            .map(|(node, _)| *node)
            .collect();
        let all: BTreeSet<NodeId> = self
            .voters
            .union(&joining)
            .filter(|node| !leaving.contains(node))
            .copied()
            .collect();
        let with = joining.iter().map(|node| {
            let mut voters = self.voters.clone();
            voters.insert(*node);
            voters
        });
        let without = leaving.iter().map(|node| {
            let mut voters = self.voters.clone();
            voters.remove(node);
            voters
        });
        [all]
            .into_iter()
            .chain(with)
            .chain(without)
            .find(|voters| *voters != self.voters && self.has_majority(voters))
    }

    fn has_majority(&self, voters: &BTreeSet<NodeId>) -> bool {
        voters.intersection(&self.ready).count() > voters.len() / 2
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::LogIndex;

    use super::*;

    fn set(nodes: &[u64]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    fn at(node: u64) -> NodeAddresses {
        NodeAddresses {
            peer: format!("node{node}:1"),
            ..NodeAddresses::default()
        }
    }

    fn wish(node: u64, standing: DesiredStatus) -> (NodeId, DesiredMember) {
        let wish = DesiredMember {
            addresses: at(node),
            status: standing,
            changed: LogIndex(1),
        };
        (NodeId(node), wish)
    }

    /// Returns a cluster with three ready voters, 1 to 3, and the given requested changes.
    fn three(wishes: &[(u64, DesiredStatus)]) -> Members {
        Members {
            nodes: [1, 2, 3].map(|node| (NodeId(node), at(node))).into(),
            voters: set(&[1, 2, 3]),
            joint: false,
            ready: set(&[1, 2, 3]),
            owners: set(&[1, 2, 3]),
            wishes: wishes
                .iter()
                .map(|(node, standing)| wish(*node, *standing))
                .collect(),
        }
    }

    const GONE: DesiredStatus = DesiredStatus::Retired { successor: None };

    #[test]
    fn a_node_that_joins_follows_first_and_votes_once_it_has_caught_up() {
        let mut members = three(&[(4, DesiredStatus::Active)]);
        assert_eq!(members.next(), Some(Step::Place([(NodeId(4), at(4))].into())));

        members.nodes.insert(NodeId(4), at(4));
        assert_eq!(members.next(), None);

        members.ready.insert(NodeId(4));
        assert_eq!(members.next(), Some(Step::Vote(set(&[1, 2, 3, 4]))));
        members.voters.insert(NodeId(4));
        assert_eq!(members.next(), None);
    }

    #[test]
    fn a_member_leaves_once_it_owns_no_shard_and_while_a_majority_stays() {
        let mut members = three(&[(3, GONE)]);
        assert_eq!(members.next(), None);

        members.owners.remove(&NodeId(3));
        assert_eq!(members.next(), Some(Step::Vote(set(&[1, 2]))));

        members.ready.remove(&NodeId(2));
        assert_eq!(members.next(), None, "node 1 alone would be no majority");
    }

    #[test]
    fn a_successor_takes_the_place_of_a_member_in_one_step() {
        let replaced = DesiredStatus::Retired {
            successor: Some(NodeId(4)),
        };
        let mut members = three(&[(2, replaced), (4, DesiredStatus::Active)]);
        members.nodes.insert(NodeId(4), at(4));
        members.ready = set(&[1, 3]);
        members.owners = set(&[1, 3]);
        assert_eq!(members.next(), None, "node 4 has to catch up");

        members.ready.insert(NodeId(4));
        members.owners.insert(NodeId(2));
        assert_eq!(members.next(), None, "node 2 still owns shards");

        members.owners.remove(&NodeId(2));
        assert_eq!(members.next(), Some(Step::Vote(set(&[1, 3, 4]))));
    }

    #[test]
    fn a_successor_that_was_removed_is_not_waited_for() {
        let replaced = DesiredStatus::Retired {
            successor: Some(NodeId(4)),
        };
        let mut members = three(&[(2, replaced), (4, GONE)]);
        members.nodes.insert(NodeId(4), at(4));
        members.owners = set(&[1, 3]);

        assert_eq!(members.next(), Some(Step::Vote(set(&[1, 3]))));
        members.voters.remove(&NodeId(2));
        members.nodes.remove(&NodeId(2));
        assert_eq!(members.next(), Some(Step::Forget(set(&[4]))));
    }

    #[test]
    fn what_was_begun_is_finished_first_and_addresses_follow() {
        let mut members = three(&[(3, DesiredStatus::Active)]);
        members.nodes.insert(NodeId(3), at(9));
        assert_eq!(members.next(), Some(Step::Place([(NodeId(3), at(3))].into())));

        members.joint = true;
        assert_eq!(members.next(), Some(Step::Finish));
    }
}
