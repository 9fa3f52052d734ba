//! Accepts connections on the HTTP port for `axum`, with or without TLS, and adds the caller's address to each request.

use std::convert::Infallible;
use std::future::{Ready, pending, ready};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::ConnectInfo;
use axum::serve::{IncomingStream, Listener};
use axum::{Extension, Router};
use futures::StreamExt as _;
use pushrail_raft::tls::accept::{Handshakes, PortTls};
use pushrail_raft::tls::connection::Connection;
use rustix::net::sockopt::set_socket_keepalive;
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_stream::wrappers::TcpListenerStream;
use tower_service::Service;
use tracing::{debug, error};

/// Pause after a failed accept: the process may have no open files left.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// The port.
pub(super) struct HttpPort {
    address: SocketAddr,
    connections: Handshakes<TcpListenerStream>,
}

impl HttpPort {
    pub(super) fn new(listener: TcpListener, address: SocketAddr, tls: Option<PortTls>) -> Self {
        Self {
            address,
            connections: Handshakes::new(TcpListenerStream::new(listener), tls),
        }
    }
}

impl Listener for HttpPort {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            match self.connections.next().await {
                Some(Ok(connection)) => {
                    // Without an address it has gone already.
                    let Ok(caller) = connection.tcp().peer_addr() else {
                        continue;
                    };
                    tune(&connection);
                    return (connection, caller);
                }
                Some(Err(error)) if is_of_the_caller(&error) => {}
                Some(Err(error)) => {
                    error!(%error, "no connection can be accepted at the HTTP port");
                    sleep(ACCEPT_PAUSE).await;
                }
                // A listener's stream has no end.
                None => pending().await,
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

fn tune(connection: &Connection) {
    // The kernel's keepalive finds vanished clients.
    if let Err(error) = set_socket_keepalive(connection.tcp(), true) {
        debug!(%error, "a connection may outlive its caller");
    }
    if let Err(error) = connection.tcp().set_nodelay(true) {
        debug!(%error, "a connection will answer a little late");
    }
}

fn is_of_the_caller(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
    )
}

/// Serves these routes, and adds the caller's address to each request. `axum` itself can do so only for its own
/// listeners.
pub(super) struct WithCaller(pub(super) Router);

impl Service<IncomingStream<'_, HttpPort>> for WithCaller {
    type Response = Router;
    type Error = Infallible;
    type Future = Ready<Result<Router, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, stream: IncomingStream<'_, HttpPort>) -> Self::Future {
        let caller = ConnectInfo(*stream.remote_addr());
        ready(Ok(self.0.clone().layer(Extension(caller))))
    }
}
