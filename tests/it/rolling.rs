//! A rolling restart under load, with and without draining: no publish fails, and every event arrives once.

use std::time::Duration;

use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use harness::publishers::Publishers;
use pushrail_api::{Client, Trust, v1};

use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn nodes_drained_and_restarted_one_by_one_fail_no_publish_and_repeat_nothing() {
    roll(async |world, node| drain(world, node).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_stopped_and_restarted_one_by_one_fail_no_publish_and_repeat_nothing() {
    roll(async |_, _| {}).await;
}

/// Restarts the nodes one after another. Before a node is restarted, `first` is called for that node.
async fn roll(first: impl AsyncFn(&mut World, u64)) {
    let mut world = World::three().await;
    for tenant in ["acme", "globex", "initech"] {
        // The receivers respond slowly, so that attempts are in flight whenever a shard moves.
        for (destination, takes) in [("orders", 20), ("parcels", 500)] {
            let answer = Behaviour::slow(Duration::from_millis(takes));
            world.webhook(tenant, destination, answer).await;
        }
    }
    let ids = world.cluster.ids();
    let nodes: Vec<String> = ids
        .iter()
        .map(|id| world.cluster.node(*id).client_address().to_string())
        .collect();
    let mut acknowledged = Vec::new();

    for node in ids {
        // Start new publishers in each round, so that some are connected to the node that is about to stop. An existing
        // client would stay with the node that it last switched to.
        let publishers = Publishers::start(
            &format!("round-{node}"),
            12,
            &nodes,
            &Trust::public(),
            &world.endpoints,
        );
        reaches(&publishers, 300).await;
        first(&mut world, node).await;
        let status = world.cluster.node(node).terminate(SOON).await;
        assert_eq!(status.code(), Some(0), "node {node}");
        reaches(&publishers, publishers.acknowledged() + 200).await;
        world.cluster.restart(node);
        world.cluster.ready().await;
        let published = publishers.stop().await;
        let failed = &published.failed;
        assert!(failed.is_empty(), "{} failed: {failed:#?}", failed.len());
        acknowledged.extend(published.acknowledged);
    }

    let audit = world.audit(&world.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    assert_eq!(audit.duplicates, 0, "a planned stop needs no repeat");
}

/// Waits until this many events are acknowledged.
pub(crate) async fn reaches(publishers: &Publishers, events: usize) {
    eventually("events are acknowledged", SOON, || async {
        let count = publishers.acknowledged();
        (count >= events)
            .then_some(())
            .ok_or(format!("{count} of {events}"))
    })
    .await;
}

/// Takes a node out of service, as `pushrail node drain` does.
async fn drain(world: &mut World, node: u64) {
    let address = world.cluster.node(node).client_address().to_string();
    let client = Client::new([address]).unwrap();
    eventually("the node is drained", SOON, || async {
        let answer = client.drain_node(v1::DrainNodeRequest { node }).await;
        let answer = answer.map_err(|error| error.to_string())?;
        answer.done.then_some(()).ok_or(answer.waits_for)
    })
    .await;
}
