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
use crate::lease::Grant;
use crate::lease::leader_service::{Fenced, LeaderService};
use crate::peer::channel::PeerChannel;
use crate::peer::connections::{Peers, Purpose};
use crate::propose::transport::LeaderSeen;
use crate::status::{
    Build, CertificateExpiry, ClusterStatus, Copying, DeliveryLoad, MemberReport, MemberStatus, Work,
};
use crate::wire::{self, proto};

/// The timeout for one request, in addition to any time that the request itself asks to wait.
const ANSWER: Duration = Duration::from_millis(1_500);
/// The usual upper bound on the network delay of the leader's response.
const ROUND_TRIP: Duration = Duration::from_millis(150);
/// The delay between retries, which gives an election or a new leader time to make progress.
const PAUSE: Duration = Duration::from_millis(50);

/// Sends requests to the current leader.
pub(crate) struct LeaderClient {
    me: NodeId,
    leader_service: Arc<LeaderService>,
    peers: Arc<Peers>,
    leader: watch::Receiver<Option<LeaderSeen>>,
}

impl LeaderClient {
    pub(crate) fn new(
        leader_service: Arc<LeaderService>,
        peers: Arc<Peers>,
        leader: watch::Receiver<Option<LeaderSeen>>,
    ) -> Self {
        Self {
            me: peers.me(),
            leader_service,
            peers,
            leader,
        }
    }

    /// Sends one lease request. A failed request is not retried, because the next periodic request follows soon.
    pub(crate) async fn lease(&self, report: &MemberReport) -> Result<Grant, ReadError> {
        let leader = self.present()?;
        if leader.node == self.me {
            return self
                .leader_service
                .lease(self.me, report.clone())
                .await
                .map_err(|error| error.into_read_error());
        }
        self.lease_of(leader.node, &leader.peer, report).await
    }

    /// Signals that this node was removed from the cluster, so the process must exit.
    pub(crate) fn be_removed(&self) {
        self.peers.be_removed();
    }

    /// Asks all other members whether this node was removed from the cluster. A node that was offline during its
    /// removal does not know the leader, so it cannot ask only the leader.
    pub(crate) async fn is_removed(&self, report: &MemberReport) -> bool {
        let others = self
            .peers
            .places()
            .into_iter()
            .filter(|(node, _)| *node != self.me);
        let asked = others.map(|(node, place)| async move { self.lease_of(node, &place, report).await });
        let answers = join_all(asked).await;
        answers.contains(&Err(ReadError::Removed))
    }

    async fn lease_of(&self, node: NodeId, place: &str, report: &MemberReport) -> Result<Grant, ReadError> {
        let client = self.peers.client(node, place, Purpose::Batcher);
        let mut client = client.map_err(|status| unanswered(&status))?;
        let question = self.peers.request(node, question_to(self.me, report));
        let asking = async {
            let answer = client.lease(question).await;
            // Check whether the error says that this process is a duplicate (another process is or was running as
            // this node) and must exit. The check is here because lease requests are the only calls that every node
            // sends continuously.
            answer.inspect_err(|status| self.peers.heard(status))
        };
        let answer = within(ANSWER, asking).await?;
        if answer.removed {
            return Err(ReadError::Removed);
        }
        Ok(Grant {
            term: answer.term,
            state_time: Timestamp(answer.state_time),
            time_of_day: Timestamp(answer.time_of_day),
            commit: LogIndex(answer.commit),
            length: Span(answer.length).as_duration(),
            delivery_lag: Span(answer.delivery_lag).as_duration(),
            disk_reserve_reached: (!answer.disk_reserve_undecided).then_some(answer.disk_reserve_reached),
        })
    }

