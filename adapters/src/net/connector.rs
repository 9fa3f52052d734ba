//! Creates the HTTP connections of a `DestinationClient` (a configured destination). All links share the TLS
//! configuration, resolver, address guard and timeout, but each link tracks its own receiver's HTTP version and TLS
//! session. This module also limits the number of pooled connections across all links.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::Uri;
use hyper_rustls::MaybeHttpsStream;
use hyper_util::rt::TokioIo;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tower_service::Service;

use crate::net::connect::{ConnectError, TcpConnection, TcpConnector};
use crate::net::connection_monitor::{LastTlsAlert, MonitoredStream, ReuseState};
use crate::net::resumption::TlsSessionCache;

/// The size of an unencrypted TLS alert.
const ALERT_BYTES: usize = 7;

/// The server ended a TLS handshake before it had sent anything else, so a client certificate cannot be the reason.
#[derive(Debug, thiserror::Error)]
#[error("{0} at the start of the handshake")]
pub(crate) struct HelloRejected(io::Error);

impl HelloRejected {
    /// Returns whether the server sent an alert, instead of only closing the connection.
    pub(crate) fn is_alert(&self) -> bool {
        self.0.kind() == io::ErrorKind::InvalidData
    }
}

tokio::task_local! {
    /// Whether the request that is being polled has been given a connection.
    static SERVED: Arc<AtomicBool>;
}

/// Polls a request's future. If the poll starts opening a connection, that connection can read `served`, which says
/// whether the request has already been given a connection.
pub(crate) fn poll_with_served_flag<T>(served: &Arc<AtomicBool>, poll: impl FnOnce() -> T) -> T {
    SERVED.sync_scope(Arc::clone(served), poll)
}

/// Opens HTTP connections for one `DestinationClient` (a configured destination). Clones serve the same destination.
#[derive(Clone)]
pub(crate) struct HttpConnector {
    shared: Arc<SharedConnectorState>,
    link: Arc<ReceiverState>,
    reuse: ReuseState,
}

/// The state that all links share.
struct SharedConnectorState {
    tls: rustls::ClientConfig,
    offers_http2: bool,
    tcp_connector: TcpConnector,
    /// The limit for pooling: once this many connections are open, new connections are not pooled.
    pooled_max: usize,
    /// Counts the open connections through its reference count. Each connection holds a clone of this `Arc`.
    open: Arc<()>,
}

/// What the connector has learned about one destination's receiver.
#[derive(Default)]
struct ReceiverState {
    requires_http1: AtomicBool,
    session: Arc<TlsSessionCache>,
    last_alert: Arc<LastTlsAlert>,
    /// Counts the link's open connections that may be pooled. Each of them holds a clone of this `Arc`.
    open: Arc<()>,
}

impl HttpConnector {
    pub(crate) fn new(tcp_connector: TcpConnector, tls: &rustls::ClientConfig, pooled_max: usize) -> Self {
        Self::with_connection_counter(tcp_connector, tls, pooled_max, Arc::default())
    }

    /// Returns a connector with another TLS configuration, which shares this one's connection limit.
    pub(crate) fn with_tls(&self, tcp_connector: TcpConnector, tls: &rustls::ClientConfig) -> Self {
        Self::with_connection_counter(
            tcp_connector,
            tls,
            self.shared.pooled_max,
            Arc::clone(&self.shared.open),
        )
    }

    /// Returns a connector that never offers HTTP/2.
    pub(crate) fn without_http2(&self) -> Self {
        let shared = SharedConnectorState {
            tls: self.shared.tls.clone(),
            offers_http2: false,
            tcp_connector: self.shared.tcp_connector.clone(),
            pooled_max: self.shared.pooled_max,
            open: Arc::clone(&self.shared.open),
        };
        Self {
            shared: Arc::new(shared),
            ..self.clone()
        }
    }

    fn with_connection_counter(
        tcp_connector: TcpConnector,
        tls: &rustls::ClientConfig,
        pooled_max: usize,
        open: Arc<()>,
    ) -> Self {
        let shared = SharedConnectorState {
            tls: tls.clone(),
            offers_http2: true,
            tcp_connector,
            pooled_max,
            open,
        };
        Self {
            shared: Arc::new(shared),
            link: Arc::default(),
            reuse: ReuseState::Pooled,
        }
    }

