//! The `stop` fault, which suspends processes and resumes them later. It simulates a paused machine or any long stall.

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, Struck, hold};
use crate::world::World;

/// Sends SIGSTOP to nodes, and SIGCONT later.
pub(super) struct Stop;

#[async_trait]
impl Fault for Stop {
    fn name(&self) -> &'static str {
        "stop"
    }

    fn about(&self) -> &'static str {
        "sends SIGSTOP to the leader, a follower, a majority or all nodes, and SIGCONT later"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Some(struck) = Struck::choose(world, chance, &Target::ALL).await else {
            return Ok(());
        };
        let text = struck.who();
        let _under_way = world.begin_fault(self.name(), text).stops(&struck.ids);
        for node in &struck.nodes {
            node.stop();
        }
        hold(chance, 500, 6_000).await;
        for node in &struck.nodes {
            node.go_on();
        }
        Ok(())
    }
}
