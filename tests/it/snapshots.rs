//! Tests that a node receives a snapshot if it has missed more entries than the log retains. This must also work under
//! load, and if the node that sends or receives the snapshot is killed.

use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;

use harness::api_client::{ApiClient, event, incompressible_bytes};
use harness::cluster::{Cluster, ClusterOptions, member_id};
use harness::eventually::eventually;
use harness::http::get;
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::ResponseScript;
use harness::thread_pause::{APPLY_THREAD, ThreadPauseGuard};

use crate::members;
use crate::replicas::assert_replicas_identical;
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_log, wait_for_nonzero_metric};

/// The setting for the shortest Raft log that can be configured.
pub(crate) const SHORT_LOG: &str = "raft.log_entries_max=100";
/// The lowest snapshot rate that can be configured. At this rate, sending a test's snapshot takes a few seconds.
pub(crate) const SLOW: &str = "raft.snapshot_bytes_per_second=1MiB";
const MIB: u64 = 1024 * 1024;
/// The number of large events.
const LARGE: usize = 24;
const QUARTER: usize = 256 * 1024;

/// Reads a metric of a node.
pub(crate) async fn read_metric(node: SocketAddr, name: &str) -> Result<u64, String> {
    let (_, text) = get(node, "/metrics").await?;
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    // A metric without samples is missing from the metrics page, so treat a missing metric as 0.
    let value = line.map_or("0", str::trim);
    value.parse().map_err(|error| format!("{name} {value}: {error}"))
}

/// Appends new log entries until each of `nodes` has purged all the entries that its log contains now.
pub(crate) async fn write_until_log_purged(api: &ApiClient, nodes: &[SocketAddr]) {
    let status = api.status().await.unwrap();
    eventually("the logs begin anew", WAIT_TIMEOUT, || async {
        // Publish sequentially, so that each event is a separate entry.
        for _ in 0..10 {
            let published = api.publish(event("acme", "orders.paid", "{}")).await;
            published.map_err(|status| status.to_string())?;
        }
        let now = api.status().await.map_err(|status| status.to_string())?;
        let new = now.committed_index - status.committed_index;
        for node in nodes {
            let entries = read_metric(*node, "pushrail_raft_log_entries").await?;
            // The margin of 50 allows for entries that are appended between reading the commit index and reading the
            // log's length.
            if entries + 50 > new {
                return Err(format!("{new} new entries, and {entries} in the log"));
            }
        }
        Ok(())
    })
    .await;
}

/// Returns how many bytes of a snapshot the node has received.
pub(crate) fn downloaded_snapshot_bytes(data_dir: &Path) -> u64 {
    let files = fs::read_dir(data_dir.join("snapshots/arriving"));
    let lengths = files
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(|file| file.metadata());
    lengths.map(|file| file.len()).sum()
}

/// Returns the metrics addresses of all nodes that are not in `away`.
pub(crate) fn http_addresses_except(env: &mut TestEnv, away: &[u64]) -> Vec<SocketAddr> {
    let ids = env.cluster.ids().into_iter().filter(|id| !away.contains(id));
    ids.map(|id| env.cluster.node(id).http_address()).collect()
}

/// Publishes events of 256 KiB each for the tenant `acme`.
pub(crate) async fn publish_large_events(api: &ApiClient, seeds: Range<u64>) {
    for seed in seeds {
        let large = event("acme", "orders.large", incompressible_bytes(seed, QUARTER));
        api.publish(large).await.unwrap();
    }
}

