//! The `delay` fault, which adds latency to the links between nodes.

use std::time::Duration;

use async_trait::async_trait;

use crate::chance::Chance;
use crate::faults::{Broken, Fault, hold};
use crate::world::World;

/// Slows down every link by a random delay.
pub(super) struct Delay;

#[async_trait]
impl Fault for Delay {
    fn name(&self) -> &'static str {
        "delay"
    }

    fn about(&self) -> &'static str {
        "adds a different random delay to each link between nodes"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Ok(_links) = world.links.try_lock() else {
            return Ok(());
        };
        let longest = chance.between(Duration::from_millis(20), Duration::from_millis(200));
        let text = format!("every link is delayed by up to {} ms", longest.as_millis());
        let _under_way = world.begin_fault(self.name(), text);
        let ids = world.cluster.ids();
        for from in &ids {
            for to in ids.iter().filter(|to| *to != from) {
                let by = chance.between(Duration::from_millis(1), longest);
                world.cluster.network().slow(*from, *to, by);
            }
        }
        hold(chance, 3_000, 7_000).await;
        world.cluster.network().heal();
        Ok(())
    }
}
