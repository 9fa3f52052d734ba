//! Reads what the cluster has and what it once had. The change log shows which objects were deleted, so the import
//! needs no state of its own to avoid creating them again.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_api::Client;
use pushrail_api::v1::{
    Change, ChangeFact, ListChangesRequest, ListDestinationsRequest, ListEventTypesRequest,
    ListRoutesRequest, Route, Tenant,
};

use crate::change_args::linearizable;
use crate::error::CliError;
use crate::session::Trying as _;

/// The largest page that the API returns.
const PAGE_SIZE: u32 = 1000;

/// What the import does with objects that were deleted in Pushrail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deleted {
    Skip,
    Recreate,
}

/// The destinations and routes of one tenant.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The labels of each destination, by its ID.
    pub(super) destinations: BTreeMap<String, BTreeMap<String, String>>,
    pub(super) routes: Vec<Route>,
    /// The IDs of all destinations that the tenant has ever had. Empty with [`Deleted::Recreate`].
    pub(super) known_destinations: BTreeSet<String>,
    /// The IDs of the current routes and, with [`Deleted::Skip`], of the deleted routes.
    pub(super) known_routes: BTreeSet<String>,
}

/// Reads a tenant's destinations and routes.
pub(super) async fn inventory(
    client: &Client,
    tenant: &Tenant,
    deleted: Deleted,
) -> Result<Inventory, CliError> {
    let tried = || format!("read the settings of the tenant {}", tenant.tenant);
    let mut inventory = Inventory::default();
    let mut request = ListDestinationsRequest {
        tenant: tenant.tenant.clone(),
        page_size: PAGE_SIZE,
        consistency: linearizable(),
        ..ListDestinationsRequest::default()
    };
    loop {
        let page = client.list_destinations(request.clone()).await.trying(tried)?;
        let labels = page
            .destinations
            .into_iter()
            .map(|one| (one.destination, one.labels));
        inventory.destinations.extend(labels);
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    let mut request = ListRoutesRequest {
        tenant: tenant.tenant.clone(),
        page_size: PAGE_SIZE,
        consistency: linearizable(),
        ..ListRoutesRequest::default()
    };
    loop {
        let page = client.list_routes(request.clone()).await.trying(tried)?;
        inventory.routes.extend(page.routes);
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    inventory.known_routes = inventory.routes.iter().map(|one| one.route.clone()).collect();

    // Earlier changes belong to a deleted tenant that had the same ID.
    let own = ListChangesRequest {
        tenant: tenant.tenant.clone(),
        since: tenant.created,
        ..ListChangesRequest::default()
    };
    let facts = [ChangeFact::DestinationCreated, ChangeFact::RouteCreated];
    for change in changes(client, own, &facts, deleted).await? {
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
    deleted: Deleted,
) -> Result<bool, CliError> {
    let request = ListChangesRequest {
        tenant: tenant.to_owned(),
        ..ListChangesRequest::default()
    };
    let removals = changes(client, request, &[ChangeFact::TenantRemoved], deleted).await?;
    Ok(!removals.is_empty())
}

/// Returns the names of the event types in the catalogue.
pub(super) async fn event_types(client: &Client) -> Result<BTreeSet<String>, CliError> {
    let tried = || "list the event types".to_owned();
    let mut request = ListEventTypesRequest {
        brief: true,
        page_size: PAGE_SIZE,
        consistency: linearizable(),
        ..ListEventTypesRequest::default()
    };
    let mut names = BTreeSet::new();
    loop {
        let page = client.list_event_types(request.clone()).await.trying(tried)?;
        names.extend(page.event_types.into_iter().map(|one| one.event_type));
        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.page_token = page.next_page_token;
    }
}

/// Returns the event types that the import must skip because they were deleted. This reads the whole change log.
pub(super) async fn deleted_event_types(
    client: &Client,
    deleted: Deleted,
) -> Result<BTreeSet<String>, CliError> {
    let all = ListChangesRequest::default();
    let removals = changes(client, all, &[ChangeFact::EventTypeRemoved], deleted).await?;
    Ok(removals.into_iter().map(|change| change.event_type).collect())
}

/// Returns the changes that have one of these facts. With [`Deleted::Recreate`], the change log is ignored.
async fn changes(
    client: &Client,
    mut request: ListChangesRequest,
    facts: &[ChangeFact],
    deleted: Deleted,
) -> Result<Vec<Change>, CliError> {
    let mut found = Vec::new();
    if deleted == Deleted::Recreate {
        return Ok(found);
    }
    let tried = || "read the change log".to_owned();
    request.page_size = PAGE_SIZE;
    request.consistency = linearizable();
    loop {
        let page = client.list_changes(request.clone()).await.trying(tried)?;
        found.extend(page.changes.into_iter().filter(|one| facts.contains(&one.fact())));
        if page.next_page_token.is_empty() {
            return Ok(found);
        }
        request.page_token = page.next_page_token;
    }
}
