//! Tests that a node receives a snapshot if it has missed more entries than the log retains. This must also work under
//! load, and if the node that sends or receives the snapshot is killed.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use harness::api_client::{ApiClient, event, incompressible};
use harness::behaviour::Behaviour;
use harness::brake::{APPLY, Brake};
use harness::cluster::{Cluster, Shape, node_of};
use harness::eventually::eventually;
use harness::http::get;
use harness::load::{Load, Plan};

use crate::members;
use crate::replicas::same_state_everywhere;
use crate::world::{SOON, World};

/// The setting for the shortest Raft log that can be configured.
pub(crate) const SHORT_LOG: &str = "raft.log_entries_max=100";
/// The lowest snapshot rate that can be configured. At this rate, sending a test's snapshot takes a few seconds.
const SLOW: &str = "raft.snapshot_bytes_per_second=1MiB";
const MIB: u64 = 1024 * 1024;
/// The number of large events.
const LARGE: usize = 24;
const QUARTER: usize = 256 * 1024;

/// Reads a metric of a node.
pub(crate) async fn figure(node: SocketAddr, name: &str) -> Result<u64, String> {
    let (_, text) = get(node, "/metrics").await?;
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    // A metric without samples is missing from the metrics page, so treat a missing metric as 0.
    let value = line.map_or("0", str::trim);
    value.parse().map_err(|error| format!("{name} {value}: {error}"))
}

/// Appends new log entries until each of `nodes` has purged all the entries that its log contains now.
pub(crate) async fn outlast_the_log(api: &ApiClient, nodes: &[SocketAddr]) {
    let status = api.status().await.unwrap();
    eventually("the logs begin anew", SOON, || async {
        // Publish sequentially, so that each event is a separate entry.
        for _ in 0..10 {
            let published = api.publish(event("acme", "orders.paid", "{}")).await;
            published.map_err(|status| status.to_string())?;
        }
        let now = api.status().await.map_err(|status| status.to_string())?;
        let new = now.committed_index - status.committed_index;
        for node in nodes {
            let held = figure(*node, "pushrail_raft_log_entries").await?;
            // The margin of 50 allows for entries that are appended between reading the commit index and reading the
            // log's length.
            if held + 50 > new {
                return Err(format!("{new} new entries, and {held} in the log"));
            }
        }
        Ok(())
    })
    .await;
}

/// Returns how many bytes of a snapshot the node has received.
pub(crate) fn arriving(data_dir: &Path) -> u64 {
    let files = fs::read_dir(data_dir.join("snapshots/arriving"));
    let lengths = files
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(|file| file.metadata());
    lengths.map(|file| file.len()).sum()
}

/// Returns the metrics addresses of all nodes that are not in `away`.
pub(crate) fn others(world: &mut World, away: &[u64]) -> Vec<SocketAddr> {
    let ids = world.cluster.ids().into_iter().filter(|id| !away.contains(id));
    ids.map(|id| world.cluster.node(id).http_address()).collect()
}

