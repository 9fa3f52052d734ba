//! Sends an HTTP request over one destination's own connection pool and returns the response. [`crate::net`] sends its
//! requests through this module. A request is sent again within its attempt only if a connection problem prevented the
//! response. Responses are parsed as leniently as in browsers. A strict parser could reject the response to an event
//! that the receiver accepted, and the event would be sent again.

use std::error::Error;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Response, Version};
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::client::legacy::{Client, Error as ClientError};
use hyper_util::rt::{TokioExecutor, TokioTimer};

use crate::http::body::AbortableRequestBody;
use crate::http::header_case::{self, HeaderCase};
use crate::http::lenient;
use crate::http::pool_lifetime::{LIFETIMES, PoolLifetime};
use crate::net::connect::ConnectError;
use crate::net::connection_monitor::ConnectionUsage;
use crate::net::connector::{HttpConnector, poll_with_served_flag};

/// How long an unused connection can be reused. Most destinations receive only a few events a minute, and with a
/// shorter time they would need a TLS handshake for many of them.
const IDLE_TIME_MAX: Duration = Duration::from_secs(90);
/// The maximum number of idle connections for one `DestinationClient` (a configured destination).
/// [`crate::net::connector`] limits the total for all destinations.
const IDLE_PER_LINK_MAX: usize = 32;
/// The HTTP/2 flow control windows for responses, per stream and per connection.
const STREAM_WINDOW_BYTES: u32 = 64 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024;
/// The maximum size of the response headers over HTTP/2. It matches the client's limit for HTTP/1.
const HEADERS_BYTES_MAX: u32 = 400 * 1024;
/// The maximum number of response headers over HTTP/1. The client allocates this many slots for each response. If a
/// response has more, its status is still used.
const HEADERS_MAX: usize = 1000;
/// A silent HTTP/2 connection is pinged after `PING_AFTER`, and closed if it does not respond within `PING_TIME_MAX`.
const PING_AFTER: Duration = Duration::from_secs(10);
const PING_TIME_MAX: Duration = Duration::from_secs(5);

/// A request. The body is `None` if the method has no body.
pub(crate) type RawRequest = http::Request<Option<Bytes>>;
/// A response. Its body is normally streamed. If the HTTP client could not parse the response and the lenient parser
/// read it instead, the body is already in memory.
pub(crate) type RawResponse = Response<Either<Incoming, Full<Bytes>>>;
type HyperClient = Client<HttpConnector, AbortableRequestBody>;

/// The HTTP client of one `DestinationClient` (a configured destination), with its connection pool.
pub(crate) struct PooledHttpClient {
    connector: HttpConnector,
    header_case: HeaderCase,
    pool: Mutex<Pool>,
    /// A client without a pool, so each of its exchanges uses a new connection.
    unpooled: Arc<HyperClient>,
}

/// The current pool. When it is replaced, its requests finish, and then its connections close.
struct Pool {
    client: Arc<HyperClient>,
    lifetime: PoolLifetime,
}

impl PooledHttpClient {
    /// Creates the client without connecting.
    pub(crate) fn new(connector: HttpConnector, header_case: HeaderCase) -> Self {
        if header_case == HeaderCase::Title {
            connector.force_http1();
        }
        Self {
            pool: Mutex::new(Pool {
                client: build_client(connector.clone(), IDLE_PER_LINK_MAX, header_case),
                lifetime: PoolLifetime::new(Instant::now(), rand::random_range(LIFETIMES)),
            }),
            unpooled: build_client(connector.without_pooling(), 0, header_case),
            header_case,
            connector,
        }
    }

    /// Returns the last TLS alert that the receiver sent after a handshake, unless it arrived before `started_at`.
    pub(crate) fn tls_alert_since(&self, started_at: Instant) -> Option<rustls::Error> {
        self.connector.last_tls_alert().received_since(started_at)
    }

