//! The `kill` fault, which crashes nodes.

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, TargetNodes, machine_error, sleep_random};
use crate::rng::SeededRng;

/// Sends SIGKILL to nodes and restarts them later.
pub(super) struct KillFault;

#[async_trait]
impl Fault for KillFault {
    fn name(&self) -> &'static str {
        "kill"
    }

    fn description(&self) -> &'static str {
        "sends SIGKILL to the leader, a follower, a majority or all nodes"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Some(mut targeted) = TargetNodes::choose(context, rng, &FaultTarget::ALL).await else {
            return Ok(());
        };
        let _under_way = context.begin_fault(self.name(), targeted.describe_role_first());
        for node in &mut targeted.nodes {
            node.kill();
        }
        sleep_random(rng, 100, 5_000).await;
        for node in &mut targeted.nodes {
            node.start().map_err(machine_error)?;
        }
        Ok(())
    }
}
