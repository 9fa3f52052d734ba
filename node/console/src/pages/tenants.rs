//! The start page, which redirects the visitor, and the list of tenants.

use pushrail_api::v1::{ListEventsRequest, ListTenantsRequest, Tenant};
use tonic::{Code, Status};

use crate::frame::{self, Outcome};
use crate::pages::search;
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::visit::{Visit, base_of};

const COLUMNS: &[(&str, &str)] = &[
    ("Tenant", ""),
    ("Name", ""),
    ("Description", "soft below"),
    ("Labels", "soft below"),
    ("Destinations", "num"),
];

/// Redirects to the visitor's tenant or to the cluster's only tenant, and otherwise to the list of tenants.
pub(super) async fn home(visit: &Visit) -> Outcome {
    let mut tenant = visit.own_tenant().unwrap_or(&visit.tenant).to_owned();
    if tenant.is_empty() {
        let first = visit
            .call(ListTenantsRequest {
                page_size: 2,
                ..Default::default()
            })
            .await?;
        let [only] = first.tenants.as_slice() else {
            return frame::redirect("/console/tenants");
        };
        tenant.clone_from(&only.tenant);
    }
    frame::redirect(&format!("{}/live", base_of(&tenant)))
}

/// Lists tenants. A search for `name=value` filters by that label, and any other search opens the object with that ID.
pub(super) async fn list(visit: &Visit) -> Outcome {
    let typed = visit.params.text("q");
    let label = typed.split_once('=');
    let is_id = label.is_none() && !typed.is_empty();
    if is_id && let Some(page) = named(visit).await? {
        return frame::redirect(&page);
    }
    let labels = label.map(|(name, text)| (name.trim().to_owned(), text.trim().to_owned()));
    let found = visit
        .call(ListTenantsRequest {
            labels: labels.into_iter().collect(),
            page_size: 200,
            page_token: visit.params.text("page"),
            consistency: None,
        })
        .await;
    let (found, problem) = search::explained(found)?;
    let table = Table::new(COLUMNS, found.tenants.iter().map(row));
    let table = match label {
        Some(_) => table.empty("No tenants have this label."),
        None => table
            .empty("No tenants yet. A tenant represents one of your customers. To create one, run:")
            .command("pushrail tenants create acme".to_owned()),
    };
    ListPage {
        title: "Tenants",
        warning: match is_id {
            true => "No tenant or event has this ID.".to_owned(),
            false => problem,
        },
        filters: Some(Filters::new(&visit.params, "Tenant ID, event ID, or label=value")),
        table: table.paged(&visit.params, &found.next_page_token),
        ..Default::default()
    }
    .show()
}

fn row(tenant: &Tenant) -> Row {
    let base = base_of(&tenant.tenant);
    let labels = tenant.labels.iter().map(|(name, text)| format!("{name}={text}"));
    Row::of([
        Cell::link(&tenant.tenant, format!("{base}/live")),
        Cell::Text(match tenant.deleting {
            true => format!("{} (being deleted)", tenant.display_name),
            false => tenant.display_name.clone(),
        }),
        Cell::text(&tenant.description),
        Cell::Text(labels.collect::<Vec<_>>().join(", ")),
        Cell::link(tenant.destinations, format!("{base}/destinations")),
    ])
}

/// Returns the page of the event or the tenant whose ID is in the search box, if it exists.
async fn named(visit: &Visit) -> Result<Option<String>, Status> {
    if let Some(page) = search::event_page(visit).await? {
        return Ok(Some(page));
    }
    let tenant = visit.params.text("q");
    let probe = ListEventsRequest {
        page_size: 1,
        ..Default::default()
    };
    match visit.call_for(&tenant, probe).await {
        Ok(_) => Ok(Some(base_of(&tenant))),
        Err(error) if matches!(error.code(), Code::NotFound | Code::InvalidArgument) => Ok(None),
        Err(error) => Err(error),
    }
}
