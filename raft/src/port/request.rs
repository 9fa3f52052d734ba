//! Reads and discards the remaining body of an HTTP/2 request that was rejected early. Otherwise the HTTP library would
//! reset the request's stream, and clients such as curl would report a protocol error instead of the response.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::socket::LINGER_MAX;
use super::usage::ClientConnection;

pub(super) struct DrainOnDropBody {
    /// The request body, or `None` once it has ended.
    inner: Option<Incoming>,
    client: ClientConnection,
}

impl DrainOnDropBody {
    pub(super) fn new(inner: Incoming, client: ClientConnection) -> Self {
        Self {
            inner: Some(inner),
            client,
        }
    }
}

impl Body for DrainOnDropBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Some(inner) = &mut self.inner else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(inner).poll_frame(cx));
        if !matches!(frame, Some(Ok(_))) {
            self.inner = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.inner
            .as_ref()
            .map_or(SizeHint::with_exact(0), Incoming::size_hint)
    }
}

impl Drop for DrainOnDropBody {
    fn drop(&mut self) {
        if let Some(mut rest) = self.inner.take().filter(|rest| !rest.is_end_stream())
            && let Ok(runtime) = Handle::try_current()
        {
            let call = self.client.begin_call();
            runtime.spawn(timeout(LINGER_MAX, async move {
                while let Some(Ok(_)) = poll_fn(|cx| Pin::new(&mut rest).poll_frame(cx)).await {}
                drop(call);
            }));
        }
    }
}
