//! Parses the acknowledgements and errors of NATS and JetStream. The functions are pure.

use pushrail_model::json;
use serde_json::Value;

use crate::adapter::{SendFault, format_attempt_log_detail};
use crate::queues::nats::rules::{
    CONNECTION_LIMIT, NO_RESPONDERS, NO_STREAM, NOT_ALLOWED, STREAM_UNAVAILABLE, TOO_LARGE, UNAUTHORIZED,
};

/// The server's response to one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PublishResponse {
    Stored,
    /// The stream dropped the message, because the stream has already seen the message's id.
    Duplicate,
    Rejected {
        code: String,
        detail: String,
    },
}

impl PublishResponse {
    /// Creates a rejection. The server's message is truncated, because each event of a batch may keep a copy of it.
    pub(super) fn rejection(code: &str, detail: impl AsRef<str>) -> Self {
        Self::Rejected {
            code: code.to_owned(),
            detail: format_attempt_log_detail(detail.as_ref()),
        }
    }

    /// Whether this is a rejection with one of these codes.
    pub(super) fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Rejected { code, .. } if codes.contains(&code.as_str()))
    }
}

/// Parses an acknowledgement: `{"stream":"events","seq":1}` or `{"error":{"err_code":10054,"description":"…"}}`.
pub(super) fn parse_ack(status: u16, body: &[u8]) -> PublishResponse {
    if status == 503 {
        return PublishResponse::rejection(NO_RESPONDERS, "no stream received the message");
    }
    let ack = json::parse(body).unwrap_or_default();
    match (ack.get("error"), ack["stream"].as_str()) {
        (Some(error), _) => parse_api_error(error),
        (None, None | Some("")) => PublishResponse::rejection(
            NO_STREAM,
            "an ordinary subscriber responded to the message, not a JetStream stream",
        ),
        (None, Some(_)) if ack["duplicate"] == true => PublishResponse::Duplicate,
        (None, Some(_)) => PublishResponse::Stored,
    }
}

/// Explains why a published message got no response. `body` is the server's list of the streams that capture the
/// message's subject, such as `{"total":0,"streams":null}`.
pub(super) fn diagnose_from_stream_names(status: u16, body: &[u8]) -> PublishResponse {
    let names = json::parse(body).unwrap_or_default();
    let streams = names["streams"].as_array().map_or(0, Vec::len);
    match (names.get("error"), names.get("total")) {
        (Some(error), _) => parse_api_error(error),
        (None, Some(_)) if status != 503 && streams == 0 => {
            PublishResponse::rejection(NO_STREAM, "the server lists no stream for the subject")
        }
        (None, Some(_)) if streams > 0 => PublishResponse::rejection(
            STREAM_UNAVAILABLE,
            "a stream exists for the subject, but it does not respond to published messages",
        ),
        _ => PublishResponse::rejection(NO_RESPONDERS, "neither a stream nor the JetStream API responds"),
    }
}

fn parse_api_error(error: &Value) -> PublishResponse {
    let code = error["err_code"].as_u64().unwrap_or_default();
    PublishResponse::rejection(
        &code.to_string(),
        error["description"].as_str().unwrap_or_default(),
    )
}

/// Converts the text of a server's `-ERR` message to a fault. Returns `None` if the text is not recognized.
pub(super) fn classify_protocol_error(error: &str) -> Option<SendFault> {
    let error = error.to_ascii_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
    let code = match () {
        () if has(&["permissions violation"]) => NOT_ALLOWED,
        () if has(&["connections exceeded", "subscriptions exceeded"]) => CONNECTION_LIMIT,
        () if has(&["maximum payload"]) => TOO_LARGE,
        () if has(&["timeout", "stale connection", "slow consumer"]) => return Some(SendFault::Broken),
        () if has(&["authorization", "authentication"]) => UNAUTHORIZED,
        () => return None,
    };
    Some(SendFault::Code(code.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_code(response: PublishResponse) -> String {
        match response {
            PublishResponse::Stored => "stored".to_owned(),
            PublishResponse::Duplicate => "duplicate".to_owned(),
            PublishResponse::Rejected { code, .. } => code,
        }
    }

    #[test]
    fn message_is_stored_only_with_stream_ack() {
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
            assert_eq!(
                response_code(parse_ack(status, body.as_bytes())),
                expected,
                "{body}"
            );
        }
    }

    #[test]
    fn missing_stream_needs_jetstream_confirmation() {
        for (status, body, expected) in [
            (0, r#"{"total":0,"streams":null}"#, NO_STREAM),
            (0, r#"{"total":1,"streams":["events"]}"#, STREAM_UNAVAILABLE),
            (0, r#"{"error":{"code":503,"err_code":10008},"total":0}"#, "10008"),
            (0, r#"{"error":{"code":503,"err_code":10039},"total":0}"#, "10039"),
            (503, "", NO_RESPONDERS),
        ] {
            assert_eq!(
                response_code(diagnose_from_stream_names(status, body.as_bytes())),
                expected,
                "{body}"
            );
        }
    }

    #[test]
    fn classifies_protocol_errors_by_text() {
        let code = |code: &str| Some(SendFault::Code(code.to_owned()));
        for (error, expected) in [
            ("Authorization Violation", code(UNAUTHORIZED)),
            ("User Authentication Expired", code(UNAUTHORIZED)),
            ("Authentication Timeout", Some(SendFault::Broken)),
            ("Stale Connection", Some(SendFault::Broken)),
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
            assert_eq!(classify_protocol_error(error), expected, "{error}");
        }
    }
}
