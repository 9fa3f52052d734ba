//! Relieves a node that delivers much more than another, by swapping its busy shards for idle ones of the same
//! partition. The logic is pure.
//!
//! Three rules keep shards from moving back and forth: the imbalance must persist for some time, each swap must lower
//! the higher of the two nodes' rates, and a shard that has moved stays on its new node for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;
use pushrail_model::shard::ShardId;
use pushrail_raft::status::DeliveryLoad;

use crate::shards::slots::ShardSwap;

/// The minimum difference in delivery rate that counts as an overload, in events per second. A node is overloaded if
/// its rate is twice that of another node and also exceeds it by at least this much.
const DIFFERENCE_MIN: u32 = 100;
/// How long a node must be overloaded before shards are swapped. After a swap, this also gives the reported rates time
/// to adjust.
const OVERLOAD_DURATION_MIN: Duration = Duration::from_secs(10);
/// If the gap between two checks is longer than this, the overload timer restarts, because it is unknown whether the
/// overload persisted.
const GAP_MAX: Duration = Duration::from_secs(2);
/// How long a shard stays on the node to which it was moved.
const MOVE_COOLDOWN: Duration = Duration::from_secs(10 * 60);

/// Tracks the overloaded node and the recent swaps on the leader.
#[derive(Debug, Default)]
pub(crate) struct LoadRebalancer {
    overloaded: Option<(NodeId, Instant)>,
    checked: Option<Instant>,
    moved: BTreeMap<ShardId, Instant>,
    /// For each node, the delivery rate that it must reach after a swap before it gets more busy shards. Without this
    /// requirement, a node that cannot deliver would look idle and keep receiving busy shards.
    expected: BTreeMap<NodeId, (u32, Instant)>,
}

impl LoadRebalancer {
    /// Returns the shards that other balancing must not move: each node's busiest shards, and the shards that were
    /// recently swapped.
    pub(crate) fn pinned_shards(&self, loads: &BTreeMap<NodeId, DeliveryLoad>) -> BTreeSet<ShardId> {
        let busiest = loads.values().flat_map(|load| load.busiest.keys());
        busiest.chain(self.moved.keys()).copied().collect()
    }

    /// Returns the swaps to make now. `at` has the node of each shard.
    pub(crate) fn plan_swaps(
        &mut self,
        at: &BTreeMap<ShardId, NodeId>,
        loads: &BTreeMap<NodeId, DeliveryLoad>,
        now: Instant,
    ) -> Vec<ShardSwap> {
        self.moved.retain(|_, at| now.duration_since(*at) < MOVE_COOLDOWN);
        let rates = loads
            .iter()
            .map(|(node, load)| (*node, load.deliveries_per_second));
        let mut rates: BTreeMap<NodeId, u32> = rates.collect();
        self.expected
            .retain(|_, (_, at)| now.duration_since(*at) < MOVE_COOLDOWN);
        rates.retain(|node, rate| {
            self.expected
                .get(node)
                .is_none_or(|(expected, _)| *rate >= *expected)
        });
        let is_continuous = self
            .checked
            .replace(now)
            .is_some_and(|at| now.duration_since(at) <= GAP_MAX);
        let before = self.overloaded.take().filter(|_| is_continuous);
        let Some((heavy, _)) = rates
            .iter()
            .max_by_key(|(_, rate)| **rate)
            .map(|(node, rate)| (*node, *rate))
        else {
            return Vec::new();
        };
        if least_loaded_target(&rates, heavy).is_none() {
            return Vec::new();
        }
        let since = before
            .filter(|(node, _)| *node == heavy)
            .map_or(now, |(_, since)| since);
        if now.duration_since(since) < OVERLOAD_DURATION_MIN {
            self.overloaded = Some((heavy, since));
            return Vec::new();
        }
        let mut swaps = Vec::new();
        while let Some((light, difference)) = least_loaded_target(&rates, heavy) {
            let pinned = self.pinned_shards(loads);
            let idle_beside = |busy: ShardId| {
                let mut shards = at.iter().filter(|(shard, node)| {
                    shard.partition() == busy.partition() && **node == light && !pinned.contains(shard)
                });
                shards.next().map(|(shard, _)| *shard)
            };
            // Select shards with a moderate rate. Moving a shard that accounts for most of the difference would only
            // move the overload, and a shard with a low rate is not worth moving.
            let busy = loads[&heavy].busiest.iter().filter(|(shard, rate)| {
                (difference / 20..=difference / 4 * 3).contains(rate)
                    && at.get(shard) == Some(&heavy)
                    && !self.moved.contains_key(shard)
            });
            let pairs = busy.filter_map(|(shard, rate)| Some((*shard, idle_beside(*shard)?, *rate)));
            let Some((busy, idle, rate)) = pairs.min_by_key(|(.., rate)| rate.abs_diff(difference / 2))
            else {
                break;
            };
            rates.entry(heavy).and_modify(|total| *total -= rate);
            rates.entry(light).and_modify(|total| *total += rate);
            let before = loads[&light].deliveries_per_second;
            self.expected.insert(light, (before.midpoint(rates[&light]), now));
            self.moved.extend([(busy, now), (idle, now)]);
            swaps.push([(busy, light), (idle, heavy)]);
        }
        swaps
    }
}

