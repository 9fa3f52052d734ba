//! Signs and verifies grants. A grant states what the holder of a portal link or console session may do. The functions
//! are pure.
//!
//! Invariant: the signature depends on the stored hash of the API key that created the grant. Every node has that hash,
//! so every node can verify the grant. The grant stops being valid when the key does.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use url::Url;

use crate::sign_on::roles::SsoUser;

/// The maximum length of an origin. All origins of a link must fit in one cookie.
const ORIGIN_BYTES_MAX: usize = 200;

/// What a link or a session allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AccessGrant {
    pub(crate) purpose: GrantPurpose,
    pub(super) signer: GrantSigner,
    /// The tenant, or `None` for all tenants.
    pub(crate) tenant: Option<String>,
    /// When the link's tenant was created. This distinguishes the tenant from an earlier or later tenant with the same
    /// name. Grants that older versions of Pushrail created lack this field.
    #[serde(default)]
    pub(super) tenant_created_micros: Option<u64>,
    pub(crate) writes: bool,
    pub(super) issued_micros: u64,
    pub(crate) expires_micros: u64,
    /// The origins whose pages may embed the console.
    pub(crate) origins: Vec<String>,
    /// The options of a portal link. Grants from earlier versions lack this field.
    #[serde(default)]
    pub(crate) options: LinkOptions,
}

/// The options of a portal link. They affect only how the portal is shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LinkOptions {
    /// The number of a `pushrail.v1.Theme`.
    pub(crate) theme: i32,
    /// The page that the link opens. A session's token omits it, to keep the cookie small.
    pub(crate) start_page: String,
    pub(crate) hide_navigation: bool,
    pub(crate) return_url: String,
    /// Whether the link was created with an API key for all tenants, rather than with a tenant's own key.
    pub(crate) is_from_product: bool,
}

/// What a grant is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GrantPurpose {
    /// A portal link, which can only be exchanged for a portal session.
    Link,
    /// A session that was started with a portal link.
    Portal,
    /// A session that was started with an API key or through single sign-on.
    Console,
}

/// The key that signs a grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum GrantSigner {
    /// The grant is not tied to an API key, because the node did not require API keys when it created the grant.
    // Released portal links and sessions contain this name.
    #[serde(rename = "Nobody")]
    Anonymous,
    Bootstrap,
    Key(String),
    /// The grant belongs to a person who used single sign-on. A hash of the provider takes the place of a key's hash.
    Person(SsoUser),
}

impl AccessGrant {
    /// Encodes the grant as a signed token.
    pub(super) fn sign(&self, key_hash: u128) -> String {
        let claims = serde_json::to_vec(self).expect("strings and numbers should always serialize to JSON");
        let claims = URL_SAFE_NO_PAD.encode(claims);
        let signature = URL_SAFE_NO_PAD.encode(compute_mac(key_hash, &claims).finalize().into_bytes());
        format!("{claims}.{signature}")
    }

    /// Decodes a token without verifying its signature. The caller uses the result to find the key that must have
    /// signed it.
    pub(super) fn decode_unverified(token: &str) -> Option<Self> {
        let (claims, _) = token.split_once('.')?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
    }
}

/// Whether this key signed the token.
pub(super) fn is_signed_by(token: &str, key_hash: u128) -> bool {
    let (claims, signature) = token.split_once('.').unwrap_or_default();
    let signature = URL_SAFE_NO_PAD.decode(signature).unwrap_or_default();
    compute_mac(key_hash, claims).verify_slice(&signature).is_ok()
}

fn compute_mac(key_hash: u128, claims: &str) -> Hmac<Sha256> {
    let mac = Hmac::<Sha256>::new_from_slice(&key_hash.to_be_bytes())
        .expect("HMAC should accept a key of any length");
    mac.chain_update("pushrail console 1\n").chain_update(claims)
}

/// Parses an origin. Returns `None` unless the origin is safe to write into a content security policy.
pub(crate) fn parse_origin(text: &str) -> Option<String> {
    // Reject long input first, because parsing an internationalized domain name takes many times its size in memory.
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
    fn signature_is_bound_to_key_and_grant() {
        let grant = AccessGrant {
            purpose: GrantPurpose::Link,
            signer: GrantSigner::Key("backend".to_owned()),
            tenant: Some("acme".to_owned()),
            tenant_created_micros: None,
            writes: false,
            issued_micros: 1,
            expires_micros: 2,
            origins: Vec::new(),
            options: LinkOptions::default(),
        };

        let token = grant.sign(7);
        let wider = AccessGrant {
            tenant: None,
            ..grant.clone()
        }
        .sign(8);
        let claims = wider.split_once('.').unwrap().0;
        let signature = token.split_once('.').unwrap().1;

        assert_eq!(AccessGrant::decode_unverified(&token), Some(grant));
        assert!(is_signed_by(&token, 7) && !is_signed_by(&token, 8));
        assert!(
            !is_signed_by(&format!("{claims}.{signature}"), 7) && !is_signed_by(&format!("{claims}."), 7)
        );
    }

    #[test]
    fn origin_allows_only_scheme_host_port() {
        assert_eq!(
            parse_origin("https://App.example.com:443/").unwrap(),
            "https://app.example.com"
        );
        for invalid in [
            "*",
            "https://*.example.com",
            "https://a;b",
            "https://a/path",
            "https://u@a",
            "ftp://a",
        ] {
            assert_eq!(parse_origin(invalid), None, "{invalid}");
        }
    }
}
