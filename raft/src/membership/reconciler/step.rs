//! Chooses the next step toward the desired membership. The functions are pure: the members' status is an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Instant;

use pushrail_model::ids::NodeId;
use pushrail_model::member::{DesiredMember, DesiredStatus, NodeAddresses};

use crate::lease::table::MemberLease;

/// The current and the desired membership.
#[derive(Clone, Debug, Default)]
pub(super) struct MembershipState {
    /// All nodes that receive the log, including learners.
    pub(super) nodes: BTreeMap<NodeId, NodeAddresses>,
    pub(super) voters: BTreeSet<NodeId>,
    /// Whether a change of voters is in its joint consensus phase.
    pub(super) joint: bool,
    /// The nodes that have reported recently and have caught up.
    pub(super) ready: BTreeSet<NodeId>,
    /// The nodes that own shards.
    pub(super) owners: BTreeSet<NodeId>,
    pub(super) desired: BTreeMap<NodeId, DesiredMember>,
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MembershipStep {
    /// Completes a change of voters that is in progress.
    FinishJoint,
    /// Adds these nodes as learners, or updates their addresses.
    UpsertNodes(BTreeMap<NodeId, NodeAddresses>),
    /// Replaces the set of voters.
    SetVoters(BTreeSet<NodeId>),
    /// Removes nodes that are not voters.
    RemoveNodes(BTreeSet<NodeId>),
}

impl fmt::Display for MembershipStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_nodes = |nodes: Vec<&NodeId>| {
            let names: Vec<String> = nodes.into_iter().map(ToString::to_string).collect();
            names.join(", ")
        };
        match self {
            Self::FinishJoint => f.write_str("finish the change of voters that is in progress"),
            Self::UpsertNodes(updates) => write!(
                f,
                "add or update the addresses of nodes that receive the log: {}",
                format_nodes(updates.keys().collect())
            ),
            Self::SetVoters(voters) => {
                write!(f, "set the voters to {}", format_nodes(voters.iter().collect()))
            }
            Self::RemoveNodes(removed) => write!(f, "remove {}", format_nodes(removed.iter().collect())),
        }
    }
}

/// Returns the nodes that have reported recently and have caught up.
pub(super) fn ready_nodes(leases: &BTreeMap<NodeId, MemberLease>, now: Instant) -> BTreeSet<NodeId> {
    let ready = leases
        .iter()
        .filter(|(_, granted)| !granted.report.behind && granted.expires_at > now);
    ready.map(|(node, _)| *node).collect()
}

/// Returns how many of `voters` have caught up and have reported after `since`.
pub(super) fn count_ready_voters_since(
    leases: &BTreeMap<NodeId, MemberLease>,
    voters: &BTreeSet<NodeId>,
    since: Instant,
) -> usize {
    let reported = voters.iter().filter_map(|node| leases.get(node));
    reported
        .filter(|granted| !granted.report.behind && granted.at > since)
        .count()
}

/// Returns the nodes that are leaving permanently, and whose shards must therefore move. A node that is being replaced
/// is included only once its replacement is ready.
pub(crate) fn retiring_nodes(
    desired: &BTreeMap<NodeId, DesiredMember>,
    leases: &BTreeMap<NodeId, MemberLease>,
    now: Instant,
) -> BTreeSet<NodeId> {
    let ready = ready_nodes(leases, now);
    let leaving = desired
        .iter()
        .filter(|(_, member)| is_ready_to_leave(member, desired, |node| ready.contains(&node)));
    leaving.map(|(node, _)| *node).collect()
}

/// Whether a member is leaving and does not have to wait for a node that replaces it.
fn is_ready_to_leave(
    member: &DesiredMember,
    desired: &BTreeMap<NodeId, DesiredMember>,
    is_ready: impl Fn(NodeId) -> bool,
) -> bool {
    match member.status {
        DesiredStatus::Active => false,
        DesiredStatus::Retired { successor: None } => true,
        DesiredStatus::Retired {
            successor: Some(successor),
        } => is_ready(successor) || desired.get(&successor).is_none_or(DesiredMember::is_retired),
    }
}

impl MembershipState {
    /// Returns the next step, if one is needed and possible.
    pub(super) fn next_step(&self) -> Option<MembershipStep> {
        if self.joint {
            return Some(MembershipStep::FinishJoint);
        }
        let outdated: BTreeMap<NodeId, NodeAddresses> = self
            .desired
            .iter()
            .filter(|(node, member)| !member.is_retired() && self.nodes.get(node) != Some(&member.addresses))
            .map(|(node, member)| (*node, member.addresses.clone()))
            .collect();
        if !outdated.is_empty() {
            return Some(MembershipStep::UpsertNodes(outdated));
        }
        if let Some(voters) = self.next_voters() {
            return Some(MembershipStep::SetVoters(voters));
        }
        let removed = self
            .removable_members()
            .filter(|node| !self.voters.contains(node));
        let removed: BTreeSet<NodeId> = removed.collect();
        (!removed.is_empty()).then_some(MembershipStep::RemoveNodes(removed))
    }

    /// Returns the members that can be removed now.
    fn removable_members(&self) -> impl Iterator<Item = NodeId> {
        let due = |member| is_ready_to_leave(member, &self.desired, |node| self.ready.contains(&node));
        let leaving = self
            .desired
            .iter()
            .filter(move |(node, member)| self.nodes.contains_key(node) && due(member));
        leaving
            .map(|(node, _)| *node)
            .filter(|node| !self.owners.contains(node))
    }

