//! Waits for a job to finish and for its deliveries to be attempted, for commands run with `--wait`. It never waits for
//! retries or for a paused destination. The job continues even if the command exits.

use std::cell::RefCell;
use std::time::Duration;

use pushrail_api::v1::{
    Consistency, DeadLetterJob, DeadLetterJobState, Destination, DestinationState, GetDeadLetterJobRequest,
    GetDestinationRequest, HealthStatus, JobOutcome, consistency,
};

use crate::dlq::jobs::progress;
use crate::dlq::outcome;
use crate::error::{CliError, Exit};
use crate::pending::Pending;
use crate::session::{Session, Trying as _};

/// How often a job is checked.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// If a job makes no progress for this many polls, the command checks whether the job or its destination is paused.
const LOOKS_STILL: u32 = 4;
/// The wait ends after this many polls without progress if the job is blocked, for example by a pause or by failing
/// deliveries.
const LOOKS_BLOCKED_MAX: u32 = 20;
/// After a job has ended, the wait ends after this many polls in which none of its deliveries was attempted. Together,
/// these polls take longer than an attempt's default timeout.
const LOOKS_PENDING_MAX: u32 = 120;
/// The number of consecutive polls that may fail. This many polls take longer than a leader election.
const LOOKS_FAILED_MAX: u32 = 20;

