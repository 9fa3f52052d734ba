//! The `partition` fault, which isolates the leader, splits the cluster in two, or cuts one direction of a link.

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, format_node_ids, sleep_random};
use crate::rng::SeededRng;

/// Cuts links between nodes.
pub(super) struct PartitionFault;

#[async_trait]
impl Fault for PartitionFault {
    fn name(&self) -> &'static str {
        "partition"
    }

    fn description(&self) -> &'static str {
        "isolates the leader, splits the cluster in two, or blocks the connections that one node opens to \
         another"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Ok(_links) = context.links.try_lock() else {
            return Ok(());
        };
        let network = context.cluster.network();
        let all = context.cluster.ids();
        // Isolate the leader in half of the cases. That finds the most bugs, because an isolated leader does not know
        // that it has been replaced.
        let (side, others) = match rng.index_below(4) {
            0 | 1 => {
                // Wait until the same node has been the leader for a while. A newly elected leader has not acknowledged
                // any events yet, so isolating it would test little.
                let mut leader = context.cluster.select_targets(FaultTarget::Leader, rng).await;
                for _ in 0..5 {
                    sleep_random(rng, 1_000, 1_500).await;
                    let current_leader = context.cluster.select_targets(FaultTarget::Leader, rng).await;
                    if current_leader == leader {
                        break;
                    }
                    leader = current_leader;
                }
                let others = all.iter().copied().filter(|id| !leader.contains(id)).collect();
                (leader, others)
            }
            2 => {
                let mut side = rng.shuffle(all.clone());
                let others = side.split_off((side.len() - 1) / 2);
                (side, others)
            }
            _ => {
                let pair = rng.shuffle(all.clone());
                let [from, to, ..] = pair.as_slice() else {
                    return Ok(());
                };
                let text = format!("connections from node {from} to node {to} are cut");
                let _under_way = context.begin_fault(self.name(), text);
                network.cut_link(*from, *to);
                sleep_random(rng, 3_000, 8_000).await;
                network.heal();
                return Ok(());
            }
        };
        let text = format!(
            "{} cut off from {}",
            format_node_ids(&side),
            format_node_ids(&others)
        );
        let _under_way = context.begin_fault(self.name(), text).with_isolated_nodes(&side);
        for from in &side {
            for to in &others {
                network.cut_link(*from, *to);
                network.cut_link(*to, *from);
            }
        }
        sleep_random(rng, 4_000, 9_000).await;
        network.heal();
        Ok(())
    }
}
