//! Tests retention over simulated weeks by restarting the nodes with later wall clocks. Each row expires on time on
//! every node, and the change log records retention changes.

use harness::api_client::{ApiClient, event, linearizable, local_consistency};
use harness::audit::wait_until_drained;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use pushrail_api::{failure, v1};
use tonic::Code;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const DAY: i64 = 86_400;

/// Sets every node's wall clock this many days ahead.
async fn set_clocks_days_ahead(env: &mut TestEnv, days: i64) {
    set_clocks_seconds_ahead(env, days * DAY).await;
}

/// Sets every node's wall clock this many seconds ahead.
pub(crate) async fn set_clocks_seconds_ahead(env: &mut TestEnv, seconds: i64) {
    env.cluster.kill_all();
    for id in env.cluster.ids() {
        env.cluster.node(id).wall_clock().set_offset(seconds);
        env.cluster.restart(id);
    }
    env.cluster.wait_until_ready().await;
}

/// Waits until a node's explanation of an event meets the condition `condition`.
async fn wait_for_explanation(
    api: &ApiClient,
    event: &str,
    condition: impl Fn(&Result<v1::ExplainEventResponse, tonic::Status>) -> bool,
) {
    eventually("the event's story is as wanted", WAIT_TIMEOUT, || async {
        let explanation = api.explain("acme", event, local_consistency()).await;
        if condition(&explanation) {
            Ok(())
        } else {
            Err(format!("{explanation:?}"))
        }
    })
    .await;
}

fn is_not_found(explanation: &Result<v1::ExplainEventResponse, tonic::Status>) -> bool {
    explanation
        .as_ref()
        .is_err_and(|status| status.code() == Code::NotFound)
}

async fn list_attempts(api: &ApiClient, destination: &str) -> Vec<v1::Attempt> {
    let request = v1::ListAttemptsRequest {
        tenant: "acme".to_owned(),
        destination: destination.to_owned(),
        consistency: Some(linearizable()),
        ..v1::ListAttemptsRequest::default()
    };
    api.attempts().list(request).await.unwrap().into_inner().attempts
}

