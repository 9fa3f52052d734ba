//! Tests jobs that replay or discard all dead letters of a destination, even if the leader dies. Also tests discarding
//! selected dead letters.

use std::time::Duration;

use harness::api_client::{ApiClient, event, linearizable};
use harness::audit::{WebhookEndpoint, wait_until_drained};
use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use pushrail_api::v1::{DeadLetterJobKind, DeadLetterJobState};

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// The time that a job for thousands of dead letters may take on a loaded machine.
const JOB_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns a script that rejects each event's first request, which creates a dead letter, and accepts the second.
fn reject_first_attempt() -> ResponseScript {
    ResponseScript::fail_first(1, 401)
}

/// Creates a destination that has `events` dead letters. The destination's concurrency is high, so that each step of a
/// job can process the maximum number of dead letters even if the receiver has been slow.
async fn create_dead_letters(env: &mut TestEnv, events: usize) -> WebhookEndpoint {
    let hook = env
        .create_webhook_with("acme", "orders", reject_first_attempt(), |webhook| {
            webhook.concurrency = 256
        })
        .await;
    let plan = TestEnv::load_plan("dead", std::slice::from_ref(&hook), events);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, JOB_TIMEOUT)
        .await
        .unwrap();
    let counts = destination_counts(&env.api()).await;
    assert_eq!(counts.dead, u64::try_from(events).unwrap());
    hook
}

async fn destination_counts(api: &ApiClient) -> v1::DestinationCounts {
    let destination = api.destination("acme", "orders").await.unwrap();
    destination.counts.unwrap()
}

/// Polls any running node until the job meets the condition `condition`, and returns the job.
async fn wait_for_job(
    env: &TestEnv,
    job: &str,
    description: &str,
    condition: impl Fn(&v1::DeadLetterJob) -> bool,
) -> v1::DeadLetterJob {
    eventually(description, JOB_TIMEOUT, || async {
        let job = env
            .api()
            .job("acme", job)
            .await
            .map_err(|status| status.to_string())?;
        if condition(&job) {
            Ok(job)
        } else {
            Err(format!("{job:?}"))
        }
    })
    .await
}

async fn wait_for_job_end(env: &TestEnv, job: &str) -> v1::DeadLetterJob {
    let ended = |job: &v1::DeadLetterJob| job.state() != DeadLetterJobState::Running;
    wait_for_job(env, job, "the job ends", ended).await
}

