//! Remembers *silent* addresses, which accepted a connection but never sent a byte, so that a host's other addresses
//! are tried first. This works for every protocol, including those in which the server sends nothing before the first
//! request.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// How long a silent address (one that accepted a connection but sent nothing) is tried only after the host's other
/// addresses. This is long enough for the first retries of the default retry policy.
const SILENT_ADDRESS_TTL: Duration = Duration::from_secs(600);
/// The maximum number of silent addresses that a node remembers. Forgetting an address costs at most one failed
/// attempt.
const ADDRESSES_MAX: usize = 1024;

/// The addresses that accepted a connection but sent nothing, each with the time when that last happened. Clones share
/// the list.
#[derive(Clone, Default)]
pub(crate) struct UnresponsiveAddresses(Arc<Mutex<BTreeMap<SocketAddr, Instant>>>);

/// A TCP connection that records its address as silent if it is dropped before a byte arrives.
pub(crate) struct ResponseTrackingStream {
    stream: TcpStream,
    pub(super) bytes_read: usize,
    awaited: Option<(UnresponsiveAddresses, SocketAddr)>,
}

impl UnresponsiveAddresses {
    /// Moves silent addresses to the end, with the most recently silent one last.
    pub(crate) fn sort_unresponsive_last(&self, addresses: &mut [SocketAddr]) {
        let silent = self.lock();
        addresses
            .sort_by_cached_key(|address| silent.get(address).filter(|at| at.elapsed() < SILENT_ADDRESS_TTL));
    }

    fn add(&self, address: SocketAddr) {
        let mut silent = self.lock();
        silent.insert(address, Instant::now());
        if silent.len() > ADDRESSES_MAX
            && let Some((&oldest, _)) = silent.iter().min_by_key(|(_, at)| **at)
        {
            silent.remove(&oldest);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ResponseTrackingStream {
    /// Wraps a connection to `address`. If `list` is `None`, the address is never recorded as silent.
    pub(crate) fn new(stream: TcpStream, address: SocketAddr, list: Option<&UnresponsiveAddresses>) -> Self {
        let awaited = list.map(|list| (list.clone(), address));
        Self {
            stream,
            awaited,
            bytes_read: 0,
        }
    }

    /// Waits for data without consuming it.
    #[cfg(feature = "queues")]
    pub(crate) async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.peek(buffer).await
    }
}

impl Drop for ResponseTrackingStream {
    fn drop(&mut self) {
        if let Some((list, address)) = &self.awaited {
            list.add(*address);
        }
    }
}

impl AsyncRead for ResponseTrackingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buffer);
        self.bytes_read = self.bytes_read.saturating_add(buffer.filled().len() - before);
        if buffer.filled().len() > before
            && let Some((list, address)) = self.awaited.take()
        {
            list.lock().remove(&address);
        }
        polled
    }
}

impl AsyncWrite for ResponseTrackingStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_addresses_sort_last_and_are_bounded() {
        let address = |port| SocketAddr::from(([192, 0, 2, 1], port));
        let list = UnresponsiveAddresses::default();
        (100..2000).chain([2, 1]).for_each(|port| list.add(address(port)));
        let mut addresses = [1, 2, 4, 3].map(address);

        list.sort_unresponsive_last(&mut addresses);

        assert_eq!(addresses, [4, 3, 2, 1].map(address));
        assert_eq!(list.lock().len(), ADDRESSES_MAX);
    }
}
