//! Implements Standard Webhooks signatures (version 1, symmetric): HMAC-SHA256 over `id.timestamp.body`, with a shared
//! secret written as `whsec_` followed by base64. A secret that receivers already have from another sender can be
//! imported in its existing format.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use rand::Rng;
use sha2::Sha256;

use crate::settings::value_type::TextFormat;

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
const GENERATED_BYTES: usize = 32;

/// A signing secret. Its `Debug` output hides the value.
#[derive(Clone)]
pub struct SigningSecret(Vec<u8>);

impl fmt::Debug for SigningSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl SigningSecret {
    /// The format of a field that contains a signing secret.
    pub(crate) const FORM: TextFormat = TextFormat {
        description: "24 to 75 bytes in standard base64, optionally prefixed with `whsec_`; or `plain:` followed by a string \
             of up to 256 bytes",
        check: |text| Self::parse(text).map(drop),
    };

    /// Parses `whsec_…`, the same without the prefix, or `plain:…`. The error never contains the input.
    pub fn parse(text: &str) -> Result<Self, String> {
        if let Some(plain) = text.strip_prefix(PLAIN) {
            let is_valid = (1..=PLAIN_BYTES_MAX).contains(&plain.len()) && !plain.contains(char::is_control);
            let reason = || {
                format!("{PLAIN} must be followed by 1 to {PLAIN_BYTES_MAX} bytes without control characters")
            };
            return is_valid.then(|| Self(plain.into())).ok_or_else(reason);
        }
        let must_be = |problem: &str| {
            format!(
                "must be {} to {} bytes in standard base64{problem}, optionally prefixed with {PREFIX}; to use a plain \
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
        let mut bytes = vec![0; GENERATED_BYTES];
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
        format!(
            "v1,{}",
            STANDARD.encode(self.hmac_sha256(&[head.as_bytes(), body]))
        )
    }

    /// Returns the HMAC-SHA256 of the concatenated parts.
    pub(crate) fn hmac_sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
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
    fn signature_matches_spec_example() {
        let secret = SigningSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();

        let signature = secret.sign(
            "msg_p5jXN8AQM9LWM0D4loKWxJek",
            1_614_265_330,
            br#"{"test": 2432232314}"#,
        );

        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn generated_secrets_round_trip_and_differ() {
        let generated = SigningSecret::generate();

        let read = SigningSecret::parse(&generated.to_text()).unwrap();

        assert_eq!(read.0, generated.0);
        assert_ne!(SigningSecret::generate().0, generated.0);
    }

    #[test]
    fn rejects_invalid_secret_without_leaking_it() {
        let bytes = |n: usize| format!("{PREFIX}{}", STANDARD.encode(vec![7; n]));
        for invalid in [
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
            let reason = SigningSecret::parse(invalid).unwrap_err();
            assert!(!reason.contains("MfKQ") && !reason.contains("BwcH"), "{reason}");
            assert!(reason.contains("plain:"), "{reason}");
        }
        assert!(SigningSecret::parse(&bytes(24)).is_ok());
        assert!(SigningSecret::parse(&bytes(75)).is_ok());
    }

    #[test]
    fn accepts_secret_formats_of_other_senders() {
        let key = |text: &str| SigningSecret::parse(text).unwrap().0;

        let with_prefix = key("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");

        assert_eq!(key("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"), with_prefix);
        assert_eq!(
            key("plain:MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
            b"MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
        );
        assert_eq!(key("plain:whsec_x"), b"whsec_x");
    }

    #[test]
    fn debug_output_hides_secret() {
        assert_eq!(format!("{:?}", SigningSecret::generate()), "Secret(…)");
    }
}
