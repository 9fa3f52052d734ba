//! Reads what the cluster has and what it once had. The change log shows which objects were deleted, so the import
//! needs no state of its own to avoid creating them again.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_api::Client;
use pushrail_api::v1::{
    Change, ChangeFact, ListChangesRequest, ListDestinationsRequest, ListEventTypesRequest,
    ListRoutesRequest, Route, Tenant,
};

use crate::change_args::linearizable_consistency;
use crate::error::CliError;
use crate::session::ErrorContext as _;

/// The largest page that the API returns.
const PAGE_SIZE: u32 = 1000;

/// What the import does with objects that were deleted in Pushrail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeletedObjectPolicy {
    Skip,
    Recreate,
}

/// The destinations and routes of one tenant.
#[derive(Debug, Default)]
pub(super) struct TenantInventory {
    /// The labels of each destination, by its ID.
    pub(super) destinations: BTreeMap<String, BTreeMap<String, String>>,
    pub(super) routes: Vec<Route>,
    /// The IDs of all destinations that the tenant has ever had. Empty with [`DeletedObjectPolicy::Recreate`].
    pub(super) known_destinations: BTreeSet<String>,
    /// The IDs of the current routes and, with [`DeletedObjectPolicy::Skip`], of the deleted routes.
    pub(super) known_routes: BTreeSet<String>,
}

/// Reads a tenant's destinations and routes.
pub(super) async fn read_inventory(
    client: &Client,
    tenant: &Tenant,
    deleted: DeletedObjectPolicy,
) -> Result<TenantInventory, CliError> {
    let action = || format!("read the settings of the tenant {}", tenant.tenant);
    let mut inventory = TenantInventory::default();
    let mut request = ListDestinationsRequest {
        tenant: tenant.tenant.clone(),
        page_size: PAGE_SIZE,
        consistency: linearizable_consistency(),
        ..ListDestinationsRequest::default()
    };
    loop {
        let page = client
            .list_destinations(request.clone())
            .await
            .with_action(action)?;
        let labels = page
            .destinations
            .into_iter()
            .map(|item| (item.destination, item.labels));
        inventory.destinations.extend(labels);
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    let mut request = ListRoutesRequest {
        tenant: tenant.tenant.clone(),
        page_size: PAGE_SIZE,
        consistency: linearizable_consistency(),
        ..ListRoutesRequest::default()
    };
    loop {
        let page = client.list_routes(request.clone()).await.with_action(action)?;
        inventory.routes.extend(page.routes);
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    inventory.known_routes = inventory.routes.iter().map(|item| item.route.clone()).collect();

    // Earlier changes belong to a deleted tenant that had the same ID.
    let own = ListChangesRequest {
        tenant: tenant.tenant.clone(),
        since: tenant.created,
        ..ListChangesRequest::default()
    };
    let facts = [ChangeFact::DestinationCreated, ChangeFact::RouteCreated];
    for change in list_changes(client, own, &facts, deleted).await? {
        if change.fact() == ChangeFact::RouteCreated {
            inventory.known_routes.insert(change.route);
        } else {
            inventory.known_destinations.insert(change.destination);
        }
    }
    Ok(inventory)
}

/// Returns whether the import must skip this tenant because it was deleted.
pub(super) async fn tenant_was_deleted(
    client: &Client,
    tenant: &str,
    deleted: DeletedObjectPolicy,
) -> Result<bool, CliError> {
    let request = ListChangesRequest {
        tenant: tenant.to_owned(),
        ..ListChangesRequest::default()
    };
    let removals = list_changes(client, request, &[ChangeFact::TenantRemoved], deleted).await?;
    Ok(!removals.is_empty())
}

/// Returns the names of the event types in the catalogue.
pub(super) async fn list_event_types(client: &Client) -> Result<BTreeSet<String>, CliError> {
    let action = || "list the event types".to_owned();
    let mut request = ListEventTypesRequest {
        brief: true,
        page_size: PAGE_SIZE,
        consistency: linearizable_consistency(),
        ..ListEventTypesRequest::default()
    };
    let mut names = BTreeSet::new();
    loop {
        let page = client
            .list_event_types(request.clone())
            .await
            .with_action(action)?;
        names.extend(page.event_types.into_iter().map(|item| item.event_type));
        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.page_token = page.next_page_token;
    }
}

/// Returns the event types that the import must skip because they were deleted. This reads the whole change log.
pub(super) async fn deleted_event_types(
    client: &Client,
    deleted: DeletedObjectPolicy,
) -> Result<BTreeSet<String>, CliError> {
    let all = ListChangesRequest::default();
    let removals = list_changes(client, all, &[ChangeFact::EventTypeRemoved], deleted).await?;
    Ok(removals.into_iter().map(|change| change.event_type).collect())
}

/// Returns the changes that have one of these facts. With [`DeletedObjectPolicy::Recreate`], the change log is ignored.
async fn list_changes(
    client: &Client,
    mut request: ListChangesRequest,
    facts: &[ChangeFact],
    deleted: DeletedObjectPolicy,
) -> Result<Vec<Change>, CliError> {
    let mut found = Vec::new();
    if deleted == DeletedObjectPolicy::Recreate {
        return Ok(found);
    }
    let action = || "read the change log".to_owned();
    request.page_size = PAGE_SIZE;
    request.consistency = linearizable_consistency();
    loop {
        let page = client.list_changes(request.clone()).await.with_action(action)?;
        found.extend(
            page.changes
                .into_iter()
                .filter(|item| facts.contains(&item.fact())),
        );
        if page.next_page_token.is_empty() {
            return Ok(found);
        }
        request.page_token = page.next_page_token;
    }
}
