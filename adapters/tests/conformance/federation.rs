//! Tests where the tokens of `gcs`, `bigquery` and `azure_blob` go, and how failed token requests are classified. A
//! mock proxy on a loopback address stands in for every host, including Google's and Microsoft's.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use futures::future::join_all;
use pushrail_adapters::adapter::{DestinationClient, SendFault, SendResult};
use pushrail_adapters::identity::TenantTokenIssuer;
use pushrail_adapters::net::proxy::EgressProxy;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_adapters::{registry, rules};
use pushrail_model::outcome::FailureClass::{Permanent, Transient};
use pushrail_model::outcome::Outcome;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::support::{
    MockReceiver, RecordedRequest, ScriptedResponse, destination, listen, read_request, response_bytes,
    sample_event, send_sample_event, test_network, test_network_with,
};

const PROVIDER: &str = "projects/42/locations/global/workloadIdentityPools/pool/providers/oidc";
const EMAIL: &str = "writer@acme.iam.gserviceaccount.com";
const GUID: &str = "00001111-aaaa-2222-bbbb-3333cccc4444";

/// An issuer whose tokens contain their audience.
struct AudienceEchoIssuer;

impl TenantTokenIssuer for AudienceEchoIssuer {
    fn issue_token(&self, audience: &str) -> Result<String, String> {
        Ok(format!("assertion-for-{audience}"))
    }
}

#[tokio::test]
async fn cloud_audience_goes_only_to_cloud_hosts() {
    let google = format!("https://iam.googleapis.com/{PROVIDER}");
    let google = Some(("sts.googleapis.com", google.as_str()));
    let azure = Some(("login.microsoftonline.com", "api://AzureADTokenExchange"));
    let government = Some(("login.microsoftonline.us", "api://AzureADTokenExchangeUSGov"));
    let china = Some(("login.chinacloudapi.cn", "api://AzureADTokenExchangeChina"));
    for (kind, host, is_default, cloud) in [
        ("gcs", "storage.googleapis.com", true, google),
        ("gcs", "storage-acme.p.googleapis.com", false, google),
        ("gcs", "storage.us-east1.rep.googleapis.com", false, google),
        ("gcs", "storage.googleapis.com.example", false, None),
        ("bigquery", "bigquery.googleapis.com", true, google),
        ("bigquery", "bigquery-googleapis.com", false, None),
        ("azure_blob", "acme.blob.core.windows.net", true, azure),
        ("azure_blob", "acme.z7.blob.storage.azure.net", false, azure),
        (
            "azure_blob",
            "acme.blob.core.usgovcloudapi.net",
            false,
            government,
        ),
        ("azure_blob", "acme.blob.core.chinacloudapi.cn", false, china),
        ("azure_blob", "acme.blob.core.windows.net.example", false, None),
    ] {
        let origin = format!("https://{host}");
        let (token_host, audience) = cloud.unwrap_or((host, origin.as_str()));
        let (net, seen) = network_with_mock_proxy(&[host, token_host]).await;
        let endpoint = if is_default { "" } else { origin.as_str() };

        let reply = send_sample_event(&*open_client(kind, &json!({ "endpoint": endpoint }), &net)).await;

        let seen = seen.lock().unwrap().clone();
        assert_eq!((reply.observed.status, seen.len()), (Some(200), 2), "{reply:?}");
        assert_eq!(seen[0].header("host"), Some(token_host));
        assert_eq!(extract_assertion(&seen[0]), format!("assertion-for-{audience}"));
        assert_eq!(seen[1].header("host"), Some(host));
        assert_eq!(seen[1].header("authorization"), Some("Bearer access-1"));
    }
}

