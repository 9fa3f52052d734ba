//! Provides a test cluster, and `eventually`, which tests use instead of sleeping.

use pushrail_machine::command::{Command, PutTenant};

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU16, Ordering};
use std::time::{Duration, Instant};

use pushrail_model::ids::{NodeId, TenantId};
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_raft::config::{PeerFilter, ReplicaConfig};
use pushrail_raft::replica::{AppliedProposal, Replica};
use pushrail_raft::status::RaftRole;
use pushrail_raft::time::clock::{Clock, TestClock};
use pushrail_raft::types::NodeAddresses;
use tempfile::TempDir;

use crate::partition::PartitionFilter;

/// The timeout for any wait in these tests.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Polls until `condition` holds.
pub(crate) async fn eventually(description: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "never came: {description}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// The nodes of a test cluster.
pub(crate) struct TestCluster {
    dir: TempDir,
    members: BTreeMap<NodeId, NodeAddresses>,
    running: BTreeMap<NodeId, Replica>,
    pub(crate) filter: Arc<PartitionFilter>,
    pub(crate) clock: Arc<TestClock>,
    clocks: BTreeMap<NodeId, Arc<NodeClock>>,
}

/// A node's clocks. They follow the shared test clock, but the wall clock can be set to be wrong by an offset.
struct NodeClock {
    world: Arc<TestClock>,
    // How far the wall clock is ahead of the true time, in microseconds. A negative value means that the clock is
    // behind.
    skew: AtomicI64,
}

impl Clock for NodeClock {
    fn wall(&self) -> Timestamp {
        let true_time = self.world.wall().0;
        Timestamp(true_time.saturating_add_signed(self.skew.load(Ordering::Relaxed)))
    }

    fn monotonic(&self) -> Instant {
        self.world.monotonic()
    }
}

impl TestCluster {
    /// Starts three nodes and forms a cluster.
    pub(crate) async fn start_three_nodes() -> Self {
        let mut world = Self::start_uninitialized(3).await;
        let first = world.replica(1);
        first.init_cluster(world.members.clone()).await.unwrap();
        world.wait_until_all_joined().await;
        world
    }

    /// Starts nodes that do not belong to a cluster yet.
    pub(crate) async fn start_uninitialized(nodes: u64) -> Self {
        let members = (1..=nodes).map(|node| (NodeId(node), free_addresses())).collect();
        let clock = Arc::new(TestClock::new());
        let own = |node| {
            let clock = NodeClock {
                world: Arc::clone(&clock),
                skew: AtomicI64::new(0),
            };
            (NodeId(node), Arc::new(clock))
        };
        let clocks = (1..=nodes).map(own).collect();
        let mut world = Self {
            dir: tempfile::tempdir().unwrap(),
            members,
            running: BTreeMap::new(),
            filter: Arc::default(),
            clock,
            clocks,
        };
        for node in 1..=nodes {
            world.start(node).await;
        }
        world
    }

    pub(crate) fn members(&self) -> BTreeMap<NodeId, NodeAddresses> {
        self.members.clone()
    }

    pub(crate) fn config(&self, node: u64) -> ReplicaConfig {
        let listen: SocketAddr = self.members[&NodeId(node)].peer.parse().unwrap();
        let path = self.dir.path().join(format!("node-{node}"));
        let mut config = ReplicaConfig::new(NodeId(node), path, listen);
        config.filter = Arc::<PartitionFilter>::clone(&self.filter) as Arc<dyn PeerFilter>;
        config
    }

    pub(crate) async fn start(&mut self, node: u64) {
        let clock = Arc::<NodeClock>::clone(&self.clocks[&NodeId(node)]) as Arc<dyn Clock>;
        let replica = Replica::start(self.config(node), clock).await.unwrap();
        self.running.insert(NodeId(node), replica);
    }

    /// Sets how far a node's wall clock is ahead of the true time, in microseconds. Zero makes it correct.
    pub(crate) fn set_clock_skew(&self, node: u64, skew: i64) {
        self.clocks[&NodeId(node)].skew.store(skew, Ordering::Relaxed);
    }

    pub(crate) async fn stop(&mut self, node: u64) {
        self.running.remove(&NodeId(node)).unwrap().stop().await;
    }

    pub(crate) fn replica(&self, node: u64) -> Replica {
        self.running[&NodeId(node)].clone()
    }

    pub(crate) fn running_nodes(&self) -> Vec<u64> {
        self.running.keys().map(|node| node.0).collect()
    }

    /// Waits until all running nodes except `excluded` agree on a leader, and returns it.
    pub(crate) async fn wait_for_leader_except(&self, excluded: Option<u64>) -> u64 {
        let mut found = None;
        eventually("one leader", || {
            let seen: Vec<_> = self
                .running
                .iter()
                .filter(|(node, _)| Some(node.0) != excluded)
                .map(|(_, replica)| replica.status())
                .collect();
            let leader = seen.first().and_then(|status| status.leader);
            let agreed = seen.iter().all(|status| status.leader == leader);
            let leads = seen
                .iter()
                .any(|status| status.role == RaftRole::Leader && Some(status.node) == leader);
            found = leader.filter(|_| agreed && leads);
            found.is_some()
        })
        .await;
        found.unwrap().0
    }

    pub(crate) async fn leader(&self) -> u64 {
        self.wait_for_leader_except(None).await
    }

    pub(crate) async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        self.running_nodes()
            .into_iter()
            .find(|node| *node != leader)
            .unwrap()
    }

    /// Waits until every node knows the leader and the cluster ID.
    pub(crate) async fn wait_until_all_joined(&mut self) {
        self.leader().await;
        eventually("all know the cluster", || {
            self.running
                .values()
                .all(|replica| replica.status().cluster.is_some())
        })
        .await;
    }
}

