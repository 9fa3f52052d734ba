//! The change log: who changed what, and when.

use pushrail_api::v1::{Change, ListChangesRequest};

use crate::page_layout::PageResult;
use crate::pages::{destinations, search};
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::table::{Cell, FilterForm, ListPage, Row, Table};

const COLUMNS: &[(&str, &str)] = &[
    ("Time", "soft"),
    ("Change", "below"),
    ("By", ""),
    ("Details", "soft lines below"),
];
/// The maximum number of bytes of a value that a row shows.
const VALUE_BYTES_MAX: usize = 200;

pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    // The portal hides the names of staff, so it must not let a visitor search for them either.
    let (actor, search) = if request.is_portal() {
        (String::new(), "")
    } else {
        (params.get_trimmed("q"), "Changed by (exact name)")
    };
    let api_request = ListChangesRequest {
        destination: params.get_trimmed("destination"),
        actor,
        page_token: params.get_trimmed("page"),
        ..Default::default()
    };
    let (found, warning) = search::empty_if_rejected(request.call_api(api_request).await)?;
    let filters = Some(
        FilterForm::new(params, search)
            .with_destination_select(&destinations::load_first_page(request).await?.destinations),
    );
    let table = Table::new(COLUMNS, found.changes.iter().map(change_row))
        .with_empty_message("No changes match. Clear the filters to see all changes.")
        .with_next_page(params, &found.next_page_token);
    ListPage {
        title: "Changes",
        warning,
        filters,
        table,
        ..Default::default()
    }
    .show()
}

fn change_row(change: &Change) -> Row {
    let summary = display::capitalize(&display::short_enum_name(
        change.fact().as_str_name(),
        "CHANGE_FACT_",
    ))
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
        text => display::format_body(text.as_bytes(), VALUE_BYTES_MAX),
    };
    let fields = change
        .fields
        .iter()
        .map(|field| match (&field.before, &field.after) {
            (Some(before), Some(after)) => format!("{}: {} → {}", field.field, value(before), value(after)),
            (None, Some(after)) => format!("{}: {}", field.field, value(after)),
            (Some(before), None) => format!("{} was {}", field.field, value(before)),
            (None, None) => format!("{}: hidden", field.field),
        });
    let touched = (change.deliveries_touched > 0)
        .then(|| display::count_with_noun(change.deliveries_touched, "delivery", "deliveries"));
    let actor = change.actor.clone().unwrap_or_default();
    Row::new([
        Cell::time(change.at),
        Cell::Text(if object.is_empty() {
            summary
        } else {
            format!("{summary}: {object}")
        }),
        Cell::Text(if actor.name.is_empty() {
            actor.address
        } else {
            actor.name
        }),
        Cell::Text(fields.chain(touched).collect::<Vec<_>>().join("\n")),
    ])
}
