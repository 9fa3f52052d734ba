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
fn requests_match_golden_file() {
    let expected = std::fs::read_to_string(FILE).unwrap();
    let mut actual = String::new();
    for case in expected.split_inclusive("\n=====\n") {
        let (input, _) = case.split_once("\n-----\n").unwrap();
        let end = if case.ends_with("\n=====\n") {
            "\n=====\n"
        } else {
            ""
        };
        write!(actual, "{input}\n-----\n{}{end}", render_request(input)).unwrap();
    }

    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(FILE, &actual).unwrap();
    }
    let expected = std::fs::read_to_string(FILE).unwrap();
    assert_eq!(expected, actual, "look at the difference, then UPDATE=1");
}

/// Builds a `RequestTemplate` with custom headers. In `input`, `headers` holds the headers from the settings, and
/// `hidden` holds those from the credential.
fn request_template(url: &str, input: &str) -> RequestTemplate {
    let headers = |name: &str| {
        let json = input.lines().find_map(|line| line.strip_prefix(name));
        serde_json::from_str::<serde_json::Value>(json.unwrap_or("{}")).unwrap()
    };
    let settings = json!({ "url": url, "headers": headers("headers ") });
    let credential = json!({ "secret": "plain:unused", "headers": headers("hidden ") });
    let config = ValidatedConfig {
        settings: values::validate_fields("settings", SPEC.settings, settings.as_object().unwrap()).unwrap(),
        credential: values::validate_fields("credential", SPEC.credential, credential.as_object().unwrap())
            .unwrap(),
        previous: Vec::new(),
    };
    RequestTemplate::from_config(&config).unwrap()
}

fn render_request(input: &str) -> String {
    let line = |name: &str| {
        input
            .lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap()
            .trim_start()
    };
    let event: EventId = line("event").parse().unwrap();
    let configured = WebhookClient {
        template: request_template(line("url"), input),
        secret_url: None,
        signer: WebhookSigner::from_secrets(
            line("secret")
                .split(' ')
                .map(|secret| SigningSecret::parse(secret).unwrap())
                .collect(),
        ),
        client: None,
    };
    let (_, body) = input.split_once("\nbody\n").unwrap();
    let dispatch = OutgoingEvent {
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

    let request = configured.build_request(&[dispatch]).unwrap();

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
fn webhook_sends_one_event_per_request() {
    let configured = WebhookClient {
        template: request_template("https://example.com", ""),
        secret_url: None,
        signer: WebhookSigner::from_secrets(vec![SigningSecret::generate()]),
        client: None,
    };

    assert_eq!(configured.build_request(&[]), Err(SendFault::Unsendable));
}
