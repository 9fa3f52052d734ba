//! Destination settings that earlier releases cannot use are rejected until the cluster's data format is raised.

use harness::cluster::{Cluster, ClusterOptions};
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, unpack_binary};
use serde_json::{Value, json};

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::WAIT_TIMEOUT;

/// Returns an example for each field that needs data format 3: the field, a destination type, and settings and a
/// credential that use the field.
fn format_3_examples() -> Vec<(&'static str, &'static str, Value, Value)> {
    let key = json!({"access_key_id": "a", "secret_access_key": "b"});
    let user = json!({"user": "pushrail", "password": "secret"});
    let queue = json!({"url": "https://sqs.us-east-2.amazonaws.com/1/events"});
    let token = json!({"access_key_id": "a", "secret_access_key": "b", "session_token": "t".repeat(4096)});
    let kms = json!({"bucket": "events", "kms_key_id": "alias/events"});
    let delayed = json!({"url": "amqps://rabbit.example.com", "exchange": "delayed", "mandatory": false});
    let hosts = json!({"url": "postgres://a.example.com,b.example.com/shop", "table": "events"});
    let signed = json!({"connection_string": "https://acme.blob.core.windows.net/events?sp=c&sig=abc"});
    let hook = |name: &str, value: Value| json!({"url": "https://example.com/hooks", name: value});
    let statuses = hook("retry_statuses", json!("404"));
    let text = hook("signed_text", json!("{id}.{body}"));
    let timestamp = hook("signature_headers", json!({"x-time": "{timestamp}"}));
    let compressed = json!({"brokers": "kafka.example.com", "topic": "events", "compression": "lz4"});
    let table = json!({"account": "acme", "database": "shop", "table": "events"});
    let encrypted = include_str!("../../adapters/tests/keys/rsa-des3.pem");
    let encrypted = json!({"user": "pushrail", "private_key": encrypted, "passphrase": "correct horse"});
    let mut resource = hook("token_parameters", json!({"resource": "api"}));
    resource["token_url"] = json!("https://login.example.com/token");
    let client = json!({"client_id": "pushrail", "client_secret": "secret"});
    let path = json!({"total": "payload.order.total"});
    let columns = json!({"url": "https://clickhouse.example.com", "table": "events", "columns": path});
    let fields = json!({"url": "mongodb://db.example.com/shop", "collection": "events", "fields": path});
    vec![
        ("settings.kms_key_id", "s3", kms, key),
        ("credential.session_token", "sqs", queue, token),
        ("settings.mandatory", "rabbitmq", delayed, user.clone()),
        ("settings.url", "postgres", hosts, user),
        (
            "credential.connection_string",
            "azure_blob",
            json!({"container": "events"}),
            signed,
        ),
        ("settings.retry_statuses", "webhook", statuses.clone(), json!({})),
        ("settings.retry_statuses", "cloudevents", statuses, json!({})),
        (
            "settings.forward_trace_context",
            "webhook",
            hook("forward_trace_context", json!(true)),
            json!({}),
        ),
        ("settings.signed_text", "webhook", text, json!({})),
        ("settings.signature_headers", "webhook", timestamp, json!({})),
        ("settings.columns", "clickhouse", columns, json!({})),
        ("settings.fields", "mongodb", fields, json!({})),
        ("settings.compression", "kafka", compressed, json!({})),
        ("credential.passphrase", "snowflake", table, encrypted),
        ("settings.token_parameters", "webhook", resource, client),
    ]
}

fn create_command(terminal: &CliTerminal, kind: &str, settings: &Value, credential: &Value) -> String {
    std::fs::write(terminal.home.join("settings.json"), settings.to_string()).unwrap();
    std::fs::write(terminal.home.join("credential.json"), credential.to_string()).unwrap();
    format!(
        "pushrail destinations create --kind {kind} --settings-file settings.json --credential-file credential.json"
    )
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn new_destination_settings_require_format_4() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary(NEWEST_RELEASE, scratch_dir.path());
        let mut cluster =
            Cluster::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        cluster.api(1).create_tenant("acme").await.unwrap();
        let terminal = CliTerminal::for_node(&mut cluster, 1);
        let create = "pushrail destinations create --url https://example.com/hooks";
        terminal.run_ok(&format!("{create} hook"));
        let rotate = "pushrail destinations rotate hook --version 1";
        assert_contains(
            &terminal.run_failing(&format!("{rotate} --keep-secret")),
            "too old for --keep-secret",
        );
        // The version still matches, so the refused command changed nothing.
        terminal.run_ok(rotate);
        let mut changes = vec![
            "pushrail destinations rotate hook --keep-secret".to_owned(),
            r#"echo '{"full_url":""}' | pushrail destinations rotate hook --credential-file -"#.to_owned(),
        ];
        for setting in [
            "timeout=5s",
            "header_case=title",
            "secret_url=true",
            "format=slack",
        ] {
            changes.push(format!("{create} --set {setting}"));
            changes.push(format!("pushrail destinations update hook --set {setting}"));
        }
        for job in ["deliveries replay --since 1h", "dlq discard --all --yes"] {
            let job = format!("pushrail {job} --destination hook --type 'order.*'");
            assert_contains(&terminal.run_failing(&job), "too old for --type");
            changes.push(job);
        }
        let import = terminal.run_failing("echo [a] | pushrail event-types import - --names-from-schema");
        assert_contains(&import, "cannot use --names-from-schema");

        cluster.node(1).terminate(WAIT_TIMEOUT).await;
        cluster.node(1).set_program(&pushrail_binary());
        cluster.restart(1);
        cluster.wait_until_ready().await;

        for change in &changes {
            assert_contains(&terminal.run_expecting_code(5, change), "needs data format 4");
        }
        cluster.api(1).raise_format().await.unwrap();
        for change in &changes {
            terminal.run_ok(change);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn new_destination_settings_require_format_3() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut cluster =
            Cluster::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        cluster.api(1).create_tenant("acme").await.unwrap();
        let terminal = CliTerminal::for_node(&mut cluster, 1);
        for (field, kind, settings, credential) in format_3_examples() {
            assert_contains(
                &terminal.run_failing(&create_command(&terminal, kind, &settings, &credential)),
                field,
            );
        }
        let (_, _, _, key) = format_3_examples().remove(0);
        terminal.run_ok(&format!(
            "{} archive",
            create_command(&terminal, "s3", &json!({"bucket": "events"}), &key)
        ));
        std::fs::write(
            terminal.home.join("token.json"),
            format_3_examples()[1].3.to_string(),
        )
        .unwrap();
        let changes = [
            "pushrail destinations update archive --set kms_key_id=alias/events",
            "pushrail destinations rotate archive --credential-file token.json",
        ];

        cluster.node(1).terminate(WAIT_TIMEOUT).await;
        cluster.node(1).set_program(&pushrail_binary());
        cluster.restart(1);
        cluster.wait_until_ready().await;

        for (field, kind, settings, credential) in format_3_examples() {
            let error =
                terminal.run_expecting_code(5, &create_command(&terminal, kind, &settings, &credential));
            assert_contains(&error, &format!("{field}: this value needs data format 3"));
            assert_contains(&error, "pushrail cluster raise-format");
        }
        for change in changes {
            assert_contains(&terminal.run_expecting_code(5, change), "needs data format 3");
        }
        cluster.api(1).raise_format().await.unwrap();
        for (_, kind, settings, credential) in format_3_examples() {
            terminal.run_ok(&create_command(&terminal, kind, &settings, &credential));
        }
        for change in changes {
            terminal.run_ok(change);
        }
    }
}
