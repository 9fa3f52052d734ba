//! Generates a certificate authority and the node certificates that it signs, in PEM format.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

/// How many days a CA certificate is valid.
const AUTHORITY_DAYS: u32 = 3650;
/// How long a node's certificate is valid.
const NODE_DAYS: u32 = 730;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A certificate with its key.
pub struct CertificateKeyPair {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// Generates a certificate authority.
pub fn generate_authority() -> Result<CertificateKeyPair, Error> {
    let mut params = CertificateParams::default();
    // The random suffix distinguishes this CA from other CAs that this command generates.
    let name = format!("Pushrail authority {:08x}", rand::random::<u32>());
    params.distinguished_name.push(DnType::CommonName, name);
    // The CA can sign node certificates, but not intermediate CAs.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, AUTHORITY_DAYS);
    let key = KeyPair::generate()?;
    Ok(CertificateKeyPair {
        certificate: params.self_signed(&key)?.pem(),
        key: key.serialize_pem(),
    })
}

/// Generates a node's certificate for these host names and addresses. The node can use it both as a TLS server and as a
/// TLS client.
pub fn issue_node_certificate(
    authority: &CertificateKeyPair,
    number: u64,
    hosts: &[String],
) -> Result<CertificateKeyPair, Error> {
    let issuer = Issuer::from_ca_cert_pem(&authority.certificate, KeyPair::from_pem(&authority.key)?)?;
    let mut params = CertificateParams::new(hosts)?;
    params
        .distinguished_name
        .push(DnType::CommonName, format!("Pushrail node {number}"));
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    params.use_authority_key_identifier_extension = true;
    set_validity(&mut params, NODE_DAYS);
    let key = KeyPair::generate()?;
    Ok(CertificateKeyPair {
        certificate: params.signed_by(&key, &issuer)?.pem(),
        key: key.serialize_pem(),
    })
}

fn set_validity(params: &mut CertificateParams, days: u32) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let at = |time: Duration| date_time_ymd(1970, 1, 1) + time;
    // Make the certificate valid from one day ago, because the clocks of other machines may be behind.
    params.not_before = at(now.saturating_sub(DAY));
    params.not_after = at(now + DAY * days);
}
