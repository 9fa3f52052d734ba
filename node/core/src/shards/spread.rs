//! Distributes the extra shards that remain when a partition does not divide evenly among the nodes. Each node gets at
//! most one extra shard per partition, and the nodes' totals differ by at most one. The functions are pure.
//!
//! This is a minimum-cost flow problem from partitions to nodes. With 64 partitions and a few nodes, successive
//! shortest paths (Bellman-Ford) are fast enough.

/// Returns, for each partition and node, whether the node gets one of the partition's extra shards. `keeps[p][n]` is
/// true if giving an extra shard of partition `p` to node `n` saves a move. `extras[p]` is the number of extra shards
/// of `p`, which is less than the number of nodes.
pub(crate) fn spread_extra_shards(keeps: &[Vec<bool>], extras: &[usize], nodes: usize) -> Vec<Vec<bool>> {
    let total: usize = extras.iter().sum();
    let fair_share = total / nodes.max(1);
    let mut flow = MinCostFlow {
        keeps,
        assigned: vec![vec![false; nodes]; keeps.len()],
        extras_per_node: vec![0; nodes],
        fair_share,
    };
    for (partition, count) in extras.iter().enumerate() {
        for _ in 0..*count {
            flow.assign_extra_shard(partition);
        }
    }
    flow.assigned
}

struct MinCostFlow<'a> {
    keeps: &'a [Vec<bool>],
    assigned: Vec<Vec<bool>>,
    extras_per_node: Vec<usize>,
    fair_share: usize,
}

/// The last step of the cheapest path to a node. The step gives that node an extra shard of `partition`, which it takes
/// from the node `from`. If `from` is `None`, the extra shard is the one that is being assigned for the first time.
#[derive(Clone, Copy)]
struct PathStep {
    cost: i64,
    partition: usize,
    from: Option<usize>,
}

