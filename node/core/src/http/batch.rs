//! Handles `POST /v1/tenants/{tenant}/events:batch`. The body contains events as JSON lines, in the same format as the
//! CLI's batch files. The response has one result line per event.

use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use prost::Message as _;
use pushrail_api::event_lines::outcome::{Refusal, as_json};
use pushrail_api::event_lines::{self, Defaults, Fault, Numbered};
use pushrail_api::failure;
use pushrail_api::v1::{PublishBatchRequest, PublishBatchResponse, PublishResult, publish_result};
use pushrail_model::limits;
use tonic::Status;

use crate::http::problem::HttpProblem;
use crate::http::{HttpApi, IDEMPOTENCY_KEY, optional_header, typed};
use crate::operations::error::ApiError;
use crate::operations::status;

const NDJSON: &str = "application/x-ndjson";

/// Publishes the events in the body. If any event cannot be parsed, nothing is published.
pub(super) async fn publish(
    operations: &HttpApi,
    tenant: &str,
    parts: &Parts,
    body: &Bytes,
) -> Result<Response, HttpProblem> {
    if let Some(query) = parts.uri.query().filter(|query| !query.is_empty()) {
        return Err(HttpProblem::invalid_field(
            query,
            "this path accepts no query parameters; set the fields in each event",
        ));
    }
    let key = optional_header(&parts.headers, &IDEMPOTENCY_KEY)?;
    let events = parse_events(tenant, key.as_deref(), body)?;
    let request = PublishBatchRequest {
        events: events.iter().map(|numbered| numbered.event.clone()).collect(),
    };
    let response = operations
        .call_encoded(typed::PUBLISH_BATCH, request.encode_to_vec().into(), parts)
        .await?;
    let response = PublishBatchResponse::decode(response).map_err(|_| HttpProblem::undecodable_response())?;
    let mut results = response.results.into_iter();
    let lines = events
        .iter()
        .enumerate()
        .map(|(index, numbered)| format!("{}\n", publish_result_to_json(numbered, index, results.next())));
    let lines: String = lines.collect();
    Ok(([(CONTENT_TYPE, NDJSON)], lines).into_response())
}

pub(super) fn parse_events(
    tenant: &str,
    key: Option<&str>,
    body: &[u8],
) -> Result<Vec<Numbered>, HttpProblem> {
    let text =
        std::str::from_utf8(body).map_err(|_| HttpProblem::invalid_field("", "the body must be UTF-8"))?;
    check_count_and_tenant_length(tenant, event_lines::count(text))?;
    check_length(
        IDEMPOTENCY_KEY.as_str(),
        key.unwrap_or_default(),
        limits::IDEMPOTENCY_KEY_BYTES_MAX,
    )?;
    let defaults = Defaults {
        tenant: Some(tenant),
        content_type: "application/json",
        key,
    };
    let batch = event_lines::read(text, defaults).map_err(
        |Fault {
             place: location,
             wrong: message,
             ..
         }| match location {
            Some(location) => HttpProblem::invalid_field(&location, &message),
            None => HttpProblem::invalid_field(
                "",
                &format!("the body must have one JSON object per line: {message}"),
            ),
        },
    )?;
    let foreign = batch
        .events
        .iter()
        .find(|numbered| numbered.event.tenant != tenant);
    match foreign {
        None => Ok(batch.events),
        Some(numbered) => {
            let reason = format!(
                "the event's tenant is {}, but the tenant in the path is {tenant}",
                numbered.event.tenant
            );
            Err(HttpProblem::invalid_field(
                &format!("{} {}", batch.unit, numbered.number),
                &reason,
            ))
        }
    }
}

/// Checks the number of events and the length of the tenant id before a batch is parsed. This limits memory use,
/// because each event gets its own copy of the tenant id.
pub(super) fn check_count_and_tenant_length(tenant: &str, events: usize) -> Result<(), HttpProblem> {
    let max = limits::PUBLISH_BATCH_EVENTS_MAX;
    if events > max {
        return Err(invalid_field_error(
            "events",
            format!("must have 1 to {max} events, got {events}"),
        ));
    }
    check_length("tenant", tenant, limits::NAME_BYTES_MAX)
}

fn check_length(field: &str, text: &str, max: usize) -> Result<(), HttpProblem> {
    if text.len() > max {
        return Err(invalid_field_error(
            field,
            format!("must be at most {max} bytes, got {}", text.len()),
        ));
    }
    Ok(())
}

/// Returns the error for an invalid field, in the same form as the gRPC service would.
fn invalid_field_error(field: &str, reason: String) -> HttpProblem {
    HttpProblem::from_status(&status::from_write_error(ApiError::invalid(field, reason)))
}

fn publish_result_to_json(
    numbered: &Numbered,
    index: usize,
    result: Option<PublishResult>,
) -> serde_json::Value {
    let rejection = match result.and_then(|result| result.result) {
        Some(publish_result::Result::Accepted(receipt)) => {
            return as_json(numbered, index, Ok(typed::receipt_to_json(&receipt)));
        }
        Some(publish_result::Result::Error(error)) => Refusal::of(&failure::from_message(&error), index),
        None => Refusal::of(
            &Status::unknown(
                "the node returned no result for this event, so it is unknown whether the event was accepted",
            ),
            index,
        ),
    };
    as_json(numbered, index, Err(&rejection))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_use_path_tenant_and_header_key() {
        let body =
            b"{\"type\":\"a\",\"data\":1}\n\n{\"type\":\"b\",\"text\":\"x\",\"idempotency_key\":\"own\"}\n";
        let keys = |key| {
            let events = parse_events("acme", key, body).unwrap().into_iter();
            let keys = events.map(|numbered| (numbered.event.tenant, numbered.event.idempotency_key));
            keys.collect::<Vec<_>>()
        };
        let acme = |key: &str| ("acme".to_owned(), key.to_owned());

        assert_eq!(keys(Some("k")), [acme("k.1"), acme("own")]);
        assert_eq!(keys(None), [acme(""), acme("own")]);
        for invalid in [
            "",
            "{}",
            "{\"type\":\"a\",\"data\":1,\"tenant\":\"globex\"}",
            "\u{0}",
        ] {
            assert!(
                parse_events("acme", None, invalid.as_bytes()).is_err(),
                "{invalid}"
            );
        }
        assert!(parse_events("acme", None, b"\xff").is_err());
    }
}
