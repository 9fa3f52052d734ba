//! The start page, which redirects the visitor, and the list of tenants.

use pushrail_api::v1::{ListEventsRequest, ListTenantsRequest, Tenant};
use tonic::{Code, Status};

use crate::page_layout::{self, PageResult};
use crate::pages::search;
use crate::request::{ConsoleRequest, tenant_base_path};
use crate::view::table::{Cell, FilterForm, ListPage, Row, Table};

const COLUMNS: &[(&str, &str)] = &[
    ("Tenant", ""),
    ("Name", ""),
    ("Description", "soft below"),
    ("Labels", "soft below"),
    ("Destinations", "num"),
];

/// Redirects to the visitor's tenant or to the cluster's only tenant, and otherwise to the list of tenants.
pub(super) async fn redirect_home(request: &ConsoleRequest) -> PageResult {
    let mut tenant = request.own_tenant().unwrap_or(&request.tenant).to_owned();
    if tenant.is_empty() {
        let first = request
            .call_api(ListTenantsRequest {
                page_size: 2,
                ..Default::default()
            })
            .await?;
        let [only] = first.tenants.as_slice() else {
            return page_layout::redirect("/console/tenants");
        };
        tenant.clone_from(&only.tenant);
    }
    page_layout::redirect(&format!("{}/live", tenant_base_path(&tenant)))
}

/// Lists tenants. A search for `name=value` filters by that label, and any other search opens the object with that ID.
pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    let query = request.params.get_trimmed("q");
    let label = query.split_once('=');
    let is_id = label.is_none() && !query.is_empty();
    if is_id && let Some(page) = find_url_by_id(request).await? {
        return page_layout::redirect(&page);
    }
    let labels = label.map(|(name, text)| (name.trim().to_owned(), text.trim().to_owned()));
    let found = request
        .call_api(ListTenantsRequest {
            labels: labels.into_iter().collect(),
            page_size: 200,
            page_token: request.params.get_trimmed("page"),
            consistency: None,
        })
        .await;
    let (found, problem) = search::empty_if_rejected(found)?;
    let table = Table::new(COLUMNS, found.tenants.iter().map(tenant_row));
    let table = match label {
        Some(_) => table.with_empty_message("No tenants have this label."),
        None => table
            .with_empty_message(
                "No tenants yet. A tenant represents one of your customers. To create one, run:",
            )
            .with_command_when_empty("pushrail tenants create acme".to_owned()),
    };
    ListPage {
        title: "Tenants",
        warning: if is_id {
            "No tenant or event has this ID.".to_owned()
        } else {
            problem
        },
        filters: Some(FilterForm::new(
            &request.params,
            "Tenant ID, event ID, or label=value",
        )),
        table: table.with_next_page(&request.params, &found.next_page_token),
        ..Default::default()
    }
    .show()
}

fn tenant_row(tenant: &Tenant) -> Row {
    let base = tenant_base_path(&tenant.tenant);
    let labels = tenant.labels.iter().map(|(name, text)| format!("{name}={text}"));
    Row::new([
        Cell::link(&tenant.tenant, format!("{base}/live")),
        Cell::Text(if tenant.deleting {
            format!("{} (being deleted)", tenant.display_name)
        } else {
            tenant.display_name.clone()
        }),
        Cell::text(&tenant.description),
        Cell::Text(labels.collect::<Vec<_>>().join(", ")),
        Cell::link(tenant.destinations, format!("{base}/destinations")),
    ])
}

/// Returns the page of the event or the tenant whose ID is in the search box, if it exists.
async fn find_url_by_id(request: &ConsoleRequest) -> Result<Option<String>, Status> {
    if let Some(page) = search::find_event_url(request).await? {
        return Ok(Some(page));
    }
    let tenant = request.params.get_trimmed("q");
    let probe = ListEventsRequest {
        page_size: 1,
        ..Default::default()
    };
    match request.call_api_for_tenant(&tenant, probe).await {
        Ok(_) => Ok(Some(tenant_base_path(&tenant))),
        Err(error) if matches!(error.code(), Code::NotFound | Code::InvalidArgument) => Ok(None),
        Err(error) => Err(error),
    }
}
