//! `SetIssuer` sets or changes the issuer's URL, or turns the issuer off and deletes its keys.

use pushrail_model::change::{Action, Actor};
use pushrail_model::ids::TenantId;
use pushrail_model::issuer::SigningKey;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::{query, reject, tables};

/// Sets the issuer's URL, or turns the issuer off.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetIssuer {
    /// The public URL, which the node has validated. An empty URL turns the issuer off.
    pub url: String,
    /// The first key. It is needed to turn the issuer on, and is otherwise ignored. Its `signs_from` is ignored.
    pub key: Option<SigningKey>,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    SetIssuer = SetIssuer {
        url,
        key,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &SetIssuer,
) -> Result<Response, StoreError> {
    let cluster = TenantId::cluster_scope();
    let request = RequestIdentity {
        tenant: &cluster,
        object: RequestTarget::Issuer,
        operation: RequestOperation::Update,
        id: &command.request_id,
    };
    // The key is not hashed, because each retry of a request generates another one.
    let content_hash = requests::content_hash(&SetIssuer {
        url: command.url.clone(),
        ..SetIssuer::default()
    });
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let before = query::issuer(context.txn)?;
    let mut after = before.clone();
    after.url.clone_from(&command.url);
    if !after.is_enabled() {
        after.keys.clear();
    } else if !before.is_enabled() {
        // The command lacks a key if the issuer was turned off after the node had read it.
        let Some(key) = &command.key else {
            return Ok(reject::version_conflict(before.version));
        };
        after.keys = vec![SigningKey {
            signs_from: context.now,
            ..key.clone()
        }];
    }

    let by = (command.actor.as_ref(), command.request_id.as_str());
    let result = tables::issuer::store_and_record_change(context, Action::IssuerUpdated, by, &before, after);
    Ok(requests::store_result(context, &request, content_hash, result))
}
