//! Formats the line that `pushrail listen` prints for an event: its time, id and type, and the local program's
//! response.

use pushrail_api::json::of;
use pushrail_api::v1::{Event, TestDestinationResponse};
use serde_json::Value;

use crate::times::{self, Times};
use crate::{format, json as to_json};

/// The maximum number of characters of a response body that a line shows. `-o json` does not apply this limit.
const BODY_LETTERS_MAX: usize = 200;
/// The width of the type column. Most event types fit, so that the lines align.
const TYPE_WIDTH: usize = 16;

/// Formats the human-readable line.
pub(super) fn text(times: &Times, event: &Event, came: Option<&TestDestinationResponse>) -> String {
    let came = match came {
        Some(came) => answer(came),
        None => format::bytes(event.payload.len()),
    };
    let line = format!(
        "{}  {}  {:TYPE_WIDTH$}  {came}",
        times.moment(event.accepted),
        event.event,
        event.event_type
    );
    format::one_line(&line)
}

/// Formats the status and the latency of the local program's response. If forwarding failed, adds the reason.
fn answer(came: &TestDestinationResponse) -> String {
    let status = came
        .answer
        .as_ref()
        .map_or("---".to_owned(), |answer| answer.status.to_string());
    let took = times::length_of(came.took).map(times::length).unwrap_or_default();
    let mut text = format!("{status}  {took}");
    if let Some(failure) = &came.failure {
        text.push_str(&format!("  {}", failure.why));
        let Some(answer) = &came.answer else {
            return format!("{text} ({})", came.detail);
        };
        let body = String::from_utf8_lossy(&answer.excerpt);
        let mut letters = body.trim().chars();
        let begin: String = letters.by_ref().take(BODY_LETTERS_MAX).collect();
        if !begin.is_empty() {
            let rest = if letters.next().is_some() { "…" } else { "" };
            text.push_str(&format!(": {begin}{rest}"));
        }
    }
    text
}

/// Returns the event and the local program's response as one JSON object. The response has the same fields as in the
/// output of `destinations test`.
pub(super) fn json(event: &Event, came: Option<&TestDestinationResponse>) -> Value {
    let mut object = serde_json::Map::new();
    object.insert("event".to_owned(), to_json::event(event, true));
    if let Some(came) = came {
        let mut came = of(came);
        for name in ["answer", "failure", "took", "detail", "remote"] {
            object.insert(name.to_owned(), came[name].take());
        }
    }
    Value::Object(object)
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Failure, TestAnswer};

    use super::*;
    use crate::times::tests::{fixed, proto};

    fn event() -> Event {
        Event {
            event: "evt_1".to_owned(),
            event_type: "order.paid".to_owned(),
            payload: "{}".into(),
            accepted: proto("2026-11-24T12:03:11Z"),
            ..Event::default()
        }
    }

    fn came(status: u32, body: &str, why: &str) -> TestDestinationResponse {
        TestDestinationResponse {
            answer: (status > 0).then(|| TestAnswer {
                status,
                excerpt: body.to_owned().into(),
                ..TestAnswer::default()
            }),
            failure: (!why.is_empty()).then(|| Failure {
                why: why.to_owned(),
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
    fn a_line_has_time_id_type_status_and_latency_and_says_why_an_event_failed() {
        let begin = "14:03:11 +02:00  evt_1  order.paid        ";
        let mut silent = came(0, "", "no connection");
        silent.detail = "localhost:3000: refused".to_owned();
        let long = "x".repeat(300);
        for (came, expected) in [
            (None, "2 B".to_owned()),
            (Some(came(200, "thanks", "")), "200  12 ms".to_owned()),
            (
                Some(came(500, "no such\ntable\n", "its own fault")),
                "500  12 ms  its own fault: no such\\ntable".to_owned(),
            ),
            (
                Some(came(400, &long, "refused")),
                format!("400  12 ms  refused: {}…", "x".repeat(200)),
            ),
            (
                Some(silent),
                "---  12 ms  no connection (localhost:3000: refused)".to_owned(),
            ),
        ] {
            assert_eq!(
                text(&fixed(), &event(), came.as_ref()),
                format!("{begin}{expected}")
            );
        }
    }

    #[test]
    fn an_object_has_the_event_and_what_came_back() {
        let shown = json(&event(), None);
        let forwarded = json(&event(), Some(&came(500, "no", "its own fault")));

        assert_eq!(shown["event"]["payload"]["text"], "{}");
        assert_eq!(shown.as_object().unwrap().len(), 1);
        assert_eq!(forwarded["answer"]["status"], 500);
        assert_eq!(forwarded["answer"]["excerpt"], "no");
        assert_eq!(forwarded["failure"]["why"], "its own fault");
        assert_eq!(forwarded["took"], "0.012s");
    }
}
