//! Encrypts and decrypts the issuer's signing keys. Each encrypted key is bound to its id.

use bytes::Bytes;
use pushrail_model::issuer::SigningKey;

use super::{Keyring, SealError};

impl Keyring {
    /// Encrypts a signing key.
    /// Invariant: unlike a credential, a signing key is never stored unencrypted.
    pub(crate) fn seal_signing_key(&self, id: &str, private: &[u8]) -> Result<Bytes, SealError> {
        if !self.can_seal() {
            return Err(SealError::NoKey);
        }
        self.seal_with_context(signing_key_encryption_context(id).as_bytes(), private)
    }

    /// Decrypts a signing key.
    pub(crate) fn open_signing_key(&self, key: &SigningKey) -> Result<Bytes, SealError> {
        self.unseal_with_context(signing_key_encryption_context(&key.id).as_bytes(), &key.sealed)
    }
}

fn signing_key_encryption_context(id: &str) -> String {
    format!("pushrail signing key 1\0{id}")
}
