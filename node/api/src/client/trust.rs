//! Configures the certificate authorities that the client trusts, and explains failed TLS handshakes.

use std::error::Error;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{CertificateError, RootCertStore};
use tonic::Status;
use tonic::transport::{Certificate, ClientTlsConfig};

use super::ClientError;

/// The authorities that may have signed the certificates of nodes at `https://` addresses.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    // The trusted certificate authorities in PEM format, or `None` to trust the public authorities.
    authorities: Option<Vec<u8>>,
}

impl Trust {
    /// Trusts the public authorities, as browsers do.
    pub fn public() -> Self {
        Self::default()
    }

    /// Trusts only the certificate authorities in `pem`, which must contain one or more certificates in PEM format.
    pub fn only(pem: &[u8]) -> Result<Self, ClientError> {
        let rejected = |reason: String| ClientError::BadAuthorities { why: reason };
        let mut store = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(pem) {
            let certificate = certificate.map_err(|error| rejected(error.to_string()))?;
            store
                .add(certificate)
                .map_err(|error| rejected(error.to_string()))?;
        }
        if store.is_empty() {
            Err(rejected("no certificate was found".to_owned()))
        } else {
            Ok(Self {
                authorities: Some(pem.to_vec()),
            })
        }
    }

    pub(super) fn to_tls_config(&self, handshake: Duration) -> ClientTlsConfig {
        let config = ClientTlsConfig::new().timeout(handshake);
        match &self.authorities {
            Some(pem) => config.ca_certificate(Certificate::from_pem(pem)),
            None => config.with_webpki_roots(),
        }
    }
}

/// Why a TLS connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsProblem {
    /// The server does not use TLS.
    PlainText,
    /// No trusted authority has signed the node's certificate.
    UnknownAuthority,
    /// The node's certificate does not match the address.
    OtherName,
    /// The node's certificate has expired.
    Expired,
    /// Any other TLS error.
    Other,
}

impl TlsProblem {
    /// Returns the TLS problem that caused this error, or `None` if the error is unrelated to TLS.
    pub(super) fn from_status(status: &Status) -> Option<Self> {
        let mut cause = status.source();
        while let Some(error) = cause {
            let wrapped = error
                .downcast_ref::<std::io::Error>()
                .and_then(std::io::Error::get_ref);
            if let Some(error) = wrapped.and_then(|error| error.downcast_ref::<rustls::Error>()) {
                return Some(Self::from(error));
            }
            cause = error.source();
        }
        None
    }

    /// Returns a message for users, or `None` if the underlying error should be shown.
    pub(super) fn describe(self) -> Option<&'static str> {
        match self {
            Self::PlainText => Some("the server does not use TLS; use http:// instead of https://"),
            Self::UnknownAuthority => {
                Some("the server's certificate is not signed by a trusted certificate authority")
            }
            Self::OtherName => Some("the server's certificate is not valid for this address"),
            Self::Expired => Some("the server's certificate has expired"),
            Self::Other => None,
        }
    }
}

impl From<&rustls::Error> for TlsProblem {
    fn from(error: &rustls::Error) -> Self {
        use CertificateError::{
            Expired, ExpiredContext, NotValidForName, NotValidForNameContext, UnknownIssuer,
        };
        let rustls::Error::InvalidCertificate(certificate) = error else {
            let is_plain = matches!(error, rustls::Error::InvalidMessage(_));
            return if is_plain { Self::PlainText } else { Self::Other };
        };
        if *certificate == UnknownIssuer {
            Self::UnknownAuthority
        } else if matches!(certificate, NotValidForName | NotValidForNameContext { .. }) {
            Self::OtherName
        } else if matches!(certificate, Expired | ExpiredContext { .. }) {
            Self::Expired
        } else {
            Self::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_pem_without_certificate() {
        for invalid in [
            &b""[..],
            b"no certificate",
            b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
        ] {
            assert!(matches!(
                Trust::only(invalid),
                Err(ClientError::BadAuthorities { .. })
            ));
        }
    }
}
