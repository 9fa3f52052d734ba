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

use crate::error::{InitError, Unfit};
use crate::local::DataDir;
use crate::membership;
use crate::membership::bootstrap::error::MemberError;
use crate::peer::connections::{Peers, Purpose};
use crate::state::machine::Raft;
use crate::types::NodeAddresses;
use crate::wire::{self, proto};

/// The total time that members have to respond. It is long enough for nodes that have only just started.
const ASK: Duration = Duration::from_millis(1_500);
/// The timeout for one request.
const ANSWER: Duration = Duration::from_millis(700);
/// The delay before a failed request is retried.
const PAUSE: Duration = Duration::from_millis(100);
/// After a node agrees to form a cluster, it refuses to form a different one for this long.
const PROMISE: Duration = Duration::from_secs(10);
/// How long a node waits for the leader to contact it, after other members report that they have formed the cluster.
const HEAR: Duration = Duration::from_secs(2);

/// The IDs and addresses of the members of a new cluster.
pub(crate) type Members = BTreeMap<NodeId, NodeAddresses>;

/// Handles this node's part in forming a cluster.
pub(crate) struct Bootstrapper {
    peers: Arc<Peers>,
    raft: Raft,
    dir: Arc<Mutex<Option<DataDir>>>,
    // The members of the cluster that this node agreed to form, and when it agreed.
    promised: Mutex<Option<(Members, Instant)>>,
}

/// Another process that runs under this node's id.
pub(crate) struct Duplicate {
    /// Whether the process has joined this cluster, and so acts as this node.
    pub(crate) is_member: bool,
    /// A description of where the process runs.
    pub(crate) why: String,
}

/// Whether a node already belongs to the requested cluster, according to its response to `Introduce`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// The node belongs to no cluster.
    Free,
    /// The node already belongs to a cluster with exactly these members.
    Formed,
}

impl Bootstrapper {
    pub(crate) fn new(peers: Arc<Peers>, raft: Raft, dir: Arc<Mutex<Option<DataDir>>>) -> Self {
        Self {
            peers,
            raft,
            dir,
            promised: Mutex::default(),
        }
    }

    /// Returns the message with which this node identifies itself.
    pub(crate) fn introduction(&self) -> proto::Introduction {
        let start = self.peers.start();
        proto::Introduction {
            node: self.peers.me().0,
            run: run(start.run),
            boot: start.boot.0,
            cluster: self.peers.cluster().map(|cluster| format!("{cluster:032x}")),
            members: membership::members(&self.raft)
                .iter()
                .map(|(node, addresses)| wire::member_to(node.0, addresses))
                .collect(),
            format: format::NEWEST,
        }
    }

    /// Returns the newest data format that all members support. A member that does not respond is assumed to run the
    /// first release.
    pub(crate) async fn common_format(&self, members: &Members) -> u32 {
        let until = Instant::now() + ASK;
        let asked = members.iter().map(|(node, addresses)| async move {
            if *node == self.peers.me() {
                return format::NEWEST;
            }
            let found = self.introduced(*node, &addresses.peer, until).await;
            found.map_or(format::FORMAT_V1, |found| found.format.max(format::FORMAT_V1))
        });
        let formats = join_all(asked).await;
        formats.into_iter().fold(format::NEWEST, u32::min)
    }

