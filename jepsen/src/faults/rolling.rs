//! The `rolling` fault, which restarts each node gracefully in turn, waiting for all nodes to catch up in between.

use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Client, v1};

use crate::context::RunContext;
use crate::eventually::poll;
use crate::faults::{Fault, FaultError, STOP_TIMEOUT, format_node_ids, machine_error, wait_until_caught_up};
use crate::rng::SeededRng;

/// The timeout for a node to hand over its shards, which allows for a slow machine.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);

/// Restarts all nodes, one by one.
pub(super) struct RollingRestartFault;

#[async_trait]
impl Fault for RollingRestartFault {
    fn name(&self) -> &'static str {
        "rolling"
    }

    fn description(&self) -> &'static str {
        "restarts all nodes one by one, sometimes draining them first; with --other-binary, they may switch versions"
    }

    fn is_exclusive(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let cluster = &context.cluster;
        wait_until_caught_up(context).await?;
        let ids = rng.shuffle(cluster.ids());
        // Drain nodes only if they all run the same binary, because an older version may not support draining.
        let drains = cluster.programs().len() == 1 && rng.one_in(2);
        let suffix = if drains { ", each drained first" } else { "" };
        let _under_way =
            context.begin_fault(self.name(), format!("{} in turn{suffix}", format_node_ids(&ids)));
        for id in ids {
            if drains && let Some(client) = cluster.client(id) {
                drain_node(&client, id).await?;
            }
            for mut node in cluster.try_lock_nodes(&[id]).unwrap_or_default() {
                node.terminate(STOP_TIMEOUT).await;
                if let Some(program) = rng.pick(cluster.programs()) {
                    node.set_program(&program);
                }
                node.start().map_err(machine_error)?;
            }
            wait_until_caught_up(context).await?;
        }
        Ok(())
    }
}

async fn drain_node(client: &Client, node: u64) -> Result<(), FaultError> {
    let drained = poll(DRAIN_TIMEOUT, || async {
        let response = client.drain_node(v1::DrainNodeRequest { node }).await;
        let response = response.map_err(|error| error.to_string())?;
        response.done.then_some(()).ok_or(response.waits_for)
    });
    let timeout_error = |last_error| {
        FaultError::TimedOut(format!(
            "node {node} was not drained within {DRAIN_TIMEOUT:?}: {last_error}"
        ))
    };
    drained.await.map_err(timeout_error)
}
