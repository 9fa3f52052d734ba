//! Handles requests from `webhook` destinations, which have one event each. Signatures are checked with the Standard
//! Webhooks reference library, which is independent of Pushrail's code.

use axum::http::{HeaderMap, StatusCode};
use standardwebhooks::Webhook;

use crate::plan::Habit;

/// How many of the newest secrets a signature is checked against. Pushrail no longer signs with older secrets.
const SECRETS_CHECKED: usize = 4;
/// A receiver that is set up to fail or reject some events picks one event in this many.
const SPECIAL: u64 = 4;

/// Returns the request's event ID.
pub(super) fn event(headers: &HeaderMap) -> String {
    let id = headers.get("webhook-id").and_then(|id| id.to_str().ok());
    id.unwrap_or_default().to_owned()
}

/// Returns the indexes of the secrets that match the request's signature.
pub(super) fn signed_by(secrets: &[String], headers: &HeaderMap, body: &[u8]) -> Vec<usize> {
    let newest = secrets.iter().enumerate().rev().take(SECRETS_CHECKED);
    let right = newest.filter(|(_, secret)| {
        Webhook::new(secret).is_ok_and(|verifier| verifier.verify(body, headers).is_ok())
    });
    right.map(|(number, _)| number).collect()
}

/// Returns the response status for an event. `seen` says whether the receiver has got this event before. An event that
/// was seen before is always accepted.
pub(super) fn answer(habit: Habit, event: &str, seen: bool) -> StatusCode {
    let special = xxhash_rust::xxh3::xxh3_64(event.as_bytes()).is_multiple_of(SPECIAL) && !seen;
    match habit {
        Habit::Hesitates if special => StatusCode::SERVICE_UNAVAILABLE,
        Habit::Refuses if special => StatusCode::UNPROCESSABLE_ENTITY,
        Habit::Takes | Habit::Hesitates | Habit::Refuses | Habit::Inserts => StatusCode::OK,
    }
}
