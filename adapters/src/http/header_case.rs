//! The setting `header_case`, for receivers that look up headers by their exact spelling.

use http::header::HOST;
use http::{HeaderMap, HeaderValue, Request};

use crate::settings::value_type::ValueType;
use crate::settings::values::FieldValues;
use crate::spec::{FieldRequirement, FieldSpec};

pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "header_case",
    form: ValueType::Choice(&["lower", "title"]),
    presence: FieldRequirement::Default("lower"),
    docs: "How header names are spelled. Choose `title` if the receiver expects names such as `Authorization` and \
           `Webhook-Id`. Requests then use HTTP/1.1, and `Host` is their first header.",
    example: "title",
};

/// How the names of request headers are spelled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeaderCase {
    Lower,
    /// Each word is capitalized. HTTP/2 forbids that, so requests use HTTP/1.1.
    Title,
}

impl HeaderCase {
    pub(crate) fn from_settings(settings: &FieldValues) -> Self {
        match settings.text(FIELD.name) {
            "title" => Self::Title,
            _ => Self::Lower,
        }
    }
}

/// Inserts `Host` before the other headers. The HTTP client would add it last.
pub(crate) fn put_host_first<B>(request: &mut Request<B>) {
    let authority = request.uri().authority();
    if let Some(host) = authority.and_then(|authority| HeaderValue::from_str(authority.as_str()).ok()) {
        let others = std::mem::replace(request.headers_mut(), HeaderMap::from_iter([(HOST, host)]));
        request.headers_mut().extend(others);
    }
}
