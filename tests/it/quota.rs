//! When a tenant exceeds its publish quota, every node responds with the time to wait.

use std::time::{Duration, Instant};

use harness::api_client::event;
use harness::response_script::ResponseScript;
use pushrail_api::failure::reason;
use pushrail_api::v1;
use tonic::Code;

use crate::test_env::TestEnv;

async fn set_quota(env: &TestEnv, quota: v1::Quota) {
    let tenants = env.api().tenants();
    let get = v1::GetTenantRequest {
        tenant: "acme".to_owned(),
        consistency: Some(harness::api_client::linearizable()),
    };
    let current = tenants
        .clone()
        .get(get)
        .await
        .unwrap()
        .into_inner()
        .tenant
        .unwrap();
    let change = v1::UpdateTenantRequest {
        tenant: "acme".to_owned(),
        version: current.version,
        quota: Some(quota),
        ..v1::UpdateTenantRequest::default()
    };
    tenants.clone().update(change).await.unwrap();
    // Each node enforces the quota in its own copy of the state.
    env.cluster.wait_for_catch_up().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_rate_quota_is_cluster_wide() {
    const RATE: u32 = 5;
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    set_quota(
        &env,
        v1::Quota {
            events_per_second: RATE,
            ..v1::Quota::default()
        },
    )
    .await;

    let started_at = Instant::now();
    let mut accepted = 0_u32;
    let mut rejected = 0;
    while started_at.elapsed() < Duration::from_secs(5) {
        for api in env.cluster.apis() {
            match api.publish(event("acme", "hook.made", "{}")).await {
                Ok(_) => accepted += 1,
                Err(status) => {
                    assert_eq!(
                        (status.code(), reason(&status).as_deref()),
                        (Code::ResourceExhausted, Some("QUOTA_EXCEEDED"))
                    );
                    rejected += 1;
                }
            }
        }
    }

    // Allow for a burst of one second's quota, and for calls that were in flight.
    let most = (started_at.elapsed().as_secs_f64() + 1.0) * f64::from(RATE) + 10.0;
    assert!(
        rejected > 0 && accepted >= 4 * RATE && f64::from(accepted) < most,
        "{accepted} of {most}"
    );
    env.wait_for_events(&hook, accepted as usize).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_quota_rejects_until_deliveries_finish() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    set_quota(
        &env,
        v1::Quota {
            deliveries_waiting: 50,
            ..v1::Quota::default()
        },
    )
    .await;
    let api = env.api();
    api.pause("acme", "hook").await.unwrap();

    let mut accepted = 0;
    let rejected = loop {
        match api.publish(event("acme", "hook.made", "{}")).await {
            Ok(_) => accepted += 1,
            Err(status) => break status,
        }
    };
    assert_eq!(reason(&rejected).as_deref(), Some("QUOTA_EXCEEDED"));
    assert!(accepted >= 50);
    api.resume("acme", "hook").await.unwrap();
    env.wait_for_events(&hook, accepted).await;

    harness::eventually::eventually("there is room", crate::test_env::WAIT_TIMEOUT, || async {
        let published = api.publish(event("acme", "hook.made", "{}")).await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
}