    /// Agrees to form a cluster with these members, or returns the reason for refusing. Agreeing also gives this node
    /// the right to vote.
    pub(crate) fn agree(&self, members: &Members) -> Result<(), MemberError> {
        let present = membership::members(&self.raft);
        if !present.is_empty() {
            return Err(belongs(
                self.peers.cluster().map(|name| format!("{name:032x}")),
                &present,
            ));
        }
        let now = Instant::now();
        let mut promised = self.promised.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((others, since)) = promised.as_ref()
            && others != members
            && now < *since + PROMISE
        {
            return Err(MemberError::JoiningAnotherCluster {
                retry_after: PROMISE,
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
    pub(crate) async fn gather(&self, members: &Members) -> Result<(), InitError> {
        if self.belongs() {
            return Ok(());
        }
        if !members.contains_key(&self.peers.me()) {
            return Err(InitError::Members(
                "the node that received the request is not among the members".to_owned(),
            ));
        }
        if members.len() == 1 {
            // No peer connects to a sole member, so its address is not checked.
            return self.agree(members).map_err(|error| {
                let address = String::new();
                InitError::Unfit(vec![Unfit {
                    node: self.peers.me(),
                    address,
                    why: error.to_string(),
                }])
            });
        }
        let until = Instant::now() + ASK;
        let asked = self.of_each(members, |node, address| async move {
            let introduction = self.introduced(node, address, until).await?;
            self.judge(node, &introduction, members)
        });
        let standings = asked.await?;
        if standings.contains(&Standing::Formed) {
            return self.hear_from_the_cluster().await;
        }
        self.of_each(members, |node, address| async move {
            if node == self.peers.me() {
                return self.agree(members);
            }
            self.ask_to_found(node, address, members)
                .await
                .map_err(MemberError::Rejected)
        })
        .await?;
        Ok(())
    }

    /// Checks that `node` responds at this peer address and can join this cluster, which uses data format `format`.
    pub(crate) async fn fits(&self, node: NodeId, address: &str, format: u32) -> Result<(), Unfit> {
        let until = Instant::now() + ASK;
        let found = self.introduced(node, address, until).await;
        let judged = found.and_then(|found| {
            let ours = self.peers.cluster().map(|cluster| format!("{cluster:032x}"));
            if found.node != node.0 {
                return Err(MemberError::WrongNode(NodeId(found.node)));
            }
            if found.cluster != ours && (found.cluster.is_some() || !found.members.is_empty()) {
                let theirs: Vec<_> = found.members.into_iter().map(wire::member_from).collect();
                let theirs = theirs
                    .into_iter()
                    .map(|(node, addresses)| (NodeId(node), addresses));
                return Err(belongs(found.cluster, &theirs.collect::<Vec<_>>()));
            }
            if found.format.max(format::FORMAT_V1) < format {
                return Err(MemberError::UnsupportedFormat {
                    supported: found.format.max(format::FORMAT_V1),
                    required: format,
                });
            }
            Ok(())
        });
        judged.map_err(|error| Unfit {
            node,
            address: address.to_owned(),
            why: error.to_string(),
        })
    }

    /// Checks that no other process with this node's ID is running at this node's address. An unreachable address is no
    /// evidence of such a process, so the check then passes.
    pub(crate) async fn alone_at(&self, address: &str) -> Result<(), Duplicate> {
        let me = self.peers.me();
        match self.introduce(me, address).await {
            Ok(other) if other.node != me.0 || self.is_of_another_cluster(&other) => {
                tracing::warn!(
                    address,
                    found = other.node,
                    "another node responds at this node's peer address"
                );
                Ok(())
            }
            Ok(other) if other.run != run(self.peers.start().run) => Err(Duplicate {
                is_member: other.cluster.is_some(),
                why: format!(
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

    fn belongs(&self) -> bool {
        !membership::members(&self.raft).is_empty()
    }

    /// Sends a request to every member and reports all failures together.
    async fn of_each<'a, T, F>(
        &'a self,
        members: &'a Members,
        leader_client: impl Fn(NodeId, &'a str) -> F,
    ) -> Result<Vec<T>, InitError>
    where
        F: Future<Output = Result<T, MemberError>>,
    {
        let asked = members.iter().map(|(node, addresses)| {
            let answer = leader_client(*node, &addresses.peer);
            async move {
                answer.await.map_err(|error| Unfit {
                    node: *node,
                    address: addresses.peer.clone(),
                    why: error.to_string(),
                })
            }
        });
        let (mut answers, mut unfit) = (Vec::new(), Vec::new());
        for answer in join_all(asked).await {
            match answer {
                Ok(answer) => answers.push(answer),
                Err(why) => unfit.push(why),
            }
        }
        if unfit.is_empty() {
            Ok(answers)
        } else {
            Err(InitError::Unfit(unfit))
        }
    }

    async fn introduced(
        &self,
        node: NodeId,
        address: &str,
        until: Instant,
    ) -> Result<proto::Introduction, MemberError> {
        loop {
            match self.introduce(node, address).await {
                Ok(introduction) => return Ok(introduction),
                Err(status) if status.code() == Code::Unimplemented => {
                    return Err(MemberError::NotPeerPort);
                }
                Err(_) if Instant::now() + PAUSE < until => sleep(PAUSE).await,
                Err(status) => {
                    return Err(MemberError::Unreachable(status));
                }
            }
        }
    }

    async fn introduce(&self, node: NodeId, address: &str) -> Result<proto::Introduction, Status> {
        let mut client = self.peers.client(node, address, Purpose::Batcher)?;
        let asking = client.introduce(self.peers.request(node, proto::IntroduceRequest {}));
        let found = in_time(asking).await?;
        if found.node != node.0 || self.is_of_another_cluster(&found) {
            self.peers.mark_misdirected(node, Purpose::Batcher);
        }
        Ok(found)
    }

    fn is_of_another_cluster(&self, found: &proto::Introduction) -> bool {
        found.cluster.is_some()
            && found.cluster != self.peers.cluster().map(|cluster| format!("{cluster:032x}"))
    }

    async fn ask_to_found(&self, node: NodeId, address: &str, members: &Members) -> Result<(), Status> {
        let mut client = self.peers.client(node, address, Purpose::Batcher)?;
        let members = members.iter();
        let request = proto::FoundRequest {
            members: members
                .map(|(node, addresses)| wire::member_to(node.0, addresses))
                .collect(),
        };
        let asking = client.found(self.peers.request(node, request));
        in_time(asking).await.map(|proto::FoundResponse {}| ())
    }

    /// Checks that the node that responded at a member's address has the expected ID and belongs to no other cluster.
    fn judge(
        &self,
        wanted: NodeId,
        found: &proto::Introduction,
        members: &Members,
    ) -> Result<Standing, MemberError> {
        if found.node != wanted.0 {
            return Err(MemberError::WrongNode(NodeId(found.node)));
        }
        if wanted == self.peers.me() && found.run != run(self.peers.start().run) {
            return Err(MemberError::DuplicateProcess {
                boot: BootId(found.boot),
            });
        }
        let theirs: Members = found
            .members
            .iter()
            .cloned()
            .map(wire::member_from)
            .map(|(node, addresses)| (NodeId(node), addresses))
            .collect();
        if theirs.is_empty() && found.cluster.is_none() {
            return Ok(Standing::Free);
        }
        if theirs == *members {
            return Ok(Standing::Formed);
        }
        let theirs: Vec<_> = theirs.into_iter().collect();
        Err(belongs(found.cluster.clone(), &theirs))
    }

    /// Waits until the leader of the cluster, which the other members have already formed, contacts this node.
    async fn hear_from_the_cluster(&self) -> Result<(), InitError> {
        let until = Instant::now() + HEAR;
        let heard = async {
            while !self.belongs() {
                sleep(PAUSE).await;
            }
        };
        timeout_at(until, heard).await.map_err(|_| {
            InitError::Unfinished(
                "the other members created the cluster, but have not contacted this node yet".to_owned(),
            )
        })
    }
}

async fn in_time<T>(call: impl Future<Output = Result<tonic::Response<T>, Status>>) -> Result<T, Status> {
    match timeout(ANSWER, call).await {
        Ok(answer) => answer.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded(format!(
            "no response within {} ms",
            ANSWER.as_millis()
        ))),
    }
}

fn run(run: u128) -> Bytes {
    Bytes::copy_from_slice(&run.to_be_bytes())
}

fn belongs(cluster: Option<String>, members: &[(NodeId, NodeAddresses)]) -> MemberError {
    MemberError::AlreadyInCluster {
        cluster,
        members: members.iter().map(|(node, _)| *node).collect(),
    }
}
