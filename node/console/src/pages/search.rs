//! The Events page with its search box, and the helpers that make the search boxes of other pages accept any text.
//!
//! Invariant: a search or a filter that the API rejects is explained on its own page, next to the search box.

use std::time::{Duration, Instant};

use askama::Template;
use jiff::tz::TimeZone;
use pushrail_api::v1::{Event, EventOutcome, GetEventRequest, ListEventsRequest, ListEventsResponse};
use pushrail_api::{convert, failure, reasons};
use pushrail_model::event::EventType;
use pushrail_model::search::SearchQuery;
use tonic::{Code, Status};

use crate::page_layout::{self, PageResult};
use crate::pages::events;
use crate::params::{Params, invalid_field_error};
use crate::request::{ConsoleRequest, tenant_base_path};
use crate::view::display;
use crate::view::table::{Cell, Row, Table};
use crate::view::widgets::TimeElement;

/// The number of events on a page.
const PAGE_SIZE: u32 = 50;
/// How long one page view scans for matches before it stops and offers to continue the search.
const SCAN_TIME: Duration = Duration::from_secs(1);
/// The maximum number of indexed searches that are run to supplement an unfinished scan.
const INDEXED_QUERIES_MAX: usize = 4;

const COLUMNS: &[(&str, &str)] = &[
    ("Time", "soft"),
    ("Type", ""),
    ("Attributes", "soft below"),
    ("ID", "id soft wide"),
];
/// The values and labels of the outcome filter.
const OUTCOMES: [(&str, &str); 6] = [
    ("", "Any outcome"),
    ("delivered", "Delivered"),
    ("waiting", "Waiting"),
    ("failed", "Failed"),
    ("cancelled", "Cancelled"),
    ("unrouted", "No matching route"),
];
/// The values and labels of the time filter. Each value is the length of a period that ends now.
const RANGES: [(&str, &str); 5] = [
    ("", "Any time"),
    ("1h", "Last hour"),
    ("24h", "Last 24 hours"),
    ("7d", "Last 7 days"),
    ("30d", "Last 30 days"),
];

/// An option of a drop-down list: its value, its label, and whether it is selected.
type SelectOption = (&'static str, &'static str, bool);

#[derive(Template)]
#[template(path = "console/events.html")]
struct EventsPage<'a> {
    params: &'a Params,
    /// The name, label and options of each drop-down list.
    selects: [(&'static str, &'static str, Vec<SelectOption>); 2],
    /// Why the search was rejected. Empty if it ran.
    problem: String,
    /// How far back in time the scan got, if it stopped before the page was full.
    searched_to: Option<TimeElement>,
    /// The indexed searches that were run to add matches older than `searched_to`.
    indexed: String,
    table: Table,
}

pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    if let Some(page) = find_event_url(request).await? {
        return page_layout::redirect(&page);
    }
    let mut params = request.params.clone();
    // Links from earlier versions select unrouted events with the `unrouted` parameter. Convert it to the `outcome`
    // filter.
    if params.has("unrouted") {
        params.set("outcome", "unrouted");
    }
    let (found, problem) = empty_if_rejected(search(request, &mut params).await)?;
    let filters = ["q", "outcome", "range", "since", "until"];
    let table = Table::new(
        COLUMNS,
        found.events.iter().map(|event| event_row(request, event)),
    );
    let table = match SearchQuery::parse(params.get("q")) {
        Some(SearchQuery::Event(_)) => table.with_empty_message(
            "No event has this ID. If the event is old, it may have been deleted after its retention period.",
        ),
        Some(_) | None if filters.iter().any(|name| params.has(name)) => table.with_empty_message(
            "No events match. Search for an attribute value such as an order number or an email address, an \
             event type such as order.*, or an event ID.",
        ),
        Some(_) | None => table
            .with_empty_message("Events appear here once they are published.")
            .with_command_when_empty(events::example_publish_command(request)),
    };
    let select = |name: &'static str, label: &'static str, options: &[(&'static str, &'static str)]| {
        let options = options
            .iter()
            .copied()
            .map(|(value, text)| (value, text, value == params.get(name)));
        (name, label, options.collect())
    };
    let page = EventsPage {
        params: &params,
        selects: [
            select("outcome", "Outcome", &OUTCOMES),
            select("range", "Time", &RANGES),
        ],
        problem,
        searched_to: found.searched_to.map(|time| TimeElement::new(Some(time))),
        indexed: found.indexed_queries.join(" or "),
        table: table.with_next_page(&params, &found.next_page_token),
    };
    page_layout::render_page("Events", &page)
}

