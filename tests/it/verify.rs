//! The nodes compare their states. A node that differs from a majority stops. If no majority agrees, all keep running.
//! The comparison and the scrub both continue after a restart, and report when they are late.

use harness::api_client::{event, incompressible_bytes};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::ResponseScript;
use pushrail_machine::store::{Table, WriteOp, WriteSet};
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::members::wait_for_exit;
use crate::replicas::current_database_dir;
use crate::snapshots::read_metric;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_nonzero_metric};

const DAY: i64 = 24 * 3600;

/// Makes a node's state differ from the others: stops the node, adds a row that no other node has, and restarts it. The
/// checksums of its files remain valid.
async fn inject_state_divergence(cluster: &mut Cluster, id: u64) {
    cluster.node(id).terminate(WAIT_TIMEOUT).await;
    add_stray_row(cluster, id, Table::Meta);
    cluster.restart(id);
}

fn add_stray_row(cluster: &mut Cluster, id: u64, table: Table) {
    let store = RocksStore::open(
        &current_database_dir(&cluster.node(id).data_dir()),
        &RocksOptions::default(),
    )
    .unwrap();
    let row = WriteOp::Put {
        table,
        key: vec![250],
        value: id.to_string().into(),
    };
    store.commit(&WriteSet(vec![row]), &[]).unwrap();
    store.flush().unwrap();
}

/// Starts stopped nodes with their wall clocks this many days ahead.
fn start_on_day(cluster: &mut Cluster, nodes: &[u64], day: i64) {
    for &id in nodes {
        cluster.node(id).wall_clock().set_offset(day * DAY);
        cluster.restart(id);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn daily_slices_are_bounded_and_continue_after_restart() {
    const OVERDUE: &str = "pushrail_verification_overdue_seconds";
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_fake_clocks()).await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    // The first slice of 1 MiB ends among these events, and only the second one reaches the stray row.
    for number in 0..7 {
        let payload = incompressible_bytes(number, 256 * 1024);
        api.publish(event("acme", "orders.paid", payload)).await.unwrap();
    }
    cluster.node(3).terminate(WAIT_TIMEOUT).await;
    add_stray_row(&mut cluster, 3, Table::FormerDestinations);
    cluster.kill_all();

    start_on_day(&mut cluster, &[1, 2, 3], 1);

    let logs = [1, 2, 3].map(|id| cluster.node(id).log_path());
    eventually("the first slice is covered", WAIT_TIMEOUT, || async {
        let mut logs = logs.iter().flat_map(std::fs::read_to_string);
        let is_saved = logs.any(|log| log.contains("saved the position of the comparison"));
        is_saved.then_some(()).ok_or("no leader has logged it".to_owned())
    })
    .await;
    let node = cluster.node(1).http_address();
    let read = read_metric(node, "pushrail_verification_read_bytes_total")
        .await
        .unwrap();
    // An election can repeat the slice.
    assert!(read >= 1 << 20 && read % (1 << 20) < 300_000, "{read}");
    assert_eq!(read_metric(node, OVERDUE).await, Ok(0));

    // The comparison cannot advance without node 3.
    cluster.kill_all();
    start_on_day(&mut cluster, &[1, 2], 5);
    for id in [1, 2] {
        wait_for_nonzero_metric(&mut cluster, id, OVERDUE).await;
    }
    start_on_day(&mut cluster, &[3], 5);

    assert_eq!(wait_for_exit(&mut cluster, 3).await, Some(65));
    assert_contains(&cluster.node(3).log_tail(), "differs from that of a majority");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_scrub_is_overdue_after_restart() {
    const OVERDUE: &str = "pushrail_scrub_overdue_seconds";
    let options = ClusterOptions::three_nodes().with_nodes(1).with_fake_clocks();
    let mut cluster = Cluster::start(options.with_setting("state.scrub_bytes_per_second=1B")).await;
    let node = cluster.node(1).http_address();
    // The first round read an empty state.
    cluster.node(1).terminate(WAIT_TIMEOUT).await;
    cluster.restart(1);
    cluster.wait_until_ready().await;
    wait_for_nonzero_metric(&mut cluster, 1, "pushrail_scrub_bytes_total").await;
    assert_eq!(read_metric(node, OVERDUE).await, Ok(0));
    cluster.node(1).terminate(WAIT_TIMEOUT).await;

    start_on_day(&mut cluster, &[1], 31);
    wait_for_nonzero_metric(&mut cluster, 1, OVERDUE).await;

    cluster.kill(1);
    cluster
        .node(1)
        .add_setting("state.scrub_bytes_per_second=auto".to_owned());
    cluster.restart(1);
    wait_for_nonzero_metric(&mut cluster, 1, "pushrail_scrub_rounds_total").await;
    assert_eq!(read_metric(node, OVERDUE).await, Ok(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduled_verification_stops_diverged_node() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_setting("state.verify_every=2s")).await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let load = LoadGenerator::start(
        env.cluster.apis(),
        LoadPlan {
            callers: 3,
            batch: 1,
            ..TestEnv::load_plan("verify", &env.endpoints, 5000)
        },
    );
    load.wait_for_acknowledged(100, WAIT_TIMEOUT).await;
    for _ in 0..3 {
        assert_eq!(terminal.run_json("pushrail cluster verify")["outcome"], "agreed");
    }
    load.stop(WAIT_TIMEOUT).await;

    inject_state_divergence(&mut env.cluster, 3).await;

    // The node exits when the comparison shows that its state differs. After a restart, it rejects its data directory
    // and exits again.
    for _ in 0..2 {
        let ended = env
            .cluster
            .node(3)
            .process()
            .wait_for_exit(WAIT_TIMEOUT)
            .await
            .unwrap();
        assert_eq!(ended.code(), Some(65));
        assert_contains(&env.cluster.node(3).log_tail(), "differs from that of a majority");
        assert_contains(
            &terminal.run_expecting_code(1, "pushrail doctor --data-dir node-3"),
            "differs from that of a majority",
        );
        env.cluster.kill(3);
        env.cluster.restart(3);
    }
    terminal.publish("{}");
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_command_names_diverged_node() {
    let mut cluster = Cluster::start_three_nodes().await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    inject_state_divergence(&mut cluster, 2).await;
    cluster.wait_until_ready().await;

    assert_contains(
        &terminal.run_expecting_code(1, "pushrail cluster verify"),
        "differs from the majority",
    );

    assert_eq!(
        cluster
            .node(2)
            .process()
            .wait_for_exit(WAIT_TIMEOUT)
            .await
            .unwrap()
            .code(),
        Some(65)
    );
    assert_contains(
        &terminal.run_expecting_code(1, "pushrail doctor"),
        "the state of node 2 differed",
    );
    wait_for_nonzero_metric(&mut cluster, 3, "pushrail_state_mismatch").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mismatch_without_majority_only_raises_alert() {
    let mut cluster = Cluster::start_three_nodes().await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    for id in [2, 3] {
        inject_state_divergence(&mut cluster, id).await;
        cluster.wait_until_ready().await;
    }

    assert_contains(
        &terminal.run_expecting_code(1, "pushrail cluster verify"),
        "no majority agrees",
    );

    assert_contains(
        &terminal.run_expecting_code(1, "pushrail doctor"),
        "no majority agreed",
    );
    for id in cluster.ids() {
        wait_for_nonzero_metric(&mut cluster, id, "pushrail_state_mismatch").await;
        cluster.api(id).create_tenant("acme").await.unwrap();
        assert!(!cluster.node(id).data_dir().join("diverged").exists());
    }
    cluster.assert_no_crashes();
}
