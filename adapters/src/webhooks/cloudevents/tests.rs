//! Tests the three content modes and the mapping of attributes.

use pushrail_model::event::EventDetails;

use super::*;
use crate::http::endpoint;
use crate::samples::{dispatch, golden_requests};

fn configured(mode: Mode) -> Configured {
    Configured {
        url: endpoint::parse("https://broker.example.com/acme").unwrap(),
        mode,
        source: "/pushrail/{tenant}".to_owned(),
        event_type: "com.example.{type}".to_owned(),
        headers: HeaderMap::new(),
        signatures: Signatures::by(vec![
            Secret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap(),
        ]),
        client: None,
        forwarding: Forwarding::default(),
        batch: BATCH,
    }
}

#[test]
fn each_mode_is_the_request_of_the_golden_file() {
    let batch = [
        dispatch("evt_1", br#"{"number": 12345678901234567890.10}"#),
        dispatch("evt_2", "no json, ä".as_bytes()),
        dispatch("evt_3", b"\xff\x00"),
    ];

    let requests = [
        configured(Mode::Structured).request(&batch[..1]),
        configured(Mode::Binary).request(&batch[..1]),
        configured(Mode::Batch).request(&batch),
    ];

    golden_requests("cloudevents", &requests.map(Result::unwrap));
}

#[test]
fn attributes_have_the_names_that_the_specification_allows() {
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
    let event = Dispatch {
        details: &details,
        ..dispatch("evt_1", b"{}")
    };

    let context = configured(Mode::Structured).context(&event).unwrap();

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
fn only_an_absolute_uri_is_sent_as_the_dataschema() {
    for (given, name, expected) in [
        (
            "https://example.com/my order",
            "dataschema",
            "https://example.com/my%20order",
        ),
        ("my order", "dataschemaref", "my order"),
    ] {
        let details = EventDetails {
            attributes: [("dataschema".to_owned(), given.to_owned())].into(),
            ..EventDetails::default()
        };
        let event = Dispatch {
            details: &details,
            ..dispatch("evt_1", b"{}")
        };

        let mut context = configured(Mode::Structured).context(&event).unwrap();

        context.retain(|name, _| name.starts_with("dataschema"));
        assert_eq!(context, [(name.to_owned(), expected.to_owned())].into());
    }
}