async fn has_arriving(cluster: &mut Cluster, id: u64, bytes: u64) {
    let data = cluster.node(id).data_dir();
    eventually("a part of the copy is there", SOON, || async {
        let held = arriving(&data);
        (held >= bytes).then_some(()).ok_or(format!("{held} bytes"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_missed_more_than_the_log_holds_are_sent_the_state_under_load() {
    let mut world = World::of(Shape::three().nodes(5).set(SHORT_LOG)).await;
    for tenant in ["acme", "globex"] {
        world.webhook(tenant, "orders", Behaviour::default()).await;
    }
    let leader = world.cluster.leader().await;
    let ids = world.cluster.ids().into_iter().filter(|id| *id != leader);
    let away: Vec<u64> = ids.take(2).collect();
    let apis = world.cluster.apis().into_iter();
    let apis = apis.filter(|api| !away.contains(&api.node())).collect();
    for id in &away {
        world.cluster.kill(*id);
    }
    // One of the two killed nodes also loses its data directory.
    fs::remove_dir_all(world.cluster.node(away[0]).data_dir()).unwrap();
    let load = Load::start(apis, World::plan("away", &world.endpoints, usize::MAX));
    outlast_the_log(&world.cluster.api(leader), &others(&mut world, &away)).await;

    for id in &away {
        world.cluster.restart(*id);
    }
    world.cluster.ready().await;
    load.reaches(load.acknowledged() + 200, SOON).await;
    let acknowledged = load.stop(SOON).await;

    for id in &away {
        let installed = figure(
            world.cluster.node(*id).http_address(),
            "pushrail_snapshots_installed_total",
        )
        .await;
        assert!(installed.clone().unwrap() > 0, "node {id}");
    }
    world.cluster.level().await;
    let audit = world.audit(&world.cluster.api(away[0]), &acknowledged).await;
    audit.assert_clean();
    world.cluster.check();
    same_state_everywhere(&mut world.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_state_arrives_whole_whoever_is_killed_meanwhile() {
    let mut world = World::of(Shape::three().set(SHORT_LOG).set(SLOW)).await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let leader = world.cluster.leader().await;
    let away = world.cluster.follower().await;
    world.cluster.kill(away);
    let api = world.cluster.api(leader);
    for seed in 0..LARGE as u64 {
        let large = event("acme", "orders.large", incompressible(seed, QUARTER));
        api.publish(large).await.unwrap();
    }
    outlast_the_log(&api, &others(&mut world, &[away])).await;

    // Kill the receiving node during the snapshot transfer. After a restart, it keeps the part that it already has.
    world.cluster.restart(away);
    has_arriving(&mut world.cluster, away, 3 * MIB).await;
    let member = api.status().await.unwrap().members;
    let member = member
        .iter()
        .find(|member| node_of(member) == away)
        .unwrap()
        .clone();
    assert!(member.copying.is_some(), "{member:?}");
    world.cluster.kill(away);
    world.cluster.restart(away);
    has_arriving(&mut world.cluster, away, 4 * MIB).await;
    let sent = figure(
        world.cluster.node(leader).http_address(),
        "pushrail_snapshot_sent_bytes_total",
    )
    .await;
    assert!(sent.clone().unwrap() < 6 * MIB, "{sent:?}");
    // Kill the leader, which is sending the snapshot. The next leader starts the transfer again.
    world.cluster.kill(leader);
    world.cluster.restart(leader);
    world.cluster.ready().await;

    world.cluster.level().await;
    let installed = figure(
        world.cluster.node(away).http_address(),
        "pushrail_snapshots_installed_total",
    )
    .await;
    assert!(installed.unwrap() > 0);
    world.arrived(&hook, LARGE).await;
    world.comes_to_rest().await;
    world.cluster.check();
    same_state_everywhere(&mut world.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_removed_while_it_is_sent_the_state_ends() {
    let mut world = World::of(Shape::three().set(SHORT_LOG).set(SLOW)).await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let api = world.cluster.api(world.cluster.leader().await);
    for seed in 0..LARGE as u64 {
        let large = event("acme", "orders.large", incompressible(seed, QUARTER));
        api.publish(large).await.unwrap();
    }
    outlast_the_log(&api, &others(&mut world, &[])).await;
    world.cluster.start_spare(4).await;
    members::add(&world.cluster, &api, 4).await.unwrap();
    has_arriving(&mut world.cluster, 4, MIB).await;

    members::remove(&api, 4).await.unwrap();

    assert_eq!(
        members::ended(&mut world.cluster, 4).await,
        Some(members::REMOVED)
    );
    world.cluster.restart(4);
    assert_eq!(
        members::ended(&mut world.cluster, 4).await,
        Some(members::REMOVED)
    );
    world.cluster.consists_of(&[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_state_waits_for_what_is_committed_and_not_applied() {
    let mut world = World::of(Shape::three().set(SHORT_LOG).cuttable()).await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let api = world.cluster.api(world.cluster.leader().await);
    let slow = world.cluster.follower().await;
    let brake = Brake::on(world.cluster.node(slow).process().pid(), APPLY).await;
    for _ in 0..50 {
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }

    world.cluster.network().isolate(slow);
    outlast_the_log(&api, &others(&mut world, &[slow])).await;
    world.cluster.network().heal();
    let arrived = world.cluster.node(slow).data_dir().join("snapshots/arrived");
    eventually("the copy is there", SOON, || async {
        arrived.exists().then_some(()).ok_or("it is not".to_owned())
    })
    .await;
    drop(brake);

    world.cluster.ready().await;
    world.cluster.level().await;
    world.cluster.check();
    same_state_everywhere(&mut world.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_sent_the_state_again_and_again_under_full_load_stays_whole() {
    let mut world = World::of(Shape::three().set(SHORT_LOG).cuttable()).await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let leader = world.cluster.leader().await;
    let away = world.cluster.follower().await;
    let api = world.cluster.api(leader);
    let load = Load::start(
        vec![api.clone()],
        Plan {
            // Publish one event per call. Larger batches would outpace delivery, and leave a backlog that a busy
            // machine cannot drain in time.
            batch: 1,
            ..World::plan("again", &world.endpoints, usize::MAX)
        },
    );

    for round in 1..=2 {
        // Isolate the node while the cluster is under load. The node is then left with entries that are not yet
        // committed, written to disk or applied.
        world.cluster.network().isolate(away);
        outlast_the_log(&api, &others(&mut world, &[away])).await;
        world.cluster.network().heal();
        eventually("it is sent the state", SOON, || async {
            let address = world.cluster.http_addresses()[usize::try_from(away - 1).unwrap()];
            let installed = figure(address, "pushrail_snapshots_installed_total").await?;
            (installed >= round)
                .then_some(())
                .ok_or(format!("{installed} times"))
        })
        .await;
    }

    let acknowledged = load.stop(SOON).await;
    world.cluster.ready().await;
    world.comes_to_rest().await;
    world
        .audit(&world.cluster.api(away), &acknowledged)
        .await
        .assert_clean();
    world.cluster.check();
    same_state_everywhere(&mut world.cluster).await;
}
