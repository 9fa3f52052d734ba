//! `RotateIssuerKey` adds a signing key, which is published immediately and signs after an overlap. It replaces a key
//! from an earlier rotation that has not started to sign.

use pushrail_model::change::{Action, Actor};
use pushrail_model::ids::TenantId;
use pushrail_model::issuer::{KEYS_MAX, SigningKey};
use pushrail_model::response::Response;
use pushrail_model::time::Span;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::{query, reject, tables};

/// Gives the issuer a new signing key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotateIssuerKey {
    /// The new key. Its `signs_from` is ignored.
    pub key: SigningKey,
    /// How long the new key is published before it signs.
    pub overlap: Span,
    /// Whether all other keys are deleted. The new key then signs immediately.
    pub revoke: bool,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RotateIssuerKey = RotateIssuerKey {
        key,
        overlap,
        revoke,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RotateIssuerKey,
) -> Result<Response, StoreError> {
    let cluster = TenantId::cluster_scope();
    let request = RequestIdentity {
        tenant: &cluster,
        object: RequestTarget::Issuer,
        operation: RequestOperation::Rotate,
        id: &command.request_id,
    };
    // The key is not hashed, because each retry of a request generates another one.
    let content_hash = requests::content_hash(&RotateIssuerKey {
        overlap: command.overlap,
        revoke: command.revoke,
        ..RotateIssuerKey::default()
    });
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let before = query::issuer(context.txn)?;
    // The issuer was turned off after the node had read it.
    if !before.is_enabled() {
        return Ok(reject::version_conflict(before.version));
    }
    let now = context.now;
    let mut after = before.clone();
    after.keys.retain(|key| !command.revoke && key.signs_from <= now);
    after.drop_unpublished_keys(now);
    if after.keys.len() >= KEYS_MAX {
        return Ok(reject::limit_reached("published signing keys", KEYS_MAX as u64));
    }
    after.keys.push(SigningKey {
        signs_from: if command.revoke {
            now
        } else {
            now.plus(command.overlap)
        },
        ..command.key.clone()
    });

    let by = (command.actor.as_ref(), command.request_id.as_str());
    let result =
        tables::issuer::store_and_record_change(context, Action::IssuerKeyRotated, by, &before, after);
    Ok(requests::store_result(context, &request, content_hash, result))
}
