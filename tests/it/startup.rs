//! Tests that a node refuses to start in these cases:
//!
//! - Its data belongs to another node, is incomplete, or is in use.
//! - Its configuration is invalid.
//! - It would listen on an address other than loopback without `insecure_listen`.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::node::Node;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process, log_tail, pushrail_binary};
use pushrail_api::v1;
use tonic::Code;

use crate::test_env::WAIT_TIMEOUT;

/// Runs `pushrail` until it exits. If a node starts unexpectedly, `timeout` stops it and exits with 124.
fn run_until_exit(args: &[String], env: &[(&str, &str)]) -> Output {
    let mut command = Command::new("timeout");
    command
        .arg("20")
        .arg(pushrail_binary())
        .args(args)
        .envs(env.iter().copied());
    command.output().unwrap()
}

fn node_args_with(node: &Node, more: &[&str]) -> Vec<String> {
    node.args()
        .into_iter()
        .chain(more.iter().map(|arg| String::from(*arg)))
        .collect()
}

fn assert_startup_rejected(output: &Output, expected: &[&str]) {
    let printed = String::from_utf8_lossy(&output.stderr);
    let code = output.status.code();
    assert!(
        code.is_some_and(|code| code != 0 && code != 124),
        "code {code:?}: {printed}"
    );
    assert!(
        output.stdout.is_empty(),
        "stdout: {}",
        String::from_utf8_lossy(&output.stdout)
    );
    for word in expected {
        assert!(printed.contains(word), "`{word}` is not in: {printed}");
    }
}

#[test]
fn config_errors_name_key_and_allowed_values() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::new(1, directory.path(), &[]);
    let file = directory.path().join("node.toml");
    let file_arg = file.display().to_string();

    fs::write(&file, "[raft]\nheartbeat = \"100ms\"\nheartbeet = \"1s\"\n").unwrap();
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &["--config", &file_arg]), &[]),
        &["raft.heartbeet", "node.toml", "raft.heartbeat"],
    );
    fs::write(&file, "[raft]\nheartbeat = 100\n").unwrap();
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &["--config", &file_arg]), &[]),
        &["raft.heartbeat", "100", "unit"],
    );
    fs::write(&file, "listen = \n").unwrap();
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &["--config", &file_arg]), &[]),
        &["node.toml", "TOML"],
    );
    let absent = directory.path().join("absent.toml").display().to_string();
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &["--config", &absent]), &[]),
        &["absent.toml"],
    );
    let environment = [("PUSHRAIL_PUBLISH__PAYLOAD_BYTES_MAX", "2GiB")];
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &[]), &environment),
        &["publish.payload_bytes_max", "2GiB", "1MiB"],
    );
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &["--set", "log.level=loud"]), &[]),
        &["log.level", "loud", "warn"],
    );
    assert_startup_rejected(
        &run_until_exit(&node_args_with(&node, &[]), &[("PUSHRAIL_COLOUR", "red")]),
        &["unknown key colour", "PUSHRAIL_COLOUR"],
    );
    let mut nameless = node_args_with(&node, &[]);
    nameless.drain(1..3);
    assert_startup_rejected(
        &run_until_exit(&nameless, &[("PUSHRAIL_NODE_ID", "none")]),
        &["node_id", "none", "whole number"],
    );
    assert!(
        !node.data_dir().exists(),
        "a node that refuses to start leaves nothing behind"
    );
}

