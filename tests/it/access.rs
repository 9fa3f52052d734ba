//! Tests API keys: what each role may do, and that no caller learns anything about another tenant.

use std::net::SocketAddr;

use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;
use harness::response_script::ResponseScript;
use pushrail_api::access;
use pushrail_api::http::{Binding, bindings};
use pushrail_api::v1::Access;
use serde_json::{Value, json};

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

pub(crate) const BOOTSTRAP_KEY: &str = "the-first-administrators-key";

pub(crate) async fn call_api(
    address: SocketAddr,
    key: &str,
    method: &str,
    path: &str,
    body: &Value,
) -> (u16, Value) {
    let request = http::request(method.parse().unwrap(), address, path)
        .header("host", "pushrail.example")
        .header("content-type", "application/json")
        .bearer_auth(key);
    let (status, text) = http::send(request.body(body.to_string())).await.unwrap();
    (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

pub(crate) async fn start_with_auth() -> (TestEnv, tempfile::NamedTempFile) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), format!("{BOOTSTRAP_KEY}\n")).unwrap();
    let mut env = TestEnv::start(ClusterOptions::three_nodes()).await;
    for (tenant, hook) in [("acme", "own"), ("globex", "foreign")] {
        env.create_webhook(tenant, hook, ResponseScript::default()).await;
    }
    // Enable authentication in a running cluster, one node at a time.
    let path = file.path().display().to_string();
    for id in env.cluster.ids() {
        let node = env.cluster.node(id);
        node.add_setting("auth.required=on".to_owned());
        node.add_setting(format!("auth.bootstrap_key_file={path}"));
        let address = node.http_address();
        env.cluster.kill(id);
        env.cluster.restart(id);
        eventually("the node is ready", WAIT_TIMEOUT, || async {
            match http::get(address, "/readyz").await? {
                (200, _) => Ok(()),
                (_, reason) => Err(reason),
            }
        })
        .await;
    }
    (env, file)
}

pub(crate) async fn create_api_key(cluster: &Cluster, role: &str, tenant: &str) -> String {
    let all_tenants = tenant.is_empty() && matches!(role, "publisher" | "reader");
    let id = if all_tenants {
        format!("{role}-for-all")
    } else {
        role.to_owned()
    };
    let new_key = json!({ "api_key": id, "role": role, "tenant": tenant, "all_tenants": all_tenants });
    let (status, created) = call_api(
        cluster.http_addresses()[0],
        BOOTSTRAP_KEY,
        "POST",
        "/v1/api-keys",
        &new_key,
    )
    .await;
    assert_eq!(status, 200, "{created}");
    created["secret"].as_str().unwrap().to_owned()
}

