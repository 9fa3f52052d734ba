//! Certificates like those that `pushrail certs` generates, and clients that use TLS.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use pushrail_api::Trust;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::http;
use crate::process::pushrail_binary;

/// The bytes with which a client starts an HTTP/2 connection: the preface and an empty SETTINGS frame.
const HTTP_2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// The certificates of a cluster on loopback.
#[derive(Clone, Debug)]
pub struct Certificates {
    directory: PathBuf,
}

/// Which ports of a node have certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secured {
    /// All ports.
    All,
    /// Only the peer port.
    Peers,
}

impl Certificates {
    /// Generates an authority, and a certificate for each of these nodes.
    ///
    /// # Panics
    /// If that fails.
    pub fn make(directory: &Path, nodes: &[u64]) -> Self {
        let mut command = Command::new(pushrail_binary());
        command.args(["certs", "--out"]).arg(directory);
        for node in nodes {
            command.args(["--node", &format!("{node}=127.0.0.1")]);
        }
        let output = command.output().expect("run `pushrail certs`");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        Self {
            directory: directory.to_owned(),
        }
    }

    /// The authority's certificate.
    pub fn authority(&self) -> PathBuf {
        self.directory.join("ca.crt")
    }

    /// A node's certificate.
    pub fn certificate(&self, node: u64) -> PathBuf {
        self.directory.join(format!("node-{node}.crt"))
    }

    /// A node's private key.
    pub fn key(&self, node: u64) -> PathBuf {
        self.directory.join(format!("node-{node}.key"))
    }

    /// Returns the TLS settings for a client that trusts this certificate authority.
    pub fn trust(&self) -> Trust {
        trust(&self.authority())
    }

    /// Returns the `key=value` settings that give a node its certificates.
    pub fn settings(&self, node: u64, secured: Secured) -> Vec<String> {
        let of = |key: &str, path: PathBuf| format!("tls.{key}={}", path.display());
        let mut settings = vec![
            of("peer_certificate_file", self.certificate(node)),
            of("peer_key_file", self.key(node)),
            of("peer_ca_file", self.authority()),
        ];
        if secured == Secured::All {
            settings.push(of("certificate_file", self.certificate(node)));
            settings.push(of("key_file", self.key(node)));
        }
        settings
    }

    /// Sends a GET over HTTPS; returns status and body.
    pub async fn get(&self, address: SocketAddr, path: &str) -> Result<(u16, String), String> {
        let authority = fs::read(self.authority()).expect("the authority's file");
        let authority = reqwest::Certificate::from_pem(&authority).expect("a certificate");
        let client = http::client()
            .tls_certs_only([authority])
            .build()
            .expect("an HTTP client");
        http::send(client.get(format!("https://{address}{path}"))).await
    }

    /// Opens an HTTP/2 connection to a peer port, and returns whether the port responds. If `identity` is given, the
    /// client presents the certificate that this authority issued for this node.
    pub async fn is_answered(&self, peer: SocketAddr, identity: Option<(&Self, u64)>) -> bool {
        // With TLS 1.3, the server's rejection of a client certificate may arrive only after the handshake, so a
        // successful connection proves nothing yet.
        let Ok(mut stream) = self.connect(peer, identity).await else {
            return false;
        };
        let mut answer = [0; 9];
        stream.write_all(HTTP_2).await.is_ok() && stream.read_exact(&mut answer).await.is_ok()
    }

    async fn connect(
        &self,
        address: SocketAddr,
        identity: Option<(&Self, u64)>,
    ) -> Result<TlsStream<TcpStream>, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&self.authority()));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the usual versions")
            .with_root_certificates(roots);
        let config = match identity {
            None => config.with_no_client_auth(),
            Some((certs, node)) => {
                let key = PrivateKeyDer::from_pem_file(certs.key(node)).expect("a key");
                let chain = certificates(&certs.certificate(node));
                config.with_client_auth_cert(chain, key).expect("a certificate")
            }
        };
        let stream = TcpStream::connect(address)
            .await
            .map_err(|error| error.to_string())?;
        let name = ServerName::from(address.ip());
        let connecting = TlsConnector::from(Arc::new(config)).connect(name, stream);
        connecting.await.map_err(|error| error.to_string())
    }
}

/// Returns TLS settings that trust the certificate authorities in this file.
pub fn trust(path: &Path) -> Trust {
    Trust::only(&fs::read(path).expect("a file of certificates")).expect("certificates")
}

fn certificates(path: &Path) -> Vec<CertificateDer<'static>> {
    let read = CertificateDer::pem_file_iter(path).expect("a file of certificates");
    read.collect::<Result<_, _>>().expect("certificates")
}
