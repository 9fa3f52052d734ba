//! Tests how the settings with a path into the payload treat invalid JSON and a byte order mark.

use std::sync::Arc;

use pushrail_adapters::adapter::{DestinationClient, SendFault};
use pushrail_adapters::net::DnsSource;
use pushrail_adapters::registry;
use serde_json::Value;

use crate::kinds::json_for_fields;
use crate::support::{destination, sample_event, test_network_with};

/// Returns a link for each setting that accepts a path, with `part` in only that setting. No host name resolves.
fn open_links(part: &str) -> Vec<(String, Arc<dyn DestinationClient>)> {
    let net = test_network_with(|config| config.names = DnsSource::Static([].into()));
    let mut links = Vec::new();
    for spec in registry::all_adapters().iter().map(|adapter| adapter.spec()) {
        let examples = json_for_fields(spec.settings, "").replace("\"payload.", "\"attribute.");
        for field in spec.settings {
            if !format!("{} {}", field.form, field.example).contains("payload.") {
                continue;
            }
            let mut settings: Value = serde_json::from_str(&examples).unwrap();
            if settings[field.name].is_object() {
                settings[field.name]["name"] = part.into();
            } else {
                settings[field.name] = part.into();
            }
            let stored = destination(
                spec.kind,
                &settings.to_string(),
                &json_for_fields(spec.credential, ""),
            );
            let link = registry::open_destination_client(&stored, &net).unwrap();
            links.push((format!("{} {}", spec.kind, field.name), link));
        }
    }
    assert_eq!(links.len(), 15);
    links
}

#[tokio::test]
async fn invalid_json_is_not_sent() {
    for (setting, link) in open_links("payload.name") {
        for payload in [
            &br#"{"name":"private","ratio":NaN}"#[..],
            b"{\"name\":\"\xff\"}",
            b"{} {}",
            b"{",
            b"",
        ] {
            let mut event = sample_event(payload);
            event.content_type = "Application/LD+JSON; charset=utf-8";

            let reply = link.send(&[sample_event(b"{}"), event]).await;

            let detail = &reply.observed.detail;
            assert_eq!(reply.fault, Some(SendFault::Unsendable), "{setting}");
            assert!(
                detail.contains("not valid JSON") && !detail.contains("private"),
                "{detail}"
            );
        }
    }
}

#[test]
fn check_needs_path_and_json_content_type() {
    for (part, content_type) in [
        ("attribute.name", "application/json"),
        ("payload.name", "text/plain"),
    ] {
        for (setting, link) in open_links(part) {
            let mut event = sample_event(b"{");
            event.content_type = content_type;

            assert!(link.preview_request(&[event]).is_some(), "{setting}");
        }
    }
}

#[test]
fn field_is_found_in_unusual_json() {
    for (setting, link) in open_links("payload.name") {
        // The name appears without its escape only if it was read as a field.
        let event = sample_event(b"\xef\xbb\xbf{\"\\ud83d\":1e999,\"name\":\"\\u0041nnabel\"}");

        let request = link.preview_request(&[event]).unwrap();

        let shown = format!("{:?} {:?}", request.headers, request.body);
        assert!(shown.contains("Annabel"), "{setting}: {shown}");
    }
}
