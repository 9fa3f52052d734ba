//! The start page, which redirects the visitor, and the list of tenants.

use pushrail_api::v1::ListTenantsRequest;
use pushrail_model::ids::TenantId;
use tonic::Status;

use crate::frame::{self, Outcome};
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::visit::{Visit, base_of};

/// Redirects to the visitor's tenant, or to the cluster's only tenant. If neither exists, redirects to the list of
/// tenants.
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

pub(super) async fn list(visit: &Visit) -> Outcome {
    if visit.params.has("q") {
        let tenant = visit
            .params
            .text("q")
            .parse::<TenantId>()
            .map_err(|_| Status::not_found("this is not a valid tenant ID"))?;
        return frame::redirect(&base_of(tenant.as_str()));
    }
    let found = visit
        .call(ListTenantsRequest {
            page_size: 200,
            page_token: visit.params.text("page"),
            consistency: None,
        })
        .await?;
    let rows = found.tenants.iter().map(|tenant| {
        let base = base_of(&tenant.tenant);
        Row::of([
            Cell::link(&tenant.tenant, format!("{base}/live")),
            Cell::text(&tenant.description),
            Cell::link(tenant.destinations, format!("{base}/destinations")),
        ])
    });
    let table = Table::new(
        &[("Tenant", ""), ("Description", "soft"), ("Destinations", "num")],
        rows,
    )
    .empty("No tenants yet. A tenant represents one of your customers. To create one, run:")
    .command("pushrail tenants create acme".to_owned())
    .paged(&visit.params, &found.next_page_token);
    let filters = Some(Filters::new(&visit.params, "Exact tenant ID"));
    ListPage {
        title: "Tenants",
        filters,
        table,
        ..Default::default()
    }
    .show()
}
