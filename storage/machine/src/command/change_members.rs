//! `ChangeMembers` requests that nodes join, change their addresses or leave. The node that received the API call has
//! already validated the change against the state at the log index `seen`. The handler enforces that a removed node
//! never rejoins.

use std::collections::BTreeMap;

use pushrail_model::change::{Action, Actor, ChangeDetails, ObjectState};
use pushrail_model::ids::{LogIndex, NodeId, TenantId};
use pushrail_model::member::{DesiredMember, DesiredStatus, NodeAddresses};
use pushrail_model::response::{Rejection, Response};

use crate::changes;
use crate::codec::wire::{WireField, message, require_oneof};
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::keys::MemberKey;
use crate::query::members;
use crate::store::StoreError;
use crate::tables;

/// Changes the requested membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeMembers {
    /// The requested change.
    pub change: MemberChange,
    /// The log index of the state that the change was validated against. The command is rejected if the membership has
    /// changed since that index.
    pub seen: LogIndex,
    /// The caller.
    pub actor: Option<Actor>,
}

/// A membership change. Repeating a change has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// A node joins.
    Add {
        /// The new node. It must never have been removed.
        node: NodeId,
        /// The node's addresses.
        addresses: NodeAddresses,
    },
    /// A member's addresses change.
    Move {
        /// The member.
        node: NodeId,
        /// The new addresses.
        addresses: NodeAddresses,
    },
    /// A member leaves permanently.
    Remove {
        /// The member.
        node: NodeId,
    },
    /// A node joins, and once the new node is ready, an existing member leaves permanently.
    Replace {
        /// The member that leaves.
        node: NodeId,
        /// The node that replaces the leaving member. The successor may already be a member.
        successor: NodeId,
        /// The successor's addresses.
        addresses: NodeAddresses,
    },
}

message!(ChangeMembers = ChangeMembers { change, seen, actor });

impl WireField<Option<proto::change_members::Change>> for MemberChange {
    fn to_field(&self) -> Option<proto::change_members::Change> {
        use proto::change_members::Change;
        Some(match self {
            Self::Add { node, addresses } => Change::Add(member_to_proto(*node, addresses)),
            Self::Move { node, addresses } => Change::Move(member_to_proto(*node, addresses)),
            Self::Remove { node } => Change::Remove(node.0),
            Self::Replace {
                node,
                successor,
                addresses,
            } => Change::Replace(proto::ReplaceMember {
                node: node.0,
                successor: Some(member_to_proto(*successor, addresses)),
            }),
        })
    }

    fn from_field(
        found: Option<proto::change_members::Change>,
        name: &'static str,
    ) -> Result<Self, DecodeError> {
        use proto::change_members::Change;
        Ok(match require_oneof(found, name)? {
            Change::Add(added) => {
                let (node, addresses) = member_from_proto(added)?;
                Self::Add { node, addresses }
            }
            Change::Move(moved) => {
                let (node, addresses) = member_from_proto(moved)?;
                Self::Move { node, addresses }
            }
            Change::Remove(node) => Self::Remove { node: NodeId(node) },
            Change::Replace(replaced) => {
                let missing = DecodeError::Missing { field: "successor" };
                let (successor, addresses) = member_from_proto(replaced.successor.ok_or(missing)?)?;
                Self::Replace {
                    node: NodeId(replaced.node),
                    successor,
                    addresses,
                }
            }
        })
    }
}

fn member_to_proto(node: NodeId, addresses: &NodeAddresses) -> proto::MemberAt {
    proto::MemberAt {
        node: node.0,
        addresses: addresses.to_field(),
    }
}

fn member_from_proto(message: proto::MemberAt) -> Result<(NodeId, NodeAddresses), DecodeError> {
    let addresses = WireField::from_field(message.addresses, "a member's addresses")?;
    Ok((NodeId(message.node), addresses))
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ChangeMembers,
) -> Result<Response, StoreError> {
    let current = members::desired_members(context.txn)?;
    let desired_rows = member_rows_for_change(&command.change, &current);
    let is_retired = |node: &NodeId| current.get(node).is_some_and(DesiredMember::is_retired);
    if let Some((node, _, _)) = desired_rows
        .iter()
        .find(|(node, desired, _)| is_retired(node) && !desired.is_retired())
    {
        return Ok(Response::Rejected(Rejection::RemovedSince {
            kind: "node".to_owned(),
            id: node.to_string(),
        }));
    }
    let new: Vec<(NodeId, DesiredMember, Action)> = desired_rows
        .into_iter()
        .filter(|(node, desired, _)| {
            let known = current.get(node);
            known.is_none_or(|known| (&known.addresses, known.status) != (&desired.addresses, desired.status))
        })
        .collect();
    if new.is_empty() {
        return Ok(Response::Done);
    }
    let last = current
        .values()
        .map(|desired| desired.changed)
        .max()
        .unwrap_or_default();
    if last > command.seen {
        return Ok(Response::Rejected(Rejection::VersionMoved { current: last.0 }));
    }
    for (node, desired, action) in new {
        let object = |addresses: &NodeAddresses| ObjectState::Member {
            addresses: addresses.clone(),
        };
        let details = ChangeDetails {
            before: current.get(&node).map(|known| object(&known.addresses)),
            after: (!desired.is_retired()).then(|| object(&desired.addresses)),
            ..ChangeDetails::new(&TenantId::cluster_scope(), &node.to_string(), action)
        };
        let changed = context.index;
        tables::put(
            context.txn,
            &MemberKey { node },
            &DesiredMember { changed, ..desired },
        );
        changes::record_change(context, command.actor.as_ref(), "", details);
    }
    Ok(Response::Done)
}

/// Returns the member rows that `change` would write, each with its action for the change log.
fn member_rows_for_change(
    change: &MemberChange,
    current: &BTreeMap<NodeId, DesiredMember>,
) -> Vec<(NodeId, DesiredMember, Action)> {
    let stays = |node: NodeId, addresses: &NodeAddresses, action| {
        let desired = DesiredMember {
            addresses: addresses.clone(),
            status: DesiredStatus::Active,
            changed: LogIndex(0),
        };
        (node, desired, action)
    };
    let leaves = |node: NodeId, successor| {
        let known = current.get(&node);
        let desired = DesiredMember {
            addresses: known.map(|known| known.addresses.clone()).unwrap_or_default(),
            status: DesiredStatus::Retired { successor },
            changed: LogIndex(0),
        };
        (node, desired, Action::MemberRemoved)
    };
    match change {
        MemberChange::Add { node, addresses } => vec![stays(*node, addresses, Action::MemberAdded)],
        MemberChange::Move { node, addresses } => vec![stays(*node, addresses, Action::MemberMoved)],
        MemberChange::Remove { node } => vec![leaves(*node, None)],
        MemberChange::Replace {
            node,
            successor,
            addresses,
        } => vec![
            stays(*successor, addresses, Action::MemberAdded),
            leaves(*node, Some(*successor)),
        ],
    }
}
