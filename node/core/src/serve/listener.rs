//! Binds and serves the gRPC port and the HTTP port. The HTTP port serves the HTTP API, health checks and metrics.

use std::net::SocketAddr;
use std::time::Duration;

use pushrail_raft::port::PortKind;
use pushrail_raft::supervisor::TaskSupervisor;
use pushrail_raft::tls::accept::PortTls;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use super::ServeError;

/// A running server.
pub(super) struct PortServer {
    pub(super) address: SocketAddr,
    stop: CancellationToken,
    pub(super) task: JoinHandle<()>,
}

impl PortServer {
    /// Serves a port for clients.
    pub(super) fn start(
        port: PortKind,
        (listener, address): (TcpListener, SocketAddr),
        tls: Option<PortTls>,
        routes: Routes,
        supervisor: &TaskSupervisor,
    ) -> Self {
        let name = match port {
            PortKind::Http => "the HTTP listener",
            PortKind::Grpc | PortKind::Peer => "the gRPC listener",
        };
        let stop = CancellationToken::new();
        let task = tokio::spawn(supervisor.supervise(name, port.serve(listener, tls, routes, stop.clone())));
        Self { address, stop, task }
    }

    /// Stops the server, and waits up to `limit` for calls in progress.
    pub(super) async fn stop(mut self, limit: Duration) {
        self.stop.cancel();
        if timeout(limit, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

/// Binds the listen address that a configuration key specifies.
pub(super) async fn bind(
    key: &'static str,
    address: SocketAddr,
) -> Result<(TcpListener, SocketAddr), ServeError> {
    let rejected = |source| ServeError::Listen { key, address, source };
    let listener = TcpListener::bind(address).await.map_err(rejected)?;
    let bound = listener.local_addr().map_err(rejected)?;
    Ok((listener, bound))
}
