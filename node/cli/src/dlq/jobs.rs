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

use crate::connection_args::{Fresh, RequestId, TenantFlag, text};
use crate::dlq::outcome;
use crate::dlq::watch::{check_job, check_outcome, held, watch};
use crate::error::CliError;
use crate::format;
use crate::replay_args::Rerun;
use crate::resource::{Detailed, Resource, StateInfo};
use crate::session::{Output, Session, Trying as _};
use crate::table::table;
use crate::times::Times;

/// The subcommands of `pushrail jobs`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List a tenant's running and finished jobs, newest first. Up to 100 are kept
    List {
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Show a job and its progress
    Get {
        /// ID of the job (job_…)
        #[arg(value_parser = text)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Cancel a job. Work that it has already done is not undone
    Cancel {
        /// ID of the job (job_…)
        #[arg(value_parser = text)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
    /// Pause a job. When you resume it, it continues where it stopped
    Pause {
        /// ID of the job (job_…)
        #[arg(value_parser = text)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
    /// Resume a paused job
    Resume {
        /// ID of the job (job_…)
        #[arg(value_parser = text)]
        job: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
}

/// Runs a subcommand of `pushrail jobs`.
pub(crate) async fn run(session: &Session, verb: Verb) -> Result<(), CliError> {
    match verb {
        Verb::List { tenant, fresh } => {
            let request = ListDeadLetterJobsRequest {
                tenant: tenant.tenant,
                consistency: Some(fresh.consistency),
            };
            let answer = session.client.list_dead_letter_jobs(request).await;
            let answer = answer.trying(|| "list jobs".to_owned())?;
            let reflected = StateInfo::new(&answer.applied, answer.age);
            session.show(&Output {
                text: table(
                    DeadLetterJob::HEADS,
                    answer.jobs.iter().map(|job| job.row(&session.times)),
                ),
                json: reflected.beside(
                    DeadLetterJob::MANY,
                    Value::Array(answer.jobs.iter().map(Resource::json).collect()),
                ),
                names: answer.jobs.iter().map(Resource::id).collect(),
            })?;
            session.reflects(&reflected);
            Ok(())
        }
        Verb::Get { job, tenant, fresh } => {
            let request = GetDeadLetterJobRequest {
                tenant: tenant.tenant,
                job: job.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = session.client.get_dead_letter_job(request).await;
            session.show_one(answer.trying(|| format!("show job {job}"))?)
        }
        Verb::Cancel { job, tenant, request } => {
            let tried = || format!("cancel job {job}");
            let cancel = |request_id| {
                session.client.cancel_dead_letter_job(CancelDeadLetterJobRequest {
                    tenant: tenant.tenant.clone(),
                    job: job.clone(),
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, cancel).await?)
        }
        Verb::Pause { job, tenant, request } => {
            let tried = || format!("pause job {job}");
            let pause = |request_id| {
                session.client.pause_dead_letter_job(PauseDeadLetterJobRequest {
                    tenant: tenant.tenant.clone(),
                    job: job.clone(),
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, pause).await?)
        }
        Verb::Resume { job, tenant, request } => {
            let tried = || format!("resume job {job}");
            let resume = |request_id| {
                session.client.resume_dead_letter_job(ResumeDeadLetterJobRequest {
                    tenant: tenant.tenant.clone(),
                    job: job.clone(),
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, resume).await?)
        }
    }
}

/// A new job.
pub(crate) struct NewJob {
    pub(crate) tenant: String,
    pub(crate) kind: DeadLetterJobKind,
    pub(crate) destination: String,
    pub(crate) cause: Cause,
    pub(crate) rerun: Rerun,
    /// The maximum number of events per second. With 0, the job runs as fast as the destination allows.
    pub(crate) rate_limit: u32,
}

/// Starts a job and, if requested, waits for it to finish.
pub(crate) async fn begin(
    session: &Session,
    wish: NewJob,
    wait: bool,
    given: &RequestId,
) -> Result<(), CliError> {
    let tried = || format!("start a job for the dead letters of {}", wish.destination);
    let ask = |request_id| {
        session.client.start_dead_letter_job(StartDeadLetterJobRequest {
            tenant: wish.tenant.clone(),
            kind: i32::from(wish.kind),
            destination: wish.destination.clone(),
            cause: i32::from(wish.cause),
            rate_limit: wish.rate_limit,
            retransform: wish.rerun.retransform,
            refilter: wish.rerun.refilter,
            request_id,
        })
    };
    started(session, session.change(tried, given, ask).await?, wait).await
}

/// Prints a job that was just started. If `wait` is set, first waits for it to finish.
pub(crate) async fn started(
    session: &Session,
    mut answer: StartDeadLetterJobResponse,
    wait: bool,
) -> Result<(), CliError> {
    let mut ended = Ok(());
    if wait && let Some(job) = answer.job.take() {
        let job = watch(session, job, &answer.token).await?;
        ended = check_job(&job).and(check_outcome(&job, held(session, &job).await.is_some()));
        answer.job = Some(job);
    }
    let replayed = answer
        .job
        .clone()
        .filter(|job| job.kind() != DeadLetterJobKind::Discard);
    session.show_change(answer)?;
    // A job only schedules deliveries. If their destination is paused or disabled, nothing will be sent, so warn the
    // user.
    if let Some(job) = replayed {
        if let Some(why) = held(session, &job).await {
            session.warn(&why);
        }
        outcome::explain_empty(session, &job).await;
    }
    ended
}

/// Returns a job's progress.
pub(super) fn progress(job: &DeadLetterJob) -> String {
    let total = job
        .total
        .map_or_else(|| "?".to_owned(), |total| total.to_string());
    format!("{} of {total} processed", job.taken)
}

fn cause(job: &DeadLetterJob) -> String {
    if job.cause() == Cause::Unspecified {
        return "any".to_owned();
    }
    format::plain(&format::cause(job.cause().into()))
}

/// Returns the job's destination, or "all" for a job that covers the whole tenant.
fn destination(job: &DeadLetterJob) -> String {
    match (job.destination.as_str(), job.present_destination.as_str()) {
        ("", "") if job.since.is_some() => "all".to_owned(),
        ("", present) if job.since.is_some() => format!("all, currently {present}"),
        (name, _) => name.to_owned(),
    }
}

/// Describes which deliveries the job selects.
fn about(job: &DeadLetterJob, times: &Times) -> String {
    if job.kind() == DeadLetterJobKind::Retry {
        return "deliveries that are waiting for a retry".to_owned();
    }
    if job.kind() == DeadLetterJobKind::Recover {
        return "waiting deliveries and dead letters".to_owned();
    }
    if job.since.is_none() {
        return format!("dead letters, cause {}", cause(job));
    }
    let until = match job.until {
        None => "the start of the job".to_owned(),
        until => times.moment(until),
    };
    let which = if job.kind() == DeadLetterJobKind::Backfill {
        "events that had not been routed to the destination"
    } else if job.failed_only {
        "failed deliveries"
    } else {
        "all deliveries"
    };
    format!("{which}, accepted from {} to {until}", times.moment(job.since))
}

/// Returns the number of deliveries or events that the job skipped. For a backfill, it includes the reasons.
fn skipped(job: &DeadLetterJob) -> String {
    let reasons = job.skipped.unwrap_or_default().reasons();
    let reasons: Vec<_> = reasons
        .iter()
        .map(|(why, count)| format!("{count} {why}"))
        .collect();
    match reasons.as_slice() {
        [] => job.passed.to_string(),
        all => all.join(", "),
    }
}

fn or_nobody(actor: &str) -> String {
    if actor.is_empty() {
        "-".to_owned()
    } else {
        actor.to_owned()
    }
}

impl Resource for DeadLetterJob {
    const ONE: &'static str = "job";
    const MANY: &'static str = "jobs";
    const HEADS: &'static [&'static str] = &[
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
    const OPTIONAL: &'static [&'static str] = &["ended", "cause", "started", "delivered"];

    fn id(&self) -> String {
        self.job.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            self.job.clone(),
            format::job_kind(self.kind),
            destination(self),
            cause(self),
            format::job_state(self.state),
            progress(self),
            self.outcome
                .map_or_else(|| "-".to_owned(), |outcome| outcome.delivered.to_string()),
            self.outcome
                .map_or_else(|| "-".to_owned(), |_| outcome::failures(self).to_string()),
            times.moment(self.started),
            times.moment(self.ended),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}

impl Detailed for DeadLetterJob {
    fn details(&self, times: &Times) -> Vec<(&'static str, String)> {
        vec![
            ("job", self.job.clone()),
            ("what", format::job_kind(self.kind)),
            ("destination", destination(self)),
            ("about", about(self, times)),
            (
                "started",
                format!("{} by {}", times.moment(self.started), or_nobody(&self.actor)),
            ),
            ("state", format::job_state(self.state)),
            ("progress", progress(self)),
            (
                "outcome",
                self.outcome.map_or_else(|| "-".to_owned(), outcome::describe),
            ),
            ("skipped", skipped(self)),
            (
                "rate limit",
                match self.rate_limit {
                    0 => "none".to_owned(),
                    rate => format!("{rate} events per second"),
                },
            ),
            ("ended", times.moment(self.ended)),
            ("ended by", or_nobody(&self.ended_by)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_shows_the_total_if_it_is_known() {
        let mut job = DeadLetterJob {
            taken: 7,
            ..DeadLetterJob::default()
        };
        assert_eq!(progress(&job), "7 of ? processed");

        job.total = Some(9);
        assert_eq!(progress(&job), "7 of 9 processed");
        assert_eq!(cause(&job), "any");
    }
}
