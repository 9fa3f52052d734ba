//! Verifies TLS certificates for [`crate::net`]. A certificate is trusted if it was signed by a public certificate
//! authority or by one in `egress.ca_file`, or if it is itself in that file, regardless of who signed it.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::settings::value_type::{TextFormat, ValueType};
use crate::spec::{FieldRequirement, FieldSpec};

/// The setting for servers with a private certificate authority.
pub(crate) const CA_CERTIFICATE: FieldSpec = FieldSpec {
    name: "ca_certificate",
    form: ValueType::Text(TextFormat {
        description: "certificates in PEM format",
        check: |text| parse_certificates(text).map(drop),
    }),
    presence: FieldRequirement::Default(""),
    docs: "A certificate to trust in addition to the public certificate authorities: either a private authority's \
         certificate or the server's own. Provide the contents of the PEM file, not its path.",
    example: "-----BEGIN CERTIFICATE-----",
};

/// Converts PEM certificates to DER. An empty string gives an empty list.
pub fn parse_certificates(pem: &str) -> Result<Vec<Vec<u8>>, String> {
    let found = CertificateDer::pem_slice_iter(pem.as_bytes())
        .map(|certificate| certificate.map(|certificate| certificate.to_vec()));
    let found = found.collect::<Result<Vec<_>, _>>().unwrap_or_default();
    let mut roots = RootCertStore::empty();
    let are_valid = found
        .iter()
        .all(|certificate| roots.add(certificate.as_slice().into()).is_ok());
    if are_valid && found.is_empty() == pem.is_empty() {
        Ok(found)
    } else {
        Err("must be certificates in PEM format, each with its BEGIN and END lines".to_owned())
    }
}

/// Returns only the certificates of a PEM file that also has a private key. Any other text is returned unchanged.
pub(crate) fn strip_private_keys(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let sections = pem.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
    let kept: String = sections
        .map(|(body, _)| format!("{BEGIN}{body}{END}\n"))
        .collect();
    if pem.contains("PRIVATE KEY-----") && !kept.is_empty() {
        kept
    } else {
        pem.to_owned()
    }
}

/// Returns a TLS configuration that trusts the authorities that browsers trust, and these certificates (DER).
pub fn tls_config(extra: Vec<Vec<u8>>) -> Result<ClientConfig, Error> {
    build_tls_config(extra, HostNameCheck::Checked)
}

/// Like [`tls_config`], but skips the host name check for a certificate that is trusted because of `extra`. A
/// certificate from a public authority must still match the server's name, because anyone can get one for their own
/// domain.
pub fn tls_config_with_lax_name_check(extra: Vec<Vec<u8>>) -> Result<ClientConfig, Error> {
    build_tls_config(extra, HostNameCheck::AnyIfPrivate)
}

fn build_tls_config(extra: Vec<Vec<u8>>, names: HostNameCheck) -> Result<ClientConfig, Error> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = CertificateVerifier::new(extra, names, &provider)?;
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth())
}

/// Changes a configuration so that it encrypts the connection but does not verify the certificate.
pub fn disable_verification(mut tls: ClientConfig) -> ClientConfig {
    let algorithms = rustls::crypto::ring::default_provider().signature_verification_algorithms;
    tls.dangerous()
        .set_certificate_verifier(Arc::new(NoCertificateVerification(algorithms)));
    tls
}

/// Selects the certificates for which the server's host name is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HostNameCheck {
    Checked,
    AnyIfPrivate,
}

#[derive(Debug)]
struct NoCertificateVerification(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for NoCertificateVerification {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// Verifies a server's certificate. Invariant: a certificate is accepted only within its validity period.
#[derive(Debug)]
struct CertificateVerifier {
    by_authority: Arc<WebPkiServerVerifier>,
    listed: Vec<CertificateDer<'static>>,
    /// The certificates in `listed`, as a store of certificate authorities.
    private: RootCertStore,
    names: HostNameCheck,
    algorithms: WebPkiSupportedAlgorithms,
}

impl CertificateVerifier {
    fn new(extra: Vec<Vec<u8>>, names: HostNameCheck, provider: &Arc<CryptoProvider>) -> Result<Self, Error> {
        let listed: Vec<CertificateDer<'static>> = extra.into_iter().map(CertificateDer::from).collect();
        let mut private = RootCertStore::empty();
        for certificate in &listed {
            private.add(certificate.clone())?;
        }
        let roots = RootCertStore {
            roots: [webpki_roots::TLS_SERVER_ROOTS, &private.roots].concat(),
        };
        let by_authority =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider)).build();
        Ok(Self {
            by_authority: by_authority.map_err(|error| Error::General(error.to_string()))?,
            listed,
            private,
            names,
            algorithms: provider.signature_verification_algorithms,
        })
    }
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified =
            self.by_authority
                .verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now);
        match verified {
            // A certificate that is itself in `listed` needs no trusted issuer, so after these errors only its name
            // remains to be checked. `Other` is the error for a server that presents a CA certificate, which `openssl
            // req -x509` creates by default.
            //
            // Order: normal verification checks the validity period before any of these errors can occur, so an expired
            // certificate is still rejected.
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer
                | CertificateError::Other(_)
                | CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
                | CertificateError::NotValidForNameContext { .. },
            )) if self.listed.contains(end_entity) => match self.names {
                HostNameCheck::Checked => check_certificate_host_name(end_entity, server_name)
                    .map(|()| ServerCertVerified::assertion()),
                HostNameCheck::AnyIfPrivate => Ok(ServerCertVerified::assertion()),
            },
            Err(error) if self.names == HostNameCheck::AnyIfPrivate => {
                let parsed = ParsedCertificate::try_from(end_entity)?;
                let algorithms = self.algorithms.all;
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &self.private,
                    intermediates,
                    now,
                    algorithms,
                )
                .map(|()| ServerCertVerified::assertion())
                .map_err(|_| error)
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.by_authority
            .verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.by_authority
            .verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.by_authority.supported_verify_schemes()
    }
}

