//! Tracks a response until its last byte is written to the socket, in order to detect a client that has stopped
//! reading.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body as _, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use super::usage::{CallGuard, UnsentBytesGuard};

type PolledFrame = Option<Result<Frame<Bytes>, Status>>;

pub(super) struct UnsentTrackingBody {
    inner: Body,
    /// The body's first frame, if it was available immediately.
    first: Option<PolledFrame>,
    call: CallGuard,
}

/// Response data that counts as unsent until the HTTP library drops it.
struct UnsentResponseData {
    data: Bytes,
    _unsent: UnsentBytesGuard,
}

impl UnsentTrackingBody {
    /// Wraps a response body and polls its first frame immediately, so that the frame is tracked as unsent. The HTTP/2
    /// library does not poll a body while the client's flow control window is closed, so a client that never reads
    /// would otherwise go unnoticed.
    pub(super) async fn wrap_and_poll_first_frame(inner: Body, call: CallGuard) -> Self {
        let mut body = Self {
            inner,
            first: None,
            call,
        };
        if !body.inner.is_end_stream()
            && let Poll::Ready(first) = poll_fn(|cx| Poll::Ready(body.poll_inner(cx))).await
        {
            body.first = Some(first);
        }
        body
    }

    fn poll_inner(&mut self, cx: &mut Context<'_>) -> Poll<PolledFrame> {
        Pin::new(&mut self.inner).poll_frame(cx).map_ok(|frame| {
            frame.map_data(|data| {
                Bytes::from_owner(UnsentResponseData {
                    _unsent: self.call.track_unsent(data.len()),
                    data,
                })
            })
        })
    }
}

impl hyper::body::Body for UnsentTrackingBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<PolledFrame> {
        match self.first.take() {
            Some(first) => Poll::Ready(first),
            None => self.poll_inner(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.first.is_none() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let first = self.first.iter().flatten().flatten().find_map(Frame::data_ref);
        let first = first.map_or(0, |data| data.len() as u64);
        let rest = self.inner.size_hint().exact();
        rest.map_or_else(SizeHint::default, |rest| SizeHint::with_exact(first + rest))
    }
}

impl AsRef<[u8]> for UnsentResponseData {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
