//! Computes a call's deadline so that the response arrives before the caller times out.

use std::time::Duration;

use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::MetadataMap;

use crate::operations::settings::CALL_TIMEOUT;

/// The time reserved for sending the response back to the caller. If a quarter of the caller's timeout is less than
/// this, only that quarter is reserved.
const RESPONSE_MARGIN: Duration = Duration::from_millis(100);

/// Returns the deadline for a call that works with settings or dead letters.
pub(super) fn default_call_deadline<T>(request: &Request<T>) -> Instant {
    call_deadline_with_timeout(request, CALL_TIMEOUT)
}

/// Returns the deadline of a call. It is normally `default_timeout` from now, but is earlier if the caller's timeout is
/// shorter.
pub(super) fn call_deadline_with_timeout<T>(request: &Request<T>, default_timeout: Duration) -> Instant {
    let client_timeout = client_timeout(request.metadata()).unwrap_or(Duration::MAX);
    Instant::now() + default_timeout.min(client_timeout - RESPONSE_MARGIN.min(client_timeout / 4))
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
    fn deadline_precedes_client_timeout() {
        let default_timeout = Duration::from_secs(5);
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

            let started_at = Instant::now();
            let remaining = call_deadline_with_timeout(&request, default_timeout) - started_at;

            let late = remaining.saturating_sub(Duration::from_millis(within));
            assert!(
                remaining >= Duration::from_millis(within) && late < Duration::from_millis(50),
                "{timeout:?}"
            );
        }
    }
}
