//! The `restart` fault, which restarts a node gracefully. If two binaries are given, the node may switch versions.

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, STOPS_WITHIN, Struck, broken, hold};
use crate::world::World;

/// Sends SIGTERM to a node and starts it again.
pub(super) struct Restart;

#[async_trait]
impl Fault for Restart {
    fn name(&self) -> &'static str {
        "restart"
    }

    fn about(&self) -> &'static str {
        "restarts a node gracefully; with --other-binary, the node may switch versions"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Some(mut struck) = Struck::choose(world, chance, &[Target::Leader, Target::Follower]).await
        else {
            return Ok(());
        };
        let _under_way = world.begin_fault(self.name(), struck.who());
        for node in &mut struck.nodes {
            node.terminate(STOPS_WITHIN).await;
            if let Some(program) = chance.pick(world.cluster.programs()) {
                node.set_program(&program);
            }
            hold(chance, 0, 1_000).await;
            node.start().map_err(broken)?;
        }
        Ok(())
    }
}
