//! Parses the acknowledgements and errors of NATS and JetStream. The functions are pure.

use pushrail_model::json;
use serde_json::Value;

use crate::adapter::{Fault, detail_of};
use crate::queues::nats::rules::{
    CONNECTION_LIMIT, NO_RESPONDERS, NO_STREAM, NOT_ALLOWED, STREAM_UNAVAILABLE, TOO_LARGE, UNAUTHORIZED,
};

/// The server's response to one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Stored,
    /// The stream dropped the message, because the stream has already seen the message's id.
    Duplicate,
    Rejected {
        code: String,
        detail: String,
    },
}

impl Response {
    /// Creates a rejection. The server's message is truncated, because each event of a batch may keep a copy of it.
    pub(super) fn rejected(code: &str, detail: impl AsRef<str>) -> Self {
        Self::Rejected {
            code: code.to_owned(),
            detail: detail_of(detail.as_ref()),
        }
    }

    /// Whether this is a rejection with one of these codes.
    pub(super) fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Rejected { code, .. } if codes.contains(&code.as_str()))
    }
}

/// Parses an acknowledgement: `{"stream":"events","seq":1}` or `{"error":{"err_code":10054,"description":"…"}}`.
pub(super) fn acknowledgement(status: u16, body: &[u8]) -> Response {
    if status == 503 {
        return Response::rejected(NO_RESPONDERS, "no stream received the message");
    }
    let ack = json::parse(body).unwrap_or_default();
    match (ack.get("error"), ack["stream"].as_str()) {
        (Some(error), _) => error_of(error),
        (None, None | Some("")) => Response::rejected(
            NO_STREAM,
            "an ordinary subscriber responded to the message, not a JetStream stream",
        ),
        (None, Some(_)) if ack["duplicate"] == true => Response::Duplicate,
        (None, Some(_)) => Response::Stored,
    }
}

/// Explains why a published message got no response. `body` is the server's list of the streams that capture the
/// message's subject, such as `{"total":0,"streams":null}`.
pub(super) fn stream_names(status: u16, body: &[u8]) -> Response {
    let names = json::parse(body).unwrap_or_default();
    let streams = names["streams"].as_array().map_or(0, Vec::len);
    match (names.get("error"), names.get("total")) {
        (Some(error), _) => error_of(error),
        (None, Some(_)) if status != 503 && streams == 0 => {
            Response::rejected(NO_STREAM, "the server lists no stream for the subject")
        }
        (None, Some(_)) if streams > 0 => Response::rejected(
            STREAM_UNAVAILABLE,
            "a stream exists for the subject, but it does not respond to published messages",
        ),
        _ => Response::rejected(NO_RESPONDERS, "neither a stream nor the JetStream API responds"),
    }
}

fn error_of(error: &Value) -> Response {
    let code = error["err_code"].as_u64().unwrap_or_default();
    Response::rejected(
        &code.to_string(),
        error["description"].as_str().unwrap_or_default(),
    )
}

/// Converts the text of a server's `-ERR` message to a fault. Returns `None` if the text is not recognized.
pub(super) fn protocol_fault(error: &str) -> Option<Fault> {
    let error = error.to_ascii_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
    let code = match () {
        () if has(&["permissions violation"]) => NOT_ALLOWED,
        () if has(&["connections exceeded", "subscriptions exceeded"]) => CONNECTION_LIMIT,
        () if has(&["maximum payload"]) => TOO_LARGE,
        () if has(&["timeout", "stale connection", "slow consumer"]) => return Some(Fault::Broken),
        () if has(&["authorization", "authentication"]) => UNAUTHORIZED,
        () => return None,
    };
    Some(Fault::Code(code.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(response: Response) -> String {
        match response {
            Response::Stored => "stored".to_owned(),
            Response::Duplicate => "duplicate".to_owned(),
            Response::Rejected { code, .. } => code,
        }
    }

    #[test]
    fn a_message_is_stored_only_if_a_stream_says_so() {
        for (status, body, expected) in [
            (0, r#"{"stream":"events","seq":1}"#, "stored"),
            (0, r#"{"stream":"events","seq":1,"duplicate":true}"#, "duplicate"),
            (
                0,
                r#"{"error":{"code":400,"err_code":10054},"stream":"events"}"#,
                "10054",
            ),
            (0, r#"{"stream":""}"#, NO_STREAM),
            (0, "thanks", NO_STREAM),
            (503, "", NO_RESPONDERS),
        ] {
            assert_eq!(code(acknowledgement(status, body.as_bytes())), expected, "{body}");
        }
    }

    #[test]
    fn a_stream_is_missing_only_if_jetstream_says_so() {
        for (status, body, expected) in [
            (0, r#"{"total":0,"streams":null}"#, NO_STREAM),
            (0, r#"{"total":1,"streams":["events"]}"#, STREAM_UNAVAILABLE),
            (0, r#"{"error":{"code":503,"err_code":10008},"total":0}"#, "10008"),
            (0, r#"{"error":{"code":503,"err_code":10039},"total":0}"#, "10039"),
            (503, "", NO_RESPONDERS),
        ] {
            assert_eq!(code(stream_names(status, body.as_bytes())), expected, "{body}");
        }
    }

    #[test]
    fn protocol_errors_are_classified_by_their_text() {
        let code = |code: &str| Some(Fault::Code(code.to_owned()));
        for (error, expected) in [
            ("Authorization Violation", code(UNAUTHORIZED)),
            ("User Authentication Expired", code(UNAUTHORIZED)),
            ("Authentication Timeout", Some(Fault::Broken)),
            ("Stale Connection", Some(Fault::Broken)),
            (
                "Permissions Violation for Subscription to \"_INBOX.a.*\"",
                code(NOT_ALLOWED),
            ),
            (
                "maximum account active connections exceeded",
                code(CONNECTION_LIMIT),
            ),
            ("maximum subscriptions exceeded", code(CONNECTION_LIMIT)),
            ("Maximum Payload Violation", code(TOO_LARGE)),
            ("Secure Connection - TLS Required", None),
        ] {
            assert_eq!(protocol_fault(error), expected, "{error}");
        }
    }
}
