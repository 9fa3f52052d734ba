//! The first step of adding a destination: the choice of its type. It is skipped if only one type is offered.

use askama::Template;
use pushrail_api::v1::ListKindsRequest;

use crate::page_layout::{self, PageResult};
use crate::request::ConsoleRequest;
use crate::view::{display, type_names};

#[derive(Template)]
#[template(path = "console/catalogue.html")]
struct CataloguePage {
    families: Vec<(String, Vec<KindCard>)>,
}

struct KindCard {
    name: String,
    description: String,
    href: String,
}

pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    let mut kinds = request.call_api(ListKindsRequest {}).await?.kinds;
    if let [only] = kinds.as_slice() {
        return page_layout::redirect(&request.object_url("catalogue", &only.kind));
    }
    // List the webhook types first, because most users want a webhook.
    kinds.sort_by_key(|kind| {
        (
            kind.family != "webhooks",
            kind.family.clone(),
            kind.kind != "webhook",
        )
    });
    let families = kinds
        .chunk_by(|first, other| first.family == other.family)
        .filter_map(|kinds| {
            let cards = kinds.iter().map(|kind| KindCard {
                name: type_names::display_name(&kind.kind).to_owned(),
                description: kind.description.replace('`', ""),
                href: request.object_url("catalogue", &kind.kind),
            });
            Some((display::capitalize(&kinds.first()?.family), cards.collect()))
        });
    page_layout::render_page(
        "Add destination",
        &CataloguePage {
            families: families.collect(),
        },
    )
}
