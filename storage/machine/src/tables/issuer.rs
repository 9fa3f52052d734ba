//! The issuer's row, which does not exist until a URL is first set.

use pushrail_model::change::{Action, Actor, ChangeDetails, ObjectState};
use pushrail_model::ids::{TenantId, TenantNo};
use pushrail_model::issuer::{Issuer, SigningKey};
use pushrail_model::time::Timestamp;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::IssuerKey;
use crate::tables::requests::RequestResult;
use crate::tables::{self, RowKey};

message!(
    SigningKey = SigningKey {
        id,
        modulus,
        sealed,
        signs_from
    }
);
message!(Issuer = Issuer { url, keys, version });

impl RowKey for IssuerKey {
    type Value = Issuer;
}

/// Stores the next version of the issuer, and records the change in the change log. Returns the request's result.
pub(crate) fn store_and_record_change(
    context: &mut ApplyContext<'_, '_>,
    action: Action,
    (actor, request_id): (Option<&Actor>, &str),
    before: &Issuer,
    mut after: Issuer,
) -> RequestResult {
    after.version = before.version + 1;
    tables::put(context.txn, &IssuerKey {}, &after);
    let details = ChangeDetails {
        version: after.version,
        before: Some(change_log_snapshot(before, context.now)),
        after: Some(change_log_snapshot(&after, context.now)),
        ..ChangeDetails::new(&TenantId::cluster_scope(), "", action)
    };
    changes::record_change(context, actor, request_id, details);
    RequestResult {
        tenant: TenantNo(0),
        object: 0,
        version: after.version,
    }
}

fn change_log_snapshot(issuer: &Issuer, now: Timestamp) -> ObjectState {
    ObjectState::Issuer {
        url: issuer.url.clone(),
        keys: issuer
            .published_keys(now)
            .map(|(key, _)| key.id.clone())
            .collect(),
    }
}
