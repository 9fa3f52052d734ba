//! The `pushrail.v1.Cluster` service, which forms the cluster, changes its members and reports its status.

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_api::v1::cluster_server;
use pushrail_api::v1::{
    AddMemberRequest, AddMemberResponse, ClusterStatusRequest, ClusterStatusResponse, Copying,
    InitClusterRequest, InitClusterResponse, Member, MemberAddresses, RaiseFormatRequest,
    RaiseFormatResponse, RemoveMemberRequest, RemoveMemberResponse, ReplaceMemberRequest,
    ReplaceMemberResponse, UpdateMemberRequest, UpdateMemberResponse,
};
use pushrail_machine::command::MemberChange;
use pushrail_machine::query::{self, assignment};
use pushrail_machine::restore::NO_OWNER;
use pushrail_model::ids::NodeId;
use pushrail_model::member::DesiredMember;
use pushrail_model::shard::SHARDS;
use pushrail_raft::config::LEASE_DURATION;
use pushrail_raft::error::InitError;
use pushrail_raft::state::view::Freshness;
use pushrail_raft::status::{BuildInfo, CertificateExpiry, MemberStatus, ReplicaStatus as Replication};
use pushrail_raft::types::NodeAddresses;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::convert;
use crate::grpc::cluster::member_fields::{validate_initial_members, validate_member};
use crate::grpc::cluster::member_health::{fault_to_proto, health_to_proto};
use crate::grpc::rpc::{RpcResult, read_result_to_response, write_result_to_response};
use crate::grpc::{address_check, caller, format, membership, service};
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::status;

pub(crate) mod member_fields;
mod member_health;

pub(super) use member_fields::MEMBERS_MAX;

/// How long a node with a stalled disk tries to report the status. This leaves time for a call to the leader.
const STALLED_STATUS_TIMEOUT: Duration = Duration::from_secs(2);

service!(
    /// Forms and manages the cluster.
    ClusterService
);

#[tonic::async_trait]
impl cluster_server::Cluster for ClusterService {
    async fn init(&self, request: Request<InitClusterRequest>) -> RpcResult<InitClusterResponse> {
        write_result_to_response(self.form_cluster(request.into_inner()).await)
    }

    async fn status(&self, _: Request<ClusterStatusRequest>) -> RpcResult<ClusterStatusResponse> {
        read_result_to_response(tokio::select! {
            biased;
            status = self.cluster_status() => status,
            error = self.fail_when_disk_stalls() => Err(error),
        })
    }

    async fn raise_format(&self, _: Request<RaiseFormatRequest>) -> RpcResult<RaiseFormatResponse> {
        write_result_to_response(format::raise_data_format(&self.operations).await)
    }

    async fn add_member(&self, request: Request<AddMemberRequest>) -> RpcResult<AddMemberResponse> {
        let change = |request: AddMemberRequest| {
            let (node, addresses) = validate_member("member", request.member)?;
            Ok(MemberChange::Add { node, addresses })
        };
        let token = self.change_membership(request, change).await?;
        Ok(Response::new(AddMemberResponse { token }))
    }

    async fn remove_member(&self, request: Request<RemoveMemberRequest>) -> RpcResult<RemoveMemberResponse> {
        let change = |request: RemoveMemberRequest| {
            let node = NodeId(request.node);
            Ok(MemberChange::Remove { node })
        };
        let token = self.change_membership(request, change).await?;
        Ok(Response::new(RemoveMemberResponse { token }))
    }

    async fn replace_member(
        &self,
        request: Request<ReplaceMemberRequest>,
    ) -> RpcResult<ReplaceMemberResponse> {
        let change = |request: ReplaceMemberRequest| {
            let (successor, addresses) = validate_member("successor", request.successor)?;
            Ok(MemberChange::Replace {
                node: NodeId(request.node),
                successor,
                addresses,
            })
        };
        let token = self.change_membership(request, change).await?;
        Ok(Response::new(ReplaceMemberResponse { token }))
    }

    async fn update_member(&self, request: Request<UpdateMemberRequest>) -> RpcResult<UpdateMemberResponse> {
        let change = |request: UpdateMemberRequest| {
            let (node, addresses) = validate_member("member", request.member)?;
            Ok(MemberChange::Move { node, addresses })
        };
        let token = self.change_membership(request, change).await?;
        Ok(Response::new(UpdateMemberResponse { token }))
    }
}

impl ClusterService {
    async fn change_membership<T>(
        &self,
        request: Request<T>,
        change: impl FnOnce(T) -> Result<MemberChange, ApiError>,
    ) -> Result<String, Status> {
        let actor = caller::request_actor(&self.operations, &request).map_err(status::from_write_error)?;
        let change = change(request.into_inner()).map_err(status::from_write_error)?;
        let changed = Box::pin(membership::change_members(&self.operations, change, actor));
        changed.await.map_err(status::from_write_error)
    }

