//! Waits for a job to finish and for its deliveries to be attempted, for commands run with `--wait`. It never waits for
//! retries or for a paused destination. The job continues even if the command exits.

use std::cell::RefCell;
use std::time::Duration;

use pushrail_api::v1::{
    Consistency, DeadLetterJob, DeadLetterJobState, Destination, DestinationState, GetDeadLetterJobRequest,
    GetDestinationRequest, HealthStatus, JobOutcome, consistency,
};

use crate::dlq::jobs::format_progress;
use crate::dlq::outcome;
use crate::error::{CliError, ExitKind};
use crate::pending::PendingRequest;
use crate::session::{ErrorContext as _, Session};

/// How often a job is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// If a job makes no progress for this many polls, the command checks whether the job or its destination is paused.
const STALLED_POLLS: u32 = 4;
/// The wait ends after this many polls without progress if the job is blocked, for example by a pause or by failing
/// deliveries.
const BLOCKED_POLLS_MAX: u32 = 20;
/// After a job has ended, the wait ends after this many polls in which none of its deliveries was attempted. Together,
/// these polls take longer than an attempt's default timeout.
const PENDING_POLLS_MAX: u32 = 120;
/// The number of consecutive polls that may fail. This many polls take longer than a leader election.
const FAILED_POLLS_MAX: u32 = 20;

/// Waits for a job to finish or to be blocked. Errors explain how to check the job later.
pub(super) async fn wait_for_job(
    session: &Session,
    job: DeadLetterJob,
    token: &str,
) -> Result<DeadLetterJob, CliError> {
    session.set_pending_request(Some(PendingRequest::Job {
        tenant: job.tenant.clone(),
        job: job.job.clone(),
    }));
    // Read with the consistency token that was returned when the job started. Otherwise a node with an older state
    // would report the job as not found.
    let level = consistency::Level::AtLeast(token.to_owned());
    let consistency = Consistency { level: Some(level) };
    let request = GetDeadLetterJobRequest {
        tenant: job.tenant.clone(),
        job: job.job.clone(),
        consistency: Some(consistency),
    };
    let name = job.job.clone();
    let seen = RefCell::new(JobProgressTracker::default());
    let poll = || async {
        let response = session.client.get_dead_letter_job(request.clone()).await;
        let action = || format!("watch job {name}");
        let found = response.with_action(action)?.job;
        let found = found.ok_or_else(|| CliError::new(action(), "the response contains no job"))?;
        let is_stalled = seen.borrow_mut().detect_stall(&found);
        if is_stalled && let Some(reason) = resume_hint(session, &found).await {
            session.warn(&format!("{name} is waiting: {reason}"));
        }
        let polls = seen.borrow().polls;
        let is_stuck_pending = has_ended(&found)
            && (polls >= PENDING_POLLS_MAX || (polls == 1 && resume_hint(session, &found).await.is_some()));
        let gives_up = is_stuck_pending || (polls >= BLOCKED_POLLS_MAX && is_blocked(session, &found).await);
        Ok((found, gives_up))
    };
    let on_progress = |job: &DeadLetterJob| {
        if seen.borrow_mut().record_progress(job) {
            session.print_note(&format!("{}: {}", job.job, format_progress(job)));
        }
    };
    let watched = poll_until_settled(job, POLL_INTERVAL, poll, on_progress).await;
    let ended = watched.map_err(|error| session.add_pending_request_note(error))?;
    session.set_pending_request(None);
    Ok(ended)
}

/// The job's progress at earlier polls. It is used to print each new count only once, and to detect a stalled job.
#[derive(Debug, Default)]
struct JobProgressTracker {
    reported: Option<u64>,
    /// The job's counts and whether it had ended, at the latest poll.
    counts: (u64, u64, Option<JobOutcome>, bool),
    /// The number of polls with these counts.
    polls: u32,
}

impl JobProgressTracker {
    fn record_progress(&mut self, job: &DeadLetterJob) -> bool {
        self.reported.replace(job.taken) != Some(job.taken)
    }

    /// Records a poll, and returns `true` if the job has now made no progress for `STALLED_POLLS` polls. It returns
    /// `true` only once for each stall.
    fn detect_stall(&mut self, job: &DeadLetterJob) -> bool {
        let counts = (job.taken, job.passed, job.outcome, has_ended(job));
        if counts != self.counts {
            (self.counts, self.polls) = (counts, 0);
        }
        self.polls += 1;
        self.polls == STALLED_POLLS && !has_ended(job)
    }
}

