//! Tests the setup steps, and sending a test event to a destination that has not been saved.

use harness::behaviour::{Answer, Behaviour};
use harness::cluster::Shape;
use harness::postgres::Postgres;
use pushrail_api::v1;
use serde_json::json;
use tonic::Code;

use crate::browser::Browser;
use crate::world::World;

fn draft(kind: &str, settings: &serde_json::Value) -> v1::TestDraftRequest {
    v1::TestDraftRequest {
        tenant: "acme".to_owned(),
        kind: kind.to_owned(),
        settings: settings.to_string(),
        ..Default::default()
    }
}

async fn tested(
    world: &World,
    request: v1::TestDraftRequest,
) -> Result<v1::TestDestinationResponse, tonic::Status> {
    let response = world.cluster.api(1).destinations().test_draft(request).await?;
    Ok(response.into_inner().result.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_draft_is_validated_and_sent_without_a_stored_secret_and_is_not_saved() {
    let mut world = World::three().await;
    let accepts = Behaviour::of(|_| Answer::Status {
        status: 200,
        headers: Vec::new(),
        body: String::new(),
    });
    let hook = world
        .webhook_with("acme", "orders", accepts, |hook| {
            hook.hidden_headers = r#"{"authorization":"Bearer stored"}"#.to_owned();
        })
        .await;
    let settings = json!({ "url": world.receiver.url(&hook.path) });
    let named = |destination: &str| v1::TestDraftRequest {
        destination: destination.to_owned(),
        ..draft("webhook", &settings)
    };
    let typed = v1::TestDraftRequest {
        credential: json!({"headers": {"authorization": "Bearer typed"}}).to_string(),
        ..named("new")
    };

    let namesake = tested(&world, named("orders")).await.unwrap();
    let typed = tested(&world, typed).await.unwrap();

    let requests = world.receiver.requests_to(&hook.path);
    assert_eq!((namesake.failure, requests.len()), (None, 2));
    assert!(requests[0].headers.get("authorization").is_none());
    assert_ne!(requests[0].signature, harness::receiver::Signature::Valid);
    assert_eq!(requests[1].headers.get("authorization").unwrap(), "Bearer typed");
    assert!(!format!("{typed:?}").contains("Bearer typed"));
    assert!(world.api().destination("acme", "new").await.is_err());
    let stranger = v1::TestDraftRequest {
        tenant: "nobody".to_owned(),
        ..named("")
    };
    for (request, code) in [
        (draft("webhook", &json!({})), Code::InvalidArgument),
        (draft("pigeon", &settings), Code::InvalidArgument),
        (named("no name"), Code::InvalidArgument),
        (stranger, Code::NotFound),
    ] {
        assert_eq!(tested(&world, request).await.unwrap_err().code(), code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_draft_is_not_sent_to_an_address_that_is_not_allowed() {
    let mut world = World::of(Shape::three().nodes(1).set("delivery.allowed_networks=")).await;
    let hook = world.webhook("acme", "inside", Behaviour::default()).await;
    let settings = json!({ "url": world.receiver.url(&hook.path) });

    let result = tested(&world, draft("webhook", &settings)).await.unwrap();

    assert!(
        result.detail.contains("not a public address"),
        "{}",
        result.detail
    );
    assert!(world.receiver.requests_to(&hook.path).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_postgres_draft_fails_until_the_setup_steps_have_been_run() {
    let server = Postgres::start().await;
    let mut world = World::three().await;
    let http = Browser::new(world.cluster.node(1).http_address(), "");
    http.ok("POST tenants", r#"{"tenant":"acme"}"#).await;
    let mut settings = json!({
        "url": server.url("?sslmode=disable"),
        "table": "My shop.order \"log\"",
        "columns": {"Id": "id", "select": "payload", "it's": "attribute.note", "at": "time"},
    });
    let credential = json!({"user": "Loader's", "password": "battery staple"});
    let test = |settings: &serde_json::Value| {
        let request = v1::TestDraftRequest {
            credential: credential.to_string(),
            ..draft("postgres", settings)
        };
        tested(&world, request)
    };
    let request = json!({"settings": settings, "credential": credential});
    let steps = http.ok("POST kinds/postgres:setup", &request).await;
    let sql = steps["steps"][0]["code"].as_str().unwrap();
    assert!(!sql.contains("battery"), "{sql}");

    let without_user = test(&settings).await.unwrap();
    server.ask(&sql.replace("<password in quotes>", "'battery staple'"));
    let prepared = test(&settings).await.unwrap();
    settings["columns"]["absent"] = "type".into();
    let without_column = test(&settings).await.unwrap();
    settings["table"] = "absent".into();
    let without_table = test(&settings).await.unwrap();

    assert_eq!(without_user.failure.unwrap().cause(), v1::Cause::Auth);
    assert_eq!(prepared.failure, None, "{}", prepared.detail);
    assert_eq!(
        server.ask(r#"SELECT "Id" FROM "My shop"."order ""log""""#),
        prepared.event
    );
    for (result, why) in [
        (without_column, "lacks a column"),
        (without_table, "table does not exist"),
    ] {
        assert!(result.failure.unwrap().why.contains(why));
        assert!(result.detail.contains("absent"), "{}", result.detail);
    }
}
