//! Tests a full disk and a failing fsync. The node stops immediately and reports why, and no acknowledged event is
//! lost.

use std::process::{Command, Stdio};
use std::time::Instant;

use harness::api_client::{ApiClient, event, incompressible, linearizable};
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::process::{OnHarnessExit, Process, log_tail, pushrail_binary};
use pushrail_api::v1;

use crate::world::SOON;

/// The exit code for a failed disk.
const DISK: Option<i32> = Some(74);

/// Publishes until an event is rejected, and returns the acknowledged events.
async fn publish_until_refused(api: &ApiClient, events: u64, bytes: usize) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for number in 0..events {
        let payload = incompressible(number, bytes);
        match api.publish(event("acme", "orders.paid", payload)).await {
            Ok(published) => acknowledged.push(published.event),
            Err(_) => return acknowledged,
        }
    }
    panic!("{events} events were accepted");
}

async fn are_there(api: &ApiClient, acknowledged: &[String]) {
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
async fn a_disk_that_refuses_a_write_stops_the_node_at_once_and_loses_nothing_acknowledged() {
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    cluster.node(1).terminate(SOON).await;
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
    eventually("a tenant is made", SOON, || async {
        let made = api.create_tenant("acme").await;
        made.map(drop).map_err(|status| status.to_string())
    })
    .await;

    let acknowledged = publish_until_refused(&api, 40, 200_000).await;
    let ended = process.wait_for_exit(SOON).await.unwrap();

    let said = log_tail(&log, 40);
    assert_eq!(ended.code(), DISK, "{said}");
    assert!(said.contains("disk failure"), "{said}");
    assert!(said.contains("File too large"), "{said}");
    assert!(acknowledged.len() > 5, "{}", acknowledged.len());
    drop(process);
    cluster.restart(1);
    cluster.ready().await;
    are_there(&cluster.api(1), &acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_refuses_an_fsync_stops_the_node_at_once_and_the_others_go_on() {
    let mut cluster = Cluster::three().await;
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
    let deadline = Instant::now() + SOON;
    let ended = loop {
        if let Some(ended) = cluster.node(leader).process().exit_status() {
            break ended;
        }
        assert!(Instant::now() < deadline, "{}", cluster.node(leader).tail());
        // Publishes may fail while the leader's disk fails. Any acknowledged event is on the other two nodes' disks.
        if let Ok(published) = api.publish(event("acme", "orders.paid", "{}")).await {
            acknowledged.push(published.event);
        }
    };

    tracer.kill().ok();
    tracer.wait().unwrap();
    let said = cluster.node(leader).tail();
    assert_eq!(ended.code(), DISK, "{said}");
    assert!(said.contains("disk failure"), "{said}");
    assert!(said.contains("Input/output error"), "{said}");
    cluster.kill(leader);
    cluster.ready().await;
    for _ in 0..10 {
        let published = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
        acknowledged.push(published.event);
    }
    cluster.restart(leader);
    cluster.ready().await;
    are_there(&cluster.api(leader), &acknowledged).await;
}
