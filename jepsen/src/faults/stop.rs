//! The `stop` fault, which suspends processes and resumes them later. It simulates a paused machine or any long stall.

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, TargetNodes, sleep_random};
use crate::rng::SeededRng;

/// Sends SIGSTOP to nodes, and SIGCONT later.
pub(super) struct SuspendFault;

#[async_trait]
impl Fault for SuspendFault {
    fn name(&self) -> &'static str {
        "stop"
    }

    fn description(&self) -> &'static str {
        "sends SIGSTOP to the leader, a follower, a majority or all nodes, and SIGCONT later"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Some(targeted) = TargetNodes::choose(context, rng, &FaultTarget::ALL).await else {
            return Ok(());
        };
        let text = targeted.describe_role_first();
        let _under_way = context
            .begin_fault(self.name(), text)
            .with_suspended_nodes(&targeted.ids);
        for node in &targeted.nodes {
            node.suspend();
        }
        sleep_random(rng, 500, 6_000).await;
        for node in &targeted.nodes {
            node.resume();
        }
        Ok(())
    }
}
