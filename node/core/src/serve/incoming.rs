//! Accepts client connections. When the node stops, connections that are already in the kernel's backlog are still
//! accepted. Closing the port would reset them, and clients could not tell whether their calls had been executed.

use std::io;
use std::net;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::Stream;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// A stream of new connections that ends after `stop`.
pub(super) struct Incoming {
    port: Port,
    stopped: Pin<Box<WaitForCancellationFutureOwned>>,
}

enum Port {
    Open(TcpListener),
    /// Accepts only connections that are waiting already.
    Closing(net::TcpListener),
    Closed,
}

impl Incoming {
    pub(super) fn new(listener: TcpListener, stop: CancellationToken) -> Self {
        Self {
            port: Port::Open(listener),
            stopped: Box::pin(stop.cancelled_owned()),
        }
    }
}

impl Stream for Incoming {
    type Item = io::Result<TcpStream>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.stopped.as_mut().poll(cx).is_ready() {
            self.port = match std::mem::replace(&mut self.port, Port::Closed) {
                Port::Open(listener) => listener.into_std().map_or(Port::Closed, Port::Closing),
                closing @ (Port::Closing(_) | Port::Closed) => closing,
            };
        }
        match &self.port {
            Port::Open(listener) => {
                let accepted = std::task::ready!(listener.poll_accept(cx));
                Poll::Ready(Some(accepted.and_then(|(stream, _)| without_delay(stream))))
            }
            Port::Closing(listener) => {
                let last = accept_waiting(listener);
                if last.is_none() {
                    self.port = Port::Closed;
                }
                Poll::Ready(last)
            }
            Port::Closed => Poll::Ready(None),
        }
    }
}

fn accept_waiting(listener: &net::TcpListener) -> Option<io::Result<TcpStream>> {
    loop {
        match listener.accept() {
            Ok((stream, _)) => {
                let stream = stream
                    .set_nonblocking(true)
                    .and_then(|()| TcpStream::from_std(stream));
                return Some(stream.and_then(without_delay));
            }
            // The client has disconnected meanwhile.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(_) => return None,
        }
    }
}

/// Sends answers without delay.
fn without_delay(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nodelay(true)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;

    use super::*;

    #[tokio::test]
    async fn whoever_has_connected_before_the_stop_is_taken_and_nobody_later() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let callers = Incoming::new(listener, stop.clone());
        let early = [net::TcpStream::connect(address), net::TcpStream::connect(address)];

        stop.cancel();
        let taken: Vec<io::Result<TcpStream>> = callers.collect().await;

        assert!(early.iter().all(Result::is_ok));
        assert_eq!(taken.into_iter().filter(Result::is_ok).count(), 2);
        assert!(net::TcpStream::connect(address).is_err());
    }
}
