//! Implements Standard Webhooks signatures (version 1, symmetric): HMAC-SHA256 over `id.timestamp.body`, with a shared
//! secret written as `whsec_` followed by base64. A secret that receivers already have from another sender can be
//! imported in its existing format.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use rand::Rng;
use sha2::Sha256;

use crate::settings::form::Text;

/// The prefix of a secret in base64.
const PREFIX: &str = "whsec_";
/// The prefix of a secret whose characters are used directly as the key. A base64 secret cannot start with this prefix,
/// because base64 has no colon.
const PLAIN: &str = "plain:";
/// The allowed size of a secret. The specification says 24 to 64 bytes, and Svix accepts up to 100 base64 characters.
const BYTES: std::ops::RangeInclusive<usize> = 24..=75;
/// The maximum size of a `plain:` secret.
const PLAIN_BYTES_MAX: usize = 256;
/// The size of a generated secret, which equals the size of the hash.
const MADE_BYTES: usize = 32;

/// A signing secret. Its `Debug` output hides the value.
#[derive(Clone)]
pub struct Secret(Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl Secret {
    /// The format of a field that contains a signing secret.
    pub(crate) const FORM: Text = Text {
        words: "24 to 75 bytes in standard base64, optionally prefixed with `whsec_`; or `plain:` followed by a string \
             of up to 256 bytes",
        check: |text| Self::parse(text).map(drop),
    };

    /// Parses `whsec_…`, the same without the prefix, or `plain:…`. The error never contains the input.
    pub fn parse(text: &str) -> Result<Self, String> {
        if let Some(plain) = text.strip_prefix(PLAIN) {
            let fits = (1..=PLAIN_BYTES_MAX).contains(&plain.len()) && !plain.contains(char::is_control);
            let why = || {
                format!("{PLAIN} must be followed by 1 to {PLAIN_BYTES_MAX} bytes without control characters")
            };
            return fits.then(|| Self(plain.into())).ok_or_else(why);
        }
        let must_be = |but: &str| {
            format!(
                "must be {} to {} bytes in standard base64{but}, optionally prefixed with {PREFIX}; to use a plain \
                 string as the secret, prefix it with {PLAIN}",
                BYTES.start(),
                BYTES.end()
            )
        };
        let encoded = text.strip_prefix(PREFIX).unwrap_or(text);
        let bytes = STANDARD.decode(encoded).map_err(|_| must_be(""))?;
        if !BYTES.contains(&bytes.len()) {
            return Err(must_be(&format!(" (got {} bytes)", bytes.len())));
        }
        Ok(Self(bytes))
    }

    /// Generates a secret with a secure random number generator that the operating system seeds.
    pub fn generate() -> Self {
        let mut bytes = vec![0; MADE_BYTES];
        rand::rng().fill_bytes(&mut bytes);
        Self(bytes)
    }

    /// Returns the secret in the `whsec_…` format, which the receiver needs.
    pub fn to_text(&self) -> String {
        format!("{PREFIX}{}", STANDARD.encode(&self.0))
    }

    /// Returns a message's signature for the `webhook-signature` header. `timestamp` is in Unix seconds.
    pub fn sign(&self, id: &str, timestamp: u64, body: &[u8]) -> String {
        let head = format!("{id}.{timestamp}.");
        format!("v1,{}", STANDARD.encode(self.mac(&[head.as_bytes(), body])))
    }

    /// Returns the HMAC-SHA256 of the concatenated parts.
    pub(crate) fn mac(&self, parts: &[&[u8]]) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes keys of any length");
        for part in parts {
            mac.update(part);
        }
        mac.finalize().into_bytes().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_the_specification_is_signed_alike() {
        let secret = Secret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();

        let signature = secret.sign(
            "msg_p5jXN8AQM9LWM0D4loKWxJek",
            1_614_265_330,
            br#"{"test": 2432232314}"#,
        );

        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn a_made_secret_is_read_back_and_never_the_same() {
        let made = Secret::generate();

        let read = Secret::parse(&made.to_text()).unwrap();

        assert_eq!(read.0, made.0);
        assert_ne!(Secret::generate().0, made.0);
    }

    #[test]
    fn a_secret_of_another_form_is_refused_without_repeating_it() {
        let bytes = |n: usize| format!("{PREFIX}{}", STANDARD.encode(vec![7; n]));
        for wrong in [
            "",
            "MfKQ9r8GKYqr",
            "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaS*",
            "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaS*",
            "whsec_plain:MfKQ",
            "plain:",
            "plain:MfKQ\n",
            &bytes(23),
            &bytes(76),
        ] {
            let why = Secret::parse(wrong).unwrap_err();
            assert!(!why.contains("MfKQ") && !why.contains("BwcH"), "{why}");
            assert!(why.contains("plain:"), "{why}");
        }
        assert!(Secret::parse(&bytes(24)).is_ok());
        assert!(Secret::parse(&bytes(75)).is_ok());
    }

    #[test]
    fn a_secret_of_another_sender_is_the_key_that_it_is_there() {
        let key = |text: &str| Secret::parse(text).unwrap().0;

        let with_prefix = key("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");

        assert_eq!(key("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"), with_prefix);
        assert_eq!(
            key("plain:MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
            b"MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
        );
        assert_eq!(key("plain:whsec_x"), b"whsec_x");
    }

    #[test]
    fn a_secret_does_not_show_itself() {
        assert_eq!(format!("{:?}", Secret::generate()), "Secret(…)");
    }
}
