//! Changes the members of a running cluster. A request is validated against the leader's view of the members and then
//! proposed. A background task on the leader, the steward, then carries out the change.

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
use crate::operations::Operations;
use crate::operations::error::{ApiError, FieldError};
use crate::operations::settings::ANSWER_WITHIN;

/// The maximum number of tries to validate and propose a membership change. Another try is needed when a concurrent
/// change interferes.
const ROUNDS: usize = 3;

/// Changes the cluster's members. Returns the consistency token of a state that includes the change.
pub(super) async fn change(
    operations: &Operations,
    change: MemberChange,
    actor: Actor,
) -> Result<String, ApiError> {
    let deadline = Instant::now() + ANSWER_WITHIN;
    for _ in 0..ROUNDS {
        let looked = operations.query_by(Freshness::Linearizable, deadline, |view| {
            Ok((query::members::desired_members(view)?, query::format(view)?))
        });
        let answered = looked.await?;
        let (wishes, format) = answered.value;
        let members = Members {
            present: operations.replica().cluster_status().await?.members,
            wishes,
        };
        if members.has(&change) {
            return Ok(answered.token.to_string());
        }
        let command = ChangeMembers {
            change: change.clone(),
            seen: answered.token.index,
            actor: Some(actor.clone()),
        };
        members.check(&change)?;
        if let Some((node, addresses)) = newcomer(&change) {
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
            return Err(ApiError::unexpected(&proposed.response));
        }
    }
    Err(ApiError::NotAccepted {
        why: "the membership kept changing during the request".to_owned(),
    })
}

/// Returns the node whose addresses must be checked.
fn newcomer(change: &MemberChange) -> Option<(NodeId, &NodeAddresses)> {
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
    operations: &Operations,
    node: NodeId,
    addresses: &NodeAddresses,
    format: u32,
) -> Result<(), ApiError> {
    let one = BTreeMap::from([(node, addresses.clone())]);
    let (fits, mut unfit) = tokio::join!(
        operations.replica().check_can_join(node, &addresses.peer, format),
        address_check::wrong_addresses(&one)
    );
    unfit.extend(fits.err());
    if unfit.is_empty() {
        Ok(())
    } else {
        Err(ApiError::MemberUnfit(unfit))
    }
}

/// The current members as the leader sees them, and the membership changes that have been requested.
struct Members {
    present: Vec<MemberStatus>,
    wishes: BTreeMap<NodeId, DesiredMember>,
}

impl Members {
    fn is_retired(&self, node: NodeId) -> bool {
        self.wishes.get(&node).is_some_and(DesiredMember::is_retired)
    }

    /// Returns the current member that `successor` is replacing, if there is one.
    fn replaced_by(&self, successor: NodeId) -> Option<NodeId> {
        let replaced = Some(DesiredStatus::Retired {
            successor: Some(successor),
        });
        let mut present = self.present.iter().map(|member| member.node);
        present.find(|node| self.wishes.get(node).map(|wish| wish.status) == replaced)
    }

    /// Returns all members that stay or join, with their addresses.
    fn staying(&self) -> BTreeMap<NodeId, NodeAddresses> {
        let present = self.present.iter();
        let mut staying: BTreeMap<NodeId, NodeAddresses> = present
            .map(|member| (member.node, member.addresses.clone()))
            .collect();
        let wished = self.wishes.iter();
        staying.extend(wished.map(|(node, wish)| (*node, wish.addresses.clone())));
        staying.retain(|node, _| !self.is_retired(*node));
        staying
    }

    /// Whether this change has already been requested, so that there is nothing to do.
    fn has(&self, change: &MemberChange) -> bool {
        let staying = self.staying();
        let stays = |node: &NodeId, addresses: &NodeAddresses| staying.get(node) == Some(addresses);
        let left = |node: &NodeId, waits_for| {
            let standing = self.wishes.get(node).map(|wish| wish.status);
            standing == Some(DesiredStatus::Retired { successor: waits_for })
        };
        match change {
            MemberChange::Add { node, addresses } | MemberChange::Move { node, addresses } => {
                stays(node, addresses)
            }
            MemberChange::Remove { node } => left(node, None),
            MemberChange::Replace {
                node,
                successor,
                addresses,
            } => stays(successor, addresses) && left(node, Some(*successor)),
        }
    }

