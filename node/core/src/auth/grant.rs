//! Signs and verifies grants, which state what the bearer of a portal link or console session may do. The functions are
//! pure.
//!
//! Invariant: the signature depends on the stored hash of the API key that created the grant. Every node can therefore
//! verify a grant, and the grant is valid only as long as the key is.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use url::Url;

/// Bytes of an origin: all of a link's must fit into one cookie.
const ORIGIN_BYTES_MAX: usize = 200;

/// What a link or a session allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) purpose: Purpose,
    pub(super) signer: Signer,
    /// `None`: all tenants.
    pub(crate) tenant: Option<String>,
    /// When a link's tenant was created, which tells it from others with its name. Earlier versions did not set it.
    #[serde(default)]
    pub(super) tenant_created_micros: Option<u64>,
    pub(crate) writes: bool,
    pub(super) issued_micros: u64,
    pub(crate) expires_micros: u64,
    /// The origins whose pages may embed the console.
    pub(crate) origins: Vec<String>,
}

/// What a grant is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// It can only be exchanged for a portal session.
    Link,
    /// A session that a link began.
    Portal,
    /// A session that a key began.
    Console,
}

/// Whose key signs a grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Signer {
    /// The node asked for no key.
    Nobody,
    Bootstrap,
    Key(String),
}

impl Grant {
    /// Writes the grant with its signature.
    pub(super) fn sign(&self, key_hash: u128) -> String {
        let claims = serde_json::to_vec(self).expect("texts and numbers are JSON");
        let claims = URL_SAFE_NO_PAD.encode(claims);
        let signature = URL_SAFE_NO_PAD.encode(mac(key_hash, &claims).finalize().into_bytes());
        format!("{claims}.{signature}")
    }

    /// Reads a token without checking it, to learn which key must have signed it.
    pub(super) fn claimed(token: &str) -> Option<Self> {
        let (claims, _) = token.split_once('.')?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
    }
}

/// Whether this key signed the token.
pub(super) fn is_signed(token: &str, key_hash: u128) -> bool {
    let (claims, signature) = token.split_once('.').unwrap_or_default();
    let signature = URL_SAFE_NO_PAD.decode(signature).unwrap_or_default();
    mac(key_hash, claims).verify_slice(&signature).is_ok()
}

fn mac(key_hash: u128, claims: &str) -> Hmac<Sha256> {
    let mac = Hmac::<Sha256>::new_from_slice(&key_hash.to_be_bytes()).expect("HMAC takes any key");
    mac.chain_update("pushrail console 1\n").chain_update(claims)
}

/// Reads an origin that is safe to write into a content security policy.
pub(crate) fn origin(text: &str) -> Option<String> {
    // Parsing an international name takes many times its size in memory.
    if text.len() > 4 * ORIGIN_BYTES_MAX {
        return None;
    }
    let url = Url::parse(text).ok()?;
    let origin = url.origin().ascii_serialization();
    let is_bare = matches!(url.scheme(), "http" | "https") && url.as_str() == format!("{origin}/");
    let is_plain = origin
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b":/.-".contains(&byte));
    (is_bare && is_plain && origin.len() <= ORIGIN_BYTES_MAX).then_some(origin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_fits_one_key_and_one_grant() {
        let grant = Grant {
            purpose: Purpose::Link,
            signer: Signer::Key("backend".to_owned()),
            tenant: Some("acme".to_owned()),
            tenant_created_micros: None,
            writes: false,
            issued_micros: 1,
            expires_micros: 2,
            origins: Vec::new(),
        };

        let token = grant.sign(7);
        let wider = Grant {
            tenant: None,
            ..grant.clone()
        }
        .sign(8);
        let (claims, signature) = (wider.split_once('.').unwrap().0, token.split_once('.').unwrap().1);

        assert_eq!(Grant::claimed(&token), Some(grant));
        assert!(is_signed(&token, 7) && !is_signed(&token, 8));
        assert!(!is_signed(&format!("{claims}.{signature}"), 7) && !is_signed(&format!("{claims}."), 7));
    }

    #[test]
    fn an_origin_is_a_scheme_a_host_and_a_port() {
        assert_eq!(
            origin("https://App.example.com:443/").unwrap(),
            "https://app.example.com"
        );
        for wrong in [
            "*",
            "https://*.example.com",
            "https://a;b",
            "https://a/path",
            "https://u@a",
            "ftp://a",
        ] {
            assert_eq!(origin(wrong), None, "{wrong}");
        }
    }
}
