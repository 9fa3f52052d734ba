//! Plans the fewest moves that distribute shards evenly over the live nodes, for the balancer. The functions are pure.
//!
//! The plan first balances each partition's shards, so that a large tenant does not end up on one node. It then
//! balances all shards together. In both cases, the nodes' shard counts differ by at most one. Where there is a choice,
//! shards with the same slot go to different nodes. A destination's name determines its slot, and many tenants use the
//! same name, so one slot can have most of the load.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::ids::NodeId;
use pushrail_model::shard::{Partition, ShardId};

use crate::shards::slots::ShardCountsBySlot;
use crate::shards::spread::spread_extra_shards;

/// Returns the shards that should move, with their new nodes. `assignment` maps each shard to its owner, or to its next
/// owner if it is already being moved. A shard is unassigned if it is missing from `assignment` or its node is not
/// live.
pub fn plan_moves(
    live: &BTreeSet<NodeId>,
    assignment: &BTreeMap<ShardId, NodeId>,
) -> BTreeMap<ShardId, NodeId> {
    let nodes: Vec<NodeId> = live.iter().copied().collect();
    if nodes.is_empty() {
        return BTreeMap::new();
    }
    let mut partitions: BTreeMap<Partition, PartitionShards> = BTreeMap::new();
    for shard in ShardId::all() {
        let partition_shards = partitions
            .entry(shard.partition())
            .or_insert_with(|| PartitionShards::new(nodes.len()));
        let index = assignment
            .get(&shard)
            .and_then(|node| nodes.binary_search(node).ok());
        match index.and_then(|index| partition_shards.by_node.get_mut(index)) {
            Some(shards) => shards.push(shard),
            None => partition_shards.unassigned.push(shard),
        }
    }

    if is_even(&partitions, nodes.len()) {
        return BTreeMap::new();
    }

    // Every node gets `base` shards of a partition, and some nodes get one extra shard. Giving the extra shard to a
    // node that already has more than `base` saves a move.
    let keeps: Vec<Vec<bool>> = partitions
        .values()
        .map(|partition_shards| {
            let base = partition_shards.shard_count() / nodes.len();
            partition_shards
                .by_node
                .iter()
                .map(|shards| shards.len() > base)
                .collect()
        })
        .collect();
    let extras: Vec<usize> = partitions
        .values()
        .map(|partition_shards| partition_shards.shard_count() % nodes.len())
        .collect();
    let spread = spread_extra_shards(&keeps, &extras, nodes.len());

    let mut slots = ShardCountsBySlot::from_assignment(assignment);
    partitions
        .values()
        .zip(&spread)
        .flat_map(|(partition_shards, extra)| partition_shards.balancing_moves(&nodes, extra, &mut slots))
        .collect()
}

/// Whether the shards are already evenly distributed. This is the usual case, and checking it is much cheaper than
/// computing a plan.
fn is_even(partitions: &BTreeMap<Partition, PartitionShards>, nodes: usize) -> bool {
    let differ_by_one =
        |counts: &[usize]| counts.iter().max() <= counts.iter().min().map(|min| min + 1).as_ref();
    let mut totals = vec![0; nodes];
    partitions.values().all(|partition_shards| {
        let counts: Vec<usize> = partition_shards.by_node.iter().map(Vec::len).collect();
        totals
            .iter_mut()
            .zip(&counts)
            .for_each(|(total, count)| *total += count);
        partition_shards.unassigned.is_empty() && differ_by_one(&counts)
    }) && differ_by_one(&totals)
}

/// A partition's shards, grouped by node. The groups are in the same order as the live nodes.
struct PartitionShards {
    by_node: Vec<Vec<ShardId>>,
    unassigned: Vec<ShardId>,
}

impl PartitionShards {
    fn new(nodes: usize) -> Self {
        Self {
            by_node: vec![Vec::new(); nodes],
            unassigned: Vec::new(),
        }
    }

    fn shard_count(&self) -> usize {
        self.unassigned.len() + self.by_node.iter().map(Vec::len).sum::<usize>()
    }

