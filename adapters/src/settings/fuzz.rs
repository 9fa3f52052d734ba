//! Fuzzes the settings and credentials of every destination type, and the lookup of fields in payloads.

use bytes::Bytes;
use pushrail_fuzzer::{FuzzRng, Fuzzer, json_nested_in_strings};
use pushrail_model::limits;
use serde_json::json;

use super::*;
use crate::registry;
use crate::samples::sample_event;
use crate::webhooks::secret_url;

#[test]
fn validates_any_settings_within_limits() {
    let deep = json_nested_in_strings(200);
    let samples = [
        r#"webhook {"url":"https://example.com","headers":{"a":"b"}}"#.to_owned(),
        r#"webhook {"retry_statuses":"404,300-399","signed_text":"{id}.{timestamp}.{body}"}"#.to_owned(),
        r#"webhook {"url":"https://example.com/a?b=c","format":"slack","secret_url":true}"#.to_owned(),
        r#"nats {"url":"nats://ann:hunter2@a,b?user=ann","batch":{"events":5}}"#.to_owned(),
        format!(r#"webhook {{"url":{deep}}}"#),
        format!("webhook {}", json!({ "headers": format!(r#"{{"a":{deep}}}"#) })),
    ];
    let generate = |random: &mut FuzzRng| {
        let spec = random.pick(registry::all_adapters()).spec();
        let fields: Vec<_> = spec.settings.iter().chain(spec.credential).collect();
        let field = random.pick(&fields);
        format!("{} {}", spec.kind, json!({ field.name: field.example })).into_bytes()
    };

    let fuzzer = Fuzzer::new(samples)
        .with_generator(generate)
        .with_bytes_max(limits::SETTINGS_BYTES_MAX);
    fuzzer.with_memory_limit(1024 * 1024, 512).run_text(|text| {
        let (kind, json) = text.split_once(' ').unwrap_or_default();
        drop(secret_url::move_to_credential(kind, b"", json, ""));
        drop(registry::move_url_credentials(kind, json, ""));
        if let (Some(adapter), Ok(parsed)) = (registry::find_adapter(kind), Settings::parse(json.as_bytes()))
        {
            drop(values::validate_fields(
                "settings",
                adapter.spec().settings,
                parsed.as_object(),
            ));
            drop(values::validate_fields(
                "credential",
                adapter.spec().credential,
                parsed.as_object(),
            ));
        }
    });
}

#[test]
fn searches_any_payload_within_limits() {
    let samples = [
        r#"{"customer":{"id":4711,"tags":["a"]}}"#.to_owned(),
        json_nested_in_strings(200),
    ];

    Fuzzer::new(samples)
        .with_cases(200)
        .with_memory_limit(1024 * 1024, 160)
        .run(|payload| {
            let mut event = sample_event("evt_1", b"");
            event.body = Bytes::copy_from_slice(payload);
            assert_ne!(
                selector::select_value(&event, "payload.customer.id").as_deref(),
                Some("")
            );
        });
}