/// Waits for a job to finish or to be blocked. Errors explain how to check the job later.
pub(super) async fn watch(
    session: &Session,
    job: DeadLetterJob,
    token: &str,
) -> Result<DeadLetterJob, CliError> {
    session.set_pending(Some(Pending::Job {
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
    let seen = RefCell::new(Seen::default());
    let look = || async {
        let answer = session.client.get_dead_letter_job(request.clone()).await;
        let tried = || format!("watch job {name}");
        let found = answer.trying(tried)?.job;
        let found = found.ok_or_else(|| CliError::failed(tried(), "the response contains no job"))?;
        let stands = seen.borrow_mut().stands_still(&found);
        if stands && let Some(why) = held(session, &found).await {
            session.warn(&format!("{name} is waiting: {why}"));
        }
        let looks = seen.borrow().looks;
        let gives_up = match is_over(&found) {
            true if looks >= LOOKS_PENDING_MAX => true,
            true if looks == 1 && held(session, &found).await.is_some() => true,
            true | false => looks >= LOOKS_BLOCKED_MAX && is_blocked(session, &found).await,
        };
        Ok((found, gives_up))
    };
    let said = |job: &DeadLetterJob| {
        if seen.borrow_mut().is_new(job) {
            session.note(&format!("{}: {}", job.job, progress(job)));
        }
    };
    let watched = look_until_ended(job, LOOK_EVERY, look, said).await;
    let ended = watched.map_err(|error| session.with_pending(error))?;
    session.set_pending(None);
    Ok(ended)
}

/// The job's progress at earlier polls. It is used to print each new count only once, and to detect a stalled job.
#[derive(Debug, Default)]
struct Seen {
    told: Option<u64>,
    /// The job's counts and whether it had ended, at the latest poll.
    counts: (u64, u64, Option<JobOutcome>, bool),
    /// The number of polls with these counts.
    looks: u32,
}

impl Seen {
    fn is_new(&mut self, job: &DeadLetterJob) -> bool {
        self.told.replace(job.taken) != Some(job.taken)
    }

    /// Records a poll, and returns `true` if the job has now made no progress for `LOOKS_STILL` polls. It returns
    /// `true` only once for each stall.
    fn stands_still(&mut self, job: &DeadLetterJob) -> bool {
        let counts = (job.taken, job.passed, job.outcome, is_over(job));
        if counts != self.counts {
            (self.counts, self.looks) = (counts, 0);
        }
        self.looks += 1;
        self.looks == LOOKS_STILL && !is_over(job)
    }
}

/// If the job or its destination is paused or disabled, returns a message with the command that resumes it.
pub(super) async fn held(session: &Session, job: &DeadLetterJob) -> Option<String> {
    let (tenant, id) = (&job.tenant, &job.job);
    if job.state() == DeadLetterJobState::Paused {
        return Some(format!(
            "the job is paused; to continue, run: pushrail jobs resume {id} --tenant {tenant}"
        ));
    }
    let destination = destination(session, job).await?;
    let state = match destination.state() {
        DestinationState::Paused => "paused",
        DestinationState::Disabled => "disabled",
        DestinationState::Active | DestinationState::Removed | DestinationState::Unspecified => return None,
    };
    let (tenant, name) = (&job.tenant, &destination.destination);
    Some(format!(
        "{name} is {state}, so replayed events are not delivered until you run: \
         pushrail destinations resume {name} --tenant {tenant}"
    ))
}

/// Whether a job that makes no progress is blocked by a pause or by a failing receiver.
async fn is_blocked(session: &Session, job: &DeadLetterJob) -> bool {
    if outcome::failures(job) > 0 || job.state() == DeadLetterJobState::Paused {
        return true;
    }
    destination(session, job).await.is_some_and(|destination| {
        destination.state() != DestinationState::Active
            || destination
                .health
                .is_some_and(|health| health.status() == HealthStatus::Failing)
    })
}

/// Returns the destination that a job is sending to.
async fn destination(session: &Session, job: &DeadLetterJob) -> Option<Destination> {
    let names = [&job.destination, &job.present_destination];
    let request = GetDestinationRequest {
        tenant: job.tenant.clone(),
        destination: names.into_iter().find(|name| !name.is_empty())?.clone(),
        consistency: None,
    };
    session.client.get_destination(request).await.ok()?.destination
}

/// Whether there is nothing more to wait for: the job was cancelled, or it is done and has no pending deliveries.
fn is_settled(job: &DeadLetterJob) -> bool {
    let is_pending = job.outcome.is_some_and(|outcome| outcome.pending > 0);
    is_over(job) && (!is_pending || job.state() == DeadLetterJobState::Cancelled)
}

/// Whether a job has finished or was cancelled.
fn is_over(job: &DeadLetterJob) -> bool {
    !matches!(
        job.state(),
        DeadLetterJobState::Running | DeadLetterJobState::Paused
    )
}

/// Polls a job until it is cancelled, or is done and has no pending deliveries. `look` fetches the job, and also
/// returns whether to stop waiting early.
async fn look_until_ended<F>(
    mut job: DeadLetterJob,
    every: Duration,
    look: impl Fn() -> F,
    said: impl Fn(&DeadLetterJob),
) -> Result<DeadLetterJob, CliError>
where
    F: Future<Output = Result<(DeadLetterJob, bool), CliError>>,
{
    let mut failed = 0;
    while !is_settled(&job) {
        if failed == 0 {
            said(&job);
        }
        tokio::time::sleep(every).await;
        match look().await {
            Ok((seen, true)) => return Ok(seen),
            Ok((seen, false)) => {
                job = seen;
                failed = 0;
            }
            // A node failure or a leader election does not stop the job, so keep polling after a transient error.
            Err(error) if failed < LOOKS_FAILED_MAX && error.may_pass() => failed += 1,
            Err(error) => return Err(error),
        }
    }
    Ok(job)
}

/// Returns an error if the job was cancelled.
pub(super) fn check_job(job: &DeadLetterJob) -> Result<(), CliError> {
    if job.state() != DeadLetterJobState::Cancelled {
        return Ok(());
    }
    let by = if job.ended_by.is_empty() {
        String::new()
    } else {
        format!(" by {}", job.ended_by)
    };
    let exit = if job.taken > 0 { Exit::Partly } else { Exit::Failed };
    let wrong = format!("it was cancelled{by} with {}", progress(job));
    let mut list = format!("pushrail dlq list --tenant {}", job.tenant);
    // The destination is empty if it was deleted, or if the job covers the whole tenant.
    if !job.destination.is_empty() {
        list.push_str(&format!(" --destination {}", job.destination));
    }
    let error = CliError::failed(format!("wait until job {} is done", job.job), wrong);
    Err(error.exiting(exit).helping(&list))
}

/// Returns an error unless the job has ended and all its deliveries have succeeded. If `is_held` is true, the
/// destination is paused or disabled. Waiting deliveries are then not an error, because the job can only queue them.
pub(super) fn check_outcome(job: &DeadLetterJob, is_held: bool) -> Result<(), CliError> {
    match outcome::failures(job) == 0 && (is_settled(job) || (is_over(job) && is_held)) {
        true => Ok(()),
        false => Err(outcome::incomplete(job)),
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

    /// Runs the polling loop against a fake job that returns `answers` in order, and then repeats the last answer.
    async fn watched(answers: &[Result<DeadLetterJob, Exit>]) -> Result<DeadLetterJobState, Exit> {
        let looks = std::cell::Cell::new(0);
        let look = || {
            let answer = answers[looks.get().min(answers.len() - 1)].clone();
            looks.set(looks.get() + 1);
            async {
                answer
                    .map(|job| (job, false))
                    .map_err(|exit| CliError::failed("watch", "no").exiting(exit))
            }
        };
        let running = job(DeadLetterJobState::Running, 0);
        let ended = look_until_ended(running, Duration::ZERO, look, |_| {}).await;
        ended.map(|job| job.state()).map_err(|error| error.exit())
    }

    #[tokio::test]
    async fn a_failed_check_does_not_end_the_wait() {
        let running = || Ok(job(DeadLetterJobState::Running, 3));
        let done = || Ok(job(DeadLetterJobState::Done, 9));
        let (dead, silent) = (Err(Exit::Unavailable), Err(Exit::TimeOut));

        let over = watched(&[dead.clone(), running(), silent, dead.clone(), done()]).await;
        let never = watched(&[running(), dead]).await;
        let gone = watched(&[Err(Exit::NotFound), done()]).await;

        assert_eq!(over, Ok(DeadLetterJobState::Done));
        assert_eq!(never, Err(Exit::Unavailable));
        assert_eq!(gone, Err(Exit::NotFound));
    }

    #[test]
    fn a_stall_and_each_step_of_progress_are_reported_once() {
        let mut seen = Seen::default();
        let (three, four) = (
            job(DeadLetterJobState::Running, 3),
            job(DeadLetterJobState::Running, 4),
        );

        let told: Vec<bool> = [&three, &three, &four].map(|job| seen.is_new(job)).to_vec();
        let still: Vec<bool> = (0..6).map(|_| seen.stands_still(&three)).collect();
        let moved = seen.stands_still(&four);

        assert_eq!(told, [true, false, true]);
        assert_eq!(still, [false, false, false, true, false, false]);
        assert!(!moved);
    }

    #[test]
    fn the_exit_code_says_whether_the_deliveries_arrived() {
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
            check_outcome(&job, is_held).map_err(|error| error.exit())
        };
        let (done, running) = (DeadLetterJobState::Done, DeadLetterJobState::Running);

        assert_eq!(exit(done, (9, 0, 0), false), Ok(()));
        assert_eq!(exit(done, (0, 0, 9), true), Ok(()));
        assert_eq!(exit(done, (8, 0, 1), false), Err(Exit::Partly));
        assert_eq!(exit(done, (8, 1, 0), false), Err(Exit::Partly));
        assert_eq!(exit(done, (0, 1, 8), true), Err(Exit::Failed));
        assert_eq!(exit(running, (0, 0, 9), true), Err(Exit::Partly));
    }

    #[test]
    fn a_cancelled_job_is_an_error() {
        let cancelled = DeadLetterJob {
            ended_by: "ann@ops".to_owned(),
            ..job(DeadLetterJobState::Cancelled, 7)
        };

        let error = check_job(&cancelled).unwrap_err();

        assert_eq!(
            error.text(),
            "error: cannot wait until job job_1 is done: it was cancelled by ann@ops with 7 of 9 processed\n\
             \x20 try: pushrail dlq list --tenant acme --destination orders\n"
        );
        assert_eq!(error.exit(), Exit::Partly);
        let nothing = check_job(&job(DeadLetterJobState::Cancelled, 0)).unwrap_err();
        assert_eq!(nothing.exit(), Exit::Failed);
        assert!(check_job(&job(DeadLetterJobState::Done, 9)).is_ok());
    }

    #[test]
    fn an_interrupted_wait_reports_how_to_check_the_job() {
        let pending = Pending::Job {
            tenant: "acme".to_owned(),
            job: "job_1".to_owned(),
        };

        let error = pending.tell(CliError::interrupted());

        assert_eq!(
            error.text(),
            "error: cannot finish the command: interrupted\n\
             \x20 job job_1 continues in the background\n\
             \x20 try: pushrail dlq jobs get job_1 --tenant acme\n"
        );
    }
}
