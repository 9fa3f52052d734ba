//! Changes the members of a running cluster. A request is validated against the leader's view of the members and then
//! proposed. A background task on the leader, the reconciler, then carries out the change.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_machine::command::{ChangeMembers, Command, MemberChange};
use pushrail_machine::query;
use pushrail_model::change::Actor;
use pushrail_model::ids::NodeId;
use pushrail_model::member::{DesiredMember, DesiredStatus, NodeAddresses};
use pushrail_model::response::{Rejection, Response};
use pushrail_raft::config::LEASE_DURATION;
use pushrail_raft::error::IneligibleMember;
use pushrail_raft::state::view::Freshness;
use pushrail_raft::status::MemberStatus;
use tokio::time::Instant;

use crate::grpc::address_check;
use crate::grpc::cluster::MEMBERS_MAX;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, FieldError};
use crate::operations::settings::CALL_TIMEOUT;

/// The maximum number of tries to validate and propose a membership change. Another try is needed when a concurrent
/// change interferes.
const TRIES_MAX: usize = 3;

/// Changes the cluster's members. Returns the consistency token of a state that includes the change.
pub(super) async fn change_members(
    operations: &ApiOperations,
    change: MemberChange,
    actor: Actor,
) -> Result<String, ApiError> {
    let deadline = Instant::now() + CALL_TIMEOUT;
    for _ in 0..TRIES_MAX {
        let pending_query = operations.query_until(Freshness::Linearizable, deadline, |view| {
            Ok((query::members::desired_members(view)?, query::data_format(view)?))
        });
        let queried = pending_query.await?;
        let (desired, format) = queried.value;
        let members = MembershipView {
            current: operations.replica().cluster_status().await?.members,
            desired,
        };
        if members.is_already_requested(&change) {
            return Ok(queried.token.to_string());
        }
        let command = ChangeMembers {
            change: change.clone(),
            seen: queried.token.index,
            actor: Some(actor.clone()),
        };
        members.validate_change(&change)?;
        if let Some((node, addresses)) = node_to_probe(&change) {
            check_addresses(operations, node, addresses, format).await?;
        }
        let proposed = operations
            .propose(Command::ChangeMembers(command), deadline)
            .await?;
        if proposed.response == Response::Done {
            return Ok(proposed.token.to_string());
        }
        if !matches!(
            proposed.response,
            Response::Rejected(Rejection::VersionMoved { .. })
        ) {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        }
    }
    Err(ApiError::NotAccepted {
        reason: "the membership kept changing during the request".to_owned(),
    })
}

/// Returns the node whose addresses must be checked.
fn node_to_probe(change: &MemberChange) -> Option<(NodeId, &NodeAddresses)> {
    match change {
        MemberChange::Add { node, addresses } | MemberChange::Move { node, addresses } => {
            Some((*node, addresses))
        }
        MemberChange::Replace {
            successor, addresses, ..
        } => Some((*successor, addresses)),
        MemberChange::Remove { .. } => None,
    }
}

/// Checks that a node responds at all its addresses.
async fn check_addresses(
    operations: &ApiOperations,
    node: NodeId,
    addresses: &NodeAddresses,
    format: u32,
) -> Result<(), ApiError> {
    let single_member = BTreeMap::from([(node, addresses.clone())]);
    let (fits, mut failures) = tokio::join!(
        operations.replica().check_can_join(node, &addresses.peer, format),
        address_check::find_wrong_addresses(&single_member)
    );
    failures.extend(fits.err());
    if failures.is_empty() {
        Ok(())
    } else {
        Err(ApiError::MemberIneligible(failures))
    }
}

/// The current members as the leader sees them, and the membership changes that have been requested.
struct MembershipView {
    current: Vec<MemberStatus>,
    desired: BTreeMap<NodeId, DesiredMember>,
}

impl MembershipView {
    fn is_retired(&self, node: NodeId) -> bool {
        self.desired.get(&node).is_some_and(DesiredMember::is_retired)
    }

    /// Returns the current member that `successor` is replacing, if there is one.
    fn member_replaced_by(&self, successor: NodeId) -> Option<NodeId> {
        let replaced = Some(DesiredStatus::Retired {
            successor: Some(successor),
        });
        let mut current = self.current.iter().map(|member| member.node);
        current.find(|node| self.desired.get(node).map(|desired_member| desired_member.status) == replaced)
    }

    /// Returns all members that stay or join, with their addresses.
    fn target_members(&self) -> BTreeMap<NodeId, NodeAddresses> {
        let current = self.current.iter();
        let mut target: BTreeMap<NodeId, NodeAddresses> = current
            .map(|member| (member.node, member.addresses.clone()))
            .collect();
        let desired_members = self.desired.iter();
        target
            .extend(desired_members.map(|(node, desired_member)| (*node, desired_member.addresses.clone())));
        target.retain(|node, _| !self.is_retired(*node));
        target
    }

    /// Whether this change has already been requested, so that there is nothing to do.
    fn is_already_requested(&self, change: &MemberChange) -> bool {
        let target = self.target_members();
        let stays = |node: &NodeId, addresses: &NodeAddresses| target.get(node) == Some(addresses);
        let has_left = |node: &NodeId, waits_for| {
            let status = self.desired.get(node).map(|desired_member| desired_member.status);
            status == Some(DesiredStatus::Retired { successor: waits_for })
        };
        match change {
            MemberChange::Add { node, addresses } | MemberChange::Move { node, addresses } => {
                stays(node, addresses)
            }
            MemberChange::Remove { node } => has_left(node, None),
            MemberChange::Replace {
                node,
                successor,
                addresses,
            } => stays(successor, addresses) && has_left(node, Some(*successor)),
        }
    }

