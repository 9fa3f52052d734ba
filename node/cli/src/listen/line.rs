//! Formats the line that `pushrail listen` prints for an event: its time, id and type, and the local program's
//! response.

use pushrail_api::json::of;
use pushrail_api::v1::{Event, TestDestinationResponse};
use serde_json::Value;

use crate::times::{self, TimeFormatter};
use crate::{format, json as to_json};

/// The maximum number of characters of a response body that a line shows. `-o json` does not apply this limit.
const BODY_CHARS_MAX: usize = 200;
/// The width of the type column. Most event types fit, so that the lines align.
const TYPE_WIDTH: usize = 16;

/// Formats the human-readable line.
pub(super) fn format_event_line(
    times: &TimeFormatter,
    event: &Event,
    forwarded: Option<&TestDestinationResponse>,
) -> String {
    let forwarded = match forwarded {
        Some(forwarded) => format_response(forwarded),
        None => format::format_bytes(event.payload.len()),
    };
    let line = format!(
        "{}  {}  {:TYPE_WIDTH$}  {forwarded}",
        times.format_time(event.accepted),
        event.event,
        event.event_type
    );
    format::escape_to_one_line(&line)
}

/// Formats the status and the latency of the local program's response. If forwarding failed, adds the reason.
fn format_response(forwarded: &TestDestinationResponse) -> String {
    let status = forwarded
        .answer
        .as_ref()
        .map_or("---".to_owned(), |response| response.status.to_string());
    let took = times::duration_from_proto(forwarded.took)
        .map(times::format_duration)
        .unwrap_or_default();
    let mut text = format!("{status}  {took}");
    if let Some(failure) = &forwarded.failure {
        text.push_str(&format!("  {}", failure.why));
        let Some(response) = &forwarded.answer else {
            return format!("{text} ({})", forwarded.detail);
        };
        let body = String::from_utf8_lossy(&response.excerpt);
        let mut chars = body.trim().chars();
        let prefix: String = chars.by_ref().take(BODY_CHARS_MAX).collect();
        if !prefix.is_empty() {
            let rest = if chars.next().is_some() { "…" } else { "" };
            text.push_str(&format!(": {prefix}{rest}"));
        }
    }
    text
}

/// Returns the event and the local program's response as one JSON object. The response has the same fields as in the
/// output of `destinations test`.
pub(super) fn to_json(event: &Event, forwarded: Option<&TestDestinationResponse>) -> Value {
    let mut object = serde_json::Map::new();
    object.insert("event".to_owned(), to_json::from_event(event, true));
    if let Some(forwarded) = forwarded {
        let mut forwarded = of(forwarded);
        for name in ["answer", "failure", "took", "detail", "remote"] {
            object.insert(name.to_owned(), forwarded[name].take());
        }
    }
    Value::Object(object)
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Failure, TestAnswer};

    use super::*;
    use crate::times::tests::{fixed_formatter, proto_timestamp};

    fn event() -> Event {
        Event {
            event: "evt_1".to_owned(),
            event_type: "order.paid".to_owned(),
            payload: "{}".into(),
            accepted: proto_timestamp("2026-11-24T12:03:11Z"),
            ..Event::default()
        }
    }

    fn forward_result(status: u32, body: &str, reason: &str) -> TestDestinationResponse {
        TestDestinationResponse {
            answer: (status > 0).then(|| TestAnswer {
                status,
                excerpt: body.to_owned().into(),
                ..TestAnswer::default()
            }),
            failure: (!reason.is_empty()).then(|| Failure {
                why: reason.to_owned(),
                ..Failure::default()
            }),
            took: Some(prost_types::Duration {
                seconds: 0,
                nanos: 12_000_000,
            }),
            ..TestDestinationResponse::default()
        }
    }

    #[test]
    fn line_shows_event_status_and_failure() {
        let prefix = "14:03:11 +02:00  evt_1  order.paid        ";
        let mut silent = forward_result(0, "", "no connection");
        silent.detail = "localhost:3000: refused".to_owned();
        let long = "x".repeat(300);
        for (forwarded, expected) in [
            (None, "2 B".to_owned()),
            (Some(forward_result(200, "thanks", "")), "200  12 ms".to_owned()),
            (
                Some(forward_result(500, "no such\ntable\n", "its own fault")),
                "500  12 ms  its own fault: no such\\ntable".to_owned(),
            ),
            (
                Some(forward_result(400, &long, "refused")),
                format!("400  12 ms  refused: {}…", "x".repeat(200)),
            ),
            (
                Some(silent),
                "---  12 ms  no connection (localhost:3000: refused)".to_owned(),
            ),
        ] {
            assert_eq!(
                format_event_line(&fixed_formatter(), &event(), forwarded.as_ref()),
                format!("{prefix}{expected}")
            );
        }
    }

    #[test]
    fn json_has_event_and_response() {
        let shown = to_json(&event(), None);
        let forwarded = to_json(&event(), Some(&forward_result(500, "no", "its own fault")));

        assert_eq!(shown["event"]["payload"]["text"], "{}");
        assert_eq!(shown.as_object().unwrap().len(), 1);
        assert_eq!(forwarded["answer"]["status"], 500);
        assert_eq!(forwarded["answer"]["excerpt"], "no");
        assert_eq!(forwarded["failure"]["why"], "its own fault");
        assert_eq!(forwarded["took"], "0.012s");
    }
}
