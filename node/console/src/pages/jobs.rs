//! Lists bulk jobs, shows a job's progress and outcome, and pauses or cancels it.

use askama::Template;
use pushrail_api::v1::{
    CancelDeadLetterJobRequest, DeadLetterJob, DeadLetterJobKind, DeadLetterJobState,
    GetDeadLetterJobRequest, ListDeadLetterJobsRequest, PauseDeadLetterJobRequest,
    ResumeDeadLetterJobRequest,
};
use tonic::Status;

use crate::frame::{self, Outcome};
use crate::pages::backfill;
use crate::params::invalid;
use crate::view::marks::{Shape, State, Time};
use crate::view::table::{Cell, Row, Table};
use crate::view::words;
use crate::visit::Visit;

const COLUMNS: &[(&str, &str)] = &[
    ("Started", "soft"),
    ("Job", ""),
    ("State", "tight"),
    ("Deliveries", "num"),
    ("Arrived", "num wide"),
    ("By", "soft wide"),
];

#[derive(Template)]
#[template(path = "console/job.html")]
struct JobPage<'a> {
    visit: &'a Visit,
    title: String,
    state: State,
    progress: String,
    started: Time,
    span: Option<(Time, Time)>,
    is_open: bool,
    is_paused: bool,
    /// Whether the page can still change, because the job or its deliveries have not finished.
    refreshes: bool,
    outcome: Vec<(&'static str, String)>,
    has_failures: bool,
    /// Why the job had nothing to send. Empty if the job selected any deliveries.
    why_empty: &'static str,
    skipped: Vec<(String, String)>,
    live: String,
    recover: String,
    backfill: String,
    job: DeadLetterJob,
}

pub(super) async fn table(visit: &Visit) -> Result<Table, Status> {
    let jobs = visit.call(ListDeadLetterJobsRequest::default()).await?.jobs;
    let rows = jobs.iter().map(|job| {
        Row::of([
            Cell::time(job.started),
            Cell::Link(title(job), visit.object("jobs", &job.job)),
            Cell::State(state(job)),
            Cell::Text(progress(job)),
            Cell::Text(
                job.outcome
                    .map(|outcome| words::number(outcome.delivered))
                    .unwrap_or_default(),
            ),
            Cell::text(&job.actor),
        ])
    });
    Ok(Table::new(COLUMNS, rows).empty("No jobs yet. Select a time range above to start a replay."))
}

pub(super) async fn show(visit: &Visit, id: &str) -> Outcome {
    let job = visit
        .call(GetDeadLetterJobRequest {
            job: id.to_owned(),
            ..Default::default()
        })
        .await?
        .job
        .unwrap_or_default();
    let counts = job.outcome.unwrap_or_default();
    let page = JobPage {
        visit,
        title: title(&job),
        state: state(&job),
        progress: progress(&job),
        started: Time::of(job.started),
        span: job
            .since
            .map(|_| (Time::of(job.since), Time::of(job.until.or(job.started)))),
        is_open: matches!(
            job.state(),
            DeadLetterJobState::Running | DeadLetterJobState::Paused
        ),
        is_paused: job.state() == DeadLetterJobState::Paused,
        refreshes: job.ended.is_none() || counts.pending + counts.retrying > 0,
        outcome: outcome(&job),
        has_failures: counts.failed + counts.retrying > 0,
        why_empty: why_empty(&job),
        skipped: backfill::skipped(job.skipped),
        recover: visit.list("recover", &[("destination", &job.destination)]),
        backfill: visit.list("backfill", &[("destination", &job.destination)]),
        live: visit.list("live", &[("destination", &job.destination)]),
        job,
    };
    frame::page(&page.title, &page)
}

/// Redirects to the page of a job that was just started.
pub(super) fn started(visit: &Visit, job: Option<DeadLetterJob>, token: &str) -> Outcome {
    frame::done(&visit.object("jobs", &job.unwrap_or_default().job), "", token)
}

pub(super) async fn act(visit: &Visit, id: &str) -> Outcome {
    let job = id.to_owned();
    let token = match visit.params.get("action") {
        "pause" => {
            visit
                .call(PauseDeadLetterJobRequest {
                    job,
                    ..Default::default()
                })
                .await?
                .token
        }
        "resume" => {
            visit
                .call(ResumeDeadLetterJobRequest {
                    job,
                    ..Default::default()
                })
                .await?
                .token
        }
        "cancel" => {
            visit
                .call(CancelDeadLetterJobRequest {
                    job,
                    ..Default::default()
                })
                .await?
                .token
        }
        _ => return Err(invalid("action", "must be `pause`, `resume` or `cancel`")),
    };
    frame::done(&visit.object("jobs", id), "", &token)
}

fn title(job: &DeadLetterJob) -> String {
    let kind = words::capital(&words::name(job.kind().as_str_name(), "DEAD_LETTER_JOB_KIND_"));
    let at = if job.destination.is_empty() {
        "all destinations"
    } else {
        &job.destination
    };
    format!("{kind} job for {at}")
}

fn state(job: &DeadLetterJob) -> State {
    let counts = job.outcome.unwrap_or_default();
    match job.state() {
        DeadLetterJobState::Done if counts.retrying > 0 => Shape::Retrying.says("retrying"),
        DeadLetterJobState::Done if counts.pending > 0 => Shape::Waiting.says("waiting"),
        DeadLetterJobState::Done if counts.failed > 0 => Shape::Dead.says("done with errors"),
        DeadLetterJobState::Running | DeadLetterJobState::Unspecified => Shape::Retrying.says("running"),
        DeadLetterJobState::Paused => Shape::Waiting.says("paused"),
        DeadLetterJobState::Done => Shape::Delivered.says("done"),
        DeadLetterJobState::Cancelled => Shape::Dead.says("cancelled"),
    }
}

fn progress(job: &DeadLetterJob) -> String {
    let taken = words::number(job.taken);
    job.total.map_or_else(
        || taken.clone(),
        |total| format!("{taken} of {}", words::number(total)),
    )
}

/// Returns the number of the job's deliveries with each outcome, as pairs of a label and a count.
fn outcome(job: &DeadLetterJob) -> Vec<(&'static str, String)> {
    let Some(counts) = job.outcome else {
        return Vec::new();
    };
    let failed = match job.kind() == DeadLetterJobKind::Backfill {
        true => "Failed",
        false => "Failed again",
    };
    let mut all = vec![
        ("Arrived", counts.delivered),
        (failed, counts.failed + counts.retrying),
        ("Not attempted yet", counts.pending),
    ];
    all.extend((counts.cancelled > 0).then_some(("Not sent", counts.cancelled)));
    all.into_iter()
        .map(|(name, count)| (name, words::number(count)))
        .collect()
}

fn why_empty(job: &DeadLetterJob) -> &'static str {
    if job.state() != DeadLetterJobState::Done || job.taken > 0 {
        return "";
    }
    match job.kind() {
        DeadLetterJobKind::Replay if job.since.is_some() => {
            "No delivery in this time range could be replayed. A replay skips deliveries that are still waiting."
        }
        DeadLetterJobKind::Replay => "There were no matching dead letters.",
        DeadLetterJobKind::Retry if job.outcome.is_some() => "No delivery was waiting for a retry.",
        DeadLetterJobKind::Retry => {
            "No delivery was waiting for a later retry. Deliveries that were already due are being sent."
        }
        DeadLetterJobKind::Recover => "No deliveries were waiting, and there were no dead letters.",
        DeadLetterJobKind::Backfill | DeadLetterJobKind::Discard | DeadLetterJobKind::Unspecified => "",
    }
}
