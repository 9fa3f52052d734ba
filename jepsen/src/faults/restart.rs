//! The `restart` fault, which restarts a node gracefully. If two binaries are given, the node may switch versions.

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, STOP_TIMEOUT, TargetNodes, machine_error, sleep_random};
use crate::rng::SeededRng;

/// Sends SIGTERM to a node and starts it again.
pub(super) struct RestartFault;

#[async_trait]
impl Fault for RestartFault {
    fn name(&self) -> &'static str {
        "restart"
    }

    fn description(&self) -> &'static str {
        "restarts a node gracefully; with --other-binary, the node may switch versions"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let Some(mut targeted) =
            TargetNodes::choose(context, rng, &[FaultTarget::Leader, FaultTarget::Follower]).await
        else {
            return Ok(());
        };
        let _under_way = context.begin_fault(self.name(), targeted.describe_role_first());
        for node in &mut targeted.nodes {
            node.terminate(STOP_TIMEOUT).await;
            if let Some(program) = rng.pick(context.cluster.programs()) {
                node.set_program(&program);
            }
            sleep_random(rng, 0, 1_000).await;
            node.start().map_err(machine_error)?;
        }
        Ok(())
    }
}
