//! Sends requests to the current leader, either to this node's own leader service or over the network. If the leader
//! changes or is unreachable, a request is retried until its deadline.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use pushrail_model::ids::{BootId, LogIndex, NodeId};
use pushrail_model::shard::ShardId;
use pushrail_model::time::{Span, Timestamp};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Code, Status};

use crate::error::ReadError;
use crate::lease::LeaseGrant;
use crate::lease::leader_service::{FenceResult, LeaderService};
use crate::peer::channel::PeerChannel;
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::propose::transport::KnownLeader;
use crate::status::{
    BuildInfo, CertificateExpiry, ClusterStatus, DeliveryLoad, MemberReport, MemberStatus, PendingWork,
    SnapshotProgress,
};
use crate::wire::{self, proto};

/// The timeout for one request, in addition to any time that the request itself asks to wait.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The longest supported round trip between members, with a margin.
const ROUND_TRIP: Duration = Duration::from_millis(400);
/// The delay between retries, which gives an election or a new leader time to make progress.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Sends requests to the current leader.
pub(crate) struct LeaderClient {
    local_id: NodeId,
    leader_service: Arc<LeaderService>,
    peers: Arc<PeerRegistry>,
    leader: watch::Receiver<Option<KnownLeader>>,
}

impl LeaderClient {
    pub(crate) fn new(
        leader_service: Arc<LeaderService>,
        peers: Arc<PeerRegistry>,
        leader: watch::Receiver<Option<KnownLeader>>,
    ) -> Self {
        Self {
            local_id: peers.local_id(),
            leader_service,
            peers,
            leader,
        }
    }

    /// Sends one lease request. A failed request is not retried, because the next periodic request follows soon.
    pub(crate) async fn request_lease(&self, report: &MemberReport) -> Result<LeaseGrant, ReadError> {
        let leader = self.current_leader()?;
        if leader.node == self.local_id {
            return self
                .leader_service
                .grant_lease(self.local_id, report.clone())
                .await
                .map_err(|error| error.into_read_error());
        }
        self.request_lease_from(leader.node, &leader.peer, report).await
    }

    /// Signals that this node was removed from the cluster, so the process must exit.
    pub(crate) fn signal_removed(&self) {
        self.peers.mark_removed();
    }

    /// Asks all other members whether this node was removed from the cluster. A node that was offline during its
    /// removal does not know the leader, so it cannot ask only the leader.
    pub(crate) async fn ask_peers_if_removed(&self, report: &MemberReport) -> bool {
        let others = self
            .peers
            .addresses()
            .into_iter()
            .filter(|(node, _)| *node != self.local_id);
        let requests = others
            .map(|(node, address)| async move { self.request_lease_from(node, &address, report).await });
        let responses = join_all(requests).await;
        responses.contains(&Err(ReadError::Removed))
    }

    async fn request_lease_from(
        &self,
        node: NodeId,
        address: &str,
        report: &MemberReport,
    ) -> Result<LeaseGrant, ReadError> {
        let client = self.peers.client(node, address, ConnectionPurpose::Batcher);
        let mut client = client.map_err(|status| status_to_read_error(&status))?;
        let request = self
            .peers
            .build_request(node, report_to_proto(self.local_id, report));
        let call = async {
            let response = client.lease(request).await;
            // Check whether the error says that this process is a duplicate (another process is or was running as
            // this node) and must exit. The check is here because lease requests are the only calls that every node
            // sends continuously.
            response.inspect_err(|status| self.peers.detect_duplicate_from_error(status))
        };
        let response = call_with_timeout(REQUEST_TIMEOUT, call).await?;
        if response.removed {
            return Err(ReadError::Removed);
        }
        Ok(LeaseGrant {
            term: response.term,
            state_time: Timestamp(response.state_time),
            time_of_day: Timestamp(response.time_of_day),
            commit: LogIndex(response.commit),
            length: Span(response.length).as_duration(),
            delivery_lag: Span(response.delivery_lag).as_duration(),
            disk_reserve_reached: (!response.disk_reserve_undecided).then_some(response.disk_reserve_reached),
            log_positions: response.log_positions.map(Into::into),
        })
    }

