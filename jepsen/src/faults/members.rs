//! The `members` fault, which changes the membership under load. It replaces a live or dead node, or adds one node and
//! removes another.

use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::v1;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::eventually::poll;
use crate::faults::{Broken, Fault, broken, level};
use crate::node::REMOVED;
use crate::world::World;

/// How long a membership change is retried. A leader under heavy load, for example after a fault, may take a while to
/// process the request.
const ASKED_FOR: Duration = Duration::from_secs(120);
/// The timeout for a removed node to exit. The node first hands over its shards, which is slow on a loaded machine.
const ENDS_WITHIN: Duration = Duration::from_secs(300);

/// Adds, removes or replaces a member.
pub(super) struct Members;

#[async_trait]
impl Fault for Members {
    fn name(&self) -> &'static str {
        "members"
    }

    fn about(&self) -> &'static str {
        "replaces a live or dead node, or adds one node and removes another"
    }

    fn is_alone(&self) -> bool {
        true
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        let cluster = &world.cluster;
        level(world).await?;
        // Skip this fault if the cluster includes an older version. Such a cluster stays on the old data format or
        // reports no format, and cannot change its membership.
        let status = cluster.status().await.unwrap_or_default();
        let newest = |member: &v1::Member| status.format > 0 && member.format == status.format;
        if !status.members.iter().all(newest) {
            return Ok(());
        }
        let Some(leaves) = chance.pick(&cluster.ids()) else {
            return Ok(());
        };
        let Some(mut nodes) = cluster.claim(&[leaves]) else {
            return Ok(());
        };
        let joins = cluster.start_node().await.map_err(broken)?;
        let successor = cluster.addresses(joins);
        let way = chance.below(3);
        let text = match way {
            0 => format!("node {joins} replaces node {leaves}"),
            1 => format!("node {joins} replaces node {leaves}, which is dead"),
            _ => format!("node {joins} joins, then node {leaves} leaves"),
        };
        let _under_way = world.begin_fault(self.name(), text);
        for node in &mut nodes {
            node.is_to_leave();
            if way == 1 {
                node.kill();
            }
        }
        if way < 2 {
            let replace = v1::ReplaceMemberRequest {
                node: leaves,
                successor,
            };
            ask(cluster, &Change::Replace(replace)).await?;
        } else {
            ask(cluster, &Change::Add(v1::AddMemberRequest { member: successor })).await?;
            level(world).await?;
            ask(cluster, &Change::Remove(v1::RemoveMemberRequest { node: leaves })).await?;
        }
        for node in &mut nodes {
            if way != 1 && !node.ends_with(&[REMOVED], ENDS_WITHIN).await {
                let why = format!(
                    "node {leaves} was removed from the cluster, but did not exit within {ENDS_WITHIN:?}"
                );
                return Err(Broken::Late(why));
            }
        }
        cluster.forget(leaves);
        level(world).await
    }
}

/// A membership change request.
enum Change {
    Add(v1::AddMemberRequest),
    Remove(v1::RemoveMemberRequest),
    Replace(v1::ReplaceMemberRequest),
}

/// Retries a membership change until the cluster accepts it. Retrying is safe because the requests are idempotent.
async fn ask(cluster: &Cluster, change: &Change) -> Result<(), Broken> {
    let client = cluster.everyone().map_err(Broken::Machine)?;
    let asked = poll(ASKED_FOR, || async {
        let asked = match change {
            Change::Add(add) => client.add_member(add.clone()).await.map(drop),
            Change::Remove(remove) => client.remove_member(*remove).await.map(drop),
            Change::Replace(replace) => client.replace_member(replace.clone()).await.map(drop),
        };
        asked.map_err(|error| error.to_string())
    });
    asked.await.map_err(|saw| {
        Broken::Late(format!(
            "the membership change was not accepted within {ASKED_FOR:?}: {saw}"
        ))
    })
}
