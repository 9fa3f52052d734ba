//! Distributes the extra shards that remain when a partition does not divide evenly among the nodes. Each node gets at
//! most one extra shard per partition, and the nodes' totals differ by at most one. The functions are pure.
//!
//! This is a minimum-cost flow problem from partitions to nodes. With 64 partitions and a few nodes, successive
//! shortest paths (Bellman-Ford) are fast enough.

/// Returns, for each partition and node, whether the node gets one of the partition's extra shards. `keeps[p][n]` is
/// true if giving an extra shard of partition `p` to node `n` saves a move. `extras[p]` is the number of extra shards
/// of `p`, which is less than the number of nodes.
pub(crate) fn spread_extras(keeps: &[Vec<bool>], extras: &[usize], nodes: usize) -> Vec<Vec<bool>> {
    let total: usize = extras.iter().sum();
    let fair = total / nodes.max(1);
    let mut flow = Flow {
        keeps,
        given: vec![vec![false; nodes]; keeps.len()],
        taken: vec![0; nodes],
        fair,
    };
    for (partition, count) in extras.iter().enumerate() {
        for _ in 0..*count {
            flow.give_one(partition);
        }
    }
    flow.given
}

struct Flow<'a> {
    keeps: &'a [Vec<bool>],
    given: Vec<Vec<bool>>,
    taken: Vec<usize>,
    fair: usize,
}

/// The last step of the cheapest path to a node. The step gives that node an extra shard of `partition`, which it takes
/// from the node `from`. If `from` is `None`, the extra shard is the one that is being assigned for the first time.
#[derive(Clone, Copy)]
struct Step {
    cost: i64,
    partition: usize,
    from: Option<usize>,
}

impl Flow<'_> {
    /// The cost of giving a node more than its fair share of extra shards. It is higher than the cost of all shard
    /// moves together, so an even distribution takes priority over fewer moves.
    const UNEVEN: i64 = 1 << 20;

    fn gain(&self, partition: usize, node: usize) -> i64 {
        let keeps = self.keeps.get(partition).and_then(|row| row.get(node));
        -i64::from(keeps.copied().unwrap_or(false))
    }

    fn has(&self, partition: usize, node: usize) -> bool {
        self.given
            .get(partition)
            .and_then(|row| row.get(node))
            .copied()
            .unwrap_or(true)
    }

    fn set(&mut self, partition: usize, node: usize, given: bool) {
        if let Some(cell) = self.given.get_mut(partition).and_then(|row| row.get_mut(node)) {
            *cell = given;
        }
    }

    /// Returns the cost of giving a node one more extra shard. The cost is zero up to the node's fair share, and high
    /// beyond that.
    fn load(&self, node: usize) -> i64 {
        let taken = self.taken.get(node).copied().unwrap_or(0);
        match taken {
            _ if taken < self.fair => 0,
            _ if taken == self.fair => Self::UNEVEN,
            _ => Self::UNEVEN * Self::UNEVEN,
        }
    }

    /// Assigns one extra shard of `partition` at the lowest cost. Earlier assignments are changed if that is cheaper.
    fn give_one(&mut self, partition: usize) {
        let steps = self.cheapest_steps(partition);
        let end = (0..self.taken.len())
            .filter_map(|node| {
                let step = steps.get(node).copied().flatten()?;
                Some((step.cost + self.load(node), node))
            })
            .min()
            .map(|(_, node)| node);
        let Some(end) = end else {
            return;
        };
        if let Some(taken) = self.taken.get_mut(end) {
            *taken += 1;
        }
        let mut node = Some(end);
        while let Some(here) = node {
            let Some(step) = steps.get(here).copied().flatten() else {
                break;
            };
            self.set(step.partition, here, true);
            if let Some(from) = step.from {
                self.set(step.partition, from, false);
            }
            node = step.from;
        }
    }

    fn cheapest_steps(&self, giver: usize) -> Vec<Option<Step>> {
        let nodes = self.taken.len();
        let mut steps: Vec<Option<Step>> = (0..nodes)
            .map(|node| {
                (!self.has(giver, node)).then(|| Step {
                    cost: self.gain(giver, node),
                    partition: giver,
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
                for partition in (0..self.given.len()).filter(|p| self.has(*p, from)) {
                    for to in (0..nodes).filter(|to| !self.has(partition, *to)) {
                        let cost = reached.cost - self.gain(partition, from) + self.gain(partition, to);
                        let slot = steps.get_mut(to);
                        if let Some(slot) = slot.filter(|slot| slot.is_none_or(|step| cost < step.cost)) {
                            *slot = Some(Step {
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
    fn best(keeps: &[Vec<bool>], extras: &[usize], nodes: usize, taken: &mut Vec<usize>) -> Option<usize> {
        let Some((row, rest)) = keeps.split_first() else {
            let even = taken.iter().max()? - taken.iter().min()? <= 1;
            return even.then_some(0);
        };
        (0_u32..1 << nodes)
            .filter(|choice| choice.count_ones() as usize == extras[0])
            .filter_map(|choice| {
                let chosen: Vec<usize> = (0..nodes).filter(|node| choice >> node & 1 == 1).collect();
                for node in &chosen {
                    taken[*node] += 1;
                }
                let saved = best(rest, &extras[1..], nodes, taken);
                for node in &chosen {
                    taken[*node] -= 1;
                }
                Some(saved? + chosen.iter().filter(|node| row[**node]).count())
            })
            .max()
    }

    proptest::proptest! {
        #[test]
        fn no_even_spread_saves_more_moves(
            nodes in 2_usize..5,
            seed in proptest::collection::vec((proptest::collection::vec(proptest::bool::ANY, 4), 0_usize..4), 1..6),
        ) {
            let keeps: Vec<Vec<bool>> = seed.iter().map(|(row, _)| row[..nodes].to_vec()).collect();
            let extras: Vec<usize> = seed.iter().map(|(_, extra)| extra % nodes).collect();

            let spread = spread_extras(&keeps, &extras, nodes);

            let saved: usize = spread
                .iter()
                .zip(&keeps)
                .map(|(given, keeps)| given.iter().zip(keeps).filter(|(given, keeps)| **given && **keeps).count())
                .sum();
            for (given, extra) in spread.iter().zip(&extras) {
                assert_eq!(given.iter().filter(|given| **given).count(), *extra);
            }
            let taken: Vec<usize> = (0..nodes)
                .map(|node| spread.iter().filter(|given| given[node]).count())
                .collect();
            assert!(taken.iter().max().unwrap() - taken.iter().min().unwrap() <= 1, "{taken:?}");
            assert_eq!(Some(saved), best(&keeps, &extras, nodes, &mut vec![0; nodes]));
        }
    }
}