/// Stops the remaining nodes gracefully, because the databases must not close while the process is exiting.
impl Drop for TestCluster {
    fn drop(&mut self) {
        let running = std::mem::take(&mut self.running);
        let stopping = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(futures::future::join_all(
                running.into_values().map(Replica::stop),
            ));
        });
        stopping.join().unwrap();
    }
}

/// Returns a command that creates a tenant.
pub(crate) fn put_tenant_command(id: &str) -> Command {
    Command::PutTenant(PutTenant {
        quota: Default::default(),
        id: id.parse().unwrap(),
        description: String::new(),
        request_id: format!("make-{id}"),
        retention: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Default::default(),
    })
}

/// Creates a tenant through `replica`.
pub(crate) async fn create_tenant(replica: &Replica, id: &str) -> AppliedProposal {
    let proposed = replica.propose(put_tenant_command(id)).await.unwrap();
    assert!(
        matches!(proposed.response, Response::Tenant { .. }),
        "{proposed:?}"
    );
    proposed
}

/// Whether the tenant exists in `view`.
pub(crate) fn has_tenant(view: &pushrail_raft::state::view::StateView, id: &str) -> bool {
    let id: TenantId = id.parse().unwrap();
    pushrail_machine::query::config::tenant(view, &id)
        .unwrap()
        .is_some()
}

pub(crate) fn free_addresses() -> NodeAddresses {
    let address = || format!("127.0.0.1:{}", free_port());
    NodeAddresses {
        peer: address(),
        client: address(),
        http: address(),
    }
}

/// Returns an unused port below the ephemeral range. Each call, in any test process, gets a different one.
fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    const FIRST: u16 = 20_000;
    const PORTS: u16 = 12_000;
    let own = u16::try_from(std::process::id() % 400).unwrap() * 30;
    for _ in 0..PORTS {
        let port = FIRST + (own + NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS;
        // Keep other test processes from choosing this port by binding an abstract Unix socket that is named after it.
        // The socket stays bound until this process exits. `jepsen/src/ports.rs` uses the same socket name.
        let name = net::SocketAddr::from_abstract_name(format!("pushrail-port-{port}")).unwrap();
        if let Ok(reservation) = net::UnixDatagram::bind_addr(&name)
            && TcpListener::bind(("127.0.0.1", port)).is_ok()
        {
            std::mem::forget(reservation);
            return port;
        }
    }
    panic!("no port is free");
}