    /// Returns the term and the log index up to which this node must apply the log before it serves a linearizable
    /// read.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<(u64, LogIndex), ReadError> {
        self.retry_on_leader(deadline, |leader| async move {
            if leader.node == self.local_id {
                return self
                    .leader_service
                    .confirm_leadership()
                    .await
                    .map_err(|error| error.into_read_error());
            }
            let mut client = self.client(&leader)?;
            let request = self.peers.build_request(leader.node, proto::ReadIndexRequest {});
            let response = call_with_timeout(REQUEST_TIMEOUT, client.read_index(request)).await?;
            Ok((response.term, LogIndex(response.index)))
        })
        .await
    }

    /// Waits until the owner of `shard` can no longer start attempts on a state older than `index`.
    pub(crate) async fn await_fence(
        &self,
        shard: ShardId,
        index: LogIndex,
        deadline: Instant,
    ) -> Result<(), ReadError> {
        let fenced = self
            .retry_on_leader(deadline, |leader| async move {
                let remaining = deadline.saturating_duration_since(Instant::now());
                if leader.node == self.local_id {
                    let fenced = self.leader_service.await_fence(shard, index, remaining).await;
                    return fenced.map_err(|error| error.into_read_error());
                }
                let mut client = self.client(&leader)?;
                // Ask the leader to stop waiting slightly before our deadline. Its response then arrives in time to
                // tell us which node has not confirmed the index.
                let waits = remaining.saturating_sub(ROUND_TRIP);
                let request = proto::AwaitFenceRequest {
                    shard: u32::from(shard.number()),
                    index: index.0,
                    within: Span::from_duration(waits).0,
                };
                let request = self.peers.build_request(leader.node, request);
                let response =
                    call_with_timeout(remaining + REQUEST_TIMEOUT, client.await_fence(request)).await?;
                Ok(response
                    .silent_owner
                    .map_or(FenceResult::Confirmed, |owner| FenceResult::Late(NodeId(owner))))
            })
            .await?;
        match fenced {
            FenceResult::Confirmed => Ok(()),
            FenceResult::Late(owner) => Err(ReadError::Fence {
                owner,
                requested: index,
            }),
        }
    }

    /// Returns the leader's view of all members.
    pub(crate) async fn cluster_status(&self, deadline: Instant) -> Result<ClusterStatus, ReadError> {
        self.retry_on_leader(deadline, |leader| async move {
            if leader.node == self.local_id {
                return self
                    .leader_service
                    .cluster_status()
                    .await
                    .map_err(|error| error.into_read_error());
            }
            let mut client = self.client(&leader)?;
            let request = self
                .peers
                .build_request(leader.node, proto::ClusterStatusRequest {});
            Ok(status_from_proto(
                call_with_timeout(REQUEST_TIMEOUT, client.cluster_status(request)).await?,
            ))
        })
        .await
    }

    /// Retries a request against the current leader until a leader responds or the deadline passes.
    async fn retry_on_leader<T, F>(
        &self,
        deadline: Instant,
        call: impl Fn(KnownLeader) -> F,
    ) -> Result<T, ReadError>
    where
        F: Future<Output = Result<T, ReadError>>,
    {
        let mut leader = self.leader.clone();
        loop {
            let seen = leader.borrow_and_update().clone();
            let result = match seen {
                Some(seen) => timeout_at(deadline, call(seen)).await.unwrap_or_else(|_| {
                    Err(ReadError::NoLeader {
                        reason: "the leader did not respond in time".to_owned(),
                    })
                }),
                None => Err(no_leader_error()),
            };
            match result {
                Err(ReadError::NoLeader { .. }) if Instant::now() + RETRY_DELAY < deadline => {
                    // Wait until the leader changes or `RETRY_DELAY` has passed, whichever comes first. If the channel
                    // is closed, the next iteration handles that.
                    timeout(RETRY_DELAY, leader.changed()).await.ok();
                }
                other => return other,
            }
        }
    }

    fn current_leader(&self) -> Result<KnownLeader, ReadError> {
        self.leader.borrow().clone().ok_or_else(no_leader_error)
    }

    fn client(&self, leader: &KnownLeader) -> Result<proto::peer_client::PeerClient<PeerChannel>, ReadError> {
        self.peers
            .client(leader.node, &leader.peer, ConnectionPurpose::Batcher)
            .map_err(|status| status_to_read_error(&status))
    }
}

