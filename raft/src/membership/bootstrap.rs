//! Verifies the members before a cluster is formed. Each member is contacted at its address, identifies itself, and
//! agrees to the member list. Only then is the membership written. Otherwise the new cluster could permanently include
//! a member that is wrong, absent or part of another cluster.
//!
//! At startup, a node uses the same request to detect whether another process is running at its own address.

mod error;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use pushrail_model::format;
use pushrail_model::ids::{BootId, NodeId};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::{Code, Status};

use crate::error::{IneligibleMember, InitError};
use crate::local::DataDir;
use crate::membership;
use crate::membership::bootstrap::error::MemberError;
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::state::machine::Raft;
use crate::types::NodeAddresses;
use crate::wire::{self, proto};

/// The total time that members have to respond. It is long enough for nodes that have only just started.
const TOTAL_TIMEOUT: Duration = Duration::from_millis(2_000);
/// The timeout for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_400);
/// The delay before a failed request is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// After a node agrees to form a cluster, it refuses to form a different one for this long.
const PROMISE_TTL: Duration = Duration::from_secs(10);
/// How long a node waits for the leader to contact it, after other members report that they have formed the cluster.
const LEADER_CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// The IDs and addresses of the members of a new cluster.
pub(crate) type InitialMembers = BTreeMap<NodeId, NodeAddresses>;

/// Handles this node's part in forming a cluster.
pub(crate) struct Bootstrapper {
    peers: Arc<PeerRegistry>,
    raft: Raft,
    dir: Arc<Mutex<Option<DataDir>>>,
    // The members of the cluster that this node agreed to form, and when it agreed.
    promised: Mutex<Option<(InitialMembers, Instant)>>,
}

/// Another process that runs under this node's id.
pub(crate) struct DuplicateProcess {
    /// Whether the process has joined this cluster, and so acts as this node.
    pub(crate) is_member: bool,
    /// A description of where the process runs.
    pub(crate) reason: String,
}

/// Whether a node already belongs to the requested cluster, according to its response to `Introduce`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BootstrapStatus {
    /// The node belongs to no cluster.
    Free,
    /// The node already belongs to a cluster with exactly these members.
    Formed,
}

impl Bootstrapper {
    pub(crate) fn new(peers: Arc<PeerRegistry>, raft: Raft, dir: Arc<Mutex<Option<DataDir>>>) -> Self {
        Self {
            peers,
            raft,
            dir,
            promised: Mutex::default(),
        }
    }

    /// Returns the message with which this node identifies itself.
    pub(crate) fn identity_message(&self) -> proto::Introduction {
        let start = self.peers.incarnation();
        proto::Introduction {
            node: self.peers.local_id().0,
            run: encode_run_id(start.run),
            boot: start.boot.0,
            cluster: self.peers.cluster_id().map(|cluster| format!("{cluster:032x}")),
            members: membership::members(&self.raft)
                .iter()
                .map(|(node, addresses)| wire::member_to_proto(node.0, addresses))
                .collect(),
            format: format::NEWEST,
            health: None,
            cannot_vote: !self.peers.can_vote(),
        }
    }

    /// Returns the newest data format that all members support. A member that does not respond is assumed to run the
    /// first release.
    pub(crate) async fn newest_common_data_format(&self, members: &InitialMembers) -> u32 {
        let until = Instant::now() + TOTAL_TIMEOUT;
        let requests = members.iter().map(|(node, addresses)| async move {
            if *node == self.peers.local_id() {
                return format::NEWEST;
            }
            let found = self
                .request_introduction_with_retry(*node, &addresses.peer, until)
                .await;
            found.map_or(format::FORMAT_V1, |found| found.format.max(format::FORMAT_V1))
        });
        let formats = join_all(requests).await;
        formats.into_iter().fold(format::NEWEST, u32::min)
    }

    /// Agrees to form a cluster with these members, or returns the reason for refusing. Agreeing also gives this node
    /// the right to vote.
    pub(crate) fn agree_to_bootstrap(&self, members: &InitialMembers) -> Result<(), MemberError> {
        let current = membership::members(&self.raft);
        if !current.is_empty() {
            return Err(already_member_message(
                self.peers.cluster_id().map(|name| format!("{name:032x}")),
                &current,
            ));
        }
        let now = Instant::now();
        let mut promised = self.promised.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((others, since)) = promised.as_ref()
            && others != members
            && now < *since + PROMISE_TTL
        {
            return Err(MemberError::JoiningAnotherCluster {
                retry_after: PROMISE_TTL,
                members: others.keys().copied().collect(),
            });
        }
        *promised = Some((members.clone(), now));
        drop(promised);
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        let dir = dir.as_mut().ok_or(MemberError::Stopping)?;
        // Order: persist the right to vote before any node relies on this node's vote.
        dir.allow_voting()?;
        self.peers.allow_voting();
        Ok(())
    }

