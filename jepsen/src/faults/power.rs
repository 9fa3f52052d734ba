//! The `power` fault, which simulates a power failure. Data that has not been synced to disk is lost, either entirely
//! or in part (a torn write).

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, Struck, broken, hold};
use crate::world::World;

/// Cuts the power of one node, or of all nodes at once.
pub(super) struct Power;

#[async_trait]
impl Fault for Power {
    fn name(&self) -> &'static str {
        "power"
    }

    fn about(&self) -> &'static str {
        "simulates a power failure of one node or all nodes, which loses unsynced data"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let targets = [Target::Leader, Target::Follower, Target::All, Target::All];
        let Some(mut struck) = Struck::choose(world, chance, &targets).await else {
            return Ok(());
        };
        let text = struck.who();
        let mut under_way = world.begin_fault(self.name(), text);
        // Order: kill all target nodes before discarding any unsynced data, so that they lose power at the same time.
        for node in &mut struck.nodes {
            node.kill();
        }
        let (mut files, mut bytes) = (0, 0);
        for node in &struck.nodes {
            let cut = node.shim().cut_power(&node.data(), chance).map_err(broken)?;
            files += cut.files;
            bytes += cut.bytes;
        }
        let lost = format!("; {bytes} unsynced bytes in {files} files were lost");
        under_way.fault.text.push_str(&lost);
        hold(chance, 0, 3_000).await;
        for node in &mut struck.nodes {
            node.start().map_err(broken)?;
        }
        Ok(())
    }
}