/// If the job or its destination is paused or disabled, returns a message with the command that resumes it.
pub(super) async fn resume_hint(session: &Session, job: &DeadLetterJob) -> Option<String> {
    let tenant = &job.tenant;
    let id = &job.job;
    if job.state() == DeadLetterJobState::Paused {
        return Some(format!(
            "the job is paused; to continue, run: pushrail jobs resume {id} --tenant {tenant}"
        ));
    }
    let destination = fetch_destination(session, job).await?;
    let state = match destination.state() {
        DestinationState::Paused => "paused",
        DestinationState::Disabled => "disabled",
        DestinationState::Active | DestinationState::Removed | DestinationState::Unspecified => return None,
    };
    let tenant = &job.tenant;
    let name = &destination.destination;
    Some(format!(
        "{name} is {state}, so replayed events are not delivered until you run: \
         pushrail destinations resume {name} --tenant {tenant}"
    ))
}

/// Whether a job that makes no progress is blocked by a pause or by a failing receiver.
async fn is_blocked(session: &Session, job: &DeadLetterJob) -> bool {
    if outcome::failure_count(job) > 0 || job.state() == DeadLetterJobState::Paused {
        return true;
    }
    fetch_destination(session, job).await.is_some_and(|destination| {
        destination.state() != DestinationState::Active
            || destination
                .health
                .is_some_and(|health| health.status() == HealthStatus::Failing)
    })
}

/// Returns the destination that a job is sending to.
async fn fetch_destination(session: &Session, job: &DeadLetterJob) -> Option<Destination> {
    let names = [&job.destination, &job.present_destination];
    let request = GetDestinationRequest {
        tenant: job.tenant.clone(),
        destination: names.into_iter().find(|name| !name.is_empty())?.clone(),
        consistency: None,
    };
    session.client.get_destination(request).await.ok()?.destination
}

/// Whether there is nothing more to wait for: the job was cancelled, or it is done and has no pending deliveries.
fn is_cancelled_or_fully_settled(job: &DeadLetterJob) -> bool {
    let is_pending = job.outcome.is_some_and(|outcome| outcome.pending > 0);
    has_ended(job) && (!is_pending || job.state() == DeadLetterJobState::Cancelled)
}

/// Whether a job has finished or was cancelled.
fn has_ended(job: &DeadLetterJob) -> bool {
    !matches!(
        job.state(),
        DeadLetterJobState::Running | DeadLetterJobState::Paused
    )
}

