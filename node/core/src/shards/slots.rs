//! Spreads the shards of each slot over the nodes. A destination's slot depends only on its name, so if every tenant
//! has a destination called `webhook`, the shards of a single slot do all the work. The functions are pure.
//!
//! A swap exchanges two shards of the same partition. It therefore keeps the nodes' shard counts even, and a leader
//! that runs an older release has no reason to undo it.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::ids::NodeId;
use pushrail_model::shard::{SLOTS, ShardId};

/// The maximum difference between two nodes in how many shards of one slot they own. A slot has 64 shards, one in each
/// partition.
const DIFFERENCE_MAX: i32 = 3;

/// Two shards of one partition that exchange owners. Each shard is paired with its new owner.
pub(crate) type ShardSwap = [(ShardId, NodeId); 2];

/// The number of shards of each slot that each node has.
pub(crate) struct ShardCountsBySlot(BTreeMap<NodeId, [i32; SLOTS as usize]>);

impl ShardCountsBySlot {
    pub(crate) fn from_assignment(assignment: &BTreeMap<ShardId, NodeId>) -> Self {
        let mut counts = Self(BTreeMap::new());
        assignment
            .iter()
            .for_each(|(shard, node)| counts.add(*shard, *node));
        counts
    }

    /// Returns how many shards `node` owns that have the same slot as `shard`.
    pub(crate) fn get(&self, shard: ShardId, node: NodeId) -> i32 {
        self.0.get(&node).map_or(0, |counts| counts[slot_index(shard)])
    }

    /// Considers the shards that have the same slot as `shard`. Returns a measure of how many more of them `node` owns
    /// than the average node in `nodes`.
    pub(crate) fn excess_over_average(&self, shard: ShardId, node: NodeId, nodes: &[NodeId]) -> i32 {
        let own = self.get(shard, node);
        nodes.iter().map(|other| own - self.get(shard, *other)).sum()
    }

    pub(crate) fn add(&mut self, shard: ShardId, node: NodeId) {
        self.0.entry(node).or_default()[slot_index(shard)] += 1;
    }

    pub(crate) fn remove(&mut self, shard: ShardId, node: NodeId) {
        self.0.entry(node).or_default()[slot_index(shard)] -= 1;
    }

    /// Whether the shards in the slot of `shard` are spread evenly enough over the nodes.
    fn is_even(&self, shard: ShardId) -> bool {
        let counts = self.0.values().map(|counts| counts[slot_index(shard)]);
        counts.clone().max().unwrap_or(0) - counts.min().unwrap_or(0) <= DIFFERENCE_MAX
    }
}

fn slot_index(shard: ShardId) -> usize {
    usize::from(shard.number() % u16::from(SLOTS))
}

/// Returns up to `swaps_max` swaps that improve the slots whose shards are unevenly spread over the nodes. The shards
/// in `pinned` are never moved.
///
/// Each swap lowers the sum of the squares of the counts in `ShardCountsBySlot`, so repeated calls eventually return no swaps.
pub(crate) fn plan_swaps(
    assignment: &BTreeMap<ShardId, NodeId>,
    pinned: &BTreeSet<ShardId>,
    swaps_max: usize,
) -> Vec<ShardSwap> {
    let mut counts = ShardCountsBySlot::from_assignment(assignment);
    if ShardId::all()
        .take(SLOTS.into())
        .all(|shard| counts.is_even(shard))
    {
        return Vec::new();
    }
    let movable = assignment.iter().filter(|(shard, _)| !pinned.contains(shard));
    let movable: Vec<(ShardId, NodeId)> = movable.map(|(shard, node)| (*shard, *node)).collect();
    let partitions = movable.chunk_by(|first, next| first.0.partition() == next.0.partition());
    let mut partitions: Vec<Vec<(ShardId, NodeId)>> = partitions.map(<[_]>::to_vec).collect();
    let mut swaps = Vec::new();
    // Each round makes the best swap of every partition.
    for _ in 0..SLOTS / 2 {
        for shards in &mut partitions {
            if swaps.len() == swaps_max {
                return swaps;
            }
            let Some([(first, first_node), (other, other_node)]) = best_swap(shards, &counts) else {
                continue;
            };
            shards.retain(|(shard, _)| ![first, other].contains(shard));
            for (shard, from, to) in [(first, first_node, other_node), (other, other_node, first_node)] {
                counts.remove(shard, from);
                counts.add(shard, to);
            }
            swaps.push([(first, other_node), (other, first_node)]);
        }
    }
    swaps
}

