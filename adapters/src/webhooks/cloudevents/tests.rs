//! Tests the three content modes and the mapping of attributes.

use pushrail_model::event::EventDetails;

use super::*;
use crate::http::endpoint;
use crate::samples::{assert_golden_requests, sample_event};

fn test_client(mode: ContentMode) -> CloudEventsClient {
    CloudEventsClient {
        url: endpoint::parse_http_url("https://broker.example.com/acme").unwrap(),
        mode,
        source: "/pushrail/{tenant}".to_owned(),
        event_type: "com.example.{type}".to_owned(),
        headers: HeaderMap::new(),
        signatures: WebhookSigner::from_secrets(vec![
            SigningSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap(),
        ]),
        client: None,
        forwarding: TraceForwarding::default(),
        batch: BATCH,
    }
}

#[test]
fn each_content_mode_matches_golden_file() {
    let batch = [
        sample_event("evt_1", br#"{"number": 12345678901234567890.10}"#),
        sample_event("evt_2", "no json, ä".as_bytes()),
        sample_event("evt_3", b"\xff\x00"),
    ];

    let requests = [
        test_client(ContentMode::Structured).build_request(&batch[..1]),
        test_client(ContentMode::Binary).build_request(&batch[..1]),
        test_client(ContentMode::Batch).build_request(&batch),
    ];

    assert_golden_requests("cloudevents", &requests.map(Result::unwrap));
}

#[test]
fn attribute_names_conform_to_spec() {
    let attributes = [
        ("user_id", "ann"),
        ("userid", "bob"),
        ("Trace-Id", "7"),
        ("subject", ""),
        ("data", "x"),
        ("dataschema", "https://example.com/order"),
        ("a_name_of_more_than_20_letters", "x"),
    ];
    let details = EventDetails {
        attributes: attributes
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        ..EventDetails::default()
    };
    let event = OutgoingEvent {
        details: &details,
        ..sample_event("evt_1", b"{}")
    };

    let context = test_client(ContentMode::Structured)
        .context_attributes(&event)
        .unwrap();

    let names: Vec<&str> = context.keys().map(String::as_str).collect();
    let expected = [
        "dataschema",
        "id",
        "source",
        "specversion",
        "time",
        "traceid",
        "type",
        "userid",
    ];
    assert_eq!(names, expected);
    assert_eq!(context["userid"], "bob");
}

#[test]
fn dataschema_must_be_absolute_uri() {
    for (input, name, expected) in [
        (
            "https://example.com/my order",
            "dataschema",
            "https://example.com/my%20order",
        ),
        ("my order", "dataschemaref", "my order"),
    ] {
        let details = EventDetails {
            attributes: [("dataschema".to_owned(), input.to_owned())].into(),
            ..EventDetails::default()
        };
        let event = OutgoingEvent {
            details: &details,
            ..sample_event("evt_1", b"{}")
        };

        let mut context = test_client(ContentMode::Structured)
            .context_attributes(&event)
            .unwrap();

        context.retain(|name, _| name.starts_with("dataschema"));
        assert_eq!(context, [(name.to_owned(), expected.to_owned())].into());
    }
}
