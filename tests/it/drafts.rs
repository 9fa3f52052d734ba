//! Tests the setup steps, and sending a test event to a destination that has not been saved.

use harness::cluster::ClusterOptions;
use harness::postgres::PostgresServer;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;
use serde_json::json;
use tonic::Code;

use crate::test_env::TestEnv;
use crate::web_client::WebClient;

fn draft_request(kind: &str, settings: &serde_json::Value) -> v1::TestDraftRequest {
    v1::TestDraftRequest {
        tenant: "acme".to_owned(),
        kind: kind.to_owned(),
        settings: settings.to_string(),
        ..Default::default()
    }
}

async fn send_draft_test(
    env: &TestEnv,
    request: v1::TestDraftRequest,
) -> Result<v1::TestDestinationResponse, tonic::Status> {
    let response = env.cluster.api(1).destinations().test_draft(request).await?;
    Ok(response.into_inner().result.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_is_sent_unsaved_without_stored_secret() {
    let mut env = TestEnv::start_three_nodes().await;
    let accepts = ResponseScript::from_fn(|_| ScriptedResponse::Status {
        status: 200,
        headers: Vec::new(),
        body: String::new(),
    });
    let hook = env
        .create_webhook_with("acme", "orders", accepts, |hook| {
            hook.hidden_headers = r#"{"authorization":"Bearer stored"}"#.to_owned();
        })
        .await;
    let settings = json!({ "url": env.receiver.url(&hook.path) });
    let named = |destination: &str| v1::TestDraftRequest {
        destination: destination.to_owned(),
        ..draft_request("webhook", &settings)
    };
    let typed = v1::TestDraftRequest {
        credential: json!({"headers": {"authorization": "Bearer typed"}}).to_string(),
        ..named("new")
    };

    let same_name = send_draft_test(&env, named("orders")).await.unwrap();
    let typed = send_draft_test(&env, typed).await.unwrap();

    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!((same_name.failure, requests.len()), (None, 2));
    assert!(requests[0].headers.get("authorization").is_none());
    assert_ne!(requests[0].signature, harness::receiver::SignatureCheck::Valid);
    assert_eq!(requests[1].headers.get("authorization").unwrap(), "Bearer typed");
    assert!(!format!("{typed:?}").contains("Bearer typed"));
    assert!(env.api().destination("acme", "new").await.is_err());
    let unknown_tenant = v1::TestDraftRequest {
        tenant: "nobody".to_owned(),
        ..named("")
    };
    for (request, code) in [
        (draft_request("webhook", &json!({})), Code::InvalidArgument),
        (draft_request("pigeon", &settings), Code::InvalidArgument),
        (named("no name"), Code::InvalidArgument),
        (unknown_tenant, Code::NotFound),
    ] {
        assert_eq!(send_draft_test(&env, request).await.unwrap_err().code(), code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_test_rejects_blocked_address() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_nodes(1)
            .with_setting("delivery.allowed_networks="),
    )
    .await;
    let hook = env
        .create_webhook("acme", "inside", ResponseScript::default())
        .await;
    let settings = json!({ "url": env.receiver.url(&hook.path) });

    let result = send_draft_test(&env, draft_request("webhook", &settings))
        .await
        .unwrap();

    assert!(
        result.detail.contains("not a public address"),
        "{}",
        result.detail
    );
    assert!(env.receiver.requests_to(&hook.path).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_draft_fails_until_setup_steps_run() {
    let server = PostgresServer::start().await;
    let mut env = TestEnv::start_three_nodes().await;
    let http = WebClient::new(env.cluster.node(1).http_address(), "");
    http.call_api_ok("POST tenants", r#"{"tenant":"acme"}"#).await;
    let mut settings = json!({
        "url": server.url("?sslmode=disable"),
        "table": "My shop.order \"log\"",
        "columns": {"Id": "id", "select": "payload", "it's": "attribute.note", "at": "time"},
    });
    let credential = json!({"user": "Loader's", "password": "battery staple"});
    let test = |settings: &serde_json::Value| {
        let request = v1::TestDraftRequest {
            credential: credential.to_string(),
            ..draft_request("postgres", settings)
        };
        send_draft_test(&env, request)
    };
    let request = json!({"settings": settings, "credential": credential});
    let steps = http.call_api_ok("POST kinds/postgres:setup", &request).await;
    let sql = steps["steps"][0]["code"].as_str().unwrap();
    assert!(!sql.contains("battery"), "{sql}");

    let without_user = test(&settings).await.unwrap();
    server.query(&sql.replace("<password in quotes>", "'battery staple'"));
    let prepared = test(&settings).await.unwrap();
    settings["columns"]["absent"] = "type".into();
    let without_column = test(&settings).await.unwrap();
    settings["table"] = "absent".into();
    let without_table = test(&settings).await.unwrap();

    assert_eq!(without_user.failure.unwrap().cause(), v1::Cause::Auth);
    assert_eq!(prepared.failure, None, "{}", prepared.detail);
    assert_eq!(
        server.query(r#"SELECT "Id" FROM "My shop"."order ""log""""#),
        prepared.event
    );
    for (result, reason) in [
        (without_column, "lacks a column"),
        (without_table, "table does not exist"),
    ] {
        assert!(result.failure.unwrap().why.contains(reason));
        assert!(result.detail.contains("absent"), "{}", result.detail);
    }
}
