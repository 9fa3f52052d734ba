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

use crate::frame::{self, Outcome, Reply};
use crate::pages::{destinations, events, search};
use crate::view::marks::{Figures, State, Track};
use crate::view::table::{Cell, Filters, Row, Table};
use crate::view::words;
use crate::visit::Visit;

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
struct Live {
    figures: Figures,
    filters: Filters,
    rows: Rows,
    is_first_page: bool,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div id="rows" data-version="{{ version }}">{{ table }}</div>"#
)]
struct Rows {
    version: String,
    table: Table,
}

impl HtmlSafe for Rows {}

pub(super) async fn show(visit: &Visit) -> Outcome {
    let found = attempts(visit).await?;
    if found.attempts.is_empty()
        && let Some(page) = search::instead(visit).await?
    {
        return frame::redirect(&page);
    }
    let all = destinations::first(visit).await?;
    let filters = Filters::new(&visit.params, "Event type, status code, ID or any value")
        .select("outcome", "Result", OUTCOMES)
        .destinations(&all.destinations);
    let page = Live {
        figures: figures(visit, &all).await?,
        filters,
        rows: table(visit, &found).await?,
        is_first_page: !visit.params.has("page"),
    };
    frame::page("Live deliveries", &page)
}

/// Returns just the list of attempts, without the rest of the page. Responds with status 204 if the browser already has
/// the current list.
pub(super) async fn rows(visit: &Visit) -> Outcome {
    let found = attempts(visit).await?;
    Ok(Reply::Bare(match version(&found) == visit.params.get("unless") {
        true => StatusCode::NO_CONTENT.into_response(),
        false => Html(table(visit, &found).await?.to_string()).into_response(),
    }))
}

/// Returns only the headline statistics.
pub(super) async fn headline(visit: &Visit) -> Outcome {
    let figures = figures(visit, &destinations::first(visit).await?).await?;
    Ok(Reply::Bare(Html(figures.to_string()).into_response()))
}

async fn figures(visit: &Visit, all: &ListDestinationsResponse) -> Result<Figures, Status> {
    let total = visit
        .call(GetStatsRequest::default())
        .await?
        .total
        .unwrap_or_default();
    let more = if all.next_page_token.is_empty() {
        ""
    } else {
        " or more"
    };
    let sum = |of: fn(&Destination) -> u64| {
        format!("{}{more}", words::number(all.destinations.iter().map(of).sum()))
    };
    Ok(Figures(vec![
        (
            "Delivered in the last hour",
            words::number(total.delivered),
            visit.list("live", &[("outcome", "delivered")]),
        ),
        (
            "Success rate",
            words::success(total.delivered, total.failed_attempts),
            visit.list("live", &[("outcome", "failed")]),
        ),
        (
            "Waiting",
            sum(|one| one.counts.unwrap_or_default().scheduled),
            visit.list("waiting", &[]),
        ),
        (
            "Dead letters",
            sum(|one| one.counts.unwrap_or_default().dead),
            visit.list("dead-letters", &[]),
        ),
        (
            "Unhealthy destinations",
            sum(|one| {
                one.health
                    .as_ref()
                    .is_some_and(|health| health.status() != HealthStatus::Healthy)
                    .into()
            }),
            visit.list("destinations", &[("health", "trouble")]),
        ),
    ]))
}

async fn attempts(visit: &Visit) -> Result<ListAttemptsResponse, Status> {
    let params = &visit.params;
    let mut request = ListAttemptsRequest {
        destination: params.text("destination"),
        page_token: params.text("page"),
        ..Default::default()
    };
    request.set_outcome(match params.get("outcome") {
        "delivered" => AttemptOutcome::Delivered,
        "failed" => AttemptOutcome::Failed,
        _ => AttemptOutcome::Unspecified,
    });
    match params.number("q") {
        Ok(status @ 100..600) => request.status = status,
        Ok(_) | Err(_) => request.event_type = params.text("q"),
    }
    // Search text that is not a valid event type cannot match any attempt. Check for this case here instead of ignoring
    // the API's errors, so that other errors do not look like an empty list.
    if !request.event_type.is_empty() && request.event_type.parse::<EventType>().is_err() {
        return Ok(ListAttemptsResponse::default());
    }
    visit.call(request).await
}

fn version(found: &ListAttemptsResponse) -> String {
    let ids: String = found
        .attempts
        .iter()
        .map(|attempt| attempt.attempt.as_str())
        .collect();
    format!("{:x}", xxh3_64(ids.as_bytes()))
}

async fn table(visit: &Visit, found: &ListAttemptsResponse) -> Result<Rows, Status> {
    let types = event_types(visit, &found.attempts).await?;
    let rows = found.attempts.iter().map(|attempt| Row {
        id: attempt.attempt.clone(),
        cells: vec![
            Cell::time(attempt.started),
            Cell::link(
                types.get(&attempt.event).unwrap_or(&attempt.event),
                visit.object("events", &attempt.event),
            ),
            Cell::text(&attempt.destination),
            Cell::State(State::of_attempt(attempt)),
            Cell::Text(words::length(attempt.took)),
            Cell::Track(Track::of(attempt)),
        ],
    });
    let table = Table::new(COLUMNS, rows).paged(&visit.params, &found.next_page_token);
    let is_filtered = ["q", "outcome", "destination"]
        .iter()
        .any(|name| visit.params.has(name));
    let table = match is_filtered {
        true => table.empty("No attempts match yet. Clear the filters to see all attempts."),
        false => table
            .empty("Deliveries appear here when a published event matches a destination's route.")
            .command(events::example(visit)),
    };
    Ok(Rows {
        version: version(found),
        table,
    })
}

/// Returns the event type for each attempt's event ID, because attempts do not include the type. One call lists the
/// newest events, which provides most of the types. The remaining events are fetched individually.
async fn event_types(visit: &Visit, attempts: &[Attempt]) -> Result<BTreeMap<String, String>, Status> {
    let newest = visit.call(ListEventsRequest::default()).await?.events;
    let mut types: BTreeMap<_, _> = newest
        .into_iter()
        .map(|event| (event.event, event.event_type))
        .collect();
    for attempt in attempts {
        if types.contains_key(&attempt.event) {
            continue;
        }
        match visit
            .call(GetEventRequest {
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
