//! Provides a listener for servers that need to know which process is at the other end of each connection.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OnceCell;

use crate::sockets::find_connection_owner;

/// The client of a connection. The client's process is looked up once, at the first request. The lookup scans all of
/// `/proc`, so doing it in the accept loop would delay other clients.
#[derive(Clone)]
pub struct CallerInfo {
    address: SocketAddr,
    local_address: Option<SocketAddr>,
    process: Arc<OnceCell<Option<u32>>>,
}

impl CallerInfo {
    /// Returns the client's process ID, if it can be determined.
    pub async fn process_id(&self) -> Option<u32> {
        let address = self.address;
        let local_address = self.local_address;
        let lookup = || async move {
            let task = tokio::task::spawn_blocking(move || find_connection_owner(address, local_address?));
            task.await.ok().flatten()
        };
        *self.process.get_or_init(lookup).await
    }
}

/// A listener that disables Nagle's algorithm on its connections, as a busy production server would. With the algorithm
/// enabled, each response is delayed by 40 ms.
pub struct NoDelayListener(pub TcpListener);

impl Listener for NoDelayListener {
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

impl Connected<IncomingStream<'_, NoDelayListener>> for CallerInfo {
    fn connect_info(stream: IncomingStream<'_, NoDelayListener>) -> Self {
        Self {
            address: *stream.remote_addr(),
            local_address: stream.io().local_addr().ok(),
            process: Arc::default(),
        }
    }
}
