//! Formats numbers, durations and API values as readable text.

use std::time::Duration;

use pushrail_api::v1::{Cause, DeathReason};

/// "14,827".
pub(crate) fn number(number: u64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", self::number(number / 1000), number % 1000),
    }
}

/// "1 delivery", "402 deliveries".
pub(crate) fn count(count: u64, one: &str, many: &str) -> String {
    format!("{} {}", number(count), if count == 1 { one } else { many })
}

/// The share of attempts that succeeded. It is rounded down, so that "100 %" means all.
pub(crate) fn success(delivered: u64, failed: u64) -> String {
    match (delivered * 10_000).checked_div(delivered + failed) {
        None => "–".to_owned(),
        Some(share) if share.is_multiple_of(100) => format!("{} %", share / 100),
        Some(share) => format!("{}.{:02} %", share / 100, share % 100),
    }
}

/// A duration of the API; zero where it is absent.
pub(crate) fn duration(length: Option<prost_types::Duration>) -> Duration {
    length
        .and_then(|length| length.try_into().ok())
        .unwrap_or_default()
}

/// "38 ms", "2.1 s", "5 min".
pub(crate) fn length(length: Option<prost_types::Duration>) -> String {
    let exact = duration(length);
    match exact.as_secs() {
        _ if length.is_none() => "–".to_owned(),
        0 => format!("{} ms", exact.as_millis()),
        seconds @ 1..10 => format!("{seconds}.{} s", exact.subsec_millis() / 100),
        seconds @ 10..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

/// "12 B", "1.2 KiB".
pub(crate) fn bytes(count: u64) -> String {
    let unit = [(1_u64 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")]
        .into_iter()
        .find(|(unit, _)| count >= *unit);
    unit.map_or_else(
        || format!("{count} B"),
        |(unit, name)| format!("{}.{} {name}", count / unit, count % unit * 10 / unit),
    )
}

/// The name of an enum's value without its prefix: "too_large".
pub(crate) fn name(value: &str, prefix: &str) -> String {
    value.trim_start_matches(prefix).to_lowercase()
}

/// The text with a capital letter.
pub(crate) fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .chain(letters)
        .collect()
}

/// The text with a capital letter and a full stop.
pub(crate) fn sentence(text: &str) -> String {
    format!("{}.", capital(text.trim_end_matches('.')))
}

/// The beginning of a body as text. Characters that are invisible or turn the writing around are spelt out.
pub(crate) fn body(body: &[u8], bytes_max: usize) -> String {
    let mut text = String::new();
    for letter in String::from_utf8_lossy(body.get(..bytes_max).unwrap_or(body)).chars() {
        let turns = matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        match turns || (letter.is_control() && !matches!(letter, '\n' | '\r' | '\t')) {
            true => text.extend(letter.escape_default()),
            false => text.push(letter),
        }
    }
    if body.len() > bytes_max {
        text.push('…');
    }
    text
}

/// "401, credential refused".
pub(crate) fn failure(status: Option<u32>, why: Cause) -> String {
    status.map_or_else(
        || cause(why).to_owned(),
        |status| format!("{status}, {}", cause(why)),
    )
}

/// What happened.
pub(crate) fn cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Duplicate => "had it already",
        Cause::Network => "no connection",
        Cause::Timeout => "no answer in time",
        Cause::Throttle => "asked to slow down",
        Cause::Server => "receiver failed",
        Cause::Auth => "credential refused",
        Cause::Missing => "target not found",
        Cause::Rejected => "event refused",
        Cause::TooLarge => "event too large",
        Cause::Bystander => "failed with its batch",
        Cause::Expired => "expired unsent",
        Cause::Script => "script failed",
        Cause::Unknown | Cause::Unspecified => "unknown cause",
    }
}

/// Why a delivery is dead.
pub(crate) fn death(reason: DeathReason) -> &'static str {
    match reason {
        DeathReason::Permanent | DeathReason::Unspecified => "The failure is permanent.",
        DeathReason::AttemptsExhausted => "The last retry failed too.",
        DeathReason::WindowExhausted => "The time for retries is over.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failure_in_millions_is_not_rounded_away() {
        assert_eq!(
            [success(5_000_000, 1), success(3, 0), success(0, 0)],
            ["99.99 %", "100 %", "–"]
        );
        assert_eq!(number(5_000_012), "5,000,012");
    }

    #[test]
    fn a_body_hides_nothing_and_may_be_cut_anywhere() {
        assert_eq!(body("a\0\u{202e}\n".as_bytes(), 99), "a\\u{0}\\u{202e}\n");
        assert_eq!(body("aü".as_bytes(), 2), "a\u{fffd}…");
    }
}