    /// Returns the next set of voters. A majority of that set must be ready.
    ///
    /// The set includes all pending changes if possible. Otherwise it includes only the first addition or removal that
    /// keeps a majority ready.
    fn next_voters(&self) -> Option<BTreeSet<NodeId>> {
        let leaving: BTreeSet<NodeId> = self
            .removable_members()
            .filter(|node| self.voters.contains(node))
            .collect();
        // A replacement becomes a voter only when the voter that it replaces leaves.
        let waits = |node: &NodeId| {
            self.voters.iter().any(|voter| {
                let member = self.desired.get(voter).map(|member| member.status);
                member
                    == Some(DesiredStatus::Retired {
                        successor: Some(*node),
                    })
                    && !leaving.contains(voter)
            })
        };
        let joining: BTreeSet<NodeId> = self
            .desired
            .iter()
            .filter(|(node, member)| {
                !member.is_retired()
                    && !self.voters.contains(node)
                    && self.ready.contains(node)
                    && !waits(node)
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

    fn node_set(nodes: &[u64]) -> BTreeSet<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    fn node_addresses(node: u64) -> NodeAddresses {
        NodeAddresses {
            peer: format!("node{node}:1"),
            ..NodeAddresses::default()
        }
    }

    fn desired_member(node: u64, status: DesiredStatus) -> (NodeId, DesiredMember) {
        let member = DesiredMember {
            addresses: node_addresses(node),
            status,
            changed: LogIndex(1),
        };
        (NodeId(node), member)
    }

    /// Returns a cluster with three ready voters, 1 to 3, and the given requested changes.
    fn three_voters(desired: &[(u64, DesiredStatus)]) -> MembershipState {
        MembershipState {
            nodes: [1, 2, 3].map(|node| (NodeId(node), node_addresses(node))).into(),
            voters: node_set(&[1, 2, 3]),
            joint: false,
            ready: node_set(&[1, 2, 3]),
            owners: node_set(&[1, 2, 3]),
            desired: desired
                .iter()
                .map(|(node, status)| desired_member(*node, *status))
                .collect(),
        }
    }

    const RETIRED: DesiredStatus = DesiredStatus::Retired { successor: None };

    #[test]
    fn learner_is_promoted_after_catching_up() {
        let mut members = three_voters(&[(4, DesiredStatus::Active)]);
        assert_eq!(
            members.next_step(),
            Some(MembershipStep::UpsertNodes(
                [(NodeId(4), node_addresses(4))].into()
            ))
        );

        members.nodes.insert(NodeId(4), node_addresses(4));
        assert_eq!(members.next_step(), None);

        members.ready.insert(NodeId(4));
        assert_eq!(
            members.next_step(),
            Some(MembershipStep::SetVoters(node_set(&[1, 2, 3, 4])))
        );
        members.voters.insert(NodeId(4));
        assert_eq!(members.next_step(), None);
    }

    #[test]
    fn removal_waits_for_shards_and_majority() {
        let mut members = three_voters(&[(3, RETIRED)]);
        assert_eq!(members.next_step(), None);

        members.owners.remove(&NodeId(3));
        assert_eq!(
            members.next_step(),
            Some(MembershipStep::SetVoters(node_set(&[1, 2])))
        );

        members.ready.remove(&NodeId(2));
        assert_eq!(members.next_step(), None, "node 1 alone would be no majority");
    }

    #[test]
    fn successor_replaces_voter_in_one_step() {
        let replaced = DesiredStatus::Retired {
            successor: Some(NodeId(4)),
        };
        let mut members = three_voters(&[(2, replaced), (4, DesiredStatus::Active)]);
        members.nodes.insert(NodeId(4), node_addresses(4));
        members.ready = node_set(&[1, 3]);
        members.owners = node_set(&[1, 3]);
        assert_eq!(members.next_step(), None, "node 4 has to catch up");

        members.ready.insert(NodeId(4));
        members.owners.insert(NodeId(2));
        assert_eq!(members.next_step(), None, "node 2 still owns shards");

        members.owners.remove(&NodeId(2));
        assert_eq!(
            members.next_step(),
            Some(MembershipStep::SetVoters(node_set(&[1, 3, 4])))
        );
    }

    #[test]
    fn does_not_wait_for_removed_successor() {
        let replaced = DesiredStatus::Retired {
            successor: Some(NodeId(4)),
        };
        let mut members = three_voters(&[(2, replaced), (4, RETIRED)]);
        members.nodes.insert(NodeId(4), node_addresses(4));
        members.owners = node_set(&[1, 3]);

        assert_eq!(
            members.next_step(),
            Some(MembershipStep::SetVoters(node_set(&[1, 3])))
        );
        members.voters.remove(&NodeId(2));
        members.nodes.remove(&NodeId(2));
        assert_eq!(
            members.next_step(),
            Some(MembershipStep::RemoveNodes(node_set(&[4])))
        );
    }

    #[test]
    fn joint_change_finishes_before_address_update() {
        let mut members = three_voters(&[(3, DesiredStatus::Active)]);
        members.nodes.insert(NodeId(3), node_addresses(9));
        assert_eq!(
            members.next_step(),
            Some(MembershipStep::UpsertNodes(
                [(NodeId(3), node_addresses(3))].into()
            ))
        );

        members.joint = true;
        assert_eq!(members.next_step(), Some(MembershipStep::FinishJoint));
    }
}