#[tokio::test]
async fn impersonates_google_service_account() {
    let hosts = ["sts", "iamcredentials", "storage"].map(|name| format!("{name}.googleapis.com"));
    let hosts = hosts.each_ref().map(String::as_str);
    let (net, seen) = network_with_mock_proxy(&hosts).await;

    send_sample_event(&*open_client("gcs", &json!({ "service_account": EMAIL }), &net)).await;

    let seen = seen.lock().unwrap().clone();
    let called: Vec<_> = seen
        .iter()
        .map(|request| request.header("host").unwrap())
        .collect();
    let tokens: Vec<_> = seen
        .iter()
        .map(|request| request.header("authorization"))
        .collect();
    assert_eq!(called, hosts);
    assert_eq!(tokens, [None, Some("Bearer access-1"), Some("Bearer access-2")]);
}

#[tokio::test]
async fn requests_share_token_until_expiry() {
    let hour = json!({ "access_token": "access", "expires_in": 3600 });
    let expired = json!({ "access_token": "access", "expires_in": 0 });
    let past = json!({ "accessToken": "access", "expireTime": "2020-01-01T00:00:00Z" });
    for (kind, body, exchanges) in [
        ("gcs", &hour, 1),
        ("azure_blob", &hour, 1),
        ("azure_blob", &expired, 5),
        ("gcs", &past, 5),
    ] {
        let body = body.to_string();
        let receiver = MockReceiver::start(move |_| {
            ScriptedResponse::Complete(response_bytes(200, "", body.as_bytes()))
        })
        .await;
        let link = open_client(kind, &json!({ "endpoint": receiver.url() }), &test_network());

        join_all((0..5).map(|_| send_sample_event(&*link))).await;

        let seen = receiver.requests();
        assert_eq!(
            seen.iter().filter(|request| is_token_request(request)).count(),
            exchanges,
            "{kind}"
        );
    }
}

#[tokio::test]
async fn token_failure_is_classified_with_advice() {
    let unreachable = "Error connecting to the given credential's issuer.";
    for (kind, status, error, description, class, advice) in [
        (
            "gcs",
            400,
            "invalid_target",
            "No such pool.",
            Permanent,
            "`workload_identity_provider`",
        ),
        (
            "gcs",
            400,
            "unauthorized_client",
            "Rejected.",
            Permanent,
            "attribute condition",
        ),
        (
            "gcs",
            400,
            "invalid_grant",
            "Wrong issuer.",
            Permanent,
            "the default audience",
        ),
        ("gcs", 400, "invalid_grant", unreachable, Transient, "reachable"),
        (
            "bigquery",
            429,
            "quota_exceeded",
            "Slow down.",
            Transient,
            "Slow down.",
        ),
        ("bigquery", 200, "", "", Transient, "200"),
        (
            "azure_blob",
            400,
            "invalid_request",
            "AADSTS70021: None.",
            Transient,
            "a few minutes",
        ),
        (
            "azure_blob",
            401,
            "invalid_client",
            "AADSTS700213: None.",
            Transient,
            "subject",
        ),
        (
            "azure_blob",
            401,
            "invalid_client",
            "AADSTS7000222: Old.",
            Permanent,
            "expired",
        ),
        (
            "azure_blob",
            401,
            "invalid_client",
            "AADSTS700024: Late.",
            Transient,
            "clocks",
        ),
        ("azure_blob", 503, "temporarily_unavailable", "", Transient, "503"),
        ("azure_blob", 307, "", "", Permanent, "307"),
    ] {
        let body = json!({ "error": error, "error_description": description }).to_string();
        let response = response_bytes(status, "location: /elsewhere\r\n", body.as_bytes());
        let receiver = MockReceiver::start(move |_| ScriptedResponse::Complete(response.clone())).await;

        let reply = send_sample_event(&*open_client(
            kind,
            &json!({ "endpoint": receiver.url() }),
            &test_network(),
        ))
        .await;

        assert!(
            matches!(classify_result(kind, &reply), Outcome::Failed(failure) if failure.class == class),
            "{reply:?}"
        );
        assert!(reply.observed.detail.contains(advice), "{reply:?}");
        assert_eq!(receiver.requests().len(), 1);
    }
}

