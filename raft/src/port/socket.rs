//! Wraps a client's connection for the HTTP library. The wrapper detects the HTTP version, and closes the connection
//! without losing the last response.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};
use tokio_util::sync::CancellationToken;

use super::usage::ClientConnection;
use crate::tls::connection::MaybeTlsStream;

/// The first bytes of every HTTP/2 connection.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Before a socket is closed, incoming data is discarded until the client pauses for this long, or for at most
/// `LINGER_MAX`. Closing a socket with unread data would reset it, and a client that is still uploading would lose the
/// response that rejects its upload.
const LINGER_PAUSE: Duration = Duration::from_millis(500);
pub(super) const LINGER_MAX: Duration = Duration::from_secs(5);

pub(super) struct ClientSocket {
    connection: MaybeTlsStream,
    client: ClientConnection,
    /// The bytes that were read to detect the HTTP version and have not been passed on yet.
    start: Vec<u8>,
    is_http2: bool,
    stop: CancellationToken,
    lingering: Option<(Pin<Box<Sleep>>, Instant)>,
}

impl ClientSocket {
    /// Reads the first bytes of the connection to detect the HTTP version.
    pub(super) async fn open_and_detect_http_version(
        mut connection: MaybeTlsStream,
        client: ClientConnection,
        stop: CancellationToken,
    ) -> io::Result<Self> {
        let mut start = Vec::new();
        let mut chunk = [0; HTTP2_PREFACE.len()];
        while start.len() < HTTP2_PREFACE.len() && HTTP2_PREFACE.starts_with(&start) {
            match connection.read(&mut chunk).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                length => start.extend(&chunk[..length]),
            }
        }
        Ok(Self {
            connection,
            client,
            is_http2: start.starts_with(HTTP2_PREFACE),
            start,
            stop,
            lingering: None,
        })
    }

    pub(super) fn is_http2(&self) -> bool {
        self.is_http2
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.start.is_empty() {
            let length = self.start.len().min(buffer.remaining());
            buffer.put_slice(self.start.drain(..length).as_slice());
            return Poll::Ready(Ok(()));
        }
        ready!(Pin::new(&mut self.connection).poll_read(cx, buffer))?;
        if !self.is_http2 {
            self.client.record_http1_bytes_received();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.lingering.is_none() {
            ready!(Pin::new(&mut this.connection).poll_shutdown(cx))?;
            if this.is_http2 || this.stop.is_cancelled() {
                return Poll::Ready(Ok(()));
            }
        }
        let (pause, until) = this
            .lingering
            .get_or_insert_with(|| (Box::pin(sleep(LINGER_PAUSE)), Instant::now() + LINGER_MAX));
        let mut discarded = [0; 16 * 1024];
        while Instant::now() < *until {
            let mut buffer = ReadBuf::new(&mut discarded);
            match Pin::new(&mut this.connection).poll_read(cx, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {
                    pause.as_mut().reset(Instant::now() + LINGER_PAUSE);
                }
                Poll::Ready(_) => break,
                Poll::Pending => return pause.as_mut().poll(cx).map(Ok),
            }
        }
        Poll::Ready(Ok(()))
    }
}
