//! Creates JSON Web Tokens signed with an RSA private key (RS256), which Google and Snowflake use for authentication.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::rand::SystemRandom;
use ring::rsa::KeyPair;
use ring::signature::{KeyPair as _, RSA_PKCS1_SHA256};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// A private RSA key. Its `Debug` output hides the key.
pub(crate) struct RsaSigningKey(KeyPair);

impl fmt::Debug for RsaSigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(…)")
    }
}

impl RsaSigningKey {
    /// Parses a PEM key. Line breaks may be written as `\n`, as is common in environment variables. The error never
    /// contains the input.
    pub(crate) fn parse(pem: &str) -> Result<Self, String> {
        let pem = pem.replace("\\n", "\n");
        if pem.contains("ENCRYPTED") {
            return Err("must be a key without a passphrase".to_owned());
        }
        let error = || "must be a private RSA key in PEM format: -----BEGIN PRIVATE KEY-----…".to_owned();
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| error())?;
        let pair = if let PrivateKeyDer::Pkcs8(key) = &key {
            KeyPair::from_pkcs8(key.secret_pkcs8_der())
        } else if let PrivateKeyDer::Pkcs1(key) = &key {
            KeyPair::from_der(key.secret_pkcs1_der())
        } else {
            return Err(error());
        };
        // The error describes what is wrong with the key, but contains no key material.
        pair.map(Self).map_err(|error| {
            format!("must be a private RSA key in PEM format, of at least 2048 bits: {error}")
        })
    }

    /// Parses an unencrypted key in PKCS #8.
    pub(crate) fn from_pkcs8(der: &[u8]) -> Result<Self, String> {
        KeyPair::from_pkcs8(der)
            .map(Self)
            .map_err(|error| error.to_string())
    }

    /// Returns the public modulus in big-endian order.
    pub(crate) fn modulus(&self) -> Vec<u8> {
        ring::rsa::PublicKeyComponents::<Vec<u8>>::from(self.0.public()).n
    }

    /// Returns a signed token with these claims.
    pub(crate) fn sign_token(&self, key_id: Option<&str>, claims: &Value) -> Option<String> {
        let mut header = serde_json::json!({ "alg": "RS256", "typ": "JWT" });
        if let (Some(id), Some(header)) = (key_id, header.as_object_mut()) {
            header.insert("kid".to_owned(), id.into());
        }
        let part = |json: &Value| URL_SAFE_NO_PAD.encode(json.to_string());
        let signed = format!("{}.{}", part(&header), part(claims));
        let mut signature = vec![0; self.0.public().modulus_len()];
        self.0
            .sign(
                &RSA_PKCS1_SHA256,
                &SystemRandom::new(),
                signed.as_bytes(),
                &mut signature,
            )
            .ok()?;
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Returns the public key's fingerprint: `SHA256:` followed by its hash in base64.
    pub(crate) fn fingerprint(&self) -> String {
        let hash = Sha256::digest(subject_public_key_info(self.0.public_key().as_ref()));
        format!("SHA256:{}", STANDARD.encode(hash))
    }
}

/// Wraps a public RSA key (PKCS #1) in the `SubjectPublicKeyInfo` structure that certificates use (RFC 5280).
fn subject_public_key_info(key: &[u8]) -> Vec<u8> {
    const RSA_ENCRYPTION: &[u8] = &[
        0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01, 0x05, 0x00,
    ];
    let bits = [&[0], key].concat();
    encode_der(0x30, &[RSA_ENCRYPTION, &encode_der(0x03, &bits)].concat())
}

fn encode_der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let length: Vec<u8> = length.into_iter().skip_while(|byte| *byte == 0).collect();
    let mut out = vec![tag];
    match (length.as_slice(), u8::try_from(length.len())) {
        ([short], _) if *short < 0x80 => out.push(*short),
        (_, Ok(bytes)) => {
            out.push(0x80 | bytes);
            out.extend_from_slice(&length);
        }
        (_, Err(_)) => {}
    }
    out.extend_from_slice(content);
    out
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/keys/rsa.pem");

    #[test]
    fn fingerprint_matches_openssl() {
        let key = RsaSigningKey::parse(&std::fs::read_to_string(FILE).unwrap()).unwrap();
        let script = "openssl rsa -in \"$0\" -pubout -outform DER | openssl dgst -sha256 -binary | base64";
        let output = Command::new("sh").args(["-c", script, FILE]).output().unwrap();

        let expected = String::from_utf8(output.stdout).unwrap();

        assert_eq!(key.fingerprint(), format!("SHA256:{}", expected.trim()));
    }

    #[test]
    fn parses_pem_keys_without_leaking_them() {
        let pem = std::fs::read_to_string(FILE).unwrap();

        assert!(RsaSigningKey::parse(&pem.replace('\n', "\\n")).is_ok());
        assert!(RsaSigningKey::parse(&pem.replace('\n', "\r\n")).is_ok());
        for invalid in [
            "hunter2",
            "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----\n",
        ] {
            let reason = RsaSigningKey::parse(invalid).unwrap_err();
            assert!(reason.contains("PEM") && !reason.contains("hunter2"), "{reason}");
        }
        let encrypted = RsaSigningKey::parse("-----BEGIN ENCRYPTED PRIVATE KEY-----").unwrap_err();
        assert!(encrypted.contains("passphrase"));
    }
}