    /// Returns a connector for a new `DestinationClient` (a configured destination). The connector knows nothing about
    /// the receiver yet.
    pub(crate) fn for_new_destination(&self) -> Self {
        Self {
            link: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns a connector for the same destination that does not pool its connections.
    pub(crate) fn without_pooling(&self) -> Self {
        Self {
            reuse: ReuseState::SingleUse,
            ..self.clone()
        }
    }

    /// Returns a connector for a single request over HTTP/1.1, regardless of which HTTP version the destination
    /// normally uses.
    pub(crate) fn for_single_http1_request(&self) -> Self {
        let link = ReceiverState {
            requires_http1: true.into(),
            last_alert: Arc::clone(&self.link.last_alert),
            ..ReceiverState::default()
        };
        Self {
            link: Arc::new(link),
            ..self.without_pooling()
        }
    }

    /// Returns the last TLS alert on any of this link's connections.
    pub(crate) fn last_tls_alert(&self) -> &LastTlsAlert {
        &self.link.last_alert
    }

    /// Makes this link's future connections use HTTP/1.1, and returns whether that is a change.
    pub(crate) fn force_http1(&self) -> bool {
        !self.link.requires_http1.swap(true, Ordering::Relaxed)
    }

    /// Returns whether this destination should use its connection pool. It should if it already has a pooled
    /// connection, or if the shared limit allows another one.
    pub(crate) fn should_pool(&self) -> bool {
        Arc::strong_count(&self.link.open) > 1 || self.shared.has_pool_capacity()
    }
}

impl SharedConnectorState {
    /// Returns the TLS connector for a destination's next connection. The connector resumes the destination's TLS
    /// session. It lets the receiver choose between HTTP/2 and HTTP/1.1 through ALPN, unless the destination has
    /// switched to HTTP/1.1.
    fn tls_connector(&self, link: &ReceiverState) -> TlsConnector {
        let mut tls = self.tls.clone();
        tls.resumption = Resumption::store(Arc::<TlsSessionCache>::clone(&link.session));
        tls.alpn_protocols = if !self.offers_http2 || link.requires_http1.load(Ordering::Relaxed) {
            vec![b"http/1.1".to_vec()]
        } else {
            vec![b"h2".to_vec(), b"http/1.1".to_vec()]
        };
        TlsConnector::from(Arc::new(tls))
    }

    /// Connects to a URL's host within the connect timeout, with TLS if its scheme is `https`.
    async fn open_connection(
        &self,
        uri: &Uri,
        link: &ReceiverState,
    ) -> Result<MaybeHttpsStream<TcpConnection>, BoxError> {
        let is_https = uri.scheme_str() == Some("https");
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(if is_https { 443 } else { 80 });
        let name = is_https.then(|| ServerName::try_from(host.trim_matches(['[', ']']).to_owned()));
        let name = name.transpose()?;
        let handshake = |tcp, remote| {
            let plain = TcpConnection::new(tcp, remote);
            let name = name.clone();
            async move {
                match name {
                    None => Ok(MaybeHttpsStream::Http(plain)),
                    Some(name) => self
                        .tls_connector(link)
                        .connect(name, TokioIo::new(plain))
                        .into_fallible()
                        .await
                        .map(MaybeHttpsStream::from)
                        .map_err(|(error, plain)| {
                            if plain.inner().bytes_read() <= ALERT_BYTES {
                                io::Error::other(HelloRejected(error))
                            } else {
                                error
                            }
                        }),
                }
            }
        };
        let limit = self.tcp_connector.limit;
        let deadline = Instant::now() + limit;
        let opened = timeout_at(
            deadline,
            self.tcp_connector
                .connect_and_handshake(host, port, deadline, handshake),
        )
        .await;
        Ok(opened.unwrap_or(Err(ConnectError::TimedOut(limit)))??)
    }

    fn has_pool_capacity(&self) -> bool {
        // The reference count is one more than the number of open connections, because `self` holds a reference too.
        Arc::strong_count(&self.open) <= self.pooled_max
    }
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;
type ConnectedStream = TokioIo<MonitoredStream<MaybeHttpsStream<TcpConnection>>>;

impl Service<Uri> for HttpConnector {
    type Response = ConnectedStream;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<ConnectedStream, BoxError>>;

    /// The connector is always ready, because connecting is never queued.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { shared, link, reuse } = self.clone();
        let served = SERVED.try_with(Arc::clone).unwrap_or_default();
        Box::pin(async move {
            let stream = shared.open_connection(&uri, &link).await?;
            // Order: check the limit before counting this connection.
            let has_room = shared.has_pool_capacity();
            let mut counted = vec![Arc::clone(&shared.open)];
            if reuse == ReuseState::Pooled {
                counted.push(Arc::clone(&link.open));
            }
            // The client finishes opening this connection even if the request has since been sent on another one. Do
            // not pool such an unused connection, because it may not work. No response has ever arrived on it, and a
            // receiver whose accept queue was full does not even know that it exists.
            let is_needed = !served.load(Ordering::Relaxed);
            let reuse = if has_room && is_needed {
                reuse
            } else {
                ReuseState::SingleUse
            };
            Ok(MonitoredStream::new(
                stream,
                reuse,
                counted,
                Arc::clone(&link.last_alert),
            ))
        })
    }
}
