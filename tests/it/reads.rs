//! Tests reads at each consistency level, including reads from followers.

use std::time::{Duration, Instant};

use harness::api_client::{at_least_token, event, linearizable, local_consistency};
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use pushrail_api::failure::{accepted, reason};
use pushrail_api::v1;
use tonic::Code;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn follower_reads_see_just_acknowledged_writes() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let writer = env.cluster.api(leader);
    let followers: Vec<_> = env
        .cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != leader)
        .collect();

    for number in 0..50 {
        let receipt = writer
            .publish(event("acme", "orders.paid", format!("{number}")))
            .await
            .unwrap();

        let linear = followers[0].explain("acme", &receipt.event, linearizable()).await;
        let token = followers[1]
            .explain("acme", &receipt.event, at_least_token(&receipt.token))
            .await;

        let linear = linear.unwrap_or_else(|status| panic!("linearizable, event {number}: {status}"));
        let token = token.unwrap_or_else(|status| panic!("at least, event {number}: {status}"));
        for explanation in [linear, token] {
            assert_eq!(explanation.event.unwrap().event, receipt.event);
            assert!(!explanation.applied.is_empty() && explanation.age.is_some());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn read_token_is_valid_on_other_nodes() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let here = env.cluster.api(1);
    let there = env.cluster.api(2);
    let receipt = here.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    let explanation = here
        .explain("acme", &receipt.event, linearizable())
        .await
        .unwrap();

    let elsewhere = there
        .explain("acme", &receipt.event, at_least_token(&explanation.applied))
        .await
        .unwrap();

    assert_eq!(elsewhere.event, explanation.event);
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_follower_serves_only_stale_local_reads() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_network_faults()).await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let follower = env.cluster.follower().await;
    let before = env
        .cluster
        .api(leader)
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    let isolated = env.cluster.api(follower);
    isolated
        .explain("acme", &before.event, at_least_token(&before.token))
        .await
        .unwrap();

    env.cluster.network().isolate(follower);
    let after = env
        .cluster
        .api(leader)
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    let requested_at = Instant::now();
    let linear = isolated
        .explain("acme", &before.event, linearizable())
        .await
        .unwrap_err();
    let linear_took = requested_at.elapsed();
    let requested_at = Instant::now();
    let token = isolated
        .explain("acme", &after.event, at_least_token(&after.token))
        .await
        .unwrap_err();
    let token_took = requested_at.elapsed();
    let unknown = isolated
        .explain("acme", &after.event, local_consistency())
        .await
        .unwrap_err();
    let known = isolated
        .explain("acme", &before.event, local_consistency())
        .await
        .unwrap();
    env.cluster.network().heal();
    let healed = eventually("it catches up", WAIT_TIMEOUT, || async {
        let explanation = isolated
            .explain("acme", &after.event, at_least_token(&after.token))
            .await;
        explanation.map_err(|status| status.to_string())
    })
    .await;

    for (rejected, took) in [(&linear, linear_took), (&token, token_took)] {
        assert_eq!(rejected.code(), Code::Unavailable, "{rejected:?}");
        assert!(
            reason(rejected).is_some() && accepted(rejected).is_none(),
            "{rejected:?}"
        );
        assert!(took < Duration::from_millis(5500), "{took:?}");
    }
    assert_eq!(unknown.code(), Code::NotFound, "{unknown:?}");
    let age = Duration::try_from(known.age.unwrap()).unwrap();
    assert!(
        age > Duration::from_secs(1),
        "an answer of {age:?} ago, after {linear_took:?} and {token_took:?} alone"
    );
    assert_eq!(healed.event.unwrap().event, after.event);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_cross_tenant_reads_and_forged_tokens() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    env.create_webhook("globex", "orders", ResponseScript::default())
        .await;
    let receipt = env
        .api()
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();

    let foreign = env
        .api()
        .explain("globex", &receipt.event, linearizable())
        .await
        .unwrap_err();
    let request = v1::GetEventRequest {
        tenant: String::from("globex"),
        event: receipt.event.clone(),
        consistency: Some(linearizable()),
    };
    let foreign_get = env.api().events().get(request).await.unwrap_err();
    let made_up = env
        .api()
        .explain("acme", &receipt.event, at_least_token("tok_nonsense"))
        .await
        .unwrap_err();

    assert_eq!(foreign.code(), Code::NotFound);
    assert_eq!(foreign_get.code(), Code::NotFound);
    assert_eq!(made_up.code(), Code::InvalidArgument);
}

/// Checks that Nagle's algorithm is off. It would delay a small response until the caller acknowledges the previous
/// one, which takes 40 ms. The test uses the fastest of many calls, so that a busy machine does not affect it.
#[tokio::test(flavor = "multi_thread")]
async fn small_responses_are_not_delayed_by_nagle() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let follower = env.cluster.api(env.cluster.follower().await);
    let receipt = follower
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();

    follower
        .explain("acme", &receipt.event, at_least_token(&receipt.token))
        .await
        .unwrap();

    let mut quickest = [Duration::MAX; 3];
    for number in 0..20 {
        let started_at = Instant::now();
        follower
            .explain("acme", &receipt.event, local_consistency())
            .await
            .unwrap();
        let responded_at = Instant::now();
        follower
            .explain("acme", &receipt.event, linearizable())
            .await
            .unwrap();
        let confirmed = Instant::now();
        let next = event("acme", "orders.paid", format!("{number}"));
        follower.publish(next).await.unwrap();
        let took = [
            responded_at - started_at,
            confirmed - responded_at,
            confirmed.elapsed(),
        ];
        quickest = std::array::from_fn(|index| quickest[index].min(took[index]));
    }

    assert!(
        quickest.iter().all(|took| *took < Duration::from_millis(35)),
        "local, linearizable, publish: {quickest:?}"
    );
}
