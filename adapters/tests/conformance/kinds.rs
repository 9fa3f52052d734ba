//! The conformance suite. It prints a matrix with a row for each destination type and a column for each check.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use futures::future::BoxFuture;
use pushrail_adapters::adapter::{Adapter, SendFault, SendResult};
use pushrail_adapters::net::NetConfig;
use pushrail_adapters::registry;
use pushrail_adapters::rules::{self, RuleCondition};
use pushrail_adapters::settings::InvalidField;
use pushrail_adapters::spec::{FieldRequirement, FieldSpec};
use pushrail_model::outcome::{FailureClass, Outcome};
use serde_json::json;

use crate::support::{
    MockReceiver, ScriptedResponse, destination, open_webhook, response_bytes, send_sample_event,
    test_network, test_network_with,
};

type ConformanceCheck = fn(&'static dyn Adapter) -> BoxFuture<'static, ()>;

const CHECKS: &[(&str, ConformanceCheck)] = &[
    ("described", |adapter| check_documentation(adapter).boxed()),
    ("table in order", |adapter| check_rule_table(adapter).boxed()),
    ("examples open", |adapter| check_examples(adapter).boxed()),
    ("fields refused by name", |adapter| {
        check_validation_errors(adapter).boxed()
    }),
    ("secrets made", |adapter| check_secrets(adapter).boxed()),
    ("classes on the wire", |adapter| {
        check_classification(adapter).boxed()
    }),
    ("one request a send", |adapter| {
        check_single_request(adapter).boxed()
    }),
    ("guarded by default", |adapter| {
        check_address_guard(adapter).boxed()
    }),
];

#[tokio::test]
async fn every_adapter_passes_conformance_checks() {
    let mut matrix = String::new();
    let mut failed = 0;
    for adapter in registry::all_adapters() {
        write!(matrix, "{:<12}", adapter.spec().kind).unwrap();
        for (name, check) in CHECKS {
            let passed = AssertUnwindSafe(check(*adapter)).catch_unwind().await.is_ok();
            failed += u32::from(!passed);
            write!(matrix, "  {name}: {}", if passed { "ok" } else { "FAILED" }).unwrap();
        }
        matrix.push('\n');
    }

    assert_eq!(failed, 0, "\n{matrix}");
}

#[test]
fn unknown_kind_error_lists_known_kinds() {
    let kinds: BTreeMap<&str, _> = registry::all_adapters()
        .iter()
        .map(|adapter| (adapter.spec().kind, adapter))
        .collect();
    assert_eq!(kinds.len(), registry::all_adapters().len());
    assert!(registry::find_adapter("webhook").is_some());

    let invalid = registry::open_destination_client(&destination("webhok", "{}", "{}"), &test_network())
        .err()
        .unwrap();

    assert_eq!(invalid[0].field, "kind");
    assert!(invalid[0].reason.contains("webhook"));
}

async fn check_documentation(adapter: &dyn Adapter) {
    let spec = adapter.spec();
    let folder = |path: String| std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    assert!(folder(format!("pages/{}.md", spec.kind)).is_file());
    assert!(folder(format!("golden/{}/replies.txt", spec.kind)).is_file());
    assert!(folder(format!("golden/{}/requests.txt", spec.kind)).is_file());
    assert!(spec.summary.ends_with('.') && !spec.deduplication.is_empty());
    assert!(spec.batch.events_max >= 1 && spec.batch.bytes_max > 0);
    for field in all_fields(adapter) {
        assert!(field.docs.ends_with('.') && !field.form.to_string().is_empty() && !field.example.is_empty());
    }
}

async fn check_rule_table(adapter: &dyn Adapter) {
    let rules: Vec<_> = adapter.spec().rules().collect();
    // Error codes take precedence over statuses, so their rules come first. The catch-all rule must be last.
    let codes = rules
        .iter()
        .rposition(|rule| matches!(rule.condition, RuleCondition::Code(_)));
    let others = rules
        .iter()
        .position(|rule| !matches!(rule.condition, RuleCondition::Code(_)));
    assert!(codes < others);
    let last = rules
        .iter()
        .position(|rule| rule.condition == RuleCondition::Otherwise);
    assert_eq!(last, Some(rules.len() - 1));
    for (index, rule) in rules.iter().enumerate() {
        assert!(
            rules
                .iter()
                .take(index)
                .all(|before| before.condition != rule.condition),
            "{} twice",
            rule.condition
        );
        assert!(!rule.explanation.is_empty() && !rule.explanation.contains('|'));
    }
}

async fn check_examples(adapter: &dyn Adapter) {
    registry::open_destination_client(&example_destination(adapter), &test_network())
        .map(|_| ())
        .unwrap();
}

async fn check_validation_errors(adapter: &dyn Adapter) {
    let spec = adapter.spec();
    let rejected = |settings: &str, credential: &str| -> Vec<InvalidField> {
        registry::open_destination_client(&destination(spec.kind, settings, credential), &test_network())
            .err()
            .unwrap()
    };
    let names = |invalid: &[InvalidField], name: &str| invalid.iter().any(|error| error.field == name);

    let missing = rejected("{}", "{}");
    let type_errors = rejected(
        &json_for_fields(spec.settings, "[7]"),
        &json_for_fields(spec.credential, "[7]"),
    );
    for (section, fields) in [("settings", spec.settings), ("credential", spec.credential)] {
        for field in fields {
            let name = format!("{section}.{}", field.name);
            let optional = matches!(field.presence, FieldRequirement::Default(_));
            assert_eq!(names(&missing, &name), !optional, "{name}");
            assert!(names(&type_errors, &name), "{name}");
        }
    }
    let unknown = rejected(r#"{"colour":"red"}"#, r#"{"pass":"hidden-secret"}"#);
    assert!(names(&unknown, "settings.colour") && names(&unknown, "credential.pass"));
    for broken in [r#"{"pass":"hidden-secret"#, r#"["hidden-secret"]"#, "\u{1}"] {
        let invalid = rejected(broken, broken);
        assert!(names(&invalid, "settings") && names(&invalid, "credential"));
        assert!(!format!("{invalid:?}{unknown:?}").contains("hidden-secret"));
    }
}

async fn check_secrets(adapter: &dyn Adapter) {
    let spec = adapter.spec();
    let input = json_for_fields(spec.credential, "");
    let kept = registry::add_generated_credential_fields(spec.kind, input.as_bytes()).unwrap();
    let json = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).unwrap();
    assert_eq!(json(&kept), json(input.as_bytes()), "what the caller gave stays");
    let generated: Vec<&FieldSpec> = spec
        .credential
        .iter()
        .filter(|field| field.presence == FieldRequirement::Generated)
        .collect();
    let filled = registry::add_generated_credential_fields(spec.kind, b"").unwrap();
    let again = registry::add_generated_credential_fields(spec.kind, b"").unwrap();
    let text = String::from_utf8(filled.to_vec()).unwrap();
    assert!(generated.iter().all(|field| text.contains(field.name)));
    assert!(
        generated.is_empty() || filled != again,
        "a made secret is new each time"
    );
    assert!(!format!("{:?}", pushrail_adapters::settings::Credential::parse(&filled)).contains("whsec"));
}

async fn check_classification(adapter: &dyn Adapter) {
    if !uses_http(adapter) {
        return;
    }
    let classify = |reply: &SendResult| match rules::classify_send_result(adapter.spec(), reply) {
        Outcome::Delivered => None,
        Outcome::Failed(failure) => Some(failure.class),
    };
    for (status, class) in [
        (200, None),
        (400, Some(FailureClass::Permanent)),
        (401, Some(FailureClass::Permanent)),
        (403, Some(FailureClass::Permanent)),
        (404, Some(FailureClass::Permanent)),
        (408, Some(FailureClass::Transient)),
        (429, Some(FailureClass::Transient)),
        (500, Some(FailureClass::Transient)),
        (503, Some(FailureClass::Transient)),
    ] {
        // Respond with a JSON body, because some destination types parse their provider's response.
        let receiver =
            MockReceiver::start(move |_| ScriptedResponse::Complete(response_bytes(status, "", b"{}"))).await;
        let reply = send_sample_event(&*open_client(adapter, &receiver, test_network())).await;
        assert_eq!(classify(&reply), class, "{status}");
    }
    assert_eq!(classify(&SendResult::for_panic()), Some(FailureClass::Transient));
    assert_eq!(
        classify(&SendResult::for_invalid_config(&[])),
        Some(FailureClass::Transient)
    );
}

async fn check_single_request(adapter: &dyn Adapter) {
    if !uses_http(adapter) {
        return;
    }
    for status in [200, 301, 401, 408, 429, 500, 503] {
        let receiver =
            MockReceiver::start_with_status(status, "retry-after: 0\r\nlocation: /again\r\n").await;
        send_sample_event(&*open_client(adapter, &receiver, test_network())).await;
        // The ClickHouse adapter sends one extra request, to read the table's column types before it inserts.
        let lookups = usize::from(adapter.spec().kind == "clickhouse" && status == 200);
        assert_eq!(receiver.requests().len(), 1 + lookups, "{status}");
    }
}

async fn check_address_guard(adapter: &dyn Adapter) {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let closed = test_network_with(|config| config.allowed_networks = NetConfig::default().allowed_networks);
    let reply = send_sample_event(&*open_client(adapter, &receiver, closed)).await;
    assert_eq!(reply.fault, Some(SendFault::AddressRefused));
    assert!(reply.observed.detail.contains("127.0.0.1"));
    assert_eq!(receiver.requests().len(), 0);
}

/// Returns whether the destination type uses HTTP, and so can send to the test receiver. The other destination types
/// are tested against their own servers.
pub(crate) fn uses_http(adapter: &dyn Adapter) -> bool {
    !["kafka", "rabbitmq", "nats", "postgres", "mysql", "mongodb"].contains(&adapter.spec().kind)
}

/// Returns a `DestinationClient` (a configured destination that is ready to send) that uses `adapter` to send to the
/// test receiver.
pub(crate) fn open_client(
    adapter: &dyn Adapter,
    receiver: &MockReceiver,
    net: pushrail_adapters::net::OutboundNetwork,
) -> std::sync::Arc<dyn pushrail_adapters::adapter::DestinationClient> {
    let address = receiver.address;
    let kind = adapter.spec().kind;
    let settings = match kind {
        "webhook" => return open_webhook(&receiver.url(), &net),
        "cloudevents" => json!({ "url": receiver.url() }),
        "bigquery" => json!({ "endpoint": receiver.url(), "dataset": "d", "table": "t" }),
        "snowflake" => json!({ "endpoint": receiver.url(), "account": "a", "database": "d", "table": "t" }),
        "clickhouse" => json!({ "url": receiver.url(), "table": "events" }),
        "kafka" => json!({ "brokers": address.to_string(), "topic": "events", "tls": false }),
        "sqs" => json!({ "url": receiver.url() }),
        "rabbitmq" => json!({ "url": format!("amqp://{address}") }),
        "nats" => json!({ "url": format!("nats://{address}") }),
        "s3" => json!({ "endpoint": receiver.url(), "bucket": "events" }),
        "gcs" => json!({ "endpoint": receiver.url(), "bucket": "events" }),
        "azure_blob" => json!({ "container": "events" }),
        "postgres" => json!({ "url": format!("postgres://{address}/shop"), "table": "events" }),
        "mysql" => json!({ "url": format!("mysql://{address}/shop"), "table": "events" }),
        "mongodb" => json!({ "url": format!("mongodb://{address}/shop"), "collection": "events" }),
        "segment" | "amplitude" => json!({ "endpoint": receiver.url() }),
        "mixpanel" => json!({ "endpoint": receiver.url(), "project_id": "1" }),
        kind => panic!("say here how {kind} is pointed at a receiver"),
    };
    let credential = match kind {
        "azure_blob" => {
            let url = receiver.url();
            let text = format!("BlobEndpoint={url};AccountName=a;AccountKey=c2VjcmV0");
            json!({ "connection_string": text, "client_secret": "kq2Vr8sWbN" }).to_string()
        }
        _ => json_for_fields(adapter.spec().credential, ""),
    };
    registry::open_destination_client(&destination(kind, &settings.to_string(), &credential), &net).unwrap()
}

fn all_fields(adapter: &dyn Adapter) -> impl Iterator<Item = &'static FieldSpec> {
    let spec = adapter.spec();
    spec.settings.iter().chain(spec.credential)
}