    /// Returns the term and the log index up to which this node must apply the log before it serves a linearizable
    /// read.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<(u64, LogIndex), ReadError> {
        self.until(deadline, |leader| async move {
            if leader.node == self.me {
                return self
                    .leader_service
                    .confirm()
                    .await
                    .map_err(|error| error.into_read_error());
            }
            let mut client = self.client(&leader)?;
            let request = self.peers.request(leader.node, proto::ReadIndexRequest {});
            let answer = within(ANSWER, client.read_index(request)).await?;
            Ok((answer.term, LogIndex(answer.index)))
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
            .until(deadline, |leader| async move {
                let left = deadline.saturating_duration_since(Instant::now());
                if leader.node == self.me {
                    let fenced = self.leader_service.await_fence(shard, index, left).await;
                    return fenced.map_err(|error| error.into_read_error());
                }
                let mut client = self.client(&leader)?;
                // Ask the leader to stop waiting slightly before our deadline. Its response then arrives in time to
                // tell us which shard owner has not confirmed the index.
                let waits = left.saturating_sub(ROUND_TRIP);
                let request = proto::AwaitFenceRequest {
                    shard: u32::from(shard.number()),
                    index: index.0,
                    within: Span::from_duration(waits).0,
                };
                let request = self.peers.request(leader.node, request);
                let answer = within(left + ANSWER, client.await_fence(request)).await?;
                Ok(answer
                    .silent_owner
                    .map_or(Fenced::Yes, |owner| Fenced::SilentOwner(NodeId(owner))))
            })
            .await?;
        match fenced {
            Fenced::Yes => Ok(()),
            Fenced::SilentOwner(owner) => Err(ReadError::Fence { owner, wanted: index }),
        }
    }

    /// Returns the leader's view of all members.
    pub(crate) async fn cluster_status(&self, deadline: Instant) -> Result<ClusterStatus, ReadError> {
        self.until(deadline, |leader| async move {
            if leader.node == self.me {
                return self
                    .leader_service
                    .cluster_status()
                    .await
                    .map_err(|error| error.into_read_error());
            }
            let mut client = self.client(&leader)?;
            let request = self.peers.request(leader.node, proto::ClusterStatusRequest {});
            Ok(status_from(within(ANSWER, client.cluster_status(request)).await?))
        })
        .await
    }

    /// Retries a request against the current leader until a leader responds or the deadline passes.
    async fn until<T, F>(
        &self,
        deadline: Instant,
        leader_client: impl Fn(LeaderSeen) -> F,
    ) -> Result<T, ReadError>
    where
        F: Future<Output = Result<T, ReadError>>,
    {
        let mut leader = self.leader.clone();
        loop {
            let seen = leader.borrow_and_update().clone();
            let result = match seen {
                Some(seen) => timeout_at(deadline, leader_client(seen))
                    .await
                    .unwrap_or_else(|_| {
                        Err(ReadError::NoLeader {
                            why: "the leader did not respond in time".to_owned(),
                        })
                    }),
                None => Err(no_leader()),
            };
            match result {
                Err(ReadError::NoLeader { .. }) if Instant::now() + PAUSE < deadline => {
                    // Wait until the leader changes or `PAUSE` has passed, whichever comes first. If the channel is
                    // closed, the next iteration handles that.
                    timeout(PAUSE, leader.changed()).await.ok();
                }
                other => return other,
            }
        }
    }

    fn present(&self) -> Result<LeaderSeen, ReadError> {
        self.leader.borrow().clone().ok_or_else(no_leader)
    }

    fn client(&self, leader: &LeaderSeen) -> Result<proto::peer_client::PeerClient<PeerChannel>, ReadError> {
        self.peers
            .client(leader.node, &leader.peer, Purpose::Batcher)
            .map_err(|status| unanswered(&status))
    }
}

fn no_leader() -> ReadError {
    ReadError::NoLeader {
        why: "no leader is known".to_owned(),
    }
}

async fn within<T>(
    time: Duration,
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, ReadError> {
    match timeout(time, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(unanswered(&status)),
        Err(_) => Err(ReadError::NoLeader {
            why: "the leader did not respond in time".to_owned(),
        }),
    }
}

fn unanswered(status: &Status) -> ReadError {
    if status.code() == Code::Internal {
        return ReadError::State(status.message().to_owned());
    }
    ReadError::NoLeader {
        why: status.message().to_owned(),
    }
}

fn question_to(node: NodeId, report: &MemberReport) -> proto::LeaseQuestion {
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
        load: report.work.load.as_ref().map(load_to),
        leaving: report.leaving,
        recorded: report.recorded,
        behind: report.behind,
        drained: report.drained,
        disk: report.disk.map(Into::into),
        build: report.build.clone().map(build_to),
        certificates: Some(certificates_to(report.certificates)),
        locked_destinations: report.locked_destinations,
    }
}

/// Extracts a member's report from its lease request.
pub(crate) fn question_from(question: &proto::LeaseQuestion) -> MemberReport {
    MemberReport {
        boot: BootId(question.boot),
        applied: LogIndex(question.applied),
        fence: LogIndex(question.fence),
        clock: Timestamp(question.clock),
        format: question.format,
        work: Work {
            depth: question.depth,
            oldest_due_age: Span(question.oldest_due_age).as_duration(),
            shards: question.shards,
            load: question.load.as_ref().map(load_from),
        },
        leaving: question.leaving,
        recorded: question.recorded,
        behind: question.behind,
        drained: question.drained,
        disk: question.disk.map(Into::into),
        build: question.build.clone().map(build_from),
        certificates: certificates_from(question.certificates.unwrap_or_default()),
        locked_destinations: question.locked_destinations,
    }
}

fn load_to(load: &DeliveryLoad) -> proto::DeliveryLoad {
    let busiest = load.busiest.iter();
    proto::DeliveryLoad {
        deliveries_per_second: load.deliveries_per_second,
        busiest: busiest
            .map(|(shard, rate)| (shard.number().into(), *rate))
            .collect(),
        lag: Span::from_duration(load.lag).0,
    }
}

fn load_from(load: &proto::DeliveryLoad) -> DeliveryLoad {
    let of_shard = |(shard, rate): (&u32, &u32)| Some((ShardId::new(u16::try_from(*shard).ok()?)?, *rate));
    DeliveryLoad {
        deliveries_per_second: load.deliveries_per_second,
        busiest: load.busiest.iter().filter_map(of_shard).collect(),
        lag: Span(load.lag).as_duration(),
    }
}

fn build_to(Build { version, commit }: Build) -> proto::Build {
    proto::Build { version, commit }
}

fn build_from(proto::Build { version, commit }: proto::Build) -> Build {
    Build { version, commit }
}

fn certificates_to(expiry: CertificateExpiry) -> proto::CertificateExpiry {
    proto::CertificateExpiry {
        api: expiry.api.map(|at| at.0),
        peer: expiry.peer.map(|at| at.0),
        peer_ca: expiry.peer_ca.map(|at| at.0),
    }
}

fn certificates_from(expiry: proto::CertificateExpiry) -> CertificateExpiry {
    CertificateExpiry {
        api: expiry.api.map(Timestamp),
        peer: expiry.peer.map(Timestamp),
        peer_ca: expiry.peer_ca.map(Timestamp),
    }
}

/// Converts the cluster status to its protobuf message.
pub(crate) fn status_to(status: ClusterStatus) -> proto::ClusterStatusResponse {
    let members = status.members.into_iter().map(|member| {
        let (report, ago) = match member.report {
            Some((report, ago)) => (report, Some(Span::from_duration(ago).0)),
            None => (MemberReport::default(), None),
        };
        proto::MemberStatus {
            member: Some(wire::member_to(member.node.0, &member.addresses)),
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
            load: report.work.load.as_ref().map(load_to),
            lease_over: member.lease_over,
            matched: member.matched.map(|index| index.0),
            boot: report.boot.0,
            leaving: report.leaving,
            recorded: report.recorded,
            behind: report.behind,
            drained: report.drained,
            disk: report.disk.map(Into::into),
            build: report.build.map(build_to),
            certificates: Some(certificates_to(report.certificates)),
            locked_destinations: report.locked_destinations,
            copying: member.copying.map(|copying| proto::Copying {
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
        clocks_apart: status.clocks_apart,
    }
}

fn status_from(status: proto::ClusterStatusResponse) -> ClusterStatus {
    let members = status.members.into_iter().map(|member| {
        let (node, addresses) = wire::member_from(member.member.unwrap_or_default());
        let report = MemberReport {
            boot: BootId(member.boot),
            applied: LogIndex(member.applied),
            fence: LogIndex(member.fence),
            clock: Timestamp(member.clock),
            format: member.format,
            work: Work {
                depth: member.depth,
                oldest_due_age: Span(member.oldest_due_age).as_duration(),
                shards: member.shards,
                load: member.load.as_ref().map(load_from),
            },
            leaving: member.leaving,
            recorded: member.recorded,
            behind: member.behind,
            drained: member.drained,
            disk: member.disk.map(Into::into),
            build: member.build.map(build_from),
            certificates: certificates_from(member.certificates.unwrap_or_default()),
            locked_destinations: member.locked_destinations,
        };
        MemberStatus {
            node: NodeId(node),
            addresses,
            voter: member.voter,
            report: member.reported_ago.map(|ago| (report, Span(ago).as_duration())),
            lease_over: member.lease_over,
            matched: member.matched.map(LogIndex),
            clock_ahead: member.clock_ahead,
            copying: member.copying.map(|copying| Copying {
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
        clocks_apart: status.clocks_apart,
    }
}

#[cfg(test)]
mod tests;
