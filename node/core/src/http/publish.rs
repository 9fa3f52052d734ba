//! Handles `POST /v1/tenants/{tenant}/events?type=order.paid`. The request body is the payload, byte for byte.
//! CloudEvents are also accepted, in all three content modes of their HTTP binding.

use std::collections::BTreeSet;

use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::Response;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use prost::Message as _;
use pushrail_api::http::{self, Found};
use pushrail_api::v1::{NewEvent, PublishBatchRequest, PublishRequest};
use serde_json::value::RawValue;
use url::form_urlencoded;

use crate::http::cloud_events;
use crate::http::problem::HttpProblem;
use crate::http::{HttpApi, IDEMPOTENCY_KEY, json_response, optional_header, typed};

pub(super) const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
const CLOUD_EVENT: &str = "application/cloudevents+json";
const CLOUD_EVENTS: &str = "application/cloudevents-batch+json";

/// The body format of a publish request that does not use the API's regular JSON message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PublishFormat {
    /// One payload, or CloudEvents.
    Event,
    /// Lines of JSON.
    Lines,
}

/// Returns the body format that a `POST` to this path accepts, and the tenant that the path names.
pub(super) fn format_and_tenant_from_path(path: &str) -> Option<(PublishFormat, String)> {
    let (path, form) = match path.strip_suffix(":batch") {
        Some(path) => (path, PublishFormat::Lines),
        None => (path, PublishFormat::Event),
    };
    let tenant = path.strip_prefix("/v1/tenants/")?.strip_suffix("/events")?;
    let name = percent_decode_str(tenant).decode_utf8().ok()?;
    (!tenant.contains('/')).then(|| (form, name.into_owned()))
}

/// Returns the gRPC method that a request of this form calls.
pub(super) fn grpc_method(form: PublishFormat, parts: &Parts) -> &'static str {
    if form == PublishFormat::Lines || media_type(parts) == CLOUD_EVENTS {
        typed::PUBLISH_BATCH
    } else {
        typed::PUBLISH
    }
}

fn media_type(parts: &Parts) -> String {
    let content_type = parts
        .headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let media = content_type.unwrap_or_default().split(';').next();
    media.unwrap_or_default().trim().to_ascii_lowercase()
}

/// Publishes the event or events in the body.
pub(super) async fn publish_body(
    operations: &HttpApi,
    tenant: &str,
    parts: &Parts,
    body: Bytes,
) -> Result<Response, HttpProblem> {
    let header = |name: &str| parts.headers.get(name).and_then(|value| value.to_str().ok());
    let content_type = header(CONTENT_TYPE.as_str()).unwrap_or_default();
    let media = media_type(parts);
    let key = optional_header(&parts.headers, &IDEMPOTENCY_KEY)?.unwrap_or_default();
    let event = match media.as_str() {
        CLOUD_EVENT => cloud_events::from_structured_mode(cloud_events::parse_object(&body)?)?,
        CLOUD_EVENTS => {
            let events = cloud_events::from_batch(tenant, &body)?;
            let request = PublishBatchRequest { events };
            return call_publisher(
                operations,
                "/v1/events:publish",
                request.encode_to_vec().into(),
                parts,
            )
            .await;
        }
        _ if header("ce-specversion").is_some() => cloud_events::from_binary_mode(parts, content_type, body)?,
        _ => event_from_raw_body(parts, content_type, &media, body)?,
    };
    let request = PublishRequest {
        event: Some(NewEvent {
            tenant: tenant.to_owned(),
            idempotency_key: if key.is_empty() {
                event.idempotency_key
            } else {
                key
            },
            ..event
        }),
    };
    call_publisher(
        operations,
        "/v1/tenants/-/events:publish",
        request.encode_to_vec().into(),
        parts,
    )
    .await
}

async fn call_publisher(
    operations: &HttpApi,
    path: &str,
    message: Bytes,
    parts: &Parts,
) -> Result<Response, HttpProblem> {
    let Found::Method(binding, _) = http::find("POST", path) else {
        return Err(HttpProblem::no_such_path(path));
    };
    let response = operations.call_json(binding, message, parts).await?;
    Ok(json_response(response.get("receipt").unwrap_or(&response)))
}