/// Starts a job through a follower, and kills the leader when the job is partly done.
async fn run_job_across_leader_crash(env: &mut TestEnv, kind: DeadLetterJobKind) -> v1::DeadLetterJob {
    let api = env.cluster.api(env.cluster.follower().await);
    let started = api
        .start_job("acme", "orders", kind, "all-of-them")
        .await
        .unwrap();
    let in_progress = wait_for_job(env, &started.job, "the job takes some", |job| job.taken > 0).await;
    assert_eq!(
        in_progress.state(),
        DeadLetterJobState::Running,
        "{in_progress:?}"
    );
    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    let ended = wait_for_job_end(env, &started.job).await;
    // The same request through another node returns the same job.
    let again = env
        .api()
        .start_job("acme", "orders", kind, "all-of-them")
        .await
        .unwrap();
    // The outcome still changes while the job's last deliveries are being sent.
    let outcome = ended.outcome;
    assert_eq!(v1::DeadLetterJob { outcome, ..again }, ended);
    env.cluster.restart(leader);
    env.cluster.wait_until_ready().await;
    ended
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_job_survives_leader_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = create_dead_letters(&mut env, 5000).await;
    let first = env.receiver.request_count(&hook.path);

    // Create more dead letters while the job runs. The job must not include those created after it started.
    let plan = TestEnv::load_plan("meanwhile", std::slice::from_ref(&hook), 300);
    let live = LoadGenerator::start(env.cluster.apis(), plan);
    let job = run_job_across_leader_crash(&mut env, DeadLetterJobKind::Replay).await;
    let later = live.finish(WAIT_TIMEOUT).await.unwrap();
    wait_until_drained(&env.api(), &env.endpoints, JOB_TIMEOUT)
        .await
        .unwrap();

    assert_eq!(job.state(), DeadLetterJobState::Done, "{job:?}");
    assert!(job.ended.is_some() && job.passed == 0, "{job:?}");
    // The job includes the dead letters that existed when it started.
    let total = job.total.unwrap();
    assert!(total >= 5000 && job.taken == total, "{job:?}");
    let counts = destination_counts(&env.api()).await;
    assert_eq!(counts.delivered + counts.dead, 5300);
    // The number of delivered events may exceed the number that the job replayed. The leader may have died before it
    // recorded a new event's first attempt. That attempt is then repeated, and the receiver accepts it as the event's
    // second request.
    assert!(
        counts.delivered >= total && counts.dead > 0,
        "{counts:?} of {total}"
    );
    let accepted = env.receiver.accepted_counts(&hook.path);
    assert_eq!(u64::try_from(accepted.len()).unwrap(), counts.delivered);
    assert!(env.receiver.request_count(&hook.path) >= first + 5000 + later.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn discard_job_survives_leader_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = create_dead_letters(&mut env, 5000).await;
    let dead_letter = env
        .api()
        .list_dead_letters("acme", "orders")
        .await
        .unwrap()
        .remove(0);
    let before = env.receiver.request_count(&hook.path);

    let job = run_job_across_leader_crash(&mut env, DeadLetterJobKind::Discard).await;

    assert_eq!(
        (job.state(), job.taken),
        (DeadLetterJobState::Done, 5000),
        "{job:?}"
    );
    let api = env.api();
    let counts = destination_counts(&api).await;
    assert_eq!((counts.discarded, counts.dead, counts.scheduled), (5000, 0, 0));
    assert_eq!(api.list_dead_letters("acme", "orders").await.unwrap(), []);
    let explanation = api
        .explain("acme", &dead_letter.event, linearizable())
        .await
        .unwrap();
    let step = explanation.deliveries[0].next.as_ref().unwrap().step.as_ref();
    assert!(
        matches!(step, Some(v1::next_step::Step::Discarded(_))),
        "{step:?}"
    );
    assert_eq!(
        explanation.deliveries[0].attempts.len(),
        1,
        "its attempts stay on record"
    );
    assert_eq!(env.receiver.request_count(&hook.path), before, "nothing was sent");
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_job_waits_for_backlog_and_is_cancellable() {
    let mut env = TestEnv::start_three_nodes().await;
    create_dead_letters(&mut env, 1000).await;
    let api = env.api();
    api.pause("acme", "orders").await.unwrap();

    let started = api
        .start_job("acme", "orders", DeadLetterJobKind::Replay, "")
        .await
        .unwrap();
    // The job replays only a few dead letters at a time, so that new events do not wait behind a long queue.
    wait_for_job(&env, &started.job, "the job has filled what it may", |job| {
        job.taken > 256
    })
    .await;
    let request = v1::CancelDeadLetterJobRequest {
        tenant: String::from("acme"),
        job: started.job.clone(),
        ..v1::CancelDeadLetterJobRequest::default()
    };
    let cancelled = api
        .dead_letters()
        .cancel_job(request.clone())
        .await
        .unwrap()
        .into_inner();
    let cancelled = cancelled.job.unwrap();
    let again = api
        .dead_letters()
        .cancel_job(request)
        .await
        .unwrap()
        .into_inner()
        .job
        .unwrap();
    let counts_then = destination_counts(&api).await;
    api.resume("acme", "orders").await.unwrap();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    assert_eq!(cancelled.state(), DeadLetterJobState::Cancelled);
    assert_eq!(again, cancelled);
    assert!(cancelled.taken <= 512, "{cancelled:?}");
    assert_eq!(
        (counts_then.scheduled, counts_then.dead),
        (cancelled.taken, 1000 - cancelled.taken)
    );
    let counts = destination_counts(&api).await;
    assert_eq!(
        (counts.delivered, counts.dead),
        (cancelled.taken, 1000 - cancelled.taken)
    );
    let request = v1::ListDeadLetterJobsRequest {
        tenant: String::from("acme"),
        consistency: Some(linearizable()),
    };
    let jobs = api
        .dead_letters()
        .list_jobs(request)
        .await
        .unwrap()
        .into_inner()
        .jobs;
    let outcome = Some(v1::JobOutcome {
        delivered: cancelled.taken,
        ..v1::JobOutcome::default()
    });
    assert_eq!(jobs, [v1::DeadLetterJob { outcome, ..cancelled }]);
}

#[tokio::test(flavor = "multi_thread")]
async fn counts_shows_and_discards_dead_letters() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::always(401))
        .await;
    let api = env.api();
    for number in 0..3 {
        api.publish(event("acme", "orders.paid", format!("{number}")))
            .await
            .unwrap();
    }
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    env.receiver.set_script(&hook.path, ResponseScript::always(404));
    api.publish(event("acme", "orders.paid", "a longer one"))
        .await
        .unwrap();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    assert_eq!(
        count_by_cause(&api).await,
        [(v1::Cause::Auth, 3), (v1::Cause::Missing, 1)]
    );
    let dead_letters = api.list_dead_letters("acme", "orders").await.unwrap();
    let newest = dead_letters[0].clone();
    let oldest = dead_letters[3].clone();
    let details = get_dead_letter(&api, &newest.delivery).await.unwrap();
    assert_eq!(details.dead_letter.as_ref(), Some(&newest));
    assert_eq!(details.payload_bytes, 12);
    let event = details.event.unwrap();
    assert!(event.payload.is_empty() && event.event == newest.event);
    let explanation = details.story.unwrap();
    assert_eq!(explanation.attempts.len(), 1);
    assert_eq!(explanation.attempts[0].status, Some(404));
    assert!(explanation.owner.unwrap().node > 0 && details.kept_until.is_some());

    // The request lists the newest dead letter twice, and the oldest once.
    let request = v1::DiscardDeadLettersRequest {
        tenant: String::from("acme"),
        deliveries: vec![
            newest.delivery.clone(),
            newest.delivery.clone(),
            oldest.delivery.clone(),
        ],
        ..v1::DiscardDeadLettersRequest::default()
    };
    let results = api
        .dead_letters()
        .discard(request.clone())
        .await
        .unwrap()
        .into_inner()
        .results;
    let foreign = v1::DiscardDeadLettersRequest {
        tenant: String::from("globex"),
        ..request.clone()
    };
    api.create_tenant("globex").await.unwrap();
    let foreign = api
        .dead_letters()
        .discard(foreign)
        .await
        .unwrap()
        .into_inner()
        .results;
    let outcomes = |results: &[v1::DiscardResult]| -> Vec<v1::discard_result::Outcome> {
        results.iter().map(v1::DiscardResult::outcome).collect()
    };
    assert_eq!(outcomes(&results), [v1::discard_result::Outcome::Discarded; 3]);
    assert_eq!(outcomes(&foreign), [v1::discard_result::Outcome::Unknown; 3]);
    assert_eq!(count_by_cause(&api).await, [(v1::Cause::Auth, 2)]);
    let gone = get_dead_letter(&api, &newest.delivery).await.unwrap_err();
    assert_eq!(gone.code(), tonic::Code::NotFound, "{gone:?}");
    assert_eq!(env.receiver.request_count(&hook.path), 4);
}

async fn count_by_cause(api: &ApiClient) -> Vec<(v1::Cause, u64)> {
    let request = v1::ListDeadLetterCausesRequest {
        tenant: String::from("acme"),
        consistency: Some(linearizable()),
        ..Default::default()
    };
    let response = api
        .dead_letters()
        .list_causes(request)
        .await
        .unwrap()
        .into_inner();
    assert!(!response.counting, "a new cluster counts from the beginning");
    response
        .causes
        .iter()
        .map(|group| (group.cause(), group.dead))
        .collect()
}

async fn get_dead_letter(
    api: &ApiClient,
    delivery: &str,
) -> Result<v1::GetDeadLetterResponse, tonic::Status> {
    let request = v1::GetDeadLetterRequest {
        tenant: String::from("acme"),
        delivery: delivery.to_owned(),
        consistency: Some(linearizable()),
    };
    Ok(api.dead_letters().get(request).await?.into_inner())
}