/// Polls a job until it is cancelled, or is done and has no pending deliveries. `poll` fetches the job, and also
/// returns whether to stop waiting early.
async fn poll_until_settled<F>(
    mut job: DeadLetterJob,
    interval: Duration,
    poll: impl Fn() -> F,
    on_progress: impl Fn(&DeadLetterJob),
) -> Result<DeadLetterJob, CliError>
where
    F: Future<Output = Result<(DeadLetterJob, bool), CliError>>,
{
    let mut failed = 0;
    while !is_cancelled_or_fully_settled(&job) {
        if failed == 0 {
            on_progress(&job);
        }
        tokio::time::sleep(interval).await;
        match poll().await {
            Ok((seen, true)) => return Ok(seen),
            Ok((seen, false)) => {
                job = seen;
                failed = 0;
            }
            // A node failure or a leader election does not stop the job, so keep polling after a transient error.
            Err(error) if failed < FAILED_POLLS_MAX && error.is_transient() => failed += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(job)
}

/// Returns an error if the job was cancelled.
pub(super) fn check_not_cancelled(job: &DeadLetterJob) -> Result<(), CliError> {
    if job.state() != DeadLetterJobState::Cancelled {
        return Ok(());
    }
    let by = if job.ended_by.is_empty() {
        String::new()
    } else {
        format!(" by {}", job.ended_by)
    };
    let exit = if job.taken > 0 {
        ExitKind::PartialSuccess
    } else {
        ExitKind::Failed
    };
    let message = format!("it was cancelled{by} with {}", format_progress(job));
    let mut list = format!("pushrail dlq list --tenant {}", job.tenant);
    // The destination is empty if it was deleted, or if the job covers the whole tenant.
    if !job.destination.is_empty() {
        list.push_str(&format!(" --destination {}", job.destination));
    }
    let error = CliError::new(format!("wait until job {} is done", job.job), message);
    Err(error.with_exit_kind(exit).with_suggested_command(&list))
}

/// Returns an error unless the job has ended and all its deliveries have succeeded. If `is_held` is true, the
/// destination is paused or disabled. Waiting deliveries are then not an error, because the job can only queue them.
pub(super) fn check_job_succeeded(job: &DeadLetterJob, is_held: bool) -> Result<(), CliError> {
    if outcome::failure_count(job) == 0 && (is_cancelled_or_fully_settled(job) || (has_ended(job) && is_held))
    {
        Ok(())
    } else {
        Err(outcome::failed_or_unfinished_job_error(job))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(state: DeadLetterJobState, taken: u64) -> DeadLetterJob {
        DeadLetterJob {
            job: "job_1".to_owned(),
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            state: state.into(),
            taken,
            total: Some(9),
            ..DeadLetterJob::default()
        }
    }

    /// Runs the polling loop against a fake job that returns `responses` in order, and then repeats the last answer.
    async fn poll_fake_job(
        responses: &[Result<DeadLetterJob, ExitKind>],
    ) -> Result<DeadLetterJobState, ExitKind> {
        let polls = std::cell::Cell::new(0);
        let poll = || {
            let response = responses[polls.get().min(responses.len() - 1)].clone();
            polls.set(polls.get() + 1);
            async {
                response
                    .map(|job| (job, false))
                    .map_err(|exit| CliError::new("watch", "no").with_exit_kind(exit))
            }
        };
        let running = job(DeadLetterJobState::Running, 0);
        let ended = poll_until_settled(running, Duration::ZERO, poll, |_| {}).await;
        ended.map(|job| job.state()).map_err(|error| error.exit_kind())
    }

    #[tokio::test]
    async fn failed_poll_does_not_end_wait() {
        let running = || Ok(job(DeadLetterJobState::Running, 3));
        let done = || Ok(job(DeadLetterJobState::Done, 9));
        let dead = Err(ExitKind::Unavailable);
        let silent = Err(ExitKind::TimedOut);

        let over = poll_fake_job(&[dead.clone(), running(), silent, dead.clone(), done()]).await;
        let never = poll_fake_job(&[running(), dead]).await;
        let gone = poll_fake_job(&[Err(ExitKind::NotFound), done()]).await;

        assert_eq!(over, Ok(DeadLetterJobState::Done));
        assert_eq!(never, Err(ExitKind::Unavailable));
        assert_eq!(gone, Err(ExitKind::NotFound));
    }

    #[test]
    fn reports_stall_and_progress_once() {
        let mut seen = JobProgressTracker::default();
        let three = job(DeadLetterJobState::Running, 3);
        let four = job(DeadLetterJobState::Running, 4);

        let reported: Vec<bool> = [&three, &three, &four]
            .map(|job| seen.record_progress(job))
            .to_vec();
        let stalled: Vec<bool> = (0..6).map(|_| seen.detect_stall(&three)).collect();
        let moved = seen.detect_stall(&four);

        assert_eq!(reported, [true, false, true]);
        assert_eq!(stalled, [false, false, false, true, false, false]);
        assert!(!moved);
    }

    #[test]
    fn exit_code_reflects_delivery_outcome() {
        let exit = |state, (delivered, retrying, pending), is_held| {
            let outcome = Some(JobOutcome {
                delivered,
                retrying,
                pending,
                ..JobOutcome::default()
            });
            let job = DeadLetterJob {
                outcome,
                ..job(state, 9)
            };
            check_job_succeeded(&job, is_held).map_err(|error| error.exit_kind())
        };
        let done = DeadLetterJobState::Done;
        let running = DeadLetterJobState::Running;

        assert_eq!(exit(done, (9, 0, 0), false), Ok(()));
        assert_eq!(exit(done, (0, 0, 9), true), Ok(()));
        assert_eq!(exit(done, (8, 0, 1), false), Err(ExitKind::PartialSuccess));
        assert_eq!(exit(done, (8, 1, 0), false), Err(ExitKind::PartialSuccess));
        assert_eq!(exit(done, (0, 1, 8), true), Err(ExitKind::Failed));
        assert_eq!(exit(running, (0, 0, 9), true), Err(ExitKind::PartialSuccess));
    }

    #[test]
    fn cancelled_job_is_error() {
        let cancelled = DeadLetterJob {
            ended_by: "ann@ops".to_owned(),
            ..job(DeadLetterJobState::Cancelled, 7)
        };

        let error = check_not_cancelled(&cancelled).unwrap_err();

        assert_eq!(
            error.render(),
            "error: cannot wait until job job_1 is done: it was cancelled by ann@ops with 7 of 9 processed\n\
             \x20 try: pushrail dlq list --tenant acme --destination orders\n"
        );
        assert_eq!(error.exit_kind(), ExitKind::PartialSuccess);
        let nothing = check_not_cancelled(&job(DeadLetterJobState::Cancelled, 0)).unwrap_err();
        assert_eq!(nothing.exit_kind(), ExitKind::Failed);
        assert!(check_not_cancelled(&job(DeadLetterJobState::Done, 9)).is_ok());
    }

    #[test]
    fn interrupted_wait_shows_how_to_check_job() {
        let pending = PendingRequest::Job {
            tenant: "acme".to_owned(),
            job: "job_1".to_owned(),
        };

        let error = pending.annotate_error(CliError::interrupted());

        assert_eq!(
            error.render(),
            "error: cannot finish the command: interrupted\n\
             \x20 job job_1 continues in the background\n\
             \x20 try: pushrail dlq jobs get job_1 --tenant acme\n"
        );
    }
}
