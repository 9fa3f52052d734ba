//! The change log records every change with its author, address, and old and new values, but no secrets.

use harness::api_client::{ApiClient, event, linearizable};
use harness::eventually::eventually;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use pushrail_api::v1::{self, ChangeFact};
use tonic::Request;

use crate::credentials::parse_secret;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Adds the caller's name to a request.
fn with_actor<T>(name: &str, request: T) -> Request<T> {
    let mut request = Request::new(request);
    request
        .metadata_mut()
        .insert(pushrail_api::ACTOR, name.parse().unwrap());
    request
}

async fn list_changes(api: &ApiClient, request: v1::ListChangesRequest) -> Vec<v1::Change> {
    let mut found = Vec::new();
    let mut page_token = String::new();
    loop {
        let page = api
            .changes()
            .list(v1::ListChangesRequest {
                page_size: 2,
                page_token,
                consistency: Some(linearizable()),
                order: i32::from(v1::Order::OldestFirst),
                ..request.clone()
            })
            .await
            .unwrap()
            .into_inner();
        assert!(page.changes.len() <= 2);
        found.extend(page.changes);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return found;
        }
    }
}

fn change_facts(changes: &[v1::Change]) -> Vec<ChangeFact> {
    changes.iter().map(v1::Change::fact).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_record_actor_and_previous_values() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::fail_first(1, 400))
        .await;
    let ann = env.cluster.api(1);
    let bob = env.cluster.api(2);
    let id = || ("acme".to_owned(), "orders".to_owned());
    let (tenant, destination) = id();
    let update = v1::UpdateDestinationRequest {
        tenant,
        destination,
        version: 1,
        concurrency: Some(3),
        ..v1::UpdateDestinationRequest::default()
    };
    ann.destinations()
        .update(with_actor("ann", update))
        .await
        .unwrap();
    let (tenant, destination) = id();
    let pause = v1::PauseDestinationRequest {
        tenant,
        destination,
        request_id: "p1".to_owned(),
    };
    bob.destinations()
        .pause(with_actor("bob", pause.clone()))
        .await
        .unwrap();
    bob.destinations().pause(with_actor("bob", pause)).await.unwrap();
    let (tenant, destination) = id();
    let resume = v1::ResumeDestinationRequest {
        tenant,
        destination,
        request_id: "p2".to_owned(),
    };
    bob.destinations()
        .resume(with_actor("bob", resume))
        .await
        .unwrap();
    let (tenant, destination) = id();
    let rotate = v1::RotateCredentialRequest {
        tenant,
        destination,
        ..v1::RotateCredentialRequest::default()
    };
    let rotated = ann
        .destinations()
        .rotate_credential(with_actor("ann", rotate))
        .await
        .unwrap();
    let secret = rotated.into_inner().credential;
    create_and_replay_dead_letter(&ann).await;
    let (tenant, destination) = id();
    let delete = v1::DeleteDestinationRequest {
        tenant,
        destination,
        ..v1::DeleteDestinationRequest::default()
    };
    bob.destinations()
        .delete(with_actor("bob", delete))
        .await
        .unwrap();
    eventually("the removal is through", WAIT_TIMEOUT, || async {
        let changes = list_changes(&ann, acme_changes_request()).await;
        let through = change_facts(&changes).contains(&ChangeFact::DeliveriesCancelled);
        through.then_some(()).ok_or("not yet".to_owned())
    })
    .await;

    let changes = list_changes(&bob, acme_changes_request()).await;

    assert_eq!(
        change_facts(&changes),
        [
            ChangeFact::TenantCreated,
            ChangeFact::DestinationCreated,
            ChangeFact::RouteCreated,
            ChangeFact::DestinationUpdated,
            ChangeFact::DestinationPaused,
            ChangeFact::DestinationResumed,
            ChangeFact::CredentialRotated,
            ChangeFact::DeadLettersReplayed,
            ChangeFact::RouteRemoved,
            ChangeFact::DestinationRemoved,
            ChangeFact::DeliveriesCancelled,
        ]
    );
    let names: Vec<&str> = changes
        .iter()
        .map(|change| change.actor.as_ref().unwrap().name.as_str())
        .collect();
    assert_eq!(
        names,
        ["", "", "", "ann", "bob", "bob", "ann", "ann", "bob", "bob", "bob"]
    );
    for change in &changes {
        let actor = change.actor.as_ref().unwrap();
        assert!(actor.address.starts_with("127.0.0.1:"), "{change:?}");
        assert!((1..=3).contains(&actor.door_node));
    }
    let concurrency = &changes[3].fields[0];
    assert_eq!(
        (
            concurrency.field.as_str(),
            concurrency.before.as_deref(),
            concurrency.after.as_deref()
        ),
        ("concurrency", Some("16"), Some("3"))
    );
    let credential = &changes[6].fields[0];
    assert!(credential.secret && credential.before.is_none() && credential.after.is_none());
    assert!(
        !format!("{changes:?}").contains("whsec_"),
        "{secret} must not be there"
    );
    assert_eq!(changes[7].deliveries.len(), 1);
}