/// If the node `heavy` is overloaded, returns the node with the lowest delivery rate and the difference between the two
/// rates.
fn least_loaded_target(rates: &BTreeMap<NodeId, u32>, heavy: NodeId) -> Option<(NodeId, u32)> {
    let (light, rate) = rates.iter().min_by_key(|(_, rate)| **rate)?;
    let difference = rates.get(&heavy)? - rate;
    (difference >= DIFFERENCE_MIN.max(*rate)).then_some((*light, difference))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shards::plan::plan_moves;
    use crate::shards::slots::plan_swaps;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    /// Simulates an hour of balancing. Node 1 initially owns one shard for each delivery rate in `rates`. `is_busy`
    /// returns whether those shards deliver in a given second. Returns the nodes' rates, sorted, and the number of
    /// times that a busy shard moved.
    fn simulate(rates: &[u32], is_busy: impl Fn(u64) -> bool) -> (Vec<u32>, usize) {
        let mut at = plan_moves(&NODES.into(), &BTreeMap::new());
        let first_node_shards = at
            .iter()
            .filter(|(_, node)| **node == NODES[0])
            .map(|(shard, _)| *shard);
        let rates: BTreeMap<ShardId, u32> = first_node_shards.step_by(7).zip(rates.iter().copied()).collect();
        let load = |at: &BTreeMap<ShardId, NodeId>, node, is_busy: bool| {
            let mut busiest = rates.clone();
            busiest.retain(|shard, _| at[shard] == node && is_busy);
            DeliveryLoad {
                deliveries_per_second: busiest.values().sum(),
                busiest,
                ..DeliveryLoad::default()
            }
        };
        let mut rebalancer = LoadRebalancer::default();
        let start = Instant::now();
        let mut count = 0;
        for second in 0..3600 {
            let loads = NODES.map(|node| (node, load(&at, node, is_busy(second)))).into();
            let mut swaps = rebalancer.plan_swaps(&at, &loads, start + Duration::from_secs(second));
            if second % 300 == 299 && swaps.is_empty() {
                swaps = plan_swaps(&at, &rebalancer.pinned_shards(&loads), 64);
            }
            count += swaps
                .iter()
                .flatten()
                .filter(|(shard, _)| rates.contains_key(shard))
                .count();
            at.extend(swaps.into_iter().flatten());
        }
        assert!(
            plan_moves(&NODES.into(), &at).is_empty(),
            "the counts are still even"
        );
        let mut totals = NODES
            .map(|node| load(&at, node, true).deliveries_per_second)
            .to_vec();
        totals.sort_unstable();
        (totals, count)
    }

    #[test]
    fn busy_shards_rebalance_only_once() {
        assert_eq!(simulate(&[500; 6], |_| true), (vec![1000; 3], 4));
        assert_eq!(simulate(&[500, 500], |_| true), (vec![0, 500, 500], 1));
        assert_eq!(simulate(&[900, 300, 300], |_| true).0, [300, 300, 900]);
    }

    #[test]
    fn ignores_lone_hot_shard_low_load_and_bursts() {
        assert_eq!(simulate(&[5000], |_| true).1, 0);
        assert_eq!(simulate(&[30; 3], |_| true).1, 0);
        assert_eq!(simulate(&[500; 6], |second| second % 20 < 8).1, 0);
    }

    #[test]
    fn stalled_node_gets_no_more_shards() {
        let nodes = [NODES[0], NODES[1]];
        let mut at = plan_moves(&nodes.into(), &BTreeMap::new());
        let mut rebalancer = LoadRebalancer::default();
        let start = Instant::now();

        let rounds = (0..300).filter(|second| {
            let own = at.iter().filter(|(_, node)| **node == nodes[0]);
            let busy = DeliveryLoad {
                deliveries_per_second: 4000,
                busiest: own.step_by(9).take(8).map(|(shard, _)| (*shard, 500)).collect(),
                ..DeliveryLoad::default()
            };
            let loads = [(nodes[0], busy), (nodes[1], DeliveryLoad::default())].into();
            let swaps = rebalancer.plan_swaps(&at, &loads, start + Duration::from_secs(*second));
            at.extend(swaps.iter().flatten().copied());
            !swaps.is_empty()
        });

        assert_eq!(rounds.count(), 1);
    }
}
