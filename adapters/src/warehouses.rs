//! The destination types that write events as rows of an analytical table, and the code that they share.

pub mod bigquery;
mod cache;
pub mod clickhouse;
pub mod snowflake;

use std::time::{Duration, Instant};

use http::StatusCode;
use pushrail_model::outcome::Cause;
use pushrail_model::time::Span;

use crate::adapter::{SendFault, SendResult};
use crate::rules::{
    OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, permanent_rule, rule_without_effect,
};
use crate::spec::AdapterSpec;

/// The longest error code that is kept, in characters.
const CODE_CHARS_MAX: usize = 64;

/// Applies the time limit of one attempt to work that may need several requests.
async fn with_attempt_timeout(limit: Duration, requests: impl Future<Output = SendResult>) -> SendResult {
    let start = Instant::now();
    let reply = tokio::time::timeout(limit, Box::pin(requests)).await;
    let timed_out = |_| SendResult::from_fault(SendFault::Timeout, &format!("no result within {limit:?}"));
    SendResult {
        duration: Span::from_duration(start.elapsed()),
        ..reply.unwrap_or_else(timed_out)
    }
}

/// Joins JSON values with commas. Each is freed once it is copied, because one row can have a hundred megabytes.
fn join_json(start: &str, items: Vec<String>, end: &str) -> String {
    let bytes: usize = items.iter().map(|item| item.len() + 1).sum();
    let mut json = String::with_capacity(start.len() + bytes + end.len());
    json.push_str(start);
    for (index, item) in items.into_iter().enumerate() {
        json.extend([if index == 0 { "" } else { "," }, item.as_str()]);
    }
    json + end
}

/// Returns the error code of a reply, if the request failed as a whole.
fn request_error_code(reply: &SendResult) -> Option<&str> {
    match &reply.fault {
        Some(SendFault::Code(code)) => Some(code),
        _ => None,
    }
}

/// Returns the error code by which to classify a response. Returns `None` if no rule lists the code and the HTTP status
/// is more informative, which is the case for 3xx, 4xx and 502 to 504.
fn code_for_classification(spec: &AdapterSpec, code: &str, status: StatusCode) -> Option<String> {
    let status_decides = matches!(status.as_u16(), 300..=499 | 502..=504);
    let is_known = spec.rules().any(|rule| {
        matches!(rule.condition, RuleCondition::Code(known) if known == code)
            || matches!(rule.condition, RuleCondition::CodePrefix(start) if code.starts_with(start))
    });
    (is_known || !status_decides).then(|| truncate_code(code))
}

fn truncate_code(code: &str) -> String {
    code.chars().take(CODE_CHARS_MAX).collect()
}

const fn transient_rule(code: &'static str, cause: Cause, reason: &'static str) -> OutcomeRule {
    rule_without_effect(RuleCondition::Code(code), OutcomeClass::Transient(cause), reason)
}

const fn throttle_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    OutcomeRule {
        effects: RuleEffect::MinimumDelay,
        ..transient_rule(code, Cause::Throttle, reason)
    }
}

/// Classifies a response in the same way as a real attempt. Returns `None` if the response counts as delivered.
#[cfg(test)]
fn classify_response(
    spec: &AdapterSpec,
    kind: &impl crate::http::HttpDestination,
    response: &crate::net::HttpResponse,
) -> Option<(pushrail_model::outcome::FailureClass, Cause)> {
    let mut reply = SendResult {
        fault: kind.error_code(response).map(SendFault::Code),
        events: kind.parse_event_results(response, 1),
        ..SendResult::default()
    };
    reply.observed.status = Some(response.status.as_u16());
    match crate::rules::classify_send_result(spec, &reply.for_event_at_index(0)) {
        pushrail_model::outcome::Outcome::Delivered => None,
        pushrail_model::outcome::Outcome::Failed(failure) => Some((failure.class, failure.cause)),
    }
}

#[cfg(test)]
fn response(status: u16, body: impl AsRef<[u8]>) -> crate::net::HttpResponse {
    crate::net::HttpResponse {
        status: StatusCode::from_u16(status).unwrap(),
        version: http::Version::HTTP_11,
        headers: http::HeaderMap::new(),
        excerpt: bytes::Bytes::copy_from_slice(body.as_ref()),
        excerpt_cut: false,
        remote: String::new(),
    }
}
