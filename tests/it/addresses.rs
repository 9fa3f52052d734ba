//! Tests a cluster in which a member's address temporarily leads to the wrong node, as with stale DNS records after
//! pods swap IP addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use harness::api_client::event;
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::ports::ReservedPort;
use harness::tls::{TestCertificates, TlsPorts};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

use crate::snapshots::{SHORT_LOG, write_until_log_purged};
use crate::test_env::{WAIT_TIMEOUT, wait_for_log, wait_for_nonzero_metric};

#[tokio::test(flavor = "multi_thread")]
async fn peers_recover_from_stale_dns_without_tls() {
    assert_recovers_from_stale_dns(ClusterOptions::three_nodes()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_recover_from_stale_dns_with_tls() {
    let directory = tempfile::tempdir().unwrap();
    // All certificates name the same host, so the handshake with the wrong node succeeds.
    let certificates = TestCertificates::generate(directory.path(), &[1, 2, 3]);
    assert_recovers_from_stale_dns(
        ClusterOptions::three_nodes().with_certificates(&certificates, TlsPorts::Peers),
    )
    .await;
}

async fn assert_recovers_from_stale_dns(options: ClusterOptions) {
    let mut cluster = Cluster::new_unstarted(options.with_setting(SHORT_LOG)).await;
    let mut request = cluster.init_request();
    let mut names = BTreeMap::new();
    let mut real = BTreeMap::new();
    for member in &mut request.members {
        let address = cluster.node(member.node).peer_address();
        let name = FakeDnsProxy::start(address).await;
        member.peer = name.port.address().to_string();
        names.insert(member.node, name);
        real.insert(member.node, address);
        cluster.restart(member.node);
    }
    // Node 3's address first leads to node 2. `cluster init` must fail, and then succeed once the address is corrected.
    names[&3].set_target(real[&2]);
    let api = cluster.api(1);
    eventually("node 2 responds in place of node 3", WAIT_TIMEOUT, || async {
        let error = api.cluster().init(request.clone()).await.unwrap_err();
        let misdirected = error.message().contains("is node 2");
        misdirected.then_some(()).ok_or(error.to_string())
    })
    .await;
    names[&3].set_target(real[&3]);
    eventually("the cluster forms", WAIT_TIMEOUT, || async {
        let formed = api.cluster().init(request.clone()).await;
        formed.map_err(|status| status.to_string())
    })
    .await;
    cluster.wait_until_ready().await;
    api.create_tenant("acme").await.unwrap();

    // Point two addresses at the wrong node, one after the other. First, the heartbeats, entries and snapshot that the
    // leader sends to a follower reach the wrong node. Then the lease requests and proposals that this follower sends
    // to the leader reach the wrong node.
    let leader = cluster.leader().await;
    let away = cluster.follower().await;
    let third = 6 - leader - away;
    names[&away].set_target(real[&third]);
    cluster.kill(away);
    let running = cluster.http_addresses();
    write_until_log_purged(&cluster.api(leader), &running).await;
    names[&away].wait_for_connections(3).await;
    names[&leader].set_target(real[&third]);
    cluster.restart(away);
    names[&leader].wait_for_connections(2).await;
    for (id, name) in &names {
        name.set_target(real[id]);
    }
    assert_all_nodes_accept_events(&mut cluster).await;
    wait_for_nonzero_metric(&mut cluster, away, "pushrail_snapshots_installed_total").await;

    // All nodes restart with each other's addresses, so that requests for votes reach the wrong node.
    cluster.kill_all();
    for (id, name) in &names {
        name.set_target(real[&(id % 3 + 1)]);
    }
    for id in cluster.ids() {
        cluster.restart(id);
    }
    for id in cluster.ids() {
        wait_for_log(&mut cluster, id, "another node responds at a member's address").await;
    }
    for (id, name) in &names {
        name.set_target(real[id]);
    }
    assert_all_nodes_accept_events(&mut cluster).await;
}

async fn assert_all_nodes_accept_events(cluster: &mut Cluster) {
    cluster.wait_until_ready().await;
    for api in cluster.apis() {
        eventually("the node accepts an event", WAIT_TIMEOUT, || async {
            let published = api.publish(event("acme", "orders.paid", "{}")).await;
            published.map_err(|status| status.to_string())
        })
        .await;
    }
}

/// A TCP relay that behaves like a DNS name: changing its target affects only new connections.
struct FakeDnsProxy {
    port: ReservedPort,
    /// The current target, and the number of connections that were made to it.
    record: Arc<Mutex<(SocketAddr, usize)>>,
    _task: AbortOnDropHandle<()>,
}

impl FakeDnsProxy {
    async fn start(target: SocketAddr) -> Self {
        let port = ReservedPort::reserve();
        let listener = TcpListener::bind(port.address()).await.unwrap();
        let record = Arc::new(Mutex::new((target, 0)));
        let task = tokio::spawn(Self::relay_connections(listener, Arc::clone(&record)));
        Self {
            port,
            record,
            _task: AbortOnDropHandle::new(task),
        }
    }

    async fn relay_connections(listener: TcpListener, record: Arc<Mutex<(SocketAddr, usize)>>) {
        while let Ok((mut caller, _)) = listener.accept().await {
            let target = record.lock().unwrap().0;
            let Ok(mut node) = TcpStream::connect(target).await else {
                continue;
            };
            record.lock().unwrap().1 += 1;
            tokio::spawn(async move {
                caller.set_nodelay(true)?;
                node.set_nodelay(true)?;
                copy_bidirectional(&mut caller, &mut node).await
            });
        }
    }

    fn set_target(&self, target: SocketAddr) {
        *self.record.lock().unwrap() = (target, 0);
    }

    async fn wait_for_connections(&self, connections: usize) {
        eventually("peers connect to the current target", WAIT_TIMEOUT, || async {
            let accepted = self.record.lock().unwrap().1;
            (accepted >= connections)
                .then_some(())
                .ok_or(accepted.to_string())
        })
        .await;
    }
}
