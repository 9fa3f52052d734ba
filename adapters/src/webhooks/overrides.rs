//! The changes that a transform makes to a webhook's request. They are validated like the destination's settings. The
//! address guard checks the URL's host later, when the node connects to it.

use std::collections::BTreeMap;

use http::{HeaderMap, Method};
use serde_json::Value;
use url::Url;

use crate::http::endpoint;
use crate::webhooks::headers::{self, HeaderVisibility};

/// The URL, method and headers that a transform set for one request. For anything that the transform did not set, the
/// destination's settings apply.
#[derive(Clone, Debug)]
pub struct RequestOverrides {
    pub(super) url: Option<Url>,
    pub(super) method: Option<Method>,
    pub(super) headers: HeaderMap,
}

impl RequestOverrides {
    /// Validates the URL, method and headers that a transform set. An empty URL or method means no change. An error
    /// names the invalid field.
    pub fn parse(url: &str, method: &str, raw_headers: &BTreeMap<String, String>) -> Result<Self, String> {
        let url = (!url.is_empty()).then(|| endpoint::parse_http_url(url));
        let method = match method.to_ascii_uppercase().as_str() {
            "" => None,
            "POST" => Some(Method::POST),
            "PUT" => Some(Method::PUT),
            "PATCH" => Some(Method::PATCH),
            _ => return Err(format!("method: must be POST, PUT or PATCH, not `{method:.20}`")),
        };
        let members = raw_headers
            .iter()
            .map(|(name, value)| (name.clone(), Value::from(value.as_str())));
        let mut headers = headers::parse(&members.collect(), HeaderVisibility::Secret).map_err(|errors| {
            let first = errors
                .first()
                .map(|first| format!("headers{}: {}", first.field, first.reason));
            first.unwrap_or_default()
        })?;
        // The headers are recorded with the attempt, so they are not marked as sensitive.
        headers.values_mut().for_each(|value| value.set_sensitive(false));
        Ok(Self {
            url: url.transpose().map_err(|reason| format!("url: {reason}"))?,
            method,
            headers,
        })
    }

    /// Whether the transform changed the URL.
    pub fn has_url(&self) -> bool {
        self.url.is_some()
    }

    /// Whether the transform changed the method.
    pub fn has_method(&self) -> bool {
        self.method.is_some()
    }

    /// Whether the transform set headers.
    pub fn has_headers(&self) -> bool {
        !self.headers.is_empty()
    }
}
