//! Backups are complete, incremental and verified, and never overwrite other files.

use std::net::SocketAddr;

use harness::api_client::{event, incompressible};
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::http::post_json;
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, program};
use serde_json::Value;

use crate::doctor::damage_largest;
use crate::restore::{restore_line, start_restored};
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World, metric_rises};

const BACKUP: &str = "pushrail cluster backup --to backup";

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_backup_fetches_what_has_changed_or_is_damaged_and_a_restore_refuses_damage() {
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let (terminal, api) = (Terminal::at(&mut cluster, 1), cluster.api(1));
    api.create_tenant("acme").await.unwrap();
    for number in 0..20 {
        api.publish(event("acme", "a", incompressible(number, 200_000)))
            .await
            .unwrap();
    }

    let first = terminal.json(BACKUP);
    terminal.publish("{}");
    let second = terminal.json(BACKUP);

    assert!(first["fetched_bytes"].as_u64() > Some(4_000_000), "{first}");
    assert!(second["fetched_bytes"].as_u64() < Some(400_000), "{second}");
    assert!(second["index"].as_u64() > first["index"].as_u64());
    assert_eq!(
        terminal.runs("ls backup/files | wc -l"),
        second["files"].to_string()
    );
    terminal
        .says("echo left: $(ls node-1/snapshots | wc -l)", "left: 0")
        .await;
    metric_rises(&mut cluster, 1, "pushrail_backup_timestamp_seconds").await;

    let name = damage_largest(&terminal.home.join("backup/files"));
    let restore = "pushrail cluster restore --from backup --data-dir new --member 1=a:1,a:2,a:3";
    has(&terminal.exits(1, "pushrail doctor --data-dir backup"), &name);
    has(&terminal.exits(1, restore), &name);
    terminal.runs(BACKUP);
    terminal.runs("pushrail doctor --data-dir backup");
    terminal.runs(restore);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fifth_backup_at_a_time_is_refused_with_the_limit() {
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let address = cluster.node(1).http_address();
    for _ in 0..4 {
        assert_eq!(post_json(address, "/v1/backups", "{}").await.unwrap().0, 200);
    }

    let (status, problem) = post_json(address, "/v1/backups", "{}").await.unwrap();

    assert_eq!(status, 429, "{problem}");
    has(&problem, "limit reached: at most 4 backups at a time");
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_backup_nor_restore_writes_over_anything_else() {
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let other = Cluster::start(Shape::three().nodes(1)).await;
    let terminal = Terminal::at(&mut cluster, 1);
    terminal.runs(BACKUP);
    let restore = "pushrail cluster restore --member 1=a:1,a:2,a:3";

    for (line, words) in [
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
        has(&terminal.exits(5, &line), words);
    }

    terminal.runs("pushrail doctor --data-dir backup");
    cluster.check();
}

#[tokio::test(flavor = "multi_thread")]
async fn handles_more_state_files_than_open_file_limit() {
    const OPEN_FILES_MAX: u64 = 80;
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let terminal = Terminal::at(&mut cluster, 1);
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    for seed in 0..100 {
        api.publish(event("acme", "a", incompressible(seed, 3000)))
            .await
            .unwrap();
        flush_state(cluster.node(1).http_address()).await;
    }
    // This also lowers the hard limit, so that the command cannot raise it.
    let run_limited = |command: &str| terminal.json(&format!("ulimit -n {OPEN_FILES_MAX}; {command}"));

    let backup = run_limited(BACKUP);
    cluster.node(1).terminate(SOON).await;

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
    async fn a_cluster_of_the_first_release_is_backed_up_through_its_first_new_node() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("2d739e8", aside.path());
        let mut world = World::of(Shape::three().program(&old)).await;
        let hook = world.webhook("acme", "hook", Behaviour::default()).await;
        world.api().pause("acme", "hook").await.unwrap();
        world.cluster.node(1).terminate(SOON).await;
        world.cluster.node(1).run_with(&pushrail_binary());
        world.cluster.restart(1);
        world.cluster.ready().await;
        let live = Terminal::of(&mut world);
        let before = live.publish("1");

        assert_eq!(live.json(BACKUP)["format"], 1);
        has(&live.exits(5, "pushrail cluster verify"), "needs data format 2");
        let after = live.publish("2");
        world.cluster.check();
        let mut restored = Cluster::unformed(Shape::three().nodes(1)).await;
        live.runs(&restore_line(&mut restored, "backup"));
        let terminal = start_restored(&mut restored).await;
        terminal.runs("pushrail cluster resume --yes");
        restored.ready().await;
        terminal.runs("pushrail destinations resume hook");

        assert!(world.arrived(&hook, 1).await.contains_key(&before));
        assert!(terminal.publish("3") > after);
        assert_eq!(terminal.json("pushrail cluster status")["format"], 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn restores_backup_of_newest_release() {
        let directory = tempfile::tempdir().unwrap();
        let old = program(NEWEST_RELEASE, directory.path());
        let mut world = World::of(Shape::three().nodes(1).program(&old)).await;
        let hook = world.webhook("acme", "hook", Behaviour::default()).await;
        world.api().pause("acme", "hook").await.unwrap();
        let live = Terminal::of(&mut world);
        let event = live.publish("1");
        live.runs(&format!("{} cluster backup --to backup", old.display()));

        let mut restored = Cluster::unformed(Shape::three().nodes(1)).await;
        live.runs(&restore_line(&mut restored, "backup"));
        let terminal = start_restored(&mut restored).await;
        terminal.runs("pushrail cluster resume --yes");
        restored.ready().await;
        terminal.runs("pushrail destinations resume hook");

        assert!(world.arrived(&hook, 1).await.contains_key(&event));
    }
}
