//! A cluster of three to five real nodes, with fault injection. When a test fails, the end of each node's log is
//! printed.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use pushrail_api::v1;
use tempfile::TempDir;

use crate::api_client::{ApiClient, linearizable};
pub use crate::cluster::options::ClusterOptions;
use crate::eventually::eventually;
use crate::http;
use crate::node::Node;
use crate::process::Signal;
use crate::proxy::SimulatedNetwork;
use crate::shim::FaultShim;
use crate::tls::TlsPorts;

mod options;

/// The time that a cluster may take to form or to recover, even on a loaded machine.
pub const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that a majority may take to elect a leader.
pub const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);

/// A cluster.
pub struct Cluster {
    nodes: Vec<Node>,
    network: Option<SimulatedNetwork>,
    settings: Vec<String>,
    // Order: this field is last, so that the nodes exit before their files are removed.
    directory: TempDir,
}

impl Cluster {
    /// Starts a ready cluster of three nodes.
    pub async fn start_three_nodes() -> Self {
        Self::start(ClusterOptions::three_nodes()).await
    }

    /// Starts a ready cluster.
    pub async fn start(options: ClusterOptions) -> Self {
        let mut cluster = Self::new_unstarted(options).await;
        for id in cluster.ids() {
            cluster.restart(id);
        }
        cluster.initialize().await;
        cluster.wait_until_ready().await;
        cluster
    }