#[tokio::test]
async fn federation_error_is_retried_for_five_minutes() {
    let error = Arc::new(Mutex::new(""));
    let current = Arc::clone(&error);
    let receiver = MockReceiver::start(move |_| {
        let (status, body) = match *current.lock().unwrap() {
            "" => (200, json!({ "access_token": "access", "expires_in": 0 })),
            code => (
                401,
                json!({ "error": "invalid_client", "error_description": code }),
            ),
        };
        ScriptedResponse::Complete(response_bytes(status, "", body.to_string().as_bytes()))
    })
    .await;
    let link = open_client(
        "azure_blob",
        &json!({ "endpoint": receiver.url() }),
        &test_network(),
    );

    for (minute, code, expected) in [
        (0, "AADSTS70025:", Some(Transient)),
        (4, "AADSTS700211:", Some(Transient)),
        (6, "AADSTS700213:", Some(Permanent)),
        (7, "", None),
        (60, "AADSTS700212:", Some(Transient)),
        (60, "AADSTS700016:", Some(Permanent)),
    ] {
        *error.lock().unwrap() = code;
        let mut event = sample_event(b"{}");
        event.now.0 += minute * 60_000_000;

        let class = match classify_result("azure_blob", &link.send(&[event]).await) {
            Outcome::Delivered => None,
            Outcome::Failed(failure) => Some(failure.class),
        };

        assert_eq!(class, expected, "{code}");
    }
}

#[tokio::test]
async fn sends_nothing_without_issuer() {
    for kind in ["gcs", "bigquery", "azure_blob"] {
        let receiver = MockReceiver::start_with_status(200, "").await;
        let settings = keyless_settings(kind, &json!({ "endpoint": receiver.url() }));
        let link =
            registry::open_destination_client(&destination(kind, &settings, "{}"), &test_network()).unwrap();

        let reply = send_sample_event(&*link).await;

        assert_eq!(reply.fault, Some(SendFault::NoToken));
        assert!(receiver.requests().is_empty());
    }
}

#[test]
fn rejects_unsafe_or_incomplete_settings() {
    let by_id = PROVIDER.replace("42", "acme-prod");
    for (kind, name, value) in [
        ("gcs", "endpoint", "http://storage.googleapis.com"),
        ("gcs", "endpoint", "https://storage.googleapis.com:8443"),
        ("gcs", "endpoint", "https://storage.googleapis.com/other"),
        ("gcs", "endpoint", "https://bucket.storage.googleapis.com"),
        (
            "bigquery",
            "endpoint",
            "https://us-central1-aiplatform.googleapis.com",
        ),
        ("gcs", "workload_identity_provider", by_id.as_str()),
        ("gcs", "service_account", "a/../b@c.iam.gserviceaccount.com"),
        ("gcs", "service_account", "ann@example.com"),
        ("bigquery", "project", ""),
        ("azure_blob", "endpoint", "http://acme.blob.core.windows.net"),
        (
            "azure_blob",
            "endpoint",
            "https://acme.blob.core.windows.net/events",
        ),
        ("azure_blob", "account", "example.com/"),
        ("azure_blob", "account", ""),
        ("azure_blob", "tenant_id", "../common"),
        ("azure_blob", "tenant_id", ""),
        ("azure_blob", "client_id", ""),
    ] {
        let spec = destination(kind, &keyless_settings(kind, &json!({ name: value })), "{}");

        let invalid = registry::open_destination_client(&spec, &test_network())
            .err()
            .unwrap();

        assert_eq!(invalid[0].field, format!("settings.{name}"), "{value}");
    }
}

