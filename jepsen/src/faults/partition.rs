//! The `partition` fault, which isolates the leader, splits the cluster in two, or cuts one direction of a link.

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, hold, names};
use crate::world::World;

/// Cuts links between nodes.
pub(super) struct Partition;

#[async_trait]
impl Fault for Partition {
    fn name(&self) -> &'static str {
        "partition"
    }

    fn about(&self) -> &'static str {
        "isolates the leader, splits the cluster in two, or blocks the connections that one node opens to \
         another"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Ok(_links) = world.links.try_lock() else {
            return Ok(());
        };
        let network = world.cluster.network();
        let all = world.cluster.ids();
        // Isolate the leader in half of the cases. That finds the most bugs, because an isolated leader does not know
        // that it has been replaced.
        let (one, others) = match chance.below(4) {
            0 | 1 => {
                // Wait until the same node has been the leader for a while. A newly elected leader has not acknowledged
                // any events yet, so isolating it would test little.
                let mut leader = world.cluster.victims(Target::Leader, chance).await;
                for _ in 0..5 {
                    hold(chance, 1_000, 1_500).await;
                    let still = world.cluster.victims(Target::Leader, chance).await;
                    if still == leader {
                        break;
                    }
                    leader = still;
                }
                let others = all.iter().copied().filter(|id| !leader.contains(id)).collect();
                (leader, others)
            }
            2 => {
                let mut one = chance.shuffled(all.clone());
                let others = one.split_off((one.len() - 1) / 2);
                (one, others)
            }
            _ => {
                let pair = chance.shuffled(all.clone());
                let [from, to, ..] = pair.as_slice() else {
                    return Ok(());
                };
                let text = format!("connections from node {from} to node {to} are cut");
                let _under_way = world.begin_fault(self.name(), text);
                network.cut(*from, *to);
                hold(chance, 3_000, 8_000).await;
                network.heal();
                return Ok(());
            }
        };
        let text = format!("{} cut off from {}", names(&one), names(&others));
        let _under_way = world.begin_fault(self.name(), text).cuts_off(&one);
        for from in &one {
            for to in &others {
                network.cut(*from, *to);
                network.cut(*to, *from);
            }
        }
        hold(chance, 4_000, 9_000).await;
        network.heal();
        Ok(())
    }
}