    /// Sends a request, and sends it again if a connection problem prevented the response.
    pub(crate) async fn send(&self, mut request: RawRequest) -> Result<RawResponse, ClientError> {
        if self.header_case == HeaderCase::Title {
            header_case::put_host_first(&mut request);
        }
        let response = self.send_with_repeats(request).await?;
        self.lock_pool().lifetime.record_response(response.status());
        Ok(response)
    }

    /// RFC 9110, section 9.2.2, allows a client to retry an idempotent request automatically. These requests qualify,
    /// because delivery is at least once and receivers detect duplicates by their id. A repeat is identical to the
    /// first request, and belongs to the same attempt.
    ///
    /// Invariant: a request is sent at most five times, and the receiver can have processed at most two of them.
    async fn send_with_repeats(&self, request: RawRequest) -> Result<RawResponse, ClientError> {
        let started_at = Instant::now();
        let mut client = self.client_for_request();
        let mut was_refused = false;
        let mut may_be_duplicate = false;
        loop {
            let (error, problem) = match send_once(&client, request.clone()).await {
                Ok(response) => return Ok(response),
                Err(failed) => failed,
            };
            match problem {
                ConnectionProblem::None => return Err(error),
                // The receiver rejected the client certificate, and would do so again.
                ConnectionProblem::Unprocessed if self.tls_alert_since(started_at).is_some() => {
                    return Err(error);
                }
                ConnectionProblem::Unprocessed if was_refused => {
                    return match self.send_over_http1(request.clone()).await {
                        Ok(response) if !rejects_http1(&response) => Ok(response),
                        Err(error) if !error.is_connect() => Err(error),
                        // The receiver supports only HTTP/2. Give the request a connection of its own.
                        Ok(_) | Err(_) => send_once(&self.unpooled, request)
                            .await
                            .map_err(|(error, _)| error),
                    };
                }
                ConnectionProblem::Unprocessed => was_refused = true,
                ConnectionProblem::Stale | ConnectionProblem::SharedAndStale | ConnectionProblem::Http2
                    if may_be_duplicate =>
                {
                    return Err(error);
                }
                ConnectionProblem::Stale => {
                    may_be_duplicate = true;
                    // Bypass the pool, because its other connections may be stale too.
                    client = Arc::clone(&self.unpooled);
                }
                ConnectionProblem::SharedAndStale => may_be_duplicate = true,
                ConnectionProblem::Http2 => return self.send_over_http1(request).await,
            }
            // All requests share the pool's single HTTP/2 connection. Remove that connection from the pool, so that the
            // repeated requests share a new one.
            poison_connection(&error);
        }
    }

    /// Sends a request on a new HTTP/1.1 connection. If that works, the destination switches to HTTP/1.1.
    async fn send_over_http1(&self, request: RawRequest) -> Result<RawResponse, ClientError> {
        let client = build_client(self.connector.for_single_http1_request(), 0, self.header_case);
        let response = send_once(&client, request).await.map_err(|(error, _)| error)?;
        if !rejects_http1(&response) && self.connector.force_http1() {
            self.lock_pool().client = self.new_pooled_client();
        }
        Ok(response)
    }

    fn client_for_request(&self) -> Arc<HyperClient> {
        let mut pool = self.lock_pool();
        if pool.lifetime.begin_request(Instant::now()) {
            pool.client = self.new_pooled_client();
        }
        Arc::clone(if self.connector.should_pool() {
            &pool.client
        } else {
            &self.unpooled
        })
    }

    fn new_pooled_client(&self) -> Arc<HyperClient> {
        build_client(self.connector.clone(), IDLE_PER_LINK_MAX, self.header_case)
    }

