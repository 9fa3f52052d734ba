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

/// Time limit of a handshake, and of the answers to a caller in plain text.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// The first byte of a TLS connection: a record with a handshake. No version of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// Is told of a handshake that failed, and with whom.
pub type OnFailure = dyn Fn(IpAddr, &io::Error) + Send + Sync;

/// What a port demands of new connections.
#[derive(Clone)]
pub struct PortTls {
    /// The certificate and what is asked of callers, as they are now.
    pub config: Arc<ArcSwap<ServerConfig>>,
    /// What becomes of callers in plain text.
    pub plain: PlainCallers,
    /// Told of each handshake that failed.
    pub failed: Arc<OnFailure>,
}

/// What becomes of callers in plain text.
#[derive(Clone)]
pub enum PlainCallers {
    /// They are served, and counted as this kind of connection.
    Served(&'static str),
    /// Each of their requests gets this answer.
    Refused(Arc<Refusal>),
}

/// Returns the connection once it can be served; `None` if it was refused or has gone. Without TLS it passes as it is.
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
                (tls.failed)(caller, &io::Error::other("it speaks plain text"));
                // The caller may keep the connection open.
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

/// Returns the connection with TLS, or as it is if the caller speaks plain text; `None` if it has gone.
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

    /// A connection that was accepted, and the caller's side of it.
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