    /// Contacts all members and obtains their agreement to form a cluster.
    ///
    /// If this node already belongs to a cluster, this does nothing, and the Raft core later checks whether that
    /// cluster has the requested members.
    pub(crate) async fn collect_agreements(&self, members: &InitialMembers) -> Result<(), InitError> {
        if self.is_cluster_member() {
            return Ok(());
        }
        if !members.contains_key(&self.peers.local_id()) {
            return Err(InitError::Members(
                "the node that received the request is not among the members".to_owned(),
            ));
        }
        if members.len() == 1 {
            // No peer connects to a sole member, so its address is not checked.
            return self.agree_to_bootstrap(members).map_err(|error| {
                let address = String::new();
                InitError::IneligibleMembers(vec![IneligibleMember {
                    node: self.peers.local_id(),
                    address,
                    reason: error.to_string(),
                }])
            });
        }
        let until = Instant::now() + TOTAL_TIMEOUT;
        let requests = self.call_each_member(members, |node, address| async move {
            let introduction = self.request_introduction_with_retry(node, address, until).await?;
            self.validate_introduction(node, &introduction, members)
        });
        let statuses = requests.await?;
        if statuses.contains(&BootstrapStatus::Formed) {
            return self.wait_for_leader_contact().await;
        }
        self.call_each_member(members, |node, address| async move {
            if node == self.peers.local_id() {
                return self.agree_to_bootstrap(members);
            }
            self.request_bootstrap(node, address, members)
                .await
                .map_err(MemberError::Rejected)
        })
        .await?;
        Ok(())
    }

    /// Checks that `node` responds at this peer address and can join this cluster, which uses data format `format`.
    pub(crate) async fn check_can_join(
        &self,
        node: NodeId,
        address: &str,
        format: u32,
    ) -> Result<(), IneligibleMember> {
        let until = Instant::now() + TOTAL_TIMEOUT;
        let found = self.request_introduction_with_retry(node, address, until).await;
        let checked = found.and_then(|found| {
            let ours = self.peers.cluster_id().map(|cluster| format!("{cluster:032x}"));
            if found.node != node.0 {
                return Err(MemberError::WrongNode(NodeId(found.node)));
            }
            if found.cluster != ours && (found.cluster.is_some() || !found.members.is_empty()) {
                let theirs: Vec<_> = found.members.into_iter().map(wire::member_from_proto).collect();
                let theirs = theirs
                    .into_iter()
                    .map(|(node, addresses)| (NodeId(node), addresses));
                return Err(already_member_message(found.cluster, &theirs.collect::<Vec<_>>()));
            }
            if found.format.max(format::FORMAT_V1) < format {
                return Err(MemberError::UnsupportedFormat {
                    supported: found.format.max(format::FORMAT_V1),
                    required: format,
                });
            }
            Ok(())
        });
        checked.map_err(|error| IneligibleMember {
            node,
            address: address.to_owned(),
            reason: error.to_string(),
        })
    }

    /// Checks that no other process with this node's ID is running at this node's address. An unreachable address is no
    /// evidence of such a process, so the check then passes.
    pub(crate) async fn check_no_duplicate_process(&self, address: &str) -> Result<(), DuplicateProcess> {
        let me = self.peers.local_id();
        match self.request_introduction(me, address).await {
            Ok(other) if other.node != me.0 || self.is_from_other_cluster(&other) => {
                tracing::warn!(
                    address,
                    found = other.node,
                    "another node responds at this node's peer address"
                );
                Ok(())
            }
            Ok(other) if other.run != encode_run_id(self.peers.incarnation().run) => Err(DuplicateProcess {
                is_member: other.cluster.is_some(),
                reason: format!(
                    "node {me} is already running at {address} (start number {} of its data directory)",
                    other.boot
                ),
            }),
            Ok(_) => Ok(()),
            Err(status) => {
                let error = status.message();
                tracing::warn!(
                    address,
                    error,
                    "this node cannot reach its own peer address, so it cannot check whether another process is \
                     running as the same node; continuing without the check"
                );
                Ok(())
            }
        }
    }

    fn is_cluster_member(&self) -> bool {
        !membership::members(&self.raft).is_empty()
    }