    fn lock_pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a response says that the receiver supports only HTTP/2. AWS's load balancers use the status 464, and
/// Node.js responds with `HTTP/1.0 403`.
fn rejects_http1(response: &RawResponse) -> bool {
    let status = response.status().as_u16();
    matches!(status, 426 | 464 | 505) || (status == 403 && response.version() == Version::HTTP_10)
}

fn build_client(connector: HttpConnector, idle_max: usize, header_case: HeaderCase) -> Arc<HyperClient> {
    Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIME_MAX)
        .pool_max_idle_per_host(idle_max)
        .http1_title_case_headers(header_case == HeaderCase::Title)
        // Accept the responses that curl and browsers accept, such as one with a PHP warning between its headers.
        .http1_max_headers(HEADERS_MAX)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .http2_initial_stream_window_size(STREAM_WINDOW_BYTES)
        .http2_initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_max_header_list_size(HEADERS_BYTES_MAX)
        .http2_keep_alive_interval(PING_AFTER)
        .http2_keep_alive_timeout(PING_TIME_MAX)
        .build(connector)
        .into()
}

/// Prevents the pool from reusing the connection on which this error occurred.
fn poison_connection(failed: &ClientError) {
    if let Some(connected) = failed.connect_info() {
        connected.poison();
    }
}

/// The connection problem that caused an exchange to fail.
#[derive(Clone, Copy)]
enum ConnectionProblem {
    /// The failure was not caused by a known connection problem, so the request is not resent.
    None,
    /// The receiver provably did not process the request. Either it said so (RFC 9113, section 8.7), or the connection
    /// ended before the request was sent.
    Unprocessed,
    /// A reused connection was closed. Receivers can close a keep-alive connection at any time, even while a request is
    /// on its way.
    Stale,
    /// Like `Stale`, but for an HTTP/2 connection, which other requests share.
    SharedAndStale,
    /// HTTP/2 does not work with this receiver, so the request should be retried over HTTP/1.1.
    Http2,
}

/// Sends a request once. An error includes the connection problem that caused it, if any.
async fn send_once(
    client: &HyperClient,
    request: RawRequest,
) -> Result<RawResponse, (ClientError, ConnectionProblem)> {
    // The request's body holds a weak reference to `exchange`, which is dropped when this function returns or is
    // cancelled. After that, the body is no longer sent.
    let exchange = Arc::<AtomicBool>::default();
    // With `content-length: 0`, a receiver can act on the headers alone.
    let has_body = request.body().as_ref().is_some_and(|body| !body.is_empty());
    let mut request = request.map(|bytes| AbortableRequestBody::new(&exchange, bytes));
    let captured = capture_connection(&mut request);
    let mut sending = pin!(client.request(request));
    let started_at = Instant::now();
    let served = Arc::<AtomicBool>::default();
    let mut usage: Option<ConnectionUsage> = None;
    let response = poll_fn(|cx| {
        let polled = poll_with_served_flag(&served, || sending.as_mut().poll(cx));
        // Check on every poll which connection the request uses. The client moves a request to another connection if it
        // could not write any of it to the first one.
        if let Some(connected) = &*captured.connection_metadata() {
            served.store(true, Ordering::Relaxed);
            usage = usage
                .take()
                .filter(|usage| usage.is_on_connection(connected))
                .or_else(|| ConnectionUsage::begin(connected, started_at));
        }
        polled
    });
    let error = match response.await {
        Ok(response) => {
            if let Some(usage) = usage {
                usage.mark_responded();
            }
            return Ok(response.map(Either::Left));
        }
        Err(error) => error,
    };
    if requires_http1_fallback(&error) {
        return Err((error, ConnectionProblem::Http2));
    }
    // `usage` tracks the connection that the request uses. Ignore it if the client failed to open a replacement
    // connection, because it then still describes the previous connection.
    let Some(usage) = usage.filter(|_| !error.is_connect()) else {
        // Unless connecting failed, the request was waiting for a shared connection that ended too soon.
        let cannot_connect = error.is_connect()
            && (find_source::<ConnectError>(&error).is_some() || find_source::<io::Error>(&error).is_some());
        let problem = if cannot_connect {
            ConnectionProblem::None
        } else {
            ConnectionProblem::Unprocessed
        };
        return Err((error, problem));
    };
    let is_unsent = has_body && !exchange.load(Ordering::Relaxed);
    if usage.is_multiplexed() && is_unprocessed(&error, is_unsent) {
        return Err((error, ConnectionProblem::Unprocessed));
    }
    let is_flood = usage.bytes_read() >= u64::from(HEADERS_BYTES_MAX);
    if !is_flood && let Some(mut response) = lenient::parse_response(&usage.unparsed_response()) {
        if let Some(connected) = error.connect_info() {
            connected.get_extras(response.extensions_mut());
        }
        return Ok(response.map(|body| Either::Right(Full::new(body))));
    }
    let problem = if usage.is_reused_without_response() && is_closed_before_response(&error) {
        if usage.is_multiplexed() {
            ConnectionProblem::SharedAndStale
        } else {
            ConnectionProblem::Stale
        }
    } else {
        ConnectionProblem::None
    };
    Err((error, problem))
}

