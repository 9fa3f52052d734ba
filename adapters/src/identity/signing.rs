//! Generates the issuer's RSA keys, and signs its tokens with them (RS256).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rsa::pkcs8::EncodePrivateKey as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::auth::sign::jwt::RsaSigningKey;

/// The size of a key. All supported clouds accept it.
const KEY_BITS: usize = 2048;
/// The public exponent 65537, as a JSON Web Key encodes it.
const EXPONENT: &str = "AQAB";

/// A new signing key. It does not implement `Debug`, so that it cannot be logged.
pub struct GeneratedKey {
    /// The key's id, which is its thumbprint (RFC 7638).
    pub id: String,
    /// The public modulus, in big-endian order.
    pub modulus: Vec<u8>,
    /// The private key in PKCS #8.
    pub private: Vec<u8>,
}

/// Generates a key. This can take seconds, so call it on a thread that may block.
pub fn generate_key() -> Result<GeneratedKey, String> {
    let key = rsa::PrivateKey::new(&mut rand::rng(), KEY_BITS).map_err(|error| error.to_string())?;
    let private = key.to_pkcs8_der().map_err(|error| error.to_string())?;
    let private = private.as_bytes().to_vec();
    let modulus = RsaSigningKey::from_pkcs8(&private)?.modulus();
    Ok(GeneratedKey {
        id: thumbprint(&modulus),
        modulus,
        private,
    })
}

/// Returns a token with these claims, signed with a private key from [`generate_key`].
pub fn sign_token(key_id: &str, private: &[u8], claims: &Value) -> Result<String, String> {
    let token = RsaSigningKey::from_pkcs8(private)?.sign_token(Some(key_id), claims);
    token.ok_or_else(|| "signing failed".to_owned())
}

/// Returns a public key as a JSON Web Key (RFC 7517).
pub fn public_jwk(key_id: &str, modulus: &[u8]) -> Value {
    let modulus = URL_SAFE_NO_PAD.encode(modulus);
    json!({ "kty": "RSA", "use": "sig", "alg": "RS256", "kid": key_id, "n": modulus, "e": EXPONENT })
}

fn thumbprint(modulus: &[u8]) -> String {
    let modulus = URL_SAFE_NO_PAD.encode(modulus);
    let canonical = format!(r#"{{"e":"{EXPONENT}","kty":"RSA","n":"{modulus}"}}"#);
    URL_SAFE_NO_PAD.encode(Sha256::digest(canonical))
}