    /// Checks whether the change is possible.
    fn check(&self, change: &MemberChange) -> Result<(), ApiError> {
        let mut staying = self.staying();
        let known = |node: &NodeId| staying.contains_key(node) || self.is_retired(*node);
        match change {
            MemberChange::Add { node, addresses } => {
                self.check_joining("member", *node, addresses, &staying)?;
                staying.insert(*node, addresses.clone());
            }
            MemberChange::Move { node, addresses } => {
                if !staying.contains_key(node) {
                    return Err(ApiError::invalid("member.node", self.no_member(*node)));
                }
                check_unique_addresses("member", *node, addresses, &staying)?;
                // Skip the majority check. No member leaves, and the member with the new addresses is checked
                // separately.
                return Ok(());
            }
            MemberChange::Remove { node } => {
                if !known(node) {
                    return Err(ApiError::invalid("node", self.no_member(*node)));
                }
                if let Some(replaced) = self.replaced_by(*node) {
                    // Reject the removal of a node that is replacing another member. The replaced member would still
                    // leave, with no node to take its place.
                    let why = format!(
                        "node {node} is replacing node {replaced}: first replace node {replaced} with another \
                         node, or remove node {replaced}"
                    );
                    return Err(ApiError::invalid("node", why));
                }
                staying.remove(node);
            }
            MemberChange::Replace {
                node,
                successor,
                addresses,
            } => {
                if !known(node) {
                    return Err(ApiError::invalid("node", self.no_member(*node)));
                }
                if node == successor {
                    let why =
                        format!("node {node} is the member being replaced: give the new node a different id");
                    return Err(ApiError::invalid("successor.node", why));
                }
                // Remove the replaced member first, because its successor may reuse its addresses.
                staying.remove(node);
                self.check_joining("successor", *successor, addresses, &staying)?;
                staying.insert(*successor, addresses.clone());
            }
        }
        if staying.len() > MEMBERS_MAX {
            let why = format!(
                "the cluster would have {} members, but the maximum is {MEMBERS_MAX}",
                staying.len()
            );
            return Err(ApiError::invalid("member", why));
        }
        if staying.is_empty() {
            return Err(ApiError::invalid("node", "the last member cannot be removed"));
        }
        let newcomer = newcomer(change).map(|(node, _)| node);
        self.check_majority(&staying, newcomer)
    }

    fn check_joining(
        &self,
        field: &str,
        node: NodeId,
        addresses: &NodeAddresses,
        staying: &BTreeMap<NodeId, NodeAddresses>,
    ) -> Result<(), ApiError> {
        if self.is_retired(node) {
            let why = format!(
                "node {node} was removed from this cluster, and its id cannot be reused: start the node \
                 with a new id and an empty data directory"
            );
            return Err(ApiError::invalid(&format!("{field}.node"), why));
        }
        if let Some(known) = staying.get(&node).filter(|known| *known != addresses) {
            let why = format!(
                "node {node} is already a member, at {},{},{}: use `pushrail cluster update` to change \
                 its addresses",
                known.peer, known.client, known.http
            );
            return Err(ApiError::invalid(&format!("{field}.node"), why));
        }
        check_unique_addresses(field, node, addresses, staying)
    }

    fn no_member(&self, node: NodeId) -> String {
        let members = self.staying();
        let members: Vec<String> = members.keys().map(ToString::to_string).collect();
        format!(
            "node {node} is not a member; the members are {}",
            members.join(", ")
        )
    }

    /// Checks that a majority of the remaining members is live. A joining node is checked separately.
    fn check_majority(
        &self,
        staying: &BTreeMap<NodeId, NodeAddresses>,
        newcomer: Option<NodeId>,
    ) -> Result<(), ApiError> {
        let silent = |member: &&MemberStatus| {
            // A new leader has not heard from every member yet. A member without a report counts as unresponsive only
            // once its lease has expired.
            let silent = member
                .report
                .as_ref()
                .map_or(member.lease_expired, |(_, ago)| *ago >= LEASE_DURATION);
            silent && Some(member.node) != newcomer
        };
        let silent: Vec<IneligibleMember> = self
            .present
            .iter()
            .filter(|member| staying.contains_key(&member.node))
            .filter(silent)
            .map(|member| IneligibleMember {
                node: member.node,
                address: member.addresses.peer.clone(),
                reason: "is not responding".to_owned(),
            })
            .collect();
        if staying.len() - silent.len() > staying.len() / 2 {
            Ok(())
        } else {
            Err(ApiError::QuorumAtRisk(silent))
        }
    }
}

/// Checks that no two members share an address.
fn check_unique_addresses(
    field: &str,
    node: NodeId,
    addresses: &NodeAddresses,
    staying: &BTreeMap<NodeId, NodeAddresses>,
) -> Result<(), ApiError> {
    let mut errors = Vec::new();
    for (name, address) in [
        ("peer", &addresses.peer),
        ("client", &addresses.client),
        ("http", &addresses.http),
    ] {
        let others = staying.iter().filter(|(other, _)| **other != node);
        let taken: BTreeSet<NodeId> = others
            .filter(|(_, known)| [&known.peer, &known.client, &known.http].contains(&address))
            .map(|(other, _)| *other)
            .collect();
        if let Some(other) = taken.first() {
            let why = format!("{address} is already used by node {other}");
            errors.push(FieldError::new(&format!("{field}.{name}"), why));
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
