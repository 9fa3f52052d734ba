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
pub struct TestCertificates {
    directory: PathBuf,
}

/// Which ports of a node have certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsPorts {
    /// All ports.
    All,
    /// Only the peer port.
    Peers,
}

impl TestCertificates {
    /// Generates an authority, and a certificate for each of these nodes.
    ///
    /// # Panics
    /// If that fails.
    pub fn generate(directory: &Path, nodes: &[u64]) -> Self {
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
    pub fn authority_path(&self) -> PathBuf {
        self.directory.join("ca.crt")
    }

    /// A node's certificate.
    pub fn certificate_path(&self, node: u64) -> PathBuf {
        self.directory.join(format!("node-{node}.crt"))
    }

    /// A node's private key.
    pub fn key_path(&self, node: u64) -> PathBuf {
        self.directory.join(format!("node-{node}.key"))
    }

    /// Returns the TLS settings for a client that trusts this certificate authority.
    pub fn client_trust(&self) -> Trust {
        trust_from_file(&self.authority_path())
    }

    /// Returns the `key=value` settings that give a node its certificates.
    pub fn settings(&self, node: u64, secured: TlsPorts) -> Vec<String> {
        let setting = |key: &str, path: PathBuf| format!("tls.{key}={}", path.display());
        let mut settings = vec![
            setting("peer_certificate_file", self.certificate_path(node)),
            setting("peer_key_file", self.key_path(node)),
            setting("peer_ca_file", self.authority_path()),
        ];
        if secured == TlsPorts::All {
            settings.push(setting("certificate_file", self.certificate_path(node)));
            settings.push(setting("key_file", self.key_path(node)));
        }
        settings
    }

    /// Sends a GET over HTTPS; returns status and body.
    pub async fn https_get(&self, address: SocketAddr, path: &str) -> Result<(u16, String), String> {
        let authority = fs::read(self.authority_path()).expect("the authority's file");
        let authority = reqwest::Certificate::from_pem(&authority).expect("a certificate");
        let client = http::client()
            .tls_certs_only([authority])
            .build()
            .expect("an HTTP client");
        http::send(client.get(format!("https://{address}{path}"))).await
    }

    /// Opens an HTTP/2 connection to a peer port, and returns whether the port responds. If `identity` is given, the
    /// client presents the certificate that this authority issued for this node.
    pub async fn peer_port_responds(&self, peer: SocketAddr, identity: Option<(&Self, u64)>) -> bool {
        // With TLS 1.3, the server's rejection of a client certificate may arrive only after the handshake, so a
        // successful connection proves nothing yet.
        let Ok(mut stream) = self.connect(peer, identity).await else {
            return false;
        };
        let mut response = [0; 9];
        stream.write_all(HTTP_2).await.is_ok() && stream.read_exact(&mut response).await.is_ok()
    }

    async fn connect(
        &self,
        address: SocketAddr,
        identity: Option<(&Self, u64)>,
    ) -> Result<TlsStream<TcpStream>, String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(load_certificates(&self.authority_path()));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the usual versions")
            .with_root_certificates(roots);
        let config = match identity {
            None => config.with_no_client_auth(),
            Some((certs, node)) => {
                let key = PrivateKeyDer::from_pem_file(certs.key_path(node)).expect("a key");
                let chain = load_certificates(&certs.certificate_path(node));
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
pub fn trust_from_file(path: &Path) -> Trust {
    Trust::only(&fs::read(path).expect("a file of certificates")).expect("certificates")
}

fn load_certificates(path: &Path) -> Vec<CertificateDer<'static>> {
    let read = CertificateDer::pem_file_iter(path).expect("a file of certificates");
    read.collect::<Result<_, _>>().expect("certificates")
}
