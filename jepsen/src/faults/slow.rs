//! The `slow` fault, which slows down the syncs of all nodes equally, and usually forces an election.

use std::time::Duration;

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, format_node_ids, lasting, machine_error};
use crate::rng::SeededRng;

/// Delays the syncs of all nodes.
pub(super) struct SlowDisksFault;

#[async_trait]
impl Fault for SlowDisksFault {
    fn name(&self) -> &'static str {
        "slow"
    }

    fn description(&self) -> &'static str {
        "makes syncs take 200 to 500 ms on all nodes, and usually kills the leader"
    }

    fn is_lasting(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let cluster = &context.cluster;
        let Some(mut nodes) = cluster.try_lock_nodes(&cluster.ids()) else {
            return Ok(());
        };
        let delay = rng.duration_between(Duration::from_millis(200), Duration::from_millis(500));
        let mut text = format!("syncs take {} ms on all nodes", delay.as_millis());
        let mut killed = Vec::new();
        if !rng.one_in(3) {
            killed = cluster.select_targets(FaultTarget::Leader, rng).await;
            text.push_str(&format!(
                ", and {} (the leader) is killed",
                format_node_ids(&killed)
            ));
        }
        let mut active = context.begin_fault(self.name(), text);
        for node in &mut nodes {
            node.shim().delay_syncs(delay).map_err(machine_error)?;
            if killed.contains(&node.id()) {
                node.kill();
            }
        }
        lasting::hold(context, rng, &mut active, &killed).await;
        for node in &mut nodes {
            node.shim().delay_syncs(Duration::ZERO).map_err(machine_error)?;
            node.start().map_err(machine_error)?;
        }
        Ok(())
    }
}
