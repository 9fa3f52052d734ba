//! Encrypts the state of an unfinished single sign-on, which the browser keeps so that any node can finish it.

use bytes::Bytes;

use super::{Keyring, is_sealed};

const SIGN_ON_CONTEXT: &[u8] = b"pushrail sign-on 1";

impl Keyring {
    /// Encrypts the state. Returns `None` if this node has no usable key.
    pub(crate) fn seal_sign_on_state(&self, plain: &[u8]) -> Option<Bytes> {
        self.seal_with_context(SIGN_ON_CONTEXT, plain)
            .ok()
            .filter(|_| self.can_seal())
    }

    /// Decrypts the state. Invariant: unlike a stored credential, unencrypted input is rejected.
    pub(crate) fn open_sign_on_state(&self, sealed: &Bytes) -> Option<Bytes> {
        self.unseal_with_context(SIGN_ON_CONTEXT, sealed)
            .ok()
            .filter(|_| is_sealed(sealed))
    }
}
