//! The `rolling` fault, which restarts each node gracefully in turn, waiting for all nodes to catch up in between.

use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Client, v1};

use crate::chance::Chance;
use crate::eventually::poll;
use crate::faults::{Broken, Fault, STOPS_WITHIN, broken, level, names};
use crate::world::World;

/// The timeout for a node to hand over its shards, which allows for a slow machine.
const DRAINED_WITHIN: Duration = Duration::from_secs(120);

/// Restarts all nodes, one by one.
pub(super) struct Rolling;

#[async_trait]
impl Fault for Rolling {
    fn name(&self) -> &'static str {
        "rolling"
    }

    fn about(&self) -> &'static str {
        "restarts all nodes one by one, sometimes draining them first; with --other-binary, they may switch versions"
    }

    fn is_alone(&self) -> bool {
        true
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let cluster = &world.cluster;
        level(world).await?;
        let ids = chance.shuffled(cluster.ids());
        // Drain nodes only if they all run the same binary, because an older version may not support draining.
        let drains = cluster.programs().len() == 1 && chance.one_in(2);
        let how = if drains { ", each drained first" } else { "" };
        let _under_way = world.begin_fault(self.name(), format!("{} in turn{how}", names(&ids)));
        for id in ids {
            if drains && let Some(client) = cluster.client(id) {
                drain(&client, id).await?;
            }
            for mut node in cluster.claim(&[id]).unwrap_or_default() {
                node.terminate(STOPS_WITHIN).await;
                if let Some(program) = chance.pick(cluster.programs()) {
                    node.set_program(&program);
                }
                node.start().map_err(broken)?;
            }
            level(world).await?;
        }
        Ok(())
    }
}

async fn drain(client: &Client, node: u64) -> Result<(), Broken> {
    let drained = poll(DRAINED_WITHIN, || async {
        let answer = client.drain_node(v1::DrainNodeRequest { node }).await;
        let answer = answer.map_err(|error| error.to_string())?;
        answer.done.then_some(()).ok_or(answer.waits_for)
    });
    let late = |saw| {
        Broken::Late(format!(
            "node {node} was not drained within {DRAINED_WITHIN:?}: {saw}"
        ))
    };
    drained.await.map_err(late)
}
