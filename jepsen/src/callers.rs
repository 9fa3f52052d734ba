//! Provides a listener for servers that need to know which process is at the other end of each connection.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OnceCell;

use crate::sockets::process_at;

/// The client of a connection. The client's process is looked up once, at the first request. The lookup scans all of
/// `/proc`, so doing it in the accept loop would delay other clients.
#[derive(Clone)]
pub struct Caller {
    address: SocketAddr,
    called: Option<SocketAddr>,
    process: Arc<OnceCell<Option<u32>>>,
}

impl Caller {
    /// Returns the client's process ID, if it can be determined.
    pub async fn process(&self) -> Option<u32> {
        let (address, called) = (self.address, self.called);
        let look = || async move {
            let looked = tokio::task::spawn_blocking(move || process_at(address, called?));
            looked.await.ok().flatten()
        };
        *self.process.get_or_init(look).await
    }
}

/// A listener that disables Nagle's algorithm on its connections, as a busy production server would. With the algorithm
/// enabled, each response is delayed by 40 ms.
pub struct Prompt(pub TcpListener);

impl Listener for Prompt {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        let (stream, caller) = Listener::accept(&mut self.0).await;
        // Ignore an error. It means that the connection is already broken, which the first read will report.
        drop(stream.set_nodelay(true));
        (stream, caller)
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

impl Connected<IncomingStream<'_, Prompt>> for Caller {
    fn connect_info(stream: IncomingStream<'_, Prompt>) -> Self {
        Self {
            address: *stream.remote_addr(),
            called: stream.io().local_addr().ok(),
            process: Arc::default(),
        }
    }
}
