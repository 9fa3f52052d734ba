//! Binds and serves the gRPC port and the HTTP port. The HTTP port serves the HTTP API, health checks and metrics.

use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use pushrail_raft::supervisor::Supervisor;
use pushrail_raft::tls::accept::{Handshakes, PortTls};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;

use super::ServeError;
use super::http_port::{HttpPort, WithCaller};
use super::incoming::Incoming;
use crate::telemetry::chain;

/// An idle client gets a keepalive ping after this time (tonic gives it 20 s to answer); otherwise a vanished
/// client would keep its socket for ever.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(60);

/// A running server.
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    stop: CancellationToken,
    pub(super) task: JoinHandle<()>,
}

impl Listener {
    /// Stops the server; calls in progress get this long.
    pub(super) async fn stop(mut self, limit: Duration) {
        self.stop.cancel();
        if timeout(limit, &mut self.task).await.is_err() {
            self.task.abort();
        }
    }
}

/// Binds the address of a configuration key.
pub(super) async fn listen(
    key: &'static str,
    address: SocketAddr,
) -> Result<(TcpListener, SocketAddr), ServeError> {
    let refused = |source| ServeError::Listen { key, address, source };
    let listener = TcpListener::bind(address).await.map_err(refused)?;
    let bound = listener.local_addr().map_err(refused)?;
    Ok((listener, bound))
}

/// Serves gRPC clients.
pub(super) fn serve_api(
    (listener, address): (TcpListener, SocketAddr),
    tls: Option<PortTls>,
    routes: Routes,
    supervisor: &Supervisor,
) -> Listener {
    let stop = CancellationToken::new();
    let incoming = Handshakes::new(Incoming::new(listener, stop.clone()), tls);
    let serving = async move {
        let served = Server::builder()
            .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
            .add_routes(routes)
            // When `incoming` ends, the server closes its connections in order.
            .serve_with_incoming_shutdown(incoming, std::future::pending())
            .await;
        outcome(served)
    };
    let task = tokio::spawn(supervisor.fallible_task("the API's listener", serving));
    Listener { address, stop, task }
}

/// Serves the API over HTTP, health checks and metrics.
pub(super) fn serve_http(
    (listener, address): (TcpListener, SocketAddr),
    tls: Option<PortTls>,
    routes: Router,
    supervisor: &Supervisor,
) -> Listener {
    let stop = CancellationToken::new();
    let stopped = stop.clone().cancelled_owned();
    let serving = async move {
        let port = HttpPort::new(listener, address, tls);
        let served = axum::serve(port, WithCaller(routes)).with_graceful_shutdown(stopped);
        outcome(served.await)
    };
    let task = tokio::spawn(supervisor.fallible_task("the listener for HTTP", serving));
    Listener { address, stop, task }
}

fn outcome(served: Result<(), impl std::error::Error>) -> String {
    served.map_or_else(|error| chain(&error), |()| "it returned".to_owned())
}
