//! A destination receives events no faster than its rate limit, slowly after a 429, and only one at a time while it is
//! failing. Explanations and dead letters give the reason.

use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable};
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

#[tokio::test(flavor = "multi_thread")]
async fn poison_events_do_not_block_others() {
    const POISON: usize = 30;
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::always(500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(1); 50];
        })
        .await;
    let api = env.api();
    for _ in 0..POISON {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    eventually(
        "all were tried, and single events follow",
        WAIT_TIMEOUT,
        || async {
            let tried = env.receiver.requests_to(&hook.path);
            let tried: std::collections::BTreeSet<_> =
                tried.into_iter().map(|request| request.webhook_id).collect();
            let destination = api
                .destination("acme", "hook")
                .await
                .map_err(|error| error.to_string())?;
            if tried.len() == POISON && destination.probing {
                Ok(())
            } else {
                Err(format!("{} tried, probing: {}", tried.len(), destination.probing))
            }
        },
    )
    .await;

    let terminal = CliTerminal::new(&mut env);
    let poison = env.receiver.requests_to(&hook.path).remove(0).webhook_id;
    terminal
        .wait_for_explanation(&poison, "waiting for the circuit breaker")
        .await;

    // Events that were already attempted keep failing, and new events are accepted.
    let script =
        ResponseScript::from_fn(|seen| ScriptedResponse::status(if seen.for_event == 0 { 200 } else { 500 }));
    env.receiver.set_script(&hook.path, script);
    let before = env.receiver.request_count(&hook.path);
    for _ in 0..5 {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    let accepted = env.wait_for_events(&hook, 5).await;

    let requests = env.receiver.requests_to(&hook.path);
    let mut requests = requests.iter().skip(before);
    let until_first = requests.position(|request| accepted.contains_key(&request.webhook_id));
    assert!(
        until_first.is_some_and(|requests| requests < 5),
        "every second event is a new one, but {until_first:?} others came before the first"
    );

    // Nine rounds of retries last long enough to open the circuit breaker, if they count.
    let expected = env.receiver.request_count(&hook.path) + 9 * POISON;
    eventually("the retries keep their schedule", WAIT_TIMEOUT, || async {
        let requests = env.receiver.request_count(&hook.path);
        (requests >= expected)
            .then_some(())
            .ok_or_else(|| format!("{requests} of {expected}"))
    })
    .await;
    assert!(!api.destination("acme", "hook").await.unwrap().probing);
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_destination_slows_down_without_dead_letters() {
    const EVENTS: usize = 12;
    const PAUSE: Duration = Duration::from_secs(6);
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let script = ResponseScript::from_fn(|seen| match seen.for_path {
        0 => ScriptedResponse::Status {
            status: 429,
            headers: vec![("retry-after", PAUSE.as_secs().to_string())],
            body: String::new(),
        },
        _ => ScriptedResponse::status(200),
    });
    let hook = env
        .create_webhook_with("acme", "hook", script, |hook| {
            (hook.window, hook.concurrency) = (Duration::from_secs(4), 1);
            hook.retry_delays = Vec::new();
        })
        .await;
    let api = env.api();
    api.pause("acme", "hook").await.unwrap();
    let mut last = String::new();
    for _ in 0..=EVENTS {
        last = api.publish(event("acme", "hook.made", "{}")).await.unwrap().event;
    }

    api.resume("acme", "hook").await.unwrap();
    wait_for_reason(&env, &last, v1::WaitReason::Throttling).await;
    env.wait_for_events(&hook, EVENTS).await;

    let requests = env.receiver.requests_to(&hook.path);
    let [second, last] = [1, EVENTS].map(|index| requests[index].at - requests[0].at);
    assert!(second >= PAUSE - Duration::from_secs(1), "{second:?}");
    assert!(last >= PAUSE + Duration::from_secs(2), "{last:?}");
    let dead_letters = api.list_dead_letters("acme", "hook").await.unwrap();
    let dead: Vec<_> = dead_letters.iter().map(|letter| &letter.event).collect();
    assert_eq!(
        dead,
        [&requests[0].webhook_id],
        "only the throttled event, which has no retries"
    );
}

/// Waits until an event's explanation gives this reason for its wait, with a time.
async fn wait_for_reason(env: &TestEnv, event: &str, reason: v1::WaitReason) {
    eventually("the wait is explained", WAIT_TIMEOUT, || async {
        let explained = env.api().explain("acme", event, linearizable()).await;
        let next = explained
            .map_err(|status| status.to_string())?
            .deliveries
            .remove(0)
            .next;
        match next.and_then(|next| next.step) {
            Some(v1::next_step::Step::Attempt(next))
                if next.waits_for() == reason && next.waits_until.is_some() =>
            {
                Ok(())
            }
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn successful_test_closes_circuit_breaker() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::always(500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(1); 49];
            // Add one long retry delay, because the pause between probes never exceeds the destination's longest retry
            // delay.
            hook.retry_delays.push(Duration::from_secs(30));
        })
        .await;
    let api = env.api();
    for _ in 0..30 {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    // The pause between probes of a failing destination doubles each time. Wait until a pause of four seconds has
    // ended, so that the next pause lasts eight.
    eventually("it waits between single events", WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to(&hook.path);
        let gaps = requests.windows(2).map(|two| two[1].at - two[0].at);
        let long = gaps.filter(|gap| *gap > Duration::from_millis(3500)).count();
        (long > 0)
            .then_some(())
            .ok_or_else(|| format!("{} requests", requests.len()))
    })
    .await;
    let destination = api.destination("acme", "hook").await.unwrap();
    let other = env
        .cluster
        .ids()
        .into_iter()
        .find(|id| *id != destination.owner_node)
        .unwrap();

    env.receiver.set_script(&hook.path, ResponseScript::default());
    let request = v1::TestDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        ..v1::TestDestinationRequest::default()
    };
    let tested = env.cluster.api(other).destinations().test(request).await;
    let started_at = Instant::now();
    env.wait_for_events(&hook, 30).await;

    assert_eq!(tested.unwrap().into_inner().failure, None);
    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "{:?}",
        started_at.elapsed()
    );
    let after = api.destination("acme", "hook").await.unwrap();
    assert_eq!(after.version, destination.version, "nothing has changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_rate_limit_is_enforced() {
    const EVENTS: u32 = 60;
    const RATE: u32 = 20;
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let api = env.api();
    let change = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        version: api.destination("acme", "hook").await.unwrap().version,
        rate_limit: Some(RATE),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(change).await.unwrap();

    let started_at = Instant::now();
    for _ in 0..EVENTS {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    env.wait_for_events(&hook, EVENTS as usize).await;

    let least = Duration::from_secs(u64::from((EVENTS - 1) / RATE));
    assert!(
        started_at.elapsed() >= least,
        "{EVENTS} events within {:?}",
        started_at.elapsed()
    );

    CliTerminal::new(&mut env).run_ok("pushrail destinations update hook --rate-limit 1");
    let mut last = String::new();
    for _ in 0..30 {
        last = api.publish(event("acme", "hook.made", "{}")).await.unwrap().event;
    }
    wait_for_reason(&env, &last, v1::WaitReason::RateLimit).await;
    let console = WebClient::new(env.cluster.http_addresses()[0], "");
    eventually("the destination's page names the limit", WAIT_TIMEOUT, || async {
        let (_, page) = console.get_page("destinations/hook").await;
        let line = page
            .lines()
            .find(|line| line.contains("Deliveries are waiting for"));
        line.is_some_and(|line| line.contains("rate limit"))
            .then_some(())
            .ok_or(page)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_window_expires_while_circuit_is_open() {
    const EVENTS: usize = 60;
    let mut env = TestEnv::start_three_nodes().await;
    // One slow request at a time leaves most events unsent when the circuit breaker opens.
    let script = ResponseScript::from_fn(|_| ScriptedResponse::Delayed {
        status: 500,
        after: Duration::from_millis(250),
    });
    let hook = env
        .create_webhook_with("acme", "hook", script, |hook| {
            hook.retry_delays = vec![Duration::from_secs(1); 50];
            (hook.window, hook.concurrency) = (Duration::from_secs(8), 1);
        })
        .await;
    let api = env.api();
    api.pause("acme", "hook").await.unwrap();
    for _ in 0..EVENTS {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }

    api.resume("acme", "hook").await.unwrap();
    let dead_letters = eventually("all are dead letters", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "hook").await;
        let dead_letters = dead_letters.map_err(|status| status.to_string())?;
        let count = dead_letters.len();
        (count == EVENTS)
            .then_some(dead_letters)
            .ok_or_else(|| format!("{count} are"))
    })
    .await;

    let requests = env.receiver.requests_to(&hook.path);
    for letter in &dead_letters {
        let expected = (v1::DeathReason::WindowExhausted, v1::Cause::Server, Some(500));
        assert_eq!((letter.reason(), letter.cause(), letter.status), expected);
        let sent = requests
            .iter()
            .filter(|request| request.webhook_id == letter.event);
        assert!(letter.attempts_made as usize <= sent.count(), "{letter:?}");
        assert_eq!(letter.not_sent, letter.attempts_made == 0);
    }
    let unsent = &dead_letters.iter().find(|letter| letter.not_sent).unwrap().event;
    let terminal = CliTerminal::new(&mut env);
    let explanation = terminal.wait_for_explanation(unsent, "⇒ dead").await;
    assert_contains(&explanation, "  not sent, by node");
    assert_contains(&explanation, "last failure: server, status 5");
    assert!(
        !explanation.contains("#1") && !explanation.contains("permanent"),
        "{explanation}"
    );
    let export = format!("pushrail attempts export --event {unsent}");
    terminal.wait_for_output(&export, r#""not_sent":true"#).await;
}
