//! Gets, caches and sends the bearer tokens of Google's workload identity federation and of Microsoft Entra ID.
//!
//! Invariant: an access token is added only to requests for the origin that it was obtained for.
//! Invariant: every token that passes through this module is masked in the responses of the server that knows it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::time::Timestamp;
use serde_json::{Map, Value};
use url::form_urlencoded::Serializer;
use url::{Origin, Url};

use crate::adapter::SendFault;
use crate::auth::oauth;
use crate::auth::tokens::{self, TokenCache};
use crate::http::AGENT;
use crate::http::redact::SecretRedactor;
use crate::identity::{self, TenantTokenIssuer};
use crate::net::{HttpConnectionPool, HttpRequest, HttpResponse, OutboundNetwork, SendError};

#[cfg(test)]
mod fuzz;

/// The size limit of a token response. Google's access tokens have up to 12,288 bytes.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// How many recent tokens are masked. One renewal involves up to three, and responses to requests from before the
/// renewal may still arrive.
const MASKED_MAX: usize = 6;

/// The access tokens of one destination.
pub(crate) struct BearerAuth {
    /// The only origin that receives the access tokens.
    origin: Origin,
    /// Whether that origin also serves the token requests, as a custom endpoint does.
    issues_tokens: bool,
    identity: Option<Arc<dyn TenantTokenIssuer>>,
    connections: HttpConnectionPool,
    tokens: TokenCache<HeaderValue>,
    /// The most recent tokens, oldest first.
    masked: Mutex<VecDeque<String>>,
}

/// An access token and its lifetime.
pub(crate) struct AccessToken {
    pub(crate) token: String,
    pub(crate) lifetime: Duration,
}

/// A known error of a token service.
pub(crate) struct KnownTokenError {
    /// The error is recognized if its code or description contains one of these strings.
    pub(crate) patterns: &'static [&'static str],
    /// Whether the error can go away without a change by the customer, even though its status is 4xx.
    pub(crate) is_transient: bool,
    /// What the customer should do.
    pub(crate) text: &'static str,
}

impl BearerAuth {
    /// Creates an empty cache of tokens, which `token_url` issues for `service`.
    pub(crate) fn new(service: &Url, token_url: &Url, net: &OutboundNetwork) -> Self {
        Self {
            origin: service.origin(),
            issues_tokens: token_url.origin() == service.origin(),
            identity: net.token_issuer(),
            connections: net.new_http_connection_pool(),
            tokens: TokenCache::default(),
            masked: Mutex::default(),
        }
    }

    /// Adds an access token to the request. `renew` runs only if there is no token, or the token expires soon.
    pub(crate) async fn authorize(
        &self,
        mut request: HttpRequest,
        renew: impl Future<Output = Result<AccessToken, SendError>>,
    ) -> Result<HttpRequest, SendError> {
        if request.url.origin() != self.origin {
            return Err(SendError {
                fault: SendFault::Unsendable,
                detail: "the request's URL is not on the destination's host".to_owned(),
            });
        }
        let renew = Box::pin(async {
            let AccessToken { token, lifetime } = renew.await?;
            Ok::<_, SendError>((oauth::bearer_header(&token)?, lifetime))
        });
        request
            .headers
            .insert(AUTHORIZATION, self.tokens.get_or_renew(renew).await?);
        Ok(request)
    }

    /// Discards the token of a rejected request, and returns whether the request can be resent with a new token.
    pub(crate) fn invalidate_rejected_token(&self, rejected: &HttpRequest) -> bool {
        self.tokens.invalidate(rejected.headers.get(AUTHORIZATION))
    }

    /// Returns a token of the cluster's issuer for this audience.
    pub(crate) fn issue_identity_token(&self, audience: &str) -> Result<String, SendError> {
        let token = match &self.identity {
            Some(identity) => identity.issue_token(audience),
            None => Err("this cluster has no issuer".to_owned()),
        };
        let token = token.map_err(|reason| SendError {
            fault: SendFault::NoToken,
            detail: identity::no_token_result(&reason).observed.detail,
        })?;
        self.add_masked_token(&token);
        Ok(token)
    }

