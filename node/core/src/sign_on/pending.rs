//! The state of a sign-in between its start and the provider's callback. The browser keeps it in an encrypted cookie.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pushrail_console::SIGN_ON_SECONDS_MAX;

use crate::keyring::Keyring;

/// An unfinished sign-in.
pub(super) struct PendingSignIn {
    /// Ties the callback to the browser that started the sign-in.
    pub(super) state: String,
    /// Ties the ID token to this sign-in.
    pub(super) nonce: String,
    /// The PKCE code verifier, which ties the authorization code to this sign-in.
    pub(super) verifier: String,
    /// The console page to open afterwards.
    pub(super) next: String,
    expires_seconds: i64,
}

impl PendingSignIn {
    pub(super) fn new(next: &str, now_seconds: i64) -> Self {
        let random = || URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        Self {
            state: random(),
            nonce: random(),
            verifier: random(),
            next: next.to_owned(),
            expires_seconds: now_seconds + SIGN_ON_SECONDS_MAX,
        }
    }

    /// Returns the value of the cookie, or `None` if this node cannot encrypt.
    pub(super) fn to_cookie(&self, keyring: &Keyring) -> Option<String> {
        let plain = format!(
            "{} {} {} {} {}",
            self.expires_seconds, self.state, self.nonce, self.verifier, self.next
        );
        Some(URL_SAFE_NO_PAD.encode(keyring.seal_sign_on_state(plain.as_bytes())?))
    }

    /// Reads a cookie. Returns `None` if it has expired, or if no node of this cluster created it.
    pub(super) fn from_cookie(cookie: &str, keyring: &Keyring, now_seconds: i64) -> Option<Self> {
        let plain = keyring.open_sign_on_state(&URL_SAFE_NO_PAD.decode(cookie).ok()?.into())?;
        let mut fields = std::str::from_utf8(&plain).ok()?.splitn(5, ' ');
        let pending = Self {
            expires_seconds: fields.next()?.parse().ok()?,
            state: fields.next()?.to_owned(),
            nonce: fields.next()?.to_owned(),
            verifier: fields.next()?.to_owned(),
            next: fields.next()?.to_owned(),
        };
        (now_seconds < pending.expires_seconds).then_some(pending)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use base64::engine::general_purpose::STANDARD;

    use super::*;
    use crate::config::{CredentialsConfig, SecretString};

    /// Returns a key ring with one key for each byte.
    pub(in crate::sign_on) fn keyring(keys: &[u8]) -> Keyring {
        let entry = |byte: &u8| format!("k{byte}:{}", STANDARD.encode([*byte; 32]));
        let config = CredentialsConfig {
            keys_file: None,
            keys: SecretString::new(keys.iter().map(entry).collect::<Vec<_>>().join(",")),
        };
        Keyring::load(&config).unwrap()
    }

    #[test]
    fn cookie_is_valid_on_any_node_until_expiry() {
        let pending = PendingSignIn::new("/console/tenants", 1000);

        let cookie = pending.to_cookie(&keyring(&[1])).unwrap();

        let opened =
            PendingSignIn::from_cookie(&cookie, &keyring(&[2, 1]), 999 + SIGN_ON_SECONDS_MAX).unwrap();
        assert_eq!((opened.verifier, opened.next), (pending.verifier, pending.next));
        assert!(PendingSignIn::from_cookie(&cookie, &keyring(&[1]), 1000 + SIGN_ON_SECONDS_MAX).is_none());
        assert!(PendingSignIn::from_cookie(&cookie, &keyring(&[2]), 1000).is_none());
    }

    #[test]
    fn never_issues_or_accepts_plaintext_cookie() {
        let plain = URL_SAFE_NO_PAD.encode("2000 state nonce verifier /console");

        assert!(PendingSignIn::from_cookie(&plain, &keyring(&[1]), 1000).is_none());
        assert!(
            PendingSignIn::new("/console", 1000)
                .to_cookie(&keyring(&[]))
                .is_none()
        );
    }
}
