//! Opens connections for protocols other than HTTP, with the resolver, address guard, proxy and timeouts of
//! [`crate::net`]. Drivers are given a connection and never open one themselves.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;

use crate::adapter::SendFault;
use crate::fair_share::FairShareLimiter;
use crate::net::client_certificate::ClientCertificate;
use crate::net::connect::TcpConnector;
use crate::net::silent::ResponseTrackingStream;
use crate::net::trust;
use crate::net::{SendError, classify_connect_error};

/// A connection, with or without TLS.
pub(crate) trait AsyncStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> AsyncStream for T {}

/// Whether a connection is encrypted, and whether the server's certificate is verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub(crate) enum TlsMode {
    /// The connection is not encrypted.
    Off = 0,
    /// The connection is encrypted, and the server must present a trusted certificate for its name.
    Verified = 1,
    /// The connection is encrypted, but the certificate is not verified.
    Unchecked = 2,
}

/// An open connection and its peer's address.
pub(crate) struct PlainConnection {
    pub(crate) tcp: ResponseTrackingStream,
    pub(crate) remote: String,
}

/// Opens connections.
#[derive(Clone)]
pub(crate) struct StreamConnector {
    pub(crate) tcp_connector: TcpConnector,
    pub(crate) tls: rustls::ClientConfig,
    /// Certificates in DER that are trusted in addition to the public authorities, for drivers that implement TLS
    /// themselves.
    pub(crate) extra_roots: Vec<Vec<u8>>,
    /// The certificate that `tls` presents, for drivers that need another TLS configuration.
    pub(crate) client_certificate: Option<Arc<ClientCertificate>>,
    /// The time limit for a whole exchange.
    pub(crate) total_timeout: Duration,
    /// The connection limit that all of the node's relays share.
    pub(crate) relayed: FairShareLimiter,
    /// The limit on the requests that the node's relays handle at a time.
    pub(crate) relay_calls: FairShareLimiter,
}

impl StreamConnector {
    /// Opens a TCP connection to this host and port before the deadline `until`.
    pub(crate) async fn open(
        &self,
        host: &str,
        port: u16,
        until: Instant,
    ) -> Result<PlainConnection, SendError> {
        let plain = |tcp, remote| async { Ok(PlainConnection { tcp, remote }) };
        self.open_with_handshake(host, port, until, plain).await
    }

    async fn open_with_handshake<T, F: Future<Output = Result<T, SendError>>>(
        &self,
        host: &str,
        port: u16,
        until: Instant,
        handshake: impl Fn(ResponseTrackingStream, String) -> F,
    ) -> Result<T, SendError> {
        let deadline = until.min(Instant::now() + self.tcp_connector.limit);
        let opened = self
            .tcp_connector
            .connect_and_handshake(host, port, deadline, handshake)
            .await;
        opened.map_err(|error| SendError {
            fault: classify_connect_error(&error),
            detail: format!("{host}:{port}: {error}"),
        })?
    }

    /// Opens a connection, and starts TLS immediately unless `tls` is `Off`. Also returns the peer's address.
    pub(crate) async fn open_with_tls_mode(
        &self,
        tls: TlsMode,
        host: &str,
        port: u16,
        until: Instant,
    ) -> Result<(Box<dyn AsyncStream>, String), SendError> {
        let handshake = |tcp: ResponseTrackingStream, remote| async move {
            let io: Box<dyn AsyncStream> = match tls {
                TlsMode::Off => Box::new(tcp),
                TlsMode::Verified | TlsMode::Unchecked => self.start_tls(tcp, tls, host, until).await?,
            };
            Ok((io, remote))
        };
        self.open_with_handshake(host, port, until, handshake).await
    }

    /// Starts TLS on an open connection, for protocols that begin in plaintext.
    pub(crate) async fn start_tls<S: AsyncStream + 'static>(
        &self,
        stream: S,
        tls: TlsMode,
        host: &str,
        until: Instant,
    ) -> Result<Box<dyn AsyncStream>, SendError> {
        let failed = |reason: String| SendError {
            fault: SendFault::Tls,
            detail: format!("{host}: {reason}"),
        };
        let config = match tls {
            TlsMode::Unchecked => trust::disable_verification(self.tls.clone()),
            TlsMode::Off | TlsMode::Verified => self.tls.clone(),
        };
        let bare = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let name = ServerName::try_from(bare).map_err(|error| failed(error.to_string()))?;
        let connecting = TlsConnector::from(Arc::new(config)).connect(name, stream);
        match timeout_at(until, connecting).await {
            Ok(Ok(stream)) => Ok(Box::new(stream)),
            Ok(Err(error)) => Err(failed(error.to_string())),
            Err(_) => Err(failed("the TLS handshake timed out".to_owned())),
        }
    }
}
