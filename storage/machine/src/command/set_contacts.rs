//! `SetContacts` replaces a tenant's contact addresses. The change log is permanent, so it does not record them.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::ContactsKey;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::emails::Contacts;
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};
use crate::{changes, reject};

/// Replaces a tenant's contacts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetContacts {
    /// The tenant.
    pub tenant: TenantId,
    /// The validated addresses.
    pub addresses: Vec<String>,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    SetContacts = SetContacts {
        tenant,
        addresses,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &SetContacts,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Tenant,
        operation: RequestOperation::SetContacts,
        id: &command.request_id,
    };
    let contacts = Contacts {
        addresses: command.addresses.clone(),
    };
    let content_hash = requests::content_hash(&contacts);
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    if tenant.deleting {
        return Ok(reject::tenant_being_removed(&tenant.id));
    }

    let key = ContactsKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
    };
    // A product may set the same contacts at every sign-in, which must not fill the change log.
    if tables::get(context.txn, &key)?.unwrap_or_default().addresses != contacts.addresses {
        tables::put(context.txn, &key, &contacts);
        let details = ChangeDetails::new(&tenant.id, "", Action::ContactsUpdated);
        changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    }
    let result = RequestResult {
        tenant: tenant.number,
        object: 0,
        version: tenant.version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}
