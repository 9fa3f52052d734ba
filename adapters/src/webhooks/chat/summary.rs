//! Summarizes an event as a few lines of text, which fit into a message of every chat service.

use std::fmt;

use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::adapter::OutgoingEvent;
use crate::envelope;

/// The maximum length of a title. Slack allows 150 characters, and Discord allows 256 after escaping.
const TITLE_CHARS_MAX: usize = 120;
/// The maximum size of the escaped lines. It leaves room for `OMITTED` within the lowest limit, Slack's 3,000 characters.
const TEXT_BYTES_MAX: usize = 2900;
/// The maximum number of lines from a payload, so that one message does not fill the screen.
const LINES_MAX: usize = 20;
/// The maximum length of a line. Even if all its characters are escaped, one line fits into `TEXT_BYTES_MAX`.
const LINE_CHARS_MAX: usize = 500;
/// The maximum length of a field's name, which leaves most of a line for the value.
const NAME_CHARS_MAX: usize = 60;
/// How many levels of objects and arrays are listed field by field. Deeper levels are shown as JSON.
const DEPTH_MAX: usize = 4;
/// The last line if the payload has more than the summary shows.
const OMITTED: &str = "… (shortened)";

/// The text of a message. No part of it is empty, because the services reject empty text.
pub(super) struct EventSummary {
    /// The event's type, or a description of a notice.
    pub(super) title: String,
    /// The escaped content of the payload.
    pub(super) lines: Vec<String>,
    /// The event's id and time.
    pub(super) footer: String,
}

impl EventSummary {
    /// Summarizes an event. `escape` is applied to all text from the payload.
    pub(super) fn new(event: &OutgoingEvent<'_>, escape: fn(&str) -> String) -> Self {
        let mut lines = Vec::new();
        let mut bytes = 0;
        for line in payload_lines(&event.body) {
            let line = escape(&line);
            bytes += line.len() + 1;
            if bytes > TEXT_BYTES_MAX || lines.len() == LINES_MAX {
                lines.push(OMITTED.to_owned());
                break;
            }
            lines.push(line);
        }
        if lines.is_empty() {
            lines.push("(empty)".to_owned());
        }
        let footer = match envelope::to_datetime(event.occurred_at()) {
            Ok(time) => format!("{} · {}", event.event_id, time.strftime("%Y-%m-%d %H:%M:%S UTC")),
            Err(_) => event.event_id.clone(),
        };
        Self {
            title: to_line(title(event.event_type), TITLE_CHARS_MAX),
            lines,
            footer,
        }
    }
}

fn title(event_type: &str) -> &str {
    match event_type {
        "pushrail.test" => "Test event",
        "pushrail.destination.degraded" => "A destination is degraded",
        "pushrail.destination.failing" => "A destination is failing",
        "pushrail.destination.recovered" => "A destination has recovered",
        "pushrail.destination.disabling" => "A destination will be disabled if it keeps failing",
        "pushrail.destination.disabled" => "A destination was disabled",
        "pushrail.destination.certificate_expiring" => "A client certificate is about to expire",
        "pushrail.dead_letter.created" => "Events could not be delivered",
        "pushrail.dead_letter.expiring" => "Undelivered events are about to expire",
        "pushrail.replay.finished" => "A replay has finished",
        other => other,
    }
}

/// Returns the first lines of a payload. There are more than `LINES_MAX` if the payload has more.
fn payload_lines(payload: &[u8]) -> Vec<String> {
    let Ok(text) = str::from_utf8(payload) else {
        return vec![format!("({} bytes of binary data)", payload.len())];
    };
    if let Ok(json) = serde_json::from_str::<&RawValue>(text)
        && json.get().starts_with(['{', '['])
    {
        let mut lines = Vec::new();
        list_fields("", json, 0, &mut lines);
        return lines;
    }
    let string = serde_json::from_str::<String>(text);
    let lines = string.as_deref().unwrap_or(text).lines();
    let lines = lines.map(|line| to_line(line, LINE_CHARS_MAX));
    lines
        .filter(|line| !line.trim().is_empty())
        .take(LINES_MAX + 1)
        .collect()
}

/// Adds a line such as `items[0].price: 12.50` for each value. Fields keep their order, and numbers keep their digits.
fn list_fields(path: &str, json: &RawValue, depth: usize, lines: &mut Vec<String>) {
    if lines.len() > LINES_MAX {
        return;
    }
    let json = json.get();
    if depth < DEPTH_MAX
        && json.starts_with(['{', '['])
        && let Ok(members) = serde_json::Deserializer::from_str(json).deserialize_any(FirstMembers)
        && !members.is_empty()
    {
        for (suffix, value) in members {
            list_fields(&format!("{path}{suffix}"), value, depth + 1, lines);
        }
        return;
    }
    let string = serde_json::from_str::<String>(json);
    let value = string.as_deref().unwrap_or(json);
    let separator = if path.is_empty() { "" } else { ": " };
    let name = path.strip_prefix('.').unwrap_or(path);
    lines.push(to_line(&format!("{name}{separator}{value}"), LINE_CHARS_MAX));
}

/// Shortens text, and replaces the characters that could start a new line or reverse the direction of the text.
fn to_line(text: &str, chars_max: usize) -> String {
    let mut characters = text.chars().map(|character| match character {
        '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => ' ',
        _ if character.is_control() => ' ',
        _ => character,
    });
    let mut line: String = characters.by_ref().take(chars_max).collect();
    if characters.next().is_some() {
        line.pop();
        line.push('…');
    }
    line
}

/// Reads up to `LINES_MAX + 1` members of an object or array, each with its part of a path: `.name` or `[index]`.
struct FirstMembers;

impl<'de> Visitor<'de> for FirstMembers {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((name, value)) = object.next_entry::<String, &RawValue>()? {
            members.push((format!(".{}", to_line(&name, NAME_CHARS_MAX)), value));
            if members.len() > LINES_MAX {
                while object.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
                break;
            }
        }
        Ok(members)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some(value) = array.next_element::<&RawValue>()? {
            if members.len() <= LINES_MAX {
                members.push((format!("[{}]", members.len()), value));
            }
        }
        Ok(members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn summarizes_each_kind_of_payload() {
        let cases: [(&[u8], &str); 7] = [
            (
                br#" {"z":12.50,"a":[{"id":12345678901234567890123}],"note":"a\nb\u202e!","tags":[]}"#,
                "z: 12.50|a[0].id: 12345678901234567890123|note: a b !|tags: []",
            ),
            (b"[[[[[1]]]]]", "[0][0][0][0]: [1]"),
            (b"{}", "{}"),
            (br#""one\ntwo""#, "one|two"),
            (b"{one\r\n\r\ntwo", "{one|two"),
            (b" \n", "(empty)"),
            (b"\xff\x00", "(2 bytes of binary data)"),
        ];
        for (payload, expected) in cases {
            let summary = EventSummary::new(&sample_event("evt_1", payload), str::to_owned);

            assert_eq!(summary.lines.join("|"), expected);
            assert_eq!(summary.footer, "evt_1 · 2021-02-25 15:02:10 UTC");
        }
    }
}
