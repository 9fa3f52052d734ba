//! Prints and parses times and durations: "14:03:11 +02:00, in 4 m 12 s", "2h", "1s".

use std::time::{Duration, SystemTime};

use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// The formats that [`TimeFormatter::parse_time`] accepts, as listed in error messages.
const TIME_FORMATS: &str = "a time (2026-11-24 10:00, 2026-11-24T10:00:00Z, or 10:00 for today), a date \
                            (2026-11-24, yesterday) or a duration (2h)";

/// The time zone and the current time.
#[derive(Clone, Debug)]
pub(crate) struct TimeFormatter {
    zone: TimeZone,
    now: Timestamp,
}

impl TimeFormatter {
    /// Creates a `TimeFormatter` for the current time, in UTC if `utc` is set and otherwise in the local time zone.
    pub(crate) fn new(utc: bool) -> Self {
        Self {
            zone: if utc { TimeZone::UTC } else { TimeZone::system() },
            now: Timestamp::try_from(SystemTime::now()).unwrap_or(Timestamp::UNIX_EPOCH),
        }
    }

    /// Returns a copy that uses `now`, the cluster's clock, as the current time. Relative times are then correct even
    /// if this machine's clock is wrong.
    #[must_use]
    pub(crate) fn with_now(&self, now: Option<prost_types::Timestamp>) -> Self {
        Self {
            zone: self.zone.clone(),
            now: now.and_then(from_proto).unwrap_or(self.now),
        }
    }

    /// Prints a time, with the date unless it is today.
    pub(crate) fn format_time(&self, timestamp: Option<prost_types::Timestamp>) -> String {
        let Some(timestamp) = timestamp.and_then(from_proto) else {
            return "-".to_owned();
        };
        let shown = timestamp.to_zoned_datetime(self.zone.clone());
        let today = self.now.to_zoned_datetime(self.zone.clone()).date();
        let form = if shown.date() == today {
            "%H:%M:%S %:z"
        } else {
            "%Y-%m-%d %H:%M:%S %:z"
        };
        shown.strftime(form).to_string()
    }

    /// Formats a time without its UTC offset, for a narrow table.
    pub(crate) fn format_without_offset(&self, timestamp: Option<prost_types::Timestamp>) -> String {
        let full = self.format_time(timestamp);
        full.rsplit_once(' ')
            .map_or(full.clone(), |(brief, _)| brief.to_owned())
    }

    /// Prints a time in absolute and relative form: "14:03:11 +02:00, in 4 m 12 s".
    pub(crate) fn format_with_relative(&self, timestamp: Option<prost_types::Timestamp>) -> String {
        match self.format_relative(timestamp) {
            Some(distance) => format!("{}, {distance}", self.format_time(timestamp)),
            None => self.format_time(timestamp),
        }
    }

    /// Prints a relative time: "in 4 m 12 s", "4 m 12 s ago", "now".
    pub(crate) fn format_relative(&self, timestamp: Option<prost_types::Timestamp>) -> Option<String> {
        let timestamp = timestamp.and_then(from_proto)?;
        let distance = timestamp.duration_since(self.now);
        let length = format_duration(distance.unsigned_abs());
        Some(if distance.unsigned_abs() < Duration::from_millis(50) {
            "now".to_owned()
        } else if distance.is_positive() {
            format!("in {length}")
        } else {
            format!("{length} ago")
        })
    }

    /// Whether a time is in the past.
    pub(crate) fn is_past(&self, timestamp: Option<prost_types::Timestamp>) -> bool {
        timestamp
            .and_then(from_proto)
            .is_some_and(|timestamp| timestamp <= self.now)
    }

    /// Parses a time that the user typed or copied from a table. It can be a date, a time of day or both, with an
    /// optional UTC offset. It can also be a relative time. A time without an offset is read in the time zone in which
    /// times are printed.
    pub(crate) fn parse_time(&self, text: &str) -> Result<prost_types::Timestamp, String> {
        let text = text.trim();
        // A time that was copied from the output may end with a relative time, such as ", 2 h ago". Ignore that part.
        let timestamp = match text.split_once(", ") {
            Some((timestamp, behind)) if parse_relative(behind).is_some() => timestamp,
            Some(_) | None => text,
        };
        let from_now = || self.now.checked_add(parse_relative(text)?).ok();
        let read = self.parse_date_and_time(timestamp).or_else(from_now);
        read.map(to_proto).ok_or_else(|| TIME_FORMATS.to_owned())
    }