/// Returns the actor, the destination and the number of expired dead letters for each expiry that the change log
/// records.
async fn recorded_expiries(api: &ApiClient) -> Vec<(String, String, u64)> {
    let request = v1::ListChangesRequest {
        tenant: "acme".to_owned(),
        consistency: Some(linearizable()),
        ..v1::ListChangesRequest::default()
    };
    let changes = api.changes().list(request).await.unwrap().into_inner().changes;
    let expired = changes
        .into_iter()
        .filter(|change| change.fact() == v1::ChangeFact::DeadLettersExpired);
    expired
        .map(|change| {
            let actor = change.actor.clone().unwrap();
            (actor.name, change.destination, change.deliveries_touched)
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn data_expires_on_schedule_over_weeks() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_fake_clocks()).await;
    env.create_webhook("acme", "taken", ResponseScript::default())
        .await;
    env.create_webhook("acme", "refused", ResponseScript::always(401))
        .await;
    let mut keyed = event("acme", "unrouted.made", "one");
    keyed.idempotency_key = "k1".to_owned();
    let api = env.api();
    let delivered = api.publish(event("acme", "taken.made", "a")).await.unwrap().event;
    let dead = api
        .publish(event("acme", "refused.made", "b"))
        .await
        .unwrap()
        .event;
    let first = api.publish(keyed.clone()).await.unwrap().event;
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let known = list_attempts(&api, "taken").await;

    // Idempotency keys are kept for one day, and dead letters for 14 days.
    set_clocks_days_ahead(&mut env, 15).await;
    keyed.payload = b"another".as_slice().into();
    let again = env.api().publish(keyed).await.unwrap();
    assert!(!again.duplicate && again.event != first, "{again:?}");
    for api in env.cluster.apis() {
        wait_for_explanation(&api, &dead, |explanation| {
            let delivery = explanation
                .as_ref()
                .ok()
                .and_then(|explanation| explanation.deliveries[0].delivery.clone());
            delivery.is_some_and(|delivery| {
                delivery.state() == v1::DeliveryState::Expired
                    && delivery.death_reason() == v1::DeathReason::Permanent
            })
        })
        .await;
        assert!(api.list_dead_letters("acme", "refused").await.unwrap().is_empty());
        wait_for_explanation(&api, &delivered, Result::is_ok).await;
        assert_eq!(
            recorded_expiries(&api).await,
            [("retention".to_owned(), "refused".to_owned(), 1)]
        );
    }

    // Events are kept for 30 days. The expired delivery's record remains without its payload, and attempts still
    // identify their event.
    set_clocks_days_ahead(&mut env, 31).await;
    for api in env.cluster.apis() {
        wait_for_explanation(&api, &delivered, is_not_found).await;
        wait_for_explanation(&api, &dead, |explanation| {
            let event = explanation
                .as_ref()
                .ok()
                .and_then(|explanation| explanation.event.clone());
            event.is_some_and(|event| event.payload_dropped.is_some())
        })
        .await;
        assert_eq!(list_attempts(&api, "taken").await, known);
    }

    // Attempts are kept for 90 days, and so is the record of the delivery that expired on day 15.
    set_clocks_days_ahead(&mut env, 107).await;
    for api in env.cluster.apis() {
        wait_for_explanation(&api, &dead, is_not_found).await;
        assert!(list_attempts(&api, "taken").await.is_empty());
        assert!(list_attempts(&api, "refused").await.is_empty());
    }
    env.cluster.assert_no_crashes();
}

fn days(days: i64) -> Option<prost_types::Duration> {
    Some(prost_types::Duration {
        seconds: days * DAY,
        nanos: 0,
    })
}

fn retention_update_request(version: u64, retention: v1::Retention) -> v1::UpdateTenantRequest {
    v1::UpdateTenantRequest {
        tenant: "acme".to_owned(),
        version,
        retention: Some(retention),
        ..v1::UpdateTenantRequest::default()
    }
}

async fn update_retention(
    api: &ApiClient,
    request: v1::UpdateTenantRequest,
) -> Result<v1::Retention, tonic::Status> {
    let response = api.tenants().update(request).await?.into_inner();
    Ok(response.tenant.unwrap().retention.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_updates_are_partial_and_versioned() {
    let env = TestEnv::start_three_nodes().await;
    let api = env.api();
    let create = v1::CreateTenantRequest {
        tenant: "acme".to_owned(),
        description: "ours".to_owned(),
        retention: Some(v1::Retention {
            events: days(7),
            ..v1::Retention::default()
        }),
        ..v1::CreateTenantRequest::default()
    };
    api.tenants().create(create).await.unwrap();

    let dead_letter_retention = v1::Retention {
        dead_letters: days(3),
        ..v1::Retention::default()
    };
    let first = update_retention(&api, retention_update_request(1, dead_letter_retention))
        .await
        .unwrap();
    let late = update_retention(&api, retention_update_request(1, dead_letter_retention))
        .await
        .unwrap_err();
    let invalid = v1::Retention {
        attempts: days(366),
        dead_letters: days(91),
        ..v1::Retention::default()
    };
    let invalid = update_retention(&api, retention_update_request(2, invalid))
        .await
        .unwrap_err();
    let nothing = update_retention(&api, retention_update_request(2, v1::Retention::default()))
        .await
        .unwrap_err();
    let reset = v1::UpdateTenantRequest {
        retention_reset: true,
        ..retention_update_request(2, dead_letter_retention)
    };
    let reset = update_retention(&api, reset).await.unwrap();

    let by_default = |events, dead_letters| v1::Retention {
        attempts: days(90),
        events,
        dead_letters,
        idempotency_keys: days(1),
    };
    assert_eq!(first, by_default(days(7), days(3)));
    assert_eq!(
        (late.code(), failure::reason(&late)),
        (Code::Aborted, Some("VERSION_MOVED".into()))
    );
    let fields: Vec<String> = failure::violations(&invalid)
        .into_iter()
        .map(|violation| violation.field)
        .collect();
    assert_eq!(fields, ["retention.attempts", "retention.dead_letters"]);
    assert_eq!(nothing.code(), Code::InvalidArgument);
    assert_eq!(reset, by_default(days(30), days(3)));
    let request = v1::ListChangesRequest {
        tenant: "acme".to_owned(),
        consistency: Some(linearizable()),
        ..v1::ListChangesRequest::default()
    };
    let changes = api.changes().list(request).await.unwrap().into_inner().changes;
    let recorded: Vec<(&str, &str, &str)> = changes[..2]
        .iter()
        .flat_map(|change| &change.fields)
        .map(|field| {
            let before = field.before.as_deref();
            let after = field.after.as_deref();
            (
                field.field.as_str(),
                before.unwrap_or_default(),
                after.unwrap_or_default(),
            )
        })
        .collect();
    assert_eq!(
        recorded,
        [
            ("retention.events", "7d", "30d"),
            ("retention.dead_letters", "14d", "3d"),
        ]
    );
}