    /// Checks whether the change is possible.
    fn validate_change(&self, change: &MemberChange) -> Result<(), ApiError> {
        let mut target = self.target_members();
        let known = |node: &NodeId| target.contains_key(node) || self.is_retired(*node);
        match change {
            MemberChange::Add { node, addresses } => {
                self.check_joining_member("member", *node, addresses, &target)?;
                target.insert(*node, addresses.clone());
            }
            MemberChange::Move { node, addresses } => {
                if !target.contains_key(node) {
                    return Err(ApiError::invalid("member.node", self.not_member_message(*node)));
                }
                check_unique_addresses("member", *node, addresses, &target)?;
                // Skip the majority check. No member leaves, and the member with the new addresses is checked
                // separately.
                return Ok(());
            }
            MemberChange::Remove { node } => {
                if !known(node) {
                    return Err(ApiError::invalid("node", self.not_member_message(*node)));
                }
                if let Some(replaced) = self.member_replaced_by(*node) {
                    // Reject the removal of a node that is replacing another member. The replaced member would still
                    // leave, with no node to take its place.
                    let reason = format!(
                        "node {node} is replacing node {replaced}: first replace node {replaced} with another \
                         node, or remove node {replaced}"
                    );
                    return Err(ApiError::invalid("node", reason));
                }
                target.remove(node);
            }
            MemberChange::Replace {
                node,
                successor,
                addresses,
            } => {
                if !known(node) {
                    return Err(ApiError::invalid("node", self.not_member_message(*node)));
                }
                if node == successor {
                    let reason =
                        format!("node {node} is the member being replaced: give the new node a different id");
                    return Err(ApiError::invalid("successor.node", reason));
                }
                // Remove the replaced member first, because its successor may reuse its addresses.
                target.remove(node);
                self.check_joining_member("successor", *successor, addresses, &target)?;
                target.insert(*successor, addresses.clone());
            }
        }
        if target.len() > MEMBERS_MAX {
            let reason = format!(
                "the cluster would have {} members, but the maximum is {MEMBERS_MAX}",
                target.len()
            );
            return Err(ApiError::invalid("member", reason));
        }
        if target.is_empty() {
            return Err(ApiError::invalid("node", "the last member cannot be removed"));
        }
        let newcomer = node_to_probe(change).map(|(node, _)| node);
        self.check_live_majority(&target, newcomer)
    }

    fn check_joining_member(
        &self,
        field: &str,
        node: NodeId,
        addresses: &NodeAddresses,
        target: &BTreeMap<NodeId, NodeAddresses>,
    ) -> Result<(), ApiError> {
        if self.is_retired(node) {
            let reason = format!(
                "node {node} was removed from this cluster, and its id cannot be reused: start the node \
                 with a new id and an empty data directory"
            );
            return Err(ApiError::invalid(&format!("{field}.node"), reason));
        }
        if let Some(known) = target.get(&node).filter(|known| *known != addresses) {
            let reason = format!(
                "node {node} is already a member, at {},{},{}: use `pushrail cluster update` to change \
                 its addresses",
                known.peer, known.client, known.http
            );
            return Err(ApiError::invalid(&format!("{field}.node"), reason));
        }
        check_unique_addresses(field, node, addresses, target)
    }

    fn not_member_message(&self, node: NodeId) -> String {
        let members = self.target_members();
        let members: Vec<String> = members.keys().map(ToString::to_string).collect();
        format!(
            "node {node} is not a member; the members are {}",
            members.join(", ")
        )
    }

    /// Checks that a majority of the remaining members is live. A joining node is checked separately.
    fn check_live_majority(
        &self,
        target: &BTreeMap<NodeId, NodeAddresses>,
        newcomer: Option<NodeId>,
    ) -> Result<(), ApiError> {
        let unresponsive = |member: &&MemberStatus| {
            // A new leader has not heard from every member yet. A member without a report counts as unresponsive only
            // once its lease has expired.
            let unresponsive = member
                .report
                .as_ref()
                .map_or(member.lease_expired, |(_, ago)| *ago >= LEASE_DURATION);
            unresponsive && Some(member.node) != newcomer
        };
        let unresponsive: Vec<IneligibleMember> = self
            .current
            .iter()
            .filter(|member| target.contains_key(&member.node))
            .filter(unresponsive)
            .map(|member| IneligibleMember {
                node: member.node,
                address: member.addresses.peer.clone(),
                reason: "is not responding".to_owned(),
            })
            .collect();
        if target.len() - unresponsive.len() > target.len() / 2 {
            Ok(())
        } else {
            Err(ApiError::QuorumAtRisk(unresponsive))
        }
    }
}

/// Checks that no two members share an address.
fn check_unique_addresses(
    field: &str,
    node: NodeId,
    addresses: &NodeAddresses,
    target: &BTreeMap<NodeId, NodeAddresses>,
) -> Result<(), ApiError> {
    let mut errors = Vec::new();
    for (name, address) in [
        ("peer", &addresses.peer),
        ("client", &addresses.client),
        ("http", &addresses.http),
    ] {
        let others = target.iter().filter(|(other, _)| **other != node);
        let taken: BTreeSet<NodeId> = others
            .filter(|(_, known)| [&known.peer, &known.client, &known.http].contains(&address))
            .map(|(other, _)| *other)
            .collect();
        if let Some(other) = taken.first() {
            let reason = format!("{address} is already used by node {other}");
            errors.push(FieldError::new(&format!("{field}.{name}"), reason));
        }
    }
    if errors.is_empty() {
        Ok(())
    } else {
        Err(ApiError::Invalid(errors))
    }
}

#[cfg(test)]
mod tests;
