//! `AssignShards` assigns shards to nodes, or asks their owners to release them. Each move names the shard's expected
//! epoch, so a repeated command has no effect.

use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::response::Response;
use pushrail_model::shard::{Ownership, ShardId};

use crate::codec::wire::{choice, message};
use crate::context::ApplyContext;
use crate::keys::{AssignmentKey, RestoreOriginKey};
use crate::store::StoreError;
use crate::tables;

/// Assigns shards to nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignShards {
    /// The moves, at most one per shard.
    pub moves: Vec<ShardMove>,
}

/// How a shard moves to its new owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveKind {
    /// The shard moves immediately, because it has no owner or the owner's lease has expired.
    Give,
    /// The shard moves in two steps. The current owner is asked to finish its attempts, and then releases the shard.
    Ask,
}

/// The move of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardMove {
    /// The shard.
    pub shard: ShardId,
    /// The shard's expected epoch, or 0 if it never had an owner. The move has no effect if the epoch differs.
    pub from_epoch: Epoch,
    /// The new owner.
    pub to: NodeId,
    /// How the shard moves.
    pub kind: MoveKind,
}

message!(AssignShards = AssignShards { moves });
choice!(MoveKind = MoveKind { Give, Ask });
message!(
    ShardMove = ShardMove {
        shard,
        from_epoch,
        to,
        kind: how
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AssignShards,
) -> Result<Response, StoreError> {
    if tables::exists(context.txn, &RestoreOriginKey {})? {
        return Ok(Response::Shards(0));
    }
    let mut changed = 0;
    for shard_move in &command.moves {
        let current = tables::get(
            context.txn,
            &AssignmentKey {
                shard: shard_move.shard,
            },
        )?;
        if let Some(next) = ownership_after_move(current, *shard_move) {
            context.put_shard_ownership(shard_move.shard, &next);
            changed += 1;
        }
    }
    Ok(Response::Shards(changed))
}

/// Returns the assignment after the move, or `None` if the move has no effect.
fn ownership_after_move(current: Option<Ownership>, shard_move: ShardMove) -> Option<Ownership> {
    let epoch = current.map_or(Epoch(0), |ownership| ownership.epoch);
    if epoch != shard_move.from_epoch {
        return None;
    }
    match shard_move.kind {
        MoveKind::Give => Some(Ownership {
            owner: shard_move.to,
            epoch: Epoch(epoch.0 + 1),
            moving_to: None,
        }),
        MoveKind::Ask => current
            .filter(|ownership| {
                ownership.owner != shard_move.to && ownership.moving_to != Some(shard_move.to)
            })
            .map(|ownership| Ownership {
                moving_to: Some(shard_move.to),
                ..ownership
            }),
    }
}
