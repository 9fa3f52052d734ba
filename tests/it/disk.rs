//! Tests a full disk and a failing fsync. The node stops immediately and reports why, and no acknowledged event is
//! lost.

use std::process::{Command, Stdio};
use std::time::Instant;

use harness::api_client::{ApiClient, event, incompressible_bytes, linearizable};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::process::{OnHarnessExit, Process, log_tail, pushrail_binary};
use pushrail_api::v1;

use crate::test_env::WAIT_TIMEOUT;

/// The exit code for a failed disk.
const DISK_EXIT_CODE: Option<i32> = Some(74);

/// Publishes until an event is rejected, and returns the acknowledged events.
async fn publish_until_rejected(api: &ApiClient, events: u64, bytes: usize) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for number in 0..events {
        let payload = incompressible_bytes(number, bytes);
        match api.publish(event("acme", "orders.paid", payload)).await {
            Ok(published) => acknowledged.push(published.event),
            Err(_) => return acknowledged,
        }
    }
    panic!("{events} events were accepted");
}

async fn assert_events_exist(api: &ApiClient, acknowledged: &[String]) {
    for id in acknowledged {
        let request = v1::GetEventRequest {
            tenant: String::from("acme"),
            event: id.clone(),
            consistency: Some(linearizable()),
        };
        api.events().get(request).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn write_error_stops_node_without_data_loss() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    cluster.node(1).terminate(WAIT_TIMEOUT).await;
    let log = cluster.directory().join("limited.log");
    // Limit the node's files to 3 MB, and ignore SIGXFSZ, so that a larger write returns an error.
    let args = ["--ignore-signal=XFSZ", "prlimit", "--fsize=3000000"].map(String::from);
    let program = [pushrail_binary().display().to_string()];
    let args: Vec<String> = args
        .into_iter()
        .chain(program)
        .chain(cluster.node(1).args())
        .collect();
    let mut process = Process::spawn("env".as_ref(), &args, OnHarnessExit::Kill, &log).unwrap();
    let api = cluster.api(1);
    eventually("a tenant is made", WAIT_TIMEOUT, || async {
        let created = api.create_tenant("acme").await;
        created.map(drop).map_err(|status| status.to_string())
    })
    .await;

    let acknowledged = publish_until_rejected(&api, 40, 200_000).await;
    let ended = process.wait_for_exit(WAIT_TIMEOUT).await.unwrap();

    let log_tail = log_tail(&log, 40);
    assert_eq!(ended.code(), DISK_EXIT_CODE, "{log_tail}");
    assert!(log_tail.contains("disk failure"), "{log_tail}");
    assert!(log_tail.contains("File too large"), "{log_tail}");
    assert!(acknowledged.len() > 5, "{}", acknowledged.len());
    drop(process);
    cluster.restart(1);
    cluster.wait_until_ready().await;
    assert_events_exist(&cluster.api(1), &acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fsync_error_stops_node_and_cluster_continues() {
    let mut cluster = Cluster::start_three_nodes().await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    let leader = cluster.leader().await;
    let other = cluster.follower().await;
    let pid = cluster.node(leader).process().pid();
    // Use `strace` to make every fsync of the leader fail with EIO.
    let mut tracer = Command::new("strace")
        .args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync"])
        .args(["-e", "inject=fsync,fdatasync:error=EIO", "-p", &pid.to_string()])
        .stdin(Stdio::null())
        .spawn()
        .expect("start strace; `tests/run` installs it");

    let api = cluster.api(other);
    let mut acknowledged = Vec::new();
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let ended = loop {
        if let Some(ended) = cluster.node(leader).process().exit_status() {
            break ended;
        }
        assert!(Instant::now() < deadline, "{}", cluster.node(leader).log_tail());
        // Publishes may fail while the leader's disk fails. Any acknowledged event is on the other two nodes' disks.
        if let Ok(published) = api.publish(event("acme", "orders.paid", "{}")).await {
            acknowledged.push(published.event);
        }
    };

    tracer.kill().ok();
    tracer.wait().unwrap();
    let log_tail = cluster.node(leader).log_tail();
    assert_eq!(ended.code(), DISK_EXIT_CODE, "{log_tail}");
    assert!(log_tail.contains("disk failure"), "{log_tail}");
    assert!(log_tail.contains("Input/output error"), "{log_tail}");
    cluster.kill(leader);
    cluster.wait_until_ready().await;
    for _ in 0..10 {
        let published = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
        acknowledged.push(published.event);
    }
    cluster.restart(leader);
    cluster.wait_until_ready().await;
    assert_events_exist(&cluster.api(leader), &acknowledged).await;
}