pub(crate) async fn wait_for_snapshot_bytes(cluster: &mut Cluster, id: u64, bytes: u64) {
    let data = cluster.node(id).data_dir();
    eventually("a part of the copy is there", WAIT_TIMEOUT, || async {
        let received = downloaded_snapshot_bytes(&data);
        (received >= bytes)
            .then_some(())
            .ok_or(format!("{received} bytes"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_nodes_catch_up_by_snapshot_under_load() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_nodes(5)
            .with_setting(SHORT_LOG),
    )
    .await;
    for tenant in ["acme", "globex"] {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
    }
    let leader = env.cluster.leader().await;
    let ids = env.cluster.ids().into_iter().filter(|id| *id != leader);
    let away: Vec<u64> = ids.take(2).collect();
    let apis = env.cluster.apis().into_iter();
    let apis = apis.filter(|api| !away.contains(&api.node())).collect();
    for id in &away {
        env.cluster.kill(*id);
    }
    // One of the two killed nodes also loses its data directory.
    fs::remove_dir_all(env.cluster.node(away[0]).data_dir()).unwrap();
    let load = LoadGenerator::start(apis, TestEnv::load_plan("away", &env.endpoints, usize::MAX));
    write_until_log_purged(&env.cluster.api(leader), &http_addresses_except(&mut env, &away)).await;

    for id in &away {
        env.cluster.restart(*id);
    }
    env.cluster.wait_until_ready().await;
    load.wait_for_acknowledged(load.acknowledged_count() + 200, WAIT_TIMEOUT)
        .await;
    let acknowledged = load.stop(WAIT_TIMEOUT).await;

    for id in &away {
        let installed = read_metric(
            env.cluster.node(*id).http_address(),
            "pushrail_snapshots_installed_total",
        )
        .await;
        assert!(installed.clone().unwrap() > 0, "node {id}");
    }
    env.cluster.wait_until_applied().await;
    let audit = env
        .audit_deliveries(&env.cluster.api(away[0]), &acknowledged)
        .await;
    audit.assert_clean();
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_transfer_survives_node_crashes() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_setting(SHORT_LOG)
            .with_setting(SLOW),
    )
    .await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let away = env.cluster.follower().await;
    env.cluster.kill(away);
    let api = env.cluster.api(leader);
    publish_large_events(&api, 0..LARGE as u64).await;
    write_until_log_purged(&api, &http_addresses_except(&mut env, &[away])).await;

    // Kill the receiving node during the snapshot transfer. After a restart, it keeps the part that it already has.
    env.cluster.restart(away);
    wait_for_snapshot_bytes(&mut env.cluster, away, 3 * MIB).await;
    let member = api.status().await.unwrap().members;
    let member = member
        .iter()
        .find(|member| member_id(member) == away)
        .unwrap()
        .clone();
    assert!(member.copying.is_some(), "{member:?}");
    env.cluster.kill(away);
    env.cluster.restart(away);
    wait_for_snapshot_bytes(&mut env.cluster, away, 4 * MIB).await;
    let sent = read_metric(
        env.cluster.node(leader).http_address(),
        "pushrail_snapshot_sent_bytes_total",
    )
    .await;
    assert!(sent.clone().unwrap() < 6 * MIB, "{sent:?}");
    // Kill the leader, which is sending the snapshot.
    env.cluster.kill(leader);
    env.cluster.restart(leader);
    env.cluster.wait_until_ready().await;

    env.cluster.wait_until_applied().await;
    let installed = read_metric(
        env.cluster.node(away).http_address(),
        "pushrail_snapshots_installed_total",
    )
    .await;
    assert!(installed.unwrap() > 0);
    env.wait_for_events(&hook, LARGE).await;
    env.wait_until_idle().await;
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_sent_once_despite_election_and_second_outage() {
    const SENT: &str = "pushrail_snapshot_sent_bytes_total";
    const INSTALLED: &str = "pushrail_snapshots_installed_total";
    let options = ClusterOptions::three_nodes()
        .with_setting(SHORT_LOG)
        .with_setting(SLOW);
    let mut env = TestEnv::start(options).await;
    env.api().create_tenant("acme").await.unwrap();
    let away = env.cluster.follower().await;
    env.cluster.kill(away);
    let api = env.cluster.api(env.cluster.leader().await);
    publish_large_events(&api, 0..40).await;
    write_until_log_purged(&api, &http_addresses_except(&mut env, &[away])).await;
    env.cluster.restart(away);
    wait_for_snapshot_bytes(&mut env.cluster, away, 4 * MIB).await;
    let sender = fs::read_to_string(
        env.cluster
            .node(away)
            .data_dir()
            .join("snapshots/arriving/sender"),
    );
    let sender: u64 = sender.unwrap().parse().unwrap();
    let other = 6 - sender - away;
    let [sender_http, other_http] = [sender, other].map(|id| env.cluster.node(id).http_address());

    env.cluster.freeze(sender);
    let sent_by_other = read_metric(other_http, SENT).await.unwrap();
    wait_for_log(&mut env.cluster, other, "a part of a previous leader's snapshot").await;
    env.cluster.thaw(sender);
    wait_for_nonzero_metric(&mut env.cluster, sender, "pushrail_lease_remaining_seconds").await;

    wait_for_nonzero_metric(&mut env.cluster, away, INSTALLED).await;
    assert_eq!(read_metric(other_http, SENT).await, Ok(sent_by_other));
    let first = read_metric(sender_http, SENT).await.unwrap();
    // The chunks that were in flight are sent again.
    assert!((10 * MIB..14 * MIB).contains(&first), "{first}");

    // The node misses the entries that follow its snapshot, but already has most files of the next one.
    env.cluster.kill(away);
    write_until_log_purged(&api, &[sender_http, other_http]).await;
    env.cluster.restart(away);

    wait_for_nonzero_metric(&mut env.cluster, away, INSTALLED).await;
    let second = read_metric(sender_http, SENT).await.unwrap() - first;
    assert!(second < 5 * MIB, "{second}");
    env.cluster.wait_until_ready().await;
    env.cluster.wait_until_applied().await;
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_removed_during_snapshot_transfer_exits() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_setting(SHORT_LOG)
            .with_setting(SLOW),
    )
    .await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.cluster.api(env.cluster.leader().await);
    publish_large_events(&api, 0..LARGE as u64).await;
    write_until_log_purged(&api, &http_addresses_except(&mut env, &[])).await;
    env.cluster.start_spare(4).await;
    members::add_member(&env.cluster, &api, 4).await.unwrap();
    wait_for_snapshot_bytes(&mut env.cluster, 4, MIB).await;

    members::remove_member(&api, 4).await.unwrap();

    assert_eq!(
        members::wait_for_exit(&mut env.cluster, 4).await,
        Some(members::REMOVED_EXIT_CODE)
    );
    env.cluster.restart(4);
    assert_eq!(
        members::wait_for_exit(&mut env.cluster, 4).await,
        Some(members::REMOVED_EXIT_CODE)
    );
    env.cluster.wait_for_members(&[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_install_waits_for_committed_entries() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_setting(SHORT_LOG)
            .with_network_faults(),
    )
    .await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.cluster.api(env.cluster.leader().await);
    let slow = env.cluster.follower().await;
    let pause = ThreadPauseGuard::pause(env.cluster.node(slow).process().pid(), APPLY_THREAD).await;
    for _ in 0..50 {
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }

    env.cluster.network().isolate(slow);
    write_until_log_purged(&api, &http_addresses_except(&mut env, &[slow])).await;
    env.cluster.network().heal();
    let arrived = env.cluster.node(slow).data_dir().join("snapshots/arrived");
    eventually("the copy is there", WAIT_TIMEOUT, || async {
        arrived.exists().then_some(()).ok_or("it is not".to_owned())
    })
    .await;
    drop(pause);

    env.cluster.wait_until_ready().await;
    env.cluster.wait_until_applied().await;
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_snapshots_under_load_keep_state_intact() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_setting(SHORT_LOG)
            .with_network_faults(),
    )
    .await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let away = env.cluster.follower().await;
    let api = env.cluster.api(leader);
    let load = LoadGenerator::start(
        vec![api.clone()],
        LoadPlan {
            // Publish one event per call. Larger batches would outpace delivery, and leave a backlog that a busy
            // machine cannot drain in time.
            batch: 1,
            ..TestEnv::load_plan("again", &env.endpoints, usize::MAX)
        },
    );

    for round in 1..=2 {
        // Isolate the node while the cluster is under load. The node is then left with entries that are not yet
        // committed, written to disk or applied.
        env.cluster.network().isolate(away);
        write_until_log_purged(&api, &http_addresses_except(&mut env, &[away])).await;
        env.cluster.network().heal();
        eventually("it is sent the state", WAIT_TIMEOUT, || async {
            let address = env.cluster.http_addresses()[usize::try_from(away - 1).unwrap()];
            let installed = read_metric(address, "pushrail_snapshots_installed_total").await?;
            (installed >= round)
                .then_some(())
                .ok_or(format!("{installed} times"))
        })
        .await;
    }

    let acknowledged = load.stop(WAIT_TIMEOUT).await;
    env.cluster.wait_until_ready().await;
    env.wait_until_idle().await;
    env.audit_deliveries(&env.cluster.api(away), &acknowledged)
        .await
        .assert_clean();
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}
