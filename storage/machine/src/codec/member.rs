//! The encoding of the requested cluster membership.

use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_model::member::{DesiredMember, DesiredStatus, NodeAddresses};

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, WireMessage, message};

message!(NodeAddresses = NodeAddresses { peer, client, http });

impl WireMessage for DesiredMember {
    type Message = proto::MemberWish;

    fn to_wire(&self) -> proto::MemberWish {
        let successor = match self.status {
            DesiredStatus::Active => None,
            DesiredStatus::Retired { successor } => successor,
        };
        proto::MemberWish {
            addresses: self.addresses.to_field(),
            retired: self.is_retired(),
            successor: successor.map_or(0, |node| node.0),
            changed: self.changed.0,
        }
    }

    fn from_wire(message: proto::MemberWish) -> Result<Self, DecodeError> {
        let successor = Some(message.successor).filter(|node| *node != 0).map(NodeId);
        Ok(Self {
            addresses: WireField::from_field(message.addresses, "a member's addresses")?,
            status: if message.retired {
                DesiredStatus::Retired { successor }
            } else {
                DesiredStatus::Active
            },
            changed: LogIndex(message.changed),
        })
    }
}
