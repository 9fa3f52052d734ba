//! Serves the product's logo. No session is required, because the logo also appears on the page that says that a
//! session has ended.
//!
//! Invariant: a script embedded in a logo never runs, even if the logo's URL is opened directly.

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use pushrail_api::v1::PortalSettings;

use crate::Console;

/// The content security policy for an SVG logo that is opened as a document. `sandbox` disables scripts and gives the
/// document a unique origin. The other directives prevent the image from loading external resources.
const POLICY: &str =
    "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'";

/// Returns the logo's URL, which changes with the image. `None` means that there is no logo.
pub(crate) fn logo_url(settings: &PortalSettings) -> Option<String> {
    Some(format!("/console/logo?{}", settings.logo.as_ref()?.digest))
}

pub(crate) async fn serve_image(State(console): State<Console>, RawQuery(digest): RawQuery) -> Response {
    let (logo, image) = match console.backend.portal_logo() {
        Ok(Some(found)) => found,
        Ok(None) => return StatusCode::NOT_FOUND.into_response(),
        Err(_) => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
    };
    // A node that is behind may still have the previous image, which must not be cached under the new URL.
    let cache = if digest.as_ref() == Some(&logo.digest) {
        "max-age=31536000, immutable"
    } else {
        "no-store"
    };
    let headers = [
        (CONTENT_TYPE, logo.content_type.as_str()),
        (CACHE_CONTROL, cache),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, image).into_response()
}
