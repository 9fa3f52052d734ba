//! Parses the `Retry-After` header, which is either a number of seconds or a date. The functions are pure.

use std::time::{Duration, SystemTime};

use http::HeaderMap;
use http::header::{DATE, RETRY_AFTER};
use pushrail_model::time::{Span, Timestamp};

/// The longest delay that is returned. It exceeds every retry window, and cannot overflow when it is added to a time.
const DELAY_MAX: Span = Span(366 * Span::DAY.0);

/// Returns the delay that the response requests, or the longest one if there are several.
///
/// A date is measured from the `Date` header, or from `now` if that header is missing. Without either, the date is
/// ignored. Values that are invalid, negative or in the past are ignored too.
pub(crate) fn parse(headers: &HeaderMap, now: Option<Timestamp>) -> Option<Span> {
    let date = |value: &http::HeaderValue| httpdate::parse_http_date(value.to_str().ok()?.trim()).ok();
    // A date in `Retry-After` comes from the receiver's clock, so prefer to compare it with the receiver's `Date`
    // header.
    let now = now.map(|now| SystemTime::UNIX_EPOCH + Duration::from_micros(now.0));
    let sent = headers.get(DATE).and_then(date).or(now);
    let waits = headers.get_all(RETRY_AFTER).into_iter().filter_map(|value| {
        let seconds = value.to_str().ok().and_then(|text| parse_seconds(text.trim()));
        let until = || Some(Span::from_duration(date(value)?.duration_since(sent?).ok()?));
        seconds.or_else(until)
    });
    waits.max().map(|wait| wait.min(DELAY_MAX))
}

/// Parses a number of seconds. Fractions are rounded up, and a value that is too large saturates.
fn parse_seconds(text: &str) -> Option<Span> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    if !digits(whole) || !digits(fraction) {
        return None;
    }
    let more = u64::from(fraction.bytes().any(|b| b != b'0'));
    let seconds = whole.parse::<u64>().unwrap_or(u64::MAX).saturating_add(more);
    Some(Span::from_duration(Duration::from_secs(seconds)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(784_111_777_000_000); // Sun, 06 Nov 1994 08:49:37 GMT

    fn requested_delay(headers: &[(http::HeaderName, &str)]) -> Option<Span> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(name, value.parse().unwrap());
        }
        parse(&map, Some(NOW))
    }

    #[test]
    fn parses_delay_in_seconds() {
        assert_eq!(
            requested_delay(&[(RETRY_AFTER, "120")]),
            Some(Span::from_secs(120))
        );
        assert_eq!(requested_delay(&[(RETRY_AFTER, " 0 ")]), Some(Span::ZERO));
        assert_eq!(requested_delay(&[(RETRY_AFTER, "1.5")]), Some(Span::from_secs(2)));
        assert_eq!(requested_delay(&[(RETRY_AFTER, "2.0")]), Some(Span::from_secs(2)));
    }

    #[test]
    fn date_uses_receiver_clock_if_available() {
        let in_a_minute = "Sun, 06 Nov 1994 08:50:37 GMT";

        assert_eq!(
            requested_delay(&[(RETRY_AFTER, in_a_minute)]),
            Some(Span::from_secs(60))
        );
        let sent = "Sun, 06 Nov 1994 08:50:27 GMT";
        assert_eq!(
            requested_delay(&[(RETRY_AFTER, in_a_minute), (DATE, sent)]),
            Some(Span::from_secs(10))
        );
        assert_eq!(
            requested_delay(&[(RETRY_AFTER, in_a_minute), (DATE, "yesterday")]),
            Some(Span::from_secs(60))
        );
    }

    #[test]
    fn ignores_invalid_retry_after() {
        for nonsense in ["", "-5", "+5", "soon", "1e3", ".5", "5.", "1,5", "0x10"] {
            assert_eq!(requested_delay(&[(RETRY_AFTER, nonsense)]), None, "{nonsense}");
        }
        let past = "Sun, 06 Nov 1994 08:00:00 GMT";
        assert_eq!(requested_delay(&[(RETRY_AFTER, past)]), None);
        assert_eq!(requested_delay(&[]), None);
    }

    #[test]
    fn caps_excessive_delays() {
        for absurd in [
            "99999999999",
            "999999999999999999999999",
            "Fri, 31 Dec 9999 23:59:59 GMT",
        ] {
            assert_eq!(
                requested_delay(&[(RETRY_AFTER, absurd)]),
                Some(DELAY_MAX),
                "{absurd}"
            );
        }
    }

    #[test]
    fn uses_longest_of_multiple_delays() {
        assert_eq!(
            requested_delay(&[(RETRY_AFTER, "1"), (RETRY_AFTER, "30"), (RETRY_AFTER, "x")]),
            Some(Span::from_secs(30))
        );
    }
}