    fn parse_date_and_time(&self, text: &str) -> Option<Timestamp> {
        let today = self.now.to_zoned_datetime(self.zone.clone()).date();
        let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
        let day = match word.to_ascii_lowercase().as_str() {
            "yesterday" => Some(today.yesterday().ok()?),
            "today" => Some(today),
            "tomorrow" => Some(today.tomorrow().ok()?),
            _ => None,
        };
        let only_time = text.find(':') == Some(2);
        let mut text = match day {
            Some(day) => format!("{day} {rest}").trim_end().to_owned(),
            None if only_time => format!("{today} {text}"),
            None => text.to_owned(),
        };
        for (apart, joined) in [(" +", "+"), (" -", "-"), (" Z", "Z"), (" UTC", "Z")] {
            text = text.replace(apart, joined);
        }
        let pieces = Pieces::parse(&text).ok()?;
        let zone = match pieces.to_numeric_offset() {
            Some(offset) => offset.to_time_zone(),
            None => pieces.to_time_zone().ok()?.unwrap_or_else(|| self.zone.clone()),
        };
        // If only a time of day was given, use today's date in the given time zone, which may differ from the local
        // date.
        let date = if only_time {
            self.now.to_zoned_datetime(zone.clone()).date()
        } else {
            pieces.date()
        };
        let time = pieces.time().unwrap_or(Time::midnight());
        let timestamp = date.to_datetime(time).to_zoned_datetime(zone).ok()?;
        Some(timestamp.timestamp())
    }
}

/// Parses a relative time: "2h", "2h ago" and "-2h" are in the past, "in 2h" in the future.
fn parse_relative(text: &str) -> Option<SignedDuration> {
    let length = |text| SignedDuration::try_from(parse_duration(text).ok()?).ok();
    if text == "now" {
        return Some(SignedDuration::ZERO);
    }
    if let Some(ahead) = text.strip_prefix("in ") {
        return length(ahead);
    }
    let behind = text.strip_suffix(" ago").or_else(|| text.strip_prefix('-'));
    length(behind.unwrap_or(text)).map(|length| -length)
}

/// Parses a duration: "1s", "250ms", "2h", "1h 30m". Rejects a number without a unit.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let length = pushrail_api::duration::parse(text);
    length.ok_or_else(|| "expected a duration with a unit, such as 250ms, 5s, 2h or 1d".to_owned())
}

/// Like [`parse_duration`], but rejects zero.
pub(crate) fn parse_nonzero_duration(text: &str) -> Result<Duration, String> {
    let length = parse_duration(text)?;
    if length.is_zero() {
        return Err("expected a duration greater than 0, such as 5s".to_owned());
    }
    Ok(length)
}

/// Formats a duration, such as "4 m 12 s", "2 h 5 m", "3 d 4 h", "0.4 s" or "12 ms".
pub(crate) fn format_duration(length: Duration) -> String {
    let millis = length.as_millis();
    if millis < 100 {
        return format!("{millis} ms");
    }
    // Round to tenths of a second below 10 s, and to whole seconds above. Rounding happens before the units are chosen,
    // so 59.97 s prints as "1 m".
    if millis < 9_950 {
        let tenths = (millis + 50) / 100;
        return format!("{}.{} s", tenths / 10, tenths % 10);
    }
    let seconds = (millis + 500) / 1000;
    let parts = [
        (seconds / 86_400, "d"),
        (seconds / 3600 % 24, "h"),
        (seconds / 60 % 60, "m"),
        (seconds % 60, "s"),
    ];
    let shown: Vec<String> = parts
        .iter()
        .skip_while(|(count, _)| *count == 0)
        .take(2)
        .filter(|(count, _)| *count > 0)
        .map(|(count, unit)| format!("{count} {unit}"))
        .collect();
    shown.join(" ")
}

/// Converts a protobuf duration to a `Duration`. Returns `None` if it is missing or negative.
pub(crate) fn duration_from_proto(proto_duration: Option<prost_types::Duration>) -> Option<Duration> {
    Duration::try_from(proto_duration?).ok()
}

/// Formats a duration with a leading `+` or `-`. Less than a millisecond is shown as "0 ms", without a sign.
pub(crate) fn format_signed_duration(proto_duration: prost_types::Duration) -> String {
    match Duration::try_from(proto_duration) {
        Ok(ahead) if ahead < Duration::from_millis(1) => format_duration(Duration::ZERO),
        Ok(ahead) => format!("+{}", format_duration(ahead)),
        // The conversion fails for a negative duration, and the error contains the absolute value.
        Err(prost_types::DurationError::NegativeDuration(behind)) if behind < Duration::from_millis(1) => {
            format_duration(Duration::ZERO)
        }
        Err(prost_types::DurationError::NegativeDuration(behind)) => format!("-{}", format_duration(behind)),
        Err(_) => "?".to_owned(),
    }
}

/// Converts a duration for the API.
pub(crate) fn duration_to_proto(length: Duration) -> prost_types::Duration {
    prost_types::Duration::try_from(length).unwrap_or_default()
}

fn from_proto(timestamp: prost_types::Timestamp) -> Option<Timestamp> {
    Timestamp::new(timestamp.seconds, timestamp.nanos).ok()
}

