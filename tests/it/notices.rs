//! Tenants are notified once of what happened to their destinations, even if the leader dies.

use std::time::Duration;

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use serde_json::Value;

use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn a_destination_that_fails_and_recovers_is_told_of_once_under_two_leaders() {
    let mut world = World::three().await;
    let quick =
        |webhook: &mut harness::api_client::Webhook| webhook.waits = vec![Duration::from_millis(50); 40];
    let hook = world
        .webhook_with("acme", "orders", Behaviour::always(500), quick)
        .await;
    let desk = world.webhook("acme", "desk", Behaviour::default()).await;
    let all = world.webhook("acme", "all", Behaviour::default()).await;
    let api = world.api();
    api.create_route("acme", "pushrail.destination.*", "desk")
        .await
        .unwrap();
    api.create_route("acme", "**", "all").await.unwrap();

    api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    world.arrived(&desk, 1).await;
    // Wait until the notice's delivery is recorded. It would be sent again if the leader died before that.
    harness::audit::settled(&api, std::slice::from_ref(&desk), SOON)
        .await
        .unwrap();
    let leader = world.cluster.leader().await;
    world.cluster.kill(leader);
    world.receiver.script(&hook.path, Behaviour::default());
    let others: Vec<u64> = world
        .cluster
        .ids()
        .into_iter()
        .filter(|id| *id != leader)
        .collect();
    world.cluster.leader_among(&others).await;
    world
        .api()
        .publish(event("acme", "orders.made", "{}"))
        .await
        .unwrap();
    world.arrived(&desk, 2).await;

    let told = world.receiver.requests_to(&desk.path);
    let told: Vec<Value> = told
        .iter()
        .map(|request| serde_json::from_slice(&request.body).unwrap())
        .collect();
    assert_eq!(told.len(), 2, "{told:?}");
    assert!(
        told.iter().all(|notice| notice["destination"] == "orders"),
        "{told:?}"
    );
    assert!(
        told[0]["failures"].as_u64() >= Some(10) && told[1]["failures"].is_null(),
        "{told:?}"
    );
    eventually(
        "the routes for all get what was published, and no notice",
        SOON,
        || async {
            let taken = world.receiver.taken(&all.path).len();
            (taken == 2).then_some(()).ok_or(format!("{taken}"))
        },
    )
    .await;
}
