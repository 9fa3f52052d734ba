//! The `disk` fault, which makes a node's disk fail. The node is expected to exit immediately, even if it could still
//! do work that needs no disk.

use std::time::Duration;

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, Struck, broken, hold};
use crate::world::World;

/// The exit code of a node whose disk has failed.
const DISK_FAILED: i32 = 74;
/// The time within which a node must exit after its disk has failed.
const ENDS_WITHIN: Duration = Duration::from_secs(20);

/// Simulates a full disk or failing fsyncs.
pub(super) struct Disk;

#[async_trait]
impl Fault for Disk {
    fn name(&self) -> &'static str {
        "disk"
    }

    fn about(&self) -> &'static str {
        "makes one node's fsync calls fail, or makes its disk appear full; the node must then exit"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let Some(mut struck) = Struck::choose(world, chance, &[Target::Leader, Target::Follower]).await
        else {
            return Ok(());
        };
        let full = chance.one_in(2);
        let what = if full {
            "has a full disk"
        } else {
            "cannot sync its disk"
        };
        let text = format!("{} {what}", struck.named());
        let mut under_way = world.begin_fault(self.name(), text);
        for node in &mut struck.nodes {
            if full {
                node.shim().fill_disk(true).map_err(broken)?;
            } else {
                node.shim().fail_syncs(true).map_err(broken)?;
            }
            if !node.ends_with(&[DISK_FAILED], ENDS_WITHIN).await {
                let unmet = format!(
                    "node {} did not exit with code {DISK_FAILED} after its disk failed",
                    node.id()
                );
                under_way.fault.unmet = Some(unmet);
                node.kill();
            }
            node.shim().fill_disk(false).map_err(broken)?;
            node.shim().fail_syncs(false).map_err(broken)?;
        }
        hold(chance, 0, 2_000).await;
        for node in &mut struck.nodes {
            node.start().map_err(broken)?;
        }
        Ok(())
    }
}