fn to_proto(timestamp: Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp {
        seconds: timestamp.as_second(),
        nanos: timestamp.subsec_nanosecond(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns a `TimeFormatter` whose clock is fixed at 14:03:11 on 2026-11-24, in the time zone UTC+2.
    pub(crate) fn fixed_formatter() -> TimeFormatter {
        TimeFormatter {
            zone: TimeZone::fixed(jiff::tz::offset(2)),
            now: "2026-11-24T12:03:11Z".parse().unwrap(),
        }
    }

    pub(crate) fn proto_timestamp(text: &str) -> Option<prost_types::Timestamp> {
        Some(to_proto(text.parse().unwrap()))
    }

    #[test]
    fn formats_local_and_relative_time() {
        let times = fixed_formatter();

        assert_eq!(
            times.format_with_relative(proto_timestamp("2026-11-24T12:07:23Z")),
            "14:07:23 +02:00, in 4 m 12 s"
        );
        assert_eq!(
            times.format_with_relative(proto_timestamp("2026-11-23T12:03:11Z")),
            "2026-11-23 14:03:11 +02:00, 1 d ago"
        );
        assert_eq!(times.format_time(None), "-");
    }

    #[test]
    fn durations_show_two_largest_units() {
        let table = [
            (0, "0 ms"),
            (12, "12 ms"),
            (400, "0.4 s"),
            (9_949, "9.9 s"),
            (59_970, "1 m"),
            (252_000, "4 m 12 s"),
            (7_500_000, "2 h 5 m"),
            (86_400_000, "1 d"),
            (273_600_000, "3 d 4 h"),
        ];
        for (millis, expected) in table {
            assert_eq!(format_duration(Duration::from_millis(millis)), expected);
        }
    }

    #[test]
    fn duration_requires_unit() {
        assert_eq!(parse_duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(parse_duration("1h 30m"), Ok(Duration::from_secs(5400)));
        assert_eq!(parse_duration("2d"), Ok(Duration::from_secs(172_800)));
        for invalid in ["", "5", "-5s", "five", "08:26:23", "PT08:26"] {
            assert!(parse_duration(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn parses_common_time_formats() {
        let times = fixed_formatter();

        for (text, expected) in [
            ("2020-01-01T23:59", "2020-01-01T21:59:00Z"),
            ("2020-01-01 23:59:58.5", "2020-01-01T21:59:58.5Z"),
            ("2020-01-01 23:59:58 -03:30", "2020-01-02T03:29:58Z"),
            ("2020-01-01T23:59+01:00", "2020-01-01T22:59:00Z"),
            ("2020-01-01T23:59:58Z", "2020-01-01T23:59:58Z"),
            ("2020-01-01 23:59 UTC", "2020-01-01T23:59:00Z"),
            ("2026-11-24", "2026-11-23T22:00:00Z"),
            ("today", "2026-11-23T22:00:00Z"),
            ("Yesterday", "2026-11-22T22:00:00Z"),
            ("yesterday 14:30", "2026-11-23T12:30:00Z"),
            ("08:26", "2026-11-24T06:26:00Z"),
            ("08:26:23", "2026-11-24T06:26:23Z"),
            ("14:03 UTC", "2026-11-24T14:03:00Z"),
            ("now", "2026-11-24T12:03:11Z"),
            ("2h", "2026-11-24T10:03:11Z"),
            ("-2h", "2026-11-24T10:03:11Z"),
            ("2 hours ago", "2026-11-24T10:03:11Z"),
            (" 1d ", "2026-11-23T12:03:11Z"),
            ("in 4 m 12 s", "2026-11-24T12:07:23Z"),
        ] {
            assert_eq!(
                times.parse_time(text),
                Ok(proto_timestamp(expected).unwrap()),
                "{text}"
            );
        }
        for invalid in [
            "",
            "5",
            "10",
            "2026",
            "2026-11",
            "2026-13-01",
            "2026-11-24 25:00",
            "2026-11-24 +02:00",
            "2026-11-24 10:00 PM",
            "2026-11-24, noon",
            "11/24/2026",
            "24.11.2026",
            "1766041200",
            "25:00",
            "08:26:23:1",
            "last week",
        ] {
            let error = times.parse_time(invalid).unwrap_err();
            assert!(error.contains("2026-11-24 10:00"), "{invalid}: {error}");
        }
    }

    #[test]
    fn formatted_times_parse_back() {
        let local = fixed_formatter();
        let utc = TimeFormatter {
            zone: TimeZone::UTC,
            ..fixed_formatter()
        };
        for timestamp in [
            "2026-11-24T12:07:23Z",
            "2026-11-24T01:00:00Z",
            "2026-11-23T23:30:00Z",
            "2027-02-01T00:00:00Z",
        ] {
            let timestamp = proto_timestamp(timestamp);
            for times in [&local, &utc] {
                for printed in [
                    times.format_time(timestamp),
                    times.format_with_relative(timestamp),
                ] {
                    assert_eq!(local.parse_time(&printed).ok(), timestamp, "{printed}");
                    assert_eq!(utc.parse_time(&printed).ok(), timestamp, "{printed}");
                }
            }
        }
    }
}
