//! Handles requests from `webhook` destinations. Each request contains one event. Signatures are checked with the
//! Standard Webhooks reference library, which is independent of Pushrail's code.

use axum::http::{HeaderMap, StatusCode};
use standardwebhooks::Webhook;

use crate::plan::ReceiverBehavior;

/// A signature is checked against only this many of the newest secrets, because Pushrail no longer signs with older
/// ones.
const SECRETS_CHECKED: usize = 4;
/// Some receivers are set up to fail or reject events. They do so for one in every `FAIL_ONE_IN` events.
const FAIL_ONE_IN: u64 = 4;

/// Returns the request's event ID.
pub(super) fn event_id(headers: &HeaderMap) -> String {
    let id = headers.get("webhook-id").and_then(|id| id.to_str().ok());
    id.unwrap_or_default().to_owned()
}

/// Returns the indexes of the secrets that match the request's signature.
pub(super) fn matching_secrets(secrets: &[String], headers: &HeaderMap, body: &[u8]) -> Vec<usize> {
    let newest = secrets.iter().enumerate().rev().take(SECRETS_CHECKED);
    let matching = newest.filter(|(_, secret)| {
        Webhook::new(secret).is_ok_and(|verifier| verifier.verify(body, headers).is_ok())
    });
    matching.map(|(number, _)| number).collect()
}

/// Returns the response status for an event. `seen` is true if the event has arrived before, in which case it is always
/// accepted.
pub(super) fn response_status(behavior: ReceiverBehavior, event: &str, seen: bool) -> StatusCode {
    let should_fail = xxhash_rust::xxh3::xxh3_64(event.as_bytes()).is_multiple_of(FAIL_ONE_IN) && !seen;
    match behavior {
        ReceiverBehavior::FailsSomeOnce if should_fail => StatusCode::SERVICE_UNAVAILABLE,
        ReceiverBehavior::RejectsSome if should_fail => StatusCode::UNPROCESSABLE_ENTITY,
        ReceiverBehavior::Accepts
        | ReceiverBehavior::FailsSomeOnce
        | ReceiverBehavior::RejectsSome
        | ReceiverBehavior::Inserts => StatusCode::OK,
    }
}
