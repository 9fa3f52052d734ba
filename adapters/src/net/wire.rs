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

/// Bytes that are remembered of an answer until the client has read its head.
const ANSWER_BYTES_MAX: usize = 4 * 1024;

/// What is known of one open connection. Clones are of the same one; the pool hands it out with every answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wire(Arc<Known>);

#[derive(Debug)]
struct Known {
    opened: Instant,
    answered: AtomicBool,
    bytes_read: AtomicU64,
    /// The beginning of the answer that is awaited over HTTP/1.
    ///
    /// Invariant: `None` from when the client has read its head until the next request, whose answer it is not.
    answer: Mutex<Option<Vec<u8>>>,
}

impl Default for Known {
    fn default() -> Self {
        Self {
            opened: Instant::now(),
            answered: AtomicBool::default(),
            bytes_read: AtomicU64::default(),
            answer: Mutex::default(),
        }
    }
}

impl Wire {
    fn answer(&self) -> MutexGuard<'_, Option<Vec<u8>>> {
        self.0.answer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn came(&self, bytes: &[u8]) {
        let count = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
        self.0.bytes_read.fetch_add(count, Ordering::Relaxed);
        if let Some(answer) = &mut *self.answer() {
            let room = ANSWER_BYTES_MAX - answer.len();
            answer.extend(bytes.iter().take(room));
        }
    }

    fn of(connected: &Connected) -> Option<Self> {
        let mut extras = Extensions::new();
        connected.get_extras(&mut extras);
        extras.remove()
    }
}

/// One exchange's turn on a connection, from the moment on when the pool gave it out.
#[derive(Debug)]
pub(crate) struct Turn {
    wire: Wire,
    http2: bool,
    /// The connection had brought an answer before, or lain idle without one.
    reused: bool,
    bytes_read_before: u64,
}

impl Turn {
    /// Of an exchange that `began` then.
    pub(crate) fn begin(connected: &Connected, began: Instant) -> Option<Self> {
        let wire = Wire::of(connected)?;
        let http2 = connected.is_negotiated_h2();
        *wire.answer() = (!http2).then(Vec::new);
        Some(Self {
            http2,
            reused: wire.0.answered.load(Ordering::Relaxed) || wire.0.opened < began,
            bytes_read_before: wire.0.bytes_read.load(Ordering::Relaxed),
            wire,
        })
    }

    pub(crate) fn is_on(&self, connected: &Connected) -> bool {
        Wire::of(connected).is_some_and(|wire| Arc::ptr_eq(&wire.0, &self.wire.0))
    }

    /// Others may be on this connection at the same time.
    pub(crate) fn shares(&self) -> bool {
        self.http2
    }

    /// An answer's head came.
    pub(crate) fn answered(&self) {
        self.wire.0.answered.store(true, Ordering::Relaxed);
        *self.wire.answer() = None;
    }

    /// The beginning of an answer whose head the client has not read; nothing over HTTP/2.
    pub(crate) fn answer(&self) -> Vec<u8> {
        self.wire.answer().clone().unwrap_or_default()
    }

    /// How much came since.
    pub(crate) fn bytes_read(&self) -> u64 {
        self.wire.0.bytes_read.load(Ordering::Relaxed) - self.bytes_read_before
    }

    /// The connection was there before this exchange, and brought it not a byte of an answer.
    pub(crate) fn was_on_a_used_connection_in_vain(&self) -> bool {
        if self.http2 {
            // Its connection carries others' bytes and its own housekeeping too, so their number says nothing. That
            // an exchange failed at all means that the head of its answer did not come. It counts as on a used
            // connection as soon as anybody beside it was answered there.
            return self.wire.0.answered.load(Ordering::Relaxed);
        }
        self.reused && self.bytes_read() == 0
    }
}

/// For how much a connection is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Life {
    /// For one exchange after another.
    Kept,
    /// For its first exchange.
    Once,
}

/// A connection that remembers what comes in. Where its other end takes no more, it is still read to its end: a receiver may
/// answer and close before it has read the whole request, and the client would see the closing alone.
pub(crate) struct Watched<S> {
    io: TokioIo<S>,
    wire: Wire,
    life: Life,
    /// By these it is counted as long as it is open.
    _counted: Vec<Arc<()>>,
}

impl<S> Watched<S> {
    /// For hyper, whose own buffers do not say how much was read into them; tokio's do.
    pub(crate) fn over(io: S, life: Life, counted: Vec<Arc<()>>) -> TokioIo<Self> {
        TokioIo::new(Self {
            io: TokioIo::new(io),
            wire: Wire::default(),
            life,
            _counted: counted,
        })
    }
}

impl<S: Connection> Connection for Watched<S> {
    fn connected(&self) -> Connected {
        let connected = self.io.inner().connected().extra(self.wire.clone());
        // An HTTP/2 connection is the only one of its link, and others may be waiting for it: the client would fail them.
        if self.life == Life::Once && !connected.is_negotiated_h2() {
            connected.poison();
        }
        connected
    }
}

impl<S: Read + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(cx, buffer);
        self.wire.came(buffer.filled().get(before..).unwrap_or_default());
        polled
    }
}

impl<S: Write + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        sent(Pin::new(&mut self.io).poll_write(cx, bytes), bytes.len())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        sent(Pin::new(&mut self.io).poll_flush(cx), ())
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
        sent(Pin::new(&mut self.io).poll_write_vectored(cx, slices), all)
    }
}

/// What was written, or `all` where the other end has closed: whoever reads learns of it.
fn sent<T>(written: Poll<io::Result<T>>, all: T) -> Poll<io::Result<T>> {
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
