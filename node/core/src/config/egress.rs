//! Configures outbound connections: the proxy for deliveries, and the certificates to trust in addition to the public
//! authorities. The proxy's credentials are read at startup and are never displayed.

use std::io;
use std::path::PathBuf;

use pushrail_adapters::net::proxy::{CREDENTIALS_FORM, EgressProxy};
use pushrail_model::text::decode_utf8_or_utf16;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::text_file;

/// The configuration of outgoing connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EgressConfig {
    /// The proxy for all destinations; `None` for direct connections.
    pub proxy: Option<EgressProxy>,
    /// The file with the proxy's user name and password.
    pub proxy_credentials_file: Option<PathBuf>,
    /// A PEM file of certificates that are trusted besides the public authorities.
    pub ca_file: Option<PathBuf>,
}

/// A file that the `egress` settings name cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum EgressError {
    /// The proxy's credentials cannot be read.
    #[error("failed to read egress.proxy_credentials_file {path}")]
    Read {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The proxy's credentials are malformed. The error does not show the file's contents.
    #[error("egress.proxy_credentials_file {path} must contain {CREDENTIALS_FORM}")]
    Malformed {
        /// The file's path.
        path: PathBuf,
    },
    /// The certificates cannot be used.
    #[error("egress.ca_file {path} must contain certificates in PEM format: {reason}")]
    Certificates {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
}

impl EgressConfig {
    /// Returns the additional trusted certificates, in DER.
    pub fn load_root_certificates(&self) -> Result<Vec<Vec<u8>>, EgressError> {
        let Some(path) = &self.ca_file else {
            return Ok(Vec::new());
        };
        let rejected = |reason: String| EgressError::Certificates {
            path: path.clone(),
            reason,
        };
        let bytes = std::fs::read(path).map_err(|error| rejected(error.to_string()))?;
        // If the file cannot be decoded as text, parse its raw bytes. The comments between its certificates may be in
        // any encoding.
        let pem = decode_utf8_or_utf16(bytes.clone()).map_or(bytes, String::into_bytes);
        let roots = CertificateDer::pem_slice_iter(&pem)
            .map(|certificate| certificate.map(|certificate| certificate.to_vec()))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| rejected(error.to_string()))?;
        if roots.is_empty() {
            return Err(rejected("no certificate found".to_owned()));
        }
        // Checks each certificate now; otherwise an invalid one would fail only when it is used.
        let mut store = RootCertStore::empty();
        for (at, root) in roots.iter().enumerate() {
            let added = store.add(CertificateDer::from(root.clone()));
            added.map_err(|error| rejected(format!("certificate {}: {error}", at + 1)))?;
        }
        Ok(roots)
    }

    /// Returns the proxy with its credentials.
    pub fn load_proxy(&self) -> Result<Option<EgressProxy>, EgressError> {
        let (Some(proxy), Some(path)) = (&self.proxy, &self.proxy_credentials_file) else {
            return Ok(self.proxy.clone());
        };
        let path = path.clone();
        match text_file::read(&path) {
            Ok(text) => {
                let with_credentials = proxy.clone().with_credentials(&text);
                with_credentials.map(Some).ok_or(EgressError::Malformed { path })
            }
            Err(source) => Err(EgressError::Read { path, source }),
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    #[test]
    fn loads_proxy_credentials_without_leaking() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("proxy");
        let egress = EgressConfig {
            proxy: EgressProxy::parse("http://proxy.internal:3128"),
            proxy_credentials_file: Some(path.clone()),
            ca_file: None,
        };

        let missing = egress.load_proxy().unwrap_err().to_string();
        std::fs::write(&path, "hunter2\n").unwrap();
        let error = egress.load_proxy().unwrap_err().to_string();
        std::fs::write(&path, "node:hunter2\n").unwrap();
        let good = egress.load_proxy().unwrap();

        assert!(missing.contains(&path.display().to_string()), "{missing}");
        assert!(
            error.contains("user:password") && !error.contains("hunter2"),
            "{error}"
        );
        assert_eq!(
            good,
            egress.proxy.clone().unwrap().with_credentials("node:hunter2")
        );
        assert_ne!(good, egress.proxy);
        std::fs::write(&path, "\u{feff}node:hunter2\r\n").unwrap();
        assert_eq!(egress.load_proxy().unwrap(), good);
    }

    const CERTIFICATE: &[u8] =
        include_bytes!("../../../../adapters/tests/conformance/data/hooks.example.crt.der");

    #[test]
    fn loads_ca_file_and_reports_invalid_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        let egress = EgressConfig {
            proxy: None,
            proxy_credentials_file: None,
            ca_file: Some(path.clone()),
        };
        let error_message = |egress: &EgressConfig| egress.load_root_certificates().unwrap_err().to_string();

        let missing = error_message(&egress);
        std::fs::write(&path, "no certificate\n").unwrap();
        let none = error_message(&egress);
        let pem = |bytes: &[u8]| {
            let text = STANDARD.encode(bytes);
            format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
        };
        std::fs::write(&path, format!("{}{}", pem(CERTIFICATE), pem(b"no certificate"))).unwrap();
        let broken = error_message(&egress);
        std::fs::write(&path, pem(CERTIFICATE).repeat(2)).unwrap();

        for error in [missing, none, broken] {
            assert!(error.contains(&path.display().to_string()), "{error}");
        }
        assert_eq!(egress.load_root_certificates().unwrap(), [CERTIFICATE; 2]);
        let with_bom = format!("\u{feff}{}", pem(CERTIFICATE).replace('\n', "\r\n"));
        let with_comment = [b"# Autorit\xe9\n", pem(CERTIFICATE).as_bytes()].concat();
        for saved in [with_bom.as_bytes(), &with_comment] {
            std::fs::write(&path, saved).unwrap();
            assert_eq!(egress.load_root_certificates().unwrap(), [CERTIFICATE]);
        }
    }
}
