//! An update requires the current version, a deletion is final, and a reused id inherits nothing from the old object.

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, WebhookSpec, event, linearizable};
use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::response_script::ResponseScript;
use pushrail_api::v1::retry_policy::Waits;
use pushrail_api::{failure, v1};
use tonic::{Code, Status};

use crate::replicas::assert_replicas_identical;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

fn description_update_request(version: u64, description: &str) -> v1::UpdateDestinationRequest {
    v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        version,
        description: Some(description.to_owned()),
        ..v1::UpdateDestinationRequest::default()
    }
}

async fn delete_destination(api: &ApiClient, destination: &str, request_id: &str) -> Result<(), Status> {
    let request = v1::DeleteDestinationRequest {
        tenant: "acme".to_owned(),
        destination: destination.to_owned(),
        version: 0,
        request_id: request_id.to_owned(),
    };
    api.destinations().delete(request).await.map(drop)
}

fn error_reason(status: &Status) -> String {
    failure::reason(status).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_one_concurrent_update_wins() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let before = env.api().destination("acme", "orders").await.unwrap();

    let mut racing = Vec::new();
    for number in 0..12 {
        let api = env.cluster.apis()[number % 3].clone();
        racing.push(tokio::spawn(async move {
            let mut destinations = api.destinations();
            destinations
                .update(description_update_request(1, &format!("racer {number}")))
                .await
        }));
    }
    let mut won = Vec::new();
    for racer in racing {
        match racer.await.unwrap() {
            Ok(response) => won.push(response.into_inner().destination.unwrap()),
            Err(status) => {
                assert_eq!(status.code(), Code::Aborted, "{status}");
                assert_eq!(error_reason(&status), "VERSION_MOVED");
            }
        }
    }

    assert_eq!(before.version, 1);
    let [winner] = won.as_slice() else {
        panic!("{} won", won.len());
    };
    let after = env.api().destination("acme", "orders").await.unwrap();
    assert_eq!((after.version, &after.description), (2, &winner.description));
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_update_applies_to_new_attempts() {
    let mut env = TestEnv::start_three_nodes().await;
    let owner = env.cluster.follower().await;
    let hook = env
        .create_webhook_owned_by(owner, "acme", ResponseScript::default(), |hook| {
            hook.concurrency = 1
        })
        .await;
    let plan = harness::load::LoadPlan {
        callers: 1,
        batch: 4,
        ..TestEnv::load_plan("moved", std::slice::from_ref(&hook), usize::MAX)
    };
    let load = LoadGenerator::start(env.cluster.apis(), plan);
    eventually("it is delivered to", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hook.path);
        (count > 20).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;
    let api = env.cluster.api(env.cluster.leader().await);

    let request = v1::UpdateDestinationRequest {
        tenant: hook.tenant.clone(),
        destination: hook.destination.clone(),
        version: 1,
        settings: Some(format!(r#"{{"url":"{}"}}"#, env.receiver.url("/acme/moved"))),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(request).await.unwrap();
    let acknowledged = Instant::now();
    eventually("it is delivered to its new place", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count("/acme/moved");
        (count > 20).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;
    load.stop(WAIT_TIMEOUT).await;

    let requests = env.receiver.requests_to(&hook.path);
    let late = requests
        .iter()
        .filter(|request| request.at > acknowledged)
        .count();
    // Allow one late request to the old URL, which may have been in flight when the update was acknowledged.
    assert!(
        late <= 1,
        "{late} requests to the old place after the acknowledgement"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_deletion_survives_leader_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    // Failed deliveries are retried after an hour, so all are still scheduled when the destination is deleted.
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::always(500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(3600); 3];
        })
        .await;
    let other = env
        .create_webhook("acme", "other", ResponseScript::default())
        .await;
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("owed", std::slice::from_ref(&hook), 4000),
    );
    let pending = load.finish(WAIT_TIMEOUT).await.unwrap();
    let leader = env.cluster.leader().await;
    let live = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("live", std::slice::from_ref(&other), usize::MAX),
    );

    delete_destination(&env.cluster.api(leader), "orders", "gone")
        .await
        .unwrap();
    let acknowledged = Instant::now();
    env.cluster.kill(leader);
    let api = env.api();
    eventually("all that was owed is cancelled", WAIT_TIMEOUT, || async {
        let found = cancelled_delivery_counts(&api)
            .await
            .map_err(|status| status.to_string())?;
        match found.as_slice() {
            [count] if *count > 0 => Ok(()),
            found => Err(format!("{found:?}")),
        }
    })
    .await;
    let live = live.stop(WAIT_TIMEOUT).await;
    env.cluster.restart(leader);
    env.cluster.wait_until_ready().await;

    // Repeating the delete request through any node is safe. A delete request with a different request id finds no
    // destination.
    for api in env.cluster.apis() {
        delete_destination(&api, "orders", "gone").await.unwrap();
        let again = delete_destination(&api, "orders", "another").await.unwrap_err();
        assert_eq!(error_reason(&again), "DESTINATION_NOT_FOUND");
    }
    let late = env.receiver.requests_to(&hook.path);
    let late = late.iter().filter(|request| request.at > acknowledged).count();
    assert!(
        late <= 16,
        "{late} requests after the acknowledgement, of 16 at a time at most"
    );
    for acked in pending.iter().step_by(97) {
        let explanation = env
            .api()
            .explain(&acked.tenant, &acked.event, linearizable())
            .await
            .unwrap();
        let delivery = explanation.deliveries[0].delivery.as_ref().unwrap();
        assert_eq!(delivery.state(), v1::DeliveryState::Cancelled, "{}", acked.event);
        assert_eq!(
            explanation.decisions[0].pattern, "orders.*",
            "the route is told as it was"
        );
    }
    env.endpoints.retain(|endpoint| endpoint.destination == "other");
    let audit = env.audit_deliveries(&env.api(), &live).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, live.len());
    assert_replicas_identical(&mut env.cluster).await;
}

/// Returns how many deliveries each recorded deletion has cancelled.
async fn cancelled_delivery_counts(api: &ApiClient) -> Result<Vec<u64>, Status> {
    let request = v1::ListChangesRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        consistency: Some(linearizable()),
        ..v1::ListChangesRequest::default()
    };
    let changes = api.changes().list(request).await?.into_inner().changes;
    Ok(changes
        .iter()
        .filter(|change| change.fact() == v1::ChangeFact::DeliveriesCancelled)
        .map(|change| change.deliveries_touched)
        .collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_destination_inherits_nothing() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::fail_first(1, 400), |_| {})
        .await;
    let api = env.api();
    let before = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    eventually("it is dead", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "orders").await;
        let count = dead_letters.map_err(|status| status.to_string())?.len();
        (count == 1).then_some(()).ok_or(format!("{count} dead letters"))
    })
    .await;

    delete_destination(&api, "orders", "gone").await.unwrap();
    let repeated = api
        .create_webhook(&WebhookSpec::new("acme", "orders", &env.receiver.url(&hook.path)))
        .await
        .unwrap_err();
    let request = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        kind: "webhook".to_owned(),
        settings: format!(r#"{{"url":"{}"}}"#, env.receiver.url("/acme/anew")),
        request_id: "anew".to_owned(),
        ..v1::CreateDestinationRequest::default()
    };
    let created = api.destinations().create(request).await.unwrap().into_inner();
    let unrouted = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    api.routes()
        .create(v1::CreateRouteRequest {
            tenant: "acme".to_owned(),
            pattern: "orders.*".to_owned(),
            destination: "orders".to_owned(),
            request_id: "anew".to_owned(),
            ..v1::CreateRouteRequest::default()
        })
        .await
        .unwrap();
    let after = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();

    assert_eq!(error_reason(&repeated), "REMOVED_SINCE", "{repeated}");
    let destination = created.destination.unwrap();
    assert_eq!(destination.counts.unwrap().dead, 0);
    assert!(destination.version > 2, "versions go on: {}", destination.version);
    let stale = api
        .destinations()
        .update(description_update_request(1, "late"))
        .await
        .unwrap_err();
    assert_eq!(
        (stale.code(), error_reason(&stale)),
        (Code::Aborted, "VERSION_MOVED".to_owned())
    );
    assert_eq!(unrouted.deliveries, 0, "its routes went with it");
    eventually("the new one gets what is for it", WAIT_TIMEOUT, || async {
        let accepted = env.receiver.accepted_counts("/acme/anew");
        (accepted.len() == 1).then_some(()).ok_or(format!("{accepted:?}"))
    })
    .await;
    assert!(
        env.receiver
            .accepted_counts("/acme/anew")
            .contains_key(&after.event)
    );
    assert_eq!(api.list_dead_letters("acme", "orders").await.unwrap(), []);
    delete_destination(&api, "orders", "gone").await.unwrap();
    assert!(
        api.destination("acme", "orders").await.is_ok(),
        "a late repeat removes nothing"
    );
    let explanation = api.explain("acme", &before.event, linearizable()).await.unwrap();
    let step = explanation.deliveries[0].next.as_ref().unwrap().step.as_ref();
    assert!(
        matches!(step, Some(v1::next_step::Step::Cancelled(_))),
        "{step:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_empty_tenant_can_be_deleted_and_recreated() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.api();
    let published = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    env.wait_for_events(&hook, 1).await;
    env.wait_until_idle().await;
    let removal = v1::DeleteTenantRequest {
        tenant: "acme".to_owned(),
        request_id: "close".to_owned(),
        ..Default::default()
    };

    let rejected = api.tenants().delete(removal.clone()).await.unwrap_err();
    delete_destination(&api, "orders", "gone").await.unwrap();
    api.tenants().delete(removal.clone()).await.unwrap();
    api.tenants().delete(removal.clone()).await.unwrap();

    assert_eq!(
        (rejected.code(), error_reason(&rejected)),
        (Code::FailedPrecondition, "NOT_EMPTY".to_owned())
    );
    let missing_tenant = api.publish(event("acme", "orders.paid", "{}")).await.unwrap_err();
    assert_eq!(error_reason(&missing_tenant), "TENANT_NOT_FOUND");
    let request = v1::CreateTenantRequest {
        tenant: "acme".to_owned(),
        request_id: "again".to_owned(),
        ..v1::CreateTenantRequest::default()
    };
    api.tenants().create(request).await.unwrap();
    let foreign = api
        .explain("acme", &published.event, linearizable())
        .await
        .unwrap_err();
    assert_eq!(
        error_reason(&foreign),
        "EVENT_NOT_FOUND",
        "what was published before is nobody's"
    );
    api.tenants().delete(removal).await.unwrap();
    assert!(
        api.publish(event("acme", "orders.paid", "{}")).await.is_ok(),
        "a late repeat removes nothing"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn route_changes_affect_only_later_events() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.api();
    let routes = api
        .routes()
        .list(v1::ListRoutesRequest {
            tenant: "acme".to_owned(),
            consistency: Some(linearizable()),
            ..v1::ListRoutesRequest::default()
        })
        .await
        .unwrap()
        .into_inner()
        .routes;
    let route = routes[0].route.clone();
    let before = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    let update = v1::UpdateRouteRequest {
        tenant: "acme".to_owned(),
        route: route.clone(),
        version: 1,
        pattern: Some("invoices.*".to_owned()),
        ..v1::UpdateRouteRequest::default()
    };

    let updated = api.routes().update(update.clone()).await.unwrap().into_inner();
    let stale = api.routes().update(update).await.unwrap_err();
    let other = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    let matching = api.publish(event("acme", "invoices.sent", "{}")).await.unwrap();
    let removal = v1::DeleteRouteRequest {
        tenant: "acme".to_owned(),
        route,
        version: 2,
        request_id: "r1".to_owned(),
    };
    api.routes().delete(removal.clone()).await.unwrap();
    api.routes().delete(removal).await.unwrap();
    let after = api.publish(event("acme", "invoices.sent", "{}")).await.unwrap();

    assert_eq!(updated.route.unwrap().version, 2);
    assert_eq!(error_reason(&stale), "VERSION_MOVED");
    let deliveries = [&before, &other, &matching, &after].map(|receipt| receipt.deliveries);
    assert_eq!(deliveries, [1, 0, 1, 0]);
    let accepted = env.wait_for_events(&hook, 2).await;
    assert!(accepted.contains_key(&before.event) && accepted.contains_key(&matching.event));
    let explanation = api.explain("acme", &before.event, linearizable()).await.unwrap();
    assert_eq!(explanation.decisions[0].pattern, "orders.*", "as it was decided");
}

#[tokio::test(flavor = "multi_thread")]
async fn late_retry_does_not_undo_newer_changes() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let apis = env.cluster.apis();
    let create = |request_id: &str| v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        kind: "webhook".to_owned(),
        settings: r#"{"url":"http://127.0.0.1:9/"}"#.to_owned(),
        request_id: request_id.to_owned(),
        ..v1::CreateDestinationRequest::default()
    };
    let pause = v1::PauseDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        request_id: "p1".to_owned(),
    };
    apis[0].destinations().pause(pause.clone()).await.unwrap();
    apis[1].resume("acme", "orders").await.unwrap();

    let again = apis[2].destinations().pause(pause.clone()).await.unwrap();
    for incarnation in ["second", "third"] {
        delete_destination(&apis[0], "orders", &format!("before-{incarnation}"))
            .await
            .unwrap();
        let created = apis[1].destinations().create(create(incarnation)).await.unwrap();
        assert_ne!(created.into_inner().credential, "");
    }
    delete_destination(&apis[2], "orders", "before-second")
        .await
        .unwrap();
    let paused = apis[1].destinations().pause(pause).await.unwrap_err();
    let created = apis[0].destinations().create(create("second")).await.unwrap_err();
    let update = v1::UpdateDestinationRequest {
        request_id: "second".to_owned(),
        ..description_update_request(1, "late")
    };
    let updated = apis[0].destinations().update(update).await.unwrap_err();
    let other = v1::CreateDestinationRequest {
        description: "another".to_owned(),
        ..create("third")
    };
    let other = apis[2].destinations().create(other).await.unwrap_err();

    let again = again.into_inner().destination.unwrap();
    assert_eq!(again.state(), v1::DestinationState::Active);
    for late in [paused, created] {
        assert_eq!(error_reason(&late), "REMOVED_SINCE", "{late}");
    }
    assert_eq!(error_reason(&updated), "VERSION_MOVED");
    assert_eq!(error_reason(&other), "ALREADY_EXISTS", "{other}");
    let current = apis[0].destination("acme", "orders").await.unwrap();
    assert_eq!(current.state(), v1::DestinationState::Active);
    let shown = apis[1]
        .destinations()
        .create(create("third"))
        .await
        .unwrap()
        .into_inner();
    assert_ne!(
        shown.credential, "",
        "the repeat of the one that made it is shown its secret"
    );
    assert_replicas_identical(&mut env.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_are_partial_and_idempotent() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let apis = env.cluster.apis();
    let update = |version: u64, settings: &str, waits: Waits| v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        version,
        settings: Some(settings.to_owned()),
        retry: Some(v1::RetryPolicy {
            waits: Some(waits),
            ..v1::RetryPolicy::default()
        }),
        request_id: settings.to_owned(),
        ..v1::UpdateDestinationRequest::default()
    };
    let retries = v1::ExponentialWaits {
        retries: Some(3),
        ..v1::ExponentialWaits::default()
    };
    let second = prost_types::Duration { seconds: 1, nanos: 0 };
    let growing = v1::ExponentialWaits {
        first: Some(second),
        factor: 2,
        cap: Some(second),
        ..retries
    };
    let moved = |version| {
        update(
            version,
            r#"{"url":"http://127.0.0.1:9/new"}"#,
            Waits::Exponential(growing),
        )
    };
    let listed = Waits::Explicit(v1::ExplicitWaits::default());
    let listed = update(2, r#"{"headers":{"x-a":"b"}}"#, listed);
    apis[0].destinations().update(moved(1)).await.unwrap();
    apis[1].destinations().update(listed).await.unwrap();

    let again = apis[2].destinations().update(moved(1)).await.unwrap();
    let spaced = v1::UpdateDestinationRequest {
        settings: Some(r#"{ "url" : "http://127.0.0.1:9/new" }"#.to_owned()),
        ..moved(3)
    };
    let spaced = apis[0].destinations().update(spaced).await.unwrap();
    let part = update(3, r#"{"headers":null}"#, Waits::Exponential(retries));
    let part = apis[1].destinations().update(part).await.unwrap_err();

    for repeat in [again, spaced] {
        let current = repeat.into_inner().destination.unwrap();
        assert_eq!(current.version, 3, "nothing was done twice");
        assert_eq!(
            current.settings,
            r#"{"headers":{"x-a":"b"},"url":"http://127.0.0.1:9/new"}"#
        );
        let waits = current.retry.unwrap().waits.unwrap();
        assert_eq!(waits, Waits::Explicit(v1::ExplicitWaits::default()));
    }
    assert!(part.message().contains("an explicit list of waits"), "{part}");
}
