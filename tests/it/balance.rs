//! Tests that deliveries are spread over the nodes, even if all tenants give their destinations the same name.

use std::collections::BTreeMap;

use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, program};

use crate::replicas::same_state_everywhere;
use crate::terminal::Terminal;
use crate::world::{SOON, World};

const TENANTS: usize = 48;

async fn with_webhooks_of_one_name(shape: Shape) -> World {
    let mut world = World::of(shape).await;
    for number in 0..TENANTS {
        let tenant = format!("tenant-{number}");
        world.webhook(&tenant, "webhook", Behaviour::default()).await;
    }
    world
}

/// Returns how many webhooks each node owns. Nodes that own no webhook are omitted.
async fn owners(world: &World) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for endpoint in &world.endpoints {
        *counts.entry(world.owner(endpoint).await).or_default() += 1;
    }
    counts
}

async fn upgrade(world: &mut World, node: u64) {
    world.cluster.node(node).terminate(SOON).await;
    world.cluster.node(node).run_with(&pushrail_binary());
    world.cluster.restart(node);
    world.cluster.ready().await;
}

async fn becomes_spread(world: &World) {
    eventually("each node owns some of the webhooks", SOON, || async {
        let counts = owners(world).await;
        let is_spread = counts.len() == 3 && counts.values().all(|count| *count >= TENANTS / 8);
        is_spread.then_some(()).ok_or_else(|| format!("{counts:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn webhooks_of_one_name_are_spread_and_the_status_shows_each_nodes_rate() {
    let mut world = with_webhooks_of_one_name(Shape::three()).await;
    becomes_spread(&world).await;
    let terminal = Terminal::of(&mut world);
    let plan = Plan {
        callers: 1,
        ..World::plan("balance", &world.endpoints, usize::MAX)
    };

    let load = Load::start(world.cluster.apis(), plan);

    eventually("every node reports deliveries", SOON, || async {
        let status: serde_json::Value =
            serde_json::from_str(&terminal.runs("pushrail cluster status -o json")).unwrap();
        let delivers = |node: usize| status["members"][node]["deliveries_per_second"].as_u64() > Some(0);
        (0..3)
            .all(delivers)
            .then_some(())
            .ok_or_else(|| status.to_string())
    })
    .await;
    load.stop(SOON).await;
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_leader_spreads_the_webhooks_of_a_released_cluster_without_duplicates() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("9aaaee1", aside.path());
        let mut world = with_webhooks_of_one_name(Shape::three().program(&old)).await;
        assert_eq!(owners(&world).await.len(), 1);
        let plan = Plan {
            callers: 1,
            batch: 1,
            ..World::plan("upgrade", &world.endpoints, usize::MAX)
        };
        let load = Load::start(world.cluster.apis(), plan);

        for node in [1, 2, 3] {
            upgrade(&mut world, node).await;
        }

        becomes_spread(&world).await;
        let acknowledged = load.stop(SOON).await;
        let audit = world.audit(&world.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!((audit.delivered, audit.duplicates), (acknowledged.len(), 0));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_of_the_release_stores_the_same_rows() {
        assert_same_rows("9aaaee1").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn newest_release_stores_same_rows() {
        assert_same_rows(NEWEST_RELEASE).await;
    }

    async fn assert_same_rows(release: &str) {
        let aside = tempfile::tempdir().unwrap();
        let old = program(release, aside.path());
        let mut world = with_webhooks_of_one_name(Shape::three().program(&old)).await;
        world.webhook("flaky", "webhook", Behaviour::first(1, 503)).await;
        for node in [1, 2] {
            upgrade(&mut world, node).await;
        }
        let plan = Plan {
            callers: 2,
            ..World::plan("mixed", &world.endpoints, 1000)
        };

        let load = Load::start(world.cluster.apis(), plan);
        load.reaches(1000, SOON).await;
        let acknowledged = load.stop(SOON).await;

        world.audit(&world.api(), &acknowledged).await.assert_clean();
        world.comes_to_rest().await;
        same_state_everywhere(&mut world.cluster).await;
    }
}
