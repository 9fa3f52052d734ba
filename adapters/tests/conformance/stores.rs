//! Tests uploads to object stores: the requests that follow a rejected upload, and the framing of a payload.

use std::net::Ipv4Addr;
use std::time::Duration;

use pushrail_adapters::adapter::SendFault;
use pushrail_adapters::net::DnsSource;
use pushrail_adapters::registry;
use serde_json::json;

use crate::kinds::json_for_fields;
use crate::support::{
    MockReceiver, ScriptedResponse, destination, response_bytes, sample_event, send_sample_event,
    test_network, test_network_with,
};

fn example_credential(kind: &str) -> String {
    json_for_fields(registry::find_adapter(kind).unwrap().spec().credential, "")
}

fn error_response(status: u16, code: &str) -> ScriptedResponse {
    ScriptedResponse::Complete(response_bytes(
        status,
        "",
        format!("<Error><Code>{code}</Code></Error>").as_bytes(),
    ))
}

#[tokio::test]
async fn remembers_virtual_host_requirement() {
    let receiver = MockReceiver::start(|seen| {
        if seen.header("host").unwrap().starts_with("events.") {
            if seen.header("if-none-match").is_some() {
                error_response(400, "NotImplemented")
            } else {
                ScriptedResponse::Complete(response_bytes(200, "", b""))
            }
        } else {
            error_response(403, "SecondLevelDomainForbidden")
        }
    })
    .await;
    let hosts = ["store.example", "events.store.example"];
    let known = hosts.map(|host| (host.to_owned(), vec![Ipv4Addr::LOCALHOST.into()]));
    let net = test_network_with(|config| config.names = DnsSource::Static(known.into()));
    let endpoint = format!("http://store.example:{}", receiver.address.port());
    let settings = json!({ "endpoint": endpoint, "bucket": "events", "key": "a={digest}" });
    let link = registry::open_destination_client(
        &destination("s3", &settings.to_string(), &example_credential("s3")),
        &net,
    )
    .unwrap();

    let replies = [send_sample_event(&*link).await, send_sample_event(&*link).await];

    assert_eq!(replies.map(|reply| reply.observed.status), [Some(200); 2]);
    let seen = receiver.requests();
    assert_eq!(seen.len(), 4);
    assert!(
        seen[1..].iter().all(|seen| seen.line.starts_with("PUT /a%3D")),
        "{seen:?}"
    );
}

#[tokio::test]
async fn timed_out_overwrite_is_not_delivered() {
    let receiver = MockReceiver::start(|seen| match seen.header("if-none-match") {
        Some(_) => error_response(412, "PreconditionFailed"),
        None => ScriptedResponse::Silent,
    })
    .await;
    let net = test_network_with(|config| config.total_timeout = Duration::from_millis(500));
    let settings = json!({ "endpoint": receiver.url(), "bucket": "events", "objects": "event" });
    let link = registry::open_destination_client(
        &destination("s3", &settings.to_string(), &example_credential("s3")),
        &net,
    )
    .unwrap();

    let reply = send_sample_event(&*link).await;

    assert_eq!(reply.fault, Some(SendFault::Timeout));
}

#[test]
fn payload_cannot_contain_gcs_boundary() {
    let settings = r#"{"bucket":"events","objects":"event"}"#;
    let link = registry::open_destination_client(
        &destination("gcs", settings, &example_credential("gcs")),
        &test_network(),
    )
    .unwrap();
    let boundary = |payload: &str| {
        let mut event = sample_event(b"");
        event.body = payload.to_owned().into();
        let body = link.preview_request(&[event]).unwrap().body;
        str::from_utf8(&body).unwrap().lines().next().unwrap().to_owned()
    };

    let payload = format!("a\r\n{}--\r\nb", boundary("a"));

    assert!(!payload.contains(&boundary(&payload)));
}

/// Uploads to an `s3` destination whose receiver responds with `status` and `body`. Returns the `SendFault` that the
/// adapter reports, if any.
async fn upload_fault_for_response(status: u16, body: &'static str) -> Option<SendFault> {
    let receiver =
        MockReceiver::start(move |_| ScriptedResponse::Complete(response_bytes(status, "", body.as_bytes())))
            .await;
    let settings = json!({ "endpoint": receiver.url(), "bucket": "events" });
    let link = registry::open_destination_client(
        &destination("s3", &settings.to_string(), &example_credential("s3")),
        &test_network(),
    )
    .unwrap();
    send_sample_event(&*link).await.fault
}

#[tokio::test]
async fn echoed_object_name_does_not_affect_outcome() {
    let denied =
        "<Error><Code>AccessDenied</Code><Message>No.</Message><Key>storage.objects.delete/a</Key></Error>";
    let policy =
        "<Error><Code>PreconditionFailed</Code><Message>No.</Message><Key>if-none-match/a</Key></Error>";

    for (status, body, code) in [(403, denied, "AccessDenied"), (412, policy, "PreconditionFailed")] {
        assert_eq!(
            upload_fault_for_response(status, body).await,
            Some(SendFault::Code(code.to_owned()))
        );
    }
}

#[tokio::test]
async fn html_response_does_not_confirm_upload() {
    assert_eq!(
        upload_fault_for_response(200, "\n<HTML>Maintenance</HTML>").await,
        Some(SendFault::Broken)
    );
}