/// Returns the path and body of a request for this API method. If the method takes a tenant, the request names
/// `tenant`.
fn request_for_method(binding: &Binding, tenant: &str) -> (String, Value) {
    let mut path = binding
        .path
        .replace("{tenant}", tenant)
        .replace("{event.tenant}", tenant);
    while let Some((before, rest)) = path.split_once('{') {
        let (_, after) = rest.split_once('}').unwrap();
        path = format!("{before}1{after}");
    }
    let mut body = json!({});
    let input = binding.input();
    if binding.has_body && input.get_field_by_name("events").is_some() {
        body = json!({ "events": [{ "tenant": tenant, "event_type": "a.b", "payload": "1" }] });
    }
    if !binding.has_body && !path.contains(tenant) && input.get_field_by_name("tenant").is_some() {
        path = format!("{path}?tenant={tenant}");
    }
    (path, body)
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_limited_to_their_tenant_and_role() {
    let (env, _file) = start_with_auth().await;
    let address = env.cluster.http_addresses()[1];

    for (role, tenant, allowed) in [
        (
            "tenant",
            "acme",
            [Access::Publish, Access::Read, Access::Write, Access::CreateLink].as_slice(),
        ),
        ("publisher", "acme", &[Access::Publish]),
        ("reader", "acme", &[Access::Read]),
        ("publisher", "", &[Access::Publish]),
        ("reader", "", &[Access::Read, Access::ReadAll]),
        ("metrics", "", &[]),
        ("backup", "", &[Access::Backup]),
        (
            "backend",
            "",
            &[Access::Publish, Access::CreateTenant, Access::CreateLink],
        ),
        (
            "operator",
            "",
            &[
                Access::Publish,
                Access::Read,
                Access::ReadAll,
                Access::Write,
                Access::CreateTenant,
                Access::CreateLink,
                Access::Operate,
            ],
        ),
    ] {
        let key = create_api_key(&env.cluster, role, tenant).await;
        let (status, _) = call_api(address, &key, "GET", "/metrics", &json!({})).await;
        let reads_metrics = matches!(role, "metrics" | "operator");
        assert_eq!(status, if reads_metrics { 200 } else { 403 }, "{role}");
        let has_one_purpose = matches!(role, "metrics" | "backup");
        for binding in bindings() {
            let access = access::method(&binding.grpc_path).unwrap().access;
            let call_for = async |tenant: &str| {
                let (path, body) = request_for_method(binding, tenant);
                let (status, response) = call_api(address, &key, binding.method, &path, &body).await;
                assert!(
                    status < 500,
                    "{role} {} {path}: {status} {response}",
                    binding.method
                );
                (status, response)
            };
            let label = format!("{role}: {} {}", binding.method, binding.path);
            let is_allowed = (access == Access::Anybody && !has_one_purpose) || allowed.contains(&access);

            let (own, response) = call_for("acme").await;
            assert_eq!(own != 403, is_allowed, "{label}: {response}");
            assert_ne!(own, 401, "{label}: {response}");
            if access != Access::Anybody && !tenant.is_empty() {
                // The response is the same for a tenant that exists and for one that does not.
                let existing = call_for("globex").await;
                let missing = call_for("initech").await;
                assert_eq!(existing, missing, "{label}");
                assert_eq!(existing.0, 403, "{label}: {}", existing.1);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_key_is_rejected_and_denials_logged() {
    let (env, file) = start_with_auth().await;
    let addresses = env.cluster.http_addresses();
    let reader = create_api_key(&env.cluster, "reader", "acme").await;
    let read = async |address, key: &str| {
        call_api(address, key, "GET", "/v1/tenants/acme/destinations", &json!({})).await
    };
    for address in &addresses {
        let (status, response) = read(*address, &reader).await;
        assert_eq!(
            (status, response["destinations"][0]["destination"].as_str()),
            (200, Some("own"))
        );
    }

    let (status, response) = call_api(
        addresses[0],
        BOOTSTRAP_KEY,
        "DELETE",
        "/v1/api-keys/reader",
        &json!({}),
    )
    .await;
    assert_eq!(status, 200, "{response}");
    for address in &addresses {
        let (status, response) = read(*address, &reader).await;
        assert_eq!(
            (status, response["reason"].as_str()),
            (401, Some("API_KEY_INVALID"))
        );
    }

    let found = eventually("the refusals are on record", WAIT_TIMEOUT, || async {
        let (_, denied) = call_api(
            addresses[0],
            BOOTSTRAP_KEY,
            "GET",
            "/v1/denied-requests",
            &json!({}),
        )
        .await;
        let rows = denied["denied"].as_array().cloned().unwrap_or_default();
        let nodes: std::collections::BTreeSet<u64> =
            rows.iter().filter_map(|row| row["node"].as_u64()).collect();
        (nodes.len() == 3)
            .then_some(rows)
            .ok_or_else(|| denied.to_string())
    })
    .await;
    assert_eq!(found[0]["method"], "pushrail.v1.Destinations/List");
    let (_, changes) = call_api(
        addresses[2],
        BOOTSTRAP_KEY,
        "GET",
        "/v1/changes?consistency=linearizable",
        &json!({}),
    )
    .await;
    let last = &changes["changes"][0];
    assert_eq!(
        (&last["fact"], &last["api_key"], &last["actor"]["name"]),
        (&json!("api_key_revoked"), &json!("reader"), &json!("bootstrap"))
    );

    // Deleting the bootstrap key's file revokes that key. Health checks need no key, but metrics do.
    drop(file);
    let (status, _) = read(addresses[0], BOOTSTRAP_KEY).await;
    let healthy = http::get(addresses[0], "/readyz").await.unwrap().0;
    let metrics = http::get(addresses[0], "/metrics").await.unwrap().0;
    assert_eq!((status, healthy, metrics), (401, 200, 401));
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_init_works_with_auth_required() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), BOOTSTRAP_KEY).unwrap();
    let bootstrap = format!("auth.bootstrap_key_file={}", file.path().display());
    let mut cluster = Cluster::new_unstarted(
        ClusterOptions::three_nodes()
            .with_setting("auth.required=on")
            .with_setting(&bootstrap),
    )
    .await;
    for id in cluster.ids() {
        cluster.restart(id);
        let address = cluster.node(id).http_address();
        eventually("the node answers", WAIT_TIMEOUT, || async {
            http::get(address, "/healthz").await.map(drop)
        })
        .await;
    }
    let address = cluster.http_addresses()[0];
    let members = pushrail_api::json::of(&cluster.init_request());

    let (rejected, _) = call_api(address, "a-strangers-guess", "POST", "/v1/cluster:init", &members).await;
    let (formed, response) = call_api(address, BOOTSTRAP_KEY, "POST", "/v1/cluster:init", &members).await;

    assert_eq!((rejected, formed), (401, 200), "{response}");
    assert!(
        create_api_key(&cluster, "operator", "")
            .await
            .starts_with("prk_operator_")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_key_reads_only_metrics_without_quorum() {
    let (mut env, _file) = start_with_auth().await;
    let address = env.cluster.http_addresses()[0];
    let operator = create_api_key(&env.cluster, "operator", "").await;
    let metrics = create_api_key(&env.cluster, "metrics", "").await;
    let reader = create_api_key(&env.cluster, "reader", "acme").await;
    let status = async |key: &str, path| call_api(address, key, "GET", path, &json!({})).await.0;

    env.cluster.kill(2);
    env.cluster.kill(3);

    eventually("the node refuses calls", WAIT_TIMEOUT, || async {
        let found = status(&operator, "/v1/tenants").await;
        (found == 503).then_some(()).ok_or(found.to_string())
    })
    .await;
    for (key, expected) in [
        (operator.as_str(), 200),
        (&metrics, 200),
        (&reader, 403),
        ("a-guess", 401),
    ] {
        assert_eq!(status(key, "/metrics").await, expected);
    }
}
