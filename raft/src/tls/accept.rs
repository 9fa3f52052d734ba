//! Performs the TLS handshake of an accepted connection, within a deadline.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::connection::MaybeTlsStream;
use super::reject::{self, RejectionHandler};
use crate::metrics::PLAIN_CONNECTIONS_TOTAL;

/// The timeout for a handshake, and for sending rejections to a plaintext client.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The first byte of a TLS connection, which marks a handshake record. No version of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// A callback for a failed handshake, which receives the client's address and the error.
pub type HandshakeErrorCallback = dyn Fn(IpAddr, &io::Error) + Send + Sync;

/// A port's TLS settings for new connections.
#[derive(Clone)]
pub struct PortTls {
    /// The current certificate and client authentication settings.
    pub config: Arc<ArcSwap<ServerConfig>>,
    /// How plaintext clients are handled.
    pub plain: PlaintextClientPolicy,
    /// Called for each failed handshake.
    pub failed: Arc<HandshakeErrorCallback>,
}

/// How plaintext clients are handled.
#[derive(Clone)]
pub enum PlaintextClientPolicy {
    /// Plaintext clients are served, and counted in the metrics under this `kind` label.
    Served(&'static str),
    /// Each plaintext request gets the error response that this function builds.
    Rejected(Arc<RejectionHandler>),
}

/// Returns the connection once it is ready to be served, or `None` if it was rejected or closed. Without `tls`, the
/// stream is returned unchanged.
pub(crate) async fn accept_connection(stream: TcpStream, tls: Option<&PortTls>) -> Option<MaybeTlsStream> {
    let Some(tls) = tls else {
        return Some(MaybeTlsStream::Plain(stream));
    };
    let caller = stream.peer_addr().ok()?.ip();
    let handshake = timeout(HANDSHAKE_TIMEOUT, try_tls_handshake(stream, &tls.config));
    match handshake
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    {
        Ok(Some(MaybeTlsStream::Plain(stream))) => match &tls.plain {
            PlaintextClientPolicy::Served(kind) => {
                metrics::counter!(PLAIN_CONNECTIONS_TOTAL, "kind" => *kind).increment(1);
                Some(MaybeTlsStream::Plain(stream))
            }
            PlaintextClientPolicy::Rejected(rejection) => {
                (tls.failed)(caller, &io::Error::other("the caller does not use TLS"));
                // The timeout is needed because the client may keep the connection open.
                timeout(HANDSHAKE_TIMEOUT, reject::serve_rejections(stream, &**rejection))
                    .await
                    .ok();
                None
            }
        },
        Ok(connection) => connection,
        Err(error) => {
            (tls.failed)(caller, &error);
            None
        }
    }
}

/// Performs the handshake, unless the client uses plain text. Returns `None` if the client has disconnected.
async fn try_tls_handshake(
    stream: TcpStream,
    config: &ArcSwap<ServerConfig>,
) -> io::Result<Option<MaybeTlsStream>> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 {
        return Ok(None);
    }
    if first != [TLS_HANDSHAKE] {
        return Ok(Some(MaybeTlsStream::Plain(stream)));
    }
    let accepted = TlsAcceptor::from(config.load_full()).accept(stream).await?;
    Ok(Some(MaybeTlsStream::Tls(Box::new(accepted.into()))))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    fn port_tls(plain: PlaintextClientPolicy) -> PortTls {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(rustls::server::ResolvesServerCertUsingSni::new()));
        PortTls {
            config: Arc::new(ArcSwap::from_pointee(config)),
            plain,
            failed: Arc::new(|_, _| {}),
        }
    }

    /// Returns the client's side and the accepted side of a new connection.
    async fn connected_pair(listener: &TcpListener) -> (TcpStream, TcpStream) {
        let connecting = TcpStream::connect(listener.local_addr().unwrap());
        let (caller, accepted) = tokio::join!(connecting, listener.accept());
        (caller.unwrap(), accepted.unwrap().0)
    }

    #[tokio::test]
    async fn plaintext_client_gets_rejection_response() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (mut caller, accepted) = connected_pair(&listener).await;
        let rejection =
            PlaintextClientPolicy::Rejected(Arc::new(|_| http::Response::new("use TLS".to_owned())));
        let request = b"GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
        caller.write_all(request).await.unwrap();

        let served = accept_connection(accepted, Some(&port_tls(rejection))).await;

        let mut response = String::new();
        caller.read_to_string(&mut response).await.unwrap();
        assert!(served.is_none() && response.ends_with("use TLS"), "{response}");
    }
}
