//! Builds the TLS configuration of a node's ports from its certificates. The only crypto provider is `ring`.

use std::sync::Arc;

use arc_swap::ArcSwap;
use pushrail_model::time::{Span, Timestamp};
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::certificates::CertificateError;
use crate::certificates::reminder::CertificateExpiration;
use crate::certificates::trust::{self, TrustError};
use crate::certificates::watch::ReloadableTls;
use crate::config::tls::ConfiguredFile;

// The kinds of certificates, as the `kind` label of the expiry metric names them.
pub(super) const CLIENT: &str = "client";
pub(super) const PEER: &str = "peer";
pub(super) const PEER_CA: &str = "peer_ca";

const HTTP_2: &[u8] = b"h2";
const HTTP_1: &[u8] = b"http/1.1";

/// The TLS configuration of the gRPC and HTTP ports, which clients connect to.
pub(super) struct ClientPortTls {
    pub(super) grpc: Arc<ArcSwap<ServerConfig>>,
    pub(super) http: Arc<ArcSwap<ServerConfig>>,
    expirations: Vec<CertificateExpiration>,
}

/// The TLS configuration of connections between nodes.
pub(super) struct PeerPortTls {
    pub(super) server: Arc<ArcSwap<ServerConfig>>,
    pub(super) client: Arc<ArcSwap<ClientConfig>>,
    expirations: Vec<CertificateExpiration>,
    chain: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
}

impl PeerPortTls {
    /// Checks that a peer would accept this node's certificate when the peer connects to `host`. Assumes that the peer
    /// trusts the same certificate authorities as this node.
    pub(super) fn verify_own_certificate(&self, host: Option<&str>) -> Result<(), TrustError> {
        trust::verify_chain(&self.chain, &self.roots, host)
    }
}

impl ReloadableTls for ClientPortTls {
    fn read(files: &[ConfiguredFile<'_>], contents: &[Vec<u8>]) -> Result<Self, CertificateError> {
        let identity = TlsIdentity::read(files, contents)?;
        let builder = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| identity.key_pair_error(&error))?
            .with_no_client_auth();
        let mut grpc = builder
            .with_single_cert(identity.chain.clone(), identity.key.clone_key())
            .map_err(|error| identity.key_pair_error(&error))?;
        grpc.alpn_protocols = vec![HTTP_2.to_vec()];
        let mut http = grpc.clone();
        http.alpn_protocols = vec![HTTP_2.to_vec(), HTTP_1.to_vec()];
        Ok(Self {
            grpc: new_arc_swap(grpc),
            http: new_arc_swap(http),
            expirations: identity.expiration(CLIENT).into_iter().collect(),
        })
    }

    fn replace(&mut self, newer: Self) {
        self.grpc.store(newer.grpc.load_full());
        self.http.store(newer.http.load_full());
        self.expirations = newer.expirations;
    }

    fn expirations(&self) -> &[CertificateExpiration] {
        &self.expirations
    }
}

