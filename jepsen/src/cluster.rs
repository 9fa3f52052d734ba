//! Manages the nodes of a test run. It provides API clients, finds the leader, and locks nodes so that only one
//! injected fault acts on a node at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_api::{Client, ClientError, ClientOptions, v1};
use tokio::sync::{Mutex as Claim, OwnedMutexGuard};

use crate::eventually::poll;
use crate::history::ProcessExit;
use crate::node::{Node, NodeEnvironment};
use crate::progress::{PollResult, WaitError, WaitLimits, poll_while_progressing};
use crate::rng::SeededRng;

/// The timeout for forming the cluster, which allows for a heavily loaded machine.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(120);

/// The timeouts for API clients. A node responds within 5 s even without a quorum, so a client waits just over 5 s for
/// a response.
const CLIENT_OPTIONS: ClientOptions = ClientOptions {
    connect: Duration::from_secs(1),
    answer: Duration::from_secs(6),
    deadline: Duration::from_secs(6),
    patience: pushrail_api::Patience::Brief,
};

/// The nodes that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The current leader.
    Leader,
    /// One follower.
    Follower,
    /// A majority of the nodes, which leaves the rest without a quorum.
    Majority,
    /// All nodes.
    All,
}

impl FaultTarget {
    /// All targets.
    pub const ALL: [Self; 4] = [Self::Leader, Self::Follower, Self::Majority, Self::All];

    /// Returns a description for use in a sentence.
    pub fn description(self) -> &'static str {
        match self {
            Self::Leader => "the leader",
            Self::Follower => "a follower",
            Self::Majority => "a majority",
            Self::All => "all nodes",
        }
    }
}

/// A node that a fault has locked, so that no other fault can act on it at the same time.
pub type NodeGuard = OwnedMutexGuard<Node>;

/// The nodes of a run.
pub struct Cluster {
    programs: Vec<PathBuf>,
    env: NodeEnvironment,
    members: Mutex<BTreeMap<u64, MemberHandle>>,
    next: Mutex<u64>,
    failed: Mutex<BTreeSet<u64>>,
}

#[derive(Clone)]
struct MemberHandle {
    node: Arc<Claim<Node>>,
    client: Client,
    addresses: v1::MemberAddresses,
}

