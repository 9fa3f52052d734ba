//! The recent attempts and the last error on a destination's page.

use askama::Template;
use askama::filters::HtmlSafe;
use pushrail_api::v1::{Attempt, AttemptOutcome, Cause, Destination, ListAttemptsRequest};
use tonic::Status;

use crate::pages::{live, timeline};
use crate::request::ConsoleRequest;
use crate::view::table::{Cell, Row, Table};
use crate::view::widgets::{StatusBadge, TimeElement, to_micros};
use crate::view::{advice, backlog, display};

const COLUMNS: &[(&str, &str)] = &[
    ("Time", "soft"),
    ("Event", ""),
    ("Result", "below"),
    ("Latency", "num wide"),
];
/// The number of attempts shown. The page links to the full list.
const ATTEMPTS_SHOWN: u32 = 5;
/// If none of those was sent, this many attempts are searched for real requests.
const ATTEMPTS_SEARCHED: u32 = 100;
/// The number of real requests that then replace the oldest rows.
const REQUESTS_SHOWN: usize = 3;
/// How far back to search for an error that is not among the attempts shown.
const ERROR_AGE_SECONDS_MAX: i64 = 24 * 60 * 60;
/// The number of bytes shown of a failed attempt's response. The event's page shows the rest.
const RESPONSE_BYTES_MAX: usize = 300;

/// A destination's last failure, with advice.
#[derive(Template)]
#[template(path = "console/parts/last_error.html")]
pub(super) struct LastError {
    title: String,
    at: TimeElement,
    response: String,
    advice: &'static str,
    href: String,
    /// Whether the fault seems to persist. Otherwise the error is collapsed.
    is_current: bool,
    is_delivered_since: bool,
    has_backlog: bool,
}

impl HtmlSafe for LastError {}

/// Returns the table of a destination's latest attempts, and its last error.
pub(super) async fn load(
    request: &ConsoleRequest,
    destination: &Destination,
) -> Result<(Table, Option<LastError>), Status> {
    let latest = ListAttemptsRequest {
        destination: destination.destination.clone(),
        page_size: ATTEMPTS_SHOWN,
        ..Default::default()
    };
    let mut found = request.call_api(latest.clone()).await?;
    let mut failed = found.attempts.iter().find(|item| item.failure.is_some()).cloned();
    // Events can expire unsent during an outage. The error to fix is then that of the last real request.
    let cause = destination
        .health
        .as_ref()
        .map(|health| health.last_cause())
        .unwrap_or_default();
    let searches_earlier = match &failed {
        Some(attempt) => attempt.not_sent && cause != Cause::Unspecified,
        None => !found.next_page_token.is_empty(),
    };
    if !found.next_page_token.is_empty() && found.attempts.iter().all(|attempt| attempt.not_sent) {
        let search = ListAttemptsRequest {
            cause: cause.into(),
            page_size: ATTEMPTS_SEARCHED,
            ..latest.clone()
        };
        let mut sent = request.call_api(search).await?.attempts;
        sent.retain(|attempt| !attempt.not_sent);
        sent.truncate(REQUESTS_SHOWN);
        found.attempts.truncate(ATTEMPTS_SHOWN as usize - sent.len());
        found.attempts.extend(sent);
    }
    if searches_earlier {
        let earlier = ListAttemptsRequest {
            outcome: AttemptOutcome::Failed.into(),
            since: Some(prost_types::Timestamp {
                seconds: jiff::Timestamp::now().as_second() - ERROR_AGE_SECONDS_MAX,
                nanos: 0,
            }),
            cause: cause.into(),
            page_size: 1,
            ..latest
        };
        failed = request.call_api(earlier).await?.attempts.pop().or(failed);
    }
    let types = live::load_event_types(request, &found.attempts).await?;
    let rows = found.attempts.iter().map(|attempt| {
        Row::new([
            Cell::time(attempt.started),
            Cell::event_link(
                types.get(&attempt.event).unwrap_or(&attempt.event),
                request.object_url("events", &attempt.event),
            ),
            Cell::State(StatusBadge::for_attempt(attempt)),
            Cell::Text(display::format_latency(attempt)),
        ])
    });
    Ok((
        Table::new(COLUMNS, rows).with_empty_message("No recent attempts. Test events are not listed here."),
        failed.and_then(|attempt| describe_error(request, destination, &attempt)),
    ))
}

fn describe_error(
    request: &ConsoleRequest,
    destination: &Destination,
    attempt: &Attempt,
) -> Option<LastError> {
    let cause = attempt.failure.as_ref()?.cause();
    let health = destination.health.as_ref()?;
    let is_delivered_since = to_micros(health.last_delivered) > to_micros(attempt.recorded);
    Some(LastError {
        title: display::describe_attempt_failure(attempt, cause),
        at: TimeElement::new(attempt.started),
        response: timeline::readable_response(attempt, RESPONSE_BYTES_MAX),
        advice: advice::for_failure(&destination.kind, cause, attempt.status),
        href: request.object_url("events", &attempt.event),
        is_current: health.failures > 0 || (!is_delivered_since && !health.why.is_empty()),
        is_delivered_since,
        has_backlog: request.can_write() && backlog::has_backlog(destination),
    })
}