impl ReloadableTls for PeerPortTls {
    fn read(files: &[ConfiguredFile<'_>], contents: &[Vec<u8>]) -> Result<Self, CertificateError> {
        let identity = TlsIdentity::read(files, contents)?;
        let [.., file] = files else {
            return Err(identity.key_pair_error(&"no CA certificate is configured"));
        };
        let authorities = parse_certificates(file, contents.last().map_or(&[], Vec::as_slice))?;
        let rejected = |reason: String| invalid_content_error(file, "CA certificates", reason);
        let mut roots = RootCertStore::empty();
        for (at, authority) in authorities.iter().enumerate() {
            let added = roots.add(authority.clone());
            added.map_err(|error| rejected(format!("certificate {}: {error}", at + 1)))?;
        }
        let roots = Arc::new(roots);
        let nodes = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider())
            .build()
            .map_err(|error| rejected(error.to_string()))?;
        let servers = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider())
            .build()
            .map_err(|error| rejected(error.to_string()))?;
        let mut server = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| identity.key_pair_error(&error))?
            .with_client_cert_verifier(nodes)
            .with_single_cert(identity.chain.clone(), identity.key.clone_key())
            .map_err(|error| identity.key_pair_error(&error))?;
        server.alpn_protocols = vec![HTTP_2.to_vec()];
        let mut client = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| identity.key_pair_error(&error))?
            .with_webpki_verifier(servers)
            .with_client_auth_cert(identity.chain.clone(), identity.key.clone_key())
            .map_err(|error| identity.key_pair_error(&error))?;
        client.alpn_protocols = vec![HTTP_2.to_vec()];
        let expirations = [
            identity.expiration(PEER),
            earliest_expiration(PEER_CA, file, &authorities),
        ];
        Ok(Self {
            server: new_arc_swap(server),
            client: new_arc_swap(client),
            expirations: expirations.into_iter().flatten().collect(),
            chain: identity.chain,
            roots,
        })
    }

    fn replace(&mut self, newer: Self) {
        self.server.store(newer.server.load_full());
        self.client.store(newer.client.load_full());
        (self.expirations, self.chain, self.roots) = (newer.expirations, newer.chain, newer.roots);
    }

    fn expirations(&self) -> &[CertificateExpiration] {
        &self.expirations
    }
}

/// A certificate chain with its key.
struct TlsIdentity<'a> {
    file: ConfiguredFile<'a>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl<'a> TlsIdentity<'a> {
    /// Parses the certificate chain from the first file and the private key from the second.
    fn read(files: &[ConfiguredFile<'a>], contents: &[Vec<u8>]) -> Result<Self, CertificateError> {
        let ([file, key_file, ..], [chain, key, ..]) = (files, contents) else {
            unreachable!("a certificate file should always be configured together with a key file")
        };
        let key = PrivateKeyDer::from_pem_slice(key);
        Ok(Self {
            file: *file,
            chain: parse_certificates(file, chain)?,
            key: key.map_err(|error| invalid_content_error(key_file, "a private key", error.to_string()))?,
        })
    }

    /// Returns when the certificate or one of its intermediate certificates first expires.
    fn expiration(&self, kind: &'static str) -> Option<CertificateExpiration> {
        earliest_expiration(kind, &self.file, &self.chain)
    }

    fn key_pair_error(&self, reason: &dyn std::fmt::Display) -> CertificateError {
        CertificateError::Pair {
            key: self.file.key,
            path: self.file.path.to_owned(),
            reason: reason.to_string(),
        }
    }
}

fn parse_certificates(
    file: &ConfiguredFile<'_>,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let rejected = |reason: String| invalid_content_error(file, "certificates", reason);
    let found = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(|error| rejected(error.to_string()))?;
    if found.is_empty() {
        Err(rejected("no certificate found".to_owned()))
    } else {
        Ok(found)
    }
}

fn invalid_content_error(
    file: &ConfiguredFile<'_>,
    expected: &'static str,
    reason: String,
) -> CertificateError {
    CertificateError::Content {
        key: file.key,
        path: file.path.to_owned(),
        expected,
        reason,
    }
}

pub(super) fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn new_arc_swap<T>(config: T) -> Arc<ArcSwap<T>> {
    Arc::new(ArcSwap::from_pointee(config))
}

/// Finds which of these certificates expires first.
fn earliest_expiration(
    kind: &'static str,
    file: &ConfiguredFile<'_>,
    all: &[CertificateDer<'_>],
) -> Option<CertificateExpiration> {
    let expirations = all.iter().filter_map(|der| {
        let (_, read) = x509_parser::parse_x509_certificate(der).ok()?;
        Some(read.validity().not_after.timestamp())
    });
    let seconds = expirations.min()?;
    let since_1970 = Span::from_secs(seconds.try_into().unwrap_or_default());
    Some(CertificateExpiration {
        kind,
        key: file.key,
        path: file.path.to_owned(),
        at: Timestamp::ZERO.plus(since_1970),
    })
}
