//! Handles `POST /v1/tenants/{tenant}/events:batch`. The body contains events as JSON lines, in the same format as the
//! CLI's batch files. The response has one result line per event.

use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use prost::Message as _;
use pushrail_api::event_lines::outcome::{Refusal, as_json};
use pushrail_api::event_lines::{self, Defaults, Fault, Numbered};
use pushrail_api::v1::{PublishBatchRequest, PublishBatchResponse, PublishResult, publish_result};
use pushrail_api::{failure, json};
use pushrail_model::limits;
use tonic::Status;

use crate::http::problem::Problem;
use crate::http::{HttpApi, IDEMPOTENCY_KEY, text_of};
use crate::operations::error::ApiError;
use crate::operations::status;

const NDJSON: &str = "application/x-ndjson";

/// Publishes the events in the body. If any event cannot be parsed, nothing is published.
pub(super) async fn publish(
    operations: &HttpApi,
    tenant: &str,
    parts: &Parts,
    body: &Bytes,
) -> Result<Response, Problem> {
    if let Some(query) = parts.uri.query().filter(|query| !query.is_empty()) {
        return Err(Problem::invalid(
            query,
            "this path accepts no query parameters; set the fields in each event",
        ));
    }
    let key = text_of(&parts.headers, &IDEMPOTENCY_KEY)?;
    let events = read(tenant, key.as_deref(), body)?;
    let request = PublishBatchRequest {
        events: events.iter().map(|one| one.event.clone()).collect(),
    };
    let path = "/pushrail.v1.Publisher/PublishBatch";
    let answer = operations
        .ask(path, request.encode_to_vec().into(), parts)
        .await?;
    let answer = PublishBatchResponse::decode(answer).map_err(|_| Problem::unreadable_answer())?;
    let mut results = answer.results.into_iter();
    let lines = events
        .iter()
        .enumerate()
        .map(|(index, numbered)| format!("{}\n", line(numbered, index, results.next())));
    let lines: String = lines.collect();
    Ok(([(CONTENT_TYPE, NDJSON)], lines).into_response())
}

pub(super) fn read(tenant: &str, key: Option<&str>, body: &[u8]) -> Result<Vec<Numbered>, Problem> {
    let text = std::str::from_utf8(body).map_err(|_| Problem::invalid("", "the body must be UTF-8"))?;
    check_size(tenant, event_lines::count(text))?;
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
    let batch = event_lines::read(text, defaults).map_err(|Fault { place, wrong, .. }| match place {
        Some(place) => Problem::invalid(&place, &wrong),
        None => Problem::invalid(
            "",
            &format!("the body must have one JSON object per line: {wrong}"),
        ),
    })?;
    let foreign = batch.events.iter().find(|one| one.event.tenant != tenant);
    match foreign {
        None => Ok(batch.events),
        Some(one) => {
            let why = format!(
                "the event's tenant is {}, but the tenant in the path is {tenant}",
                one.event.tenant
            );
            Err(Problem::invalid(&format!("{} {}", batch.unit, one.number), &why))
        }
    }
}

/// Checks the number of events and the length of the tenant id before a batch is parsed. This limits memory use,
/// because each event gets its own copy of the tenant id.
pub(super) fn check_size(tenant: &str, events: usize) -> Result<(), Problem> {
    let max = limits::PUBLISH_BATCH_EVENTS_MAX;
    if events > max {
        return Err(invalid(
            "events",
            format!("must have 1 to {max} events, got {events}"),
        ));
    }
    check_length("tenant", tenant, limits::NAME_BYTES_MAX)
}

fn check_length(field: &str, text: &str, max: usize) -> Result<(), Problem> {
    if text.len() > max {
        return Err(invalid(
            field,
            format!("must be at most {max} bytes, got {}", text.len()),
        ));
    }
    Ok(())
}

/// Returns the error for an invalid field, in the same form as the gRPC service would.
fn invalid(field: &str, why: String) -> Problem {
    Problem::of(&status::write(ApiError::invalid(field, why)))
}

fn line(numbered: &Numbered, index: usize, result: Option<PublishResult>) -> serde_json::Value {
    let refusal = match result.and_then(|result| result.result) {
        Some(publish_result::Result::Accepted(receipt)) => {
            return as_json(numbered, index, Ok(json::of(&receipt)));
        }
        Some(publish_result::Result::Error(error)) => Refusal::of(&failure::from_message(&error), index),
        None => Refusal::of(
            &Status::unknown(
                "the node returned no result for this event, so it is unknown whether the event was accepted",
            ),
            index,
        ),
    };
    as_json(numbered, index, Err(&refusal))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_events_of_the_paths_tenant_with_keys_from_the_header() {
        let body =
            b"{\"type\":\"a\",\"data\":1}\n\n{\"type\":\"b\",\"text\":\"x\",\"idempotency_key\":\"own\"}\n";
        let keys = |key| {
            let events = read("acme", key, body).unwrap().into_iter();
            let keys = events.map(|one| (one.event.tenant, one.event.idempotency_key));
            keys.collect::<Vec<_>>()
        };
        let acme = |key: &str| ("acme".to_owned(), key.to_owned());

        assert_eq!(keys(Some("k")), [acme("k.1"), acme("own")]);
        assert_eq!(keys(None), [acme(""), acme("own")]);
        for wrong in [
            "",
            "{}",
            "{\"type\":\"a\",\"data\":1,\"tenant\":\"globex\"}",
            "\u{0}",
        ] {
            assert!(read("acme", None, wrong.as_bytes()).is_err(), "{wrong}");
        }
        assert!(read("acme", None, b"\xff").is_err());
    }
}
