//! The live view: statistics for the last hour and the latest attempts. `live.js` polls for both.

use std::collections::BTreeMap;

use askama::Template;
use askama::filters::HtmlSafe;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse as _};
use pushrail_api::v1::{
    Attempt, AttemptOutcome, Destination, GetEventRequest, GetStatsRequest, HealthStatus,
    ListAttemptsRequest, ListAttemptsResponse, ListDestinationsResponse, ListEventsRequest,
};
use pushrail_model::event::EventType;
use tonic::{Code, Status};
use xxhash_rust::xxh3::xxh3_64;

use crate::page_layout::{self, PageReply, PageResult};
use crate::pages::{destinations, events, search};
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::table::{Cell, FilterForm, Row, Table};
use crate::view::widgets::{AttemptDots, HeadlineMetrics, StatusBadge};

const COLUMNS: &[(&str, &str)] = &[
    ("Time", "soft"),
    ("Event", ""),
    ("Destination", ""),
    ("Result", "below"),
    ("Latency", "num wide"),
    ("Attempts", "wide"),
];
const OUTCOMES: [(&str, &str); 3] = [
    ("", "All results"),
    ("delivered", "Delivered"),
    ("failed", "Failed"),
];

#[derive(Template)]
#[template(path = "console/live.html")]
struct LivePage {
    metrics: HeadlineMetrics,
    filters: FilterForm,
    rows: AttemptRows,
    is_first_page: bool,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div id="rows" data-version="{{ version }}">{{ table }}</div>"#
)]
struct AttemptRows {
    version: String,
    table: Table,
}

impl HtmlSafe for AttemptRows {}

pub(super) async fn show(request: &ConsoleRequest) -> PageResult {
    let found = load_attempts(request).await?;
    if found.attempts.is_empty()
        && let Some(page) = search::fallback_search_url(request).await?
    {
        return page_layout::redirect(&page);
    }
    let all = destinations::load_first_page(request).await?;
    let filters = FilterForm::new(&request.params, "Event type, status code, ID or any value")
        .with_select("outcome", "Result", OUTCOMES)
        .with_destination_select(&all.destinations);
    let page = LivePage {
        metrics: load_metrics(request, &all).await?,
        filters,
        rows: build_rows(request, &found).await?,
        is_first_page: !request.params.has("page"),
    };
    page_layout::render_page("Live deliveries", &page)
}

/// Returns just the list of attempts, without the rest of the page. Responds with status 204 if the browser already has
/// the current list.
pub(super) async fn render_attempt_rows_fragment(request: &ConsoleRequest) -> PageResult {
    let found = load_attempts(request).await?;
    Ok(PageReply::Raw(
        if rows_version(&found) == request.params.get("unless") {
            StatusCode::NO_CONTENT.into_response()
        } else {
            Html(build_rows(request, &found).await?.to_string()).into_response()
        },
    ))
}

/// Returns only the headline statistics.
pub(super) async fn render_metrics_fragment(request: &ConsoleRequest) -> PageResult {
    let metrics = load_metrics(request, &destinations::load_first_page(request).await?).await?;
    Ok(PageReply::Raw(Html(metrics.to_string()).into_response()))
}

async fn load_metrics(
    request: &ConsoleRequest,
    all: &ListDestinationsResponse,
) -> Result<HeadlineMetrics, Status> {
    let total = request
        .call_api(GetStatsRequest::default())
        .await?
        .total
        .unwrap_or_default();
    let more = if all.next_page_token.is_empty() {
        ""
    } else {
        " or more"
    };
    let sum = |getter: fn(&Destination) -> u64| {
        format!(
            "{}{more}",
            display::format_number(all.destinations.iter().map(getter).sum())
        )
    };
    Ok(HeadlineMetrics(vec![
        (
            "Delivered in the last hour",
            display::format_number(total.delivered),
            request.list_url("live", &[("outcome", "delivered")]),
        ),
        (
            "Success rate",
            display::format_success_rate(total.delivered, total.failed_attempts),
            request.list_url("live", &[("outcome", "failed")]),
        ),
        (
            "Waiting",
            sum(|destination| destination.counts.unwrap_or_default().scheduled),
            request.list_url("waiting", &[]),
        ),
        (
            "Dead letters",
            sum(|destination| destination.counts.unwrap_or_default().dead),
            request.list_url("dead-letters", &[]),
        ),
        (
            "Unhealthy destinations",
            sum(|destination| {
                destination
                    .health
                    .as_ref()
                    .is_some_and(|health| health.status() != HealthStatus::Healthy)
                    .into()
            }),
            request.list_url("destinations", &[("health", "trouble")]),
        ),
    ]))
}

