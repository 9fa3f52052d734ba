//! The `members` fault, which changes the membership under load. It replaces a live or dead node, or adds one node and
//! removes another.

use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::v1;

use crate::cluster::Cluster;
use crate::context::RunContext;
use crate::eventually::poll;
use crate::faults::{Fault, FaultError, machine_error, wait_until_caught_up};
use crate::node::EXIT_REMOVED;
use crate::rng::SeededRng;

/// How long a membership change is retried. A leader under heavy load, for example after a fault, may take a while to
/// process the request.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout for a removed node to exit. The node first hands over its shards, which is slow on a loaded machine.
const EXIT_TIMEOUT: Duration = Duration::from_secs(300);

/// Adds, removes or replaces a member.
pub(super) struct MembershipFault;

#[async_trait]
impl Fault for MembershipFault {
    fn name(&self) -> &'static str {
        "members"
    }

    fn description(&self) -> &'static str {
        "replaces a live or dead node, or adds one node and removes another"
    }

    fn is_exclusive(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let cluster = &context.cluster;
        wait_until_caught_up(context).await?;
        // Skip this fault if the cluster includes an older version. Such a cluster stays on the old data format or
        // reports no format, and cannot change its membership.
        let status = cluster.status().await.unwrap_or_default();
        let newest = |member: &v1::Member| status.format > 0 && member.format == status.format;
        if !status.members.iter().all(newest) {
            return Ok(());
        }
        let Some(leaving) = rng.pick(&cluster.ids()) else {
            return Ok(());
        };
        let Some(mut nodes) = cluster.try_lock_nodes(&[leaving]) else {
            return Ok(());
        };
        let joining = cluster.start_node().await.map_err(machine_error)?;
        let successor = cluster.addresses(joining);
        let mode = rng.index_below(3);
        let text = match mode {
            0 => format!("node {joining} replaces node {leaving}"),
            1 => format!("node {joining} replaces node {leaving}, which is dead"),
            _ => format!("node {joining} joins, then node {leaving} leaves"),
        };
        let _under_way = context.begin_fault(self.name(), text);
        for node in &mut nodes {
            node.mark_removed();
            if mode == 1 {
                node.kill();
            }
        }
        if mode < 2 {
            let replace = v1::ReplaceMemberRequest {
                node: leaving,
                successor,
            };
            request_change(cluster, &MembershipChange::Replace(replace)).await?;
        } else {
            request_change(
                cluster,
                &MembershipChange::Add(v1::AddMemberRequest { member: successor }),
            )
            .await?;
            wait_until_caught_up(context).await?;
            request_change(
                cluster,
                &MembershipChange::Remove(v1::RemoveMemberRequest { node: leaving }),
            )
            .await?;
        }
        for node in &mut nodes {
            if mode != 1 && !node.wait_for_exit_code(&[EXIT_REMOVED], EXIT_TIMEOUT).await {
                let reason = format!(
                    "node {leaving} was removed from the cluster, but did not exit within {EXIT_TIMEOUT:?}"
                );
                return Err(FaultError::TimedOut(reason));
            }
        }
        cluster.untrack_node(leaving);
        wait_until_caught_up(context).await
    }
}

/// A membership change request.
enum MembershipChange {
    Add(v1::AddMemberRequest),
    Remove(v1::RemoveMemberRequest),
    Replace(v1::ReplaceMemberRequest),
}

/// Retries a membership change until the cluster accepts it. Retrying is safe because the requests are idempotent.
async fn request_change(cluster: &Cluster, change: &MembershipChange) -> Result<(), FaultError> {
    let client = cluster.cluster_client().map_err(FaultError::Machine)?;
    let result = poll(RETRY_TIMEOUT, || async {
        let result = match change {
            MembershipChange::Add(add) => client.add_member(add.clone()).await.map(drop),
            MembershipChange::Remove(remove) => client.remove_member(*remove).await.map(drop),
            MembershipChange::Replace(replace) => client.replace_member(replace.clone()).await.map(drop),
        };
        result.map_err(|error| error.to_string())
    });
    result.await.map_err(|last_error| {
        FaultError::TimedOut(format!(
            "the membership change was not accepted within {RETRY_TIMEOUT:?}: {last_error}"
        ))
    })
}
