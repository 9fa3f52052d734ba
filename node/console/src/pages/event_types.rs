//! The page that lists the event types to which a tenant can subscribe, and the page that shows one type with its
//! example and schema.

use askama::Template;
use axum::response::{IntoResponse as _, Redirect};
use pushrail_api::v1::{EventType, GetEventTypeRequest};
use pushrail_model::ids::DestinationId;
use tonic::Code;

use crate::frame::{self, Outcome, Reply};
use crate::pages::{destinations, route};
use crate::params::invalid;
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::view::{schema_fields, words};
use crate::visit::Visit;

const COLUMNS: &[(&str, &str)] = &[
    ("Event type", "id"),
    ("Description", "soft below"),
    ("Details", "soft tight"),
];
/// The maximum length, in bytes, of the description that is shown in a table row.
const SUMMARY_BYTES_MAX: usize = 160;

#[derive(Template)]
#[template(path = "console/event_type.html")]
struct EventTypePage<'a> {
    name: &'a str,
    href: String,
    events: String,
    deprecated: bool,
    paragraphs: Vec<String>,
    example: String,
    fields: Table,
    schema: String,
    /// The destinations to which the visitor can send a test event.
    destinations: Vec<String>,
}

pub(super) async fn list(visit: &Visit) -> Outcome {
    let query = visit.params.text("q").to_lowercase();
    let mut known = route::known_types(visit).await?;
    known.retain(|one| {
        [&one.event_type, &one.description]
            .iter()
            .any(|text| text.to_lowercase().contains(&query))
    });
    let table = Table::new(COLUMNS, known.iter().map(|one| row(visit, one)));
    let table = match (query.is_empty(), visit.own_tenant()) {
        (false, _) => table.empty("No event types match. Clear the search to see all of them."),
        (true, Some(_)) => table.empty("No event types yet. They appear here once you have events."),
        (true, None) => table
            .empty("No event types yet. To describe them to your customers, import them from your OpenAPI document:")
            .command("pushrail event-types import openapi.yaml".to_owned()),
    };
    ListPage {
        title: "Event types",
        filters: Some(Filters::new(&visit.params, "Name or description")),
        table,
        ..Default::default()
    }
    .show()
}

fn row(visit: &Visit, known: &EventType) -> Row {
    let summary = known.description.split("\n\n").next().unwrap_or_default();
    let summary = summary.replace('`', "");
    let details = match (known.has_example, known.has_schema) {
        _ if !known.registered => "Seen in recent events",
        _ if known.deprecated => "Deprecated",
        (true, true) => "Example and schema",
        (true, false) => "Example",
        (false, true) => "Schema",
        (false, false) => "",
    };
    Row::of([
        Cell::link(&known.event_type, visit.object("event-types", &known.event_type)),
        Cell::Text(words::body(
            summary.as_bytes(),
            summary.floor_char_boundary(SUMMARY_BYTES_MAX),
        )),
        Cell::text(details),
    ])
}

pub(super) async fn show(visit: &Visit, name: &str) -> Outcome {
    let request = GetEventTypeRequest {
        event_type: name.to_owned(),
        consistency: None,
    };
    let found = match visit.call(request).await {
        Ok(found) => found.event_type.unwrap_or_default(),
        Err(error) if error.code() == Code::NotFound => {
            let mut known = route::known_types(visit).await?.into_iter();
            known.find(|one| one.event_type == name).ok_or(error)?
        }
        Err(error) => return Err(error),
    };
    let mut destinations = destinations::first(visit).await?.destinations;
    destinations.retain(|_| visit.writes());
    let parsed = |json: &str| pushrail_model::json::parse(json).ok();
    let (example, schema) = (parsed(found.example()), parsed(found.schema()));
    let indented =
        |json: Option<&serde_json::Value>| json.map(|json| format!("{json:#}")).unwrap_or_default();
    let paragraphs = found
        .description
        .split("\n\n")
        .filter(|text| !text.trim().is_empty());
    let page = EventTypePage {
        name,
        href: visit.object("event-types", name),
        events: visit.list("events", &[("q", name)]),
        deprecated: found.deprecated,
        paragraphs: paragraphs
            .map(|text| words::body(text.as_bytes(), usize::MAX))
            .collect(),
        example: indented(example.as_ref()),
        fields: schema.as_ref().map(schema_fields::table).unwrap_or_default(),
        schema: indented(schema.as_ref()),
        destinations: destinations.into_iter().map(|one| one.destination).collect(),
    };
    frame::page(name, &page)
}

/// Redirects the form submission to the selected destination's page, which sends the test event and shows the result.
pub(super) async fn send_test(visit: &Visit) -> Outcome {
    let id = visit.params.get("destination").parse::<DestinationId>();
    let id = id.map_err(|_| invalid("destination", "must be the name of a destination"))?;
    let redirect = Redirect::temporary(&visit.object("destinations", id.as_str()));
    Ok(Reply::Bare(redirect.into_response()))
}
