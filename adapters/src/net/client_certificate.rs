//! Client certificates for mutual TLS: the two credential fields, their validation, and the certificate's expiry.
//!
//! Invariant: no error contains any part of a field's value.

pub(crate) mod alerts;
mod pem;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use pushrail_model::time::Timestamp;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde_json::Value;
use x509_parser::certificate::X509Certificate;

use crate::net::resumption::TlsSessionCache;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::settings::{Credential, InvalidField};
use crate::spec::{FieldRequirement, FieldSpec};

/// The maximum number of certificates in a chain. Real chains have two to four.
const CHAIN_MAX: usize = 8;
const CERTIFICATE_PATH: &str = "credential.client_certificate";
const KEY_PATH: &str = "credential.client_key";

/// The certificate and its chain. The field is a secret because users often have one file that also contains the key.
pub(crate) const CERTIFICATE: FieldSpec = FieldSpec {
    name: "client_certificate",
    form: ValueType::Secret(TextFormat {
        description: "up to 8 certificates in PEM format",
        check: |text| {
            if text.is_empty() {
                Ok(())
            } else {
                parse_chain(text).map(drop)
            }
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "The client certificate for a server that requires mutual TLS, with its intermediate certificates, if any. \
           Provide the contents of the PEM file, not its path.",
    example: "-----BEGIN CERTIFICATE-----",
};

/// The certificate's private key.
pub(crate) const KEY: FieldSpec = FieldSpec {
    name: "client_key",
    form: ValueType::Secret(TextFormat {
        description: "an unencrypted RSA, ECDSA or Ed25519 private key in PEM format",
        check: |text| {
            if text.is_empty() {
                Ok(())
            } else {
                parse_private_key(text).map(drop)
            }
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "The private key of `client_certificate`. If one file contains both the certificate and the key, put its \
           contents in both fields.",
    example: "-----BEGIN PRIVATE KEY-----",
};

/// Returns when the client certificate in a credential expires, or `None` if the credential has no valid certificate.
/// A chain expires with the first of its certificates.
pub fn expiry_time(credential: &[u8]) -> Option<Timestamp> {
    let credential = Credential::parse(credential).ok()?;
    let chain = parse_chain(credential.as_object().get(CERTIFICATE.name)?.as_str()?).ok()?;
    let expiries = chain
        .iter()
        .filter_map(|der| Some(parse_certificate(der)?.validity().not_after.timestamp()));
    // RFC 5280 uses the last second of the year 9999 for "never", which is a day later than jiff can display.
    let seconds = expiries.min()?.min(jiff::Timestamp::MAX.as_second());
    let seconds = u64::try_from(seconds).unwrap_or_default();
    Some(Timestamp(seconds.saturating_mul(1_000_000)))
}

/// Removes the client certificate and its key from a credential that is about to be shown.
pub fn remove_from_credential(credential: Bytes) -> Bytes {
    let mut fields = Credential::parse(&credential)
        .unwrap_or_default()
        .as_object()
        .clone();
    match [CERTIFICATE.name, KEY.name].map(|name| fields.remove(name)) {
        [None, None] => credential,
        _ => Value::Object(fields).to_string().into(),
    }
}

/// Returns the name of a certificate field that the credential mentions. Nodes that support only data format 2 reject
/// these fields, even if they are empty.
pub(crate) fn field_requiring_format_3(credential: &Credential) -> Option<&'static str> {
    let paths = [(CERTIFICATE.name, CERTIFICATE_PATH), (KEY.name, KEY_PATH)];
    let mentioned = paths
        .into_iter()
        .find(|(name, _)| credential.as_object().contains_key(*name));
    mentioned.map(|(_, path)| path)
}

/// Returns whether the credential has a client certificate.
pub(crate) fn is_configured(credential: &FieldValues) -> bool {
    !credential.text(CERTIFICATE.name).is_empty()
}

/// Rejects a client certificate unless the connection always uses TLS. `remedy` says how to turn TLS on.
pub(crate) fn require_tls(
    credential: &FieldValues,
    is_encrypted: bool,
    remedy: &str,
) -> Result<(), InvalidField> {
    if is_configured(credential) && !is_encrypted {
        Err(InvalidField::new(
            CERTIFICATE_PATH,
            format!("a client certificate requires a connection that always uses TLS; {remedy}"),
        ))
    } else {
        Ok(())
    }
}

/// Rejects a client certificate if the URL in this setting does not use HTTPS.
pub(crate) fn require_https(config: &ValidatedConfig, setting: &str) -> Result<(), Vec<InvalidField>> {
    let is_encrypted = config
        .settings
        .url(setting)
        .is_none_or(|url| url.scheme() == "https");
    let remedy = format!("`{setting}` must begin with https://");
    require_tls(&config.credential, is_encrypted, &remedy).map_err(|invalid| vec![invalid])
}

/// A certificate chain with its private key.
pub(crate) struct ClientCertificate {
    certified: Arc<CertifiedKey>,
    key: PrivateKeyDer<'static>,
}

impl ClientCertificate {
    /// Reads the certificate from a credential whose fields are valid on their own, and checks that the key matches.
    pub(crate) fn from_credential(credential: &FieldValues) -> Result<Option<Self>, InvalidField> {
        match (credential.text(CERTIFICATE.name), credential.text(KEY.name)) {
            ("", "") => Ok(None),
            ("", _) => Err(InvalidField::new(CERTIFICATE_PATH, "required with `client_key`")),
            (_, "") => Err(InvalidField::new(KEY_PATH, "required with `client_certificate`")),
            (certificate, key) => Self::new(certificate, key).map(Some),
        }
    }

    fn new(certificate: &str, key: &str) -> Result<Self, InvalidField> {
        let mut chain =
            parse_chain(certificate).map_err(|reason| InvalidField::new(CERTIFICATE_PATH, reason))?;
        let key = parse_private_key(key).map_err(|reason| InvalidField::new(KEY_PATH, reason))?;
        let signer = any_supported_type(&key).map_err(|_| {
            let reason = "is damaged or of an unsupported type; use RSA with 2,048 to 4,096 bits, ECDSA with the curve \
                       P-256 or P-384, or Ed25519";
            InvalidField::new(KEY_PATH, reason)
        })?;
        let public_key = signer.public_key().map(|der| der.to_vec()).unwrap_or_default();
        let leaf = chain.iter().position(|der| {
            parse_certificate(der).is_some_and(|parsed| parsed.public_key().raw == public_key.as_slice())
        });
        let leaf = leaf
            .ok_or_else(|| InvalidField::new(KEY_PATH, "is not the private key of `client_certificate`"))?;
        // TLS requires the key's own certificate to come first, but some tools write the chain in the opposite order.
        chain[..=leaf].reverse();
        Ok(Self {
            certified: Arc::new(CertifiedKey::new(chain, signer)),
            key,
        })
    }

    /// Changes a TLS configuration so that it presents this certificate.
    ///
    /// Invariant: the configuration gets its own session store. A server identifies the client of a resumed session by
    /// the certificate of the original handshake, so sessions must not be shared with other identities.
    pub(crate) fn add_to_tls_config(&self, mut tls: ClientConfig) -> ClientConfig {
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(Arc::clone(&self.certified)));
        tls.resumption = Resumption::store(Arc::new(TlsSessionCache::default()));
        tls
    }

    /// Returns the chain and the key in strict PEM format, for a driver that configures rustls itself. Fails if rustls
    /// would reject the certificate there.
    pub(crate) fn to_pem(&self) -> Result<(String, String), InvalidField> {
        self.certified.keys_match().map_err(|_| {
            let reason = "must be an X.509 version 3 certificate without unknown critical extensions for this destination \
                       type; when you sign it with `openssl x509 -req`, add an extension such as \
                       `extendedKeyUsage=clientAuth` with `-extfile`";
            InvalidField::new(CERTIFICATE_PATH, reason)
        })?;
        let label = if matches!(self.key, PrivateKeyDer::Pkcs1(_)) {
            "RSA PRIVATE KEY"
        } else if matches!(self.key, PrivateKeyDer::Sec1(_)) {
            "EC PRIVATE KEY"
        } else {
            "PRIVATE KEY"
        };
        let chain = self
            .certified
            .cert
            .iter()
            .map(|der| pem::encode_section("CERTIFICATE", der));
        Ok((chain.collect(), pem::encode_section(label, self.key.secret_der())))
    }
}

/// Reads the certificates in a PEM file, and ignores its other sections.
fn parse_chain(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let sections = pem::parse_sections(text)?;
    let certificates = sections.iter().filter(|section| section.label == "CERTIFICATE");
    let count = certificates.clone().count();
    if count == 0 {
        let has = |end: &str| sections.iter().any(|section| section.label.ends_with(end));
        let hint = if has("REQUEST") {
            "this is a certificate signing request, which a certificate authority must sign first"
        } else if has("PRIVATE KEY") {
            "this is a private key, which belongs in `client_key`"
        } else {
            "provide the contents of the file, including the line -----BEGIN CERTIFICATE-----"
        };
        return Err(format!("must contain a certificate in PEM format; {hint}"));
    }
    if count > CHAIN_MAX {
        return Err(format!(
            "must contain at most {CHAIN_MAX} certificates, got {count}"
        ));
    }
    let chain = certificates.zip(1..).map(|(section, number): (_, usize)| {
        let der = section.to_der().filter(|der| parse_certificate(der).is_some());
        let damaged = || format!("certificate {number} of {count} is not a valid X.509 certificate");
        der.map(CertificateDer::from).ok_or_else(damaged)
    });
    chain.collect()
}

/// Reads the only private key in a PEM file, and ignores its other sections.
fn parse_private_key(text: &str) -> Result<PrivateKeyDer<'static>, String> {
    let sections = pem::parse_sections(text)?;
    let keys: Vec<_> = sections
        .iter()
        .filter(|section| section.label.ends_with("PRIVATE KEY"))
        .collect();
    let key = match keys.as_slice() {
        [key] => key,
        [] => {
            let reason = "must contain a private key in PEM format; provide the contents of the key file, including its \
                       BEGIN and END lines";
            return Err(reason.to_owned());
        }
        _ => return Err(format!("must contain one private key, got {}", keys.len())),
    };
    if key.is_encrypted() {
        let reason = "is encrypted with a passphrase; decrypt it with `openssl pkey -in encrypted.key -out client.key`";
        return Err(reason.to_owned());
    }
    // Detect the format from the contents, because labels are often wrong after a key has been copied by hand.
    let der = key.to_der().and_then(|der| PrivateKeyDer::try_from(der).ok());
    der.ok_or_else(|| "is not a valid private key in the PKCS#8, PKCS#1 or SEC1 format".to_owned())
}

fn parse_certificate(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    rest.is_empty().then_some(certificate)
}
