//! The page for catching up after an outage. It shows the deliveries that a destination has missed, and has one button
//! that sends them all.

use askama::Template;
use pushrail_api::random_id;
use pushrail_api::v1::{
    DeadLetterJobKind, Destination, DestinationState, RecoverDeliveriesRequest, ResumeDestinationRequest,
    RetryAllDeliveriesRequest, StartDeadLetterJobRequest,
};
use pushrail_model::format::FORMAT_V3;

use crate::frame::{self, Outcome};
use crate::pages::replay_choices::ReplayChoices;
use crate::pages::{destination, destinations, jobs};
use crate::view::backlog::is_behind;
use crate::view::marks::{Figures, State};
use crate::view::table::{Cell, ListPage, Row, Table};
use crate::view::words;
use crate::visit::Visit;

const COLUMNS: &[(&str, &str)] = &[
    ("Destination", ""),
    ("State", "tight"),
    ("Waiting", "num"),
    ("Dead letters", "num"),
];

#[derive(Template)]
#[template(path = "console/recover.html")]
struct RecoverPage<'a> {
    visit: &'a Visit,
    id: String,
    href: String,
    backfill: String,
    state: State,
    why: String,
    figures: Figures,
    is_paused: bool,
    is_disabled: bool,
    /// The label of the button, or `None` if there is nothing to do.
    action: Option<String>,
    choices: ReplayChoices,
    request_id: String,
}

/// Shows the recovery page for the destination in the URL. If the URL has no destination, lists the destinations that
/// need recovery.
pub(super) async fn show(visit: &Visit) -> Outcome {
    if visit.params.has("destination") {
        let (destination, _) = destination::load(visit, visit.params.get("destination")).await?;
        return page(visit, &destination).await;
    }
    let listed = destinations::first(visit).await?;
    let (is_complete, mut behind) = (listed.next_page_token.is_empty(), listed.destinations);
    behind.retain(is_behind);
    if is_complete && let [only] = behind.as_slice() {
        return page(visit, only).await;
    }
    let rows = behind.iter().map(|one| {
        let (id, counts) = (one.destination.as_str(), one.counts.unwrap_or_default());
        Row::of([
            Cell::link(id, visit.list("recover", &[("destination", id)])),
            Cell::State(State::of_destination(one)),
            Cell::Text(words::number(counts.scheduled)),
            Cell::Text(words::number(counts.dead)),
        ])
    });
    let table = Table::new(COLUMNS, rows).empty(
        "Nothing to recover. After an outage of your endpoint, you can send the missed events from here.",
    );
    ListPage {
        title: "Recover",
        warning: match is_complete {
            true => String::new(),
            false => "Only the first 1,000 destinations were checked. To recover any other destination, open its page."
                .to_owned(),
        },
        table,
        ..Default::default()
    }
    .show()
}

async fn page(visit: &Visit, destination: &Destination) -> Outcome {
    let (id, counts) = (
        destination.destination.as_str(),
        destination.counts.unwrap_or_default(),
    );
    let list = |page| visit.list(page, &[("destination", id)]);
    let is_paused = destination.state() == DestinationState::Paused;
    let is_disabled = destination.state() == DestinationState::Disabled;
    let total = counts.scheduled + counts.dead;
    let events = words::count(total, "event", "events");
    let action = match (total, is_paused, is_disabled) {
        (0, _, true) => Some("Enable the destination".to_owned()),
        (0, _, false) => None,
        (_, true, _) => Some(format!("Resume and send {events}")),
        (_, _, true) => Some(format!("Enable and send {events}")),
        (_, false, false) => Some(format!("Send {events} now")),
    };
    let page = RecoverPage {
        visit,
        id: id.to_owned(),
        href: visit.object("destinations", id),
        backfill: list("backfill"),
        state: State::of_destination(destination),
        why: destination.health.clone().unwrap_or_default().why,
        figures: Figures(vec![
            ("Waiting", words::number(counts.scheduled), list("waiting")),
            ("Dead letters", words::number(counts.dead), list("dead-letters")),
        ]),
        is_paused,
        is_disabled,
        action,
        choices: ReplayChoices::load(visit, id, None).await?,
        request_id: random_id("console"),
    };
    frame::page("Recover", &page)
}

pub(super) async fn start(visit: &Visit) -> Outcome {
    if visit.console.backend.data_format() < FORMAT_V3 {
        return start_separately(visit).await;
    }
    let form = &visit.params;
    let request = RecoverDeliveriesRequest {
        destination: form.text("destination"),
        resume: form.has("resume"),
        retransform: form.has("retransform"),
        refilter: form.has("refilter"),
        request_id: form.text("request_id"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    jobs::started(visit, answer.job, &answer.token)
}

/// Recovers a destination with two jobs, because a cluster below data format 3 has no job that does both.
async fn start_separately(visit: &Visit) -> Outcome {
    let form = &visit.params;
    let (destination, request_id) = (form.text("destination"), form.text("request_id"));
    if form.has("resume") || form.has("enable") {
        let request = ResumeDestinationRequest {
            destination: destination.clone(),
            request_id: request_id.clone(),
            ..Default::default()
        };
        visit.call(request).await?;
    }
    let retry = RetryAllDeliveriesRequest {
        destination: destination.clone(),
        request_id: format!("{request_id}-retry"),
        ..Default::default()
    };
    visit.call(retry).await?;
    let replay = StartDeadLetterJobRequest {
        kind: DeadLetterJobKind::Replay.into(),
        destination,
        retransform: form.has("retransform"),
        request_id,
        ..Default::default()
    };
    let token = visit.call(replay).await?.token;
    frame::done(&visit.list("replay", &[]), "recovering", &token)
}

/// Retries all of a destination's waiting deliveries now.
pub(super) async fn retry_all(visit: &Visit) -> Outcome {
    let request = RetryAllDeliveriesRequest {
        destination: visit.params.text("destination"),
        request_id: visit.params.text("request_id"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    jobs::started(visit, answer.job, &answer.token)
}
