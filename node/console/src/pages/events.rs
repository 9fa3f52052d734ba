//! The page that lists waiting deliveries, and the example publish command that is shown when a list is empty.

use pushrail_api::v1::{DeliveryState, ListDeliveriesRequest};

use crate::curl;
use crate::page_layout::{self, PageResult};
use crate::pages::{destinations, search};
use crate::request::ConsoleRequest;
use crate::view::backlog::BacklogNotice;
use crate::view::table::{Cell, FilterForm, ListPage, Row, Table};
use crate::view::widgets::BadgeStyle;

pub(super) async fn list_waiting_deliveries(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    let api_request = ListDeliveriesRequest {
        destination: params.get_trimmed("destination"),
        event_type: params.get_trimmed("q"),
        state: DeliveryState::Scheduled.into(),
        page_token: params.get_trimmed("page"),
        ..Default::default()
    };
    let (found, warning) = search::empty_if_rejected(request.call_api(api_request).await)?;
    if found.deliveries.is_empty()
        && let Some(page) = search::fallback_search_url(request).await?
    {
        return page_layout::redirect(&page);
    }
    let rows = found.deliveries.iter().map(|delivery| {
        Row::new([
            delivery
                .due
                .map_or_else(|| Cell::text("after earlier events"), |due| Cell::time(Some(due))),
            Cell::event_link(
                &delivery.event_type,
                request.object_url("events", &delivery.event),
            ),
            Cell::text(&delivery.destination),
            Cell::State(match delivery.attempts_made {
                0 => BadgeStyle::Waiting.badge("first attempt"),
                attempts => {
                    BadgeStyle::Retrying.badge(format!("retry {attempts} of {}", delivery.retries_max))
                }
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
    .with_empty_message(
        "No waiting deliveries. A delivery is listed here while it waits for its next attempt.",
    )
    .with_next_page(params, &found.next_page_token);
    let mut all = destinations::load_first_page(request).await?.destinations;
    let filters = Some(FilterForm::new(params, "Event type").with_destination_select(&all));
    all.retain(|item| item.counts.is_some_and(|counts| counts.scheduled > 0));
    ListPage {
        title: "Waiting deliveries",
        backlog: BacklogNotice::new(request, &all),
        warning,
        filters,
        table,
        ..Default::default()
    }
    .show()
}

/// Returns a command that publishes an example event. It is empty in a portal, whose visitors have no API key.
pub(super) fn example_publish_command(request: &ConsoleRequest) -> String {
    let key = match &request.session {
        Some(session) if session.is_portal => return String::new(),
        Some(_) => curl::WITH_KEY,
        None => "",
    };
    format!(
        r#"curl '{}'{key} -d '{{"total": 12}}'"#,
        request.publish_url("order.paid")
    )
}
