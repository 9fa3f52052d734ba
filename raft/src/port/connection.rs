//! Serves one connection: the TLS handshake, the choice of the HTTP version, and the deadlines.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response, Version};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tonic::body::Body;
use tonic::transport::server::TcpConnectInfo;
use tower_service::Service as _;

use super::request::DrainOnDropBody;
use super::response::UnsentTrackingBody;
use super::socket::ClientSocket;
use super::usage::{ClientConnection, ConnectionGuard};
use super::{PortKind, PortServer, WINDOW};
use crate::tls::accept;

/// The kernel closes a connection whose client accepts no data for this long.
const UNACKNOWLEDGED_MILLIS_MAX: u32 = 30_000;
/// A silent HTTP/2 client is pinged after this time, and must respond within the timeout.
const PING_INTERVAL: Duration = Duration::from_secs(15);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// The size limit for an HTTP/1.1 request line and headers. HTTP/2 keeps the library's limit of 16 KiB.
const HEAD_BYTES_MAX: usize = 64 * 1024;
/// The maximum number of concurrent calls on a client's HTTP/2 connection. Clients queue further calls.
const STREAMS_MAX: u32 = 1024;
/// How often a connection's deadlines are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// When the port closes, a connection gets this long to finish its handshake.
const LAST_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves a connection until it closes, misses a deadline or is evicted.
pub(super) async fn serve_connection(
    server: Arc<PortServer>,
    stream: TcpStream,
    registration: ConnectionGuard,
) {
    let client = &registration.client;
    stream.set_nodelay(true).ok();
    set_tcp_user_timeout(&stream, UNACKNOWLEDGED_MILLIS_MAX).ok();
    let overdue = async {
        while !client.has_missed_deadline() {
            sleep(CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = Box::pin(handshake_and_serve(&server, stream, client)) => {}
        () = client.wait_for_eviction() => {}
        () = overdue => client.record_close_metric("timeout"),
    }
}

async fn handshake_and_serve(server: &Arc<PortServer>, stream: TcpStream, client: &ClientConnection) {
    let handshake = async {
        let connection = accept::accept_connection(stream, server.tls.as_ref()).await?;
        ClientSocket::open_and_detect_http_version(connection, client.clone(), server.stop.clone())
            .await
            .ok()
    };
    let closing = async {
        server.stop.cancelled().await;
        sleep(LAST_HANDSHAKE_TIMEOUT).await;
    };
    let socket = tokio::select! {
        socket = handshake => socket,
        () = closing => None,
    };
    let Some(socket) = socket else { return };
    let shared = Arc::clone(server);
    let caller = client.clone();
    let service = service_fn(move |request| handle_request(Arc::clone(&shared), caller.clone(), request));
    if server.port == PortKind::Http && !socket.is_http2() {
        let connection = http1::Builder::new()
            .max_buf_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(socket), service);
        return drive_until_stopped(server, pin!(connection), |open| open.graceful_shutdown()).await;
    }
    client.replace_deadlines_with_pings();
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .max_concurrent_streams(STREAMS_MAX);
    if server.port == PortKind::Peer {
        builder
            .max_concurrent_streams(None)
            .initial_stream_window_size(WINDOW)
            .initial_connection_window_size(WINDOW);
    }
    let connection = builder.serve_connection(TokioIo::new(socket), service);
    drive_until_stopped(server, pin!(connection), |open| open.graceful_shutdown()).await;
}

/// Drives a connection, and shuts it down gracefully when the port stops. Connection errors are caused by the client
/// and are not logged.
async fn drive_until_stopped<C: Future>(
    server: &PortServer,
    mut connection: Pin<&mut C>,
    shut_down: fn(Pin<&mut C>),
) {
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = server.stop.cancelled() => shut_down(connection.as_mut()),
    }
    connection.await;
}

async fn handle_request(
    server: Arc<PortServer>,
    client: ClientConnection,
    mut request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    let mut routes = server.routes.clone();
    if server.port == PortKind::Peer {
        let response = routes.call(request).await?;
        // Treat the caller as a legitimate peer unless its call was rejected. The response headers contain
        // `grpc-status` if the call was rejected.
        if !response.headers().contains_key("grpc-status") {
            client.identify_by_address();
        }
        return Ok(response);
    }
    let call = client.begin_call();
    request.extensions_mut().insert(TcpConnectInfo {
        local_addr: None,
        remote_addr: Some(client.address()),
    });
    request.extensions_mut().insert(client.clone());
    // Only HTTP/2 requests on the HTTP port need their unread body drained. gRPC clients tolerate a stream reset after
    // the response, and an HTTP/1.1 connection is drained when it closes.
    let response = if server.port == PortKind::Http && request.version() == Version::HTTP_2 {
        routes.call(request.map(|body| DrainOnDropBody::new(body, client)))
    } else {
        routes.call(request)
    };
    let (head, body) = response.await?.into_parts();
    Ok(Response::from_parts(
        head,
        Body::new(UnsentTrackingBody::wrap_and_poll_first_frame(body, call).await),
    ))
}
