//! The console's browser security policy: which origins may submit forms (CSRF protection), what pages may load,
//! and which sites may embed the pages. The functions are pure.

use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, ORIGIN, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method};
use pushrail_api::origin;

use crate::sign_on::SIGN_ON_CALLBACK;

const CSP_SOURCES: &str = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; \
                       connect-src 'self'; form-action 'self'; base-uri 'none'";

/// Applies the API's origin check to a request. Also rejects a submitted form unless the request's headers prove that a
/// console page sent it.
pub(super) fn check_csrf(request: &Parts, is_local: bool) -> Result<(), &'static str> {
    // This request comes from the provider's site by design. Its `state` parameter protects it instead.
    if request.method == Method::GET && request.uri.path() == SIGN_ON_CALLBACK {
        return Ok(());
    }
    let headers = &request.headers;
    origin::check(headers, &request.uri, is_local).map_err(
        |_| "This request was rejected because it came from another site or used an unexpected host name.",
    )?;
    let is_own = headers.contains_key(ORIGIN)
        && headers
            .get("sec-fetch-site")
            .is_none_or(|site| site == "same-origin");
    if request.method != Method::POST || is_own {
        Ok(())
    } else {
        Err("This form was rejected because it was not submitted from a console page.")
    }
}

/// Adds the security headers that every page has.
pub(super) fn add_security_headers(headers: &mut HeaderMap, ancestors: &[String]) {
    let ancestors = match ancestors {
        [] => "'none'".to_owned(),
        some => some.join(" "),
    };
    let policy = HeaderValue::from_str(&format!("{CSP_SOURCES}; frame-ancestors {ancestors}"));
    let closed = HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'");
    headers.insert(CONTENT_SECURITY_POLICY, policy.unwrap_or(closed));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // Use `same-origin` instead of `no-referrer`. With `no-referrer`, browsers would also hide the `Origin` of the
    // console's own forms, which `check` requires.
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_post_requires_same_origin() {
        let is_taken = |headers: &[(&str, &str)]| {
            let mut request = axum::http::Request::post("/console/sign-in").header("host", "a.example");
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            check_csrf(&request.body(()).unwrap().into_parts().0, false).is_ok()
        };

        assert!(is_taken(&[("origin", "https://a.example")]));
        assert!(!is_taken(&[]) && !is_taken(&[("origin", "https://b.example")]));
        assert!(!is_taken(&[
            ("origin", "http://a.example"),
            ("sec-fetch-site", "cross-site")
        ]));
    }
}
