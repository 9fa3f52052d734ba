//! Checks that a payload with a JSON content type is valid JSON. Nodes accept any bytes, so without this check, invalid
//! JSON would be noticed only by the receiver.

use serde::de::IgnoredAny;

use crate::v1::NewEvent;

/// Returns the parse error if the event has a JSON content type but its payload is not valid JSON.
pub fn fault(event: &NewEvent) -> Option<String> {
    let claims_json = event.content_type.is_empty() || is_json(&event.content_type);
    claims_json
        .then(|| find_json_syntax_error(&event.payload))
        .flatten()
}

/// Returns the syntax error in a JSON document, with its position. The message never quotes the document, which may be
/// private.
fn find_json_syntax_error(payload: &[u8]) -> Option<String> {
    if payload.starts_with("\u{feff}".as_bytes()) {
        return Some("it begins with a byte-order mark".to_owned());
    }
    match std::str::from_utf8(payload) {
        Ok(text) => {
            let error = serde_json::from_str::<IgnoredAny>(text).err()?;
            Some(error.to_string())
        }
        Err(error) => Some(format!("not UTF-8 at byte offset {}", error.valid_up_to())),
    }
}

/// Returns the warnings for an event's receipt.
pub fn warnings(event: &NewEvent) -> Vec<String> {
    if let Some(fault) = fault(event) {
        return vec![format!(
            "the content type is JSON, but the payload is not valid JSON ({fault}); it is delivered unchanged"
        )];
    }
    // `curl -d` labels every body as a form, and the HTTP API corrects that only if the body is valid JSON. Malformed
    // JSON therefore arrives here with the content type of a form.
    let looks_like_json = matches!(event.payload.trim_ascii_start().first(), Some(b'{' | b'['));
    let is_mislabelled = looks_like_json && event.content_type == "application/x-www-form-urlencoded";
    let fault = is_mislabelled
        .then(|| find_json_syntax_error(&event.payload))
        .flatten();
    let warning = |fault| {
        format!(
            "the payload looks like JSON, but is not valid JSON ({fault}); it is delivered unchanged, with the \
             content type application/x-www-form-urlencoded"
        )
    };
    fault.map(warning).into_iter().collect()
}

/// Whether a content type is JSON, such as `application/json; charset=utf-8` or `application/cloudevents+json`.
pub fn is_json(content_type: &str) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default();
    let media_type = media_type.trim().to_ascii_lowercase();
    media_type.ends_with("/json") || media_type.ends_with("+json")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload_error(content_type: &str, payload: &[u8]) -> Option<String> {
        fault(&NewEvent {
            content_type: content_type.to_owned(),
            payload: payload.to_vec().into(),
            ..NewEvent::default()
        })
    }

    #[test]
    fn invalid_json_error_includes_position() {
        for (payload, expected) in [
            (&b"{total:12}"[..], "line 1 column 2"),
            (b"{\"a\":1}\n{\"a\":2}", "line 2 column 1"),
            (b"{'a':1}", "line 1 column 2"),
            (b"", "EOF"),
            (b"\xef\xbb\xbf{}", "byte-order mark"),
            (b"\"\xe9\"", "byte offset 1"),
            (b"\xff\xfe{\0}\0", "byte offset 0"),
        ] {
            let fault = payload_error("application/json", payload).unwrap_or_default();
            assert!(fault.contains(expected), "{payload:?}: {fault}");
        }
        for content_type in ["Application/JSON; charset=utf-8", "application/cloudevents+json"] {
            assert!(
                payload_error(content_type, b"{total:12}").is_some(),
                "{content_type}"
            );
        }
        assert_eq!(payload_error("text/plain", b"{total:12}"), None);
        for good in [&b"{\"total\":12}"[..], b"null", b" [1e400]\n", b"-5"] {
            assert_eq!(payload_error("application/json", good), None, "{good:?}");
        }
    }
}
