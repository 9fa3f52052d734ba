//! Sends an HTTP request over a link's own connection pool and returns the response. [`crate::net`] sends its requests
//! through this module. A request is retried at most once, and only if a connection problem prevented the response.
//! Responses are parsed as leniently as in browsers, so that an event the receiver accepted is not sent again.

use std::error::Error;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Response;
use http_body_util::{Either, Full};
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::capture_connection;
use hyper_util::client::legacy::{Client, Error as ClientError};
use hyper_util::rt::{TokioExecutor, TokioTimer};

use crate::http::body::Body;
use crate::http::lenient;
use crate::net::connector::{Connector, poll_for};
use crate::net::wire::Turn;

/// How long an unused connection is kept.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// Unused connections kept for one link; [`crate::net::connector`] bounds those of all.
const IDLE_PER_LINK_MAX: usize = 32;
/// What an HTTP/2 receiver may send before we have read it: per stream, and per connection.
const STREAM_WINDOW_BYTES: u32 = 64 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024;
/// Headers of an answer over HTTP/2: as many as the client takes over HTTP/1.
const HEADERS_BYTES_MAX: u32 = 400 * 1024;
/// Header lines of an answer over HTTP/1. Room for so many is made for each answer; of one with more the status still counts.
const HEADERS_MAX: usize = 1000;
/// A silent HTTP/2 connection is asked after the first, and dropped after the second.
const PING_AFTER: Duration = Duration::from_secs(10);
const PING_TIME_MAX: Duration = Duration::from_secs(5);

/// A request; without a body where its method has none.
pub(crate) type Wanted = http::Request<Option<Bytes>>;
/// An answer; its body is there already where the client could not read its head.
pub(crate) type Answered = Response<Either<Incoming, Full<Bytes>>>;
type Pooling = Client<Connector, Body>;

/// A link's connections, and the way to ask over them.
pub(crate) struct Asking {
    connector: Connector,
    kept: Pooling,
    /// Keeps no connection, so that each of its exchanges has a fresh one.
    once: Pooling,
}

impl Asking {
    /// Connects nowhere yet.
    pub(crate) fn over(connector: Connector) -> Self {
        Self {
            kept: pooling(connector.clone(), IDLE_PER_LINK_MAX),
            once: pooling(connector.for_one_exchange(), 0),
            connector,
        }
    }

    /// Asks, and asks once more where it was the connection that kept the request from its answer. RFC 9110, section
    /// 9.2.2, lets a client repeat by itself a request that it knows to be idempotent, which ours are: delivery is at
    /// least once, and receivers know a repeat by its id. Byte for byte the same, it is still the same attempt.
    ///
    /// Invariant: nothing is asked a third time.
    pub(crate) async fn ask(&self, request: Wanted) -> Result<Answered, ClientError> {
        let client = if self.connector.keeps() {
            &self.kept
        } else {
            &self.once
        };
        let (error, flaw) = match ask_once(client, request.clone()).await {
            Ok(response) => return Ok(response),
            Err(failed) => failed,
        };
        let again = match flaw {
            Flaw::None => return Err(error),
            // The pool may hold more connections as stale as this one.
            Flaw::Stale => &self.once,
            // The pool holds one for all, and would make a new one: all that were on the old one wait for the same.
            Flaw::SharedAndStale => {
                leave(&error);
                &self.kept
            }
            Flaw::Http2 => {
                let over_http1 = pooling(self.connector.for_one_over_http1(), 0);
                let answer = ask_once(&over_http1, request).await;
                // Only an answer shows that it is the better way to this receiver.
                if answer.is_ok() {
                    self.connector.speak_http1();
                    leave(&error);
                }
                return answer.map_err(|(error, _)| error);
            }
        };
        ask_once(again, request).await.map_err(|(error, _)| error)
    }
}

fn pooling(connector: Connector, idle_max: usize) -> Pooling {
    Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIME_MAX)
        .pool_max_idle_per_host(idle_max)
        // What curl and browsers read as an answer counts as one, such as a PHP warning between its headers.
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
}

/// Has the pool give out the connection of this failure no more.
fn leave(failed: &ClientError) {
    if let Some(connected) = failed.connect_info() {
        connected.poison();
    }
}