    async fn form_cluster(&self, request: InitClusterRequest) -> Result<InitClusterResponse, ApiError> {
        let replica = self.operations.replica();
        let members = validate_initial_members(&request.members, replica.node_id())?;
        if !replica.status().initialised {
            let wrong_addresses = address_check::find_wrong_addresses(&members).await;
            if !wrong_addresses.is_empty() {
                return Err(ApiError::MembersIneligible(wrong_addresses));
            }
        }
        replica.init_cluster(members).await.map_err(map_init_error)?;
        // The cluster has been formed at this point, so any later error must say that the change was applied.
        let view = replica.view();
        let row = query::cluster_identity(&view).map_err(|error| read_back_error(error.into()))?;
        let row = row.ok_or(ApiError::ReadBackFailed {
            reason: "the cluster has no id yet".to_owned(),
        })?;
        Ok(InitClusterResponse {
            cluster: format_cluster_id(row.cluster),
            token: view.consistency_token().to_string(),
        })
    }

    /// Returns an error once this node's disk has stalled, so that the caller learns the cause and tries another node.
    async fn fail_when_disk_stalls(&self) -> ApiError {
        let replica = self.operations.replica();
        loop {
            tokio::time::sleep(STALLED_STATUS_TIMEOUT).await;
            if fault_to_proto(replica.cluster_health().local.fault).is_disk() {
                let reason = format!(
                    "node {} cannot read its state, because its disk has stalled",
                    replica.node_id()
                );
                return ApiError::Behind { reason };
            }
        }
    }

    async fn cluster_status(&self) -> Result<ClusterStatusResponse, ApiError> {
        let replica = self.operations.replica();
        let local_status = replica.status();
        let state_now = replica.lease().state_time_now();
        let queried = self
            .operations
            .query_allow_uninitialized(Freshness::Local, Instant::now(), |view| {
                Ok((
                    query::cluster_identity(view)?,
                    query::cluster_time(view)?,
                    query::data_format(view)?,
                    assignment::list_all(view)?,
                    query::members::desired_members(view)?,
                    query::issuer(view)?,
                ))
            })
            .await?;
        let (row, clock, format, owned, desired_members, issuer) = queried.value;
        let keyring = self.operations.keyring();
        let locked_signing_keys = issuer
            .keys
            .iter()
            .map(|key| u32::from(keyring.open_signing_key(key).is_err()));
        let mut shards: BTreeMap<NodeId, u32> = BTreeMap::new();
        for (_, ownership) in owned.iter().filter(|(_, ownership)| ownership.owner != NO_OWNER) {
            *shards.entry(ownership.owner).or_default() += 1;
        }
        let mut response = ClusterStatusResponse {
            cluster: row.map(|row| format_cluster_id(row.cluster)).unwrap_or_default(),
            // The leader's id is filled in below, and only if the leader has confirmed that a majority still follows
            // it.
            leader_node: 0,
            term: local_status.term,
            committed_index: local_status.committed.0,
            answering_node: local_status.node.0,
            members: Vec::new(),
            now: convert::moment(clock.max(state_now)),
            shards_unowned: u32::from(SHARDS).saturating_sub(shards.values().sum()),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
            clocks_apart: String::new(),
            time_ahead: None,
            format,
            log_bytes: local_status.log_bytes,
            log_entries: local_status.log_entries,
            snapshot_index: local_status.snapshot.map_or(0, |index| index.0),
            awaits_resume: replica.is_paused_after_restore(),
            disk_reserve_reached: replica.disk_reserve_reached(),
            locked_destinations: keyring.locked_destination_count(),
            locked_signing_keys: locked_signing_keys.sum(),
            keyless_destinations_without_issuer: if issuer.is_enabled() {
                0
            } else {
                self.operations.keyless_count_while_issuer_off().get()
            },
        };
        let leader_view = if local_status.initialised {
            replica.cluster_status().await.ok()
        } else {
            None
        };
        match leader_view {
            Some(leader_view) => {
                response.leader_node = leader_view.leader.0;
                response.term = leader_view.term;
                response.committed_index = leader_view.committed.0;
                response.time_ahead = leader_view.time_ahead.map(convert::clock_offset_to_proto);
                response.clocks_apart = leader_view.clock_skew.clone().unwrap_or_default();
                let lag = |applied: u64| leader_view.committed.0.saturating_sub(applied);
                response.members = leader_view
                    .members
                    .iter()
                    .map(|member| member_to_proto(member, leader_view.leader, &shards, &lag))
                    .collect();
            }
            // There is no leader to ask, so report the members as this node knows them.
            None => response.members = locally_known_members(&local_status, &shards),
        }
        let mut health = replica.cluster_health();
        health.peers.insert(local_status.node, health.local);
        for member in &mut response.members {
            let node = member.node_id();
            member.health = health.peers.get(&NodeId(node)).map(health_to_proto);
            member.removing = desired_members
                .get(&NodeId(node))
                .is_some_and(DesiredMember::is_retired);
            if NodeId(node) == local_status.node {
                set_build_info(member, replica.build_info());
                set_certificate_expiry(member, replica.certificate_expiry());
            }
        }
        Ok(response)
    }
}

