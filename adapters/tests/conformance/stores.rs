//! Tests uploads to object stores: the requests that follow a rejected upload, and the framing of a payload.

use std::net::Ipv4Addr;
use std::time::Duration;

use pushrail_adapters::adapter::Fault;
use pushrail_adapters::net::Names;
use pushrail_adapters::registry;
use serde_json::json;

use crate::kinds::object;
use crate::support::{Answer, Receiver, destination, dispatch, net, net_with, response, send};

fn credential(kind: &str) -> String {
    object(registry::adapter(kind).unwrap().spec().credential, "")
}

fn error(status: u16, code: &str) -> Answer {
    Answer::Whole(response(
        status,
        "",
        format!("<Error><Code>{code}</Code></Error>").as_bytes(),
    ))
}

#[tokio::test]
async fn a_store_that_needs_the_bucket_in_the_host_name_gets_it_from_then_on() {
    let receiver = Receiver::start(|seen| match seen.header("host").unwrap().starts_with("events.") {
        false => error(403, "SecondLevelDomainForbidden"),
        true if seen.header("if-none-match").is_some() => error(400, "NotImplemented"),
        true => Answer::Whole(response(200, "", b"")),
    })
    .await;
    let hosts = ["store.example", "events.store.example"];
    let known = hosts.map(|host| (host.to_owned(), vec![Ipv4Addr::LOCALHOST.into()]));
    let net = net_with(|config| config.names = Names::Only(known.into()));
    let endpoint = format!("http://store.example:{}", receiver.address.port());
    let settings = json!({ "endpoint": endpoint, "bucket": "events", "key": "a={digest}" });
    let link = registry::open(&destination("s3", &settings.to_string(), &credential("s3")), &net).unwrap();

    let replies = [send(&*link).await, send(&*link).await];

    assert_eq!(replies.map(|reply| reply.observed.status), [Some(200); 2]);
    let seen = receiver.seen();
    assert_eq!(seen.len(), 4);
    assert!(
        seen[1..].iter().all(|seen| seen.line.starts_with("PUT /a%3D")),
        "{seen:?}"
    );
}

#[tokio::test]
async fn an_overwrite_that_times_out_is_not_delivered() {
    let receiver = Receiver::start(|seen| match seen.header("if-none-match") {
        Some(_) => error(412, "PreconditionFailed"),
        None => Answer::Silent,
    })
    .await;
    let net = net_with(|config| config.total_timeout = Duration::from_millis(500));
    let settings = json!({ "endpoint": receiver.url(), "bucket": "events", "objects": "event" });
    let link = registry::open(&destination("s3", &settings.to_string(), &credential("s3")), &net).unwrap();

    let reply = send(&*link).await;

    assert_eq!(reply.fault, Some(Fault::Timeout));
}

#[test]
fn a_payload_cannot_contain_the_boundary_of_its_gcs_upload() {
    let settings = r#"{"bucket":"events","objects":"event"}"#;
    let link = registry::open(&destination("gcs", settings, &credential("gcs")), &net()).unwrap();
    let boundary = |payload: &str| {
        let mut event = dispatch(b"");
        event.body = payload.to_owned().into();
        let body = link.show(&[event]).unwrap().body;
        str::from_utf8(&body).unwrap().lines().next().unwrap().to_owned()
    };

    let payload = format!("a\r\n{}--\r\nb", boundary("a"));

    assert!(!payload.contains(&boundary(&payload)));
}

/// Uploads to an `s3` destination whose receiver responds with `status` and `body`. Returns the `Fault` that the
/// adapter reports, if any.
async fn fault_after(status: u16, body: &'static str) -> Option<Fault> {
    let receiver = Receiver::start(move |_| Answer::Whole(response(status, "", body.as_bytes()))).await;
    let settings = json!({ "endpoint": receiver.url(), "bucket": "events" });
    let link = registry::open(
        &destination("s3", &settings.to_string(), &credential("s3")),
        &net(),
    )
    .unwrap();
    send(&*link).await.fault
}

#[tokio::test]
async fn a_name_that_an_error_repeats_is_no_evidence() {
    let denied =
        "<Error><Code>AccessDenied</Code><Message>No.</Message><Key>storage.objects.delete/a</Key></Error>";
    let policy =
        "<Error><Code>PreconditionFailed</Code><Message>No.</Message><Key>if-none-match/a</Key></Error>";

    for (status, body, code) in [(403, denied, "AccessDenied"), (412, policy, "PreconditionFailed")] {
        assert_eq!(
            fault_after(status, body).await,
            Some(Fault::Code(code.to_owned()))
        );
    }
}

#[tokio::test]
async fn a_web_page_is_no_confirmation() {
    assert_eq!(
        fault_after(200, "\n<HTML>Maintenance</HTML>").await,
        Some(Fault::Broken)
    );
}
