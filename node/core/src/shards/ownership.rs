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
    Same,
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
    pub(crate) fn observe(&mut self, shard: ShardId, ownership: Option<Ownership>) -> OwnershipChange {
        let Some(ownership) = ownership.filter(|ownership| ownership.owner == self.node) else {
            return match self.held.remove(&shard) {
                Some(_) => OwnershipChange::Lost,
                None => OwnershipChange::Same,
            };
        };
        let now = HeldShard {
            epoch: ownership.epoch,
            leaving: ownership.moving_to.is_some(),
        };
        match self.held.insert(shard, now) {
            Some(before) if before == now => OwnershipChange::Same,
            _ if now.leaving => OwnershipChange::Leaving,
            _ => OwnershipChange::Gained,
        }
    }

    /// Forgets a shard, so that the next `observe` treats it as newly assigned.
    pub(crate) fn forget(&mut self, shard: ShardId) {
        self.held.remove(&shard);
    }

    /// All shards that this node owns, including those that it must release.
    pub(crate) fn all(&self) -> impl Iterator<Item = ShardId> + '_ {
        self.held.keys().copied()
    }

    /// Whether this node delivers for a shard.
    pub(crate) fn delivers(&self, shard: ShardId) -> bool {
        self.held.get(&shard).is_some_and(|held| !held.leaving)
    }

    /// The shards to release, with their epochs.
    pub(crate) fn leaving(&self) -> impl Iterator<Item = (ShardId, Epoch)> + '_ {
        self.held
            .iter()
            .filter(|(_, held)| held.leaving)
            .map(|(shard, held)| (*shard, held.epoch))
    }

    /// Whether this node must release a shard.
    pub(crate) fn is_leaving(&self, shard: ShardId) -> bool {
        self.held.get(&shard).is_some_and(|held| held.leaving)
    }

    /// Whether this node owns no shard.
    pub(crate) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// The number of shards that this node delivers for.
    pub(crate) fn count(&self) -> usize {
        self.held.values().filter(|held| !held.leaving).count()
    }

    /// Returns the next shard after `shard` that this node delivers for, wrapping around at the end.
    pub(crate) fn next_after(&self, shard: Option<ShardId>) -> Option<ShardId> {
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

    const ME: NodeId = NodeId(1);

    fn shard(number: u16) -> ShardId {
        ShardId::new(number).unwrap()
    }

    fn owned(owner: u64, epoch: u64, moving_to: Option<u64>) -> Option<Ownership> {
        Some(Ownership {
            owner: NodeId(owner),
            epoch: Epoch(epoch),
            moving_to: moving_to.map(NodeId),
        })
    }

    #[test]
    fn a_shard_is_gained_asked_for_and_lost() {
        let mut holdings = NodeShards::new(ME);
        let steps = [
            (None, OwnershipChange::Same),
            (owned(2, 1, None), OwnershipChange::Same),
            (owned(1, 2, None), OwnershipChange::Gained),
            (owned(1, 2, None), OwnershipChange::Same),
            (owned(1, 2, Some(2)), OwnershipChange::Leaving),
            (owned(1, 2, Some(3)), OwnershipChange::Same),
            (owned(3, 3, None), OwnershipChange::Lost),
            (owned(1, 4, None), OwnershipChange::Gained),
            // The shard moved to another node and back between two observations.
            (owned(1, 6, None), OwnershipChange::Gained),
        ];
        for (row, (ownership, expected)) in steps.into_iter().enumerate() {
            assert_eq!(holdings.observe(shard(7), ownership), expected, "row {row}");
        }
        assert!(holdings.delivers(shard(7)));
    }

    #[test]
    fn what_is_leaving_is_not_delivered_for() {
        let mut holdings = NodeShards::new(ME);
        holdings.observe(shard(1), owned(1, 5, Some(2)));
        holdings.observe(shard(2), owned(1, 6, None));

        assert_eq!(holdings.leaving().collect::<Vec<_>>(), [(shard(1), Epoch(5))]);
        assert!(!holdings.delivers(shard(1)));
        assert_eq!(holdings.count(), 1);
    }

    #[test]
    fn a_round_over_all_comes_back_to_the_first() {
        let mut holdings = NodeShards::new(ME);
        for number in [0, 3, 9] {
            holdings.observe(shard(number), owned(1, 1, None));
        }

        let mut at = None;
        let mut met = Vec::new();
        for _ in 0..4 {
            at = holdings.next_after(at);
            met.extend(at);
        }

        assert_eq!(met, [shard(0), shard(3), shard(9), shard(0)]);
    }
}