fn map_init_error(error: InitError) -> ApiError {
    match error {
        InitError::AlreadyInitialised => ApiError::ClusterExists,
        InitError::Members(reason) => ApiError::invalid("members", reason),
        InitError::IneligibleMembers(ineligible) => ApiError::MembersIneligible(ineligible),
        InitError::Unfinished(reason) | InitError::Stopped(reason) => ApiError::Unknown { reason },
    }
}

fn format_cluster_id(cluster: u128) -> String {
    format!("{cluster:032x}")
}

/// Converts a member's status as the leader sees it.
fn member_to_proto(
    member: &MemberStatus,
    leader: NodeId,
    shards: &BTreeMap<NodeId, u32>,
    lag: &impl Fn(u64) -> u64,
) -> Member {
    let mut message = Member {
        addresses: Some(addresses_to_proto(member.node, &member.addresses)),
        leader: member.node == leader,
        joining: !member.voter,
        // A new leader has not heard from every member yet. A member without a report is therefore shown as down only
        // once its lease must have expired, and as unknown until then.
        live: member.lease_expired.then_some(false),
        lag_entries: lag(0),
        shards_owned: shards.get(&member.node).copied().unwrap_or_default(),
        clock_ahead: member.clock_ahead.map(convert::clock_offset_to_proto),
        copying: member.snapshot_progress.map(|copying| Copying {
            sent_bytes: copying.sent,
            total_bytes: copying.bytes,
        }),
        ..Member::default()
    };
    if let Some((report, ago)) = &member.report {
        // A member with a recent report is live even if it has no lease, because no node gets a lease while the clocks
        // differ too much.
        message.live = Some(*ago < LEASE_DURATION);
        message.last_seen = convert::length(*ago);
        message.applied_index = report.applied.0;
        message.lag_entries = lag(report.applied.0);
        message.queue_depth = report.work.depth;
        message.deliveries_per_second = report.work.load.as_ref().map(|load| load.deliveries_per_second);
        let limits = report.work.load.iter().flat_map(|load| &load.limits);
        message.delivery_limits = limits.copied().map(i32::from).collect();
        message.format = report.format;
        message.drained = report.drained;
        message.locked_destinations = report.locked_destinations;
        set_build_info(&mut message, report.build.as_ref());
        set_certificate_expiry(&mut message, report.certificates);
        message.disk_free_bytes = report.disk.map(|disk| disk.free_bytes);
        message.disk_reserve_bytes = report.disk.map(|disk| disk.reserve_bytes);
        let age = report.work.oldest_due_age;
        message.oldest_due_age = convert::length(age).filter(|_| !age.is_zero());
        // Estimate the time left on the member's lease from when the member last reported. The estimate is an upper
        // bound. A node that lags behind the log gets no lease at all.
        let lease = LEASE_DURATION.saturating_sub(*ago);
        let holds_lease = !member.lease_expired && !report.behind && !lease.is_zero();
        message.lease_remaining = convert::length(lease).filter(|_| holds_lease);
    }
    message
}

fn set_build_info(member: &mut Member, build: Option<&BuildInfo>) {
    if let Some(build) = build {
        member.version.clone_from(&build.version);
        member.commit.clone_from(&build.commit);
    }
}

fn set_certificate_expiry(member: &mut Member, expiry: CertificateExpiry) {
    member.api_certificate_expires = expiry.api.and_then(convert::moment);
    member.peer_certificate_expires = expiry.peer.and_then(convert::moment);
    member.peer_ca_expires = expiry.peer_ca.and_then(convert::moment);
}

/// Returns the members as this node knows them, for use when there is no leader to ask.
fn locally_known_members(local_status: &Replication, shards: &BTreeMap<NodeId, u32>) -> Vec<Member> {
    local_status
        .members
        .iter()
        .map(|(node, known)| {
            let is_self = *node == local_status.node;
            Member {
                addresses: Some(addresses_to_proto(*node, known)),
                applied_index: if is_self { local_status.applied.0 } else { 0 },
                lag_entries: if is_self {
                    local_status.committed.0.saturating_sub(local_status.applied.0)
                } else {
                    0
                },
                shards_owned: shards.get(node).copied().unwrap_or_default(),
                ..Member::default()
            }
        })
        .collect()
}

fn addresses_to_proto(node: NodeId, addresses: &NodeAddresses) -> MemberAddresses {
    MemberAddresses {
        node: node.0,
        peer: addresses.peer.clone(),
        client: addresses.client.clone(),
        http: addresses.http.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raft_stop_during_init_has_unknown_outcome() {
        let error = map_init_error(InitError::Stopped("the disk is full".to_owned()));

        assert!(matches!(error, ApiError::Unknown { .. }), "{error:?}");
    }
}
