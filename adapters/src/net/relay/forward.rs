//! Copies bytes between a driver and its server.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::http::exchange::find_source;
use crate::net::stream::AsyncStream;

/// The maximum number of bytes that a server may send between two writes by the driver. Drivers buffer whole messages,
/// so without this limit a server could exhaust their memory. The largest legitimate response is a batch of messages
/// that a broker returns to the publisher.
pub(super) const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// How long one direction stays open after the other has closed, so that a server's last error message arrives.
const HALF_CLOSED_TIMEOUT: Duration = Duration::from_secs(2);
/// The buffer sizes for each direction. Requests carry batches of events, whereas responses are usually a few bytes.
const REQUEST_BUFFER_BYTES: usize = 64 * 1024;
const RESPONSE_BUFFER_BYTES: usize = 8 * 1024;

/// What the relay observes on a connection, but the driver cannot.
pub(super) enum ConnectionEvent<'a> {
    /// The server sent its first bytes.
    Responded,
    /// A response exceeded `RESPONSE_BYTES_MAX`, and is cut off.
    TooLarge,
    /// TLS failed after the handshake. With TLS 1.3, that is when a server rejects a client certificate.
    TlsFailed(&'a rustls::Error),
    /// The server closed the connection without sending anything.
    ClosedSilently,
}

/// Copies bytes in both directions until either side closes. Order: `observe` learns why the server's side ended before
/// the driver notices that it did.
pub(super) async fn copy_bidirectional(
    mut driver: TcpStream,
    server: &mut Box<dyn AsyncStream>,
    observe: impl Fn(ConnectionEvent<'_>),
) {
    driver.set_nodelay(true).ok();
    let (mut from_driver, mut to_driver) = driver.split();
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let received = AtomicUsize::new(0);
    let is_abandoned = AtomicBool::new(false);
    let mut requests = pin!(async {
        let admit = |_| {
            received.store(0, Ordering::Relaxed);
            true
        };
        let copied = copy_one_direction(&mut from_driver, &mut to_server, REQUEST_BUFFER_BYTES, admit).await;
        is_abandoned.store(copied.is_ok(), Ordering::Relaxed);
        to_server.shutdown().await.ok();
    });
    let mut responses = pin!(async {
        let mut has_responded = false;
        let admit = |bytes: usize| {
            if !std::mem::replace(&mut has_responded, true) {
                observe(ConnectionEvent::Responded);
            }
            let fits = received.fetch_add(bytes, Ordering::Relaxed) + bytes <= RESPONSE_BYTES_MAX;
            if !fits {
                observe(ConnectionEvent::TooLarge);
            }
            fits
        };
        let copied = copy_one_direction(&mut from_server, &mut to_driver, RESPONSE_BUFFER_BYTES, admit).await;
        // Other errors are ignored, because the driver notices and reports a broken connection itself.
        if let Some(error) = copied
            .as_ref()
            .err()
            .and_then(|error| find_source::<rustls::Error>(error))
        {
            observe(ConnectionEvent::TlsFailed(error));
        } else if !has_responded && !is_abandoned.load(Ordering::Relaxed) {
            observe(ConnectionEvent::ClosedSilently);
        }
        to_driver.shutdown().await.ok();
    });
    tokio::select! {
        () = &mut requests => timeout(HALF_CLOSED_TIMEOUT, responses).await.ok(),
        () = &mut responses => timeout(HALF_CLOSED_TIMEOUT, requests).await.ok(),
    };
}

/// Copies bytes from `from` to `to`. Copying stops at the end of the input, on an error, or when `admit` rejects a
/// chunk.
async fn copy_one_direction(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    buffer_bytes: usize,
    mut admit: impl FnMut(usize) -> bool,
) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(buffer_bytes);
    while from.read_buf(&mut buffer).await? > 0 && admit(buffer.len()) {
        to.write_all(&buffer).await?;
        to.flush().await?;
        buffer.clear();
    }
    Ok(())
}
