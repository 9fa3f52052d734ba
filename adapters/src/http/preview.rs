//! Formats the request and response that a destination test displays. They never contain secrets from the credential,
//! but signatures are visible.

use bytes::Bytes;
use http::{HeaderMap, Version};
use url::Url;

use crate::net::HttpRequest;

/// The maximum total size of the response headers that a destination test shows.
const HEADER_BYTES_MAX: usize = 16 * 1024;
/// The placeholder that is shown instead of a value from the credential.
const HIDDEN: &str = "(hidden)";

/// A request as it is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestPreview {
    /// The HTTP method, such as `POST`.
    pub method: String,
    /// The URL.
    pub url: String,
    /// The headers in order; values from the credential are hidden.
    pub headers: Vec<(String, String)>,
    /// The body, byte for byte.
    pub body: Bytes,
}

impl RequestPreview {
    pub(crate) fn from_request(request: &HttpRequest) -> Self {
        let mut headers = vec![("host".to_owned(), host_header(&request.url))];
        headers.extend(redacted_headers(&request.headers));
        headers.push(("content-length".to_owned(), request.body.len().to_string()));
        Self {
            method: request.method.to_string(),
            url: request.url.to_string(),
            headers,
            body: request.body.clone(),
        }
    }
}

/// The head of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponseHead {
    pub(crate) version: Version,
    pub(crate) headers: HeaderMap,
}

impl ResponseHead {
    /// The protocol: `HTTP/1.1` or `HTTP/2`.
    pub fn protocol(&self) -> String {
        match self.version {
            Version::HTTP_2 => "HTTP/2".to_owned(),
            other => format!("{other:?}"),
        }
    }

    /// The headers, up to the size limit.
    pub fn headers(&self) -> Vec<(String, String)> {
        let mut bytes = 0;
        redacted_headers(&self.headers)
            .take_while(|(name, value)| {
                bytes += name.len() + value.len();
                bytes <= HEADER_BYTES_MAX
            })
            .collect()
    }
}

fn redacted_headers(headers: &HeaderMap) -> impl Iterator<Item = (String, String)> {
    headers.iter().map(|(name, value)| {
        let value = if value.is_sensitive() {
            HIDDEN.into()
        } else {
            String::from_utf8_lossy(value.as_bytes())
        };
        (name.to_string(), value.into_owned())
    })
}

fn host_header(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    match url.port() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}
