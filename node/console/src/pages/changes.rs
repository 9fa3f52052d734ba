//! The change log: who changed what, and when.

use pushrail_api::v1::{Change, ListChangesRequest};

use crate::frame::Outcome;
use crate::pages::{destinations, search};
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::view::words;
use crate::visit::Visit;

const COLUMNS: &[(&str, &str)] = &[
    ("Time", "soft"),
    ("Change", "below"),
    ("By", ""),
    ("Details", "soft lines below"),
];
/// The maximum number of bytes of a value that a row shows.
const VALUE_BYTES_MAX: usize = 200;

pub(super) async fn list(visit: &Visit) -> Outcome {
    let params = &visit.params;
    // The portal hides the names of staff, so it must not let a visitor search for them either.
    let (actor, search) = match visit.is_portal() {
        true => (String::new(), ""),
        false => (params.text("q"), "Changed by (exact name)"),
    };
    let request = ListChangesRequest {
        destination: params.text("destination"),
        actor,
        page_token: params.text("page"),
        ..Default::default()
    };
    let (found, warning) = search::explained(visit.call(request).await)?;
    let filters =
        Some(Filters::new(params, search).destinations(&destinations::first(visit).await?.destinations));
    let table = Table::new(COLUMNS, found.changes.iter().map(row))
        .empty("No changes match. Clear the filters to see all changes.")
        .paged(params, &found.next_page_token);
    ListPage {
        title: "Changes",
        warning,
        filters,
        table,
        ..Default::default()
    }
    .show()
}

fn row(change: &Change) -> Row {
    let what = words::capital(&words::name(change.fact().as_str_name(), "CHANGE_FACT_"))
        .replace('_', " ")
        .replace("Api", "API")
        .replace("expunged", "erased")
        .replace("Expunge", "Erasure");
    let objects = [
        &change.route,
        &change.job,
        &change.event,
        &change.destination,
        &change.api_key,
        &change.event_type,
    ];
    let object = objects
        .into_iter()
        .find(|id| !id.is_empty())
        .unwrap_or(&change.tenant);
    let value = |text: &String| match text.as_str() {
        "" => "empty".to_owned(),
        text => words::body(text.as_bytes(), VALUE_BYTES_MAX),
    };
    let fields = change.fields.iter().map(|one| match (&one.before, &one.after) {
        (Some(before), Some(after)) => format!("{}: {} → {}", one.field, value(before), value(after)),
        (None, Some(after)) => format!("{}: {}", one.field, value(after)),
        (Some(before), None) => format!("{} was {}", one.field, value(before)),
        (None, None) => format!("{}: hidden", one.field),
    });
    let touched = (change.deliveries_touched > 0)
        .then(|| words::count(change.deliveries_touched, "delivery", "deliveries"));
    let actor = change.actor.clone().unwrap_or_default();
    Row::of([
        Cell::time(change.at),
        Cell::Text(if object.is_empty() {
            what
        } else {
            format!("{what}: {object}")
        }),
        Cell::Text(if actor.name.is_empty() {
            actor.address
        } else {
            actor.name
        }),
        Cell::Text(fields.chain(touched).collect::<Vec<_>>().join("\n")),
    ])
}