impl MinCostFlow<'_> {
    /// The cost of giving a node more than its fair share of extra shards. It is higher than the cost of all shard
    /// moves together, so an even distribution takes priority over fewer moves.
    const IMBALANCE_COST: i64 = 1 << 20;

    fn assignment_cost(&self, partition: usize, node: usize) -> i64 {
        let keeps = self.keeps.get(partition).and_then(|row| row.get(node));
        -i64::from(keeps.copied().unwrap_or(false))
    }

    fn is_assigned(&self, partition: usize, node: usize) -> bool {
        self.assigned
            .get(partition)
            .and_then(|row| row.get(node))
            .copied()
            .unwrap_or(true)
    }

    fn set_assigned(&mut self, partition: usize, node: usize, assigned: bool) {
        if let Some(cell) = self.assigned.get_mut(partition).and_then(|row| row.get_mut(node)) {
            *cell = assigned;
        }
    }

    /// Returns the cost of giving a node one more extra shard. The cost is zero up to the node's fair share, and high
    /// beyond that.
    fn marginal_cost(&self, node: usize) -> i64 {
        let extras_per_node = self.extras_per_node.get(node).copied().unwrap_or(0);
        match extras_per_node {
            _ if extras_per_node < self.fair_share => 0,
            _ if extras_per_node == self.fair_share => Self::IMBALANCE_COST,
            _ => Self::IMBALANCE_COST * Self::IMBALANCE_COST,
        }
    }

    /// Assigns one extra shard of `partition` at the lowest cost. Earlier assignments are changed if that is cheaper.
    fn assign_extra_shard(&mut self, partition: usize) {
        let steps = self.cheapest_steps(partition);
        let end = (0..self.extras_per_node.len())
            .filter_map(|node| {
                let step = steps.get(node).copied().flatten()?;
                Some((step.cost + self.marginal_cost(node), node))
            })
            .min()
            .map(|(_, node)| node);
        let Some(end) = end else {
            return;
        };
        if let Some(extras_per_node) = self.extras_per_node.get_mut(end) {
            *extras_per_node += 1;
        }
        let mut node = Some(end);
        while let Some(here) = node {
            let Some(step) = steps.get(here).copied().flatten() else {
                break;
            };
            self.set_assigned(step.partition, here, true);
            if let Some(from) = step.from {
                self.set_assigned(step.partition, from, false);
            }
            node = step.from;
        }
    }

    fn cheapest_steps(&self, source_partition: usize) -> Vec<Option<PathStep>> {
        let nodes = self.extras_per_node.len();
        let mut steps: Vec<Option<PathStep>> = (0..nodes)
            .map(|node| {
                (!self.is_assigned(source_partition, node)).then(|| PathStep {
                    cost: self.assignment_cost(source_partition, node),
                    partition: source_partition,
                    from: None,
                })
            })
            .collect();
        // A path visits each node at most once, so one round per node is enough.
        for _ in 0..nodes {
            let mut better = false;
            for from in 0..nodes {
                let Some(reached) = steps.get(from).copied().flatten() else {
                    continue;
                };
                for partition in (0..self.assigned.len()).filter(|p| self.is_assigned(*p, from)) {
                    for to in (0..nodes).filter(|to| !self.is_assigned(partition, *to)) {
                        let cost = reached.cost - self.assignment_cost(partition, from)
                            + self.assignment_cost(partition, to);
                        let slot = steps.get_mut(to);
                        if let Some(slot) = slot.filter(|slot| slot.is_none_or(|step| cost < step.cost)) {
                            *slot = Some(PathStep {
                                cost,
                                partition,
                                from: Some(from),
                            });
                            better = true;
                        }
                    }
                }
            }
            if !better {
                break;
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Finds by brute force the largest number of moves that an even distribution of the extra shards can save.
    fn brute_force_max_savings(
        keeps: &[Vec<bool>],
        extras: &[usize],
        nodes: usize,
        extras_per_node: &mut Vec<usize>,
    ) -> Option<usize> {
        let Some((row, rest)) = keeps.split_first() else {
            let even = extras_per_node.iter().max()? - extras_per_node.iter().min()? <= 1;
            return even.then_some(0);
        };
        (0_u32..1 << nodes)
            .filter(|choice| choice.count_ones() as usize == extras[0])
            .filter_map(|choice| {
                let chosen: Vec<usize> = (0..nodes).filter(|node| choice >> node & 1 == 1).collect();
                for node in &chosen {
                    extras_per_node[*node] += 1;
                }
                let saved = brute_force_max_savings(rest, &extras[1..], nodes, extras_per_node);
                for node in &chosen {
                    extras_per_node[*node] -= 1;
                }
                Some(saved? + chosen.iter().filter(|node| row[**node]).count())
            })
            .max()
    }

    proptest::proptest! {
        #[test]
        fn spread_matches_brute_force_optimum(
            nodes in 2_usize..5,
            seed in proptest::collection::vec((proptest::collection::vec(proptest::bool::ANY, 4), 0_usize..4), 1..6),
        ) {
            let keeps: Vec<Vec<bool>> = seed.iter().map(|(row, _)| row[..nodes].to_vec()).collect();
            let extras: Vec<usize> = seed.iter().map(|(_, extra)| extra % nodes).collect();

            let spread = spread_extra_shards(&keeps, &extras, nodes);

            let saved: usize = spread
                .iter()
                .zip(&keeps)
                .map(|(assigned, keeps)| assigned.iter().zip(keeps).filter(|(assigned, keeps)| **assigned && **keeps).count())
                .sum();
            for (assigned, extra) in spread.iter().zip(&extras) {
                assert_eq!(assigned.iter().filter(|assigned| **assigned).count(), *extra);
            }
            let extras_per_node: Vec<usize> = (0..nodes)
                .map(|node| spread.iter().filter(|assigned| assigned[node]).count())
                .collect();
            assert!(extras_per_node.iter().max().unwrap() - extras_per_node.iter().min().unwrap() <= 1, "{extras_per_node:?}");
            assert_eq!(Some(saved), brute_force_max_savings(&keeps, &extras, nodes, &mut vec![0; nodes]));
        }
    }
}
