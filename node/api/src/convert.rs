//! Converts times, durations and outcomes between the storage model's types and the API's messages. Both nodes and
//! clients use these conversions.

use prost_types::{Duration, Timestamp};
use pushrail_model::outcome::{Cause, FailureClass, Observed, Outcome};
use pushrail_model::time::{self, Span};

use crate::v1;

/// Converts a stored timestamp to its API form.
pub fn moment(at: time::Timestamp) -> Option<Timestamp> {
    Some(Timestamp {
        seconds: i64::try_from(at.0 / 1_000_000).unwrap_or(i64::MAX),
        nanos: i32::try_from(at.0 % 1_000_000).unwrap_or_default() * 1000,
    })
}

/// Writes a time as RFC 3339, in UTC.
pub fn rfc3339(at: time::Timestamp) -> String {
    let micros = i64::try_from(at.0).unwrap_or(i64::MAX);
    jiff::Timestamp::from_microsecond(micros).map_or_else(|_| at.0.to_string(), |at| at.to_string())
}

/// Converts a time from a request to its stored form. A time before 1970 becomes the start of 1970.
pub fn moment_of(timestamp: &Timestamp) -> time::Timestamp {
    let seconds = u64::try_from(timestamp.seconds).unwrap_or_default();
    let nanos = u64::try_from(timestamp.nanos).unwrap_or_default();
    time::Timestamp(seconds.saturating_mul(1_000_000).saturating_add(nanos / 1000))
}

/// Converts a stored duration to its API form.
pub fn span(span: Span) -> Option<Duration> {
    length(span.as_duration())
}

/// Converts a standard duration to its API form.
pub fn length(length: std::time::Duration) -> Option<Duration> {
    Duration::try_from(length).ok()
}

/// Converts a duration from a request to its stored form. Returns `None` if the duration is negative.
pub fn span_of(length: &Duration) -> Option<Span> {
    std::time::Duration::try_from(*length)
        .ok()
        .map(Span::from_duration)
}

/// Converts the response that a destination returned to a test request into its API form. Returns `None` if the
/// destination returned no status.
pub fn answer(
    observed: &Observed,
    (protocol, headers): (String, Vec<(String, String)>),
) -> Option<v1::TestAnswer> {
    Some(v1::TestAnswer {
        protocol,
        status: u32::from(observed.status?),
        headers: headers
            .into_iter()
            .map(|(name, value)| v1::TestHeader { name, value })
            .collect(),
        excerpt: observed.excerpt.clone(),
        excerpt_cut: observed.excerpt_cut,
    })
}

/// Converts the cause of a failed attempt to its API form.
pub fn cause(cause: Cause) -> v1::Cause {
    match cause {
        Cause::Duplicate => v1::Cause::Duplicate,
        Cause::Network => v1::Cause::Network,
        Cause::Timeout => v1::Cause::Timeout,
        Cause::Throttle => v1::Cause::Throttle,
        Cause::Server => v1::Cause::Server,
        Cause::Auth => v1::Cause::Auth,
        Cause::Missing => v1::Cause::Missing,
        Cause::Rejected => v1::Cause::Rejected,
        Cause::TooLarge => v1::Cause::TooLarge,
        Cause::FailedWithBatch => v1::Cause::Bystander,
        Cause::Expired => v1::Cause::Expired,
        Cause::Script => v1::Cause::Script,
        Cause::Unknown => v1::Cause::Unknown,
    }
}

/// Returns the API form of an attempt's failure, or `None` if the event was delivered.
pub fn failure(outcome: &Outcome) -> Option<v1::Failure> {
    let Outcome::Failed(failure) = outcome else {
        return None;
    };
    let class = match failure.class {
        FailureClass::Transient => v1::FailureClass::Transient,
        FailureClass::Permanent => v1::FailureClass::Permanent,
    };
    Some(v1::Failure {
        class: i32::from(class),
        cause: i32::from(cause(failure.cause)),
        why: failure.why.clone(),
        disables_destination: failure.disables,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_and_durations_round_trip() {
        let at = time::Timestamp(1_764_000_000_123_456);

        assert_eq!(moment_of(&moment(at).unwrap()), at);
        assert_eq!(span_of(&span(Span(1_500_000)).unwrap()), Some(Span(1_500_000)));
        let negative = Duration {
            seconds: -1,
            nanos: 0,
        };
        assert_eq!(span_of(&negative), None);
    }
}
