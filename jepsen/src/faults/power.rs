//! The `power` fault, which simulates a power failure. Data that has not been synced to disk is lost, either entirely
//! or in part (a torn write).

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, TargetNodes, machine_error, sleep_random};
use crate::rng::SeededRng;

/// Cuts the power of one node, or of all nodes at once.
pub(super) struct PowerFault;

#[async_trait]
impl Fault for PowerFault {
    fn name(&self) -> &'static str {
        "power"
    }

    fn description(&self) -> &'static str {
        "simulates a power failure of one node or all nodes, which loses unsynced data"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let targets = [
            FaultTarget::Leader,
            FaultTarget::Follower,
            FaultTarget::All,
            FaultTarget::All,
        ];
        let Some(mut targeted) = TargetNodes::choose(context, rng, &targets).await else {
            return Ok(());
        };
        let text = targeted.describe_role_first();
        let mut active_fault = context.begin_fault(self.name(), text);
        // Order: kill all target nodes before discarding any unsynced data, so that they lose power at the same time.
        for node in &mut targeted.nodes {
            node.kill();
        }
        let mut files = 0;
        let mut bytes = 0;
        for node in &targeted.nodes {
            let cut = node.shim().cut_power(rng).map_err(machine_error)?;
            files += cut.files;
            bytes += cut.bytes;
        }
        let lost = format!("; {bytes} unsynced bytes in {files} files were lost");
        active_fault.fault.text.push_str(&lost);
        sleep_random(rng, 0, 3_000).await;
        for node in &mut targeted.nodes {
            node.start().map_err(machine_error)?;
        }
        Ok(())
    }
}
