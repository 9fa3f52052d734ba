//! The page that lists waiting deliveries, and the example publish command that is shown when a list is empty.

use pushrail_api::v1::{DeliveryState, ListDeliveriesRequest};

use crate::curl;
use crate::frame::{self, Outcome};
use crate::pages::{destinations, search};
use crate::view::backlog::Backlog;
use crate::view::marks::Shape;
use crate::view::table::{Cell, Filters, ListPage, Row, Table};
use crate::visit::Visit;

pub(super) async fn waiting(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let request = ListDeliveriesRequest {
        destination: params.text("destination"),
        event_type: params.text("q"),
        state: DeliveryState::Scheduled.into(),
        page_token: params.text("page"),
        ..Default::default()
    };
    let (found, warning) = search::explained(visit.call(request).await)?;
    if found.deliveries.is_empty()
        && let Some(page) = search::instead(visit).await?
    {
        return frame::redirect(&page);
    }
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
        warning,
        filters,
        table,
        ..Default::default()
    }
    .show()
}

/// Returns a command that publishes an example event. It is empty in a portal, whose visitors have no API key.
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
