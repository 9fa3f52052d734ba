//! Handles private payloads in the API. It validates recipients, encrypts new events, and accepts the key that a caller
//! supplies for a replay.

use pushrail_api::private::{self, EventKey};
use pushrail_machine::query::event;
use pushrail_machine::store::StoreReader;
use pushrail_model::ids::{EventId, TenantId, TenantNo};
use pushrail_model::payload::{Payload, WorkingKey};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::keyring::Keyring;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;

impl ApiOperations {
    /// Validates a tenant's recipients, which are the public keys to which its private payloads are encrypted.
    pub(super) fn validate_recipient_keys(&self, input: &[String]) -> Result<Vec<String>, ApiError> {
        let recipients =
            private::recipients(input).map_err(|reason| ApiError::invalid("recipients", reason))?;
        if !recipients.is_empty() && !self.inner.keyring.can_seal() {
            let reason = "private payloads require the cluster to have an encryption key: set credentials.keys_file on every \
                 node";
            return Err(ApiError::invalid("recipients", reason));
        }
        Ok(recipients)
    }

    /// Checks that a key supplied by the caller decrypts the event `id`, and encrypts that key with the cluster's
    /// keyring. Returns `None` if the caller supplied no key.
    pub(crate) async fn verify_and_seal_event_key(
        &self,
        tenant: &TenantId,
        id: EventId,
        key: &[u8],
    ) -> Result<Option<WorkingKey>, ApiError> {
        if key.is_empty() {
            return Ok(None);
        }
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            Ok(event::event(view, tenant.number, id)?.map(|event| (event, tenant.clone())))
        };
        let wrong_key = || {
            let reason = format!("this key does not decrypt the payload of {id}");
            ApiError::invalid("event_key", reason)
        };
        let (event, tenant) = self.find_in_tenant(tenant, query).await?.ok_or_else(wrong_key)?;
        let opens = |key: &EventKey| private::open(&event.new.payload.bytes, key).is_some();
        let key = key.try_into().ok().map(EventKey).filter(opens);
        let key = key.ok_or_else(wrong_key)?;
        seal_working_key(
            &self.inner.keyring,
            (id.partition, tenant.number),
            &tenant.recipients,
            key,
        )
        .map(Some)
    }
}

/// Encrypts the payload of a new event.
pub(super) fn seal_payload(
    keyring: &Keyring,
    tenant: (Partition, TenantNo),
    recipients: &[String],
    plain: &[u8],
) -> Result<(Payload, WorkingKey), ApiError> {
    let (payload, key) = private::seal_payload(recipients, plain).ok_or_else(|| ApiError::Unreadable {
        reason:
            "this version of Pushrail does not support the tenant's recipient keys, so it cannot encrypt the \
             private payload"
                .to_owned(),
    })?;
    Ok((payload, seal_working_key(keyring, tenant, recipients, key)?))
}

fn seal_working_key(
    keyring: &Keyring,
    tenant: (Partition, TenantNo),
    recipients: &[String],
    key: EventKey,
) -> Result<WorkingKey, ApiError> {
    let sealed = keyring.seal_event_key(tenant, key);
    Ok(WorkingKey {
        sealed: sealed.map_err(|locked| ApiError::Locked {
            reason: locked.to_string(),
        })?,
        recipients: recipients.to_vec(),
    })
}
