//! An update requires the current version, a deletion is final, and a reused id inherits nothing from the old object.

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, Webhook, event, linearizable};
use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use harness::load::Load;
use pushrail_api::v1::retry_policy::Waits;
use pushrail_api::{failure, v1};
use tonic::{Code, Status};

use crate::replicas::same_state_everywhere;
use crate::world::{SOON, World};

fn describe(version: u64, description: &str) -> v1::UpdateDestinationRequest {
    v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        version,
        description: Some(description.to_owned()),
        ..v1::UpdateDestinationRequest::default()
    }
}

async fn delete(api: &ApiClient, destination: &str, request_id: &str) -> Result<(), Status> {
    let request = v1::DeleteDestinationRequest {
        tenant: "acme".to_owned(),
        destination: destination.to_owned(),
        version: 0,
        request_id: request_id.to_owned(),
    };
    api.destinations().delete(request).await.map(drop)
}

fn reason(status: &Status) -> String {
    failure::reason(status).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn of_updates_that_race_through_all_nodes_exactly_one_wins() {
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let before = world.api().destination("acme", "orders").await.unwrap();

    let mut racing = Vec::new();
    for number in 0..12 {
        let api = world.cluster.apis()[number % 3].clone();
        racing.push(tokio::spawn(async move {
            let mut destinations = api.destinations();
            destinations.update(describe(1, &format!("racer {number}"))).await
        }));
    }
    let mut won = Vec::new();
    for racer in racing {
        match racer.await.unwrap() {
            Ok(answer) => won.push(answer.into_inner().destination.unwrap()),
            Err(status) => {
                assert_eq!(status.code(), Code::Aborted, "{status}");
                assert_eq!(reason(&status), "VERSION_MOVED");
            }
        }
    }

    assert_eq!(before.version, 1);
    let [winner] = won.as_slice() else {
        panic!("{} won", won.len());
    };
    let after = world.api().destination("acme", "orders").await.unwrap();
    assert_eq!((after.version, &after.description), (2, &winner.description));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_that_is_acknowledged_holds_for_every_attempt_that_starts() {
    let mut world = World::three().await;
    let owner = world.cluster.follower().await;
    let hook = world
        .webhook_owned_by(owner, "acme", Behaviour::default(), |hook| hook.concurrency = 1)
        .await;
    let plan = harness::load::Plan {
        callers: 1,
        batch: 4,
        ..World::plan("moved", std::slice::from_ref(&hook), usize::MAX)
    };
    let load = Load::start(world.cluster.apis(), plan);
    eventually("it is delivered to", SOON, || async {
        let count = world.receiver.count(&hook.path);
        (count > 20).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;
    let api = world.cluster.api(world.cluster.leader().await);

    let request = v1::UpdateDestinationRequest {
        tenant: hook.tenant.clone(),
        destination: hook.destination.clone(),
        version: 1,
        settings: Some(format!(r#"{{"url":"{}"}}"#, world.receiver.url("/acme/moved"))),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(request).await.unwrap();
    let acknowledged = Instant::now();
    eventually("it is delivered to its new place", SOON, || async {
        let count = world.receiver.count("/acme/moved");
        (count > 20).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;
    load.stop(SOON).await;

    let requests = world.receiver.requests_to(&hook.path);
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
async fn a_removal_under_load_goes_on_after_its_leader_was_killed() {
    let mut world = World::three().await;
    // Failed deliveries are retried after an hour, so all are still scheduled when the destination is deleted.
    let hook = world
        .webhook_with("acme", "orders", Behaviour::always(500), |hook| {
            hook.waits = vec![Duration::from_secs(3600); 3];
        })
        .await;
    let other = world.webhook("acme", "other", Behaviour::default()).await;
    let load = Load::start(
        world.cluster.apis(),
        World::plan("owed", std::slice::from_ref(&hook), 4000),
    );
    let owed = load.finish(SOON).await.unwrap();
    let leader = world.cluster.leader().await;
    let live = Load::start(
        world.cluster.apis(),
        World::plan("live", std::slice::from_ref(&other), usize::MAX),
    );

    delete(&world.cluster.api(leader), "orders", "gone")
        .await
        .unwrap();
    let acknowledged = Instant::now();
    world.cluster.kill(leader);
    let api = world.api();
    eventually("all that was owed is cancelled", SOON, || async {
        let found = cancelled(&api).await.map_err(|status| status.to_string())?;
        match found.as_slice() {
            [count] if *count > 0 => Ok(()),
            found => Err(format!("{found:?}")),
        }
    })
    .await;
    let live = live.stop(SOON).await;
    world.cluster.restart(leader);
    world.cluster.ready().await;

    // Repeating the delete request through any node is safe. A delete request with a different request id finds no
    // destination.
    for api in world.cluster.apis() {
        delete(&api, "orders", "gone").await.unwrap();
        let again = delete(&api, "orders", "another").await.unwrap_err();
        assert_eq!(reason(&again), "DESTINATION_NOT_FOUND");
    }
    let late = world.receiver.requests_to(&hook.path);
    let late = late.iter().filter(|request| request.at > acknowledged).count();
    assert!(
        late <= 16,
        "{late} requests after the acknowledgement, of 16 at a time at most"
    );
    for one in owed.iter().step_by(97) {
        let story = world
            .api()
            .explain(&one.tenant, &one.event, linearizable())
            .await
            .unwrap();
        let delivery = story.deliveries[0].delivery.as_ref().unwrap();
        assert_eq!(delivery.state(), v1::DeliveryState::Cancelled, "{}", one.event);
        assert_eq!(
            story.decisions[0].pattern, "orders.*",
            "the route is told as it was"
        );
    }
    world.endpoints.retain(|endpoint| endpoint.destination == "other");
    let audit = world.audit(&world.api(), &live).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, live.len());
    same_state_everywhere(&mut world.cluster).await;
}

/// Returns how many deliveries each recorded deletion has cancelled.
async fn cancelled(api: &ApiClient) -> Result<Vec<u64>, Status> {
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
async fn a_name_that_is_used_again_meets_nothing_of_what_bore_it_before() {
    let mut world = World::three().await;
    let hook = world
        .webhook_with("acme", "orders", Behaviour::first(1, 400), |_| {})
        .await;
    let api = world.api();
    let before = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    eventually("it is dead", SOON, || async {
        let letters = api.dead_letters_of("acme", "orders").await;
        let count = letters.map_err(|status| status.to_string())?.len();
        (count == 1).then_some(()).ok_or(format!("{count} dead letters"))
    })
    .await;

    delete(&api, "orders", "gone").await.unwrap();
    let repeated = api
        .create_webhook(&Webhook::new("acme", "orders", &world.receiver.url(&hook.path)))
        .await
        .unwrap_err();
    let request = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        kind: "webhook".to_owned(),
        settings: format!(r#"{{"url":"{}"}}"#, world.receiver.url("/acme/anew")),
        request_id: "anew".to_owned(),
        ..v1::CreateDestinationRequest::default()
    };
    let made = api.destinations().create(request).await.unwrap().into_inner();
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

    assert_eq!(reason(&repeated), "REMOVED_SINCE", "{repeated}");
    let destination = made.destination.unwrap();
    assert_eq!(destination.counts.unwrap().dead, 0);
    assert!(destination.version > 2, "versions go on: {}", destination.version);
    let stale = api.destinations().update(describe(1, "late")).await.unwrap_err();
    assert_eq!(
        (stale.code(), reason(&stale)),
        (Code::Aborted, "VERSION_MOVED".to_owned())
    );
    assert_eq!(unrouted.deliveries, 0, "its routes went with it");
    eventually("the new one gets what is for it", SOON, || async {
        let taken = world.receiver.taken("/acme/anew");
        (taken.len() == 1).then_some(()).ok_or(format!("{taken:?}"))
    })
    .await;
    assert!(world.receiver.taken("/acme/anew").contains_key(&after.event));
    assert_eq!(api.dead_letters_of("acme", "orders").await.unwrap(), []);
    delete(&api, "orders", "gone").await.unwrap();
    assert!(
        api.destination("acme", "orders").await.is_ok(),
        "a late repeat removes nothing"
    );
    let story = api.explain("acme", &before.event, linearizable()).await.unwrap();
    let step = story.deliveries[0].next.as_ref().unwrap().step.as_ref();
    assert!(
        matches!(step, Some(v1::next_step::Step::Cancelled(_))),
        "{step:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_goes_only_when_it_is_empty_and_its_name_begins_anew() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let api = world.api();
    let published = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    world.arrived(&hook, 1).await;
    world.comes_to_rest().await;
    let removal = v1::DeleteTenantRequest {
        tenant: "acme".to_owned(),
        request_id: "close".to_owned(),
        ..Default::default()
    };

    let refused = api.tenants().delete(removal.clone()).await.unwrap_err();
    delete(&api, "orders", "gone").await.unwrap();
    api.tenants().delete(removal.clone()).await.unwrap();
    api.tenants().delete(removal.clone()).await.unwrap();

    assert_eq!(
        (refused.code(), reason(&refused)),
        (Code::FailedPrecondition, "NOT_EMPTY".to_owned())
    );
    let nobody = api.publish(event("acme", "orders.paid", "{}")).await.unwrap_err();
    assert_eq!(reason(&nobody), "TENANT_NOT_FOUND");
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
        reason(&foreign),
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
async fn a_route_that_changes_or_goes_changes_what_is_published_after_it() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let api = world.api();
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
    assert_eq!(reason(&stale), "VERSION_MOVED");
    let deliveries = [&before, &other, &matching, &after].map(|receipt| receipt.deliveries);
    assert_eq!(deliveries, [1, 0, 1, 0]);
    let taken = world.arrived(&hook, 2).await;
    assert!(taken.contains_key(&before.event) && taken.contains_key(&matching.event));
    let story = api.explain("acme", &before.event, linearizable()).await.unwrap();
    assert_eq!(story.decisions[0].pattern, "orders.*", "as it was decided");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_repeat_undoes_nothing_of_what_came_in_between() {
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let apis = world.cluster.apis();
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
    for life in ["second", "third"] {
        delete(&apis[0], "orders", &format!("before-{life}"))
            .await
            .unwrap();
        let made = apis[1].destinations().create(create(life)).await.unwrap();
        assert_ne!(made.into_inner().credential, "");
    }
    delete(&apis[2], "orders", "before-second").await.unwrap();
    let paused = apis[1].destinations().pause(pause).await.unwrap_err();
    let made = apis[0].destinations().create(create("second")).await.unwrap_err();
    let update = v1::UpdateDestinationRequest {
        request_id: "second".to_owned(),
        ..describe(1, "late")
    };
    let updated = apis[0].destinations().update(update).await.unwrap_err();
    let other = v1::CreateDestinationRequest {
        description: "another".to_owned(),
        ..create("third")
    };
    let other = apis[2].destinations().create(other).await.unwrap_err();

    let again = again.into_inner().destination.unwrap();
    assert_eq!(again.state(), v1::DestinationState::Active);
    for late in [paused, made] {
        assert_eq!(reason(&late), "REMOVED_SINCE", "{late}");
    }
    assert_eq!(reason(&updated), "VERSION_MOVED");
    assert_eq!(reason(&other), "ALREADY_EXISTS", "{other}");
    let stands = apis[0].destination("acme", "orders").await.unwrap();
    assert_eq!(stands.state(), v1::DestinationState::Active);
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
    same_state_everywhere(&mut world.cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_changes_what_it_names_and_its_repeat_is_known_whatever_others_changed() {
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let apis = world.cluster.apis();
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
        let stands = repeat.into_inner().destination.unwrap();
        assert_eq!(stands.version, 3, "nothing was done twice");
        assert_eq!(
            stands.settings,
            r#"{"headers":{"x-a":"b"},"url":"http://127.0.0.1:9/new"}"#
        );
        let waits = stands.retry.unwrap().waits.unwrap();
        assert_eq!(waits, Waits::Explicit(v1::ExplicitWaits::default()));
    }
    assert!(part.message().contains("an explicit list of waits"), "{part}");
}
