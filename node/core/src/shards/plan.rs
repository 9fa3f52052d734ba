//! Plans the fewest moves that distribute shards evenly over the live nodes, for the balancer. The functions are pure.
//!
//! The plan first balances each partition's shards, so that a large tenant does not end up on one node. It then
//! balances all shards together. In both cases, the nodes' shard counts differ by at most one. Where there is a choice,
//! shards with the same slot go to different nodes. A destination's name determines its slot, and many tenants use the
//! same name, so one slot can have most of the load.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::ids::NodeId;
use pushrail_model::shard::{Partition, ShardId};

use crate::shards::slots::SlotCounts;
use crate::shards::spread::spread_extras;

/// Returns the shards that should move, with their new nodes. `at` maps each shard to its owner, or to its next owner
/// if it is already being moved. A shard is unassigned if it is missing from `at` or its node is not live.
pub fn plan(live: &BTreeSet<NodeId>, at: &BTreeMap<ShardId, NodeId>) -> BTreeMap<ShardId, NodeId> {
    let nodes: Vec<NodeId> = live.iter().copied().collect();
    if nodes.is_empty() {
        return BTreeMap::new();
    }
    let mut partitions: BTreeMap<Partition, PartitionShards> = BTreeMap::new();
    for shard in ShardId::all() {
        let shards_of = partitions
            .entry(shard.partition())
            .or_insert_with(|| PartitionShards::of(nodes.len()));
        let place = at.get(&shard).and_then(|node| nodes.binary_search(node).ok());
        match place.and_then(|place| shards_of.by_node.get_mut(place)) {
            Some(shards) => shards.push(shard),
            None => shards_of.unassigned.push(shard),
        }
    }

    if is_even(&partitions, nodes.len()) {
        return BTreeMap::new();
    }

    // Every node gets `base` shards of a partition, and some nodes get one extra shard. Giving the extra shard to a
    // node that already has more than `base` saves a move.
    let keeps: Vec<Vec<bool>> = partitions
        .values()
        .map(|shards_of| {
            let base = shards_of.slots() / nodes.len();
            shards_of
                .by_node
                .iter()
                .map(|shards| shards.len() > base)
                .collect()
        })
        .collect();
    let extras: Vec<usize> = partitions
        .values()
        .map(|shards_of| shards_of.slots() % nodes.len())
        .collect();
    let spread = spread_extras(&keeps, &extras, nodes.len());

    let mut slots = SlotCounts::of(at);
    partitions
        .values()
        .zip(&spread)
        .flat_map(|(shards_of, extra)| shards_of.moves(&nodes, extra, &mut slots))
        .collect()
}

/// Whether the shards are already evenly distributed. This is the usual case, and checking it is much cheaper than
/// computing a plan.
fn is_even(partitions: &BTreeMap<Partition, PartitionShards>, nodes: usize) -> bool {
    let differ_by_one =
        |counts: &[usize]| counts.iter().max() <= counts.iter().min().map(|min| min + 1).as_ref();
    let mut totals = vec![0; nodes];
    partitions.values().all(|shards_of| {
        let counts: Vec<usize> = shards_of.by_node.iter().map(Vec::len).collect();
        totals
            .iter_mut()
            .zip(&counts)
            .for_each(|(total, count)| *total += count);
        shards_of.unassigned.is_empty() && differ_by_one(&counts)
    }) && differ_by_one(&totals)
}

/// A partition's shards, grouped by node. The groups are in the same order as the live nodes.
struct PartitionShards {
    by_node: Vec<Vec<ShardId>>,
    unassigned: Vec<ShardId>,
}

impl PartitionShards {
    fn of(nodes: usize) -> Self {
        Self {
            by_node: vec![Vec::new(); nodes],
            unassigned: Vec::new(),
        }
    }

    fn slots(&self) -> usize {
        self.unassigned.len() + self.by_node.iter().map(Vec::len).sum::<usize>()
    }

    /// Moves surplus and unassigned shards to the nodes that have too few shards.
    fn moves(&self, nodes: &[NodeId], extra: &[bool], slots: &mut SlotCounts) -> Vec<(ShardId, NodeId)> {
        let base = self.slots() / nodes.len();
        let target = |place: usize| base + usize::from(extra.get(place).copied().unwrap_or(false));
        let mut surplus = self.unassigned.clone();
        let mut lacking = Vec::new();
        for (place, (shards, node)) in self.by_node.iter().zip(nodes).enumerate() {
            let mut shards = shards.clone();
            shards.sort_by_key(|shard| slots.get(*shard, *node));
            for shard in shards.iter().skip(target(place)) {
                slots.remove(*shard, *node);
                surplus.push(*shard);
            }
            lacking.extend(std::iter::repeat_n(
                *node,
                target(place).saturating_sub(shards.len()),
            ));
        }
        let mut moves = Vec::with_capacity(surplus.len());
        // Repeatedly pair a surplus shard with a node that has too few shards. Prefer the node that owns the fewest
        // shards with the same slot, relative to the other nodes.
        while let Some((_, of_surplus, of_lacking)) = (0..surplus.len())
            .flat_map(|shard| (0..lacking.len()).map(move |node| (shard, node)))
            .map(|(shard, node)| (slots.excess(surplus[shard], lacking[node], nodes), shard, node))
            .min()
        {
            let (shard, node) = (surplus.swap_remove(of_surplus), lacking.swap_remove(of_lacking));
            slots.add(shard, node);
            moves.push((shard, node));
        }
        moves
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::shard::SHARDS;

    use super::*;

    fn nodes(numbers: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
        numbers.into_iter().map(NodeId).collect()
    }

    fn apply(at: &mut BTreeMap<ShardId, NodeId>, moves: &BTreeMap<ShardId, NodeId>) {
        at.extend(moves);
    }

    fn count<'a>(nodes: impl Iterator<Item = &'a NodeId>, live: &BTreeSet<NodeId>) -> Vec<usize> {
        let mut counts: BTreeMap<NodeId, usize> = live.iter().map(|node| (*node, 0)).collect();
        for node in nodes {
            *counts.get_mut(node).expect("only live members hold shards") += 1;
        }
        counts.into_values().collect()
    }

