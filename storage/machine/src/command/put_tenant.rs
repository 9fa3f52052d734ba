//! `PutTenant` creates a tenant.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{TenantId, TenantNo};
use pushrail_model::quota::Quota;
use pushrail_model::response::Response;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::{Profile, Tenant};

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{NextTenantKey, TenantNameKey};
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::{self, NextTenant};
use crate::tables::names::{self, TenantNameRow};
use crate::tables::requests::RequestResult;

/// Creates a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutTenant {
    /// The tenant's id.
    pub id: TenantId,
    /// A human-readable description.
    pub description: String,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// How long the tenant's data is kept. The node that received the API call has already validated these settings.
    pub retention: Retention,
    /// The tenant's publishing limits.
    pub quota: Quota,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
    /// The public keys that new payloads are encrypted for. If empty, payloads are not encrypted.
    pub recipients: Vec<String>,
    /// The display name and the labels.
    pub profile: Profile,
}

message!(
    PutTenant = PutTenant {
        id,
        description,
        request_id,
        retention,
        quota,
        actor,
        recipients,
        profile
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &PutTenant,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.id,
        object: RequestTarget::Tenant,
        operation: RequestOperation::Create,
        id: &command.request_id,
    };
    let content_hash = requests::content_hash(&PutTenant {
        request_id: String::new(),
        actor: None,
        ..command.clone()
    });
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    match names::find_tenant(context.txn, &command.id)? {
        Some(existing) if existing.deleting => return Ok(reject::tenant_being_removed(&command.id)),
        Some(_) => return Ok(reject::already_exists("tenant", &command.id)),
        None => {}
    }

    let partition = Partition::for_tenant(&command.id);
    let next = cluster::next_tenant_initial_values(context.txn, partition)?;
    let number = next.number;
    let version = next.spent_version + 1;
    tables::put(
        context.txn,
        &NextTenantKey { partition },
        &NextTenant {
            number: TenantNo(number.0 + 1),
            ..next
        },
    );
    let name = TenantNameKey {
        id: command.id.clone(),
    };
    tables::put(context.txn, &name, &TenantNameRow { partition, number });
    let tenant = Tenant {
        id: command.id.clone(),
        number,
        description: command.description.clone(),
        routing_revision: context.index,
        version,
        created: context.now,
        destinations: 0,
        routes: 0,
        next_destination: 1,
        next_route: 1,
        retention: command.retention,
        quota: command.quota,
        recipients: command.recipients.clone(),
        spent_version: next.spent_version,
        removed: None,
        profile: command.profile.clone(),
        deleting: false,
        subject: String::new(),
    };
    context.put_tenant(partition, &tenant);
    let details = ChangeDetails {
        version,
        after: changes::tenant_snapshot(&tenant),
        ..ChangeDetails::new(&tenant.id, "", Action::TenantCreated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: number,
        object: 0,
        version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}
