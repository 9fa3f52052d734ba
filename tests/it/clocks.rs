//! Tests wrong wall clocks on running nodes. Nothing expires or becomes due early, delivery continues, and no signature
//! has a wrong timestamp.

use std::time::Duration;

use harness::api_client::event;
use harness::audit::{Endpoint, settled};
use harness::behaviour::Behaviour;
use harness::cluster::{Shape, brief};
use harness::eventually::eventually;
use harness::receiver::Signature;
use pushrail_api::v1;

use crate::world::{SOON, World};

const HOUR: i64 = 3600;
const YEAR: i64 = 365 * 24 * HOUR;
const WRONG: [i64; 4] = [HOUR, -HOUR, YEAR, -YEAR];

/// Publishes an event through any node and waits for its arrival.
async fn goes_through(world: &World, live: &Endpoint, arrived: &mut usize) {
    let payload = format!("{{\"number\":{arrived}}}");
    eventually("an event is accepted", SOON, || async {
        let published = world
            .api()
            .publish(event("acme", "live.paid", payload.clone()))
            .await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
    *arrived += 1;
    world.arrived(live, *arrived).await;
}

/// Waits until the leader knows every node's clock offset. If `all_right` is true, all clocks must be correct.
/// Otherwise, at least one must be wrong.
///
/// The wait is needed because nodes report their time only every 300 ms. The leader could still hold an outdated report
/// of a wrong clock. If the test then set another clock wrong, the two would appear to agree.
async fn heard(world: &World, what: &str, all_right: bool) {
    eventually(what, SOON, || async {
        let status = world.api().status().await.map_err(|status| status.to_string())?;
        let right = |member: &v1::Member| member.clock_ahead.is_some_and(|ahead| ahead.seconds.abs() < 5);
        let told = status.members.iter().all(|member| member.clock_ahead.is_some());
        (told && status.members.iter().all(right) == all_right)
            .then_some(())
            .ok_or_else(|| brief(&status))
    })
    .await;
}

/// Sets the clocks of the nodes in `off` wrong, checks that events are still delivered, and corrects the clocks.
async fn go_wrong(world: &mut World, live: &Endpoint, arrived: &mut usize, off: &[u64], wrong: i64) {
    for id in off {
        world.cluster.node(*id).wall().set(wrong);
    }
    goes_through(world, live, arrived).await;
    heard(world, "a clock is wrong", false).await;
    for _ in 0..2 {
        goes_through(world, live, arrived).await;
    }
    for id in off {
        world.cluster.node(*id).wall().set(0);
    }
    world.cluster.ready().await;
    heard(world, "all clocks are right", true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clocks_an_hour_and_a_year_off_expire_nothing_early_and_freeze_nothing() {
    let mut world = World::of(Shape::three().settable_walls()).await;
    let live = world.webhook("acme", "live", Behaviour::always(200)).await;
    // This delivery fails once and is due again in half an hour. Its retry window ends in an hour.
    let later = world
        .webhook_with("acme", "later", Behaviour::always(500), |webhook| {
            webhook.waits = vec![Duration::from_secs(1800); 40];
        })
        .await;
    world
        .api()
        .publish(event("acme", "later.paid", "{}"))
        .await
        .unwrap();
    world.arrived(&live, 0).await;
    eventually("the first attempt fails", SOON, || async {
        let count = world.receiver.count(&later.path);
        (count == 1).then_some(()).ok_or(format!("{count} attempts"))
    })
    .await;

    let mut arrived = 0;
    for wrong in WRONG {
        for id in world.cluster.ids() {
            go_wrong(&mut world, &live, &mut arrived, &[id], wrong).await;
        }
    }
    // Receivers reject a signature whose timestamp is more than five minutes off.
    for request in world.receiver.requests_to(&live.path) {
        assert_eq!(request.signature, Signature::Valid);
    }
    for wrong in WRONG {
        let leader = world.cluster.leader().await;
        let other = world.cluster.follower().await;
        go_wrong(&mut world, &live, &mut arrived, &[leader, other], wrong).await;
    }
    goes_through(&world, &live, &mut arrived).await;

    assert_eq!(world.receiver.count(&later.path), 1, "nothing was due early");
    let dead = world.api().dead_letters_of("acme", "later").await.unwrap();
    assert!(dead.is_empty(), "nothing has expired: {dead:?}");
    settled(&world.api(), &[live], SOON).await.unwrap();
    world.cluster.check();
}