/// Returns the two shards whose swap improves the spread the most, each with its current node. The first shard belongs
/// to a slot that is unevenly spread.
fn best_swap(shards: &[(ShardId, NodeId)], counts: &ShardCountsBySlot) -> Option<[(ShardId, NodeId); 2]> {
    let gain = |(shard, from): (ShardId, NodeId), to| counts.get(shard, from) - counts.get(shard, to) - 1;
    let uneven = shards.iter().filter(|(shard, _)| !counts.is_even(*shard));
    let pairs = uneven.flat_map(|first| shards.iter().map(move |other| [*first, *other]));
    let gains = pairs.map(|[first, other]| (gain(first, other.1) + gain(other, first.1), [first, other]));
    gains.filter(|(gain, _)| *gain > 0).max().map(|(_, pair)| pair)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shards::plan::plan_moves;

    fn nodes(count: u64) -> BTreeSet<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    /// Returns an assignment in which shards with the same slot are on the same node, as release 9aaaee1 assigned them.
    fn assignment_by_slot(count: u64) -> BTreeMap<ShardId, NodeId> {
        let node = |shard: ShardId| NodeId(1 + u64::from(shard.number() % 16) % count);
        let mut assignment: BTreeMap<_, _> = ShardId::all().map(|shard| (shard, node(shard))).collect();
        assignment.extend(plan_moves(&nodes(count), &assignment));
        assignment
    }

    fn is_even(assignment: &BTreeMap<ShardId, NodeId>) -> bool {
        let counts = ShardCountsBySlot::from_assignment(assignment);
        ShardId::all().all(|shard| counts.is_even(shard))
    }

    #[test]
    fn new_cluster_needs_no_swaps() {
        for count in 1..=7 {
            let assignment = plan_moves(&nodes(count), &BTreeMap::new());

            assert!(is_even(&assignment), "{count} nodes");
            assert_eq!(
                plan_swaps(&assignment, &BTreeSet::new(), 64),
                [] as [ShardSwap; 0]
            );
        }
    }

    #[test]
    fn node_rejoin_needs_few_swaps() {
        for count in 3..=5 {
            let mut assignment = plan_moves(&nodes(count), &BTreeMap::new());
            for live in [count - 1, count] {
                assignment.extend(plan_moves(&nodes(live), &assignment));
                let swaps = plan_swaps(&assignment, &BTreeSet::new(), 64);

                assert!(
                    swaps.len() <= 16,
                    "{} swaps for {live} of {count} nodes",
                    swaps.len()
                );
                assignment.extend(swaps.into_iter().flatten());
                assert!(is_even(&assignment), "{live} of {count} nodes");
            }
        }
    }

    #[test]
    fn swaps_balance_slots_and_survive_planning() {
        for count in 2..=5 {
            let mut assignment = assignment_by_slot(count);
            let pinned: BTreeSet<ShardId> = ShardId::all().step_by(128).collect();
            assert!(!is_even(&assignment));

            for _ in 0..12 {
                let swaps = plan_swaps(&assignment, &pinned, 64);
                assert!(swaps.len() <= 64);
                assert!(swaps.iter().flatten().all(|(shard, _)| !pinned.contains(shard)));
                assignment.extend(swaps.into_iter().flatten());
                assert!(plan_moves(&nodes(count), &assignment).is_empty());
            }

            assert!(is_even(&assignment), "{count} nodes");
            assert_eq!(plan_swaps(&assignment, &pinned, 64), [] as [ShardSwap; 0]);
        }
    }
}
