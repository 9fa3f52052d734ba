//! Lists bulk jobs, shows the progress of a job, and pauses or cancels it.

use askama::Template;
use pushrail_api::v1::{
    CancelDeadLetterJobRequest, DeadLetterJob, DeadLetterJobState, GetDeadLetterJobRequest,
    ListDeadLetterJobsRequest, PauseDeadLetterJobRequest, ResumeDeadLetterJobRequest,
};
use tonic::Status;

use crate::frame::{self, Outcome};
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
    live: String,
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
        live: visit.list("live", &[("destination", &job.destination)]),
        job,
    };
    frame::page(&page.title, &page)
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
    match job.state() {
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
