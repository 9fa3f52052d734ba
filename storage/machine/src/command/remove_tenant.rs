//! `RemoveTenant` removes a tenant that has no destinations, routes or API keys. A new tenant can reuse the id
//! immediately. The removed tenant's events may still be stored, so its row is kept under its internal number, which is
//! never reused.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{NextTenantKey, QuotaUseKey, TenantNameKey, prefix};
use crate::query::api_keys;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::{StoreError, Table, prefix_end};
use crate::tables::cluster::{self, NextTenant};
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};

/// Removes a tenant that has no destinations, routes or API keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveTenant {
    /// The tenant's id.
    pub id: TenantId,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RemoveTenant = RemoveTenant {
        id,
        version,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RemoveTenant,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.id,
        object: RequestTarget::Tenant,
        operation: RequestOperation::Remove,
        id: &command.request_id,
    };
    if let Some(response) =
        requests::response_if_repeated(context.txn, &request, requests::EMPTY_CONTENT_HASH)?
    {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.id)? else {
        return Ok(reject::not_found("tenant", &command.id));
    };
    if tenant.deleting {
        return Ok(reject::tenant_being_removed(&tenant.id));
    }
    if command.version != 0 && command.version != tenant.version {
        return Ok(reject::version_conflict(tenant.version));
    }
    if (tenant.destinations, tenant.routes) != (0, 0) {
        let contents = format!(
            "{} destinations and {} routes",
            tenant.destinations, tenant.routes
        );
        return Ok(reject::not_empty("tenant", &command.id, contents));
    }
    // API keys refer to the tenant by id, so they would grant access to a later tenant with the same id.
    let keys = api_keys::list_for_tenant(context.txn, &command.id)?.len();
    if keys > 0 {
        return Ok(reject::not_empty(
            "tenant",
            &command.id,
            format!("{keys} API keys"),
        ));
    }

    remove(context, &mut tenant, &command.request_id, command.actor.as_ref())?;
    let result = RequestResult {
        tenant: tenant.number,
        object: 0,
        version: tenant.version,
    };
    Ok(requests::store_result(
        context,
        &request,
        requests::EMPTY_CONTENT_HASH,
        result,
    ))
}

/// Removes a tenant that is empty, and frees its id.
pub(super) fn remove(
    context: &mut ApplyContext<'_, '_>,
    tenant: &mut Tenant,
    request_id: &str,
    actor: Option<&Actor>,
) -> Result<(), StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    let before = changes::tenant_snapshot(tenant);
    tenant.version += 1;
    tenant.removed = Some(context.now);
    tenant.deleting = false;
    context.put_tenant(partition, tenant);
    let name = TenantNameKey {
        id: tenant.id.clone(),
    };
    tables::delete(context.txn, &name);
    tables::delete(
        context.txn,
        &QuotaUseKey {
            partition,
            tenant: tenant.number,
        },
    );
    // Delete the rows that describe the tenant's removed routes and destinations, because they can no longer be
    // queried.
    let tenant_prefix = prefix(&[&partition, &tenant.number]);
    if let Some(end) = prefix_end(&tenant_prefix) {
        for table in [Table::FormerRoutes, Table::FormerDestinations] {
            context
                .txn
                .delete_range(table, tenant_prefix.clone(), end.clone());
        }
    }
    tables::emails::delete_all_for_tenant(context.txn, partition, tenant.number)?;
    tables::previous_settings::delete_all_for_tenant(context.txn, partition, tenant.number)?;
    // Record the highest version that this tenant or its objects have used. A later tenant with the same id starts
    // counting its versions above that one, so that an id never has the same version twice.
    let next = cluster::next_tenant_initial_values(context.txn, partition)?;
    tables::put(
        context.txn,
        &NextTenantKey { partition },
        &NextTenant {
            spent_version: next.spent_version.max(tenant.version).max(tenant.spent_version),
            ..next
        },
    );
    let details = ChangeDetails {
        version: tenant.version,
        before,
        ..ChangeDetails::new(&tenant.id, "", Action::TenantRemoved)
    };
    changes::record_change(context, actor, request_id, details);
    Ok(())
}