    /// Sends a token request. The first entry of `advice` that matches an error is added to the failure.
    pub(crate) async fn request_token(
        &self,
        request: HttpRequest,
        advice: &[KnownTokenError],
        now: Timestamp,
    ) -> Result<AccessToken, SendError> {
        let mut response = self
            .connections
            .send(request, RESPONSE_BYTES_MAX)
            .await
            .map_err(tokens::describe_network_error)?;
        if let Some(granted) = parse_access_token(&response, now) {
            self.add_masked_token(&granted.token);
            return Ok(granted);
        }
        self.redactor().redact_response(&mut response);
        Err(classify_error(&response, advice))
    }

    /// Masks the recent tokens in a response of the service. A cloud's own service knows only the access token in the
    /// request, which is masked with the request's other secret headers.
    pub(crate) fn redact_response(&self, response: &mut HttpResponse) {
        if self.issues_tokens {
            self.redactor().redact_response(response);
        }
    }

    fn add_masked_token(&self, token: &str) {
        let mut masked = self.lock_masked_tokens();
        masked.push_back(token.to_owned());
        if masked.len() > MASKED_MAX {
            masked.pop_front();
        }
    }

    fn redactor(&self) -> SecretRedactor {
        let tokens = self.lock_masked_tokens().clone();
        SecretRedactor::from_tokens(tokens.iter().map(String::as_str))
    }

    fn lock_masked_tokens(&self) -> MutexGuard<'_, VecDeque<String>> {
        self.masked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Builds a token request whose body is a form.
pub(crate) fn build_form_token_request(url: &Url, pairs: &[(&str, &str)]) -> HttpRequest {
    let body = Serializer::new(String::new()).extend_pairs(pairs).finish();
    build_token_request(url, "application/x-www-form-urlencoded", body)
}

/// Builds a token request.
pub(crate) fn build_token_request(url: &Url, content_type: &'static str, body: String) -> HttpRequest {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    HttpRequest {
        method: Method::POST,
        url: url.clone(),
        headers,
        body: body.into(),
    }
}

/// Reads the token from a response in the format of OAuth 2.0, or of Google's `generateAccessToken`.
fn parse_access_token(response: &HttpResponse, now: Timestamp) -> Option<AccessToken> {
    let body = parse_json_body(response);
    let token = body
        .get("access_token")
        .or_else(|| body.get("accessToken"))?
        .as_str()?;
    let is_valid = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
    let seconds_left = body.get("expireTime").and_then(|time| {
        let end: jiff::Timestamp = time.as_str()?.parse().ok()?;
        let end = u64::try_from(end.as_second()).unwrap_or_default();
        Some(Value::from(end.saturating_sub(now.0 / 1_000_000)))
    });
    let expires_in = seconds_left.or_else(|| body.get("expires_in").cloned());
    (response.status.is_success() && is_valid).then(|| AccessToken {
        token: token.to_owned(),
        lifetime: oauth::parse_lifetime(&expires_in.unwrap_or_default()),
    })
}

/// Classifies a response without a token. Its error is in the format of OAuth 2.0, or of Google's APIs.
fn classify_error(response: &HttpResponse, advice: &[KnownTokenError]) -> SendError {
    let body = parse_json_body(response);
    let parts = match body.get("error") {
        Some(Value::Object(error)) => [error.get("status"), error.get("message")],
        error => [error, body.get("error_description")],
    };
    let parts: Vec<&str> = parts.into_iter().flatten().filter_map(Value::as_str).collect();
    let error = parts.join(" ");
    let mut failed = tokens::classify_error(response.status, &error);
    let known = advice
        .iter()
        .find(|known| known.patterns.iter().any(|pattern| error.contains(pattern)));
    // Google and Microsoft never deny a request with a 2xx status, so such an error comes from a proxy.
    if response.status.is_success() || known.is_some_and(|known| known.is_transient) {
        failed.fault = SendFault::Code(tokens::UNAVAILABLE.to_owned());
    }
    if let Some(known) = known {
        // The advice comes first, because a long detail is truncated.
        failed.detail = format!("{}; {}", known.text, failed.detail);
    }
    failed
}

fn parse_json_body(response: &HttpResponse) -> Map<String, Value> {
    pushrail_model::json::parse_object(&response.excerpt[..]).unwrap_or_default()
}