    fn is_even(counts: &[usize]) -> bool {
        counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1
    }

    fn assert_even(at: &BTreeMap<ShardId, NodeId>, live: &BTreeSet<NodeId>) {
        assert_eq!(at.len(), usize::from(SHARDS));
        assert!(is_even(&count(at.values(), live)), "all shards");
        for partition in ShardId::all().map(ShardId::partition) {
            let of = at
                .iter()
                .filter(|(shard, _)| shard.partition() == partition)
                .map(|(_, node)| node);
            assert!(is_even(&count(of, live)), "partition {partition}");
        }
    }

    #[test]
    fn the_first_plan_spreads_everything() {
        for size in 1..=7 {
            let live = nodes(1..=size);
            let mut at = BTreeMap::new();

            let moves = plan(&live, &at);
            apply(&mut at, &moves);

            assert_eq!(moves.len(), usize::from(SHARDS));
            assert_even(&at, &live);
            assert!(plan(&live, &at).is_empty(), "and then there is nothing to do");
        }
    }

    #[test]
    fn a_lost_node_moves_its_own_shards_and_no_others_and_gets_a_fair_share_back() {
        let all = nodes(1..=3);
        let mut at = plan(&all, &BTreeMap::new());
        let lost = at.values().filter(|node| **node == NodeId(2)).count();
        let left = nodes([1, 3]);

        let away = plan(&left, &at);
        apply(&mut at, &away);

        assert_eq!(away.len(), lost);
        assert_even(&at, &left);

        let back = plan(&all, &at);
        apply(&mut at, &back);

        // A third of the shards move, which is the minimum for an even distribution.
        assert!(back.values().all(|node| *node == NodeId(2)));
        assert!((341..=342).contains(&back.len()), "{}", back.len());
        assert_even(&at, &all);
    }

    #[test]
    fn nobody_live_means_no_moves() {
        assert!(plan(&BTreeSet::new(), &BTreeMap::new()).is_empty());
    }

    /// Returns the number of moves needed to balance each partition separately, which is a lower bound for any plan.
    fn least(at: &BTreeMap<ShardId, NodeId>, live: &BTreeSet<NodeId>) -> usize {
        let mut total = 0;
        for number in 0..pushrail_model::shard::PARTITIONS {
            let mut counts: BTreeMap<NodeId, usize> = live.iter().map(|node| (*node, 0)).collect();
            let mut unassigned = 0;
            for shard in ShardId::all().filter(|shard| shard.partition().number() == number) {
                match at.get(&shard).and_then(|node| counts.get_mut(node)) {
                    Some(count) => *count += 1,
                    None => unassigned += 1,
                }
            }
            let base = 16 / live.len();
            let above = counts.values().filter(|count| **count > base).count();
            let surplus: usize = counts.values().map(|count| count.saturating_sub(base)).sum();
            total += unassigned + surplus - above.min(16 % live.len());
        }
        total
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig::with_cases(64))]

        #[test]
        fn from_anywhere_a_plan_is_even_live_and_close_to_the_least(
            size in 1_u64..6,
            owners in proptest::collection::vec(0_u64..8, usize::from(SHARDS)),
        ) {
            let live = nodes(1..=size);
            let mut at: BTreeMap<ShardId, NodeId> = ShardId::all()
                .zip(owners)
                .filter(|(_, owner)| *owner > 0)
                .map(|(shard, owner)| (shard, NodeId(owner)))
                .collect();
            let least = least(&at, &live);

            let moves = plan(&live, &at);
            let needless = moves.iter().filter(|(shard, node)| at.get(shard) == Some(node)).count();
            apply(&mut at, &moves);

            assert_even(&at, &live);
            assert_eq!(needless, 0);
            assert!(moves.len() >= least);
            // Balancing across all partitions costs at most one more move per partition.
            assert!(moves.len() <= least + 64, "{} of at least {least}", moves.len());
            assert!(plan(&live, &at).is_empty());
        }
    }
}