/// Creates a dead letter and replays it.
async fn create_and_replay_dead_letter(api: &ApiClient) {
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    let dead_letter = eventually("it is dead", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "orders").await;
        let mut dead_letters = dead_letters.map_err(|status| status.to_string())?;
        dead_letters.pop().ok_or("not dead yet".to_owned())
    })
    .await;
    let replay = v1::ReplayDeadLettersRequest {
        tenant: "acme".to_owned(),
        deliveries: vec![dead_letter.delivery],
        request_id: "again".to_owned(),
        retransform: false,
        refilter: false,
    };
    api.dead_letters()
        .replay(with_actor("ann", replay))
        .await
        .unwrap();
}

/// Waits for this many dead letters and returns them.
async fn wait_for_dead_letters(api: &ApiClient, count: usize) -> Vec<v1::DeadLetter> {
    eventually("they are dead", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "orders").await;
        let dead_letters = dead_letters.map_err(|status| status.to_string())?;
        if dead_letters.len() == count {
            Ok(dead_letters)
        } else {
            Err(format!("{} are", dead_letters.len()))
        }
    })
    .await
}

async fn wait_for_job(api: &ApiClient, job: &str) {
    eventually("the job ends", WAIT_TIMEOUT, || async {
        let job = api.job("acme", job).await.map_err(|status| status.to_string())?;
        let ended = job.state() != v1::DeadLetterJobState::Running;
        ended.then_some(()).ok_or_else(|| format!("{job:?}"))
    })
    .await;
}

