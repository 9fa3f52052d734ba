//! The nodes compare their states. A node that differs from a majority stops. If no majority agrees, all keep running.

use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::load::{Load, Plan};
use pushrail_machine::store::{Table, WriteOp, WriteSet};
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::replicas::state_of;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World, metric_rises};

/// Makes a node's state differ from the others: stops the node, adds a row that no other node has, and restarts it. The
/// checksums of its files remain valid.
async fn diverge(cluster: &mut Cluster, id: u64) {
    cluster.node(id).terminate(SOON).await;
    let store = RocksStore::open(&state_of(&cluster.node(id).data_dir()), &RocksOptions::default()).unwrap();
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
async fn nodes_agree_under_load_and_the_schedule_stops_one_that_differs() {
    let mut world = World::of(Shape::three().set("state.verify_every=2s")).await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let terminal = Terminal::of(&mut world);
    let load = Load::start(
        world.cluster.apis(),
        Plan {
            callers: 3,
            batch: 1,
            ..World::plan("verify", &world.endpoints, 5000)
        },
    );
    load.reaches(100, SOON).await;
    for _ in 0..3 {
        assert_eq!(terminal.json("pushrail cluster verify")["outcome"], "agreed");
    }
    load.stop(SOON).await;

    diverge(&mut world.cluster, 3).await;

    // The node exits when the comparison shows that its state differs. After a restart, it rejects its data directory
    // and exits again.
    for _ in 0..2 {
        let ended = world.cluster.node(3).process().wait_for_exit(SOON).await.unwrap();
        assert_eq!(ended.code(), Some(65));
        has(&world.cluster.node(3).tail(), "differs from that of a majority");
        has(
            &terminal.exits(1, "pushrail doctor --data-dir node-3"),
            "differs from that of a majority",
        );
        world.cluster.kill(3);
        world.cluster.restart(3);
    }
    terminal.publish("{}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_names_the_node_that_differs() {
    let mut cluster = Cluster::three().await;
    let terminal = Terminal::at(&mut cluster, 1);
    diverge(&mut cluster, 2).await;
    cluster.ready().await;

    has(
        &terminal.exits(1, "pushrail cluster verify"),
        "differs from the majority",
    );

    assert_eq!(
        cluster
            .node(2)
            .process()
            .wait_for_exit(SOON)
            .await
            .unwrap()
            .code(),
        Some(65)
    );
    has(
        &terminal.exits(1, "pushrail doctor"),
        "the state of node 2 differed",
    );
    metric_rises(&mut cluster, 3, "pushrail_state_mismatch").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_agreeing_majority_all_nodes_go_on_and_raise_an_alert() {
    let mut cluster = Cluster::three().await;
    let terminal = Terminal::at(&mut cluster, 1);
    for id in [2, 3] {
        diverge(&mut cluster, id).await;
        cluster.ready().await;
    }

    has(
        &terminal.exits(1, "pushrail cluster verify"),
        "no majority agrees",
    );

    has(&terminal.exits(1, "pushrail doctor"), "no majority agreed");
    for id in cluster.ids() {
        metric_rises(&mut cluster, id, "pushrail_state_mismatch").await;
        cluster.api(id).create_tenant("acme").await.unwrap();
        assert!(!cluster.node(id).data_dir().join("diverged").exists());
    }
    cluster.check();
}
