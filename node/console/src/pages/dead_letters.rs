//! Lists dead letters by cause, and starts jobs that replay or discard a destination's dead letters.

use std::collections::BTreeMap;

use askama::Template;
use pushrail_api::random_id;
use pushrail_api::v1::{
    Cause, DeadLetterCause, DeadLetterJobKind, ListDeadLetterCausesRequest, ListDeadLettersRequest,
    StartDeadLetterJobRequest,
};
use tonic::Status;

use crate::frame::{self, Outcome};
use crate::pages::replay_choices::ReplayChoices;
use crate::pages::{destinations, jobs};
use crate::params::invalid;
use crate::view::marks::Shape;
use crate::view::table::{Cell, Filters, Row, Table};
use crate::view::words;
use crate::visit::Visit;

const COLUMNS: &[(&str, &str)] = &[
    ("Failed at", "soft"),
    ("Event", ""),
    ("Destination", ""),
    ("Last result", "below"),
    ("Attempts", "num wide"),
];

#[derive(Template)]
#[template(path = "console/dead_letters.html")]
struct DeadLetters<'a> {
    visit: &'a Visit,
    filters: Filters,
    causes: Table,
    letters: Table,
    /// Describes the dead letters that a replay or discard would process, such as "2 dead letters". If it is `None`,
    /// the replay and discard buttons are hidden.
    chosen: Option<String>,
    choices: ReplayChoices,
    total: u64,
    request_id: String,
}

pub(super) async fn list(visit: &Visit) -> Outcome {
    let params = &visit.params;
    let (destination, cause) = (params.text("destination"), params.cause()?);
    let mut counted = causes(visit, &destination).await?;
    let names: BTreeMap<_, _> = counted
        .iter()
        .map(|one| (name(one.cause()), words::cause(one.cause())))
        .collect();
    counted.retain(|one| cause == Cause::Unspecified || one.cause() == cause);
    let total: u64 = counted.iter().map(|one| one.dead).sum();
    let chosen = (visit.writes() && !destination.is_empty() && total > 0)
        .then(|| words::count(total, "dead letter", "dead letters"));
    let choices = match chosen {
        Some(_) => ReplayChoices::load(visit, &destination, None).await?,
        None => ReplayChoices::default(),
    };
    let all = destinations::first(visit).await?.destinations;
    let found = visit
        .call(ListDeadLettersRequest {
            destination,
            cause: cause.into(),
            page_token: params.text("page"),
            ..Default::default()
        })
        .await?;
    let rows = found.dead_letters.iter().map(|letter| {
        Row::of([
            Cell::time(letter.died),
            Cell::link(&letter.event_type, visit.object("events", &letter.event)),
            Cell::text(&letter.destination),
            Cell::State(Shape::Dead.says(words::failure(letter.status, letter.cause()))),
            Cell::text(letter.attempts_made),
        ])
    });
    let options = [("", "All causes")]
        .into_iter()
        .chain(names.iter().map(|(name, text)| (name.as_str(), *text)));
    let page = DeadLetters {
        visit,
        filters: Filters::new(params, "")
            .destinations(&all)
            .select("cause", "Cause", options),
        causes: by_cause(visit, &counted),
        letters: Table::new(COLUMNS, rows)
            .empty(
                "No dead letters. A delivery that fails permanently or runs out of retries is kept here until you \
                 replay it, you discard it, or it expires.",
            )
            .paged(params, &found.next_page_token),
        chosen,
        choices,
        total,
        request_id: random_id("console"),
    };
    frame::page("Dead letters", &page)
}

/// Counts dead letters by cause, with the largest group first. An empty `destination` means all destinations.
pub(super) async fn causes(visit: &Visit, destination: &str) -> Result<Vec<DeadLetterCause>, Status> {
    let request = ListDeadLetterCausesRequest {
        destination: destination.to_owned(),
        page_size: 1000,
        ..Default::default()
    };
    let mut causes = visit.call(request).await?.causes;
    causes.sort_by_key(|one| std::cmp::Reverse(one.dead));
    Ok(causes)
}

pub(super) fn by_cause(visit: &Visit, causes: &[DeadLetterCause]) -> Table {
    let rows = causes.iter().map(|one| {
        let href = visit.list(
            "dead-letters",
            &[("destination", &one.destination), ("cause", &name(one.cause()))],
        );
        Row::of([
            Cell::link(words::cause(one.cause()), href),
            Cell::text(&one.destination),
            Cell::Text(words::number(one.dead)),
        ])
    });
    Table::new(
        &[("Cause", ""), ("Destination", ""), ("Dead letters", "num")],
        rows,
    )
}

fn name(cause: Cause) -> String {
    words::name(cause.as_str_name(), "CAUSE_")
}

pub(super) async fn start(visit: &Visit) -> Outcome {
    let form = &visit.params;
    let kind = match form.get("action") {
        "replay" => DeadLetterJobKind::Replay,
        "discard" => DeadLetterJobKind::Discard,
        _ => return Err(invalid("action", "must be `replay` or `discard`")),
    };
    if kind == DeadLetterJobKind::Discard && !is_as_shown(visit).await? {
        let again = [
            ("destination", form.get("destination")),
            ("cause", form.get("cause")),
            ("done", "recounted"),
        ];
        return frame::redirect(&visit.list("dead-letters", &again));
    }
    let request = StartDeadLetterJobRequest {
        kind: kind.into(),
        destination: form.text("destination"),
        cause: form.cause()?.into(),
        refilter: kind == DeadLetterJobKind::Replay && form.has("refilter"),
        retransform: kind == DeadLetterJobKind::Replay && form.has("retransform"),
        request_id: form.text("request_id"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    jobs::started(visit, answer.job, &answer.token)
}

/// Returns whether the number of dead letters still matches the number that the visitor saw on the button. A job
/// processes all dead letters that exist when it starts, so without this check it could discard more than the visitor
/// intended.
async fn is_as_shown(visit: &Visit) -> Result<bool, Status> {
    let cause = visit.params.cause()?;
    let counted = causes(visit, visit.params.get("destination")).await?;
    let chosen = counted
        .iter()
        .filter(|one| cause == Cause::Unspecified || one.cause() == cause);
    Ok(visit.params.get("shown").parse() == Ok(chosen.map(|one| one.dead).sum::<u64>()))
}
