//! The page that lists the event types to which a tenant can subscribe, and the page that shows one type with its
//! example and schema.

use askama::Template;
use axum::response::{IntoResponse as _, Redirect};
use pushrail_api::v1::{EventType, GetEventTypeRequest};
use pushrail_model::ids::DestinationId;
use pushrail_model::route::NOTICE_PREFIX;
use tonic::Code;

use crate::page_layout::{self, PageReply, PageResult};
use crate::pages::{destinations, route};
use crate::params::invalid_field_error;
use crate::request::ConsoleRequest;
use crate::view::table::{Cell, FilterForm, ListPage, Row, Table};
use crate::view::{display, payload, schema_fields};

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
    title: String,
    is_notice: bool,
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

pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    let query = request.params.get_trimmed("q").to_lowercase();
    let mut known = route::load_known_event_types(request).await?;
    known.retain(|item| {
        [
            &item.event_type,
            &display::event_type_label(&item.event_type),
            &item.description,
        ]
        .iter()
        .any(|text| text.to_lowercase().contains(&query))
    });
    let table = Table::new(COLUMNS, known.iter().map(|item| event_type_row(request, item)));
    let table = match (query.is_empty(), request.own_tenant()) {
        (false, _) => table.with_empty_message("No event types match. Clear the search to see all of them."),
        (true, Some(_)) => table.with_empty_message("No event types yet. They appear here once you have events."),
        (true, None) => table
            .with_empty_message("No event types yet. To describe them to your customers, import them from your OpenAPI document:")
            .with_command_when_empty("pushrail event-types import openapi.yaml".to_owned()),
    };
    ListPage {
        title: "Event types",
        filters: Some(FilterForm::new(&request.params, "Name or description")),
        table,
        ..Default::default()
    }
    .show()
}

fn event_type_row(request: &ConsoleRequest, known: &EventType) -> Row {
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
    Row::new([
        Cell::event_link(
            &known.event_type,
            request.object_url("event-types", &known.event_type),
        ),
        Cell::Text(display::truncate(&summary, SUMMARY_BYTES_MAX)),
        Cell::text(details),
    ])
}

pub(super) async fn show(request: &ConsoleRequest, name: &str) -> PageResult {
    let api_request = GetEventTypeRequest {
        event_type: name.to_owned(),
        consistency: None,
    };
    let found = match request.call_api(api_request).await {
        Ok(found) => found.event_type.unwrap_or_default(),
        Err(error) if error.code() == Code::NotFound => {
            let mut known = route::load_known_event_types(request).await?.into_iter();
            known.find(|item| item.event_type == name).ok_or(error)?
        }
        Err(error) => return Err(error),
    };
    let mut destinations = destinations::load_first_page(request).await?.destinations;
    destinations.retain(|_| request.can_write());
    let schema = pushrail_model::json::parse(found.schema()).ok();
    let indented = |json: &str| payload::indent_json(json).unwrap_or_else(|| json.to_owned());
    let paragraphs = found
        .description
        .split("\n\n")
        .filter(|text| !text.trim().is_empty());
    let page = EventTypePage {
        name,
        is_notice: name.starts_with(NOTICE_PREFIX),
        title: display::event_type_label(name),
        href: request.object_url("event-types", name),
        events: request.list_url("events", &[("q", name)]),
        deprecated: found.deprecated,
        paragraphs: paragraphs
            .map(|text| display::format_body(text.as_bytes(), usize::MAX))
            .collect(),
        example: indented(found.example()),
        fields: schema
            .as_ref()
            .map(schema_fields::build_table)
            .unwrap_or_default(),
        schema: indented(found.schema()),
        destinations: destinations.into_iter().map(|item| item.destination).collect(),
    };
    page_layout::render_page(&page.title, &page)
}

/// Redirects the form submission to the selected destination's page, which sends the test event and shows the result.
pub(super) async fn redirect_to_destination_test(request: &ConsoleRequest) -> PageResult {
    let id = request.params.get("destination").parse::<DestinationId>();
    let id = id.map_err(|_| invalid_field_error("destination", "must be the name of a destination"))?;
    let redirect = Redirect::temporary(&request.object_url("destinations", id.as_str()));
    Ok(PageReply::Raw(redirect.into_response()))
}