#[test]
fn non_loopback_listener_requires_opt_in() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::new(1, directory.path(), &[]);
    for (key, flag) in [
        ("listen", "--listen"),
        ("peer_listen", "--peer-listen"),
        ("http_listen", "--http-listen"),
    ] {
        let mut args = node.args();
        let at = args.iter().position(|arg| arg == flag).unwrap();
        args[at + 1] = String::from("0.0.0.0:0");

        assert_startup_rejected(
            &run_until_exit(&args, &[]),
            &[key, "0.0.0.0:0", "loopback", "insecure_listen"],
        );
    }
    assert!(
        !node.data_dir().exists(),
        "a node that refuses to start leaves nothing behind"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn allowed_insecure_listener_starts_with_warning() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::new(1, directory.path(), &[]);
    let port = node.http_address().port();
    let mut args = node.args();
    let at = args.iter().position(|arg| arg == "--http-listen").unwrap();
    args[at + 1] = format!("0.0.0.0:{port}");
    let file = directory.path().join("node.toml");
    fs::write(&file, "insecure_listen = true\n").unwrap();
    args.extend([String::from("--config"), file.display().to_string()]);
    let log = directory.path().join("insecure.log");

    let mut process = Process::spawn(&pushrail_binary(), &args, OnHarnessExit::Kill, &log).unwrap();

    eventually("it says that it is open", WAIT_TIMEOUT, || async {
        let printed = log_tail(&log, 100);
        if printed.contains("insecure_listen") {
            Ok(())
        } else {
            Err(printed)
        }
    })
    .await;
    assert!(process.exit_status().is_none(), "{}", log_tail(&log, 40));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_foreign_data_directory() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    cluster.node(1).terminate(Duration::from_secs(30)).await;
    let data = cluster.node(1).data_dir();
    let as_node = |id: u64, data: &Path| {
        let mut args = Node::new(id, &cluster.directory(), &[]).args();
        let at = args.iter().position(|arg| arg == "--data-dir").unwrap();
        args[at + 1] = data.display().to_string();
        args
    };

    // The node rejects another node's data directory.
    assert_startup_rejected(&run_until_exit(&as_node(2, &data), &[]), &["node"]);
    // The node rejects a directory with unrelated files.
    let other = cluster.directory().join("other");
    fs::create_dir(&other).unwrap();
    fs::write(other.join("thesis.tex"), "\\documentclass{book}").unwrap();
    assert_startup_rejected(&run_until_exit(&as_node(1, &other), &[]), &["other"]);
    assert_eq!(
        fs::read_dir(&other).unwrap().count(),
        1,
        "what is foreign is left as it was"
    );
    // The node rejects its own data directory if any part is missing.
    for part in fs::read_dir(&data).unwrap() {
        let part = part.unwrap();
        if part.file_name().to_string_lossy().to_lowercase().contains("lock") {
            continue;
        }
        let scratch_dir = cluster.directory().join("aside");
        fs::rename(part.path(), &scratch_dir).unwrap();
        let output = run_until_exit(&as_node(1, &data), &[]);
        fs::remove_dir_all(part.path())
            .or_else(|_| fs::remove_file(part.path()))
            .ok();
        fs::rename(&scratch_dir, part.path()).unwrap();
        assert_startup_rejected(&output, &[]);
    }
    // The node starts once its directory is complete again.
    cluster.restart(1);
    cluster.wait_until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_second_process_on_same_directory() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let data = cluster.node(1).data_dir();
    let mut args = Node::new(1, &cluster.directory(), &[]).args();
    let at = args.iter().position(|arg| arg == "--data-dir").unwrap();
    args[at + 1] = data.display().to_string();

    assert_startup_rejected(&run_until_exit(&args, &[]), &[&data.display().to_string()]);

    cluster.assert_no_crashes();
    cluster.api(1).create_tenant("acme").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn uninitialized_node_rejects_reads() {
    let mut cluster = Cluster::new_unstarted(ClusterOptions::three_nodes()).await;
    for id in cluster.ids() {
        cluster.restart(id);
    }
    let api = cluster.api(1);

    let rejected = eventually("it answers", WAIT_TIMEOUT, || async {
        match api.tenants().list(v1::ListTenantsRequest::default()).await {
            Err(status) if status.message().contains("has not been formed") => Ok(status),
            other => Err(format!("{other:?}")),
        }
    })
    .await;

    assert_eq!(rejected.code(), Code::Unavailable);
    cluster.initialize().await;
    cluster.wait_until_ready().await;
    let listed = api.tenants().list(v1::ListTenantsRequest::default()).await;
    assert!(listed.unwrap().into_inner().tenants.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn init_fails_and_names_absent_member() {
    let mut cluster = Cluster::new_unstarted(ClusterOptions::three_nodes()).await;
    cluster.restart(1);
    cluster.restart(2);

    let rejected = eventually("the two answer", WAIT_TIMEOUT, || async {
        match cluster.api(1).cluster().init(cluster.init_request()).await {
            Err(status)
                if status.code() == Code::FailedPrecondition && !status.message().contains("node 2") =>
            {
                Ok(status)
            }
            other => Err(format!("{other:?}")),
        }
    })
    .await;

    let message = rejected.message();
    assert!(
        message.contains("the cluster was not formed: node 3 at"),
        "{message}"
    );
    cluster.restart(3);
    cluster.initialize().await;
    cluster.wait_until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn init_rejects_mismatched_member_addresses() {
    let mut cluster = Cluster::new_unstarted(ClusterOptions::three_nodes()).await;
    for id in cluster.ids() {
        cluster.restart(id);
    }
    eventually("all answer", WAIT_TIMEOUT, || async {
        for api in cluster.apis() {
            api.status().await.map_err(|status| status.to_string())?;
        }
        Ok(())
    })
    .await;
    let correct = cluster.init_request();
    let mut swapped = correct.clone();
    let second = correct.members[1].clone();
    let third = correct.members[2].clone();
    swapped.members[1].client = third.client;
    swapped.members[2].client = second.client;
    let mut unreachable = correct.clone();
    let unused_port = ReservedPort::reserve();
    unreachable.members[2].http = unused_port.address().to_string();
    let mut crossed = correct.clone();
    crossed.members[0].client = correct.members[0].http.clone();
    crossed.members[0].http = correct.members[0].client.clone();

    for (members, expected) in [
        (
            swapped,
            [
                "is node 3: correct the node id or the client address",
                "is node 2",
            ],
        ),
        (unreachable, ["refused", "correct its HTTP address"]),
        (
            crossed,
            [
                "this is not the client port of a node",
                "it is not the HTTP port of a node",
            ],
        ),
    ] {
        let requested_at = Instant::now();
        let rejected = cluster.api(1).cluster().init(members).await.unwrap_err();
        assert_eq!(rejected.code(), Code::FailedPrecondition, "{rejected:?}");
        for word in expected {
            assert!(
                rejected.message().contains(word),
                "`{word}` is not in: {rejected}"
            );
        }
        assert!(
            requested_at.elapsed() < Duration::from_secs(5),
            "{:?}",
            requested_at.elapsed()
        );
    }
    cluster.initialize().await;
    cluster.wait_until_ready().await;
}
