//! Computes a call's deadline so that the response arrives before the caller times out.

use std::time::Duration;

use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::MetadataMap;

use crate::operations::settings::ANSWER_WITHIN;

/// The time reserved for sending the response back to the caller. If a quarter of the caller's timeout is less than
/// this, only that quarter is reserved.
const RETURN_TIME: Duration = Duration::from_millis(100);

/// Returns the deadline for a call that works with settings or dead letters.
pub(super) fn call_deadline<T>(request: &Request<T>) -> Instant {
    deadline(request, ANSWER_WITHIN)
}

/// Returns the deadline of a call. It is normally `usual` from now, but is earlier if the caller's timeout is shorter.
pub(super) fn deadline<T>(request: &Request<T>, usual: Duration) -> Instant {
    let client_timeout = client_timeout(request.metadata()).unwrap_or(Duration::MAX);
    Instant::now() + usual.min(client_timeout - RETURN_TIME.min(client_timeout / 4))
}

/// Parses the header `grpc-timeout`: at most eight digits and a unit.
fn client_timeout(metadata: &MetadataMap) -> Option<Duration> {
    let text = metadata.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number.checked_mul(3600)?),
        "M" => Duration::from_secs(number.checked_mul(60)?),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_waits_for_less_is_answered_before_that() {
        let usual = Duration::from_secs(5);
        for (timeout, within) in [
            (None, 5000),
            (Some("60S"), 5000),
            (Some("1800m"), 1700),
            (Some("2000000u"), 1900),
            (Some("100m"), 75),
            (Some("soon"), 5000),
        ] {
            let mut request = Request::new(());
            if let Some(timeout) = timeout {
                request
                    .metadata_mut()
                    .insert("grpc-timeout", timeout.parse().unwrap());
            }

            let begun = Instant::now();
            let left = deadline(&request, usual) - begun;

            let late = left.saturating_sub(Duration::from_millis(within));
            assert!(
                left >= Duration::from_millis(within) && late < Duration::from_millis(50),
                "{timeout:?}"
            );
        }
    }
}
