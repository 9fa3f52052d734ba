//! The nodes compare their states. A node that differs from a majority stops. If no majority agrees, all keep running.

use harness::cluster::{Cluster, ClusterOptions};
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::ResponseScript;
use pushrail_machine::store::{Table, WriteOp, WriteSet};
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::replicas::current_database_dir;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_nonzero_metric};

/// Makes a node's state differ from the others: stops the node, adds a row that no other node has, and restarts it. The
/// checksums of its files remain valid.
async fn inject_state_divergence(cluster: &mut Cluster, id: u64) {
    cluster.node(id).terminate(WAIT_TIMEOUT).await;
    let store = RocksStore::open(
        &current_database_dir(&cluster.node(id).data_dir()),
        &RocksOptions::default(),
    )
    .unwrap();
    let row = WriteOp::Put {
        table: Table::Meta,
        key: vec![250],
        value: id.to_string().into(),
    };
    store.commit(&WriteSet(vec![row]), &[]).unwrap();
    store.flush().unwrap();
    drop(store);
    cluster.restart(id);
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