    /// Moves surplus and unassigned shards to the nodes that have too few shards.
    fn balancing_moves(
        &self,
        nodes: &[NodeId],
        extra: &[bool],
        slots: &mut ShardCountsBySlot,
    ) -> Vec<(ShardId, NodeId)> {
        let base = self.shard_count() / nodes.len();
        let target = |index: usize| base + usize::from(extra.get(index).copied().unwrap_or(false));
        let mut surplus = self.unassigned.clone();
        let mut lacking = Vec::new();
        for (index, (shards, node)) in self.by_node.iter().zip(nodes).enumerate() {
            let mut shards = shards.clone();
            shards.sort_by_key(|shard| slots.get(*shard, *node));
            for shard in shards.iter().skip(target(index)) {
                slots.remove(*shard, *node);
                surplus.push(*shard);
            }
            lacking.extend(std::iter::repeat_n(
                *node,
                target(index).saturating_sub(shards.len()),
            ));
        }
        let mut moves = Vec::with_capacity(surplus.len());
        // Repeatedly pair a surplus shard with a node that has too few shards. Prefer the node that owns the fewest
        // shards with the same slot, relative to the other nodes.
        while let Some((_, surplus_index, lacking_index)) = (0..surplus.len())
            .flat_map(|shard| (0..lacking.len()).map(move |node| (shard, node)))
            .map(|(shard, node)| {
                (
                    slots.excess_over_average(surplus[shard], lacking[node], nodes),
                    shard,
                    node,
                )
            })
            .min()
        {
            let shard = surplus.swap_remove(surplus_index);
            let node = lacking.swap_remove(lacking_index);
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

    fn apply_moves(assignment: &mut BTreeMap<ShardId, NodeId>, moves: &BTreeMap<ShardId, NodeId>) {
        assignment.extend(moves);
    }

    fn shards_per_node<'a>(nodes: impl Iterator<Item = &'a NodeId>, live: &BTreeSet<NodeId>) -> Vec<usize> {
        let mut counts: BTreeMap<NodeId, usize> = live.iter().map(|node| (*node, 0)).collect();
        for node in nodes {
            *counts.get_mut(node).expect("only live members hold shards") += 1;
        }
        counts.into_values().collect()
    }

    fn is_even(counts: &[usize]) -> bool {
        counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1
    }

    fn assert_even(assignment: &BTreeMap<ShardId, NodeId>, live: &BTreeSet<NodeId>) {
        assert_eq!(assignment.len(), usize::from(SHARDS));
        assert!(is_even(&shards_per_node(assignment.values(), live)), "all shards");
        for partition in ShardId::all().map(ShardId::partition) {
            let owners = assignment
                .iter()
                .filter(|(shard, _)| shard.partition() == partition)
                .map(|(_, node)| node);
            assert!(is_even(&shards_per_node(owners, live)), "partition {partition}");
        }
    }

    #[test]
    fn first_plan_assigns_all_shards_evenly() {
        for size in 1..=7 {
            let live = nodes(1..=size);
            let mut assignment = BTreeMap::new();

            let moves = plan_moves(&live, &assignment);
            apply_moves(&mut assignment, &moves);

            assert_eq!(moves.len(), usize::from(SHARDS));
            assert_even(&assignment, &live);
            assert!(
                plan_moves(&live, &assignment).is_empty(),
                "and then there is nothing to do"
            );
        }
    }

    #[test]
    fn node_loss_and_return_move_only_its_share() {
        let all = nodes(1..=3);
        let mut assignment = plan_moves(&all, &BTreeMap::new());
        let lost = assignment.values().filter(|node| **node == NodeId(2)).count();
        let survivors = nodes([1, 3]);

        let away = plan_moves(&survivors, &assignment);
        apply_moves(&mut assignment, &away);

        assert_eq!(away.len(), lost);
        assert_even(&assignment, &survivors);

        let back = plan_moves(&all, &assignment);
        apply_moves(&mut assignment, &back);

        // A third of the shards move, which is the minimum for an even distribution.
        assert!(back.values().all(|node| *node == NodeId(2)));
        assert!((341..=342).contains(&back.len()), "{}", back.len());
        assert_even(&assignment, &all);
    }

    #[test]
    fn no_moves_without_live_nodes() {
        assert!(plan_moves(&BTreeSet::new(), &BTreeMap::new()).is_empty());
    }

    /// Returns the number of moves needed to balance each partition separately, which is a lower bound for any plan.
    fn moves_lower_bound(assignment: &BTreeMap<ShardId, NodeId>, live: &BTreeSet<NodeId>) -> usize {
        let mut total = 0;
        for number in 0..pushrail_model::shard::PARTITIONS {
            let mut counts: BTreeMap<NodeId, usize> = live.iter().map(|node| (*node, 0)).collect();
            let mut unassigned = 0;
            for shard in ShardId::all().filter(|shard| shard.partition().number() == number) {
                match assignment.get(&shard).and_then(|node| counts.get_mut(node)) {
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
        fn any_plan_is_even_and_near_minimal(
            size in 1_u64..6,
            owners in proptest::collection::vec(0_u64..8, usize::from(SHARDS)),
        ) {
            let live = nodes(1..=size);
            let mut assignment: BTreeMap<ShardId, NodeId> = ShardId::all()
                .zip(owners)
                .filter(|(_, owner)| *owner > 0)
                .map(|(shard, owner)| (shard, NodeId(owner)))
                .collect();
            let least = moves_lower_bound(&assignment, &live);

            let moves = plan_moves(&live, &assignment);
            let needless = moves.iter().filter(|(shard, node)| assignment.get(shard) == Some(node)).count();
            apply_moves(&mut assignment, &moves);

            assert_even(&assignment, &live);
            assert_eq!(needless, 0);
            assert!(moves.len() >= least);
            // Balancing across all partitions costs at most one more move per partition.
            assert!(moves.len() <= least + 64, "{} of at least {least}", moves.len());
            assert!(plan_moves(&live, &assignment).is_empty());
        }
    }
}
