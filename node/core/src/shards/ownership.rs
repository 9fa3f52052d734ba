//! Tracks which shards this node owns, according to its local state. The logic is pure: the delivery loop passes in
//! rows of the shard assignment and acts on the resulting changes.

use std::collections::BTreeMap;

use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::shard::{Ownership, ShardId};

/// How the ownership of a shard changed for this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnershipChange {
    /// This node has become the shard's owner, or has become its owner again under a new epoch.
    Gained,
    /// This node must release the shard. It finishes the attempts in flight first.
    Leaving,
    /// Another node owns the shard.
    Lost,
    /// Nothing changed.
    Unchanged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct HeldShard {
    epoch: Epoch,
    leaving: bool,
}

/// The shards of one node.
#[derive(Debug)]
pub(crate) struct NodeShards {
    node: NodeId,
    held: BTreeMap<ShardId, HeldShard>,
}

impl NodeShards {
    pub(crate) fn new(node: NodeId) -> Self {
        Self {
            node,
            held: BTreeMap::new(),
        }
    }

    /// Notes the current owner of a shard, and returns what changed for this node.
    pub(crate) fn observe_owner(&mut self, shard: ShardId, ownership: Option<Ownership>) -> OwnershipChange {
        let Some(ownership) = ownership.filter(|ownership| ownership.owner == self.node) else {
            return match self.held.remove(&shard) {
                Some(_) => OwnershipChange::Lost,
                None => OwnershipChange::Unchanged,
            };
        };
        let now = HeldShard {
            epoch: ownership.epoch,
            leaving: ownership.moving_to.is_some(),
        };
        match self.held.insert(shard, now) {
            Some(before) if before == now => OwnershipChange::Unchanged,
            _ if now.leaving => OwnershipChange::Leaving,
            _ => OwnershipChange::Gained,
        }
    }

    /// Forgets a shard, so that the next `observe` treats it as newly assigned.
    pub(crate) fn remove(&mut self, shard: ShardId) {
        self.held.remove(&shard);
    }

    /// All shards that this node owns, including those that it must release.
    pub(crate) fn owned_shards(&self) -> impl Iterator<Item = ShardId> + '_ {
        self.held.keys().copied()
    }

    /// Whether this node delivers for a shard.
    pub(crate) fn is_delivering(&self, shard: ShardId) -> bool {
        self.held.get(&shard).is_some_and(|held| !held.leaving)
    }

    /// The shards to release, with their epochs.
    pub(crate) fn shards_to_release(&self) -> impl Iterator<Item = (ShardId, Epoch)> + '_ {
        self.held
            .iter()
            .filter(|(_, held)| held.leaving)
            .map(|(shard, held)| (*shard, held.epoch))
    }

    /// Whether this node must release a shard.
    pub(crate) fn must_release(&self, shard: ShardId) -> bool {
        self.held.get(&shard).is_some_and(|held| held.leaving)
    }

    /// Whether this node owns no shard.
    pub(crate) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// The number of shards that this node delivers for.
    pub(crate) fn delivering_count(&self) -> usize {
        self.held.values().filter(|held| !held.leaving).count()
    }

    /// Returns the next shard after `shard` that this node delivers for, wrapping around at the end.
    pub(crate) fn next_delivering_after(&self, shard: Option<ShardId>) -> Option<ShardId> {
        let delivers = |(shard, held): (&ShardId, &HeldShard)| (!held.leaving).then_some(*shard);
        let above = self
            .held
            .range(shard.unwrap_or_default()..)
            .filter(|(other, _)| Some(**other) != shard)
            .find_map(delivers);
        above.or_else(|| self.held.iter().find_map(delivers))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THIS_NODE: NodeId = NodeId(1);

    fn shard(number: u16) -> ShardId {
        ShardId::new(number).unwrap()
    }

    fn owned_by(owner: u64, epoch: u64, moving_to: Option<u64>) -> Option<Ownership> {
        Some(Ownership {
            owner: NodeId(owner),
            epoch: Epoch(epoch),
            moving_to: moving_to.map(NodeId),
        })
    }

    #[test]
    fn tracks_gained_leaving_and_lost_shard() {
        let mut node_shards = NodeShards::new(THIS_NODE);
        let steps = [
            (None, OwnershipChange::Unchanged),
            (owned_by(2, 1, None), OwnershipChange::Unchanged),
            (owned_by(1, 2, None), OwnershipChange::Gained),
            (owned_by(1, 2, None), OwnershipChange::Unchanged),
            (owned_by(1, 2, Some(2)), OwnershipChange::Leaving),
            (owned_by(1, 2, Some(3)), OwnershipChange::Unchanged),
            (owned_by(3, 3, None), OwnershipChange::Lost),
            (owned_by(1, 4, None), OwnershipChange::Gained),
            // The shard moved to another node and back between two observations.
            (owned_by(1, 6, None), OwnershipChange::Gained),
        ];
        for (row, (ownership, expected)) in steps.into_iter().enumerate() {
            assert_eq!(
                node_shards.observe_owner(shard(7), ownership),
                expected,
                "row {row}"
            );
        }
        assert!(node_shards.is_delivering(shard(7)));
    }

    #[test]
    fn leaving_shard_stops_delivering() {
        let mut node_shards = NodeShards::new(THIS_NODE);
        node_shards.observe_owner(shard(1), owned_by(1, 5, Some(2)));
        node_shards.observe_owner(shard(2), owned_by(1, 6, None));

        assert_eq!(
            node_shards.shards_to_release().collect::<Vec<_>>(),
            [(shard(1), Epoch(5))]
        );
        assert!(!node_shards.is_delivering(shard(1)));
        assert_eq!(node_shards.delivering_count(), 1);
    }

    #[test]
    fn next_after_wraps_around() {
        let mut node_shards = NodeShards::new(THIS_NODE);
        for number in [0, 3, 9] {
            node_shards.observe_owner(shard(number), owned_by(1, 1, None));
        }

        let mut at = None;
        let mut visited = Vec::new();
        for _ in 0..4 {
            at = node_shards.next_delivering_after(at);
            visited.extend(at);
        }

        assert_eq!(visited, [shard(0), shard(3), shard(9), shard(0)]);
    }
}