/// Builds an event whose payload is the body. The query provides the other fields.
pub(super) fn event_from_raw_body(
    parts: &Parts,
    content_type: &str,
    media: &str,
    body: Bytes,
) -> Result<NewEvent, HttpProblem> {
    let query = parts.uri.query().unwrap_or_default().as_bytes();
    let mut event = NewEvent::default();
    let mut seen_names = BTreeSet::new();
    for (name, value) in form_urlencoded::parse(query) {
        // The parameters for attributes and for the event type have several spellings. Normalize the names to detect
        // duplicates.
        let canonical_name = match parse_attribute_name(&name) {
            Some(name) => format!("attribute[{name}]"),
            None if name == "event_type" => "type".to_owned(),
            None => name.to_string(),
        };
        if !seen_names.insert(canonical_name) {
            return Err(HttpProblem::invalid_field(
                &name,
                "must not be given more than once",
            ));
        }
        let value = value.into_owned();
        match name.as_ref() {
            "type" | "event_type" => event.event_type = value,
            "ordering_key" => event.ordering_key = value,
            "time" => event.time = Some(parse_timestamp("time", &value)?),
            "deliver_at" => event.deliver_at = Some(parse_timestamp("deliver_at", &value)?),
            "expires_at" => event.expires_at = Some(parse_timestamp("expires_at", &value)?),
            name => match parse_attribute_name(name) {
                Some(attribute) => drop(event.attributes.insert(attribute.to_owned(), value)),
                None => {
                    let known = "type, ordering_key, time, deliver_at, expires_at or attribute[NAME]";
                    return Err(HttpProblem::invalid_field(
                        name,
                        &format!("unknown parameter; expected one of {known}"),
                    ));
                }
            },
        }
    }
    if event.event_type.is_empty() {
        return Err(HttpProblem::invalid_field(
            "type",
            "required, such as ?type=order.paid",
        ));
    }
    // Treat the content type of HTML forms as if no content type was sent, because `curl -d` sends that type by default
    // for every body.
    let is_unspecified = matches!(media, "" | FORM);
    let is_json = || serde_json::from_slice::<&RawValue>(&body).is_ok();
    event.content_type = if is_unspecified && is_json() {
        JSON.to_owned()
    } else if is_unspecified && media.is_empty() {
        "application/octet-stream".to_owned()
    } else {
        content_type.to_owned()
    };
    event.payload = body;
    Ok(event)
}

/// Extracts the name from `attribute[NAME]` or `attribute.NAME`. The spelling `attributes`, which searches use, is also
/// accepted.
fn parse_attribute_name(name: &str) -> Option<&str> {
    let rest = name.strip_prefix("attribute")?;
    let rest = rest.strip_prefix('s').unwrap_or(rest);
    let in_brackets = rest.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    in_brackets.or_else(|| rest.strip_prefix('.'))
}

pub(super) fn parse_timestamp(name: &str, text: &str) -> Result<prost_types::Timestamp, HttpProblem> {
    text.parse()
        .map_err(|_| HttpProblem::invalid_field(name, "must be a time such as 2026-03-01T09:30:00Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_duplicate_query_parameters() {
        let parse = |query: &str| {
            let request = axum::http::Request::post(format!("/?{query}")).body(()).unwrap();
            event_from_raw_body(&request.into_parts().0, JSON, JSON, Bytes::new())
        };

        assert!(parse("type=a&attribute[a]=1&attribute[b]=1").is_ok());
        for duplicated in [
            "type=a&type=b",
            "type=a&event_type=b",
            "type=a&attribute[a]=1&attributes[a]=1",
            "type=a&time=2026-03-01T09:30:00Z&type=a",
            "type=a&attribute[a]=1&attribute.a=1",
        ] {
            assert!(parse(duplicated).is_err(), "{duplicated}");
        }
    }
}