fn example_destination(adapter: &dyn Adapter) -> pushrail_model::destination::DestinationSpec {
    let spec = adapter.spec();
    destination(
        spec.kind,
        &json_for_fields(spec.settings, ""),
        &json_for_fields(spec.credential, ""),
    )
}

/// Returns a JSON object with a member for each of `fields`. Each member is set to `value`. If `value` is empty, each
/// member is set to its field's example instead.
pub(crate) fn json_for_fields(fields: &[FieldSpec], value: &str) -> String {
    // The examples have no client certificate, because the test receivers do not use TLS. They have no secret
    // URL, because it would replace the receiver's URL.
    let omitted = ["client_certificate", "client_key", "secret_url", "full_url"];
    let pairs: Vec<String> = fields
        .iter()
        .filter(|field| !value.is_empty() || !omitted.contains(&field.name))
        .map(|field| match value {
            "" if field.example.starts_with("{\"") => format!(r#""{}":{}"#, field.name, field.example),
            "" => format!(
                r#""{}":{}"#,
                field.name,
                serde_json::Value::from(expand_example(field.example))
            ),
            _ => format!(r#""{}":{value}"#, field.name),
        })
        .collect();
    format!("{{{}}}", pairs.join(","))
}

/// Returns the complete test file if `example` is only the first line of a private key, a certificate or NATS
/// credentials. Other examples are returned unchanged.
fn expand_example(example: &'static str) -> &'static str {
    match example {
        "-----BEGIN PRIVATE KEY-----" => include_str!("../keys/rsa.pem"),
        "-----BEGIN CERTIFICATE-----" => include_str!("../keys/certificate.pem"),
        "-----BEGIN NATS USER JWT-----" => include_str!("../keys/nats.creds"),
        other => other,
    }
}
