//! Manages the nodes of a test run. It provides API clients, finds the leader, and locks nodes so that only one
//! injected fault acts on a node at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_api::{Client, ClientError, ClientOptions, v1};
use tokio::sync::{Mutex as Claim, OwnedMutexGuard};

use crate::chance::Chance;
use crate::eventually::poll;
use crate::history::End;
use crate::node::{Node, Surroundings};
use crate::progress::{Look, Patience, Unmet, while_it_moves};

/// The timeout for forming the cluster, which allows for a heavily loaded machine.
const FORMED_WITHIN: Duration = Duration::from_secs(120);

/// The timeouts for API clients. A node responds within 5 s even without a quorum, so a client waits just over 5 s for
/// a response.
const PATIENCE: ClientOptions = ClientOptions {
    connect: Duration::from_secs(1),
    answer: Duration::from_secs(6),
    deadline: Duration::from_secs(6),
    patience: pushrail_api::Patience::Brief,
};

/// The nodes that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The current leader.
    Leader,
    /// One follower.
    Follower,
    /// A majority of the nodes, which leaves the rest without a quorum.
    Majority,
    /// All nodes.
    All,
}

impl Target {
    /// All targets.
    pub const ALL: [Self; 4] = [Self::Leader, Self::Follower, Self::Majority, Self::All];

    /// Returns a description for use in a sentence.
    pub fn words(self) -> &'static str {
        match self {
            Self::Leader => "the leader",
            Self::Follower => "a follower",
            Self::Majority => "a majority",
            Self::All => "all nodes",
        }
    }
}

/// A node that a fault has locked, so that no other fault can act on it at the same time.
pub type Claimed = OwnedMutexGuard<Node>;

/// The nodes of a run.
pub struct Cluster {
    programs: Vec<PathBuf>,
    around: Surroundings,
    members: Mutex<BTreeMap<u64, Member>>,
    next: Mutex<u64>,
    failed: Mutex<BTreeSet<u64>>,
}

#[derive(Clone)]
struct Member {
    node: Arc<Claim<Node>>,
    client: Client,
    addresses: v1::MemberAddresses,
}

impl Cluster {
    /// Starts `nodes` nodes and forms a cluster from them. The nodes are assigned the binaries in `programs` in
    /// rotation.
    pub async fn start(nodes: u64, programs: Vec<PathBuf>, around: Surroundings) -> Result<Self, String> {
        let cluster = Self {
            programs,
            around,
            members: Mutex::default(),
            next: Mutex::new(1),
            failed: Mutex::default(),
        };
        for _ in 0..nodes {
            cluster
                .start_node()
                .await
                .map_err(|error| format!("start a node: {error}"))?;
        }
        let members: Vec<_> = cluster
            .list()
            .into_values()
            .map(|member| member.addresses)
            .collect();
        let client = cluster.everyone()?;
        poll(FORMED_WITHIN, || async {
            let request = v1::InitClusterRequest {
                members: members.clone(),
            };
            match client.init_cluster(request).await {
                Ok(_) => Ok(Ok(())),
                // Stop retrying if a node has exited. At this early stage, an exit means that the node's configuration
                // or binary is wrong.
                Err(error) => cluster.ended().map(Err).ok_or_else(|| error.to_string()),
            }
        })
        .await
        .map_err(|saw| format!("the cluster was not formed: {saw}"))??;
        cluster.is_level().await.map_err(|unmet| unmet.to_string())?;
        Ok(cluster)
    }

    /// Starts an additional node that belongs to no cluster yet, and returns its ID.
    pub async fn start_node(&self) -> io::Result<u64> {
        let id = {
            let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
            *next += 1;
            *next - 1
        };
        let turn = usize::try_from(id).unwrap_or_default() % self.programs.len();
        let program = self
            .programs
            .get(turn)
            .map(PathBuf::as_path)
            .unwrap_or(Path::new("pushrail"));
        let mut node = Node::new(id, program, &self.around).await?;
        node.start()?;
        let client = node.client_address().to_string();
        let member = Member {
            addresses: v1::MemberAddresses {
                node: id,
                peer: self.around.network.address(id).to_string(),
                client: client.clone(),
                http: node.http_address().to_string(),
            },
            client: Client::with_options([client], PATIENCE).map_err(io::Error::other)?,
            node: Arc::new(Claim::new(node)),
        };
        self.lock().insert(id, member);
        Ok(id)
    }

