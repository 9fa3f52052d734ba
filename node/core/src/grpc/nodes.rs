//! The `pushrail.v1.Nodes` service, which drains and resumes this node. The replica hands over shards and leadership,
//! and this service reports the progress.

use pushrail_api::v1::nodes_server;
use pushrail_api::v1::{DrainNodeRequest, DrainNodeResponse, ResumeNodeRequest, ResumeNodeResponse};
use pushrail_machine::query::assignment;
use pushrail_model::ids::NodeId;
use pushrail_raft::config::LEASE_DURATION;
use pushrail_raft::error::IneligibleMember;
use pushrail_raft::state::view::Freshness;
use pushrail_raft::status::health::{ClusterHealth, Fault};
use pushrail_raft::status::{MemberStatus, RaftRole};
use tonic::{Request, Response};
use tracing::info;

use crate::grpc::rpc::{RpcResult, write_result_to_response};
use crate::grpc::service;
use crate::operations::error::ApiError;
use crate::operations::status;

service!(
    /// Drains and resumes this node.
    NodesService
);

#[tonic::async_trait]
impl nodes_server::Nodes for NodesService {
    async fn drain(&self, request: Request<DrainNodeRequest>) -> RpcResult<DrainNodeResponse> {
        write_result_to_response(self.drain_node(request.get_ref().node).await)
    }

    async fn resume(&self, request: Request<ResumeNodeRequest>) -> RpcResult<ResumeNodeResponse> {
        self.check_request_targets_this_node(request.get_ref().node)
            .map_err(status::from_write_error)?;
        let replica = self.operations.replica();
        if replica.is_drained() || replica.withdrawal_reason().is_some() {
            info!("node resumed");
            replica.return_to_service();
        }
        let health = replica.cluster_health().local;
        let fault = health.withdrawn.and(health.fault);
        Ok(Response::new(ResumeNodeResponse {
            node: replica.node_id().0,
            withdrawn_reason: fault.map(Fault::description).unwrap_or_default().to_owned(),
        }))
    }
}

impl NodesService {
    /// Rejects a request that names another node. A load balancer may have routed such a request to this node.
    fn check_request_targets_this_node(&self, node: u64) -> Result<(), ApiError> {
        let this_node = self.operations.replica().node_id();
        if node == 0 || node == this_node.0 {
            return Ok(());
        }
        Err(ApiError::invalid(
            "node",
            format!("the request reached the wrong node: this is node {this_node}, not node {node}"),
        ))
    }

    async fn drain_node(&self, node: u64) -> Result<DrainNodeResponse, ApiError> {
        self.check_request_targets_this_node(node)?;
        let replica = self.operations.replica();
        if !replica.status().initialised {
            return Err(ApiError::NotFormed);
        }
        if replica.withdrawal_reason().is_some() {
            // The others have already taken over, and a stalled node may not even know their leader.
            replica.drain();
        } else if !replica.is_drained() {
            let members = replica.cluster_status().await?.members;
            let others = members.iter().filter(|member| member.node != replica.node_id());
            let health = replica.cluster_health();
            let blockers: Vec<_> = others.map(|member| takeover_blocker(member, &health)).collect();
            if blockers.iter().all(Option::is_some) {
                return Err(ApiError::LastInService(blockers.into_iter().flatten().collect()));
            }
            info!("draining this node: handing over its shards and leadership");
            replica.drain();
        }
        self.drain_progress().await
    }

    /// Reports the shards and the leadership that this node has yet to hand over, according to its own state.
    async fn drain_progress(&self) -> Result<DrainNodeResponse, ApiError> {
        let replica = self.operations.replica();
        let node = replica.node_id();
        // A stalled node cannot see in its own state that its shards have moved. Without a lease, it has lost them.
        if replica.withdrawal_reason().is_some_and(Fault::delays_state) && !replica.lease().is_held() {
            return Ok(DrainNodeResponse {
                node: node.0,
                done: true,
                ..DrainNodeResponse::default()
            });
        }
        let owned = replica.read(Freshness::Local, move |view| {
            let rows = assignment::list_all(view)?
                .into_iter()
                .map(|(_, ownership)| ownership);
            Ok::<_, ApiError>(
                rows.filter(|ownership| ownership.owner == node)
                    .collect::<Vec<_>>(),
            )
        });
        let owned = owned.await?.value?;
        let moving = owned.iter().filter(|ownership| ownership.moving_to.is_some());
        let moving = moving.count();
        let leader = replica.status().role == RaftRole::Leader;
        let mut waits = Vec::new();
        if leader {
            waits.push("another node to catch up and take over as leader".to_owned());
        }
        if owned.len() > moving {
            let remaining = owned.len() - moving;
            waits.push(format!(
                "the leader to move {} to other nodes",
                format_shard_count(remaining)
            ));
        }
        if moving > 0 {
            waits.push(format!("attempts to finish in {}", format_shard_count(moving)));
        }
        Ok(DrainNodeResponse {
            node: node.0,
            done: waits.is_empty(),
            leader,
            shards_owned: u32::try_from(owned.len()).unwrap_or(u32::MAX),
            waits_for: waits.join("; "),
        })
    }
}

fn format_shard_count(count: usize) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{count} shard{s}")
}

/// Returns why a member cannot take over this node's work, or `None` if it can.
fn takeover_blocker(member: &MemberStatus, health: &ClusterHealth) -> Option<IneligibleMember> {
    Some(IneligibleMember {
        node: member.node,
        address: member.addresses.peer.clone(),
        reason: takeover_blocker_from_health(member.node, health)
            .or_else(|| takeover_blocker_from_report(member))?,
    })
}

/// Returns the fault or the broken links that keep `node` from taking over.
fn takeover_blocker_from_health(node: NodeId, health: &ClusterHealth) -> Option<String> {
    let peer = health.peers.get(&node)?;
    // A node that has a fault itself may hand over to one that keeps working despite a fault.
    let fault = peer.fault.filter(|_| health.local.fault.is_none());
    if let Some(fault) = peer.withdrawn.or(fault) {
        return Some(format!("cannot take over, because {}", fault.description()));
    }
    // Only links to healthy nodes count, because the network is not to blame if a dead or stalled node is silent.
    let is_healthy = |other: &NodeId| {
        let responds = health.local.links.get(other).is_some_and(Option::is_some);
        responds && health.peers.get(other).is_none_or(|other| other.fault.is_none())
    };
    let links = peer.links.iter().filter(|(other, _)| is_healthy(other));
    let (working, broken): (Vec<_>, Vec<_>) = links.partition(|(_, round_trip)| round_trip.is_some());
    let (other, _) = broken.first()?;
    let has_majority = (working.len() + 1) * 2 > health.local.links.len() + 1;
    (!has_majority).then(|| format!("cannot reach node {other}: fix the network between them"))
}

/// Returns what in a member's last report to the leader keeps it from taking over.
fn takeover_blocker_from_report(member: &MemberStatus) -> Option<String> {
    let reason = match &member.report {
        Some((report, ago)) if *ago < LEASE_DURATION => {
            if report.drained {
                "is drained: resume it"
            } else if report.leaving {
                "is stopping"
            } else if report.behind || !member.voter {
                "has not caught up yet"
            } else {
                return None;
            }
        }
        Some(_) | None => "is not responding: start it",
    };
    Some(reason.to_owned())
}
