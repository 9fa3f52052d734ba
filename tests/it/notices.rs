//! Tenants are notified once of what happened to their destinations, even if the leader dies.

use std::time::Duration;

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use serde_json::Value;

use crate::retention::set_clocks_seconds_ahead;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn health_notices_are_sent_once_across_failover() {
    let mut env = TestEnv::start_three_nodes().await;
    let quick = |webhook: &mut harness::api_client::WebhookSpec| {
        webhook.retry_delays = vec![Duration::from_millis(50); 40]
    };
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::always(500), quick)
        .await;
    let desk = env
        .create_webhook("acme", "desk", ResponseScript::default())
        .await;
    let all = env.create_webhook("acme", "all", ResponseScript::default()).await;
    let api = env.api();
    api.create_route("acme", "pushrail.destination.*", "desk")
        .await
        .unwrap();
    api.create_route("acme", "**", "all").await.unwrap();

    api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    env.wait_for_events(&desk, 1).await;
    // Wait until the notice's delivery is recorded. It would be sent again if the leader died before that.
    harness::audit::wait_until_drained(&api, std::slice::from_ref(&desk), WAIT_TIMEOUT)
        .await
        .unwrap();
    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    env.receiver.set_script(&hook.path, ResponseScript::default());
    let others: Vec<u64> = env.cluster.ids().into_iter().filter(|id| *id != leader).collect();
    env.cluster.leader_among(&others).await;
    env.api()
        .publish(event("acme", "orders.made", "{}"))
        .await
        .unwrap();
    env.wait_for_events(&desk, 2).await;

    let notices = env.receiver.requests_to(&desk.path);
    let notices: Vec<Value> = notices
        .iter()
        .map(|request| serde_json::from_slice(&request.body).unwrap())
        .collect();
    assert_eq!(notices.len(), 2, "{notices:?}");
    assert!(
        notices.iter().all(|notice| notice["destination"] == "orders"),
        "{notices:?}"
    );
    assert!(
        notices[0]["failures"].as_u64() >= Some(10) && notices[1]["failures"].is_null(),
        "{notices:?}"
    );
    eventually(
        "the routes for all get what was published, and no notice",
        WAIT_TIMEOUT,
        || async {
            let accepted = env.receiver.accepted_counts(&all.path).len();
            (accepted == 2).then_some(()).ok_or(format!("{accepted}"))
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn notices_follow_outage_from_test_event_to_recovery() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1).with_fake_clocks()).await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::always(401))
        .await;
    let desk = env
        .create_webhook("acme", "desk", ResponseScript::default())
        .await;
    env.api()
        .create_route("acme", "pushrail.**", "desk")
        .await
        .unwrap();
    let terminal = CliTerminal::new(&mut env);
    let health = || terminal.run_json("pushrail destinations get hook")["destination"]["health"].clone();
    let count = |name: &str| {
        let list = format!("pushrail events list --type pushrail.destination.{name} --since 30d -o name");
        terminal.run_ok(&list).lines().count()
    };

    terminal.publish("{}");
    assert_eq!(
        notice_with(&env, &desk.path, "why").await["why"],
        "credential rejected (401)"
    );
    assert_eq!(health()["last_status"], 401);

    env.receiver.set_script(&hook.path, ResponseScript::default());
    terminal.run_ok("pushrail destinations test hook");
    terminal
        .wait_for_output("pushrail events list -o json", "pushrail.destination.recovered")
        .await;
    assert_eq!(health()["status"], "healthy");

    // A relapse is held back at first. After the restart, only the stored state shows that it is still unreported.
    env.receiver.set_script(&hook.path, ResponseScript::always(404));
    terminal.publish("{}");
    terminal
        .wait_for_output("pushrail destinations get hook -o json", "target not found (404)")
        .await;
    set_clocks_seconds_ahead(&mut env, 12 * 86_400).await;
    let warning = notice_with(&env, &desk.path, "deadline").await;
    assert_eq!(warning["dead_letters"], 2);
    assert_contains(warning["hint"].as_str().unwrap(), "deliveries replay --failed");
    assert_eq!((count("failing"), count("recovered")), (2, 1));

    env.receiver.set_script(&hook.path, ResponseScript::default());
    terminal.run_ok("pushrail deliveries recover --destination hook");
    let finished = notice_with(&env, &desk.path, "job").await;
    assert_eq!(finished["kind"], "webhook");
    assert_eq!(finished["count"], 2);
}

/// Waits until a notice whose payload has `field` arrives at `path`.
async fn notice_with(env: &TestEnv, path: &str, field: &str) -> Value {
    eventually(field, WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to(path);
        let mut notices = requests
            .iter()
            .map(|request| serde_json::from_slice::<Value>(&request.body).unwrap());
        notices
            .find(|notice| !notice[field].is_null())
            .ok_or(format!("{} other notices", requests.len()))
    })
    .await
}
