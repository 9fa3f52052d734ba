//! The body of an outbound HTTP request. [`crate::http::exchange`] creates one for each exchange.
//!
//! Invariant: no event is sent after its exchange has ended. Over HTTP/2, the client may queue a request until the
//! receiver allows another stream, and would otherwise send it long after the caller has given up.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

/// Handed out at once and whole, as long as its exchange is under way.
pub(crate) struct Body {
    /// `None`: none, or no more.
    bytes: Option<Bytes>,
    exchange: Weak<()>,
}

impl Body {
    /// For the exchange that holds `exchange` until it ends.
    pub(crate) fn of(exchange: &Arc<()>, bytes: Option<Bytes>) -> Self {
        Self {
            bytes,
            exchange: Arc::downgrade(exchange),
        }
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        // The client resets the stream for this reason: what the receiver has by then is a head without its body.
        if self.exchange.strong_count() == 0 {
            return Poll::Ready(Some(Err(h2::Reason::CANCEL.into())));
        }
        Poll::Ready(self.bytes.take().map(|bytes| Ok(Frame::data(bytes))))
    }

    /// Not so while an empty body waits to be handed out: a head that ends its stream would be the whole request.
    fn is_end_stream(&self) -> bool {
        self.bytes.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
    }
}
