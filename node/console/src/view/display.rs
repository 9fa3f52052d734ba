//! Formats numbers, durations and API values as readable text.

use std::time::Duration;

use pushrail_api::v1::{Attempt, Cause, DeathReason};
use pushrail_model::route::NOTICE_PREFIX;

/// Formats a number with thousands separators, such as "14,827".
pub(crate) fn format_number(number: u64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", self::format_number(number / 1000), number % 1000),
    }
}

/// Formats a count with its noun, such as "1 delivery" or "402 deliveries".
pub(crate) fn count_with_noun(count: u64, singular: &str, plural: &str) -> String {
    format!(
        "{} {}",
        format_number(count),
        if count == 1 { singular } else { plural }
    )
}

/// Formats the percentage of attempts that succeeded. It is rounded down, so "100%" means that none failed.
pub(crate) fn format_success_rate(delivered: u64, failed: u64) -> String {
    match (delivered * 10_000).checked_div(delivered + failed) {
        None => "–".to_owned(),
        Some(share) if share.is_multiple_of(100) => format!("{}%", share / 100),
        Some(share) => format!("{}.{:02}%", share / 100, share % 100),
    }
}

/// Converts a duration from the API. A missing duration is zero.
pub(crate) fn duration_from_proto(length: Option<prost_types::Duration>) -> Duration {
    length
        .and_then(|length| length.try_into().ok())
        .unwrap_or_default()
}

/// Formats a duration, such as "38 ms", "2.1 s" or "5 min".
pub(crate) fn format_duration(length: Option<prost_types::Duration>) -> String {
    let exact = duration_from_proto(length);
    match exact.as_secs() {
        _ if length.is_none() => "–".to_owned(),
        0 => format!("{} ms", exact.as_millis()),
        seconds @ 1..10 => format!("{seconds}.{} s", exact.subsec_millis() / 100),
        seconds @ 10..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

/// Formats a size, such as "12 B" or "1.2 KiB".
pub(crate) fn format_bytes(count: u64) -> String {
    let unit = [(1_u64 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")]
        .into_iter()
        .find(|(unit, _)| count >= *unit);
    unit.map_or_else(
        || format!("{count} B"),
        |(unit, name)| format!("{}.{} {name}", count / unit, count % unit * 10 / unit),
    )
}

/// Returns the name of an enum value in lower case and without its prefix, such as "too_large".
pub(crate) fn short_enum_name(value: &str, prefix: &str) -> String {
    value.trim_start_matches(prefix).to_lowercase()
}

/// Capitalizes the first character.
pub(crate) fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .chain(chars)
        .collect()
}

/// Capitalizes the first character and ends the string with a full stop.
pub(crate) fn to_sentence(text: &str) -> String {
    let end = if text.ends_with('?') { "" } else { "." };
    format!("{}{end}", capitalize(text.trim_end_matches('.')))
}

/// Lists up to `shown_max` items, followed by the number of items that are not shown. `items` may be only the start of
/// a longer list, whose length is `total`.
pub(crate) fn format_truncated_list(items: &[String], shown_max: usize, total: usize) -> String {
    let shown = items.get(..shown_max).unwrap_or(items);
    match total.saturating_sub(shown.len()) {
        0 => shown.join(", "),
        rest => format!("{} and {rest} more", shown.join(", ")),
    }
}

/// Returns the first `bytes_max` bytes of a body as text. Escapes control characters, and characters that change the
/// direction of text.
pub(crate) fn format_body(body: &[u8], bytes_max: usize) -> String {
    let mut text = String::new();
    for character in String::from_utf8_lossy(body.get(..bytes_max).unwrap_or(body)).chars() {
        let is_bidi_control = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_bidi_control || (character.is_control() && !matches!(character, '\n' | '\r' | '\t')) {
            text.extend(character.escape_default())
        } else {
            text.push(character)
        }
    }
    if body.len() > bytes_max {
        text.push('…');
    }
    text
}

/// Returns the first `bytes_max` bytes of a string, without splitting a character.
pub(crate) fn truncate(text: &str, bytes_max: usize) -> String {
    format_body(text.as_bytes(), text.floor_char_boundary(bytes_max))
}

/// Returns a label such as "Notice: destination failing" for the type of a notice, or for a pattern of such types.
/// Other types and patterns are returned unchanged.
pub(crate) fn event_type_label(event_type: &str) -> String {
    match event_type.strip_prefix(NOTICE_PREFIX) {
        None => event_type.to_owned(),
        Some("**") => "All notices".to_owned(),
        Some(name) => format!("Notice: {}", name.replace(['.', '_'], " ")),
    }
}

/// Returns the label of each event type or pattern.
pub(crate) fn event_type_labels(patterns: &[String]) -> Vec<String> {
    patterns.iter().map(|pattern| event_type_label(pattern)).collect()
}

/// Describes a failure, such as "401, credential rejected".
pub(crate) fn describe_failure(status: Option<u32>, reason: Cause) -> String {
    status.map_or_else(
        || describe_cause(reason).to_owned(),
        |status| format!("{status}, {}", describe_cause(reason)),
    )
}

/// Describes a failed attempt. If it made no request, the description starts with "not sent".
pub(crate) fn describe_attempt_failure(attempt: &Attempt, cause: Cause) -> String {
    if attempt.not_sent && cause == Cause::Expired {
        "not sent in time".to_owned()
    } else if attempt.not_sent {
        format!("not sent, {}", describe_cause(cause))
    } else {
        describe_failure(attempt.status, cause)
    }
}

/// Formats the duration of an attempt's request, or a dash if it made none.
pub(crate) fn format_latency(attempt: &Attempt) -> String {
    format_duration(attempt.took.filter(|_| !attempt.not_sent))
}

/// Describes the cause of a failure.
pub(crate) fn describe_cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Duplicate => "already received",
        Cause::Network => "network error",
        Cause::Timeout => "timed out",
        Cause::Throttle => "throttled",
        Cause::Server => "server error",
        Cause::Auth => "credential rejected",
        Cause::Missing => "target not found",
        Cause::Rejected => "event rejected",
        Cause::TooLarge => "event too large",
        Cause::Bystander => "another event in the batch failed",
        Cause::Expired => "expired before it was sent",
        Cause::Script => "filter or transform failed",
        Cause::Unknown | Cause::Unspecified => "unknown cause",
    }
}

/// Explains why a delivery became a dead letter.
pub(crate) fn describe_dead_letter_reason(reason: DeathReason) -> &'static str {
    match reason {
        DeathReason::Permanent | DeathReason::Unspecified => {
            "The failure is permanent, so the delivery will not be retried automatically."
        }
        DeathReason::AttemptsExhausted => "The last attempt that the retry policy allows has failed.",
        DeathReason::WindowExhausted => {
            "There was no time left to deliver the event within the retry window."
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_failure_is_not_rounded_away() {
        assert_eq!(
            [
                format_success_rate(5_000_000, 1),
                format_success_rate(3, 0),
                format_success_rate(0, 0)
            ],
            ["99.99%", "100%", "–"]
        );
        assert_eq!(format_number(5_000_012), "5,000,012");
    }

    #[test]
    fn body_is_escaped_and_safely_truncated() {
        assert_eq!(format_body("a\0\u{202e}\n".as_bytes(), 99), "a\\u{0}\\u{202e}\n");
        assert_eq!(format_body("aü".as_bytes(), 2), "a\u{fffd}…");
    }
}