impl Cluster {
    /// Starts `nodes` nodes and forms a cluster from them. The nodes are assigned the binaries in `programs` in
    /// rotation. Their clocks are behind by `clock_behind`.
    pub async fn start(
        nodes: u64,
        programs: Vec<PathBuf>,
        env: NodeEnvironment,
        clock_behind: Duration,
    ) -> Result<Self, String> {
        let cluster = Self {
            programs,
            env,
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
        if !clock_behind.is_zero() {
            let restarted = cluster.restart_all(clock_behind).await;
            restarted.map_err(|error| format!("restart a node: {error}"))?;
        }
        let members: Vec<_> = cluster
            .members_snapshot()
            .into_values()
            .map(|member| member.addresses)
            .collect();
        let client = cluster.cluster_client()?;
        poll(FORMATION_TIMEOUT, || async {
            let request = v1::InitClusterRequest {
                members: members.clone(),
            };
            match client.init_cluster(request).await {
                Ok(_) => Ok(Ok(())),
                // Stop retrying if a node has exited. At this early stage, an exit means that the node's configuration
                // or binary is wrong.
                Err(error) => cluster
                    .find_unexpected_exit()
                    .map(Err)
                    .ok_or_else(|| error.to_string()),
            }
        })
        .await
        .map_err(|last_error| format!("the cluster was not formed: {last_error}"))??;
        cluster
            .wait_until_caught_up()
            .await
            .map_err(|wait_error| wait_error.to_string())?;
        Ok(cluster)
    }

    /// Starts an additional node that belongs to no cluster yet, and returns its ID.
    pub async fn start_node(&self) -> io::Result<u64> {
        let id = {
            let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
            *next += 1;
            *next - 1
        };
        let program_index = usize::try_from(id).unwrap_or_default() % self.programs.len();
        let program = self
            .programs
            .get(program_index)
            .map(PathBuf::as_path)
            .unwrap_or(Path::new("pushrail"));
        let mut node = Node::new(id, program, &self.env).await?;
        node.start()?;
        let client = node.client_address().to_string();
        let member = MemberHandle {
            addresses: v1::MemberAddresses {
                node: id,
                peer: self.env.network.address(id).to_string(),
                client: client.clone(),
                http: node.http_address().to_string(),
            },
            client: Client::with_options([client], CLIENT_OPTIONS).map_err(io::Error::other)?,
            node: Arc::new(Claim::new(node)),
        };
        self.lock_members().insert(id, member);
        Ok(id)
    }

    /// Stops tracking a node that was removed from the cluster.
    pub fn untrack_node(&self, id: u64) {
        self.lock_members().remove(&id);
    }

    /// Returns the network between the nodes.
    pub fn network(&self) -> &crate::proxy::SimulatedNetwork {
        &self.env.network
    }

    /// Returns the environment that all nodes share.
    pub fn environment(&self) -> &NodeEnvironment {
        &self.env
    }

    /// Returns the binaries that the nodes run.
    pub fn programs(&self) -> &[PathBuf] {
        &self.programs
    }

    /// Returns the node IDs.
    pub fn ids(&self) -> Vec<u64> {
        self.lock_members().keys().copied().collect()
    }

    /// Returns a node's addresses.
    pub fn addresses(&self, id: u64) -> Option<v1::MemberAddresses> {
        self.lock_members()
            .get(&id)
            .map(|member| member.addresses.clone())
    }

    /// Returns a client that connects only to this node.
    pub fn client(&self, id: u64) -> Option<Client> {
        self.lock_members().get(&id).map(|member| member.client.clone())
    }

    /// Returns a random node and a client that connects only to it.
    pub fn random_client(&self, rng: &mut SeededRng) -> Option<(u64, Client)> {
        let members = self.lock_members();
        let ids: Vec<u64> = members.keys().copied().collect();
        let id = rng.pick(&ids)?;
        Some((id, members.get(&id)?.client.clone()))
    }

    /// Returns a client for the whole cluster, which tries the next node if a node does not respond.
    pub fn cluster_client(&self) -> Result<Client, String> {
        let addresses = self
            .members_snapshot()
            .into_values()
            .map(|member| member.addresses.client);
        Client::with_options(addresses, ClientOptions::default()).map_err(|error| error.to_string())
    }

    /// Asks the nodes for the cluster status in turn, and returns the first response that names a leader.
    pub async fn status(&self) -> Option<v1::ClusterStatusResponse> {
        for member in self.members_snapshot().into_values() {
            let call = member.client.cluster_status(v1::ClusterStatusRequest {});
            if let Ok(Ok(status)) = tokio::time::timeout(Duration::from_secs(1), call).await
                && status.leader_node != 0
                && status.members.iter().any(|member| member.live == Some(true))
            {
                return Some(status);
            }
        }
        None
    }

    /// Selects the nodes that currently match `target`.
    pub async fn select_targets(&self, target: FaultTarget, rng: &mut SeededRng) -> Vec<u64> {
        let all = self.ids();
        let leader = match self.status().await {
            Some(status) => status.leader_node,
            None => rng.pick(&all).unwrap_or_default(),
        };
        let followers: Vec<u64> = all.iter().copied().filter(|id| *id != leader).collect();
        match target {
            FaultTarget::Leader => vec![leader],
            FaultTarget::Follower => rng.pick(&followers).into_iter().collect(),
            FaultTarget::Majority => {
                let majority = all.len() / 2 + 1;
                rng.shuffle(all).into_iter().take(majority).collect()
            }
            FaultTarget::All => all,
        }
    }

    /// Locks these nodes for the exclusive use of one fault. Returns `None` if another fault has already locked any of
    /// them.
    pub fn try_lock_nodes(&self, ids: &[u64]) -> Option<Vec<NodeGuard>> {
        let members = self.lock_members();
        let claims = ids.iter().map(|id| {
            let member = members.get(id)?;
            Arc::clone(&member.node).try_lock_owned().ok()
        });
        claims.collect()
    }

    /// Locks all nodes, and waits for those that are in use.
    pub async fn lock_all(&self) -> Vec<NodeGuard> {
        let mut nodes = Vec::new();
        for member in self.members_snapshot().into_values() {
            nodes.push(member.node.lock_owned().await);
        }
        nodes
    }

    /// Kills all nodes, and starts them with their clocks behind by `clock_behind`.
    pub async fn restart_all(&self, clock_behind: Duration) -> io::Result<()> {
        let mut nodes = self.lock_all().await;
        for node in &mut nodes {
            node.check_unexpected_exit();
            node.kill();
            node.shim().set_clock(Duration::ZERO, clock_behind)?;
        }
        nodes.iter_mut().try_for_each(|node| node.start())
    }

    /// Stops tracking each node that has exited on its own, unless a fault has locked it. Returns the IDs of those that
    /// failed, which excludes any node that exited because it was removed from the cluster.
    pub fn untrack_failed_nodes(&self) -> Vec<u64> {
        let mut failed = Vec::new();
        for (id, member) in self.members_snapshot() {
            let end = member
                .node
                .try_lock()
                .ok()
                .and_then(|mut node| node.check_unexpected_exit());
            let Some(end) = end else { continue };
            self.untrack_node(id);
            if matches!(end, ProcessExit::Unasked(_)) {
                failed.push(id);
            }
        }
        self.failed_nodes().extend(&failed);
        failed
    }

    /// If any node has exited on its own, returns its exit status and last log message.
    fn find_unexpected_exit(&self) -> Option<String> {
        let mut members = self.members_snapshot().into_values();
        members.find_map(|member| member.node.try_lock().ok()?.describe_exit())
    }

    /// Returns the timeouts for waiting on the cluster.
    pub fn wait_limits(&self) -> WaitLimits {
        if self.failed_nodes().is_empty() {
            WaitLimits::DEFAULT
        } else {
            WaitLimits::AFTER_FAILURE
        }
    }

    /// Waits until every node is a live member and has applied nearly all committed entries, and every shard has an
    /// owner.
    pub async fn wait_until_caught_up(&self) -> Result<(), WaitError> {
        let level = poll_while_progressing(self.wait_limits(), |_| async {
            let expected = self.ids();
            let failed = self.failed_nodes().clone();
            if expected.len() <= failed.len() {
                let reason = format!("nodes {failed:?} exited unexpectedly, and no majority is left");
                return Ok(PollResult::Done(Err(WaitError::Stalled(reason))));
            }
            let status = self.status().await.ok_or("no node reports a leader")?;
            let mut behind: Vec<&v1::Member> = status.members.iter().collect();
            behind.retain(|member| {
                let is_alive = member_node_id(member).is_none_or(|node| !failed.contains(&node));
                is_alive && !is_caught_up(member)
            });
            let members = status.members.iter().filter_map(member_node_id);
            let members: Vec<u64> = members.filter(|node| !failed.contains(node)).collect();
            if behind.is_empty() && members == expected && status.shards_unowned == 0 {
                // The leader reports a node that has just died as live until that node's lease expires. Query each node
                // directly to confirm that it is running.
                for (id, member) in self.members_snapshot() {
                    let shown = check_applied(&member.client, &status.applied).await;
                    shown.map_err(|error| {
                        format!("node {id} failed to serve a read of the latest state: {error}")
                    })?;
                }
                return Ok(PollResult::Done(Ok(())));
            }
            self.resume_nodes_without_shards(&behind).await;
            let numbers: Vec<u64> = behind.iter().copied().filter_map(member_node_id).collect();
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
            Ok(PollResult::Pending { state, missing })
        });
        let describe = |reason| format!("nodes {:?} have not all caught up: {reason}", self.ids());
        level.await.unwrap_or_else(|wait_error| {
            Err(match wait_error {
                WaitError::Stalled(reason) => WaitError::Stalled(describe(reason)),
                WaitError::Unknown(reason) => WaitError::Unknown(describe(reason)),
            })
        })
    }

    /// Calls `node resume`, as an operator would after a repair. A node that has withdrawn repeatedly would otherwise
    /// wait for minutes before it returns.
    async fn resume_nodes_without_shards(&self, members: &[&v1::Member]) {
        let idle = members
            .iter()
            .filter(|member| member.shards_owned == 0 && !member.joining && !member.removing);
        let idle: Vec<u64> = idle.copied().filter_map(member_node_id).collect();
        for node in idle {
            if let Some(client) = self.client(node) {
                // The next poll repeats a call that fails.
                let call = client.resume_node(v1::ResumeNodeRequest { node });
                drop(tokio::time::timeout(Duration::from_millis(500), call).await);
            }
        }
    }

    /// Returns the nodes that have exited unexpectedly. The cluster may still list them as members.
    fn failed_nodes(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn members_snapshot(&self) -> BTreeMap<u64, MemberHandle> {
        self.lock_members().clone()
    }

    fn lock_members(&self) -> MutexGuard<'_, BTreeMap<u64, MemberHandle>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a member is live, has fully joined, owns shards and has applied nearly all committed entries.
fn is_caught_up(member: &v1::Member) -> bool {
    let near = member.live == Some(true) && member.lag_entries < 1000 && member.copying.is_none();
    near && !member.joining && !member.removing && member.shards_owned > 0
}

/// Checks that a node has applied at least the state that the consistency token `state` identifies.
async fn check_applied(client: &Client, state: &str) -> Result<(), ClientError> {
    let request = v1::ListTenantsRequest {
        consistency: Some(v1::Consistency {
            level: Some(v1::consistency::Level::AtLeast(state.to_owned())),
        }),
        ..Default::default()
    };
    client.list_tenants(request).await.map(drop)
}

fn member_node_id(member: &v1::Member) -> Option<u64> {
    member.addresses.as_ref().map(|addresses| addresses.node)
}