/// If the search box contains the ID of an event that the visitor may see, in any tenant, returns the event's page.
pub(super) async fn find_event_url(request: &ConsoleRequest) -> Result<Option<String>, Status> {
    let Some(SearchQuery::Event(id)) = SearchQuery::parse(request.params.get("q")) else {
        return Ok(None);
    };
    let api_request = GetEventRequest {
        event: id.to_string(),
        ..Default::default()
    };
    match request.call_api_for_tenant("", api_request).await {
        Ok(found) => {
            // The portal's responses omit the tenant.
            let event = found.event.unwrap_or_default();
            let base = tenant_base_path(request.own_tenant().unwrap_or(&event.tenant));
            Ok(Some(format!("{base}/events/{id}")))
        }
        Err(error) if matches!(error.code(), Code::NotFound | Code::InvalidArgument) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the URL of the event search for the same text, if that is probably what the visitor meant. A page calls this
/// when its own search finds nothing.
///
/// A status code or a dotted event type is a normal search on the calling page. For such text, the URL is returned only
/// if the event search may find it somewhere other than in an event's type.
pub(super) async fn fallback_search_url(request: &ConsoleRequest) -> Result<Option<String>, Status> {
    let query = request.params.get_trimmed("q");
    if query.is_empty() {
        return Ok(None);
    }
    let is_status = matches!(query.parse::<u16>(), Ok(100..600));
    if is_status || (query.contains('.') && query.parse::<EventType>().is_ok()) {
        let api_request = ListEventsRequest {
            query: query.clone(),
            page_size: 1,
            ..Default::default()
        };
        let found = request.call_api(api_request).await?;
        let is_its_type = found.events.first().map(|event| event.event_type == query);
        if is_its_type.unwrap_or(found.indexed_queries.is_empty()) {
            return Ok(None);
        }
    }
    Ok(Some(request.list_url("events", &[("q", &query)])))
}

/// If the API rejected a search or a filter, returns an empty list and a sentence that explains the rejection.
pub(super) fn empty_if_rejected<T: Default>(result: Result<T, Status>) -> Result<(T, String), Status> {
    let error = match result {
        Ok(found) => return Ok((found, String::new())),
        Err(error) => error,
    };
    let is_unknown = failure::reason(&error).as_deref() == Some(reasons::DESTINATION_NOT_FOUND.name);
    if is_unknown || error.code() == Code::InvalidArgument {
        Ok((T::default(), display::to_sentence(error.message())))
    } else {
        Err(error)
    }
}

/// Scans events until the page is full or `SCAN_TIME` has passed. If the scan is unfinished, also adds the matches from
/// indexed searches.
async fn search(request: &ConsoleRequest, params: &mut Params) -> Result<ListEventsResponse, Status> {
    let api_request = build_request(params)?;
    let started_at = Instant::now();
    let mut found = request.call_api(api_request.clone()).await?;
    let remaining = |found: &ListEventsResponse| {
        PAGE_SIZE.saturating_sub(found.events.len().try_into().unwrap_or(PAGE_SIZE))
    };
    while remaining(&found) > 0 && !found.next_page_token.is_empty() && started_at.elapsed() < SCAN_TIME {
        let next = ListEventsRequest {
            page_size: remaining(&found),
            page_token: found.next_page_token.clone(),
            ..api_request.clone()
        };
        let next = request.call_api(next).await?;
        found.events.extend(next.events);
        (found.next_page_token, found.searched_to) = (next.next_page_token, next.searched_to);
    }
    if remaining(&found) == 0 || found.next_page_token.is_empty() {
        found.searched_to = None;
        found.indexed_queries.clear();
    }
    found.indexed_queries.truncate(INDEXED_QUERIES_MAX);
    for query in &found.indexed_queries {
        let indexed = ListEventsRequest {
            query: query.clone(),
            ..api_request.clone()
        };
        found.events.extend(request.call_api(indexed).await?.events);
    }
    found.events.sort_by(|first, other| other.event.cmp(&first.event));
    found.events.dedup_by(|first, other| first.event == other.event);
    Ok(found)
}

/// Builds the request for the first call of a search. A page token is valid only with an unchanged filter, so a
/// relative time range is converted to a fixed start time. That time is stored in `params`, from which the link to the
/// next page is built.
fn build_request(params: &mut Params) -> Result<ListEventsRequest, Status> {
    if let Some(range) = params.parse_duration("range")?
        && !params.has("start")
    {
        let range = Duration::try_from(range).unwrap_or_default();
        let now = Duration::try_from(jiff::Timestamp::now().as_duration()).unwrap_or_default();
        params.set("start", now.saturating_sub(range).as_micros());
    }
    let outcome = match params.get("outcome") {
        "" => Some(EventOutcome::Unspecified),
        name => EventOutcome::from_str_name(&format!("EVENT_OUTCOME_{}", name.to_uppercase())),
    };
    let outcome = outcome.ok_or_else(|| {
        invalid_field_error(
            "outcome",
            "must be `delivered`, `waiting`, `failed`, `cancelled` or `unrouted`",
        )
    })?;
    let since = parse_datetime(params, "since")?;
    let until = parse_datetime(params, "until")?;
    if let (Some(since), Some(until)) = (&since, &until)
        && convert::moment_of(since) >= convert::moment_of(until)
    {
        return Err(Status::invalid_argument(
            "the end of the time range must be after its start",
        ));
    }
    let since = since.into_iter().chain(params.parse_time("start")?);
    Ok(ListEventsRequest {
        query: params.get_trimmed("q"),
        outcome: outcome.into(),
        since: since.max_by_key(convert::moment_of),
        until,
        page_size: PAGE_SIZE,
        page_token: params.get_trimmed("page"),
        ..Default::default()
    })
}

/// Parses the value of a date and time control, which the page submits in UTC.
fn parse_datetime(params: &Params, name: &str) -> Result<Option<prost_types::Timestamp>, Status> {
    if !params.has(name) {
        return Ok(None);
    }
    let civil = params.get_trimmed(name).parse::<jiff::civil::DateTime>().ok();
    let time = civil.and_then(|civil| TimeZone::UTC.to_timestamp(civil).ok());
    let time =
        time.ok_or_else(|| invalid_field_error(name, "must be a date and a time, such as 2026-03-01T09:30"))?;
    Ok(Some(prost_types::Timestamp {
        seconds: time.as_second().max(0),
        nanos: 0,
    }))
}

fn event_row(request: &ConsoleRequest, event: &Event) -> Row {
    let attributes = event.attributes.iter();
    let attributes: Vec<String> = attributes
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    Row::new([
        Cell::time(event.accepted),
        Cell::event_link(&event.event_type, request.object_url("events", &event.event)),
        Cell::Text(display::format_body(attributes.join(", ").as_bytes(), 120)),
        Cell::text(&event.event),
    ])
}
