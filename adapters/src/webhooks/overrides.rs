//! What a transform changes of a webhook's request. It is checked as the destination's own settings are, and the guard
//! judges the address when it is dialled.

use std::collections::BTreeMap;

use http::{HeaderMap, Method};
use serde_json::Value;
use url::Url;

use crate::http::endpoint;
use crate::webhooks::headers::{self, Visibility};

/// URL, method and headers of one request; what is absent stays as the destination has it.
#[derive(Clone, Debug)]
pub struct Overrides {
    pub(super) url: Option<Url>,
    pub(super) method: Option<Method>,
    pub(super) headers: HeaderMap,
}

impl Overrides {
    /// Checks them; an empty URL or method stays as it is. An error names the field.
    pub fn parse(url: &str, method: &str, given: &BTreeMap<String, String>) -> Result<Self, String> {
        let url = (!url.is_empty()).then(|| endpoint::parse(url));
        let method = match method.to_ascii_uppercase().as_str() {
            "" => None,
            "POST" => Some(Method::POST),
            "PUT" => Some(Method::PUT),
            "PATCH" => Some(Method::PATCH),
            _ => return Err(format!("method: `{method:.20}`; POST, PUT or PATCH")),
        };
        let members = given
            .iter()
            .map(|(name, value)| (name.clone(), Value::from(value.as_str())));
        let mut headers = headers::read(&members.collect(), Visibility::Secret).map_err(|wrong| {
            let first = wrong
                .first()
                .map(|first| format!("headers{}: {}", first.field, first.why));
            first.unwrap_or_default()
        })?;
        // They are on record with the attempt.
        headers.values_mut().for_each(|value| value.set_sensitive(false));
        Ok(Self {
            url: url.transpose().map_err(|why| format!("url: {why}"))?,
            method,
            headers,
        })
    }

    /// Whether the request goes elsewhere than the destination says.
    pub fn has_url(&self) -> bool {
        self.url.is_some()
    }
}
