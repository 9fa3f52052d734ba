//! Tests sending events again: replaying a time range across a change of leader and alongside new events, and retrying
//! scheduled deliveries.

use std::time::{Duration, Instant, SystemTime};

use harness::api_client::{event, linearizable};
use harness::audit::settled;
use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use harness::load::Load;
use pushrail_api::v1;
use pushrail_api::v1::delivery_result::Outcome;
use pushrail_api::v1::{DeadLetterJob, DeadLetterJobState};

use crate::terminal::Terminal;
use crate::world::{SOON, World};

/// Polls any running node until the job meets the condition `wanted`, and returns the job.
async fn job_is(
    world: &World,
    job: &str,
    what: &str,
    wanted: impl Fn(&DeadLetterJob) -> bool,
) -> DeadLetterJob {
    eventually(what, SOON, || async {
        let job = world.api().job("acme", job).await;
        let job = job.map_err(|status| status.to_string())?;
        wanted(&job)
            .then(|| job.clone())
            .ok_or_else(|| format!("{job:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_span_is_replayed_under_two_leaders_and_new_events_pass_it() {
    const EVENTS: usize = 1500;
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::always(200)).await;
    let begun = SystemTime::now() - Duration::from_secs(5);
    let plan = World::plan("first", std::slice::from_ref(&hook), EVENTS);
    Load::start(world.cluster.apis(), plan)
        .finish(SOON)
        .await
        .unwrap();
    settled(&world.api(), &world.endpoints, SOON).await.unwrap();

    let request = v1::ReplayDeliveriesRequest {
        tenant: "acme".to_owned(),
        since: Some(begun.into()),
        rate_limit: 150,
        request_id: "again".to_owned(),
        ..v1::ReplayDeliveriesRequest::default()
    };
    let started = world
        .api()
        .deliveries()
        .replay(request)
        .await
        .unwrap()
        .into_inner();
    let job = started.job.unwrap();
    job_is(&world, &job.job, "the job takes some", |job| job.taken > 0).await;
    let leader = world.cluster.leader().await;
    world.cluster.kill(leader);
    let taken = job_is(&world, &job.job, "the next leader goes on", |now| now.taken > 300).await;
    let published = Instant::now();
    let before = world.receiver.count(&hook.path);
    world
        .api()
        .publish(event("acme", "orders.paid", "new"))
        .await
        .unwrap();
    world.arrived(&hook, EVENTS + 1).await;
    let passed = (published.elapsed(), world.receiver.count(&hook.path) - before);
    let ended = job_is(&world, &job.job, "the job ends", |job| {
        job.state() != DeadLetterJobState::Running
    })
    .await;
    world.cluster.restart(leader);
    world.cluster.ready().await;
    settled(&world.api(), &world.endpoints, SOON).await.unwrap();

    assert!(taken.taken < 1500, "it is still on its way: {taken:?}");
    assert!(passed.1 < 600, "the new event waited behind {passed:?}");
    let all = u64::try_from(EVENTS).unwrap();
    assert_eq!(
        (ended.state(), ended.taken, ended.total),
        (DeadLetterJobState::Done, all, Some(all))
    );
    assert!(world.receiver.count(&hook.path) > 2 * EVENTS);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_waits_for_hours_is_sent_at_once_when_somebody_asks() {
    let mut world = World::three().await;
    let hook = world
        .webhook_with("acme", "orders", Behaviour::first(1, 500), |hook| {
            hook.waits = vec![Duration::from_secs(3600); 5];
            hook.window = Duration::from_secs(86_400);
        })
        .await;
    let api = world.api();
    for number in 0..20 {
        api.publish(event("acme", "orders.paid", format!("{number}")))
            .await
            .unwrap();
    }
    eventually("all wait for a retry", SOON, || async {
        let count = world.receiver.count(&hook.path);
        (count >= 20).then_some(()).ok_or_else(|| format!("{count} came"))
    })
    .await;

    let request = v1::ListDeliveriesRequest {
        tenant: "acme".to_owned(),
        consistency: Some(linearizable()),
        ..v1::ListDeliveriesRequest::default()
    };
    let listed = api.deliveries().list(request).await.unwrap().into_inner();

    let chosen = eventually("one is sent at once", SOON, || async {
        let request = v1::RetryDeliveriesRequest {
            tenant: "acme".to_owned(),
            deliveries: vec![listed.deliveries[0].delivery.clone()],
            ..v1::RetryDeliveriesRequest::default()
        };
        let answer = api.deliveries().retry(request).await.unwrap().into_inner();
        // Keep polling while the event's first attempt has not been recorded yet.
        let outcome = answer.results[0].outcome();
        (outcome == Outcome::Started)
            .then_some(answer)
            .ok_or_else(|| format!("{outcome:?}"))
    })
    .await;
    let request = v1::RetryAllDeliveriesRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        ..v1::RetryAllDeliveriesRequest::default()
    };
    api.deliveries().retry_all(request).await.unwrap();
    settled(&api, &world.endpoints, SOON).await.unwrap();

    assert_eq!(chosen.results[0].destination, "orders");
    assert_eq!(world.receiver.taken(&hook.path).len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_puts_no_more_before_a_new_event_than_its_destination_takes_in_two_seconds() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "hook", Behaviour::default()).await;
    Load::start(world.cluster.apis(), World::plan("first", &[hook], 300))
        .finish(SOON)
        .await
        .unwrap();
    settled(&world.api(), &world.endpoints, SOON).await.unwrap();
    let terminal = Terminal::of(&mut world);
    terminal.runs("pushrail destinations update hook --rate-limit 5");

    let job = terminal.runs("pushrail deliveries replay --since 1h --destination hook -o name");

    job_is(&world, &job, "the job takes some", |job| job.taken >= 20).await;
    let counts = world
        .api()
        .destination("acme", "hook")
        .await
        .unwrap()
        .counts
        .unwrap();
    assert!(counts.scheduled <= 10, "{counts:?}");
}