fn no_leader_error() -> ReadError {
    ReadError::NoLeader {
        reason: "no leader is known".to_owned(),
    }
}

async fn call_with_timeout<T>(
    time: Duration,
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, ReadError> {
    match timeout(time, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status_to_read_error(&status)),
        Err(_) => Err(ReadError::NoLeader {
            reason: "the leader did not respond in time".to_owned(),
        }),
    }
}

fn status_to_read_error(status: &Status) -> ReadError {
    if status.code() == Code::Internal {
        return ReadError::State(status.message().to_owned());
    }
    ReadError::NoLeader {
        reason: status.message().to_owned(),
    }
}

fn report_to_proto(node: NodeId, report: &MemberReport) -> proto::LeaseQuestion {
    proto::LeaseQuestion {
        node: node.0,
        boot: report.boot.0,
        applied: report.applied.0,
        fence: report.fence.0,
        clock: report.clock.0,
        format: report.format,
        depth: report.work.depth,
        oldest_due_age: Span::from_duration(report.work.oldest_due_age).0,
        shards: report.work.shards,
        load: report.work.load.as_ref().map(load_to_proto),
        leaving: report.leaving,
        recorded: report.attempts_recorded,
        behind: report.behind,
        drained: report.drained,
        disk: report.disk.map(Into::into),
        build: report.build.clone().map(build_info_to_proto),
        certificates: Some(certificate_expiry_to_proto(report.certificates)),
        locked_destinations: report.locked_destinations,
    }
}

/// Extracts a member's report from its lease request.
pub(crate) fn report_from_proto(request: &proto::LeaseQuestion) -> MemberReport {
    MemberReport {
        boot: BootId(request.boot),
        applied: LogIndex(request.applied),
        fence: LogIndex(request.fence),
        clock: Timestamp(request.clock),
        format: request.format,
        work: PendingWork {
            depth: request.depth,
            oldest_due_age: Span(request.oldest_due_age).as_duration(),
            shards: request.shards,
            load: request.load.as_ref().map(load_from_proto),
        },
        leaving: request.leaving,
        attempts_recorded: request.recorded,
        behind: request.behind,
        drained: request.drained,
        disk: request.disk.map(Into::into),
        build: request.build.clone().map(build_info_from_proto),
        certificates: certificate_expiry_from_proto(request.certificates.unwrap_or_default()),
        locked_destinations: request.locked_destinations,
    }
}

fn load_to_proto(load: &DeliveryLoad) -> proto::DeliveryLoad {
    let busiest = load.busiest.iter();
    proto::DeliveryLoad {
        deliveries_per_second: load.deliveries_per_second,
        busiest: busiest
            .map(|(shard, rate)| (shard.number().into(), *rate))
            .collect(),
        lag: Span::from_duration(load.lag).0,
        limits: load.limits.iter().copied().map(i32::from).collect(),
    }
}

fn load_from_proto(load: &proto::DeliveryLoad) -> DeliveryLoad {
    let shard_rate = |(shard, rate): (&u32, &u32)| Some((ShardId::new(u16::try_from(*shard).ok()?)?, *rate));
    DeliveryLoad {
        deliveries_per_second: load.deliveries_per_second,
        busiest: load.busiest.iter().filter_map(shard_rate).collect(),
        lag: Span(load.lag).as_duration(),
        limits: load
            .limits
            .iter()
            .filter_map(|limit| (*limit).try_into().ok())
            .collect(),
    }
}

fn build_info_to_proto(BuildInfo { version, commit }: BuildInfo) -> proto::Build {
    proto::Build { version, commit }
}

fn build_info_from_proto(proto::Build { version, commit }: proto::Build) -> BuildInfo {
    BuildInfo { version, commit }
}

