//! The event search, and the list of waiting deliveries.

use pushrail_api::v1::{DeliveryState, ListDeliveriesRequest, ListEventsRequest};
use pushrail_model::ids::{DeliveryId, EventId};

use crate::curl;
use crate::frame::{self, Outcome};
use crate::pages::destinations;
use crate::view::backlog::Backlog;
use crate::view::marks::Shape;
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::view::words;
use crate::visit::Visit;

pub(super) async fn list(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let query = params.text("q");
    if let Some(event) = named(&query) {
        return frame::redirect(&visit.object("events", &event.to_string()));
    }
    let mut request = ListEventsRequest {
        unrouted: params.has("unrouted"),
        page_token: params.text("page"),
        ..Default::default()
    };
    match (query.strip_prefix("key:"), query.split_once('=')) {
        (Some(key), _) => request.idempotency_key = key.to_owned(),
        (None, Some((name, value))) => request.attributes = [(name.to_owned(), value.to_owned())].into(),
        (None, None) => request.event_types = query.split_whitespace().map(str::to_owned).collect(),
    }
    let found = visit.call(request).await?;
    let rows = found.events.iter().map(|event| {
        let attributes = event
            .attributes
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        Row::of([
            Cell::time(event.accepted),
            Cell::link(&event.event_type, visit.object("events", &event.event)),
            Cell::Text(words::body(
                attributes.collect::<Vec<_>>().join(", ").as_bytes(),
                120,
            )),
            Cell::text(&event.event),
        ])
    });
    let table = Table::new(
        &[
            ("Time", "soft"),
            ("Type", ""),
            ("Attributes", "soft below"),
            ("ID", "id soft wide"),
        ],
        rows,
    )
    .paged(params, &found.next_page_token);
    let table = match params.has("q") || params.has("unrouted") {
        true => table
            .empty("No events match. Search for a type such as order.*, or an attribute such as order=17."),
        false => table
            .empty("Events appear here once they are published.")
            .command(example(visit)),
    };
    let filters = Filters::new(params, "Event type, ID, attribute=value, or key:idempotency-key").select(
        "unrouted",
        "Routing",
        [("", "All events"), ("true", "No matching route")],
    );
    ListPage {
        title: "Events",
        filters: Some(filters),
        table,
        ..Default::default()
    }
    .show()
}

pub(super) async fn waiting(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let request = ListDeliveriesRequest {
        destination: params.text("destination"),
        event_type: params.text("q"),
        state: DeliveryState::Scheduled.into(),
        page_token: params.text("page"),
        ..Default::default()
    };
    let found = visit.call(request).await?;
    let rows = found.deliveries.iter().map(|delivery| {
        Row::of([
            delivery
                .due
                .map_or_else(|| Cell::text("after earlier events"), |due| Cell::time(Some(due))),
            Cell::link(&delivery.event_type, visit.object("events", &delivery.event)),
            Cell::text(&delivery.destination),
            Cell::State(match delivery.attempts_made {
                0 => Shape::Waiting.says("first attempt"),
                made => Shape::Retrying.says(format!("retry {made} of {}", delivery.retries_max)),
            }),
        ])
    });
    let table = Table::new(
        &[
            ("Due", "soft"),
            ("Event", ""),
            ("Destination", ""),
            ("Next attempt", "below"),
        ],
        rows,
    )
    .empty("No waiting deliveries. A delivery is listed here while it waits for its next attempt.")
    .paged(params, &found.next_page_token);
    let mut all = destinations::first(visit).await?.destinations;
    let filters = Some(Filters::new(params, "Event type").destinations(&all));
    all.retain(|one| one.counts.is_some_and(|counts| counts.scheduled > 0));
    ListPage {
        title: "Waiting deliveries",
        backlog: Backlog::of(visit, &all),
        filters,
        table,
        ..Default::default()
    }
    .show()
}

/// Returns the event that an event ID or a delivery ID refers to.
pub(super) fn named(id: &str) -> Option<EventId> {
    id.parse()
        .ok()
        .or_else(|| Some(id.parse::<DeliveryId>().ok()?.event))
}

/// Returns a command that publishes an example event. Returns an empty string in a portal, because portal visitors have
/// no API key.
pub(super) fn example(visit: &Visit) -> String {
    let key = match &visit.session {
        Some(session) if session.is_portal => return String::new(),
        Some(_) => curl::WITH_KEY,
        None => "",
    };
    format!(
        r#"curl '{}'{key} -d '{{"total": 12}}'"#,
        visit.publish_url("order.paid")
    )
}
