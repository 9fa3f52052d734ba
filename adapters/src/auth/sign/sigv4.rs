//! Signs requests to AWS and compatible services with Signature Version 4.

use std::time::{Duration, SystemTime};

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4;
use http::{HeaderName, HeaderValue};
use pushrail_model::time::Timestamp;

use crate::net::HttpRequest;

/// The service and region for which a signature is valid.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SigningScope<'a> {
    /// The service, as Amazon names it: `s3`.
    pub(crate) service: &'a str,
    /// The region of the bucket or queue.
    pub(crate) region: &'a str,
}

/// Signs a request. Returns `None` if a header or the URL cannot be signed.
pub(crate) fn sign_request(
    mut request: HttpRequest,
    credentials: &Credentials,
    scope: SigningScope<'_>,
    now: Timestamp,
) -> Option<HttpRequest> {
    // A request is signed again after its keys were rejected.
    for name in ["authorization", "x-amz-date", "x-amz-security-token"] {
        request.headers.remove(name);
    }
    let mut settings = SigningSettings::default();
    settings.percent_encoding_mode = PercentEncodingMode::Single;
    settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
    settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
    let identity = credentials.clone().into();
    let params = v4::SigningParams::builder()
        .identity(&identity)
        .region(scope.region)
        .name(scope.service)
        .time(SystemTime::UNIX_EPOCH + Duration::from_micros(now.0))
        .settings(settings)
        .build()
        .ok()?
        .into();
    let headers = request
        .headers
        .iter()
        .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)));
    let body = SignableBody::Bytes(&request.body);
    let signable = SignableRequest::new(request.method.as_str(), request.url.as_str(), headers, body).ok()?;
    let (instructions, _) = sign(signable, &params).ok()?.into_parts();
    for (name, value) in instructions.headers() {
        let mut value = HeaderValue::from_str(value).ok()?;
        // Mark the secret headers so that they are masked in responses: S3 repeats an expired session token in its
        // error.
        value.set_sensitive(matches!(name, "authorization" | "x-amz-security-token"));
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        request.headers.insert(name, value);
    }
    Some(request)
}