/// Checks that a certificate is for this server. If the certificate has no `subjectAltName`, its common name is used,
/// as in curl, because `openssl req -x509` sets only the common name.
fn check_certificate_host_name(
    certificate: &CertificateDer<'_>,
    server: &ServerName<'_>,
) -> Result<(), Error> {
    match verify_server_name(&ParsedCertificate::try_from(certificate)?, server) {
        Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }))
            if presented.is_empty()
                && common_name(certificate)
                    .is_some_and(|name| name.eq_ignore_ascii_case(server.to_str().as_bytes())) =>
        {
            Ok(())
        }
        verified => verified,
    }
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    /// The DER encoding of 2.5.4.3, the object identifier of the common name. In a certificate, these bytes are
    /// followed by the name's type and length.
    const COMMON_NAME: [u8; 5] = [0x06, 0x03, 0x55, 0x04, 0x03];
    let mut parsed = RootCertStore::empty();
    parsed.add(certificate.clone().into_owned()).ok()?;
    let subject = parsed.roots.first()?.subject.as_ref();
    let at = subject
        .windows(COMMON_NAME.len())
        .position(|bytes| bytes == COMMON_NAME)?;
    match subject.get(at + COMMON_NAME.len()..)? {
        [_, length, name @ ..] => name.get(..usize::from(*length)).map(<[u8]>::to_vec),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use base64::Engine as _;

    use super::*;

    fn verifier(listed: &[u8]) -> CertificateVerifier {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        CertificateVerifier::new(vec![listed.to_vec()], HostNameCheck::Checked, &provider).unwrap()
    }

    fn verify_certificate(
        verifier: &CertificateVerifier,
        presented: &[u8],
        name: &str,
        year: u64,
    ) -> Result<(), String> {
        let name = ServerName::try_from(name).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_556_952));
        let checked = verifier.verify_server_cert(&presented.into(), &[], &name, &[], now);
        checked.map(drop).map_err(|error| error.to_string())
    }

    #[test]
    fn parses_pasted_pem_certificates() {
        let own = include_bytes!("../../tests/conformance/data/authority.crt.der");
        let encoded = base64::engine::general_purpose::STANDARD.encode(own);
        let pem = format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----");

        assert_eq!(parse_certificates(&pem), Ok(vec![own.to_vec()]));
        let two = format!("Bag Attributes\r\n{}\r\n{pem}\n", pem.replace('\n', "\r\n"));
        assert_eq!(parse_certificates(&two).map(|found| found.len()), Ok(2));
        assert_eq!(parse_certificates(""), Ok(vec![]));
        for invalid in ["ca.pem", &pem.replace("-----END", ""), &pem.replace("MII", "MIJ")] {
            assert!(parse_certificates(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn checks_dates_and_names_of_listed_certificate() {
        let other = include_bytes!("../../tests/conformance/data/hooks.example.crt.der");
        // Two certificates from `openssl req -x509`, with and without alternative names, and one from an unknown
        // authority.
        let certificates: [&[u8]; 3] = [
            include_bytes!("../../tests/conformance/data/authority.crt.der"),
            include_bytes!("../../tests/conformance/data/common-name.crt.der"),
            include_bytes!("../../tests/conformance/data/issued.crt.der"),
        ];
        for own in certificates {
            let listing = verifier(own);

            assert_eq!(verify_certificate(&listing, own, "hooks.example", 2030), Ok(()));
            for (name, year, expected) in [
                ("other.example", 2030, "not valid for name"),
                ("hooks.example", 2020, "not valid yet"),
                ("hooks.example", 2130, "expired"),
            ] {
                let rejected = verify_certificate(&listing, own, name, year).unwrap_err();
                assert!(rejected.contains(expected), "{rejected}");
            }
            assert!(verify_certificate(&verifier(other), own, "hooks.example", 2030).is_err());

            let any_name = |listed| CertificateVerifier {
                names: HostNameCheck::AnyIfPrivate,
                ..verifier(listed)
            };
            assert_eq!(
                verify_certificate(&any_name(own), own, "other.example", 2030),
                Ok(())
            );
            assert!(verify_certificate(&any_name(own), own, "other.example", 2130).is_err());
            assert!(verify_certificate(&any_name(other), own, "other.example", 2030).is_err());
        }
    }
}