    /// Stops tracking a node that was removed from the cluster.
    pub fn forget(&self, id: u64) {
        self.lock().remove(&id);
    }

    /// Returns the network between the nodes.
    pub fn network(&self) -> &crate::proxy::Network {
        &self.around.network
    }

    /// Returns the environment that all nodes share.
    pub fn surroundings(&self) -> &Surroundings {
        &self.around
    }

    /// Returns the binaries that the nodes run.
    pub fn programs(&self) -> &[PathBuf] {
        &self.programs
    }

    /// Returns the node IDs.
    pub fn ids(&self) -> Vec<u64> {
        self.lock().keys().copied().collect()
    }

    /// Returns a node's addresses.
    pub fn addresses(&self, id: u64) -> Option<v1::MemberAddresses> {
        self.lock().get(&id).map(|member| member.addresses.clone())
    }

    /// Returns a client that connects only to this node.
    pub fn client(&self, id: u64) -> Option<Client> {
        self.lock().get(&id).map(|member| member.client.clone())
    }

    /// Returns a random node and a client that connects only to it.
    pub fn any(&self, chance: &mut Chance) -> Option<(u64, Client)> {
        let members = self.lock();
        let ids: Vec<u64> = members.keys().copied().collect();
        let id = chance.pick(&ids)?;
        Some((id, members.get(&id)?.client.clone()))
    }

    /// Returns a client for the whole cluster, which tries the next node if a node does not respond.
    pub fn everyone(&self) -> Result<Client, String> {
        let addresses = self.list().into_values().map(|member| member.addresses.client);
        Client::with_options(addresses, ClientOptions::default()).map_err(|error| error.to_string())
    }

    /// Asks the nodes for the cluster status in turn, and returns the first response that names a leader.
    pub async fn status(&self) -> Option<v1::ClusterStatusResponse> {
        for member in self.list().into_values() {
            let asked = member.client.cluster_status(v1::ClusterStatusRequest {});
            if let Ok(Ok(status)) = tokio::time::timeout(Duration::from_secs(1), asked).await
                && status.leader_node != 0
                && status.members.iter().any(|member| member.live == Some(true))
            {
                return Some(status);
            }
        }
        None
    }

    /// Selects the nodes that currently match `target`.
    pub async fn victims(&self, target: Target, chance: &mut Chance) -> Vec<u64> {
        let all = self.ids();
        let leader = match self.status().await {
            Some(status) => status.leader_node,
            None => chance.pick(&all).unwrap_or_default(),
        };
        let followers: Vec<u64> = all.iter().copied().filter(|id| *id != leader).collect();
        match target {
            Target::Leader => vec![leader],
            Target::Follower => chance.pick(&followers).into_iter().collect(),
            Target::Majority => {
                let most = all.len() / 2 + 1;
                chance.shuffled(all).into_iter().take(most).collect()
            }
            Target::All => all,
        }
    }

    /// Locks these nodes for the exclusive use of one fault. Returns `None` if another fault has already locked any of
    /// them.
    pub fn claim(&self, ids: &[u64]) -> Option<Vec<Claimed>> {
        let members = self.lock();
        let claims = ids.iter().map(|id| {
            let member = members.get(id)?;
            Arc::clone(&member.node).try_lock_owned().ok()
        });
        claims.collect()
    }