fn certificate_expiry_to_proto(expiry: CertificateExpiry) -> proto::CertificateExpiry {
    proto::CertificateExpiry {
        api: expiry.api.map(|at| at.0),
        peer: expiry.peer.map(|at| at.0),
        peer_ca: expiry.peer_ca.map(|at| at.0),
    }
}

fn certificate_expiry_from_proto(expiry: proto::CertificateExpiry) -> CertificateExpiry {
    CertificateExpiry {
        api: expiry.api.map(Timestamp),
        peer: expiry.peer.map(Timestamp),
        peer_ca: expiry.peer_ca.map(Timestamp),
    }
}

/// Converts the cluster status to its protobuf message.
pub(crate) fn status_to_proto(status: ClusterStatus) -> proto::ClusterStatusResponse {
    let members = status.members.into_iter().map(|member| {
        let (report, ago) = match member.report {
            Some((report, ago)) => (report, Some(Span::from_duration(ago).0)),
            None => (MemberReport::default(), None),
        };
        proto::MemberStatus {
            member: Some(wire::member_to_proto(member.node.0, &member.addresses)),
            voter: member.voter,
            reported_ago: ago,
            applied: report.applied.0,
            fence: report.fence.0,
            clock: report.clock.0,
            clock_ahead: member.clock_ahead,
            format: report.format,
            depth: report.work.depth,
            oldest_due_age: Span::from_duration(report.work.oldest_due_age).0,
            shards: report.work.shards,
            load: report.work.load.as_ref().map(load_to_proto),
            lease_over: member.lease_expired,
            matched: member.matched.map(|index| index.0),
            boot: report.boot.0,
            leaving: report.leaving,
            recorded: report.attempts_recorded,
            behind: report.behind,
            drained: report.drained,
            disk: report.disk.map(Into::into),
            build: report.build.map(build_info_to_proto),
            certificates: Some(certificate_expiry_to_proto(report.certificates)),
            locked_destinations: report.locked_destinations,
            copying: member.snapshot_progress.map(|copying| proto::Copying {
                sent: copying.sent,
                bytes: copying.bytes,
            }),
        }
    });
    proto::ClusterStatusResponse {
        leader: status.leader.0,
        term: status.term,
        applied: status.applied.0,
        committed: status.committed.0,
        last_log: status.last_log.0,
        members: members.collect(),
        time_ahead: status.time_ahead,
        clocks_apart: status.clock_skew,
    }
}

fn status_from_proto(status: proto::ClusterStatusResponse) -> ClusterStatus {
    let members = status.members.into_iter().map(|member| {
        let (node, addresses) = wire::member_from_proto(member.member.unwrap_or_default());
        let report = MemberReport {
            boot: BootId(member.boot),
            applied: LogIndex(member.applied),
            fence: LogIndex(member.fence),
            clock: Timestamp(member.clock),
            format: member.format,
            work: PendingWork {
                depth: member.depth,
                oldest_due_age: Span(member.oldest_due_age).as_duration(),
                shards: member.shards,
                load: member.load.as_ref().map(load_from_proto),
            },
            leaving: member.leaving,
            attempts_recorded: member.recorded,
            behind: member.behind,
            drained: member.drained,
            disk: member.disk.map(Into::into),
            build: member.build.map(build_info_from_proto),
            certificates: certificate_expiry_from_proto(member.certificates.unwrap_or_default()),
            locked_destinations: member.locked_destinations,
        };
        MemberStatus {
            node: NodeId(node),
            addresses,
            voter: member.voter,
            report: member.reported_ago.map(|ago| (report, Span(ago).as_duration())),
            lease_expired: member.lease_over,
            matched: member.matched.map(LogIndex),
            clock_ahead: member.clock_ahead,
            snapshot_progress: member.copying.map(|copying| SnapshotProgress {
                sent: copying.sent,
                bytes: copying.bytes,
            }),
        }
    });
    ClusterStatus {
        leader: NodeId(status.leader),
        term: status.term,
        applied: LogIndex(status.applied),
        committed: LogIndex(status.committed),
        last_log: LogIndex(status.last_log),
        members: members.collect(),
        time_ahead: status.time_ahead,
        clock_skew: status.clocks_apart,
    }
}

#[cfg(test)]
mod tests;
