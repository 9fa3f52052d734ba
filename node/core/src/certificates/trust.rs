//! Checks a node's own certificate in the same way as its peers will, so that the node never uses a certificate that
//! its peers would reject.

use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};

use crate::certificates::load::crypto_provider;

/// Why peers would reject a certificate.
#[derive(Debug, thiserror::Error)]
pub enum TrustError {
    /// The chain does not lead to a trusted authority.
    #[error("it is not signed by any CA in tls.peer_ca_file")]
    Unsigned,
    /// A certificate has expired or is not valid yet.
    #[error("{0}")]
    Time(String),
    /// Any other reason, such as a missing host name or key usage.
    #[error("{0}")]
    Other(String),
}

/// Checks a newly issued certificate against its authority's certificate. Both are in PEM format.
pub fn verify_issued_certificate(certificate: &str, authority: &str) -> Result<(), TrustError> {
    let read = |pem: &str| {
        CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|error| TrustError::Other(error.to_string()))
    };
    let authority = read(authority)?;
    // Check the CA certificate's validity period explicitly. Nodes ignore that period, but most API clients do not.
    let parsed = x509_parser::parse_x509_certificate(&authority);
    if parsed.is_ok_and(|(_, parsed)| !parsed.validity().is_valid()) {
        return Err(TrustError::Time(
            "the CA certificate has expired or is not valid yet".to_owned(),
        ));
    }
    let mut roots = RootCertStore::empty();
    roots.add(authority)?;
    verify_chain(&[read(certificate)?], &Arc::new(roots), None)
}

/// Checks that a certificate chain is valid both as a server and as a client certificate. If `host` is given, also
/// checks that the certificate covers that host.
pub(super) fn verify_chain(
    chain: &[CertificateDer<'_>],
    roots: &Arc<RootCertStore>,
    host: Option<&str>,
) -> Result<(), TrustError> {
    let (leaf, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    let parsed = ParsedCertificate::try_from(leaf)?;
    let now = UnixTime::now();
    let algorithms = crypto_provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)?;
    WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), crypto_provider())
        .build()
        .map_err(|error| TrustError::Other(error.to_string()))?
        .verify_client_cert(leaf, intermediates, now)?;
    if let Some(name) = host.and_then(|host| ServerName::try_from(host).ok()) {
        verify_server_name(&parsed, &name)?;
    }
    Ok(())
}

impl From<Error> for TrustError {
    fn from(error: Error) -> Self {
        let Error::InvalidCertificate(reason) = error else {
            return Self::Other(error.to_string());
        };
        if matches!(
            reason,
            CertificateError::UnknownIssuer | CertificateError::BadSignature
        ) {
            Self::Unsigned
        } else if matches!(
            reason,
            CertificateError::ExpiredContext { .. } | CertificateError::NotValidYetContext { .. }
        ) {
            Self::Time(reason.to_string())
        } else {
            Self::Other(reason.to_string())
        }
    }
}
