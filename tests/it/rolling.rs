//! A rolling restart under load, with and without draining: no publish fails, and every event arrives once.

use std::time::Duration;

use harness::eventually::eventually;
use harness::publishers::PublisherPool;
use harness::response_script::ResponseScript;
use pushrail_api::{Client, Trust, v1};

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn drained_restarts_cause_no_errors_or_duplicates() {
    run_rolling_restart(async |env, node| drain_node(env, node).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_causes_no_errors_or_duplicates() {
    run_rolling_restart(async |_, _| {}).await;
}

/// Restarts the nodes one after another. Before a node is restarted, `first` is called for that node.
async fn run_rolling_restart(first: impl AsyncFn(&mut TestEnv, u64)) {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech"] {
        // The receivers respond slowly, so that attempts are in flight whenever a shard moves.
        for (destination, delay_ms) in [("orders", 20), ("parcels", 500)] {
            let response = ResponseScript::respond_after(Duration::from_millis(delay_ms));
            env.create_webhook(tenant, destination, response).await;
        }
    }
    let ids = env.cluster.ids();
    let nodes: Vec<String> = ids
        .iter()
        .map(|id| env.cluster.node(*id).client_address().to_string())
        .collect();
    let mut acknowledged = Vec::new();

    for node in ids {
        // Start new publishers in each round, so that some are connected to the node that is about to stop. An existing
        // client would stay with the node that it last switched to.
        let publishers = PublisherPool::start(
            &format!("round-{node}"),
            12,
            &nodes,
            &Trust::public(),
            &env.endpoints,
        );
        wait_for_acknowledged(&publishers, 300).await;
        first(&mut env, node).await;
        let status = env.cluster.node(node).terminate(WAIT_TIMEOUT).await;
        assert_eq!(status.code(), Some(0), "node {node}");
        wait_for_acknowledged(&publishers, publishers.acknowledged_count() + 200).await;
        env.cluster.restart(node);
        env.cluster.wait_until_ready().await;
        let published = publishers.stop().await;
        let failed = &published.failed;
        assert!(failed.is_empty(), "{} failed: {failed:#?}", failed.len());
        acknowledged.extend(published.acknowledged);
    }

    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    assert_eq!(audit.duplicates, 0, "a planned stop needs no repeat");
}

/// Waits until this many events are acknowledged.
pub(crate) async fn wait_for_acknowledged(publishers: &PublisherPool, events: usize) {
    eventually("events are acknowledged", WAIT_TIMEOUT, || async {
        let count = publishers.acknowledged_count();
        (count >= events)
            .then_some(())
            .ok_or(format!("{count} of {events}"))
    })
    .await;
}

/// Takes a node out of service, as `pushrail node drain` does.
pub(crate) async fn drain_node(env: &mut TestEnv, node: u64) {
    let address = env.cluster.node(node).client_address().to_string();
    let client = Client::new([address]).unwrap();
    eventually("the node is drained", WAIT_TIMEOUT, || async {
        let response = client.drain_node(v1::DrainNodeRequest { node }).await;
        let response = response.map_err(|error| error.to_string())?;
        response.done.then_some(()).ok_or(response.waits_for)
    })
    .await;
}