    /// Stops tracking each node that has exited on its own, unless a fault has locked it. Returns the IDs of those that
    /// failed, which excludes any node that exited because it was removed from the cluster.
    pub fn give_up_failed(&self) -> Vec<u64> {
        let mut failed = Vec::new();
        for (id, member) in self.list() {
            let end = member
                .node
                .try_lock()
                .ok()
                .and_then(|mut node| node.end_unasked());
            let Some(end) = end else { continue };
            self.forget(id);
            if matches!(end, End::Unasked(_)) {
                failed.push(id);
            }
        }
        self.failed().extend(&failed);
        failed
    }

    /// If any node has exited on its own, returns its exit status and last log message.
    fn ended(&self) -> Option<String> {
        let mut members = self.list().into_values();
        members.find_map(|member| member.node.try_lock().ok()?.has_ended())
    }

    /// Returns the timeouts for waiting on the cluster.
    pub fn patience(&self) -> Patience {
        if self.failed().is_empty() {
            Patience::USUAL
        } else {
            Patience::FAILED
        }
    }

    /// Waits until every node is a live member and has applied nearly all committed entries, and every shard has an
    /// owner.
    pub async fn is_level(&self) -> Result<(), Unmet> {
        let level = while_it_moves(self.patience(), |_| async {
            let (wanted, failed) = (self.ids(), self.failed().clone());
            if wanted.len() <= failed.len() {
                let why = format!("nodes {failed:?} exited unexpectedly, and no majority is left");
                return Ok(Look::Done(Err(Unmet::Still(why))));
            }
            let status = self.status().await.ok_or("no node reports a leader")?;
            let mut behind: Vec<&v1::Member> = status.members.iter().collect();
            behind.retain(|member| {
                let lives = node_of(member).is_none_or(|node| !failed.contains(&node));
                lives && !is_level(member)
            });
            let members = status.members.iter().filter_map(node_of);
            let members: Vec<u64> = members.filter(|node| !failed.contains(node)).collect();
            if behind.is_empty() && members == wanted && status.shards_unowned == 0 {
                // The leader reports a node that has just died as live until that node's lease expires. Query each node
                // directly to confirm that it is running.
                for (id, member) in self.list() {
                    let shown = has_applied(&member.client, &status.applied).await;
                    shown.map_err(|error| {
                        format!("node {id} failed to serve a read of the latest state: {error}")
                    })?;
                }
                return Ok(Look::Done(Ok(())));
            }
            let numbers: Vec<u64> = behind.iter().copied().filter_map(node_of).collect();
            let missing = format!(
                "the members are {members:?}, of which {numbers:?} are behind or not live; {} shards have no \
                 owner",
                status.shards_unowned
            );
            let steps = behind
                .iter()
                .map(|member| (member.applied_index, member.shards_owned, member.copying));
            let steps: Vec<_> = steps.collect();
            let state = (members, numbers, steps, status.shards_unowned);
            Ok(Look::Moves { state, missing })
        });
        let said = |why| format!("nodes {:?} have not all caught up: {why}", self.ids());
        level.await.unwrap_or_else(|unmet| {
            Err(match unmet {
                Unmet::Still(why) => Unmet::Still(said(why)),
                Unmet::Unknown(why) => Unmet::Unknown(said(why)),
            })
        })
    }

    /// Returns the nodes that have exited unexpectedly. The cluster may still list them as members.
    fn failed(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn list(&self) -> BTreeMap<u64, Member> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Member>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a member is live, has fully joined, owns shards and has applied nearly all committed entries.
fn is_level(member: &v1::Member) -> bool {
    let near = member.live == Some(true) && member.lag_entries < 1000 && member.copying.is_none();
    near && !member.joining && !member.removing && member.shards_owned > 0
}

/// Checks that a node has applied at least the state that the consistency token `state` identifies.
async fn has_applied(client: &Client, state: &str) -> Result<(), ClientError> {
    let request = v1::ListTenantsRequest {
        consistency: Some(v1::Consistency {
            level: Some(v1::consistency::Level::AtLeast(state.to_owned())),
        }),
        ..Default::default()
    };
    client.list_tenants(request).await.map(drop)
}

fn node_of(member: &v1::Member) -> Option<u64> {
    member.addresses.as_ref().map(|addresses| addresses.node)
}
