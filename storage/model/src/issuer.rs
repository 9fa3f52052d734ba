//! The cluster's OpenID Connect issuer: its public URL, its signing keys, and when each key signs and is published.

use bytes::Bytes;

use crate::time::{Span, Timestamp};

/// The maximum length of the issuer's URL, which is the limit of AWS IAM.
pub const URL_BYTES_MAX: usize = 255;
/// The maximum number of published keys. A rotation normally needs two.
pub const KEYS_MAX: usize = 5;
/// How long a token is valid. A node exchanges a token immediately, so this only has to cover a cloud's clock offset.
pub const TOKEN_LIFETIME: Span = Span::from_secs(600);
/// How long a key stays published after it has stopped signing: a token's lifetime, plus five minutes for clouds that
/// tolerate clock offsets.
pub const RETIRED_FOR: Span = Span::from_secs(900);
/// How long a new key is published before it signs, by default. Clouds cache keys for up to a day.
pub const OVERLAP_DEFAULT: Span = Span::DAY;
/// The longest overlap, which is the same as for a destination's credential.
pub const OVERLAP_MAX: Span = Span::from_secs(7 * 86_400);

/// The issuer. The default value is an issuer that is off.
///
/// Invariant: the issuer has keys if and only if it has a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Issuer {
    /// The public URL, without a trailing slash. It is empty while the issuer is off.
    pub url: String,
    /// The keys, sorted by the time from which they sign. Each key signs until the next one starts.
    pub keys: Vec<SigningKey>,
    /// The number of changes that callers have made.
    pub version: u64,
}

/// An RSA key of the issuer. Its public exponent is 65537.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SigningKey {
    /// The key's id, which tokens name in their `kid` header.
    pub id: String,
    /// The public modulus, in big-endian order.
    pub modulus: Bytes,
    /// The private key, encrypted with the cluster's key ring.
    pub sealed: Bytes,
    /// When the key starts to sign, in cluster time.
    pub signs_from: Timestamp,
}

impl Issuer {
    /// Whether the issuer has a URL.
    pub fn is_enabled(&self) -> bool {
        !self.url.is_empty()
    }

    /// Returns the key that signs at `now`, or `None` if the issuer is off.
    pub fn signing_key(&self, now: Timestamp) -> Option<&SigningKey> {
        let started = self.keys.iter().rfind(|key| key.signs_from <= now);
        started.or(self.keys.first())
    }

    /// Returns the keys that are published at `now`. Each comes with the time at which it is withdrawn, unless it is
    /// the newest key.
    pub fn published_keys(&self, now: Timestamp) -> impl Iterator<Item = (&SigningKey, Option<Timestamp>)> {
        let successors = self.keys.iter().skip(1);
        let ends = successors.map(|next| Some(next.signs_from.plus(RETIRED_FOR)));
        let keys = self.keys.iter().zip(ends.chain([None]));
        keys.filter(move |(_, until)| until.is_none_or(|until| now < until))
    }

    /// Deletes the keys that are no longer published at `now`.
    pub fn drop_unpublished_keys(&mut self, now: Timestamp) {
        let kept: Vec<SigningKey> = self.published_keys(now).map(|(key, _)| key.clone()).collect();
        self.keys = kept;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_published_before_and_after_signing() {
        let key = |id: &str, signs_from| SigningKey {
            id: id.to_owned(),
            signs_from,
            ..SigningKey::default()
        };
        let switch = Timestamp(Span::DAY.0);
        let issuer = Issuer {
            url: "https://events.example.com".to_owned(),
            keys: vec![key("old", Timestamp(5)), key("new", switch)],
            version: 2,
        };

        let at = |now| {
            let published: Vec<&str> = issuer
                .published_keys(now)
                .map(|(key, _)| key.id.as_str())
                .collect();
            (issuer.signing_key(now).unwrap().id.as_str(), published)
        };

        assert_eq!(at(Timestamp::ZERO), ("old", vec!["old", "new"]));
        assert_eq!(at(switch.minus(Span(1))), ("old", vec!["old", "new"]));
        assert_eq!(at(switch), ("new", vec!["old", "new"]));
        assert_eq!(at(switch.plus(TOKEN_LIFETIME)), ("new", vec!["old", "new"]));
        assert_eq!(at(switch.plus(RETIRED_FOR)), ("new", vec!["new"]));
    }
}
