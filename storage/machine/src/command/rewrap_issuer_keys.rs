//! `RewrapIssuerKeys` stores signing keys that the leader has re-encrypted, and deletes the keys that are no longer
//! published. A key that was deleted in the meantime is not restored, and the issuer's version does not change.

use pushrail_model::issuer::SigningKey;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::IssuerKey;
use crate::store::StoreError;
use crate::tables;

/// Stores the issuer's re-encrypted keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrapIssuerKeys {
    /// The re-encrypted keys. Only their `id` and `sealed` are used.
    pub keys: Vec<SigningKey>,
}

message!(RewrapIssuerKeys = RewrapIssuerKeys { keys });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RewrapIssuerKeys,
) -> Result<Response, StoreError> {
    if let Some(mut issuer) = tables::get(context.txn, &IssuerKey {})? {
        issuer.drop_unpublished_keys(context.now);
        for key in &mut issuer.keys {
            if let Some(rewrapped) = command.keys.iter().find(|rewrapped| rewrapped.id == key.id) {
                key.sealed = rewrapped.sealed.clone();
            }
        }
        tables::put(context.txn, &IssuerKey {}, &issuer);
    }
    Ok(Response::Done)
}
