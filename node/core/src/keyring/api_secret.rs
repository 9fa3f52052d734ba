//! The secret of an API key, which a caller sends to authenticate. It consists of `prk_`, the key's id, `_` and 192
//! random bits. Only the key's owner has the secret. The cluster stores a hash of it.

use std::fmt;

use pushrail_model::ids::ApiKeyId;
use sha2::{Digest as _, Sha256};

const PREFIX: &str = "prk_";

/// The secret of an API key. Its `Debug` output is redacted.
pub(crate) struct ApiKeySecret {
    id: ApiKeyId,
    text: String,
}

impl fmt::Debug for ApiKeySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl ApiKeySecret {
    /// Generates a new secret.
    pub(crate) fn generate(id: &ApiKeyId) -> Self {
        let high = rand::random::<u128>();
        let low = rand::random::<u64>();
        Self {
            id: id.clone(),
            text: format!("{PREFIX}{id}_{high:032x}{low:016x}"),
        }
    }

    /// Parses a secret to find its key id, without verifying it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (id, _) = text.strip_prefix(PREFIX)?.rsplit_once('_')?;
        Some(Self {
            id: id.parse().ok()?,
            text: text.to_owned(),
        })
    }

    /// Returns the id of the API key that this secret belongs to.
    pub(crate) fn id(&self) -> &ApiKeyId {
        &self.id
    }

    /// Returns the secret as plain text, so that it can be shown once to the key's owner.
    pub(crate) fn expose(&self) -> &str {
        &self.text
    }

    /// Returns the hash that is stored in place of the secret. A 192-bit random secret cannot be brute-forced, so a
    /// single round of hashing is enough.
    pub(crate) fn hash(&self) -> u128 {
        hash(&self.text)
    }

    /// Whether the secret matches a stored hash.
    pub(crate) fn matches_hash(&self, stored: u128) -> bool {
        self.hash() == stored
    }
}

/// Returns the hash of an API key's secret.
pub(crate) fn hash(text: &str) -> u128 {
    let digest = Sha256::digest(text.as_bytes());
    u128::from_be_bytes(digest.first_chunk().copied().unwrap_or_default())
}

/// Whether two strings are equal and not empty. The running time does not reveal where they differ, which prevents
/// timing attacks.
pub(crate) fn secrets_match(expected: &str, supplied: &str) -> bool {
    !expected.is_empty() && Sha256::digest(expected) == Sha256::digest(supplied)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_has_key_id_and_unique_hash() {
        for id in ["backend", "shop_eu.1", "_"] {
            let id: ApiKeyId = id.parse().unwrap();
            let first = ApiKeySecret::generate(&id);
            let other = ApiKeySecret::generate(&id);

            let read = ApiKeySecret::parse(first.expose()).unwrap();

            assert_eq!(read.id(), &id);
            assert!(read.matches_hash(first.hash()) && !read.matches_hash(other.hash()));
            assert_eq!(format!("{read:?}"), "Secret(…)");
        }
        for invalid in ["", "prk_", "prk_x", "x_y_z", "prk_a b_00"] {
            assert!(ApiKeySecret::parse(invalid).is_none(), "{invalid}");
        }
        assert!(secrets_match("a", "a") && !secrets_match("a", "b") && !secrets_match("", ""));
    }
}
