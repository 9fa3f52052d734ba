//! Tests that a secret in a server's response is masked, in every encoding and in every part of the reply.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pushrail_adapters::adapter::SendResult;
use pushrail_adapters::registry;
use pushrail_adapters::settings::value_type::ValueType;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use crate::kinds::{open_client, uses_http};
use crate::support::{
    MockReceiver, ScriptedResponse, destination, listen, response_bytes, send_sample_event, test_network,
};

/// Returns every part of a reply that is recorded or shown.
fn visible_text(reply: &SendResult) -> String {
    format!(
        "{:?} {:?} {:?} {:?}",
        reply.observed,
        reply.fault,
        reply.events,
        reply.protocol_and_headers()
    )
}

/// Starts a server that rejects each request. The response has the result of `text` in its body and in its error codes.
async fn start_echoing_receiver(
    text: impl Fn(&crate::support::RecordedRequest) -> String + Send + Sync + 'static,
) -> MockReceiver {
    MockReceiver::start(move |seen| {
        let text = text(seen);
        let headers = format!("x-ms-error-code: {text}\r\nx-clickhouse-exception-code: {text}\r\n");
        let body = format!(r#"{{"error":"{text}","code":"{text}"}}"#);
        ScriptedResponse::Complete(response_bytes(400, &headers, body.as_bytes()))
    })
    .await
}

async fn send_and_render_result(
    kind: &str,
    settings: serde_json::Value,
    credential: serde_json::Value,
) -> String {
    let spec = destination(kind, &settings.to_string(), &credential.to_string());
    visible_text(
        &send_sample_event(&*registry::open_destination_client(&spec, &test_network()).unwrap()).await,
    )
}

#[tokio::test]
async fn secret_url_is_sent_whole_and_redacted_in_parts() {
    for kind in ["webhook", "cloudevents"] {
        let receiver = start_echoing_receiver(|seen| format!("{} Zk3vT9 q8/Lw2Xr", seen.line.trim())).await;
        let origin = format!("http://{}", receiver.address);
        let target = "/in/Zk3vT9?v=1&sig=q8%2FLw2Xr";
        let settings = json!({ "url": format!("{origin}/***"), "secret_url": true });
        let credential = json!({ "secret": "plain:unused", "full_url": format!("{origin}{target}") });

        let reply = send_and_render_result(kind, settings, credential).await;

        assert!(receiver.requests()[0].line.contains(target));
        assert!(!reply.contains("Zk3vT9") && !reply.contains("Lw2Xr"), "{reply}");
    }
}

#[tokio::test]
async fn http_adapters_redact_echoed_secrets() {
    for adapter in registry::all_adapters()
        .iter()
        .filter(|adapter| uses_http(**adapter))
    {
        let secrets = adapter.spec().credential.iter().filter(|field| {
            let is_pem = field.example.starts_with("-----");
            let is_sent = !is_pem && !["secret", "connection_string", "full_url"].contains(&field.name);
            matches!(field.form, ValueType::Secret(_)) && is_sent && adapter.spec().kind != "webhook"
        });
        for secret in secrets.map(|field| field.example) {
            let receiver = start_echoing_receiver(move |_| secret.to_owned()).await;

            let reply =
                visible_text(&send_sample_event(&*open_client(*adapter, &receiver, test_network())).await);

            assert!(!reply.contains(secret), "{}: {reply}", adapter.spec().kind);
        }
    }
}

#[cfg(feature = "storage")]
#[tokio::test]
async fn masks_query_signature_in_every_encoding() {
    let encodings: [fn(&str) -> String; 6] = [
        str::to_owned,
        |line| line.replace("%2B", "+").replace("%3D", "="),
        |line| line.replace("%2B", " ").replace("%3D", "="),
        |line| line.replace("%2B", "%2b"),
        |line| line.replace('%', "%25"),
        |line| line.replace('&', "&amp;").replace("%2B", "&#43;"),
    ];
    for encode in encodings {
        let receiver = start_echoing_receiver(move |seen| encode(seen.line.split_once('?').unwrap().1)).await;
        let text = format!(
            "BlobEndpoint={};SharedAccessSignature=sv=1&sig=first%2Bsecond%3D",
            receiver.url()
        );

        let reply = send_and_render_result(
            "azure_blob",
            json!({ "container": "events" }),
            json!({ "connection_string": text }),
        )
        .await;

        assert!(
            reply.contains("***") && !reply.contains("first") && !reply.contains("second"),
            "{reply}"
        );
    }
}

#[tokio::test]
async fn redacts_client_secret_in_token_errors() {
    let provider = start_echoing_receiver(|seen| {
        let proof = seen.header("authorization").unwrap_or_default();
        let pair = STANDARD.decode(proof.trim_start_matches("Basic ")).unwrap();
        format!("{proof} {}", String::from_utf8(pair).unwrap())
    })
    .await;

    let reply = send_and_render_result(
        "cloudevents",
        json!({ "url": provider.url(), "token_url": provider.url() }),
        json!({ "client_id": "id", "client_secret": "first/second third" }),
    )
    .await;

    let proof = provider.requests()[0].header("authorization").unwrap().to_owned();
    assert!(
        reply.contains("***") && !reply.contains("second") && !reply.contains(&proof),
        "{reply}"
    );
}

#[cfg(feature = "queues")]
#[tokio::test]
async fn redacts_password_echoed_by_nats_server() {
    let listener = listen().await;
    let url = format!("nats://{}", listener.local_addr().unwrap());
    let server = async {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        stream
            .write_all(b"INFO {\"headers\":true,\"max_payload\":1048576}\r\n")
            .await
            .unwrap();
        let mut connect = String::new();
        stream.read_line(&mut connect).await.unwrap();
        let plain = STANDARD.encode("\0ann\0first second");
        let error = format!("-ERR '{plain} {}'\r\n", connect.trim());
        stream.write_all(error.as_bytes()).await.unwrap();
        (stream, plain)
    };

    let credential = json!({ "user": "ann", "password": "first second" });
    let (reply, (_stream, plain)) = tokio::join!(
        send_and_render_result("nats", json!({ "url": url }), credential),
        server
    );

    assert!(
        reply.contains("***") && !reply.contains("second") && !reply.contains(&plain),
        "{reply}"
    );
}
