//! Parses durations as people write them. The HTTP API, the command line and the console accept the same forms.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Parses a duration such as `250ms`, `1.5s`, `2h`, `1h 30m` or `7 days`. A number without a unit is rejected.
pub fn parse(text: &str) -> Option<Duration> {
    // Reject a time of day such as `08:26:23`, which jiff would parse as a duration in hours, minutes and seconds.
    if text.contains(':') {
        return None;
    }
    let span: Span = text.parse().ok()?;
    // A day is always 24 hours, because retry delays ignore daylight saving time.
    let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    Duration::try_from(length).ok()
}