    /// Sends a request to every member and reports all failures together.
    async fn call_each_member<'a, T, F>(
        &'a self,
        members: &'a InitialMembers,
        call: impl Fn(NodeId, &'a str) -> F,
    ) -> Result<Vec<T>, InitError>
    where
        F: Future<Output = Result<T, MemberError>>,
    {
        let requests = members.iter().map(|(node, addresses)| {
            let response = call(*node, &addresses.peer);
            async move {
                response.await.map_err(|error| IneligibleMember {
                    node: *node,
                    address: addresses.peer.clone(),
                    reason: error.to_string(),
                })
            }
        });
        let mut responses = Vec::new();
        let mut ineligible = Vec::new();
        for response in join_all(requests).await {
            match response {
                Ok(response) => responses.push(response),
                Err(reason) => ineligible.push(reason),
            }
        }
        if ineligible.is_empty() {
            Ok(responses)
        } else {
            Err(InitError::IneligibleMembers(ineligible))
        }
    }

    async fn request_introduction_with_retry(
        &self,
        node: NodeId,
        address: &str,
        until: Instant,
    ) -> Result<proto::Introduction, MemberError> {
        loop {
            match self.request_introduction(node, address).await {
                Ok(introduction) => return Ok(introduction),
                Err(status) if status.code() == Code::Unimplemented => {
                    return Err(MemberError::NotPeerPort);
                }
                Err(_) if Instant::now() + RETRY_DELAY < until => sleep(RETRY_DELAY).await,
                Err(status) => {
                    return Err(MemberError::Unreachable(status));
                }
            }
        }
    }

    async fn request_introduction(&self, node: NodeId, address: &str) -> Result<proto::Introduction, Status> {
        let mut client = self.peers.client(node, address, ConnectionPurpose::Batcher)?;
        let call = client.introduce(self.peers.build_request(node, proto::IntroduceRequest::default()));
        let found = call_with_timeout(call).await?;
        if found.node != node.0 || self.is_from_other_cluster(&found) {
            self.peers.mark_wrong_server(node, ConnectionPurpose::Batcher);
        }
        Ok(found)
    }

    fn is_from_other_cluster(&self, found: &proto::Introduction) -> bool {
        found.cluster.is_some()
            && found.cluster != self.peers.cluster_id().map(|cluster| format!("{cluster:032x}"))
    }

    async fn request_bootstrap(
        &self,
        node: NodeId,
        address: &str,
        members: &InitialMembers,
    ) -> Result<(), Status> {
        let mut client = self.peers.client(node, address, ConnectionPurpose::Batcher)?;
        let members = members.iter();
        let request = proto::FoundRequest {
            members: members
                .map(|(node, addresses)| wire::member_to_proto(node.0, addresses))
                .collect(),
        };
        let call = client.found(self.peers.build_request(node, request));
        call_with_timeout(call).await.map(|proto::FoundResponse {}| ())
    }

    /// Checks that the node that responded at a member's address has the expected ID and belongs to no other cluster.
    fn validate_introduction(
        &self,
        expected: NodeId,
        found: &proto::Introduction,
        members: &InitialMembers,
    ) -> Result<BootstrapStatus, MemberError> {
        if found.node != expected.0 {
            return Err(MemberError::WrongNode(NodeId(found.node)));
        }
        if expected == self.peers.local_id() && found.run != encode_run_id(self.peers.incarnation().run) {
            return Err(MemberError::DuplicateProcess {
                boot: BootId(found.boot),
            });
        }
        let theirs: InitialMembers = found
            .members
            .iter()
            .cloned()
            .map(wire::member_from_proto)
            .map(|(node, addresses)| (NodeId(node), addresses))
            .collect();
        if theirs.is_empty() && found.cluster.is_none() {
            return Ok(BootstrapStatus::Free);
        }
        if theirs == *members {
            return Ok(BootstrapStatus::Formed);
        }
        let theirs: Vec<_> = theirs.into_iter().collect();
        Err(already_member_message(found.cluster.clone(), &theirs))
    }

    /// Waits until the leader of the cluster, which the other members have already formed, contacts this node.
    async fn wait_for_leader_contact(&self) -> Result<(), InitError> {
        let until = Instant::now() + LEADER_CONTACT_TIMEOUT;
        let contacted = async {
            while !self.is_cluster_member() {
                sleep(RETRY_DELAY).await;
            }
        };
        timeout_at(until, contacted).await.map_err(|_| {
            InitError::Unfinished(
                "the other members created the cluster, but have not contacted this node yet".to_owned(),
            )
        })
    }
}

async fn call_with_timeout<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    match timeout(REQUEST_TIMEOUT, call).await {
        Ok(response) => response.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded(format!(
            "no response within {} ms",
            REQUEST_TIMEOUT.as_millis()
        ))),
    }
}

fn encode_run_id(run: u128) -> Bytes {
    Bytes::copy_from_slice(&run.to_be_bytes())
}

fn already_member_message(cluster: Option<String>, members: &[(NodeId, NodeAddresses)]) -> MemberError {
    MemberError::AlreadyInCluster {
        cluster,
        members: members.iter().map(|(node, _)| *node).collect(),
    }
}