async fn load_attempts(request: &ConsoleRequest) -> Result<ListAttemptsResponse, Status> {
    let params = &request.params;
    let mut api_request = ListAttemptsRequest {
        destination: params.get_trimmed("destination"),
        page_token: params.get_trimmed("page"),
        ..Default::default()
    };
    api_request.set_outcome(match params.get("outcome") {
        "delivered" => AttemptOutcome::Delivered,
        "failed" => AttemptOutcome::Failed,
        _ => AttemptOutcome::Unspecified,
    });
    match params.parse_number("q") {
        Ok(status @ 100..600) => api_request.status = status,
        Ok(_) | Err(_) => api_request.event_type = params.get_trimmed("q"),
    }
    // Search text that is not a valid event type cannot match any attempt. Check for this case here instead of ignoring
    // the API's errors, so that other errors do not look like an empty list.
    if !api_request.event_type.is_empty() && api_request.event_type.parse::<EventType>().is_err() {
        return Ok(ListAttemptsResponse::default());
    }
    request.call_api(api_request).await
}

fn rows_version(found: &ListAttemptsResponse) -> String {
    let ids: String = found
        .attempts
        .iter()
        .map(|attempt| attempt.attempt.as_str())
        .collect();
    format!("{:x}", xxh3_64(ids.as_bytes()))
}

async fn build_rows(request: &ConsoleRequest, found: &ListAttemptsResponse) -> Result<AttemptRows, Status> {
    let types = load_event_types(request, &found.attempts).await?;
    let rows = found.attempts.iter().map(|attempt| Row {
        id: attempt.attempt.clone(),
        cells: vec![
            Cell::time(attempt.started),
            Cell::event_link(
                types.get(&attempt.event).unwrap_or(&attempt.event),
                request.object_url("events", &attempt.event),
            ),
            Cell::text(&attempt.destination),
            Cell::State(StatusBadge::for_attempt(attempt)),
            Cell::Text(display::format_latency(attempt)),
            Cell::Track(AttemptDots::for_attempt(attempt)),
        ],
    });
    let table = Table::new(COLUMNS, rows).with_next_page(&request.params, &found.next_page_token);
    let is_filtered = ["q", "outcome", "destination"]
        .iter()
        .any(|name| request.params.has(name));
    let table = if is_filtered {
        table.with_empty_message("No attempts match yet. Clear the filters to see all attempts.")
    } else {
        table
            .with_empty_message(
                "Deliveries appear here when a published event matches a destination's route.",
            )
            .with_command_when_empty(events::example_publish_command(request))
    };
    Ok(AttemptRows {
        version: rows_version(found),
        table,
    })
}

/// Returns the event type for each attempt's event ID, because attempts do not include the type. One call lists the
/// newest events, which provides most of the types. The remaining events are fetched individually.
pub(super) async fn load_event_types(
    request: &ConsoleRequest,
    attempts: &[Attempt],
) -> Result<BTreeMap<String, String>, Status> {
    let newest = request.call_api(ListEventsRequest::default()).await?.events;
    let mut types: BTreeMap<_, _> = newest
        .into_iter()
        .map(|event| (event.event, event.event_type))
        .collect();
    for attempt in attempts {
        if types.contains_key(&attempt.event) {
            continue;
        }
        match request
            .call_api(GetEventRequest {
                event: attempt.event.clone(),
                ..Default::default()
            })
            .await
        {
            Ok(found) => types.extend(found.event.map(|event| (event.event, event.event_type))),
            // The event may already be deleted, because attempts can be kept for longer than events.
            Err(error) if error.code() == Code::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(types)
}
