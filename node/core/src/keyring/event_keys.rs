//! Encrypts and decrypts the keys of private events. Each encrypted key is bound to its tenant.

use bytes::Bytes;
use pushrail_api::private::EventKey;
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;

use super::{Keyring, SealError};

impl Keyring {
    /// Encrypts a private event's key.
    /// Invariant: unlike a credential, an event's key is never stored unencrypted.
    pub(crate) fn seal_event_key(
        &self,
        tenant: (Partition, TenantNo),
        key: EventKey,
    ) -> Result<Bytes, SealError> {
        if !self.can_seal() {
            return Err(SealError::NoKey);
        }
        self.seal_with_context(event_key_encryption_context(tenant).as_bytes(), &key.0)
    }

    /// Decrypts a private event's key.
    pub(crate) fn open_event_key(
        &self,
        tenant: (Partition, TenantNo),
        sealed: &Bytes,
    ) -> Result<EventKey, SealError> {
        let plain = self.unseal_with_context(event_key_encryption_context(tenant).as_bytes(), sealed)?;
        plain
            .as_ref()
            .try_into()
            .map(EventKey)
            .map_err(|_| SealError::AuthenticationFailed { key: String::new() })
    }

    /// Whether the keyring has older keys in addition to the one that it encrypts with.
    pub(crate) fn is_rotating(&self) -> bool {
        self.keys.len() > 1
    }
}

fn event_key_encryption_context((partition, tenant): (Partition, TenantNo)) -> String {
    format!("pushrail event key 1\0{}\0{}", partition.number(), tenant.0)
}
