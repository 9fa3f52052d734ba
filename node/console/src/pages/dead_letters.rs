//! Lists dead letters by cause, and starts jobs that replay or discard a destination's dead letters.

use std::collections::BTreeMap;

use askama::Template;
use pushrail_api::random_id;
use pushrail_api::v1::{
    Cause, DeadLetter, DeadLetterCause, DeadLetterJobKind, ListDeadLetterCausesRequest,
    ListDeadLettersRequest, StartDeadLetterJobRequest,
};
use tonic::Status;

use crate::page_layout::{self, PageResult};
use crate::pages::replay_choices::ReplayChoices;
use crate::pages::{destinations, jobs};
use crate::params::invalid_field_error;
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::table::{Cell, FilterForm, Row, Table};
use crate::view::widgets::BadgeStyle;

const COLUMNS: &[(&str, &str)] = &[
    ("Failed at", "soft"),
    ("Event", ""),
    ("Destination", ""),
    ("Last result", "below"),
    ("Attempts", "num wide"),
];

#[derive(Template)]
#[template(path = "console/dead_letters.html")]
struct DeadLettersPage<'a> {
    request: &'a ConsoleRequest,
    filters: FilterForm,
    causes: Table,
    letters: Table,
    /// Describes the dead letters that a replay or discard would process, such as "2 dead letters". If it is `None`,
    /// the replay and discard buttons are hidden.
    selection: Option<String>,
    choices: ReplayChoices,
    total: u64,
    request_id: String,
}

pub(super) async fn list(request: &ConsoleRequest) -> PageResult {
    let params = &request.params;
    let destination = params.get_trimmed("destination");
    let cause = params.parse_cause()?;
    let mut counted = count_by_cause(request, &destination).await?;
    let names: BTreeMap<_, _> = counted
        .iter()
        .map(|group| (cause_name(group.cause()), display::describe_cause(group.cause())))
        .collect();
    counted.retain(|group| cause == Cause::Unspecified || group.cause() == cause);
    let total: u64 = counted.iter().map(|group| group.dead).sum();
    let selection = (request.can_write() && !destination.is_empty() && total > 0)
        .then(|| display::count_with_noun(total, "dead letter", "dead letters"));
    let choices = match selection {
        Some(_) => ReplayChoices::load(request, &destination, None).await?,
        None => ReplayChoices::default(),
    };
    let all = destinations::load_first_page(request).await?.destinations;
    let found = request
        .call_api(ListDeadLettersRequest {
            destination,
            cause: cause.into(),
            page_token: params.get_trimmed("page"),
            ..Default::default()
        })
        .await?;
    let rows = found.dead_letters.iter().map(|letter| {
        Row::new([
            Cell::time(letter.died),
            Cell::event_link(&letter.event_type, request.object_url("events", &letter.event)),
            Cell::text(&letter.destination),
            Cell::State(BadgeStyle::Dead.badge(describe_last_result(letter))),
            Cell::text(letter.attempts_made),
        ])
    });
    let options = [("", "All causes")]
        .into_iter()
        .chain(names.iter().map(|(name, text)| (name.as_str(), *text)));
    let page = DeadLettersPage {
        request,
        filters: FilterForm::new(params, "")
            .with_destination_select(&all)
            .with_select("cause", "Cause", options),
        causes: causes_table(request, &counted),
        letters: Table::new(COLUMNS, rows)
            .with_empty_message(
                "No dead letters. A delivery that fails permanently or runs out of retries is kept here until you \
                 replay it, you discard it, or it expires.",
            )
            .with_next_page(params, &found.next_page_token),
        selection,
        choices,
        total,
        request_id: random_id("console"),
    };
    page_layout::render_page("Dead letters", &page)
}

/// Describes why a dead letter failed. One that was never sent can have the cause of the destination's last failure.
fn describe_last_result(letter: &DeadLetter) -> String {
    let failure = display::describe_failure(letter.status, letter.cause());
    if letter.not_sent && letter.cause() != Cause::Expired {
        format!("not sent ({failure})")
    } else {
        failure
    }
}

/// Counts dead letters by cause, with the largest group first. An empty `destination` means all destinations.
pub(super) async fn count_by_cause(
    request: &ConsoleRequest,
    destination: &str,
) -> Result<Vec<DeadLetterCause>, Status> {
    let api_request = ListDeadLetterCausesRequest {
        destination: destination.to_owned(),
        page_size: 1000,
        ..Default::default()
    };
    let mut causes = request.call_api(api_request).await?.causes;
    causes.sort_by_key(|group| std::cmp::Reverse(group.dead));
    Ok(causes)
}

pub(super) fn causes_table(request: &ConsoleRequest, causes: &[DeadLetterCause]) -> Table {
    let rows = causes.iter().map(|group| {
        let href = request.list_url(
            "dead-letters",
            &[
                ("destination", &group.destination),
                ("cause", &cause_name(group.cause())),
            ],
        );
        Row::new([
            Cell::link(display::describe_cause(group.cause()), href),
            Cell::text(&group.destination),
            Cell::Text(display::format_number(group.dead)),
        ])
    });
    Table::new(
        &[("Cause", ""), ("Destination", ""), ("Dead letters", "num")],
        rows,
    )
}

fn cause_name(cause: Cause) -> String {
    display::short_enum_name(cause.as_str_name(), "CAUSE_")
}

pub(super) async fn start_job(request: &ConsoleRequest) -> PageResult {
    let form = &request.params;
    let kind = match form.get("action") {
        "replay" => DeadLetterJobKind::Replay,
        "discard" => DeadLetterJobKind::Discard,
        _ => return Err(invalid_field_error("action", "must be `replay` or `discard`")),
    };
    if kind == DeadLetterJobKind::Discard && !count_matches_displayed_count(request).await? {
        let again = [
            ("destination", form.get("destination")),
            ("cause", form.get("cause")),
            ("done", "recounted"),
        ];
        return page_layout::redirect(&request.list_url("dead-letters", &again));
    }
    let api_request = StartDeadLetterJobRequest {
        kind: kind.into(),
        destination: form.get_trimmed("destination"),
        cause: form.parse_cause()?.into(),
        refilter: kind == DeadLetterJobKind::Replay && form.has("refilter"),
        retransform: kind == DeadLetterJobKind::Replay && form.has("retransform"),
        request_id: form.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    jobs::redirect_to_job(request, response.job, &response.token)
}

/// Returns whether the number of dead letters still matches the number that the visitor saw on the button. A job
/// processes all dead letters that exist when it starts, so without this check it could discard more than the visitor
/// intended.
async fn count_matches_displayed_count(request: &ConsoleRequest) -> Result<bool, Status> {
    let cause = request.params.parse_cause()?;
    let counted = count_by_cause(request, request.params.get("destination")).await?;
    let selection = counted
        .iter()
        .filter(|group| cause == Cause::Unspecified || group.cause() == cause);
    Ok(request.params.get("shown").parse() == Ok(selection.map(|group| group.dead).sum::<u64>()))
}
