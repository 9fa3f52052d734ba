//! Observes an open connection above the TLS layer, and records which bytes arrived and whether it has ever carried a
//! response. After a failed exchange, [`crate::http::exchange`] uses this to determine whether the connection was
//! stale, and whether the receiver sent a response that the client could not parse.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Instant;

use http::Extensions;
use hyper::rt::{Read, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// How much of a response is buffered until the client has parsed its headers.
const RESPONSE_BYTES_MAX: usize = 4 * 1024;

/// The observed state of one open connection. Clones share this state, and the pool attaches a clone to every response.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionMonitor(Arc<ConnectionActivity>);

#[derive(Debug)]
struct ConnectionActivity {
    opened: Instant,
    has_responded: AtomicBool,
    bytes_read: AtomicU64,
    /// The start of the pending HTTP/1 response.
    ///
    /// Invariant: this is `None` from when the client has parsed the headers until the next request, so that the rest
    /// of one response is never mistaken for the next.
    response: Mutex<Option<Vec<u8>>>,
}

impl Default for ConnectionActivity {
    fn default() -> Self {
        Self {
            opened: Instant::now(),
            has_responded: AtomicBool::default(),
            bytes_read: AtomicU64::default(),
            response: Mutex::default(),
        }
    }
}

impl ConnectionMonitor {
    fn lock_response(&self) -> MutexGuard<'_, Option<Vec<u8>>> {
        self.0.response.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_received(&self, bytes: &[u8]) {
        let count = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        self.0.bytes_read.fetch_add(count, Ordering::Relaxed);
        if let Some(response) = &mut *self.lock_response() {
            let room = RESPONSE_BYTES_MAX - response.len();
            response.extend(bytes.iter().take(room));
        }
    }

    fn for_connection(connected: &Connected) -> Option<Self> {
        let mut extras = Extensions::new();
        connected.get_extras(&mut extras);
        extras.remove()
    }
}

/// One exchange's use of a connection, starting when the pool hands the connection out.
#[derive(Debug)]
pub(crate) struct ConnectionUsage {
    monitor: ConnectionMonitor,
    http2: bool,
    /// Whether the connection had already carried a response, or was opened before this exchange began.
    reused: bool,
    bytes_read_before: u64,
}

impl ConnectionUsage {
    /// Starts tracking an exchange on this connection. `started_at` is the exchange's start time.
    pub(crate) fn begin(connected: &Connected, started_at: Instant) -> Option<Self> {
        let monitor = ConnectionMonitor::for_connection(connected)?;
        let http2 = connected.is_negotiated_h2();
        *monitor.lock_response() = (!http2).then(Vec::new);
        Some(Self {
            http2,
            reused: monitor.0.has_responded.load(Ordering::Relaxed) || monitor.0.opened < started_at,
            bytes_read_before: monitor.0.bytes_read.load(Ordering::Relaxed),
            monitor,
        })
    }

    pub(crate) fn is_on_connection(&self, connected: &Connected) -> bool {
        ConnectionMonitor::for_connection(connected)
            .is_some_and(|monitor| Arc::ptr_eq(&monitor.0, &self.monitor.0))
    }

    /// Returns whether other exchanges may be using this connection concurrently.
    pub(crate) fn is_multiplexed(&self) -> bool {
        self.http2
    }

    /// Records that the response headers have arrived.
    pub(crate) fn mark_responded(&self) {
        self.monitor.0.has_responded.store(true, Ordering::Relaxed);
        *self.monitor.lock_response() = None;
    }

    /// Returns the start of a response whose headers the client has not parsed. It is empty over HTTP/2.
    pub(crate) fn unparsed_response(&self) -> Vec<u8> {
        self.monitor.lock_response().clone().unwrap_or_default()
    }

    /// Returns the number of bytes received since this exchange got the connection.
    pub(crate) fn bytes_read(&self) -> u64 {
        self.monitor.0.bytes_read.load(Ordering::Relaxed) - self.bytes_read_before
    }

    /// Returns whether the connection was a reused one, and no part of this exchange's response arrived on it.
    pub(crate) fn is_reused_without_response(&self) -> bool {
        if self.http2 {
            // Over HTTP/2, ignore the byte count, because it includes other streams and control frames. This exchange
            // failed, so it is known to have received no response headers. It only remains to check whether the
            // connection was reused, that is, whether another request has received a response on it.
            return self.monitor.0.has_responded.load(Ordering::Relaxed);
        }
        self.reused && self.bytes_read() == 0
    }
}

/// The last TLS alert that a destination's receiver sent after a handshake, and when it arrived.
///
/// With TLS 1.3, a receiver rejects a client certificate only after the client has finished its handshake. If the alert
/// arrives before the request is written, the HTTP client reports only that the connection was closed.
#[derive(Default)]
pub(crate) struct LastTlsAlert(Mutex<Option<(Instant, rustls::AlertDescription)>>);

impl LastTlsAlert {
    pub(crate) fn received_since(&self, started_at: Instant) -> Option<rustls::Error> {
        let (arrived, alert) = (*self.0.lock().unwrap_or_else(PoisonError::into_inner))?;
        (arrived >= started_at).then_some(rustls::Error::AlertReceived(alert))
    }

    fn record(&self, error: &io::Error) {
        let cause = error
            .get_ref()
            .and_then(|cause| cause.downcast_ref::<rustls::Error>());
        if let Some(rustls::Error::AlertReceived(alert)) = cause {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), *alert));
        }
    }
}

