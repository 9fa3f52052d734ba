//! Lists bulk jobs, shows a job's progress and outcome, and pauses or cancels it.

use askama::Template;
use pushrail_api::v1::{
    CancelDeadLetterJobRequest, DeadLetterJob, DeadLetterJobKind, DeadLetterJobState,
    GetDeadLetterJobRequest, ListDeadLetterJobsRequest, PauseDeadLetterJobRequest,
    ResumeDeadLetterJobRequest,
};
use tonic::Status;

use crate::page_layout::{self, PageResult};
use crate::pages::backfill;
use crate::params::invalid_field_error;
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::table::{Cell, Row, Table};
use crate::view::widgets::{BadgeStyle, StatusBadge, TimeElement};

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
    request: &'a ConsoleRequest,
    title: String,
    state: StatusBadge,
    progress: String,
    started: TimeElement,
    span: Option<(TimeElement, TimeElement)>,
    is_open: bool,
    is_paused: bool,
    /// Whether the page can still change, because the job or its deliveries have not finished.
    refreshes: bool,
    outcome: Vec<(&'static str, String)>,
    has_failures: bool,
    /// Why the job had nothing to send. Empty if the job selected any deliveries.
    empty_reason: &'static str,
    skipped: Vec<(String, String)>,
    live: String,
    recover: String,
    backfill: String,
    job: DeadLetterJob,
}

pub(super) async fn jobs_table(request: &ConsoleRequest) -> Result<Table, Status> {
    let jobs = request.call_api(ListDeadLetterJobsRequest::default()).await?.jobs;
    let rows = jobs.iter().map(|job| {
        Row::new([
            Cell::time(job.started),
            Cell::Link(job_title(job), request.object_url("jobs", &job.job)),
            Cell::State(job_badge(job)),
            Cell::Text(format_progress(job)),
            Cell::Text(
                job.outcome
                    .map(|outcome| display::format_number(outcome.delivered))
                    .unwrap_or_default(),
            ),
            Cell::text(&job.actor),
        ])
    });
    Ok(Table::new(COLUMNS, rows)
        .with_empty_message("No jobs yet. Select a time range above to start a replay."))
}

pub(super) async fn show(request: &ConsoleRequest, id: &str) -> PageResult {
    let job = request
        .call_api(GetDeadLetterJobRequest {
            job: id.to_owned(),
            ..Default::default()
        })
        .await?
        .job
        .unwrap_or_default();
    let counts = job.outcome.unwrap_or_default();
    let page = JobPage {
        request,
        title: job_title(&job),
        state: job_badge(&job),
        progress: format_progress(&job),
        started: TimeElement::new(job.started),
        span: job.since.map(|_| {
            (
                TimeElement::new(job.since),
                TimeElement::new(job.until.or(job.started)),
            )
        }),
        is_open: matches!(
            job.state(),
            DeadLetterJobState::Running | DeadLetterJobState::Paused
        ),
        is_paused: job.state() == DeadLetterJobState::Paused,
        refreshes: job.ended.is_none() || counts.pending + counts.retrying > 0,
        outcome: outcome_counts(&job),
        has_failures: counts.failed + counts.retrying > 0,
        empty_reason: empty_job_reason(&job),
        skipped: backfill::skip_reasons(job.skipped),
        recover: request.list_url("recover", &[("destination", &job.destination)]),
        backfill: request.list_url("backfill", &[("destination", &job.destination)]),
        live: request.list_url("live", &[("destination", &job.destination)]),
        job,
    };
    page_layout::render_page(&page.title, &page)
}

/// Redirects to the page of a job that was just started.
pub(super) fn redirect_to_job(
    request: &ConsoleRequest,
    job: Option<DeadLetterJob>,
    token: &str,
) -> PageResult {
    page_layout::redirect_after_change(
        &request.object_url("jobs", &job.unwrap_or_default().job),
        "",
        token,
    )
}

pub(super) async fn handle_action(request: &ConsoleRequest, id: &str) -> PageResult {
    let job = id.to_owned();
    let token = match request.params.get("action") {
        "pause" => {
            request
                .call_api(PauseDeadLetterJobRequest {
                    job,
                    ..Default::default()
                })
                .await?
                .token
        }
        "resume" => {
            request
                .call_api(ResumeDeadLetterJobRequest {
                    job,
                    ..Default::default()
                })
                .await?
                .token
        }
        "cancel" => {
            request
                .call_api(CancelDeadLetterJobRequest {
                    job,
                    ..Default::default()
                })
                .await?
                .token
        }
        _ => {
            return Err(invalid_field_error(
                "action",
                "must be `pause`, `resume` or `cancel`",
            ));
        }
    };
    page_layout::redirect_after_change(&request.object_url("jobs", id), "", &token)
}

fn job_title(job: &DeadLetterJob) -> String {
    let kind = display::capitalize(&display::short_enum_name(
        job.kind().as_str_name(),
        "DEAD_LETTER_JOB_KIND_",
    ));
    let at = if job.destination.is_empty() {
        "all destinations"
    } else {
        &job.destination
    };
    format!("{kind} job for {at}")
}

fn job_badge(job: &DeadLetterJob) -> StatusBadge {
    let counts = job.outcome.unwrap_or_default();
    match job.state() {
        DeadLetterJobState::Done if counts.retrying > 0 => BadgeStyle::Retrying.badge("retrying"),
        DeadLetterJobState::Done if counts.pending > 0 => BadgeStyle::Waiting.badge("waiting"),
        DeadLetterJobState::Done if counts.failed > 0 => BadgeStyle::Dead.badge("done with errors"),
        DeadLetterJobState::Running | DeadLetterJobState::Unspecified => {
            BadgeStyle::Retrying.badge("running")
        }
        DeadLetterJobState::Paused => BadgeStyle::Waiting.badge("paused"),
        DeadLetterJobState::Done => BadgeStyle::Delivered.badge("done"),
        DeadLetterJobState::Cancelled => BadgeStyle::Dead.badge("cancelled"),
    }
}

fn format_progress(job: &DeadLetterJob) -> String {
    let taken = display::format_number(job.taken);
    job.total.map_or_else(
        || taken.clone(),
        |total| format!("{taken} of {}", display::format_number(total)),
    )
}

/// Returns the number of the job's deliveries with each outcome, as pairs of a label and a count.
fn outcome_counts(job: &DeadLetterJob) -> Vec<(&'static str, String)> {
    let Some(counts) = job.outcome else {
        return Vec::new();
    };
    let failed = if job.kind() == DeadLetterJobKind::Backfill {
        "Failed"
    } else {
        "Failed again"
    };
    let mut all = vec![
        ("Arrived", counts.delivered),
        (failed, counts.failed + counts.retrying),
        ("Not attempted yet", counts.pending),
    ];
    all.extend((counts.cancelled > 0).then_some(("Not sent", counts.cancelled)));
    all.into_iter()
        .map(|(name, count)| (name, display::format_number(count)))
        .collect()
}

fn empty_job_reason(job: &DeadLetterJob) -> &'static str {
    if job.state() != DeadLetterJobState::Done || job.taken > 0 || job.private_skipped > 0 {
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
