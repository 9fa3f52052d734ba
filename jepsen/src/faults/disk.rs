//! The `disk` fault, which makes a node's disk fail. The node is expected to exit immediately, even if it could still
//! do work that needs no disk.

use std::time::Duration;

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, TargetNodes, machine_error, sleep_random};
use crate::rng::SeededRng;

/// The exit code of a node whose disk has failed.
const EXIT_DISK_FAILED: i32 = 74;
/// The time within which a node must exit after its disk has failed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Simulates a full disk or failing fsyncs.
pub(super) struct DiskFault;

#[async_trait]
impl Fault for DiskFault {
    fn name(&self) -> &'static str {
        "disk"
    }

    fn description(&self) -> &'static str {
        "makes one node's fsync calls fail, or makes its disk appear full; the node must then exit"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Some(mut targeted) =
            TargetNodes::choose(context, rng, &[FaultTarget::Leader, FaultTarget::Follower]).await
        else {
            return Ok(());
        };
        let full = rng.one_in(2);
        let description = if full {
            "has a full disk"
        } else {
            "cannot sync its disk"
        };
        let text = format!("{} {description}", targeted.describe_ids_first());
        let mut active_fault = context.begin_fault(self.name(), text);
        for node in &mut targeted.nodes {
            if full {
                node.shim().fill_disk(true).map_err(machine_error)?;
            } else {
                node.shim().fail_syncs(true).map_err(machine_error)?;
            }
            if !node.wait_for_exit_code(&[EXIT_DISK_FAILED], EXIT_TIMEOUT).await {
                let violation = format!(
                    "node {} did not exit with code {EXIT_DISK_FAILED} after its disk failed",
                    node.id()
                );
                active_fault.fault.unmet = Some(violation);
                node.kill();
            }
            node.shim().fill_disk(false).map_err(machine_error)?;
            node.shim().fail_syncs(false).map_err(machine_error)?;
        }
        sleep_random(rng, 0, 2_000).await;
        for node in &mut targeted.nodes {
            node.start().map_err(machine_error)?;
        }
        Ok(())
    }
}