/// Whether a connection may be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReuseState {
    /// The connection is pooled and reused.
    Pooled,
    /// The connection is used only for its first exchange.
    SingleUse,
}

/// A connection that records the bytes it receives.
///
/// It is read to the end even if the peer no longer accepts writes. A receiver may respond and close before it has read
/// the whole request, and the client would otherwise report only the write error.
pub(crate) struct MonitoredStream<S> {
    io: TokioIo<S>,
    monitor: ConnectionMonitor,
    reuse: ReuseState,
    last_alert: Arc<LastTlsAlert>,
    /// References that keep this connection in the connection counts while it is open.
    _counted: Vec<Arc<()>>,
}

impl<S> MonitoredStream<S> {
    /// Wraps a hyper connection. The wrapper uses tokio's I/O traits internally, because hyper's buffers do not expose
    /// how many bytes were read.
    pub(crate) fn new(
        io: S,
        reuse: ReuseState,
        counted: Vec<Arc<()>>,
        last_alert: Arc<LastTlsAlert>,
    ) -> TokioIo<Self> {
        TokioIo::new(Self {
            io: TokioIo::new(io),
            monitor: ConnectionMonitor::default(),
            reuse,
            last_alert,
            _counted: counted,
        })
    }
}

impl<S: Connection> Connection for MonitoredStream<S> {
    fn connected(&self) -> Connected {
        let connected = self.io.inner().connected().extra(self.monitor.clone());
        // Poisoning a connection stops the pool from reusing it. Never poison an HTTP/2 connection. It is the
        // destination's only connection, so the client would fail the other requests that are waiting for it.
        if self.reuse == ReuseState::SingleUse && !connected.is_negotiated_h2() {
            connected.poison();
        }
        connected
    }
}

impl<S: Read + Unpin> AsyncRead for MonitoredStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(cx, buffer);
        self.monitor
            .record_received(buffer.filled().get(before..).unwrap_or_default());
        if let Poll::Ready(Err(error)) = &polled {
            self.last_alert.record(error);
        }
        polled
    }
}

impl<S: Write + Unpin> AsyncWrite for MonitoredStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ignore_peer_closed(Pin::new(&mut self.io).poll_write(cx, bytes), bytes.len())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ignore_peer_closed(Pin::new(&mut self.io).poll_flush(cx), ())
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let all = slices.iter().map(|slice| slice.len()).sum();
        ignore_peer_closed(Pin::new(&mut self.io).poll_write_vectored(cx, slices), all)
    }
}

/// Passes on the result of a write, unless the write failed because the peer closed the connection. In that case,
/// returns `Ok(all)` as if everything had been written, so that the client still reads the response. The next read
/// detects that the connection is closed.
fn ignore_peer_closed<T>(written: Poll<io::Result<T>>, all: T) -> Poll<io::Result<T>> {
    let closed = |error: &io::Error| {
        matches!(
            error.kind(),
            io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
        )
    };
    written.map(|written| match written {
        Err(error) if closed(&error) => Ok(all),
        written => written,
    })
}
