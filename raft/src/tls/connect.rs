//! Connects to other nodes with TLS. While a cluster migrates to TLS, it falls back to plain text for peers without
//! TLS.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tower_service::Service;

use super::connection::MaybeTlsStream;
use super::{LogRateLimiter, PeerTls, PlaintextPeerPolicy};

/// The handshake timeout. It is needed because the kernel still accepts connections for a frozen process.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Opens connections to one peer.
#[derive(Clone)]
pub(crate) struct PeerConnector {
    tcp: HttpConnector,
    tls: PeerTls,
    log_limit: Arc<LogRateLimiter>,
}

impl PeerConnector {
    /// Creates a dialer with `connect` as its TCP connect timeout.
    pub(crate) fn new(connect: Duration, tls: PeerTls, log_limit: Arc<LogRateLimiter>) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(connect));
        Self { tcp, tls, log_limit }
    }

    async fn connect(mut self, uri: Uri) -> Result<MaybeTlsStream, BoxError> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host)?.to_owned();
        let stream = self.tcp.call(uri.clone()).await?.into_inner();
        match tls_handshake(&self.tls, name, stream).await {
            Ok(connection) => Ok(connection),
            Err(error)
                if self.tls.plain == PlaintextPeerPolicy::Accepted && is_plaintext_peer_error(&error) =>
            {
                let stream = self.tcp.call(uri).await?.into_inner();
                Ok(MaybeTlsStream::Plain(stream))
            }
            Err(error) => {
                let address = uri.authority().map_or("", |authority| authority.as_str());
                // Limit the log rate, because connections are retried continuously.
                if self.log_limit.should_log(address) {
                    tracing::warn!(address, %error, "TLS connection to a peer failed");
                }
                Err(error.into())
            }
        }
    }
}

async fn tls_handshake(
    tls: &PeerTls,
    name: ServerName<'static>,
    stream: TcpStream,
) -> io::Result<MaybeTlsStream> {
    let handshake = TlsConnector::from(tls.client.load_full()).connect(name, stream);
    match timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(stream) => Ok(MaybeTlsStream::Tls(Box::new(stream?.into()))),
        Err(_) => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the TLS handshake timed out",
        )),
    }
}

/// Whether the TLS handshake failed because the peer responded in plain text. This is the only error after which a node
/// may fall back to plain text. Falling back after a broken connection or a rejected certificate would permit a
/// downgrade attack.
fn is_plaintext_peer_error(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidMessage(_)))
}

impl Service<Uri> for PeerConnector {
    type Response = TokioIo<MaybeTlsStream>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.tcp.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move { connector.connect(uri).await.map(TokioIo::new) })
    }
}
