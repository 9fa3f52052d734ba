//! What NATS and its JetStream say of messages, read. Pure.

use pushrail_model::json;
use serde_json::Value;

use crate::adapter::detail_of;
use crate::queues::nats::rules::{self, CROWDED, NO_STREAM, NOBODY, NOT_ALLOWED, STREAM_AWAY, UNAUTHORIZED};

/// What the server says of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Stored,
    Refused { code: String, words: String },
}

impl Answer {
    /// Shortens the server's message, since each event of a batch may keep a copy.
    pub(super) fn refused(code: &str, words: impl AsRef<str>) -> Self {
        Self::Refused {
            code: code.to_owned(),
            words: detail_of(words.as_ref()),
        }
    }
}

/// Reads an acknowledgement: `{"stream":"events","seq":1}` or `{"error":{"err_code":10054,"description":"…"}}`.
pub(super) fn read(status: u16, body: &[u8]) -> Answer {
    if status == 503 {
        return Answer::refused(NOBODY, "nobody took the message");
    }
    let said = json::parse(body).unwrap_or_default();
    match (said.get("error"), said.get("stream")) {
        (None, Some(_)) => Answer::Stored,
        (Some(error), _) => error_of(error),
        (None, None) => Answer::refused(NO_STREAM, "what took the message is no stream"),
    }
}

/// Reads which streams take a subject that nobody answered for: `{"total":0,"streams":null}`.
pub(super) fn read_names(status: u16, body: &[u8]) -> Answer {
    let said = json::parse(body).unwrap_or_default();
    let streams = said.get("streams").and_then(Value::as_array).map_or(0, Vec::len);
    match (said.get("error"), said.get("total")) {
        (Some(error), _) => error_of(error),
        (None, Some(_)) if status != 503 && streams == 0 => {
            Answer::refused(NO_STREAM, "no stream takes this subject")
        }
        (None, Some(_)) if streams > 0 => Answer::refused(STREAM_AWAY, "nobody answers for the stream"),
        _ => Answer::refused(NOBODY, "nobody took the message, and JetStream does not answer"),
    }
}

fn error_of(error: &Value) -> Answer {
    let number = |name| error.get(name).and_then(Value::as_u64).unwrap_or_default();
    let words = error.get("description").and_then(Value::as_str);
    Answer::refused(
        &rules::code(number("err_code"), number("code")),
        words.unwrap_or_default(),
    )
}

/// The code of an error that greets us; `None`: it says nothing of who we are.
pub(super) fn refusal(words: &str) -> Option<&'static str> {
    let words = words.to_ascii_lowercase();
    let has = |part| words.contains(part);
    match () {
        () if has("permissions violation") => Some(NOT_ALLOWED),
        () if has("connections exceeded") => Some(CROWDED),
        () if has("timeout") => None,
        () if has("authorization") || has("authentication") => Some(UNAUTHORIZED),
        () => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queues::nats::rules::FAILED;

    fn code(answer: Answer) -> String {
        match answer {
            Answer::Stored => "stored".to_owned(),
            Answer::Refused { code, .. } => code,
        }
    }

    #[test]
    fn a_message_counts_as_stored_only_if_a_stream_says_so() {
        for (status, body, told) in [
            (0, r#"{"stream":"events","seq":1}"#, "stored"),
            (0, r#"{"stream":"events","seq":1,"duplicate":true}"#, "stored"),
            (
                0,
                r#"{"error":{"code":400,"err_code":10054,"description":"too large"}}"#,
                "10054",
            ),
            (0, r#"{"error":{"code":503,"err_code":10163}}"#, FAILED),
            (0, r#"{"error":{"code":400,"err_code":10999}}"#, "10999"),
            (0, "thanks", NO_STREAM),
            (503, "", NOBODY),
        ] {
            assert_eq!(code(read(status, body.as_bytes())), told, "{body}");
        }
    }

    #[test]
    fn a_stream_is_missing_only_if_jetstream_says_so() {
        for (status, body, told) in [
            (0, r#"{"total":0,"streams":null}"#, NO_STREAM),
            (0, r#"{"total":1,"streams":["events"]}"#, STREAM_AWAY),
            (0, r#"{"error":{"code":503,"err_code":10008},"total":0}"#, "10008"),
            (0, r#"{"error":{"code":503,"err_code":10039},"total":0}"#, "10039"),
            (503, "", NOBODY),
        ] {
            assert_eq!(code(read_names(status, body.as_bytes())), told, "{body}");
        }
    }

    #[test]
    fn only_some_errors_that_greet_us_say_who_may_come_in() {
        for (words, told) in [
            ("Authorization Violation", Some(UNAUTHORIZED)),
            ("User Authentication Expired", Some(UNAUTHORIZED)),
            ("Authentication Timeout", None),
            (
                "Permissions Violation for Subscription to \"_INBOX.a.*\"",
                Some(NOT_ALLOWED),
            ),
            ("maximum connections exceeded", Some(CROWDED)),
            ("Secure Connection - TLS Required", None),
        ] {
            assert_eq!(refusal(words), told, "{words}");
        }
    }
}
