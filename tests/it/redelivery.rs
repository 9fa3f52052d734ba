//! Tests sending events again: replaying a time range across a change of leader and alongside new events, and retrying
//! scheduled deliveries.

use std::time::{Duration, Instant, SystemTime};

use harness::api_client::{event, linearizable};
use harness::audit::wait_until_drained;
use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use pushrail_api::v1::delivery_result::Outcome;
use pushrail_api::v1::{DeadLetterJob, DeadLetterJobState};

use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Polls any running node until the job meets the condition `condition`, and returns the job.
async fn wait_for_job(
    env: &TestEnv,
    job: &str,
    description: &str,
    condition: impl Fn(&DeadLetterJob) -> bool,
) -> DeadLetterJob {
    eventually(description, WAIT_TIMEOUT, || async {
        let job = env.api().job("acme", job).await;
        let job = job.map_err(|status| status.to_string())?;
        condition(&job)
            .then(|| job.clone())
            .ok_or_else(|| format!("{job:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn range_replay_survives_failover_without_blocking() {
    const EVENTS: usize = 1500;
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::always(200))
        .await;
    let started_at = SystemTime::now() - Duration::from_secs(5);
    let plan = TestEnv::load_plan("first", std::slice::from_ref(&hook), EVENTS);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let request = v1::ReplayDeliveriesRequest {
        tenant: "acme".to_owned(),
        since: Some(started_at.into()),
        rate_limit: 150,
        request_id: "again".to_owned(),
        ..v1::ReplayDeliveriesRequest::default()
    };
    let started = env.api().deliveries().replay(request).await.unwrap().into_inner();
    let job = started.job.unwrap();
    wait_for_job(&env, &job.job, "the job takes some", |job| job.taken > 0).await;
    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    let taken = wait_for_job(&env, &job.job, "the next leader goes on", |now| now.taken > 300).await;
    let published = Instant::now();
    let before = env.receiver.request_count(&hook.path);
    env.api()
        .publish(event("acme", "orders.paid", "new"))
        .await
        .unwrap();
    env.wait_for_events(&hook, EVENTS + 1).await;
    let passed = (
        published.elapsed(),
        env.receiver.request_count(&hook.path) - before,
    );
    let ended = wait_for_job(&env, &job.job, "the job ends", |job| {
        job.state() != DeadLetterJobState::Running
    })
    .await;
    env.cluster.restart(leader);
    env.cluster.wait_until_ready().await;
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    assert!(taken.taken < 1500, "it is still on its way: {taken:?}");
    assert!(passed.1 < 600, "the new event waited behind {passed:?}");
    let all = u64::try_from(EVENTS).unwrap();
    assert_eq!(
        (ended.state(), ended.taken, ended.total),
        (DeadLetterJobState::Done, all, Some(all))
    );
    assert!(env.receiver.request_count(&hook.path) > 2 * EVENTS);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_now_sends_scheduled_deliveries() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::fail_first(1, 500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(3600); 5];
            hook.window = Duration::from_secs(86_400);
        })
        .await;
    let api = env.api();
    for number in 0..20 {
        api.publish(event("acme", "orders.paid", format!("{number}")))
            .await
            .unwrap();
    }
    eventually("all wait for a retry", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hook.path);
        (count >= 20).then_some(()).ok_or_else(|| format!("{count} came"))
    })
    .await;

    let request = v1::ListDeliveriesRequest {
        tenant: "acme".to_owned(),
        consistency: Some(linearizable()),
        ..v1::ListDeliveriesRequest::default()
    };
    let listed = api.deliveries().list(request).await.unwrap().into_inner();

    let chosen = eventually("one is sent at once", WAIT_TIMEOUT, || async {
        let request = v1::RetryDeliveriesRequest {
            tenant: "acme".to_owned(),
            deliveries: vec![listed.deliveries[0].delivery.clone()],
            ..v1::RetryDeliveriesRequest::default()
        };
        let response = api.deliveries().retry(request).await.unwrap().into_inner();
        // Keep polling while the event's first attempt has not been recorded yet.
        let outcome = response.results[0].outcome();
        (outcome == Outcome::Started)
            .then_some(response)
            .ok_or_else(|| format!("{outcome:?}"))
    })
    .await;
    let request = v1::RetryAllDeliveriesRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        ..v1::RetryAllDeliveriesRequest::default()
    };
    api.deliveries().retry_all(request).await.unwrap();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    assert_eq!(chosen.results[0].destination, "orders");
    assert_eq!(env.receiver.accepted_counts(&hook.path).len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_limits_backlog_ahead_of_new_events() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    LoadGenerator::start(env.cluster.apis(), TestEnv::load_plan("first", &[hook], 300))
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let terminal = CliTerminal::new(&mut env);
    terminal.run_ok("pushrail destinations update hook --rate-limit 5");

    let job = terminal.run_ok("pushrail deliveries replay --since 1h --destination hook -o name");

    wait_for_job(&env, &job, "the job takes some", |job| job.taken >= 20).await;
    let counts = env
        .api()
        .destination("acme", "hook")
        .await
        .unwrap()
        .counts
        .unwrap();
    assert!(counts.scheduled <= 10, "{counts:?}");
}
