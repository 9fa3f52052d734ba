//! Reconstructs the request that an attempt sent, using the event, the transform's result and the destination. The
//! functions are pure.
//!
//! Signatures and secret headers are not recorded, so they are missing. The URL and the other headers come from the
//! destination's current settings.

use std::collections::BTreeMap;

use pushrail_api::v1::{Attempt, Event, ExplainedDelivery};
use serde_json::Value;

use crate::kind_fields;
use crate::view::words;

/// A reconstructed request.
pub(super) struct Sent<'a> {
    /// The HTTP method and URL. They are set only for webhooks, because other destination types do not send the payload
    /// itself as the request body.
    pub(super) target: Option<(String, String)>,
    pub(super) headers: Vec<(String, String)>,
    /// The payload, or why it cannot be shown.
    pub(super) body: Result<&'a [u8], String>,
}

impl<'a> Sent<'a> {
    pub(super) fn of(event: &'a Event, delivery: &'a ExplainedDelivery, attempt: &Attempt) -> Self {
        let transformed = delivery
            .attempts
            .iter()
            .find(|one| one.transformed_by == attempt.transformed_by && one.sent_payload.is_some());
        let body = match transformed {
            _ if attempt.transformed_by.is_empty() || event.payload_dropped.is_some() => payload(event),
            Some(one) if one.sent_sealed => Err(sealed("explain", event)),
            Some(one) => Ok(one.sent_payload.as_deref().unwrap_or_default()),
            None => Err("The output of the transform is not available on this page.".to_owned()),
        };
        let overrides = transformed
            .and_then(|one| one.sent_request.as_deref())
            .unwrap_or_default();
        let overrides: Value = pushrail_model::json::parse(overrides).unwrap_or_default();
        let webhook = delivery
            .destination
            .as_ref()
            .filter(|destination| destination.kind == "webhook");
        let settings: Value = webhook
            .and_then(|webhook| pushrail_model::json::parse(&webhook.settings).ok())
            .unwrap_or_default();
        let text = |name: &str| overrides[name].as_str().or(settings[name].as_str());
        let target = text("url").map(|url| (text("method").unwrap_or("POST").to_owned(), url.to_owned()));
        let mut headers = BTreeMap::from([(
            "content-type".to_owned(),
            text("content_type").unwrap_or(&event.content_type).to_owned(),
        )]);
        if target.is_some() {
            headers.insert(
                format!("{}id", text("header_prefix").unwrap_or("webhook-")),
                event.event.clone(),
            );
            let own = [&settings, &overrides]
                .into_iter()
                .filter_map(|one| one["headers"].as_object())
                .flatten();
            headers.extend(own.map(|(name, value)| (name.to_lowercase(), kind_fields::text(value))));
        }
        Self {
            target,
            headers: headers.into_iter().collect(),
            body,
        }
    }

    /// Formats the request as text, with the start of its body.
    pub(super) fn text(&self, body_bytes_max: usize) -> String {
        let target = self
            .target
            .iter()
            .map(|(method, url)| format!("{method} {url}\n"));
        let head: String = target
            .chain(
                self.headers
                    .iter()
                    .map(|(name, value)| format!("{name}: {value}\n")),
            )
            .collect();
        let body = self
            .body
            .as_ref()
            .map_or_else(String::clone, |body| words::body(body, body_bytes_max));
        format!("{head}\n{body}")
    }
}

/// Returns the event's payload, or the reason why it cannot be shown.
pub(super) fn payload(event: &Event) -> Result<&[u8], String> {
    match event.payload_dropped {
        Some(_) => Err("The payload was erased, or its retention period has ended.".to_owned()),
        None if event.sealed => Err(sealed("get", event)),
        None => Ok(&event.payload),
    }
}

/// Returns the text that is shown instead of encrypted content. It gives the command that decrypts the content with the
/// tenant's private key.
pub(super) fn sealed(verb: &str, event: &Event) -> String {
    format!(
        "This content is sealed (encrypted). To decrypt it, run:\n{}",
        with_identity(verb, &event.tenant, &event.event)
    )
}

/// Returns the `pushrail events` command line for a private event. It includes `--identity`, because decrypting the
/// event needs the file with the tenant's private key.
pub(super) fn with_identity(verb: &str, tenant: &str, event: &str) -> String {
    format!("pushrail events {verb} {event} --tenant {tenant} --identity FILE")
}
