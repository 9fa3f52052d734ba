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

use super::connection::Connection;
use super::refuse::{self, Refusal};
use crate::metrics::PLAIN_CONNECTIONS_TOTAL;

/// The timeout for a handshake, and for sending rejections to a plaintext client.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// The first byte of a TLS connection, which marks a handshake record. No version of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// A callback for a failed handshake, which receives the client's address and the error.
pub type OnFailure = dyn Fn(IpAddr, &io::Error) + Send + Sync;

/// A port's TLS settings for new connections.
#[derive(Clone)]
pub struct PortTls {
    /// The current certificate and client authentication settings.
    pub config: Arc<ArcSwap<ServerConfig>>,
    /// How plaintext clients are handled.
    pub plain: PlainCallers,
    /// Called for each failed handshake.
    pub failed: Arc<OnFailure>,
}

/// How plaintext clients are handled.
#[derive(Clone)]
pub enum PlainCallers {
    /// Plaintext clients are served, and counted in the metrics under this `kind` label.
    Served(&'static str),
    /// Each plaintext request gets the error response that this function builds.
    Refused(Arc<Refusal>),
}

/// Returns the connection once it is ready to be served, or `None` if it was rejected or closed. Without `tls`, the
/// stream is returned unchanged.
pub(crate) async fn admit(stream: TcpStream, tls: Option<&PortTls>) -> Option<Connection> {
    let Some(tls) = tls else {
        return Some(Connection::Plain(stream));
    };
    let caller = stream.peer_addr().ok()?.ip();
    let handshake = timeout(HANDSHAKE_TIME, shake_hands(stream, &tls.config));
    match handshake
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    {
        Ok(Some(Connection::Plain(stream))) => match &tls.plain {
            PlainCallers::Served(kind) => {
                metrics::counter!(PLAIN_CONNECTIONS_TOTAL, "kind" => *kind).increment(1);
                Some(Connection::Plain(stream))
            }
            PlainCallers::Refused(refusal) => {
                (tls.failed)(caller, &io::Error::other("the caller does not use TLS"));
                // The timeout is needed because the client may keep the connection open.
                timeout(HANDSHAKE_TIME, refuse::answer(stream, &**refusal))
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
async fn shake_hands(stream: TcpStream, config: &ArcSwap<ServerConfig>) -> io::Result<Option<Connection>> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 {
        return Ok(None);
    }
    if first != [TLS_HANDSHAKE] {
        return Ok(Some(Connection::Plain(stream)));
    }
    let accepted = TlsAcceptor::from(config.load_full()).accept(stream).await?;
    Ok(Some(Connection::Tls(Box::new(accepted.into()))))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    fn port(plain: PlainCallers) -> PortTls {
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
    async fn connection(listener: &TcpListener) -> (TcpStream, TcpStream) {
        let connecting = TcpStream::connect(listener.local_addr().unwrap());
        let (caller, accepted) = tokio::join!(connecting, listener.accept());
        (caller.unwrap(), accepted.unwrap().0)
    }

    #[tokio::test]
    async fn a_caller_in_plain_text_gets_the_ports_answer() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (mut caller, accepted) = connection(&listener).await;
        let refusal = PlainCallers::Refused(Arc::new(|_| http::Response::new("use TLS".to_owned())));
        let request = b"GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
        caller.write_all(request).await.unwrap();

        let served = admit(accepted, Some(&port(refusal))).await;

        let mut answer = String::new();
        caller.read_to_string(&mut answer).await.unwrap();
        assert!(served.is_none() && answer.ends_with("use TLS"), "{answer}");
    }
}
