//! `pushrail jobs`, also `pushrail dlq jobs`: starts, shows, pauses and cancels jobs, which send or discard
//! many deliveries in the background.

use clap::Subcommand;
use pushrail_api::json::of;
use pushrail_api::v1::{
    CancelDeadLetterJobRequest, Cause, DeadLetterJob, DeadLetterJobKind, GetDeadLetterJobRequest,
    ListDeadLetterJobsRequest, PauseDeadLetterJobRequest, ResumeDeadLetterJobRequest,
    StartDeadLetterJobRequest, StartDeadLetterJobResponse,
};
use serde_json::Value;

use crate::connection_args::{ConsistencyFlag, RequestIdFlag, TenantFlag, parse_non_empty};
use crate::dlq::outcome;
use crate::dlq::watch::{check_job_succeeded, check_not_cancelled, resume_hint, wait_for_job};
use crate::error::CliError;
use crate::format;
use crate::node_release::client_for_job;
use crate::replay_args::RerunFlags;
use crate::resource::{DetailedResource, Resource, StateFreshness};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_table;
use crate::times::TimeFormatter;

/// The subcommands of `pushrail jobs`.
#[derive(Debug, Subcommand)]
pub(crate) enum JobsCommand {
    /// List a tenant's running and finished jobs, newest first. Up to 100 are kept
    List {
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Show a job and its progress
    #[command(alias = "show")]
    Get {
        /// ID of the job (job_…)
        #[arg(value_parser = parse_non_empty)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Cancel a job. Work that it has already done is not undone
    Cancel {
        /// ID of the job (job_…)
        #[arg(value_parser = parse_non_empty)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Pause a job. When you resume it, it continues where it stopped
    Pause {
        /// ID of the job (job_…)
        #[arg(value_parser = parse_non_empty)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Resume a paused job
    Resume {
        /// ID of the job (job_…)
        #[arg(value_parser = parse_non_empty)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
}

/// Runs a subcommand of `pushrail jobs`.
pub(crate) async fn run(session: &Session, command: JobsCommand) -> Result<(), CliError> {
    match command {
        JobsCommand::List { tenant, fresh } => {
            let request = ListDeadLetterJobsRequest {
                tenant: tenant.tenant,
                consistency: Some(fresh.consistency),
            };
            let response = session.client.list_dead_letter_jobs(request).await;
            let response = response.with_action(|| "list jobs".to_owned())?;
            let state_info = StateFreshness::new(&response.applied, response.age);
            session.print_output(&CommandOutput {
                text: format_table(
                    DeadLetterJob::HEADERS,
                    response.jobs.iter().map(|job| job.table_row(&session.times)),
                ),
                json: state_info.wrap_in_json_object(
                    DeadLetterJob::PLURAL,
                    Value::Array(response.jobs.iter().map(Resource::to_json).collect()),
                ),
                names: response.jobs.iter().map(Resource::id).collect(),
            })?;
            session.print_state_freshness(&state_info);
            Ok(())
        }
        JobsCommand::Get { job, tenant, fresh } => {
            let request = GetDeadLetterJobRequest {
                tenant: tenant.tenant,
                job: job.clone(),
                consistency: Some(fresh.consistency),
            };
            let response = session.client.get_dead_letter_job(request).await;
            session.show_resource(response.with_action(|| format!("show job {job}"))?)
        }
        JobsCommand::Cancel { job, tenant, request } => {
            let action = || format!("cancel job {job}");
            let cancel = |request_id| {
                session.client.cancel_dead_letter_job(CancelDeadLetterJobRequest {
                    tenant: tenant.tenant.clone(),
                    job: job.clone(),
                    request_id,
                })
            };
            session.show_write_result(session.send_write_request(action, &request, cancel).await?)
        }
        JobsCommand::Pause { job, tenant, request } => {
            let action = || format!("pause job {job}");
            let pause = |request_id| {
                session.client.pause_dead_letter_job(PauseDeadLetterJobRequest {
                    tenant: tenant.tenant.clone(),
                    job: job.clone(),
                    request_id,
                })
            };
            session.show_write_result(session.send_write_request(action, &request, pause).await?)
        }
        JobsCommand::Resume { job, tenant, request } => {
            let action = || format!("resume job {job}");
            let resume = |request_id| {
                session.client.resume_dead_letter_job(ResumeDeadLetterJobRequest {
                    tenant: tenant.tenant.clone(),
                    job: job.clone(),
                    request_id,
                })
            };
            session.show_write_result(session.send_write_request(action, &request, resume).await?)
        }
    }
}

/// A new job.
pub(crate) struct NewJob {
    pub(crate) tenant: String,
    pub(crate) kind: DeadLetterJobKind,
    pub(crate) destination: String,
    pub(crate) cause: Cause,
    pub(crate) event_type: String,
    pub(crate) rerun: RerunFlags,
    /// The maximum number of events per second. With 0, the job runs as fast as the destination allows.
    pub(crate) rate_limit: u32,
}

/// Starts a job and, if requested, waits for it to finish.
pub(crate) async fn start_job(
    session: &Session,
    new_job: NewJob,
    wait: bool,
    id_flag: &RequestIdFlag,
) -> Result<(), CliError> {
    let client = client_for_job(session, &new_job.tenant, &new_job.event_type).await?;
    let action = || format!("start a job for the dead letters of {}", new_job.destination);
    let send = |request_id| {
        client.start_dead_letter_job(StartDeadLetterJobRequest {
            tenant: new_job.tenant.clone(),
            kind: i32::from(new_job.kind),
            destination: new_job.destination.clone(),
            cause: i32::from(new_job.cause),
            event_type: new_job.event_type.clone(),
            rate_limit: new_job.rate_limit,
            retransform: new_job.rerun.retransform,
            refilter: new_job.rerun.refilter,
            request_id,
        })
    };
    report_started_job(
        session,
        session.send_write_request(action, id_flag, send).await?,
        wait,
    )
    .await
}

/// Prints a job that was just started. If `wait` is set, first waits for it to finish.
pub(crate) async fn report_started_job(
    session: &Session,
    mut response: StartDeadLetterJobResponse,
    wait: bool,
) -> Result<(), CliError> {
    let mut ended = Ok(());
    if wait && let Some(job) = response.job.take() {
        let job = DeadLetterJob {
            // Before data format 4, only the first response has this count.
            private_skipped: job.private_skipped,
            ..wait_for_job(session, job, &response.token).await?
        };
        ended = check_not_cancelled(&job).and(check_job_succeeded(
            &job,
            resume_hint(session, &job).await.is_some(),
        ));
        response.job = Some(job);
    }
    let replayed = response
        .job
        .clone()
        .filter(|job| job.kind() != DeadLetterJobKind::Discard);
    session.show_write_result(response)?;
    // A job only schedules deliveries. If their destination is paused or disabled, nothing will be sent, so warn the
    // user.
    if let Some(job) = replayed {
        if let Some(reason) = resume_hint(session, &job).await {
            session.warn(&reason);
        }
        if job.private_skipped > 0 {
            outcome::explain_private_events(session, &job.tenant, &format_private_count(&job));
        }
        outcome::explain_empty_job(session, &job).await;
    }
    ended
}

/// Returns a job's progress.
pub(super) fn format_progress(job: &DeadLetterJob) -> String {
    let total = job
        .total
        .map_or_else(|| "?".to_owned(), |total| total.to_string());
    format!("{} of {total} processed", job.taken)
}

fn format_cause(job: &DeadLetterJob) -> String {
    if job.cause() == Cause::Unspecified {
        return "any".to_owned();
    }
    format::humanize_enum_name(&format::cause(job.cause().into()))
}

/// Returns the job's destination, or "all" for a job that covers the whole tenant.
fn format_destination(job: &DeadLetterJob) -> String {
    match (job.destination.as_str(), job.present_destination.as_str()) {
        ("", "") if job.since.is_some() => "all".to_owned(),
        ("", current) if job.since.is_some() => format!("all, currently {current}"),
        (name, _) => name.to_owned(),
    }
}

/// Describes which deliveries the job selects.
fn describe_selection(job: &DeadLetterJob, times: &TimeFormatter) -> String {
    if job.kind() == DeadLetterJobKind::Retry {
        return "deliveries that are waiting for a retry".to_owned();
    }
    if job.kind() == DeadLetterJobKind::Recover {
        return "waiting deliveries and dead letters".to_owned();
    }
    let types = match job.event_type.as_str() {
        "" => String::new(),
        patterns => format!(", type {patterns}"),
    };
    if job.since.is_none() {
        return format!("dead letters{types}, cause {}", format_cause(job));
    }
    let until = match job.until {
        None => "the start of the job".to_owned(),
        until => times.format_time(until),
    };
    let selection = if job.kind() == DeadLetterJobKind::Backfill {
        "events that had not been routed to the destination"
    } else if job.failed_only {
        "failed deliveries"
    } else {
        "all deliveries"
    };
    format!(
        "{selection}{types}, accepted from {} to {until}",
        times.format_time(job.since)
    )
}

/// Returns the number of deliveries or events that the job skipped. It includes the reasons that are known.
fn format_skipped_count(job: &DeadLetterJob) -> String {
    let reasons = job.skipped.unwrap_or_default().reasons();
    let reasons: Vec<_> = reasons
        .iter()
        .map(|(reason, count)| format!("{count} {reason}"))
        .collect();
    match reasons.as_slice() {
        [] if job.private_skipped > 0 => format!(
            "{} ({} private)",
            job.passed.max(job.private_skipped),
            format_private_count(job)
        ),
        [] if job.passed > 0
            && matches!(job.kind(), DeadLetterJobKind::Retry | DeadLetterJobKind::Recover) =>
        {
            format!("{} (needed no retry)", job.passed)
        }
        [] => job.passed.to_string(),
        all => all.join(", "),
    }
}

fn format_private_count(job: &DeadLetterJob) -> String {
    let bound = if job.total.is_none() { "at least " } else { "" };
    format!("{bound}{}", job.private_skipped)
}

fn actor_or_dash(actor: &str) -> String {
    if actor.is_empty() {
        "-".to_owned()
    } else {
        actor.to_owned()
    }
}

impl Resource for DeadLetterJob {
    const SINGULAR: &'static str = "job";
    const PLURAL: &'static str = "jobs";
    const HEADERS: &'static [&'static str] = &[
        "job",
        "what",
        "destination",
        "cause",
        "state",
        "progress",
        "delivered",
        "failed",
        "started",
        "ended",
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["ended", "cause", "started", "delivered"];

    fn id(&self) -> String {
        self.job.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            self.job.clone(),
            format::job_kind(self.kind),
            format_destination(self),
            format_cause(self),
            format::job_state(self.state),
            format_progress(self),
            self.outcome
                .map_or_else(|| "-".to_owned(), |outcome| outcome.delivered.to_string()),
            self.outcome
                .map_or_else(|| "-".to_owned(), |_| outcome::failure_count(self).to_string()),
            times.format_time(self.started),
            times.format_time(self.ended),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for DeadLetterJob {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        vec![
            ("job", self.job.clone()),
            ("what", format::job_kind(self.kind)),
            ("destination", format_destination(self)),
            ("about", describe_selection(self, times)),
            (
                "started",
                format!(
                    "{} by {}",
                    times.format_time(self.started),
                    actor_or_dash(&self.actor)
                ),
            ),
            ("state", format::job_state(self.state)),
            ("progress", format_progress(self)),
            (
                "outcome",
                self.outcome
                    .map_or_else(|| "-".to_owned(), outcome::describe_delivery_counts),
            ),
            ("skipped", format_skipped_count(self)),
            (
                "rate limit",
                match self.rate_limit {
                    0 => "none".to_owned(),
                    rate => format!("{rate} events per second"),
                },
            ),
            ("ended", times.format_time(self.ended)),
            ("ended by", actor_or_dash(&self.ended_by)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_shows_total_when_known() {
        let mut job = DeadLetterJob {
            taken: 7,
            ..DeadLetterJob::default()
        };
        assert_eq!(format_progress(&job), "7 of ? processed");

        job.total = Some(9);
        assert_eq!(format_progress(&job), "7 of 9 processed");
        assert_eq!(format_cause(&job), "any");
    }
}