/// Returns whether an HTTP/2 request provably had no effect. `is_unsent` says that its body never left this node.
fn is_unprocessed(error: &ClientError, is_unsent: bool) -> bool {
    match find_source::<h2::Error>(error) {
        Some(error) if error.is_reset() => {
            error.is_remote() && error.reason() == Some(h2::Reason::REFUSED_STREAM)
        }
        // The receiver's GOAWAY fails only the streams after the last one that it may have processed.
        Some(error) if error.is_go_away() && error.is_remote() => true,
        // The client cancels only the requests that are still in its queue.
        Some(_) | None => {
            is_unsent || find_source::<hyper::Error>(error).is_some_and(hyper::Error::is_canceled)
        }
    }
}

/// Returns whether a request failed because of an HTTP/2 error or an unanswered ping.
pub(crate) fn is_http2_failure(error: &ClientError) -> bool {
    find_source::<h2::Error>(error).is_some_and(|error| !error.is_io())
        || find_source::<hyper::Error>(error).is_some_and(hyper::Error::is_timeout)
}

/// Returns whether the receiver requires HTTP/1.1, or sent a response with connection-specific headers. HTTP/2 forbids
/// such headers (RFC 9113, section 8.2.2), but some HTTP/2 proxies pass them on from their backends.
fn requires_http1_fallback(error: &ClientError) -> bool {
    find_source::<h2::Error>(error).is_some_and(|error| {
        let reset_by_us = error.is_reset() && error.is_library();
        error.reason() == Some(h2::Reason::HTTP_1_1_REQUIRED)
            || (reset_by_us && error.reason() == Some(h2::Reason::PROTOCOL_ERROR))
    })
}

/// Returns whether the connection closed during the request without a response. A timeout does not count, because the
/// receiver may still be processing the request and should not get it twice concurrently.
fn is_closed_before_response(error: &ClientError) -> bool {
    let unfinished = find_source::<hyper::Error>(error)
        .is_some_and(|error| error.is_incomplete_message() || error.is_canceled() || error.is_closed());
    let broken = find_source::<io::Error>(error).is_some_and(|error| {
        matches!(
            error.kind(),
            io::ErrorKind::BrokenPipe
                | io::ErrorKind::ConnectionAborted
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::NotConnected
                | io::ErrorKind::UnexpectedEof
        )
    });
    // Neither a stream's reset nor this node's own GOAWAY counts, because the receiver saw the request.
    unfinished || broken
}

/// Finds an error of type `E` in an error's chain of sources, including the TLS errors that I/O errors wrap.
pub(crate) fn find_source<'a, E: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a E> {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(found) = error.downcast_ref::<E>() {
            return Some(found);
        }
        next = match error.downcast_ref::<io::Error>() {
            Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
            None => error.source(),
        };
    }
    None
}
