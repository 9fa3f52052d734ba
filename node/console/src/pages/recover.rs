//! The page for catching up after an outage. It shows the deliveries that a destination has missed, and has one button
//! that sends them all.

use askama::Template;
use pushrail_api::random_id;
use pushrail_api::v1::{
    DeadLetterJobKind, Destination, DestinationState, RecoverDeliveriesRequest, ResumeDestinationRequest,
    RetryAllDeliveriesRequest, StartDeadLetterJobRequest,
};
use pushrail_model::format::FORMAT_V3;

use crate::page_layout::{self, PageResult};
use crate::pages::replay_choices::ReplayChoices;
use crate::pages::{destination, destinations, jobs};
use crate::request::ConsoleRequest;
use crate::view::backlog::has_backlog;
use crate::view::display;
use crate::view::table::{Cell, ListPage, Row, Table};
use crate::view::widgets::{HeadlineMetrics, StatusBadge};

const COLUMNS: &[(&str, &str)] = &[
    ("Destination", ""),
    ("State", "tight"),
    ("Waiting", "num"),
    ("Dead letters", "num"),
];

#[derive(Template)]
#[template(path = "console/recover.html")]
struct RecoverPage<'a> {
    request: &'a ConsoleRequest,
    id: String,
    href: String,
    backfill: String,
    state: StatusBadge,
    reason: String,
    metrics: HeadlineMetrics,
    is_paused: bool,
    is_disabled: bool,
    /// The label of the button, or `None` if there is nothing to do.
    action: Option<String>,
    choices: ReplayChoices,
    request_id: String,
}

/// Shows the recovery page for the destination in the URL. If the URL has no destination, lists the destinations that
/// need recovery.
pub(super) async fn show(request: &ConsoleRequest) -> PageResult {
    if request.params.has("destination") {
        let (destination, _) =
            destination::load_with_kind(request, request.params.get("destination")).await?;
        return render(request, &destination).await;
    }
    let listed = destinations::load_first_page(request).await?;
    let is_complete = listed.next_page_token.is_empty();
    let mut behind = listed.destinations;
    behind.retain(has_backlog);
    if is_complete && let [only] = behind.as_slice() {
        return render(request, only).await;
    }
    let rows = behind.iter().map(|item| {
        let id = item.destination.as_str();
        let counts = item.counts.unwrap_or_default();
        Row::new([
            Cell::link(id, request.list_url("recover", &[("destination", id)])),
            Cell::State(StatusBadge::for_destination(item)),
            Cell::Text(display::format_number(counts.scheduled)),
            Cell::Text(display::format_number(counts.dead)),
        ])
    });
    let table = Table::new(COLUMNS, rows).with_empty_message(
        "Nothing to recover. After an outage of your endpoint, you can send the missed events from here.",
    );
    ListPage {
        title: "Recover",
        warning: if is_complete {
            String::new()
        } else {
            "Only the first 1,000 destinations were checked. To recover any other destination, open its page."
                .to_owned()
        },
        table,
        ..Default::default()
    }
    .show()
}

async fn render(request: &ConsoleRequest, destination: &Destination) -> PageResult {
    let id = destination.destination.as_str();
    let counts = destination.counts.unwrap_or_default();
    let list = |page| request.list_url(page, &[("destination", id)]);
    let is_paused = destination.state() == DestinationState::Paused;
    let is_disabled = destination.state() == DestinationState::Disabled;
    let total = counts.scheduled + counts.dead;
    let events = display::count_with_noun(total, "event", "events");
    let action = match (total, is_paused, is_disabled) {
        (0, _, true) => Some("Enable the destination".to_owned()),
        (0, _, false) => None,
        (_, true, _) => Some(format!("Resume and send {events}")),
        (_, _, true) => Some(format!("Enable and send {events}")),
        (_, false, false) => Some(format!("Send {events} now")),
    };
    let page = RecoverPage {
        request,
        id: id.to_owned(),
        href: request.object_url("destinations", id),
        backfill: list("backfill"),
        state: StatusBadge::for_destination(destination),
        reason: destination.health.clone().unwrap_or_default().why,
        metrics: HeadlineMetrics(vec![
            (
                "Waiting",
                display::format_number(counts.scheduled),
                list("waiting"),
            ),
            (
                "Dead letters",
                display::format_number(counts.dead),
                list("dead-letters"),
            ),
        ]),
        is_paused,
        is_disabled,
        action,
        choices: ReplayChoices::load(request, id, None).await?,
        request_id: random_id("console"),
    };
    page_layout::render_page("Recover", &page)
}

pub(super) async fn start(request: &ConsoleRequest) -> PageResult {
    if request.console.backend.data_format() < FORMAT_V3 {
        return start_as_two_jobs(request).await;
    }
    let form = &request.params;
    let api_request = RecoverDeliveriesRequest {
        destination: form.get_trimmed("destination"),
        resume: form.has("resume"),
        retransform: form.has("retransform"),
        refilter: form.has("refilter"),
        request_id: form.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    jobs::redirect_to_job(request, response.job, &response.token)
}

/// Recovers a destination with two jobs, because a cluster below data format 3 has no job that does both.
async fn start_as_two_jobs(request: &ConsoleRequest) -> PageResult {
    let form = &request.params;
    let destination = form.get_trimmed("destination");
    let request_id = form.get_trimmed("request_id");
    if form.has("resume") || form.has("enable") {
        let api_request = ResumeDestinationRequest {
            destination: destination.clone(),
            request_id: request_id.clone(),
            ..Default::default()
        };
        request.call_api(api_request).await?;
    }
    let retry = RetryAllDeliveriesRequest {
        destination: destination.clone(),
        request_id: format!("{request_id}-retry"),
        ..Default::default()
    };
    request.call_api(retry).await?;
    let replay = StartDeadLetterJobRequest {
        kind: DeadLetterJobKind::Replay.into(),
        destination,
        retransform: form.has("retransform"),
        request_id,
        ..Default::default()
    };
    let token = request.call_api(replay).await?.token;
    page_layout::redirect_after_change(&request.list_url("replay", &[]), "recovering", &token)
}

/// Retries all of a destination's waiting deliveries now.
pub(super) async fn retry_all(request: &ConsoleRequest) -> PageResult {
    let api_request = RetryAllDeliveriesRequest {
        destination: request.params.get_trimmed("destination"),
        request_id: request.params.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    jobs::redirect_to_job(request, response.job, &response.token)
}
