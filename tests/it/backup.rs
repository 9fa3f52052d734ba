//! Backups are complete, incremental and verified, and never overwrite other files.

use std::net::SocketAddr;

use harness::api_client::{event, incompressible_bytes};
use harness::cluster::{Cluster, ClusterOptions};
use harness::http::post_json;
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, RELEASES, unpack_binary};
use harness::response_script::ResponseScript;
use serde_json::Value;

use crate::doctor::corrupt_largest_file;
use crate::restore::{restore_command, start_restored};
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_nonzero_metric};

const BACKUP: &str = "pushrail cluster backup --to backup";

#[tokio::test(flavor = "multi_thread")]
async fn backup_is_incremental_and_restore_verifies_it() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    for number in 0..20 {
        api.publish(event("acme", "a", incompressible_bytes(number, 200_000)))
            .await
            .unwrap();
    }

    let first = terminal.run_json(BACKUP);
    terminal.publish("{}");
    let second = terminal.run_json(BACKUP);

    assert!(first["fetched_bytes"].as_u64() > Some(4_000_000), "{first}");
    assert!(second["fetched_bytes"].as_u64() < Some(400_000), "{second}");
    assert!(second["index"].as_u64() > first["index"].as_u64());
    assert_eq!(
        terminal.run_ok("ls backup/files | wc -l"),
        second["files"].to_string()
    );
    terminal
        .wait_for_output("echo left: $(ls node-1/snapshots | wc -l)", "left: 0")
        .await;
    wait_for_nonzero_metric(&mut cluster, 1, "pushrail_backup_timestamp_seconds").await;

    let name = corrupt_largest_file(&terminal.home.join("backup/files"));
    let restore = "pushrail cluster restore --from backup --data-dir new --member 1=a:1,a:2,a:3";
    assert_contains(
        &terminal.run_expecting_code(1, "pushrail doctor --data-dir backup"),
        &name,
    );
    assert_contains(&terminal.run_expecting_code(1, restore), &name);
    terminal.run_ok(BACKUP);
    let facts = &terminal.run_json("pushrail doctor --data-dir backup")["facts"];
    assert_eq!(facts["log_index"], facts["applied_index"]);
    assert!(facts["log_leader"].as_u64() > Some(0), "{facts}");
    terminal.run_ok(restore);
    terminal.run_ok(r#"sed -i 's/"digest": "/&0/' backup/backup.json"#);
    assert_contains(
        &terminal.run_expecting_code(1, "pushrail doctor --data-dir backup"),
        "digest is",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_fifth_concurrent_backup() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let address = cluster.node(1).http_address();
    for _ in 0..4 {
        assert_eq!(post_json(address, "/v1/backups", "{}").await.unwrap().0, 200);
    }

    let (status, problem) = post_json(address, "/v1/backups", "{}").await.unwrap();

    assert_eq!(status, 429, "{problem}");
    assert_contains(&problem, "limit reached: at most 4 backups at a time");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_and_restore_never_overwrite_files() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let other = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    terminal.run_ok(BACKUP);
    let restore = "pushrail cluster restore --member 1=a:1,a:2,a:3";

    for (line, expected) in [
        (
            format!("{BACKUP} --server {}", other.addresses(1).client),
            "contains a backup of cluster",
        ),
        (format!("flock backup/backup.lock {BACKUP}"), "another process"),
        (
            "pushrail cluster backup --to node-1".to_owned(),
            "and is not a backup",
        ),
        (
            format!("{restore} --from backup --data-dir node-1"),
            "use an empty directory",
        ),
        (
            format!("{restore} --from node-1 --data-dir new"),
            "another process",
        ),
    ] {
        assert_contains(&terminal.run_expecting_code(5, &line), expected);
    }

    terminal.run_ok("pushrail doctor --data-dir backup");
    cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn handles_more_state_files_than_open_file_limit() {
    const OPEN_FILES_MAX: u64 = 80;
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    for seed in 0..100 {
        api.publish(event("acme", "a", incompressible_bytes(seed, 3000)))
            .await
            .unwrap();
        flush_state(cluster.node(1).http_address()).await;
    }
    // This also lowers the hard limit, so that the command cannot raise it.
    let run_limited = |command: &str| terminal.run_json(&format!("ulimit -n {OPEN_FILES_MAX}; {command}"));

    let backup = run_limited(BACKUP);
    cluster.node(1).terminate(WAIT_TIMEOUT).await;

    assert!(backup["files"].as_u64() > Some(OPEN_FILES_MAX), "{backup}");
    for directory in ["backup", "node-1"] {
        run_limited(&format!("pushrail doctor --data-dir {directory}"));
    }
    for (index, source) in ["backup", "node-1", "node-1 --without-log"].iter().enumerate() {
        let restored = run_limited(&format!(
            "pushrail cluster restore --from {source} --data-dir new-{index} --member 1=a:1,a:2,a:3"
        ));
        assert!(
            restored["index"].as_u64() >= backup["index"].as_u64(),
            "{restored}"
        );
    }
}

/// Starts and finishes a backup, which makes the node write its latest payloads to a new file.
async fn flush_state(address: SocketAddr) {
    let (status, body) = post_json(address, "/v1/backups", "{}").await.unwrap();
    assert_eq!(status, 200, "{body}");
    let started: Value = serde_json::from_str(&body).unwrap();
    let path = format!("/v1/backups/{}:finish", started["backup"].as_str().unwrap());
    assert_eq!(post_json(address, &path, "{}").await.unwrap().0, 200);
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn backs_up_old_cluster_through_upgraded_node() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("2d739e8", scratch_dir.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_program(&old)).await;
        let hook = env
            .create_webhook("acme", "hook", ResponseScript::default())
            .await;
        env.api().pause("acme", "hook").await.unwrap();
        env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
        env.cluster.node(1).set_program(&pushrail_binary());
        env.cluster.restart(1);
        env.cluster.wait_until_ready().await;
        let live = CliTerminal::new(&mut env);
        let before = live.publish("1");

        assert_eq!(live.run_json(BACKUP)["format"], 1);
        assert_contains(
            &live.run_expecting_code(5, "pushrail cluster verify"),
            "needs data format 2",
        );
        let after = live.publish("2");
        env.cluster.assert_no_crashes();
        let mut restored = Cluster::new_unstarted(ClusterOptions::three_nodes().with_nodes(1)).await;
        live.run_ok(&restore_command(&mut restored, "backup"));
        let terminal = start_restored(&mut restored).await;
        terminal.run_ok("pushrail cluster resume --yes");
        restored.wait_until_ready().await;
        terminal.run_ok("pushrail destinations resume hook");

        assert!(env.wait_for_events(&hook, 1).await.contains_key(&before));
        assert!(terminal.publish("3") > after);
        assert_eq!(terminal.run_json("pushrail cluster status")["format"], 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn restores_backup_that_old_command_took_of_new_cluster() {
        let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
        let live = CliTerminal::for_node(&mut cluster, 1);
        cluster.api(1).create_tenant("acme").await.unwrap();
        let publish = "pushrail publish --type a --data 1 && grep -h CFOptions node-1/state/*/OPTIONS-*";
        live.wait_for_output(publish, "era-").await;
        let event = live.publish("4711");

        // The first release has no backups.
        for release in &RELEASES[1..] {
            let directory = tempfile::tempdir().unwrap();
            let old = unpack_binary(release, directory.path());
            live.run_ok(&format!("{} cluster backup --to {release}", old.display()));

            live.run_ok(&format!("pushrail doctor --data-dir {release}"));
            let mut restored = Cluster::new_unstarted(ClusterOptions::three_nodes().with_nodes(1)).await;
            live.run_ok(&restore_command(&mut restored, release));
            let terminal = start_restored(&mut restored).await;
            assert_eq!(
                terminal.run_ok(&format!("pushrail events get {event} --payload")),
                "4711"
            );
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn restores_backup_of_newest_release() {
        let directory = tempfile::tempdir().unwrap();
        let old = unpack_binary(NEWEST_RELEASE, directory.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        let hook = env
            .create_webhook("acme", "hook", ResponseScript::default())
            .await;
        env.api().pause("acme", "hook").await.unwrap();
        let live = CliTerminal::new(&mut env);
        let event = live.publish("1");
        live.run_ok(&format!("{} cluster backup --to backup", old.display()));

        let mut restored = Cluster::new_unstarted(ClusterOptions::three_nodes().with_nodes(1)).await;
        live.run_ok(&restore_command(&mut restored, "backup"));
        let terminal = start_restored(&mut restored).await;
        terminal.run_ok("pushrail cluster resume --yes");
        restored.wait_until_ready().await;
        terminal.run_ok("pushrail destinations resume hook");

        assert!(env.wait_for_events(&hook, 1).await.contains_key(&event));
    }
}
