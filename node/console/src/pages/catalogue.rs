//! The first step of adding a destination: the choice of its type.

use askama::Template;
use pushrail_api::v1::ListKindsRequest;

use crate::frame::{self, Outcome};
use crate::view::{type_names, words};
use crate::visit::Visit;

#[derive(Template)]
#[template(path = "console/catalogue.html")]
struct Catalogue {
    families: Vec<(String, Vec<Card>)>,
}

struct Card {
    name: String,
    description: String,
    href: String,
}

pub(super) async fn list(visit: &Visit) -> Outcome {
    let mut kinds = visit.call(ListKindsRequest {}).await?.kinds;
    // List the webhook types first, because most users want a webhook.
    kinds.sort_by_key(|kind| {
        (
            kind.family != "webhooks",
            kind.family.clone(),
            kind.kind != "webhook",
        )
    });
    let families = kinds
        .chunk_by(|one, other| one.family == other.family)
        .filter_map(|kinds| {
            let cards = kinds.iter().map(|kind| Card {
                name: type_names::of(&kind.kind).to_owned(),
                description: kind.description.replace('`', ""),
                href: visit.object("catalogue", &kind.kind),
            });
            Some((words::capital(&kinds.first()?.family), cards.collect()))
        });
    frame::page(
        "Add destination",
        &Catalogue {
            families: families.collect(),
        },
    )
}
