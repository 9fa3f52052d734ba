//! Serves one of a node's three ports, with deadlines and limits that also apply to unauthenticated connections.
//!
//! Invariant: a port at its connection limit still accepts new connections. To make room, it closes a connection of the
//! client that has the most connections.
//! Invariant: an established HTTP/2 connection is checked by pings only, so idle channels and long polls stay open.

mod connection;
mod request;
mod response;
mod socket;
mod usage;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tracing::error;

pub use self::usage::ClientConnection;
use self::usage::ConnectionTracker;
use crate::tls::accept::PortTls;

/// The HTTP/2 flow control window between peers, large enough for several messages of the maximum size.
pub(crate) const WINDOW: u32 = 32 * 1024 * 1024;
/// The pause after a failed `accept`, which usually means that the process has no file descriptors left.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// One of a node's ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortKind {
    /// gRPC for clients.
    Grpc,
    /// HTTP/1.1 and HTTP/2 for clients.
    Http,
    /// gRPC for other nodes. Its streams have no deadlines.
    Peer,
}

/// The state shared by all connections of a port.
struct PortServer {
    port: PortKind,
    tls: Option<PortTls>,
    routes: Routes,
    usage: Arc<ConnectionTracker>,
    stop: CancellationToken,
}

impl PortKind {
    /// Serves until `stop` is cancelled and all calls in progress have finished. Dropping the future closes all
    /// connections.
    pub async fn serve(
        self,
        listener: TcpListener,
        tls: Option<PortTls>,
        routes: Routes,
        stop: CancellationToken,
    ) {
        let server = Arc::new(PortServer {
            port: self,
            tls,
            routes: routes.prepare(),
            usage: ConnectionTracker::new(self.name()),
            stop,
        });
        let mut tasks = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                biased;
                () = server.stop.cancelled() => break,
                Some(_) = tasks.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, address)) => server.accept_connection(stream, address, &mut tasks).await,
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset
                    ) => {}
                Err(error) => {
                    error!(port = self.name(), %error, "cannot accept connections");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        // Accept and serve the connections that are still in the kernel's backlog. Closing the port would reset them,
        // and their clients could not tell whether their calls had been executed.
        if let Ok(listener) = listener.into_std() {
            for (stream, address) in
                std::iter::from_fn(|| listener.accept().ok()).take(self.connections_max())
            {
                if let Ok(stream) = stream
                    .set_nonblocking(true)
                    .and_then(|()| TcpStream::from_std(stream))
                {
                    server.accept_connection(stream, address, &mut tasks).await;
                }
            }
        }
        while tasks.join_next().await.is_some() {}
    }

    /// Returns the port's name in logs and metrics.
    fn name(self) -> &'static str {
        match self {
            Self::Grpc => "client",
            Self::Http => "http",
            Self::Peer => "peer",
        }
    }

    /// Returns the port's connection limit. The file descriptors that the ports do not claim are for the store and for
    /// outbound connections, whose limits in `adapters/src/net/open_files.rs` depend on these shares. The descriptor
    /// limit is read each time, because an operator can change it at runtime.
    fn connections_max(self) -> usize {
        let files = getrlimit(Resource::Nofile).current;
        let files = files
            .and_then(|files| files.try_into().ok())
            .unwrap_or(usize::MAX);
        match self {
            Self::Grpc | Self::Http => (files / 8).clamp(16, 8192),
            Self::Peer => (files / 16).clamp(32, 512),
        }
    }
}

impl PortServer {
    async fn accept_connection(
        self: &Arc<Self>,
        stream: TcpStream,
        address: SocketAddr,
        tasks: &mut JoinSet<()>,
    ) {
        let connections_max = self.port.connections_max();
        let registration = self.usage.register(address, connections_max);
        tasks.spawn(connection::serve_connection(
            Arc::clone(self),
            stream,
            registration,
        ));
        // Wait until the evicted connection has released its file descriptor.
        while tasks.len() > connections_max {
            tasks.join_next().await;
        }
    }
}

#[cfg(test)]
mod tests;