#[test]
fn requires_credential_without_federation() {
    for (kind, settings, field) in [
        ("gcs", r#"{"bucket":"events"}"#, "credential.private_key"),
        (
            "azure_blob",
            r#"{"container":"events"}"#,
            "credential.connection_string",
        ),
    ] {
        let invalid = registry::open_destination_client(&destination(kind, settings, "{}"), &test_network())
            .err()
            .unwrap();

        assert!(
            invalid.iter().any(|request| request.field == field),
            "{invalid:?}"
        );
    }
}

#[test]
fn federation_needs_format_3_and_issuer() {
    for (kind, credential, needs_issuer) in [
        ("gcs", "{}", true),
        ("bigquery", "{}", true),
        ("azure_blob", "{}", true),
        ("azure_blob", r#"{"client_secret":"hunter2"}"#, false),
    ] {
        let spec = destination(kind, &keyless_settings(kind, &json!({})), credential);

        assert!(registry::field_requiring_format_3(&spec).is_some(), "{kind}");
        assert_eq!(
            registry::field_requiring_issuer(&spec).is_some(),
            needs_issuer,
            "{kind}"
        );
    }
}

/// Returns the settings of a keyless destination, with these changes.
fn keyless_settings(kind: &str, changes: &Value) -> String {
    let mut settings = match kind {
        "gcs" => json!({ "bucket": "events", "workload_identity_provider": PROVIDER }),
        "bigquery" => {
            json!({ "project": "p", "dataset": "d", "table": "t", "workload_identity_provider": PROVIDER })
        }
        _ => json!({ "container": "events", "account": "acme", "tenant_id": GUID, "client_id": GUID }),
    };
    settings
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    settings.to_string()
}

fn open_client(kind: &str, changes: &Value, net: &OutboundNetwork) -> Arc<dyn DestinationClient> {
    let spec = destination(kind, &keyless_settings(kind, changes), "{}");
    registry::open_destination_client(&spec, &net.with_token_issuer(Arc::new(AudienceEchoIssuer))).unwrap()
}

fn classify_result(kind: &str, reply: &SendResult) -> Outcome {
    rules::classify_send_result(registry::find_adapter(kind).unwrap().spec(), reply)
}

fn is_token_request(seen: &RecordedRequest) -> bool {
    seen.line.contains("/token ")
}

/// Returns the issuer's token in a token request.
fn extract_assertion(seen: &RecordedRequest) -> String {
    let mut form = url::form_urlencoded::parse(&seen.body);
    let found = form.find(|(name, _)| name == "subject_token" || name == "client_assertion");
    found.unwrap().1.into_owned()
}

/// Returns an `OutboundNetwork` that resolves only these hosts, and sends their requests to a mock. Also returns those
/// requests.
async fn network_with_mock_proxy(hosts: &[&str]) -> (OutboundNetwork, Arc<Mutex<Vec<RecordedRequest>>>) {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let pair = rcgen::generate_simple_self_signed(hosts.clone()).unwrap();
    let key = PrivateKeyDer::try_from(pair.signing_key.serialize_der()).unwrap();
    let config =
        rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![pair.cert.der().clone()], key)
            .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = listen().await;
    let net = test_network_with(|config| {
        let known = hosts
            .into_iter()
            .map(|host| (host, vec![Ipv4Addr::LOCALHOST.into()]));
        config.names = DnsSource::Static(known.collect());
        config.extra_roots = vec![pair.cert.der().to_vec()];
        config.proxy = EgressProxy::parse(&format!("http://{}", listener.local_addr().unwrap()));
    });
    let seen = Arc::default();
    let log = Arc::clone(&seen);
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let acceptor = acceptor.clone();
            let log = Arc::clone(&log);
            // Errors are ignored, because the client closes its connections.
            tokio::spawn(async move { drop(serve_token_tunnel(stream, acceptor, log).await) });
        }
    });
    (net, seen)
}

/// Opens a tunnel, and responds to each request in it with a new access token.
async fn serve_token_tunnel(
    mut stream: TcpStream,
    acceptor: TlsAcceptor,
    seen: Arc<Mutex<Vec<RecordedRequest>>>,
) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    stream
        .write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")
        .await?;
    let mut stream = acceptor.accept(stream).await?;
    let mut buffer = Vec::new();
    while let Some(request) = read_request(&mut stream, &mut buffer, 0).await? {
        let number = {
            let mut seen = seen.lock().unwrap();
            seen.push(request);
            seen.len()
        };
        let body = json!({ "access_token": format!("access-{number}"), "expires_in": 3600 }).to_string();
        stream
            .write_all(&response_bytes(200, "", body.as_bytes()))
            .await?;
    }
    Ok(())
}
