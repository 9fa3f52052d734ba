//! Tests configuration changes while the cluster has no majority. Every call returns in time, and reports correctly
//! whether the change was accepted.

use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt, join_all};
use harness::api_client::{ApiClient, WebhookSpec, linearizable};
use harness::response_script::ResponseScript;
use pushrail_api::failure::{accepted, reason};
use pushrail_api::{Accepted, v1};
use tonic::{Code, Status};

use crate::test_env::TestEnv;

type ConfigCall = BoxFuture<'static, Result<(), Status>>;

/// Returns one call for each type of configuration change. Each call changes a different object.
fn config_change_calls(api: &ApiClient) -> Vec<(&'static str, ConfigCall)> {
    let name = |number: usize| format!("orders-{number}");
    let tenants = api.clone();
    let destinations = api.clone();
    let webhook = WebhookSpec::new("acme", "made", "http://127.0.0.1:1/");
    let paused = api.clone();
    let updated = api.clone();
    let deleted = api.clone();
    let routed = api.clone();
    let update = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: name(1),
        version: 1,
        description: Some("changed".to_owned()),
        ..v1::UpdateDestinationRequest::default()
    };
    let delete = v1::DeleteDestinationRequest {
        tenant: "acme".to_owned(),
        destination: name(2),
        version: 1,
        ..v1::DeleteDestinationRequest::default()
    };
    vec![
        (
            "create a tenant",
            async move { tenants.create_tenant("late").await }.boxed(),
        ),
        (
            "create a destination",
            async move { destinations.create_webhook(&webhook).await.map(drop) }.boxed(),
        ),
        (
            "create a route",
            async move { routed.create_route("acme", "late.*", "orders-0").await }.boxed(),
        ),
        (
            "pause",
            async move { paused.pause("acme", "orders-0").await.map(drop) }.boxed(),
        ),
        (
            "update",
            async move { updated.destinations().update(update).await.map(drop) }.boxed(),
        ),
        (
            "delete",
            async move { deleted.destinations().delete(delete).await.map(drop) }.boxed(),
        ),
    ]
}

/// Whether the configuration change named `change` was applied.
async fn was_change_applied(api: &ApiClient, change: &str) -> bool {
    let version = |name: &'static str| async move {
        let found = api.destination("acme", name).await;
        found.map(|destination| destination.version)
    };
    match change {
        "create a tenant" => {
            let request = v1::GetTenantRequest {
                tenant: "late".to_owned(),
                consistency: Some(linearizable()),
            };
            api.tenants().get(request).await.is_ok()
        }
        "create a destination" => version("made").await.is_ok(),
        "create a route" => {
            let request = v1::ListRoutesRequest {
                tenant: "acme".to_owned(),
                consistency: Some(linearizable()),
                ..v1::ListRoutesRequest::default()
            };
            let routes = api.routes().list(request).await.unwrap().into_inner().routes;
            routes.iter().any(|route| route.pattern == "late.*")
        }
        "pause" => version("orders-0").await.unwrap() > 1,
        "update" => version("orders-1").await.unwrap() > 1,
        "delete" => version("orders-2").await.is_err(),
        other => panic!("{other}"),
    }
}

/// Kills all nodes except `alone`, requests each configuration change from that node, and checks its errors.
async fn assert_changes_fail_without_quorum(mut env: TestEnv, alone: u64) {
    for name in ["orders-0", "orders-1", "orders-2"] {
        env.create_webhook("acme", name, ResponseScript::default()).await;
    }
    let others: Vec<u64> = env.cluster.ids().into_iter().filter(|id| *id != alone).collect();
    for other in &others {
        env.cluster.kill(*other);
    }

    let api = env.cluster.api(alone);
    let responses = join_all(
        config_change_calls(&api)
            .into_iter()
            .map(|(change, call)| async move {
                let requested_at = Instant::now();
                (change, call.await, requested_at.elapsed())
            }),
    );
    let responses = responses.await;
    for other in others {
        env.cluster.restart(other);
    }
    env.cluster.wait_until_ready().await;

    for (change, response, took) in responses {
        let rejected = response.unwrap_err();
        assert_eq!(rejected.code(), Code::Unavailable, "{change}: {rejected:?}");
        assert!(took < Duration::from_millis(5_500), "{change}: {took:?}");
        assert!(reason(&rejected).is_some(), "{change}: {rejected:?}");
        match accepted(&rejected) {
            Some(Accepted::No) => assert!(!was_change_applied(&api, change).await, "{change}: {rejected:?}"),
            Some(Accepted::Unknown) => {}
            None => panic!("{change}: nothing is said of acceptance: {rejected:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_quorum_rejects_config_changes() {
    let env = TestEnv::start_three_nodes().await;
    let alone = env.cluster.leader().await;

    assert_changes_fail_without_quorum(env, alone).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_without_quorum_rejects_config_changes() {
    let env = TestEnv::start_three_nodes().await;
    let alone = env.cluster.follower().await;

    assert_changes_fail_without_quorum(env, alone).await;
}
