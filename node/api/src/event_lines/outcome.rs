//! Formats the result of each event in a batch as a JSON object.

use serde_json::{Value, json};
use tonic::Status;

use crate::event_lines::Numbered;
use crate::failure::{self, Accepted};

/// The error of one event in a batch. Its message omits the event's position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The error message.
    pub wrong: String,
    /// The API's error reason, such as `TENANT_NOT_FOUND`.
    pub reason: Option<String>,
    /// Whether the event may have been accepted despite the error.
    pub accepted: Option<Accepted>,
}

impl Refusal {
    /// Converts the error of the event at index `at` of a batch, and removes the prefix `events[at].` from the field
    /// names in the error.
    pub fn of(status: &Status, at: usize) -> Self {
        let path = format!("events[{at}].");
        let mut message = status.message().replace(&path, "");
        let violations = failure::violations(status);
        if violations.len() > 1 {
            let fields: Vec<String> = violations
                .iter()
                .map(|violation| {
                    format!(
                        "{}: {}",
                        violation.field.replace(&path, ""),
                        violation.description
                    )
                })
                .collect();
            message = fields.join("; ");
        }
        Self {
            wrong: message,
            reason: failure::reason(status),
            accepted: failure::accepted(status),
        }
    }
}

/// Converts a result to JSON: the receipt or the error, with the event's line, its position and its idempotency key.
pub fn as_json(numbered: &Numbered, index: usize, result: Result<Value, &Refusal>) -> Value {
    let mut value = result.unwrap_or_else(|reason| {
        json!({
            "error": reason.wrong,
            "reason": reason.reason,
            "accepted": reason.accepted.map(Accepted::as_str),
        })
    });
    let key = &numbered.event.idempotency_key;
    value["line"] = json!(numbered.line);
    value["index"] = json!(index);
    value["idempotency_key"] = json!((!key.is_empty()).then_some(key));
    value
}
