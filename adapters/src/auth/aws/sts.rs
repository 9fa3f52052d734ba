//! Builds requests to STS, Amazon's Security Token Service, and reads the temporary keys or the error in a response.
//! The functions are pure.

use std::time::Duration;

use aws_credential_types::Credentials;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use pushrail_model::time::Timestamp;
use url::Url;
use url::form_urlencoded::Serializer;

use crate::auth::aws::{CLOCK_SKEW, error_code, xml_element_text};
use crate::auth::tokens;
use crate::http::AGENT;
use crate::net::{HttpRequest, HttpResponse, SendError};

/// The lifetime to request for the temporary keys of an IAM role. Every role allows at least one hour.
pub(super) const ROLE_SESSION_DURATION: Duration = Duration::from_secs(3600);
/// The maximum number of bytes to read from a response.
pub(super) const RESPONSE_BYTES_MAX: usize = 16 * 1024;

/// Builds an unsigned request for a role's keys. `extra` is the action's own parameter, which is omitted if its value
/// is empty.
pub(super) fn build_assume_role_request(
    url: &Url,
    action: &str,
    role: &str,
    extra: (&str, &str),
) -> HttpRequest {
    let mut form = Serializer::new(String::new());
    form.append_pair("Action", action)
        .append_pair("Version", "2011-06-15")
        .append_pair("RoleArn", role)
        .append_pair("RoleSessionName", "pushrail")
        .append_pair("DurationSeconds", &ROLE_SESSION_DURATION.as_secs().to_string());
    let (name, value) = extra;
    if !value.is_empty() {
        form.append_pair(name, value);
    }
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/x-www-form-urlencoded; charset=utf-8"),
    );
    HttpRequest {
        method: Method::POST,
        url: url.clone(),
        headers,
        body: Bytes::from(form.finish()),
    }
}

/// Returns the temporary keys in a successful response, and their lifetime.
pub(super) fn parse_temporary_keys(
    response: &HttpResponse,
    now: Timestamp,
) -> Option<(Credentials, Duration)> {
    let text = String::from_utf8_lossy(&response.excerpt);
    let part = |name: &str| {
        xml_element_text(&text, name).filter(|part| response.status.is_success() && !part.is_empty())
    };
    let id = part("AccessKeyId")?;
    let secret = part("SecretAccessKey")?;
    let token = part("SessionToken")?.to_owned();
    let keys = Credentials::new(id, secret, Some(token), None, "pushrail");
    Some((keys, remaining_lifetime(part("Expiration"), now)))
}

/// Classifies a failed `AssumeRole`.
pub(super) fn classify_error(response: &HttpResponse) -> SendError {
    let code = error_code(response).unwrap_or_default();
    let status = if is_transient(&code) {
        StatusCode::SERVICE_UNAVAILABLE
    } else {
        response.status
    };
    let reason = if code.is_empty() {
        "the response contains no keys"
    } else {
        &code
    };
    SendError {
        detail: format!(
            "could not assume the IAM role: STS responded to AssumeRole with {}: {reason}",
            response.status
        ),
        ..tokens::classify_error(status, &code)
    }
}

/// Returns whether an error of any action is transient. STS returns these errors with status 400 or 403.
pub(super) fn is_transient(code: &str) -> bool {
    let transient = [
        "Throttl",
        "ExpiredToken",
        "RequestTimeout",
        "RequestLimitExceeded",
        CLOCK_SKEW,
    ];
    transient.iter().any(|prefix| code.starts_with(prefix))
}

/// Returns the lifetime of temporary keys that expire at `expires_at`. If `expires_at` is missing, returns the lifetime
/// that was requested from STS.
pub(super) fn remaining_lifetime(expires_at: Option<&str>, now: Timestamp) -> Duration {
    let expires_at = expires_at.and_then(|expires_at| expires_at.parse::<jiff::Timestamp>().ok());
    let micros = expires_at.and_then(|expires_at| u64::try_from(expires_at.as_microsecond()).ok());
    let lifetime = micros.map(|micros| Duration::from_micros(micros.saturating_sub(now.0)));
    lifetime
        .unwrap_or(ROLE_SESSION_DURATION)
        .min(ROLE_SESSION_DURATION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_lifetime_follows_expiry_time() {
        let now = Timestamp(1_700_000_000_000_000);
        for (expires_at, seconds) in [
            (Some("2023-11-14T22:13:50Z"), 30),
            (Some("2023-11-14T22:13:10.000Z"), 0),
            (Some("2024-11-14T22:13:50Z"), 3600),
            (Some("soon"), 3600),
            (None, 3600),
        ] {
            assert_eq!(
                remaining_lifetime(expires_at, now),
                Duration::from_secs(seconds),
                "{expires_at:?}"
            );
        }
    }
}
