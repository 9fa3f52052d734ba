//! Tests each class of receiver failure: how it is classified, how many attempts are made, and the final state.

use std::time::Duration;

use harness::api_client::{ApiClient, WebhookSpec, event, linearizable};
use harness::audit::wait_until_drained;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::receiver::WebhookReceiver;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;
use pushrail_api::v1::{Cause, DeathReason};

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// A receiver's behaviour, and the expected result for an event: the causes of its failed attempts and its final state.
struct FailureCase {
    name: &'static str,
    script: ResponseScript,
    retry_delays: Vec<Duration>,
    failure_causes: Vec<Cause>,
    final_state: FinalState,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum FinalState {
    Delivered,
    Dead(DeathReason),
}

fn retried_case(name: &'static str, script: ResponseScript, failure_causes: &[Cause]) -> FailureCase {
    FailureCase {
        name,
        script,
        retry_delays: vec![Duration::from_millis(100); 10],
        failure_causes: failure_causes.to_vec(),
        final_state: FinalState::Delivered,
    }
}

fn permanent_case(name: &'static str, status: u16, cause: Cause) -> FailureCase {
    FailureCase {
        name,
        script: ResponseScript::always(status),
        retry_delays: vec![Duration::from_millis(100); 10],
        failure_causes: vec![cause],
        final_state: FinalState::Dead(DeathReason::Permanent),
    }
}

fn exhausted_case(name: &'static str, script: ResponseScript, retries: usize, cause: Cause) -> FailureCase {
    FailureCase {
        name,
        script,
        retry_delays: vec![Duration::from_millis(100); retries],
        failure_causes: vec![cause; retries + 1],
        final_state: FinalState::Dead(DeathReason::AttemptsExhausted),
    }
}

const HANGS_UP: &str = "hangs-up";

fn failure_cases() -> Vec<FailureCase> {
    let error_in_body = ResponseScript::from_fn(|_| ScriptedResponse::Status {
        status: 200,
        headers: Vec::new(),
        body: String::from(r#"{"error":"we did not want it"}"#),
    });
    vec![
        retried_case("takes", ResponseScript::always(200), &[]),
        retried_case("takes-204", ResponseScript::always(204), &[]),
        retried_case("takes-and-complains", error_in_body, &[]),
        retried_case(
            "fails-twice",
            ResponseScript::fail_first(2, 500),
            &[Cause::Server; 2],
        ),
        retried_case(
            "bad-gateway",
            ResponseScript::fail_first(1, 502),
            &[Cause::Server],
        ),
        retried_case(
            "unavailable",
            ResponseScript::fail_first(1, 503),
            &[Cause::Server],
        ),
        retried_case(
            "gave-up-waiting",
            ResponseScript::fail_first(1, 408),
            &[Cause::Timeout],
        ),
        retried_case(
            "slow-down",
            ResponseScript::fail_first(1, 429),
            &[Cause::Throttle],
        ),
        retried_case(
            "endless-200",
            ResponseScript::endless_body(200, Duration::ZERO),
            &[],
        ),
        permanent_case("bad-request", 400, Cause::Rejected),
        permanent_case("unauthorized", 401, Cause::Auth),
        permanent_case("forbidden", 403, Cause::Auth),
        permanent_case("not-found", 404, Cause::Missing),
        permanent_case("gone", 410, Cause::Missing),
        permanent_case("too-large", 413, Cause::TooLarge),
        permanent_case("not-modified", 304, Cause::Rejected),
        permanent_case("teapot", 418, Cause::Rejected),
        exhausted_case("always-fails", ResponseScript::always(500), 3, Cause::Server),
        exhausted_case("no-retry", ResponseScript::always(500), 0, Cause::Server),
        exhausted_case(
            "endless-500",
            ResponseScript::endless_body(500, Duration::ZERO),
            1,
            Cause::Server,
        ),
        exhausted_case("hangs", ResponseScript::hold_until_released(), 1, Cause::Timeout),
        exhausted_case(
            HANGS_UP,
            ResponseScript::hang_up_first(usize::MAX),
            1,
            Cause::Network,
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_are_classified_as_documented() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_setting("delivery.attempt_timeout=2s")
            .with_setting("delivery.connect_timeout=1s"),
    )
    .await;
    let api = env.api();
    let mut published = Vec::new();
    for case in failure_cases() {
        let retry_delays = case.retry_delays.clone();
        let hook = env
            .create_webhook_with("acme", case.name, case.script.clone(), |hook| {
                hook.retry_delays = retry_delays
            })
            .await;
        let receipt = api
            .publish(event("acme", &format!("{}.made", case.name), "{}"))
            .await
            .unwrap();
        published.push((case, hook, receipt));
    }

    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    for (case, hook, receipt) in published {
        let name = case.name;
        let explanation = api.explain("acme", &receipt.event, linearizable()).await.unwrap();
        let explained = &explanation.deliveries[0];
        let delivery = explained.delivery.as_ref().unwrap();
        let final_state = if delivery.state() == v1::DeliveryState::Delivered {
            FinalState::Delivered
        } else {
            FinalState::Dead(delivery.death_reason())
        };
        let failure_causes: Vec<Cause> = explained
            .attempts
            .iter()
            .filter_map(|attempt| Some(attempt.failure.as_ref()?.cause()))
            .collect();
        let tries = case.failure_causes.len() + usize::from(case.final_state == FinalState::Delivered);

        assert_eq!(final_state, case.final_state, "{name}: {explained:?}");
        assert_eq!(failure_causes, case.failure_causes, "{name}: {explained:?}");
        assert_eq!(explained.attempts.len(), tries, "{name}");
        let received = env.receiver.request_count(&hook.path);
        // If the receiver closes a reused connection, the node resends the request once on a new connection. One
        // attempt can therefore be two requests.
        let most = if name == HANGS_UP { 2 * tries } else { tries };
        assert!(
            (tries..=most).contains(&received),
            "{name}: {received} for {tries}"
        );
        for attempt in list_attempts(&api, &receipt.event).await {
            let took = Duration::try_from(attempt.took.unwrap()).unwrap();
            assert!(
                took < ATTEMPT_TIMEOUT + Duration::from_secs(1),
                "{name} took {took:?}"
            );
            let limit = if attempt.failure.is_some() {
                16 * 1024
            } else {
                1024
            };
            let kept = attempt.excerpt.len();
            assert!(kept <= limit, "{name} kept {kept} bytes");
            if name.starts_with("endless") {
                assert!(attempt.excerpt_cut && kept == limit, "{name} kept {kept} bytes");
            }
        }
        let dead_letters = api.list_dead_letters("acme", name).await.unwrap();
        assert_eq!(
            dead_letters.len(),
            usize::from(case.final_state != FinalState::Delivered),
            "{name}: {dead_letters:?}"
        );
        let destination = api.destination("acme", name).await.unwrap();
        let disabled = destination.state() == v1::DestinationState::Disabled;
        assert_eq!(disabled, name == "gone", "{name}: {destination:?}");
        assert_eq!(
            destination.disabled_why.is_empty(),
            !disabled,
            "{name}: {destination:?}"
        );
    }
}

/// Lists an event's attempts from the attempt log, which has the complete excerpts of the responses.
async fn list_attempts(api: &ApiClient, event: &str) -> Vec<v1::Attempt> {
    let request = v1::ListAttemptsRequest {
        tenant: String::from("acme"),
        event: event.to_owned(),
        consistency: Some(linearizable()),
        ..Default::default()
    };
    api.attempts().list(request).await.unwrap().into_inner().attempts
}

#[tokio::test(flavor = "multi_thread")]
async fn redirects_are_never_followed() {
    let mut env = TestEnv::start_three_nodes().await;
    let elsewhere = env.receiver.url("/elsewhere");
    let redirect = ResponseScript::from_fn(move |_| ScriptedResponse::Status {
        status: 307,
        headers: vec![("location", elsewhere.clone())],
        body: String::new(),
    });
    let hook = env.create_webhook("acme", "orders", redirect).await;

    let receipt = env
        .api()
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let dead_letters = env.api().list_dead_letters("acme", "orders").await.unwrap();
    assert_eq!(dead_letters.len(), 1);
    assert_eq!(
        (dead_letters[0].event.as_str(), dead_letters[0].status),
        (receipt.event.as_str(), Some(307))
    );
    assert_eq!(
        (
            env.receiver.request_count(&hook.path),
            env.receiver.request_count("/elsewhere")
        ),
        (1, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn receiver_gets_all_events_after_outage() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    env.receiver.stop_listening().await;

    let mut ids = Vec::new();
    for _ in 0..20 {
        ids.push(
            env.api()
                .publish(event("acme", "orders.paid", "{}"))
                .await
                .unwrap()
                .event,
        );
    }
    eventually("attempts fail", WAIT_TIMEOUT, || async {
        let explanation = env
            .api()
            .explain("acme", &ids[19], linearizable())
            .await
            .map_err(|s| s.to_string())?;
        let attempts = explanation.deliveries[0].attempts.len();
        (attempts >= 2)
            .then_some(())
            .ok_or(format!("{attempts} attempts"))
    })
    .await;
    env.receiver.start_listening().await;

    let accepted = env.wait_for_events(&hook, 20).await;
    assert!(ids.iter().all(|id| accepted.get(id) == Some(&1)), "{accepted:?}");
    let explanation = env.api().explain("acme", &ids[0], linearizable()).await.unwrap();
    let first = explanation.deliveries[0].attempts[0].failure.as_ref().unwrap();
    assert_eq!(
        (first.cause(), first.class()),
        (Cause::Network, v1::FailureClass::Transient)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn honors_retry_after_header() {
    let mut env = TestEnv::start_three_nodes().await;
    let quick = |hook: &mut WebhookSpec| {
        hook.retry_delays = vec![Duration::from_millis(50); 5];
        hook.overload_delay_min = Duration::from_millis(50);
    };
    let in_seconds = |seconds: u64| {
        let at = std::time::SystemTime::now() + Duration::from_secs(seconds);
        format_http_date(at)
    };
    let date = ResponseScript::from_fn(move |seen| match seen.for_event {
        0 => ScriptedResponse::Status {
            status: 503,
            headers: vec![("retry-after", in_seconds(3))],
            body: String::new(),
        },
        _ => ScriptedResponse::status(200),
    });
    let seconds = env
        .create_webhook_with(
            "acme",
            "seconds",
            ResponseScript::fail_with_retry_after(1, 429, "2"),
            quick,
        )
        .await;
    let date = env.create_webhook_with("acme", "date", date, quick).await;
    let floor = env
        .create_webhook_with("acme", "floor", ResponseScript::fail_first(1, 503), |hook| {
            quick(hook);
            hook.overload_delay_min = Duration::from_millis(1500);
        })
        .await;
    let long_retry_after = ResponseScript::fail_with_retry_after(1, 503, "7200");
    let beyond = env
        .create_webhook_with("acme", "beyond", long_retry_after, |hook| {
            quick(hook);
            hook.window = Duration::from_secs(4);
        })
        .await;

    for name in ["seconds", "date", "floor", "beyond"] {
        env.api()
            .publish(event("acme", &format!("{name}.made"), "{}"))
            .await
            .unwrap();
    }
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let gap = |path: &str| {
        let requests = env.receiver.requests_to(path);
        assert_eq!(requests.len(), 2, "{path}");
        requests[1].at - requests[0].at
    };
    // Each pair is a path and the minimum delay in milliseconds before its retry. A date in `Retry-After` has a
    // resolution of one second, so its delay of three seconds may shrink to two.
    for (path, least) in [
        (&seconds.path, 2000),
        (&date.path, 2000),
        (&floor.path, 1500),
        // The requested delay exceeds the retry window, so the last attempt is made before the window ends.
        (&beyond.path, 3000),
    ] {
        let gap = gap(path);
        assert!(gap >= Duration::from_millis(least), "{path}: {gap:?}");
        assert!(gap < Duration::from_millis(least + 3500), "{path}: {gap:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn never_connects_to_private_addresses() {
    // This cluster is not allowed to connect to loopback addresses, and the receiver listens on one.
    let receiver = WebhookReceiver::start().await;
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_setting("delivery.allowed_networks=192.0.2.0/24"))
            .await;
    env.cluster.assert_no_crashes();
    let api = env.api();
    api.create_tenant("acme").await.unwrap();
    let port = receiver.address().port();
    let hosts = [
        "127.0.0.1",
        "localhost",
        "[::1]",
        "[::ffff:127.0.0.1]",
        "169.254.169.254",
    ];
    let mut rejected = 0;
    for (number, host) in hosts.iter().enumerate() {
        let name = format!("hook-{number}");
        let webhook = WebhookSpec::new("acme", &name, &format!("http://{host}:{port}/hook"));
        // The API may reject an IP address in the URL immediately. A host name is resolved at each attempt.
        if api.create_webhook(&webhook).await.is_err() {
            rejected += 1;
            continue;
        }
        api.create_route("acme", &format!("{name}.*"), &name)
            .await
            .unwrap();
        let receipt = api
            .publish(event("acme", &format!("{name}.made"), "{}"))
            .await
            .unwrap();
        let explained = eventually("the delivery dies", WAIT_TIMEOUT, || async {
            let explanation = api
                .explain("acme", &receipt.event, linearizable())
                .await
                .map_err(|s| s.to_string())?;
            let explained = explanation.deliveries[0].clone();
            let dead = explained.delivery.as_ref().unwrap().state() == v1::DeliveryState::Dead;
            if dead {
                Ok(explained)
            } else {
                Err(format!("{explained:?}"))
            }
        })
        .await;
        assert_eq!(
            explained.delivery.unwrap().death_reason(),
            DeathReason::Permanent,
            "{host}"
        );
        assert_eq!(explained.attempts.len(), 1, "{host}");
        rejected += 1;
    }

    assert_eq!(rejected, hosts.len());
    assert_eq!(receiver.requests().len(), 0);
}

/// Formats a date for HTTP.
fn format_http_date(at: std::time::SystemTime) -> String {
    let at = jiff::Timestamp::try_from(at).unwrap();
    at.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string()
}
