//! Erased (expunged) payloads are removed from every file of every node, even in an idle cluster. Other events are
//! kept.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::api_client::{ApiClient, event, incompressible_bytes, local_consistency};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::{assert_holds_for, eventually};
use harness::http::get;
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use pushrail_api::v1::maintenance_client::MaintenanceClient;
use tonic::Code;

use crate::private::OLD_KEY;
use crate::replicas::assert_replicas_identical;
use crate::snapshots::{SLOW, publish_large_events, read_metric, wait_for_snapshot_bytes};
use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_log, wait_for_nonzero_metric};

const QUICK: &str = "raft.erase_within=2s";
const RECIPIENT: &str = "age1ejvh2sgun7844d4lsxtm9htcqlwmpank5g2fvhv8adlvsg7xm9wswflkkn";
const PASS_DONE: &str = "erased data was removed from the disk";

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_all_disks_even_after_downtime() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_setting(QUICK)).await;
    let (erased, kept) = publish_and_verify_stored(&mut cluster).await;
    let leader = cluster.leader().await;
    let away = cluster.follower().await;
    cluster.kill(away);

    expunge(&cluster.api(leader), &erased).await;

    for id in cluster.running_nodes() {
        wait_until_erased(&mut cluster, id, &erased).await;
    }
    cluster.restart(away);
    wait_until_erased(&mut cluster, away, &erased).await;
    // The node received files that were already rewritten.
    wait_for_metric(&mut cluster, away, "pushrail_erasure_rewritten_bytes_total 0").await;
    let before = count_erasure_passes(&mut cluster);
    cluster.kill_all();
    start_all(&mut cluster).await;
    for id in cluster.ids() {
        wait_until_erased(&mut cluster, id, &erased).await;
        assert_readable(&cluster.api(id), &kept).await;
    }
    assert_eq!(count_erasure_passes(&mut cluster), before);
    cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_survives_crash_and_clears_downloads() {
    let mut cluster = Cluster::start_three_nodes().await;
    let (erased, kept) = publish_and_verify_stored(&mut cluster).await;
    let leader = cluster.leader().await;
    let id = cluster.follower().await;
    expunge(&cluster.api(leader), &erased).await;
    wait_for_metric(&mut cluster, id, "pushrail_erasure_pending 1").await;
    cluster.kill(id);
    let arriving = cluster.node(id).data_dir().join("snapshots/arriving");
    fs::create_dir(&arriving).unwrap();
    fs::write(arriving.join("000009.blob"), &erased[1].payload).unwrap();

    cluster.node(id).add_setting(QUICK.to_owned());
    cluster.restart(id);

    wait_until_erased(&mut cluster, id, &erased).await;
    cluster.wait_until_ready().await;
    assert_readable(&cluster.api(id), &kept).await;
    cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn erases_data_received_in_snapshot() {
    let mut cluster =
        Cluster::start(ClusterOptions::three_nodes().with_setting("raft.log_entries_max=100")).await;
    let (erased, kept) = publish_and_verify_stored(&mut cluster).await;
    let leader = cluster.leader().await;
    let away = cluster.follower().await;
    cluster.kill(away);
    let api = cluster.api(leader);
    expunge(&api, &erased).await;
    for _ in 0..300 {
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }
    let address = cluster.node(leader).http_address();
    eventually("the leader has purged its log", WAIT_TIMEOUT, || async {
        let (_, page) = get(address, "/metrics").await?;
        let entries = page
            .lines()
            .find_map(|line| line.strip_prefix("pushrail_raft_log_entries ")?.parse().ok());
        let purged = !page.contains("pushrail_raft_snapshot_index 0")
            && entries.is_some_and(|entries: u64| (75..=100).contains(&entries));
        purged.then_some(()).ok_or(format!("{entries:?} entries"))
    })
    .await;

    cluster.node(away).add_setting(QUICK.to_owned());
    cluster.restart(away);

    wait_for_metric(&mut cluster, away, "pushrail_snapshots_installed_total 1").await;
    wait_until_erased(&mut cluster, away, &erased).await;
    // The receiver did the work itself, because the sender's pass is not due yet.
    wait_for_nonzero_metric(&mut cluster, away, "pushrail_erasure_rewritten_bytes_total").await;
    wait_for_metric(&mut cluster, leader, "pushrail_erasure_pending 1").await;
    cluster.wait_until_ready().await;
    assert_readable(&cluster.api(away), &kept).await;
    cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_under_load_and_crashes_loses_no_events() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_setting(QUICK)).await;
    env.create_webhook("globex", "orders", ResponseScript::default())
        .await;
    env.api().create_tenant("acme").await.unwrap();
    let load = LoadGenerator::start(
        env.cluster.apis(),
        LoadPlan {
            // Publish one event per call. Larger batches would outpace delivery, and leave a backlog that a busy
            // machine cannot drain in time.
            batch: 1,
            ..TestEnv::load_plan("erasing", &env.endpoints, usize::MAX)
        },
    );
    let mut erased = Vec::new();

    for id in env.cluster.ids() {
        let api = env.cluster.api(env.cluster.leader().await);
        erased.push(publish(&api, id, 20_000).await);
        expunge(&api, &erased).await;
        // All nodes erase data from disk on the same schedule. Wait until another node has finished erasing, so that
        // this node is killed during or just after its own erasure pass.
        wait_until_erased(&mut env.cluster, id % 3 + 1, &erased).await;
        env.cluster.kill(id);
        env.cluster.restart(id);
        env.cluster.wait_until_ready().await;
    }

    for id in env.cluster.ids() {
        wait_until_erased(&mut env.cluster, id, &erased).await;
    }
    let acknowledged = load.stop(WAIT_TIMEOUT).await;
    env.wait_until_idle().await;
    env.audit_deliveries(&env.api(), &acknowledged)
        .await
        .assert_clean();
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_waits_for_node_and_backup_until_time_runs_out() {
    const OVERDUE: &str = r#"pushrail_erasure_overdue_seconds{kind="payloads"}"#;
    let options = ClusterOptions::three_nodes().with_setting(&format!("credentials.keys={OLD_KEY}"));
    let mut env = TestEnv::start(options.with_fake_clocks()).await;
    env.api().create_tenant("acme").await.unwrap();
    env.create_webhook("globex", "orders", ResponseScript::default())
        .await;
    CliTerminal::new(&mut env).run_ok(&format!("pushrail tenants update globex --recipient {RECIPIENT}"));
    let cluster = &mut env.cluster;
    let away = cluster.follower().await;
    cluster.kill(away);
    let id = cluster.leader().await;
    let api = cluster.api(id);
    let erased = [publish(&api, 1, 20_000).await];
    // A node counts the 24 hours from the last time that it found nothing to erase, which it checks once a second.
    let address = cluster.node(id).http_address();
    assert_holds_for("nothing is pending", Duration::from_secs(4), || async {
        let pending = read_metric(address, "pushrail_key_erasure_pending").await?;
        (pending == 0).then_some(()).ok_or(pending.to_string())
    })
    .await;
    api.publish(event("globex", "orders.paid", "{}")).await.unwrap();
    wait_for_metric(cluster, id, "pushrail_key_erasure_pending 1").await;
    let mut maintenance = MaintenanceClient::new(api.channel());
    let backup = maintenance.start_backup(v1::StartBackupRequest::default()).await;
    let request = v1::ReadBackupRequest {
        backup: backup.unwrap().into_inner().backup,
        file: "CURRENT".to_owned(),
        ..v1::ReadBackupRequest::default()
    };
    // Keep reading, so that the backup cannot end by being idle.
    let backup = tokio::spawn(async move {
        eventually("the backup has ended", WAIT_TIMEOUT * 5, || async {
            match maintenance.clone().read_backup(request.clone()).await {
                Err(status) if status.code() == Code::NotFound => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    });

    // The pass for the private event's key begins after 12 of the 24 hours.
    set_clocks_hours_ahead(cluster, 13);
    for id in cluster.running_nodes() {
        wait_for_log(cluster, id, "erasure is waiting for a lagging node").await;
    }
    wait_for_log(cluster, id, "erasure is waiting for a backup").await;
    cluster.restart(away);

    cluster.wait_until_ready().await;
    cluster.wait_until_applied().await;
    wait_for_metric(cluster, away, "pushrail_snapshots_installed_total 0").await;
    wait_for_metric(cluster, 6 - id - away, "pushrail_key_erasure_pending 0").await;
    wait_for_metric(cluster, id, r#"pushrail_erasure_overdue_seconds{kind="keys"} 0"#).await;
    assert!(!backup.is_finished());

    // Neither the node nor the backup can delay an erasure beyond its time.
    cluster.node(away).terminate(WAIT_TIMEOUT).await;
    cluster.leader().await;
    expunge(&api, &erased).await;
    wait_for_metric(cluster, id, "pushrail_erasure_pending 1").await;
    set_clocks_hours_ahead(cluster, 38);

    wait_for_nonzero_metric(cluster, id, OVERDUE).await;
    wait_for_metric(cluster, id, &format!("{OVERDUE} 0")).await;
    wait_until_erased(cluster, id, &erased).await;
    wait_for_metric(cluster, id, "pushrail_key_erasure_pending 0").await;
    backup.await.unwrap();
    cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_replaces_the_snapshot_of_a_slow_transfer() {
    let options = ClusterOptions::three_nodes()
        .with_setting(QUICK)
        .with_setting(SLOW);
    let mut cluster = Cluster::start(options).await;
    let away = cluster.follower().await;
    cluster.kill(away);
    let api = cluster.api(cluster.leader().await);
    api.create_tenant("acme").await.unwrap();
    let erased = [publish(&api, 1, 20_000).await, publish(&api, 2, 20_000).await];
    publish_large_events(&api, 10..58).await;
    // The first erasure purges the log.
    expunge(&api, &erased[..1]).await;
    for id in cluster.running_nodes() {
        wait_for_log(&mut cluster, id, PASS_DONE).await;
    }
    cluster.restart(away);
    wait_for_snapshot_bytes(&mut cluster, away, 1).await;

    expunge(&api, &erased[1..]).await;

    wait_for_nonzero_metric(&mut cluster, away, "pushrail_snapshots_installed_total").await;
    let logs = [1, 2, 3]
        .map(|id| fs::read_to_string(cluster.node(id).log_path()).unwrap())
        .concat();
    assert!(logs.contains("continuing a transfer with a newer snapshot"));
    assert!(!logs.contains("the snapshot could not be read"));
    wait_until_erased(&mut cluster, away, &erased[1..]).await;
    cluster.assert_no_crashes();
}

fn set_clocks_hours_ahead(cluster: &mut Cluster, hours: i64) {
    for id in cluster.ids() {
        cluster.node(id).wall_clock().set_offset(hours * 3600);
    }
}

struct PublishedEvent {
    id: String,
    payload: Vec<u8>,
}

/// Publishes four events, and checks that they are in every node's log and state. Returns them as two pairs. Each pair
/// has one small event, and one event that is large enough to be stored in a RocksDB blob file.
async fn publish_and_verify_stored(cluster: &mut Cluster) -> (Vec<PublishedEvent>, Vec<PublishedEvent>) {
    let api = cluster.api(cluster.leader().await);
    api.create_tenant("acme").await.unwrap();
    let mut events = Vec::new();
    for (seed, bytes) in (0..).zip([300, 20_000, 300, 20_000]) {
        events.push(publish(&api, seed, bytes).await);
    }
    cluster.wait_until_applied().await;
    // Stop each node before searching its files, because a shutdown flushes the state to disk.
    for id in cluster.ids() {
        assert!(cluster.node(id).terminate(WAIT_TIMEOUT).await.success());
        for part in ["log", "state"] {
            let dir = cluster.node(id).data_dir().join(part);
            assert!(
                events
                    .iter()
                    .all(|event| !files_containing_payload(&dir, event).is_empty()),
                "{dir:?}"
            );
        }
        cluster.restart(id);
        cluster.wait_until_ready().await;
    }
    let kept = events.split_off(2);
    (events, kept)
}

async fn publish(api: &ApiClient, seed: u64, bytes: usize) -> PublishedEvent {
    let payload = incompressible_bytes(seed, bytes);
    let receipt = api.publish(event("acme", "orders.paid", payload.clone())).await;
    PublishedEvent {
        id: receipt.unwrap().event,
        payload,
    }
}

async fn start_all(cluster: &mut Cluster) {
    for id in cluster.ids() {
        cluster.restart(id);
    }
    cluster.wait_until_ready().await;
}

async fn expunge(api: &ApiClient, events: &[PublishedEvent]) {
    for event in events {
        let request = v1::ExpungeEventRequest {
            tenant: "acme".to_owned(),
            event: event.id.clone(),
        };
        api.events().expunge(request).await.unwrap();
    }
}

async fn assert_readable(api: &ApiClient, events: &[PublishedEvent]) {
    for event in events {
        let request = v1::GetEventRequest {
            tenant: "acme".to_owned(),
            event: event.id.clone(),
            consistency: Some(local_consistency()),
        };
        let found = api.events().get(request).await.unwrap().into_inner();
        assert_eq!(found.event.unwrap().payload, event.payload);
    }
}

async fn wait_until_erased(cluster: &mut Cluster, id: u64, events: &[PublishedEvent]) {
    let dir = cluster.node(id).data_dir();
    let log = cluster.node(id).log_path();
    eventually("a pass is done", WAIT_TIMEOUT, || async {
        let done = fs::read_to_string(&log).unwrap().contains(PASS_DONE);
        done.then_some(()).ok_or(format!("not on node {id}"))
    })
    .await;
    eventually("no file holds the payloads", WAIT_TIMEOUT, || async {
        let files: Vec<_> = events
            .iter()
            .flat_map(|event| files_containing_payload(&dir, event))
            .collect();
        files.is_empty().then_some(()).ok_or(format!("{files:?}"))
    })
    .await;
    wait_for_metric(cluster, id, "pushrail_erasure_pending 0").await;
}

async fn wait_for_metric(cluster: &mut Cluster, id: u64, sample: &str) {
    let address = cluster.node(id).http_address();
    eventually(sample, WAIT_TIMEOUT, || async {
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
fn count_erasure_passes(cluster: &mut Cluster) -> Vec<usize> {
    let logs = cluster
        .ids()
        .into_iter()
        .map(|id| fs::read_to_string(cluster.node(id).log_path()).unwrap());
    logs.map(|log| log.matches(PASS_DONE).count()).collect()
}

/// Lists the files under `path` that contain a part of the payload.
fn files_containing_payload(path: &Path, event: &PublishedEvent) -> Vec<PathBuf> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flatten()
            .flat_map(|entry| files_containing_payload(&entry.path(), event))
            .collect();
    }
    let bytes = fs::read(path).unwrap_or_default();
    let marker = &event.payload[100..132];
    let found = bytes.windows(marker.len()).any(|window| window == marker);
    found.then(|| path.to_path_buf()).into_iter().collect()
}