    /// Creates the nodes without starting them.
    pub async fn new_unstarted(options: ClusterOptions) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("pushrail-")
            .tempdir()
            .expect("a temporary directory");
        let mut nodes: Vec<Node> = (1..=options.nodes)
            .map(|id| Node::new(id, directory.path(), &options.settings))
            .collect();
        for node in &mut nodes {
            node.set_lifetime(options.lifetime);
            if let Some(program) = &options.program {
                node.set_program(program);
            }
            if let Some((certificates, secured)) = &options.certificates {
                for setting in certificates.settings(node.id(), *secured) {
                    node.add_setting(setting);
                }
                if *secured == TlsPorts::All {
                    node.trust_authority(&certificates.authority_path());
                }
            }
            if options.node_faults {
                node.enable_faults();
            }
            if options.fake_clocks {
                node.enable_fake_wall_clock();
            }
            if let Some(path) = &options.stderr {
                node.redirect_stderr(path);
            }
        }
        let mut network = None;
        if options.partitionable {
            let behind: Vec<_> = nodes
                .iter()
                .map(|node| (node.id(), node.peer_address()))
                .collect();
            let links = SimulatedNetwork::with_proxies(&behind).await;
            network = Some(links);
        }
        Self {
            nodes,
            network,
            settings: options.settings,
            directory,
        }
    }

    /// Forms the cluster from the running nodes.
    pub async fn initialize(&self) {
        let request = self.init_request();
        let api = self.api(1);
        eventually("the cluster forms", READY_TIMEOUT, || async {
            let formed = api.cluster().init(request.clone()).await;
            formed.map(drop).map_err(|status| status.to_string())
        })
        .await;
    }

    /// Returns the request that forms the cluster.
    pub fn init_request(&self) -> v1::InitClusterRequest {
        v1::InitClusterRequest {
            members: self
                .nodes
                .iter()
                .map(|node| self.member_addresses(node))
                .collect(),
        }
    }

    /// Starts an additional node with an empty data directory, without adding it to the cluster. Returns once the node
    /// serves requests, because the cluster rejects a new member that does not respond.
    pub async fn start_spare(&mut self, id: u64) {
        let mut node = Node::new(id, self.directory.path(), &self.settings);
        if self.nodes.iter().any(|other| other.faults().is_some()) {
            node.enable_faults();
        }
        if let Some(network) = &self.network {
            network.add_proxy(id, node.peer_address()).await;
        }
        let address = node.http_address();
        self.nodes.push(node);
        self.restart(id);
        // Poll the HTTP port, because a node opens that port last.
        eventually("the new node serves", READY_TIMEOUT, || {
            http::get(address, "/healthz")
        })
        .await;
    }

    /// Returns a node's addresses in the form that membership requests use.
    pub fn addresses(&self, id: u64) -> v1::MemberAddresses {
        let node = self.nodes.iter().find(|node| node.id() == id);
        self.member_addresses(node.expect("a node of this cluster"))
    }

    /// Waits until the cluster's members are exactly the nodes in `ids`, all of them vote, and none is being removed.
    pub async fn wait_for_members(&self, ids: &[u64]) {
        let api = self.api(*ids.first().expect("a member"));
        eventually("the members are as they were wanted", READY_TIMEOUT, || async {
            let status = api.status().await.map_err(|status| status.to_string())?;
            let settled = status
                .members
                .iter()
                .all(|member| !member.joining && !member.removing);
            let members: Vec<u64> = status.members.iter().map(member_id).collect();
            let done = status.leader_node != 0 && settled && members == ids;
            done.then_some(()).ok_or_else(|| format_status(&status))
        })
        .await;
    }

    fn member_addresses(&self, node: &Node) -> v1::MemberAddresses {
        let peer = match &self.network {
            Some(network) => network.address(node.id()),
            None => node.peer_address(),
        };
        v1::MemberAddresses {
            node: node.id(),
            peer: peer.to_string(),
            client: node.client_address().to_string(),
            http: node.http_address().to_string(),
        }
    }

    /// Waits until every running node serves requests, one is the leader, and every shard has a running owner.
    pub async fn wait_until_ready(&mut self) {
        let running: Vec<u64> = self.running_nodes();
        let apis: Vec<ApiClient> = running.iter().map(|id| self.api(*id)).collect();
        for node in &mut self.nodes {
            if let Err(reason) = node.check_not_crashed() {
                panic!("{reason}");
            }
        }
        eventually("every running node is ready", READY_TIMEOUT, || async {
            for api in &apis {
                let status = api
                    .status()
                    .await
                    .map_err(|status| format!("node {}: {status}", api.node()))?;
                let owned: u32 = status
                    .members
                    .iter()
                    .filter(|member| running.contains(&member_id(member)))
                    .map(|member| member.shards_owned)
                    .sum();
                let behind = status.members.iter().any(|member| {
                    running.contains(&member_id(member))
                        && (member.lease_remaining.is_none() || member.lag_entries > 100)
                });
                if status.leader_node == 0 || owned != 1024 || behind {
                    return Err(format!("node {} says {}", api.node(), format_status(&status)));
                }
            }
            Ok(())
        })
        .await;
    }

    /// Waits until a node owns about as many shards as the others. A restarted node is ready first, and gets its shards
    /// only later.
    pub async fn wait_for_shard_share(&self, id: u64) {
        let apis = self.apis();
        let share = 1024 / (u32::try_from(apis.len()).expect("a few nodes") + 1);
        eventually("the node has its share of the shards", READY_TIMEOUT, || async {
            let status = apis[0].status().await.map_err(|status| status.to_string())?;
            let member = status.members.iter().find(|member| member_id(member) == id);
            if member.is_some_and(|member| member.shards_owned >= share) {
                Ok(())
            } else {
                Err(format_status(&status))
            }
        })
        .await;
    }

    /// Creates a cluster from existing nodes that are not running.
    pub fn from_nodes(nodes: Vec<Node>, directory: TempDir) -> Self {
        Self {
            nodes,
            network: None,
            settings: Vec::new(),
            directory,
        }
    }

    /// The ids of all nodes.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(Node::id).collect()
    }

    /// The ids of the running nodes.
    pub fn running_nodes(&self) -> Vec<u64> {
        self.nodes
            .iter()
            .filter(|node| node.is_running())
            .map(Node::id)
            .collect()
    }

    /// A node.
    pub fn node(&mut self, id: u64) -> &mut Node {
        self.nodes
            .iter_mut()
            .find(|node| node.id() == id)
            .expect("a node of this cluster")
    }

    /// Returns the API client of a node.
    pub fn api(&self, id: u64) -> ApiClient {
        self.nodes
            .iter()
            .find(|node| node.id() == id)
            .expect("a node of this cluster")
            .api()
    }

    /// Returns the API clients of all nodes.
    pub fn apis(&self) -> Vec<ApiClient> {
        self.nodes.iter().map(Node::api).collect()
    }

    /// The running nodes' addresses for health checks and metrics.
    pub fn http_addresses(&self) -> Vec<SocketAddr> {
        let running = self.nodes.iter().filter(|node| node.is_running());
        running.map(Node::http_address).collect()
    }

    /// The proxied network between the nodes. The cluster must have been created with
    /// `ClusterOptions::with_network_faults`.
    pub fn network(&self) -> &SimulatedNetwork {
        self.network
            .as_ref()
            .expect("a cluster with links that can be cut")
    }

    /// The fault controls of a node. The cluster must have been created with `ClusterOptions::with_node_faults`.
    pub fn faults(&self, id: u64) -> &FaultShim {
        let node = self.nodes.iter().find(|node| node.id() == id);
        node.and_then(Node::faults).expect("a node with fault controls")
    }

    /// The temporary directory that holds the files of all nodes.
    pub fn directory(&self) -> PathBuf {
        self.directory.path().to_owned()
    }

    /// Leaves all processes running and keeps the files; returns the directory and the process ids.
    pub fn detach(mut self) -> (PathBuf, Vec<u32>) {
        let pids = self.nodes.iter_mut().filter_map(Node::detach).collect();
        self.directory.disable_cleanup(true);
        (self.directory(), pids)
    }

    /// Starts a node that is not running.
    pub fn restart(&mut self, id: u64) {
        let pid = self.node(id).start();
        if let Some(network) = &self.network {
            network.register_process(id, pid);
        }
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, id: u64) {
        self.node(id).kill();
    }

    /// Kills all nodes with SIGKILL at almost the same time.
    pub fn kill_all(&mut self) {
        for node in &mut self.nodes {
            node.kill();
        }
    }

    /// Suspends a node's process.
    pub fn freeze(&mut self, id: u64) {
        self.node(id).process().signal(Signal::Stop);
    }

    /// Resumes a node's process.
    pub fn thaw(&mut self, id: u64) {
        self.node(id).process().signal(Signal::Cont);
    }

    /// The leader that the running nodes agree on.
    pub async fn leader(&self) -> u64 {
        self.leader_among(&self.running_nodes()).await
    }

    /// The leader that these nodes agree on, which must be one of them.
    pub async fn leader_among(&self, ids: &[u64]) -> u64 {
        eventually("a leader", ELECTION_TIMEOUT, || async {
            let mut found = Vec::new();
            for id in ids {
                let status = self
                    .api(*id)
                    .status()
                    .await
                    .map_err(|status| format!("node {id}: {status}"))?;
                found.push((status.term, status.leader_node));
            }
            match found.split_first() {
                Some((first, rest)) if ids.contains(&first.1) && rest.iter().all(|other| other == first) => {
                    Ok(first.1)
                }
                _ => Err(format!("(term, leader) as each sees it: {found:?}")),
            }
        })
        .await
    }

    /// A running node that is not the leader.
    pub async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        self.running_nodes()
            .into_iter()
            .find(|id| *id != leader)
            .expect("a cluster of more than one")
    }

    /// Waits until the running nodes have applied all committed entries, and returns the commit index.
    pub async fn wait_until_applied(&self) -> u64 {
        let running = self.running_nodes();
        eventually("all nodes have applied the same", READY_TIMEOUT, || async {
            let leader = self.leader_among(&running).await;
            let status = self
                .api(leader)
                .status()
                .await
                .map_err(|status| status.to_string())?;
            let level = status
                .members
                .iter()
                .filter(|member| running.contains(&member_id(member)))
                .all(|member| member.applied_index >= status.committed_index);
            level
                .then_some(status.committed_index)
                .ok_or_else(|| format_status(&status))
        })
        .await
    }

    /// Waits until every running node has applied all writes that were acknowledged before this call. Unlike
    /// [`Cluster::wait_until_applied`], it does not need the log to stop growing.
    pub async fn wait_for_catch_up(&self) {
        for id in self.running_nodes() {
            let api = self.api(id);
            eventually("the node catches up", READY_TIMEOUT, || async {
                let request = v1::ListTenantsRequest {
                    page_size: 1,
                    consistency: Some(linearizable()),
                    ..Default::default()
                };
                let listed = api.tenants().list(request).await;
                listed.map(drop).map_err(|status| format!("node {id}: {status}"))
            })
            .await;
        }
    }

    /// Panics if a node exited unexpectedly.
    pub fn assert_no_crashes(&mut self) {
        for node in &mut self.nodes {
            if let Err(reason) = node.check_not_crashed() {
                panic!("{reason}");
            }
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs: Vec<String> = self.nodes.iter().map(Node::log_tail).collect();
            // Ignore the error if stderr is closed.
            drop(writeln!(std::io::stderr(), "{}", logs.join("\n")));
        }
    }
}

/// Returns the id of a member.
pub fn member_id(member: &v1::Member) -> u64 {
    member.addresses.as_ref().map_or(0, |addresses| addresses.node)
}

/// Formats a status as one line.
pub fn format_status(status: &v1::ClusterStatusResponse) -> String {
    let members: Vec<String> = status
        .members
        .iter()
        .map(|member| {
            format!(
                "{}: live {:?}, applied {}, lag {}, lease {:?}, shards {}",
                member_id(member),
                member.live,
                member.applied_index,
                member.lag_entries,
                member.lease_remaining,
                member.shards_owned
            )
        })
        .collect();
    format!(
        "leader {} in term {}; {}",
        status.leader_node,
        status.term,
        members.join("; ")
    )
}
