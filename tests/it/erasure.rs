//! Erased (expunged) payloads are removed from every file of every node, even in an idle cluster. Other events are
//! kept.

use std::fs;
use std::path::{Path, PathBuf};

use harness::api_client::{ApiClient, event, incompressible, local};
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::http::get;
use harness::load::{Load, Plan};
use pushrail_api::v1;

use crate::replicas::same_state_everywhere;
use crate::world::{SOON, World};

const QUICK: &str = "raft.erase_within=2s";
const PASS_DONE: &str = "erased data was removed from the disk";

#[tokio::test(flavor = "multi_thread")]
async fn expunged_payloads_leave_all_disks_also_that_of_a_node_that_was_down() {
    let mut cluster = Cluster::start(Shape::three().set(QUICK)).await;
    let (erased, kept) = stored_events(&mut cluster).await;
    let (leader, away) = (cluster.leader().await, cluster.follower().await);
    cluster.kill(away);

    expunge(&cluster.api(leader), &erased).await;

    for id in cluster.running() {
        becomes_clean(&mut cluster, id, &erased).await;
    }
    cluster.restart(away);
    becomes_clean(&mut cluster, away, &erased).await;
    let before = passes(&mut cluster);
    cluster.kill_all();
    start_all(&mut cluster).await;
    for id in cluster.ids() {
        becomes_clean(&mut cluster, id, &erased).await;
        assert_readable(&cluster.api(id), &kept).await;
    }
    assert_eq!(passes(&mut cluster), before);
    cluster.check();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_erasure_outlives_a_kill_and_takes_a_partial_transfer_along() {
    let mut cluster = Cluster::three().await;
    let (erased, kept) = stored_events(&mut cluster).await;
    let (leader, id) = (cluster.leader().await, cluster.follower().await);
    expunge(&cluster.api(leader), &erased).await;
    reports(&mut cluster, id, "pushrail_erasure_pending 1").await;
    cluster.kill(id);
    let arriving = cluster.node(id).data_dir().join("snapshots/arriving");
    fs::create_dir(&arriving).unwrap();
    fs::write(arriving.join("000009.blob"), &erased[1].payload).unwrap();

    cluster.node(id).set(QUICK.to_owned());
    cluster.restart(id);

    becomes_clean(&mut cluster, id, &erased).await;
    cluster.ready().await;
    assert_readable(&cluster.api(id), &kept).await;
    cluster.check();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_erases_what_came_with_the_snapshot_of_another() {
    let mut cluster = Cluster::start(Shape::three().set("raft.log_entries_max=100")).await;
    let (erased, kept) = stored_events(&mut cluster).await;
    let (leader, away) = (cluster.leader().await, cluster.follower().await);
    cluster.kill(away);
    let api = cluster.api(leader);
    expunge(&api, &erased).await;
    for _ in 0..300 {
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }
    let address = cluster.node(leader).http_address();
    eventually("the leader has purged its log", SOON, || async {
        let (_, page) = get(address, "/metrics").await?;
        let entries = page
            .lines()
            .find_map(|line| line.strip_prefix("pushrail_raft_log_entries ")?.parse().ok());
        let purged = !page.contains("pushrail_raft_snapshot_index 0")
            && entries.is_some_and(|entries: u64| (75..=100).contains(&entries));
        purged.then_some(()).ok_or(format!("{entries:?} entries"))
    })
    .await;

    cluster.node(away).set(QUICK.to_owned());
    cluster.restart(away);

    reports(&mut cluster, away, "pushrail_snapshots_installed_total 1").await;
    becomes_clean(&mut cluster, away, &erased).await;
    assert!(!files_with(&cluster.node(leader).data_dir().join("state"), &erased[1]).is_empty());
    cluster.ready().await;
    assert_readable(&cluster.api(away), &kept).await;
    cluster.check();
}

#[tokio::test(flavor = "multi_thread")]
async fn passes_under_load_and_kills_lose_no_acknowledged_event() {
    let mut world = World::of(Shape::three().set(QUICK)).await;
    world.webhook("globex", "orders", Behaviour::default()).await;
    world.api().create_tenant("acme").await.unwrap();
    let load = Load::start(
        world.cluster.apis(),
        Plan {
            // Publish one event per call. Larger batches would outpace delivery, and leave a backlog that a busy
            // machine cannot drain in time.
            batch: 1,
            ..World::plan("erasing", &world.endpoints, usize::MAX)
        },
    );
    let mut erased = Vec::new();

    for id in world.cluster.ids() {
        let api = world.cluster.api(world.cluster.leader().await);
        erased.push(publish(&api, id, 20_000).await);
        expunge(&api, &erased).await;
        // All nodes erase data from disk on the same schedule. Wait until another node has finished erasing, so that
        // this node is killed during or just after its own erasure pass.
        becomes_clean(&mut world.cluster, id % 3 + 1, &erased).await;
        world.cluster.kill(id);
        world.cluster.restart(id);
        world.cluster.ready().await;
    }

    for id in world.cluster.ids() {
        becomes_clean(&mut world.cluster, id, &erased).await;
    }
    let acknowledged = load.stop(SOON).await;
    world.comes_to_rest().await;
    world.audit(&world.api(), &acknowledged).await.assert_clean();
    world.cluster.check();
    same_state_everywhere(&mut world.cluster).await;
}

struct Published {
    id: String,
    payload: Vec<u8>,
}

/// Publishes four events, and checks that they are in every node's log and state. Returns them as two pairs. Each pair
/// has one small event, and one event that is large enough to be stored in a RocksDB blob file.
async fn stored_events(cluster: &mut Cluster) -> (Vec<Published>, Vec<Published>) {
    let api = cluster.api(cluster.leader().await);
    api.create_tenant("acme").await.unwrap();
    let mut events = Vec::new();
    for (seed, bytes) in (0..).zip([300, 20_000, 300, 20_000]) {
        events.push(publish(&api, seed, bytes).await);
    }
    cluster.level().await;
    // Stop each node before searching its files, because a shutdown flushes the state to disk.
    for id in cluster.ids() {
        assert!(cluster.node(id).terminate(SOON).await.success());
        for part in ["log", "state"] {
            let dir = cluster.node(id).data_dir().join(part);
            assert!(
                events.iter().all(|event| !files_with(&dir, event).is_empty()),
                "{dir:?}"
            );
        }
        cluster.restart(id);
        cluster.ready().await;
    }
    let kept = events.split_off(2);
    (events, kept)
}

async fn publish(api: &ApiClient, seed: u64, bytes: usize) -> Published {
    let payload = incompressible(seed, bytes);
    let receipt = api.publish(event("acme", "orders.paid", payload.clone())).await;
    Published {
        id: receipt.unwrap().event,
        payload,
    }
}

async fn start_all(cluster: &mut Cluster) {
    for id in cluster.ids() {
        cluster.restart(id);
    }
    cluster.ready().await;
}

async fn expunge(api: &ApiClient, events: &[Published]) {
    for event in events {
        let request = v1::ExpungeEventRequest {
            tenant: "acme".to_owned(),
            event: event.id.clone(),
        };
        api.events().expunge(request).await.unwrap();
    }
}

async fn assert_readable(api: &ApiClient, events: &[Published]) {
    for event in events {
        let request = v1::GetEventRequest {
            tenant: "acme".to_owned(),
            event: event.id.clone(),
            consistency: Some(local()),
        };
        let found = api.events().get(request).await.unwrap().into_inner();
        assert_eq!(found.event.unwrap().payload, event.payload);
    }
}

async fn becomes_clean(cluster: &mut Cluster, id: u64, events: &[Published]) {
    let dir = cluster.node(id).data_dir();
    let log = cluster.node(id).log();
    eventually("a pass is done", SOON, || async {
        let done = fs::read_to_string(&log).unwrap().contains(PASS_DONE);
        done.then_some(()).ok_or(format!("not on node {id}"))
    })
    .await;
    eventually("no file holds the payloads", SOON, || async {
        let files: Vec<_> = events.iter().flat_map(|event| files_with(&dir, event)).collect();
        files.is_empty().then_some(()).ok_or(format!("{files:?}"))
    })
    .await;
    reports(cluster, id, "pushrail_erasure_pending 0").await;
}

async fn reports(cluster: &mut Cluster, id: u64, sample: &str) {
    let address = cluster.node(id).http_address();
    eventually(sample, SOON, || async {
        let (_, page) = get(address, "/metrics").await?;
        page.lines()
            .any(|line| line == sample)
            .then_some(())
            .ok_or(format!("not on node {id}"))
    })
    .await;
}

/// Returns the number of erasure passes that each node has completed. The count comes from the lines in the node's
/// process log that report erased data as removed from the disk.
fn passes(cluster: &mut Cluster) -> Vec<usize> {
    let logs = cluster
        .ids()
        .into_iter()
        .map(|id| fs::read_to_string(cluster.node(id).log()).unwrap());
    logs.map(|log| log.matches(PASS_DONE).count()).collect()
}

/// Lists the files under `path` that contain a part of the payload.
fn files_with(path: &Path, event: &Published) -> Vec<PathBuf> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flatten()
            .flat_map(|entry| files_with(&entry.path(), event))
            .collect();
    }
    let (bytes, marker) = (fs::read(path).unwrap_or_default(), &event.payload[100..132]);
    let found = bytes.windows(marker.len()).any(|window| window == marker);
    found.then(|| path.to_path_buf()).into_iter().collect()
}
