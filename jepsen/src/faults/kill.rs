//! The `kill` fault, which crashes nodes.

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, Struck, broken, hold};
use crate::world::World;

/// Sends SIGKILL to nodes and restarts them later.
pub(super) struct Kill;

#[async_trait]
impl Fault for Kill {
    fn name(&self) -> &'static str {
        "kill"
    }

    fn about(&self) -> &'static str {
        "sends SIGKILL to the leader, a follower, a majority or all nodes"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Some(mut struck) = Struck::choose(world, chance, &Target::ALL).await else {
            return Ok(());
        };
        let _under_way = world.begin_fault(self.name(), struck.who());
        for node in &mut struck.nodes {
            node.kill();
        }
        hold(chance, 100, 5_000).await;
        for node in &mut struck.nodes {
            node.start().map_err(broken)?;
        }
        Ok(())
    }
}
