//! The body of an outbound HTTP request. [`crate::http::exchange`] creates one for each exchange (a request and its
//! response).
//!
//! Invariant: no event is sent after its exchange has ended. Over HTTP/2, the client may queue a request until the
//! receiver allows another stream. Without this rule, the client could send the request long after the caller has given
//! up.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

/// A request body that yields all its bytes in one frame. It fails instead if the caller has already abandoned the
/// request.
pub(crate) struct AbortableRequestBody {
    /// `None` if the request has no body, or if the body has already been returned.
    bytes: Option<Bytes>,
    exchange: Weak<AtomicBool>,
}

impl AbortableRequestBody {
    /// Creates a request body that is sent only while `exchange` is alive. The caller must keep `exchange` until the
    /// response has arrived or the request is abandoned. The flag is set when the HTTP client reads the body.
    pub(crate) fn new(exchange: &Arc<AtomicBool>, bytes: Option<Bytes>) -> Self {
        Self {
            bytes,
            exchange: Arc::downgrade(exchange),
        }
    }
}

impl hyper::body::Body for AbortableRequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        // This error makes the client reset the stream, so the receiver gets at most the headers without the body.
        let Some(was_read) = self.exchange.upgrade() else {
            return Poll::Ready(Some(Err(h2::Reason::CANCEL.into())));
        };
        was_read.store(true, Ordering::Relaxed);
        Poll::Ready(self.bytes.take().map(|bytes| Ok(Frame::data(bytes))))
    }

    /// Returns `false` until the body has been polled, even if the body is empty. Otherwise the client would end the
    /// stream with the headers, and the request could no longer be cancelled.
    fn is_end_stream(&self) -> bool {
        self.bytes.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
    }
}