fn job_request(kind: v1::DeadLetterJobKind) -> v1::StartDeadLetterJobRequest {
    v1::StartDeadLetterJobRequest {
        tenant: "acme".to_owned(),
        kind: i32::from(kind),
        destination: "orders".to_owned(),
        ..v1::StartDeadLetterJobRequest::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_actions_record_actor_and_count() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::always(400))
        .await;
    env.create_webhook("acme", "others", ResponseScript::default())
        .await;
    let ann = env.cluster.api(1);
    let bob = env.cluster.api(2);
    for _ in 0..4 {
        ann.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }
    let dead_letters = wait_for_dead_letters(&ann, 4).await;

    let discard = v1::DiscardDeadLettersRequest {
        tenant: "acme".to_owned(),
        deliveries: vec![dead_letters[0].delivery.clone()],
        request_id: "give-up".to_owned(),
    };
    // The second call finds the dead letter already discarded, and records no change.
    for _ in 0..2 {
        ann.dead_letters()
            .discard(with_actor("ann", discard.clone()))
            .await
            .unwrap();
    }
    let start_request = job_request(v1::DeadLetterJobKind::Discard);
    let job = bob
        .dead_letters()
        .start_job(with_actor("bob", start_request))
        .await
        .unwrap();
    let job = job.into_inner().job.unwrap().job;
    wait_for_job(&ann, &job).await;
    ann.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    wait_for_dead_letters(&ann, 1).await;
    ann.pause("acme", "orders").await.unwrap();
    let start_request = job_request(v1::DeadLetterJobKind::Replay);
    let replay = ann
        .dead_letters()
        .start_job(with_actor("ann", start_request))
        .await
        .unwrap();
    let replay = replay.into_inner().job.unwrap().job;
    wait_for_job(&ann, &replay).await;

    let request = v1::ListChangesRequest {
        destination: "orders".to_owned(),
        ..acme_changes_request()
    };
    let changes = list_changes(&bob, request).await;

    let recorded: Vec<(ChangeFact, &str, u64)> = changes
        .iter()
        .map(|change| {
            let name = change.actor.as_ref().unwrap().name.as_str();
            (change.fact(), name, change.deliveries_touched)
        })
        .collect();
    assert_eq!(
        recorded,
        [
            (ChangeFact::DestinationCreated, "", 0),
            (ChangeFact::DeadLettersDiscarded, "ann", 1),
            (ChangeFact::JobStarted, "bob", 0),
            (ChangeFact::JobDone, "bob", 3),
            (ChangeFact::DestinationPaused, "", 0),
            (ChangeFact::JobStarted, "ann", 0),
            (ChangeFact::JobDone, "ann", 1),
        ]
    );
    assert_eq!(changes[1].deliveries, [dead_letters[0].delivery.as_str()]);
    assert_eq!(changes[1].request.len(), 16, "{:?}", changes[1]);
    assert_ne!(changes[1].request, changes[0].request);
    assert_eq!([&changes[2].job, &changes[3].job], [&job, &job]);
    let fields: Vec<&str> = changes[3]
        .fields
        .iter()
        .map(|field| field.field.as_str())
        .collect();
    assert_eq!(fields, ["state", "taken"]);
    for change in &changes {
        let actor = change.actor.as_ref().unwrap();
        assert!(actor.address.starts_with("127.0.0.1:"), "{change:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_and_change_log_survive_full_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.api();
    let tenant = hook.tenant.clone();
    let destination = hook.destination.clone();
    let update = v1::UpdateDestinationRequest {
        tenant: tenant.clone(),
        destination: destination.clone(),
        version: 1,
        concurrency: Some(3),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations()
        .update(with_actor("ann", update))
        .await
        .unwrap();
    let rotate = v1::RotateCredentialRequest {
        tenant: tenant.clone(),
        destination,
        ..v1::RotateCredentialRequest::default()
    };
    let rotated = api
        .destinations()
        .rotate_credential(with_actor("bob", rotate))
        .await;
    let secret = parse_secret(&rotated.unwrap().into_inner().credential);
    let keep = v1::UpdateTenantRequest {
        tenant,
        version: acme_tenant_version(&api).await,
        description: Some("ours".to_owned()),
        ..v1::UpdateTenantRequest::default()
    };
    api.tenants().update(with_actor("eve", keep)).await.unwrap();
    let before_crash = api.destination("acme", "orders").await.unwrap();
    let recorded = list_changes(&api, acme_changes_request()).await;

    env.cluster.kill_all();
    for id in env.cluster.ids() {
        env.cluster.restart(id);
    }
    env.cluster.wait_until_ready().await;

    for api in env.cluster.apis() {
        let after_crash = api.destination("acme", "orders").await.unwrap();
        assert_eq!(
            (after_crash.version, after_crash.concurrency),
            (before_crash.version, 3)
        );
        assert_eq!(list_changes(&api, acme_changes_request()).await, recorded);
    }
    env.receiver.verify_signatures(&hook.path, &secret);
    let api = env.api();
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    env.wait_for_events(&hook, 1).await;
    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests[0].signature, SignatureCheck::Valid);
}

async fn acme_tenant_version(api: &ApiClient) -> u64 {
    let request = v1::GetTenantRequest {
        tenant: "acme".to_owned(),
        consistency: Some(linearizable()),
    };
    let found = api.tenants().get(request).await.unwrap().into_inner();
    found.tenant.unwrap().version
}

fn acme_changes_request() -> v1::ListChangesRequest {
    v1::ListChangesRequest {
        tenant: "acme".to_owned(),
        ..v1::ListChangesRequest::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_by_tenant_object_actor_and_time() {
    let env = TestEnv::start_three_nodes().await;
    let api = env.api();
    for (tenant, name) in [("acme", "ann"), ("globex", "bob"), ("initech", "ann")] {
        let request = v1::CreateTenantRequest {
            tenant: tenant.to_owned(),
            ..v1::CreateTenantRequest::default()
        };
        api.tenants().create(with_actor(name, request)).await.unwrap();
    }
    let all = list_changes(&api, v1::ListChangesRequest::default()).await;
    let tenants = |changes: &[v1::Change]| -> Vec<String> {
        changes.iter().map(|change| change.tenant.clone()).collect()
    };

    let by_ann = v1::ListChangesRequest {
        actor: "ann".to_owned(),
        ..v1::ListChangesRequest::default()
    };
    let since = v1::ListChangesRequest {
        since: all[1].at,
        ..v1::ListChangesRequest::default()
    };
    let until = v1::ListChangesRequest {
        until: all[1].at,
        ..v1::ListChangesRequest::default()
    };
    let for_globex = v1::ListChangesRequest {
        tenant: "globex".to_owned(),
        ..v1::ListChangesRequest::default()
    };
    let for_route = v1::ListChangesRequest {
        route: "orders".to_owned(),
        ..v1::ListChangesRequest::default()
    };

    assert_eq!(tenants(&all), ["acme", "globex", "initech"]);
    assert_eq!(tenants(&list_changes(&api, by_ann).await), ["acme", "initech"]);
    assert_eq!(tenants(&list_changes(&api, since).await), ["globex", "initech"]);
    assert_eq!(tenants(&list_changes(&api, until).await), ["acme"]);
    assert_eq!(tenants(&list_changes(&api, for_globex).await), ["globex"]);
    assert!(list_changes(&api, for_route).await.is_empty());
    let long = with_actor(&"x".repeat(300), v1::CreateTenantRequest::default());
    let rejected = api.tenants().create(long).await.unwrap_err();
    assert_eq!(
        pushrail_api::failure::violations(&rejected)[0].field,
        pushrail_api::ACTOR
    );
}
