//! `AssignShards`: the leader gives shards out, or asks their owners to let them go. Each move names the epoch that
//! it starts from, so a second copy of the command finds nothing to do.

use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::response::Response;
use pushrail_model::shard::{Ownership, ShardId};

use crate::codec::wire::{choice, message};
use crate::context::Context;
use crate::keys::{AssignmentKey, RestoredKey};
use crate::store::StoreError;
use crate::tables;

/// Gives shards out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignShards {
    /// At most one for each shard.
    pub moves: Vec<ShardMove>,
}

/// In which way a shard moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveKind {
    /// At once: it has no owner, or its owner's lease is over.
    Give,
    /// In two steps: the owner finishes what is in flight and releases it.
    Ask,
}

/// What is to happen to one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardMove {
    /// Which.
    pub shard: ShardId,
    /// The epoch that this move starts from, 0 where the shard never had an owner: another one, and nothing happens.
    pub from_epoch: Epoch,
    /// To whom.
    pub to: NodeId,
    /// In which way.
    pub how: MoveKind,
}

message!(AssignShards = AssignShards { moves });
choice!(MoveKind = MoveKind { Give, Ask });
message!(
    ShardMove = ShardMove {
        shard,
        from_epoch,
        to,
        how
    }
);

pub(super) fn handle(context: &mut Context<'_, '_>, command: &AssignShards) -> Result<Response, StoreError> {
    if tables::exists(context.txn, &RestoredKey {})? {
        return Ok(Response::Shards(0));
    }
    let mut changed = 0;
    for wish in &command.moves {
        let present = tables::get(context.txn, &AssignmentKey { shard: wish.shard })?;
        if let Some(next) = moved(present, *wish) {
            context.put_ownership(wish.shard, &next);
            changed += 1;
        }
    }
    Ok(Response::Shards(changed))
}

/// The ownership after the move, where it changes anything.
fn moved(present: Option<Ownership>, wish: ShardMove) -> Option<Ownership> {
    let epoch = present.map_or(Epoch(0), |ownership| ownership.epoch);
    if epoch != wish.from_epoch {
        return None;
    }
    match wish.how {
        MoveKind::Give => Some(Ownership {
            owner: wish.to,
            epoch: Epoch(epoch.0 + 1),
            moving_to: None,
        }),
        MoveKind::Ask => present
            .filter(|ownership| ownership.owner != wish.to && ownership.moving_to != Some(wish.to))
            .map(|ownership| Ownership {
                moving_to: Some(wish.to),
                ..ownership
            }),
    }
}
