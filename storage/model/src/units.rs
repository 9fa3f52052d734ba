//! Parses and formats durations and sizes as a whole number with a unit.

use std::time::Duration;

/// Parses a duration such as `250ms`, `5s` or `2h`. Returns `None` unless it is a whole number with a unit.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = split_number_and_unit(text)?;
    let micros: u64 = match unit {
        "us" => 1,
        "ms" => 1000,
        "s" => 1_000_000,
        "m" => 60 * 1_000_000,
        "h" => 3600 * 1_000_000,
        "d" => 86_400 * 1_000_000,
        _ => return None,
    };
    number.checked_mul(micros).map(Duration::from_micros)
}

/// Parses a size such as `512B`, `64KiB` or `4MiB`. Returns `None` unless it is a whole number with a unit.
pub fn parse_size(text: &str) -> Option<usize> {
    let (number, unit) = split_number_and_unit(text)?;
    let bytes: u64 = match unit {
        "B" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        _ => return None,
    };
    usize::try_from(number.checked_mul(bytes)?).ok()
}

/// Formats a size in the largest unit that divides it evenly.
pub fn format_size(bytes: usize) -> String {
    match bytes {
        _ if bytes >= 1 << 20 && bytes.is_multiple_of(1 << 20) => format!("{}MiB", bytes >> 20),
        _ if bytes >= 1 << 10 && bytes.is_multiple_of(1 << 10) => format!("{}KiB", bytes >> 10),
        _ => format!("{bytes}B"),
    }
}

/// Formats a duration in the largest unit that divides it evenly.
/// Invariant: the output never changes, because the change log hashes it.
pub fn format_duration(duration: Duration) -> String {
    let units = [
        (86_400_000_000, "d"),
        (3_600_000_000, "h"),
        (60_000_000, "m"),
        (1_000_000, "s"),
        (1000, "ms"),
        (1, "us"),
    ];
    let micros = duration.as_micros();
    let fits = units
        .iter()
        .find(|(unit, _)| micros > 0 && micros.is_multiple_of(*unit));
    match fits {
        Some((unit, name)) => format!("{}{name}", micros / unit),
        None => "0s".to_owned(),
    }
}

fn split_number_and_unit(text: &str) -> Option<(u64, &str)> {
    let at = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at_checked(at)?;
    Some((number.parse().ok()?, unit.trim_start()))
}

/// Describes a range of sizes for an error message.
pub fn describe_size_range(min: usize, max: usize) -> String {
    format!(
        "a number with its unit (B, KiB, MiB, GiB), from {} to {}",
        format_size(min),
        format_size(max)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_sizes_require_unit() {
        let lengths = [
            ("30s", Some(Duration::from_secs(30))),
            ("100ms", Some(Duration::from_millis(100))),
            ("2 h", Some(Duration::from_secs(7200))),
            ("30", None),
            ("s", None),
            ("", None),
            ("-1s", None),
            ("1.5s", None),
            ("30sec", None),
            ("99999999999999999999d", None),
            ("9999999999999999d", None),
        ];
        for (text, expected) in lengths {
            assert_eq!(parse_duration(text), expected, "{text}");
        }
        let sizes = [
            ("64MiB", Some(64 << 20)),
            ("10B", Some(10)),
            ("64", None),
            ("64MB", None),
        ];
        for (text, expected) in sizes {
            assert_eq!(parse_size(text), expected, "{text}");
        }
    }

    #[test]
    fn formatted_values_round_trip() {
        for text in ["1us", "250ms", "90s", "5m", "2h", "7d"] {
            assert_eq!(format_duration(parse_duration(text).unwrap()), text);
        }
        assert_eq!(format_duration(Duration::ZERO), "0s");
        for text in ["1B", "1023B", "3KiB", "2049KiB", "4MiB"] {
            assert_eq!(format_size(parse_size(text).unwrap()), text);
        }
    }
}
