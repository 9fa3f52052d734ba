//! Compares webhook requests with a golden file. Each case in the file has the settings, the credential and the event,
//! followed by the exact request that they produce. `UPDATE=1` rewrites the file.

use std::fmt::Write;

use bytes::Bytes;
use pushrail_model::ids::{AttemptNumber, DeliveryId, EventId};
use pushrail_model::time::Timestamp;
use serde_json::json;

use super::*;
use crate::settings::values;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/webhook/requests.txt");

#[test]
fn requests_are_those_of_the_golden_file() {
    let kept = std::fs::read_to_string(FILE).unwrap();
    let mut made = String::new();
    for case in kept.split_inclusive("\n=====\n") {
        let (given, _) = case.split_once("\n-----\n").unwrap();
        let end = if case.ends_with("\n=====\n") {
            "\n=====\n"
        } else {
            ""
        };
        write!(made, "{given}\n-----\n{}{end}", request_of(given)).unwrap();
    }

    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(FILE, &made).unwrap();
    }
    let kept = std::fs::read_to_string(FILE).unwrap();
    assert_eq!(kept, made, "look at the difference, then UPDATE=1");
}

/// Builds an `Outline` with custom headers. In `given`, `headers` holds the headers from the settings, and `hidden`
/// holds those from the credential.
fn outline(url: &str, given: &str) -> Outline {
    let headers = |name: &str| {
        let json = given.lines().find_map(|line| line.strip_prefix(name));
        serde_json::from_str::<serde_json::Value>(json.unwrap_or("{}")).unwrap()
    };
    let settings = json!({ "url": url, "headers": headers("headers ") });
    let credential = json!({ "secret": "plain:unused", "headers": headers("hidden ") });
    let given = Given {
        settings: values::read("settings", SPEC.settings, settings.as_object().unwrap()).unwrap(),
        credential: values::read("credential", SPEC.credential, credential.as_object().unwrap()).unwrap(),
        previous: Vec::new(),
    };
    Outline::of(&given).unwrap()
}

fn request_of(given: &str) -> String {
    let line = |name: &str| {
        given
            .lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap()
            .trim_start()
    };
    let event: EventId = line("event").parse().unwrap();
    let configured = Configured {
        outline: outline(line("url"), given),
        signatures: Signatures::by(
            line("secret")
                .split(' ')
                .map(|secret| Secret::parse(secret).unwrap())
                .collect(),
        ),
        client: None,
    };
    let (_, body) = given.split_once("\nbody\n").unwrap();
    let dispatch = Dispatch {
        is_transformed: false,
        event_id: event.to_string(),
        delivery: DeliveryId {
            event,
            destination_index: 0,
        },
        number: AttemptNumber(1),
        tenant: "acme",
        event_type: line("type"),
        content_type: line("content-type"),
        body: Bytes::from(body.to_owned()),
        details: Box::leak(Box::default()),
        created: Timestamp::ZERO,
        now: Timestamp(line("now").parse().unwrap()),
        overrides: None,
    };

    let request = configured.request(&[dispatch]).unwrap();

    let mut out = format!("{} {}\n", request.method, request.url);
    for (name, value) in &request.headers {
        let value = value
            .to_str()
            .unwrap()
            .replace(env!("CARGO_PKG_VERSION"), "<version>");
        writeln!(out, "{name}: {value}").unwrap();
    }
    write!(out, "\n{}", std::str::from_utf8(&request.body).unwrap()).unwrap();
    out
}

#[test]
fn a_webhook_sends_one_event_at_a_time() {
    let configured = Configured {
        outline: outline("https://example.com", ""),
        signatures: Signatures::by(vec![Secret::generate()]),
        client: None,
    };

    assert_eq!(configured.request(&[]), Err(Fault::Unsendable));
}
