//! Shared code for HTTP destination types. Each destination type provides pure functions that build a request from
//! events and interpret the response. This module sends the request and reads the response for all of them.

pub(crate) mod body;
pub(crate) mod endpoint;
pub(crate) mod excerpt;
pub(crate) mod exchange;
pub(crate) mod header_case;
pub(crate) mod lenient;
pub(crate) mod pool_lifetime;
pub mod preview;
pub(crate) mod redact;
pub(crate) mod retry_after;

use std::time::{Instant, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use http::StatusCode;
use pushrail_model::outcome::Observed;
use pushrail_model::time::{Span, Timestamp};

use crate::adapter::{
    DestinationClient, EventSendResult, OutgoingEvent, SendFault, SendResult, format_attempt_log_detail,
};
use crate::http::preview::{RequestPreview, ResponseHead};
use crate::http::redact::SecretRedactor;
use crate::net::{HttpConnectionPool, HttpRequest, HttpResponse, SendError};
use crate::spec::BatchLimits;

/// The `User-Agent` header of outbound requests.
pub(crate) const AGENT: &str = concat!("Pushrail/", env!("CARGO_PKG_VERSION"));

/// An HTTP destination type, configured for one destination.
pub(crate) trait HttpDestination: Send + Sync {
    /// Returns the destination's batch limits.
    fn batch_limits(&self) -> BatchLimits {
        BatchLimits::SINGLE
    }

    /// Builds the single request for these events, without I/O.
    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault>;

    /// Builds the request for a probe, without I/O.
    fn build_probe_request(&self) -> HttpRequest;

    /// Adds authentication that depends on the current time or on an expiring token. `now` is the time of sending, by
    /// the caller's clock.
    fn authorize(
        &self,
        request: HttpRequest,
        _now: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(ready(Ok(request)))
    }

    /// Returns whether a response rejects the request's token, so that a new token might be accepted.
    fn is_token_rejection(&self, response: &HttpResponse) -> bool {
        response.status == StatusCode::UNAUTHORIZED
    }

    /// Returns whether a request whose token was rejected can be resent with a new token.
    fn invalidate_token(&self, _rejected: &HttpRequest) -> bool {
        false
    }

    /// Masks the tokens in a response that the request itself did not contain, such as those of a token exchange.
    fn redact_tokens(&self, _response: &mut HttpResponse) {}

    /// Returns how many bytes of the response body [`HttpDestination::error_code`] and
    /// [`HttpDestination::parse_event_results`] need. Zero means that the usual excerpt is enough.
    fn response_bytes_max(&self) -> usize {
        0
    }

    /// Returns whether a 2xx response counts as a success whatever its body contains. This is true if the receiver is
    /// the tenant's own program. For other receivers, a 2xx response with an HTML page is a failure.
    fn accepts_any_body(&self) -> bool {
        false
    }

    /// Returns the real status of a response, for a service that reports it in the body.
    fn status_in_body(&self, _response: &HttpResponse) -> Option<StatusCode> {
        None
    }

    /// Extracts the provider's error code from a response, if the type's protocol has one. Performs no I/O.
    fn error_code(&self, _response: &HttpResponse) -> Option<String> {
        None
    }

    /// Extracts the result of each event from a response, without I/O. An empty list means that all events have the
    /// same result.
    fn parse_event_results(&self, _response: &HttpResponse, _events: usize) -> Vec<EventSendResult> {
        Vec::new()
    }
}

/// The `DestinationClient` implementation for HTTP destination types. Each `HttpDestinationClient` has its own
/// connections.
pub(crate) struct HttpDestinationClient<K> {
    pub(crate) kind: K,
    pub(crate) connections: HttpConnectionPool,
}

#[async_trait]
impl<K: HttpDestination> DestinationClient for HttpDestinationClient<K> {
    fn batch_limits(&self) -> BatchLimits {
        self.kind.batch_limits()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = batch.first().map(|dispatch| dispatch.now);
        match self.kind.build_request(batch) {
            Ok(request) => self.send_request(request, started_at, batch.len()).await,
            Err(fault) => SendResult::from_fault(fault, "the event cannot be encoded as an HTTP request"),
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let request = self.kind.build_request(batch).ok()?;
        Some(RequestPreview::from_request(&request))
    }

    async fn probe(&self) -> SendResult {
        self.send_request(self.kind.build_probe_request(), None, 0).await
    }
}

impl<K: HttpDestination> HttpDestinationClient<K> {
    /// Sends a request and returns the reply. `started_at` is the attempt's start time. It is used instead of this
    /// machine's clock, which may be wrong, to authenticate the request and to interpret the response. `started_at` is
    /// `None` if the request is not an attempt, such as a probe.
    pub(crate) async fn send_request(
        &self,
        request: HttpRequest,
        started_at: Option<Timestamp>,
        events: usize,
    ) -> SendResult {
        self.send_and_read_body(request, started_at, events).await.0
    }

    /// Like `exchange`, but also returns the response's body, up to [`HttpDestination::response_bytes_max`]. Secrets in
    /// that body are not masked, so it must not be shown.
    pub(crate) async fn send_and_read_body(
        &self,
        request: HttpRequest,
        started_at: Option<Timestamp>,
        events: usize,
    ) -> (SendResult, Bytes) {
        let mut body = Bytes::new();
        let start = Instant::now();
        let now = started_at.unwrap_or_else(wall_clock);
        let result = self.send_authorized(request, now).await;
        let duration = Span::from_duration(start.elapsed());
        let reply = match result {
            Ok((redactor, mut response)) => {
                // Order: decompress before masking, because a secret cannot be found in a compressed body.
                excerpt::decode_body_excerpt(&mut response, self.kind.response_bytes_max());
                body = response.excerpt.clone();
                response.status = self.kind.status_in_body(&response).unwrap_or(response.status);
                self.kind.redact_tokens(&mut response);
                redactor.redact_response(&mut response);
                let code = self.kind.error_code(&response);
                let events = self.kind.parse_event_results(&response, events);
                let is_foreign =
                    code.is_none() && !self.kind.accepts_any_body() && is_html_success_response(&response);
                excerpt::truncate(&mut response);
                let mut reply = to_send_result(
                    response,
                    code,
                    started_at.map(|started_at| started_at.plus(duration)),
                );
                if is_foreign {
                    reply.fault = Some(SendFault::Broken);
                    reply.observed.detail =
                        "the response is a web page, not a response from the service's API".to_owned();
                } else {
                    reply.events = events;
                }
                reply
            }
            Err(SendError { fault, detail }) => SendResult::from_fault(fault, &detail),
        };
        (SendResult { duration, ..reply }, body)
    }

    /// Sends a request, and returns the secrets to mask together with the response. If the token is rejected and a new
    /// one is available, the request is resent. That is safe, because a server that rejects the token has not processed
    /// the events.
    async fn send_authorized(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> Result<(SecretRedactor, HttpResponse), SendError> {
        let response_bytes_max = self.kind.response_bytes_max();
        let mut request = self.kind.authorize(request, now).await?;
        let mut response = self.connections.send(request.clone(), response_bytes_max).await?;
        if self.kind.is_token_rejection(&response) && self.kind.invalidate_token(&request) {
            request = self.kind.authorize(request, now).await?;
            response = self.connections.send(request.clone(), response_bytes_max).await?;
        }
        Ok((SecretRedactor::from_headers(&request.headers), response))
    }
}

/// Returns whether a 2xx response has an HTML body, as a proxy's maintenance or sign-in page does.
fn is_html_success_response(response: &HttpResponse) -> bool {
    let body = response.excerpt.trim_ascii_start();
    let starts_with = |tag: &[u8]| {
        body.get(..tag.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(tag))
    };
    response.status.is_success() && (starts_with(b"<!doctype html") || starts_with(b"<html"))
}

/// Returns this machine's time, for requests that carry no event.
fn wall_clock() -> Timestamp {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let micros = since.map_or(0, |since| since.as_micros());
    Timestamp(u64::try_from(micros).unwrap_or(u64::MAX))
}

/// Converts a response to a reply.
fn to_send_result(response: HttpResponse, code: Option<String>, now: Option<Timestamp>) -> SendResult {
    let delivered = response.status.is_success() && code.is_none();
    let detail = match (&code, delivered) {
        (_, true) => String::new(),
        (Some(code), false) => format_attempt_log_detail(&format!(
            "the receiver responded with {}: {code}",
            response.status
        )),
        (None, false) => format!("the receiver responded with {}", response.status),
    };
    SendResult {
        observed: Observed {
            status: Some(response.status.as_u16()),
            detail,
            retry_after: if delivered {
                None
            } else {
                retry_after::parse(&response.headers, now)
            },
            excerpt: response.excerpt,
            excerpt_cut: response.excerpt_cut,
            remote: response.remote,
            excerpt_sealed: false,
        },
        fault: code.map(SendFault::Code),
        duration: Span::ZERO,
        head: Some(ResponseHead {
            version: response.version,
            headers: response.headers,
        }),
        events: Vec::new(),
    }
}

#[cfg(test)]
mod fuzz;
