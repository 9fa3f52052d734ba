//! `ReleaseShards` hands shards to their next owners, once the current owner has finished its attempts.

use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::response::Response;
use pushrail_model::shard::{Ownership, ShardId};

use crate::codec::wire::{WireField, message};
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::keys::AssignmentKey;
use crate::store::StoreError;
use crate::tables;

/// Releases shards that their owner was asked to hand over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseShards {
    /// The current owner.
    pub node: NodeId,
    /// The shards, each with the epoch under which the node owns it.
    pub shards: Vec<(ShardId, Epoch)>,
}

message!(ReleaseShards = ReleaseShards { node, shards });

impl WireField<proto::HeldShard> for (ShardId, Epoch) {
    fn to_field(&self) -> proto::HeldShard {
        let (shard, epoch) = self;
        proto::HeldShard {
            shard: shard.to_field(),
            epoch: epoch.to_field(),
        }
    }

    fn from_field(found: proto::HeldShard, name: &'static str) -> Result<Self, DecodeError> {
        Ok((WireField::from_field(found.shard, name)?, Epoch(found.epoch)))
    }
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ReleaseShards,
) -> Result<Response, StoreError> {
    let mut changed = 0;
    for &(shard, epoch) in &command.shards {
        let Some(current) = tables::get(context.txn, &AssignmentKey { shard })? else {
            continue;
        };
        let Some(to) = current.moving_to else {
            continue;
        };
        if current.owner == command.node && current.epoch == epoch {
            let next = Ownership {
                owner: to,
                epoch: Epoch(epoch.0 + 1),
                moving_to: None,
            };
            context.put_shard_ownership(shard, &next);
            changed += 1;
        }
    }
    Ok(Response::Shards(changed))
}