/// What was wrong with the connection of an exchange that failed.
#[derive(Clone, Copy)]
enum Flaw {
    /// Nothing that we know of: the failure is the receiver's answer.
    None,
    /// It had been used before and was at its end: receivers close connections that they kept alive whenever they like,
    /// also in the moment in which a request is under way to them.
    Stale,
    /// The same of an HTTP/2 connection, which others use too.
    SharedAndStale,
    /// It is an HTTP/2 connection, and this receiver is better asked over HTTP/1.1.
    Http2,
}

/// One request over one connection; of an error, what was wrong with that connection.
async fn ask_once(client: &Pooling, request: Wanted) -> Result<Answered, (ClientError, Flaw)> {
    // It ends with this function, or when whoever waits for it gives up; its request is not sent after that.
    let exchange = Arc::new(());
    let mut request = request.map(|bytes| Body::of(&exchange, bytes));
    let captured = capture_connection(&mut request);
    let mut asking = pin!(client.request(request));
    let began = Instant::now();
    let served = Arc::<AtomicBool>::default();
    let mut turn: Option<Turn> = None;
    let answer = poll_fn(|cx| {
        let polled = poll_for(&served, || asking.as_mut().poll(cx));
        // A request that could not be written at all is given another connection by the client itself, so this looks
        // again each time.
        if let Some(connected) = &*captured.connection_metadata() {
            served.store(true, Ordering::Relaxed);
            turn = turn
                .take()
                .filter(|turn| turn.is_on(connected))
                .or_else(|| Turn::begin(connected, began));
        }
        polled
    });
    let error = match answer.await {
        Ok(response) => {
            if let Some(turn) = turn {
                turn.answered();
            }
            return Ok(response.map(Either::Left));
        }
        Err(error) => error,
    };
    if http2_failed(&error) {
        return Err((error, Flaw::Http2));
    }
    // Where the client made another connection by itself, and that was the one to fail, the turn is of the old one.
    let Some(turn) = turn.filter(|_| !error.is_connect()) else {
        return Err((error, Flaw::None));
    };
    let is_flood = turn.bytes_read() >= u64::from(HEADERS_BYTES_MAX);
    if !is_flood && let Some(mut response) = lenient::read(&turn.answer()) {
        if let Some(connected) = error.connect_info() {
            connected.get_extras(response.extensions_mut());
        }
        return Ok(response.map(|body| Either::Right(Full::new(body))));
    }
    let flaw = match turn.was_on_a_used_connection_in_vain() && cut_off(&error) {
        true if turn.shares() => Flaw::SharedAndStale,
        true => Flaw::Stale,
        false => Flaw::None,
    };
    Err((error, flaw))
}

/// Whether the receiver says that it wants HTTP/1.1, or gave an answer that the client takes over HTTP/1.1 only: one with
/// headers that speak of the connection (RFC 9113, section 8.2.2), as servers behind others' HTTP/2 send them.
fn http2_failed(error: &ClientError) -> bool {
    find::<h2::Error>(error).is_some_and(|error| {
        let reset_by_us = error.is_reset() && error.is_library();
        error.reason() == Some(h2::Reason::HTTP_1_1_REQUIRED)
            || (reset_by_us && error.reason() == Some(h2::Reason::PROTOCOL_ERROR))
    })
}

/// Whether the connection ended under the request, without a word about it. A silent one is not meant: whoever works
/// on a request does not want it twice at once.
fn cut_off(error: &ClientError) -> bool {
    let unfinished = find::<hyper::Error>(error)
        .is_some_and(|error| error.is_incomplete_message() || error.is_canceled() || error.is_closed());
    let broken = find::<io::Error>(error).is_some_and(|error| {
        matches!(
            error.kind(),
            io::ErrorKind::BrokenPipe
                | io::ErrorKind::ConnectionAborted
                | io::ErrorKind::ConnectionReset
                | io::ErrorKind::NotConnected
                | io::ErrorKind::UnexpectedEof
        )
    });
    // A stream that was reset for another reason was looked at, and so answered in its way.
    let gone_away = find::<h2::Error>(error)
        .is_some_and(|error| error.is_go_away() || error.reason() == Some(h2::Reason::REFUSED_STREAM));
    unfinished || broken || gone_away
}

/// Looks through an error and its sources, also inside the I/O errors that wrap TLS's.
pub(crate) fn find<'a, E: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a E> {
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
