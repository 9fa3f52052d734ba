//! Tests that no node starts an attempt after the call that pauses the destination has returned.

use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable};
use harness::audit::Endpoint;
use harness::behaviour::{Answer, Behaviour};
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use pushrail_api::v1;

use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_acknowledged_by_one_node_holds_while_another_delivers() {
    let mut world = World::three().await;
    let owner = world.cluster.follower().await;
    // Allow one attempt at a time, so that at most one request is still in flight when the call that pauses the
    // destination returns.
    let hook = world
        .webhook_owned_by(owner, "acme", Behaviour::default(), |hook| hook.concurrency = 1)
        .await;
    let marker = world
        .webhook_owned_by(owner, "marker", Behaviour::default(), |_| {})
        .await;
    let apis: Vec<_> = world
        .cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != owner)
        .collect();
    // Publish slowly and steadily, so that there is always a small backlog.
    let plan = Plan {
        callers: 1,
        batch: 4,
        ..World::plan("pause", std::slice::from_ref(&hook), usize::MAX)
    };
    let load = Load::start(world.cluster.apis(), plan);

    for round in 0..10 {
        let api = &apis[round % apis.len()];
        let before = world.receiver.count(&hook.path);
        eventually("the owner delivers", SOON, || async {
            let count = world.receiver.count(&hook.path);
            (count > before + 5)
                .then_some(())
                .ok_or(format!("{count} requests"))
        })
        .await;

        let paused = api.pause(&hook.tenant, &hook.destination).await.unwrap();
        let acknowledged = Instant::now();
        marked(&world, &marker, round).await;

        assert_eq!(paused.state(), v1::DestinationState::Paused);
        let late = requests_since(&world, &hook, acknowledged);
        assert!(
            late <= 1,
            "round {round}: {late} requests after the acknowledgement"
        );
        let waiting = api
            .destination(&hook.tenant, &hook.destination)
            .await
            .unwrap()
            .counts
            .unwrap();
        assert!(
            waiting.scheduled > 0,
            "round {round}: nothing was left that could have been sent"
        );
        api.resume(&hook.tenant, &hook.destination).await.unwrap();
    }

    let acknowledged = load.stop(SOON).await;
    let audit = world.audit(&world.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!((audit.delivered, audit.duplicates), (acknowledged.len(), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_waits_for_an_owner_that_stands_still_until_its_lease_is_over() {
    let mut world = World::three().await;
    let owner = world.cluster.follower().await;
    let slow = Behaviour::slow(Duration::from_millis(20));
    let hook = world
        .webhook_owned_by(owner, "acme", slow, |hook| hook.concurrency = 1)
        .await;
    let api = world.cluster.api(world.cluster.leader().await);
    let load = Load::start(
        vec![api.clone()],
        World::plan("frozen", std::slice::from_ref(&hook), 600),
    );
    let acknowledged = load.finish(SOON).await.unwrap();
    assert!(
        world.receiver.taken(&hook.path).len() < 590,
        "the owner was too quick for this test"
    );

    world.cluster.freeze(owner);
    let asked = Instant::now();
    api.pause(&hook.tenant, &hook.destination).await.unwrap();
    let waited = asked.elapsed();
    let acknowledged_at = Instant::now();
    world.cluster.thaw(owner);
    world.cluster.ready().await;
    world.cluster.level().await;
    let marker = world
        .webhook_owned_by(owner, "marker", Behaviour::default(), |_| {})
        .await;
    marked(&world, &marker, 0).await;

    // The pause must wait until the frozen owner's two-second lease expires, because only then has the owner certainly
    // stopped. Leases are renewed about every 300 ms, so most of the lease was left when the owner was frozen.
    assert!(
        waited > Duration::from_millis(1200),
        "acknowledged after {waited:?}"
    );
    assert!(waited < Duration::from_secs(5), "acknowledged after {waited:?}");
    let late = requests_since(&world, &hook, acknowledged_at);
    assert!(late <= 1, "{late} requests after the acknowledgement");
    api.resume(&hook.tenant, &hook.destination).await.unwrap();
    let audit = world.audit(&api, &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, 600);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_while_an_attempt_is_under_way_stops_its_window_too() {
    let mut world = World::three().await;
    // The first attempt fails five seconds into a retry window of six seconds, so a retry three seconds later would
    // normally be too late. The retry is still made, because time during which the destination is paused does not
    // count.
    let answers = Behaviour::of(|seen| Answer::Late {
        status: if seen.of_event == 0 { 500 } else { 200 },
        after: Duration::from_secs(if seen.of_event == 0 { 5 } else { 0 }),
    });
    let hook = world
        .webhook_with("acme", "orders", answers, |hook| {
            hook.waits = vec![Duration::from_secs(3)];
            hook.window = Duration::from_secs(6);
        })
        .await;
    let api = world.api();
    let receipt = api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    eventually("the attempt begins", SOON, || async {
        let count = world.receiver.count(&hook.path);
        (count == 1).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    api.pause("acme", "orders").await.unwrap();
    eventually("the attempt is on record", SOON, || async {
        let story = api.explain("acme", &receipt.event, linearizable()).await;
        let story = story.map_err(|status| status.to_string())?;
        let attempts = story.deliveries[0].attempts.len();
        (attempts == 1)
            .then_some(())
            .ok_or(format!("{attempts} attempts"))
    })
    .await;
    api.resume("acme", "orders").await.unwrap();

    let taken = world.arrived(&hook, 1).await;
    assert_eq!(taken.get(&receipt.event), Some(&1));
}

/// Delivers twenty events to a second destination, `marker`. Their arrival shows that the node that owns `marker` is
/// delivering. If that node had ignored the pause, it would also have sent the paused destination's events by then.
async fn marked(world: &World, marker: &Endpoint, round: usize) {
    let name = format!("marker-{round}");
    let load = Load::start(
        world.cluster.apis(),
        World::plan(&name, std::slice::from_ref(marker), 20),
    );
    let events = load.finish(SOON).await.unwrap();
    eventually("the marker is delivered", SOON, || async {
        let taken = world.receiver.taken(&marker.path);
        let missing = events
            .iter()
            .filter(|one| !taken.contains_key(&one.event))
            .count();
        (missing == 0).then_some(()).ok_or(format!("{missing} missing"))
    })
    .await;
}

fn requests_since(world: &World, hook: &Endpoint, since: Instant) -> usize {
    world
        .receiver
        .requests_to(&hook.path)
        .iter()
        .filter(|request| request.at > since)
        .count()
}
