//! Reports what became of a job's deliveries, and why a job had nothing to send.

use pushrail_api::v1::{CountReplayRequest, DeadLetterJob, DeadLetterJobKind, JobOutcome, ReplayPart};

use crate::error::{CliError, ExitKind};
use crate::session::Session;

/// Describes how many deliveries succeeded, how many failed, and how many have not been attempted yet.
pub(super) fn describe_delivery_counts(outcome: JobOutcome) -> String {
    let ended = "failed (became dead letters or were taken over by a later job)";
    let failed = match (outcome.failed, outcome.retrying) {
        (0, 0) => "0 failed".to_owned(),
        (failed, 0) => format!("{failed} {ended}"),
        (0, retrying) => format!("{retrying} failed and will be retried"),
        (failed, retrying) => format!("{failed} {ended}, {retrying} failed and will be retried"),
    };
    let cancelled = match outcome.cancelled {
        0 => String::new(),
        cancelled => format!(
            ", {cancelled} cancelled (excluded by a filter or a transform, discarded, or taken over by a later job)"
        ),
    };
    let untracked = match outcome.untracked {
        0 => String::new(),
        others => format!("; {others} more are sent without the job, which does not track their results"),
    };
    format!(
        "{} delivered, {failed}, {} not attempted yet{cancelled}{untracked}",
        outcome.delivered, outcome.pending
    )
}

/// Returns the number of a job's deliveries whose latest attempt failed.
pub(super) fn failure_count(job: &DeadLetterJob) -> u64 {
    job.outcome.map_or(0, |outcome| outcome.failed + outcome.retrying)
}

/// Returns the error to report if some of a job's deliveries failed, or if the command stopped waiting for the job.
pub(super) fn failed_or_unfinished_job_error(job: &DeadLetterJob) -> CliError {
    let outcome = job.outcome.unwrap_or_default();
    let id = &job.job;
    let tenant = &job.tenant;
    let message = match job.outcome {
        Some(outcome) => describe_delivery_counts(outcome),
        None => "the job is making no progress".to_owned(),
    };
    let error = CliError::new(format!("complete the deliveries of job {id}"), message);
    let has_only_failures = failure_count(job) > 0 && outcome.delivered == 0;
    let error = error.with_exit_kind(if has_only_failures {
        ExitKind::Failed
    } else {
        ExitKind::PartialSuccess
    });
    let continues = job
        .ended
        .is_none()
        .then(|| format!("job {id} continues in the background"));
    let error = error.with_notes(continues.into_iter());
    match (failure_count(job), job.destination.as_str()) {
        (0, _) | (_, "") => {
            error.with_suggested_command(&format!("pushrail jobs get {id} --tenant {tenant}"))
        }
        (_, name) => error.with_suggested_command(&format!(
            "pushrail attempts list --tenant {tenant} --destination {name}"
        )),
    }
}

/// If a replay or retry job selected no deliveries, prints the reason and what to do instead.
pub(super) async fn explain_empty_job(session: &Session, job: &DeadLetterJob) {
    if job.total != Some(0) {
        return;
    }
    let flags = format_scope_flags(&job.tenant, &job.destination);
    match job.kind() {
        DeadLetterJobKind::Replay if job.since.is_some() => {
            let request = CountReplayRequest {
                tenant: job.tenant.clone(),
                destination: job.destination.clone(),
                since: job.since,
                until: job.until,
                failed_only: job.failed_only,
                event_type: job.event_type.clone(),
                ..CountReplayRequest::default()
            };
            explain_empty_replay(session, &request).await;
        }
        DeadLetterJobKind::Replay => session.warn(&format!(
            "no dead letters match; to send the deliveries that are waiting for a retry, run: \
             pushrail deliveries recover {flags}"
        )),
        DeadLetterJobKind::Retry => session.warn(&format!(
            "no delivery is waiting for a later retry; to send the dead letters too, run: \
             pushrail deliveries recover {flags}"
        )),
        DeadLetterJobKind::Recover => {
            session.print_note("no deliveries are waiting, and there are no dead letters")
        }
        DeadLetterJobKind::Backfill | DeadLetterJobKind::Discard | DeadLetterJobKind::Unspecified => {}
    }
}

/// Says that the replay of a time range skips `count` deliveries of private events, and how to replay them.
pub(crate) fn explain_private_events(session: &Session, tenant: &str, count: &str) {
    session.warn(&format!(
        "a replay skips private events that the cluster can no longer decrypt ({count} in this time range); to send \
         one, run: pushrail events replay EVENT --tenant {tenant} --identity FILE"
    ));
}

/// Says why the replay of a time range selects nothing, and what to do instead.
pub(crate) async fn explain_empty_replay(session: &Session, request: &CountReplayRequest) {
    let one_part = CountReplayRequest {
        parts: 1,
        ..request.clone()
    };
    if let Ok(counted) = session.client.count_replay(one_part).await {
        let found = counted.parts.first().copied().unwrap_or_default();
        // Private events have their own explanation, and a backfill would skip them too.
        if found.private_skipped == 0 || found.scheduled > 0 {
            session.warn(&empty_replay_reason(request, found));
        }
    }
}

fn empty_replay_reason(request: &CountReplayRequest, found: ReplayPart) -> String {
    let flags = format_scope_flags(&request.tenant, &request.destination);
    if found.scheduled > 0 {
        return format!(
            "a replay skips deliveries that are still waiting ({} in this time range); to send them now, run: \
             pushrail deliveries recover {flags}",
            found.scheduled
        );
    }
    if found.delivered > 0 && request.failed_only {
        return "no delivery in this time range failed; omit --failed to resend the successful ones"
            .to_owned();
    }
    let reason = match (
        found.delivered + found.expired + found.discarded,
        request.destination.as_str(),
    ) {
        (0, _) if !request.event_type.is_empty() => {
            format!("no delivery in this time range matches --type {}", request.event_type)
        }
        (0, "") => "no event in this time range was routed to an active destination".to_owned(),
        (0, name) => format!("no event in this time range was routed to {name}"),
        _ => "the deliveries in this time range were discarded, or their events are erased or private, so they \
             cannot be replayed"
            .to_owned(),
    };
    let excluded = if request.refilter {
        ""
    } else {
        "; to check events again that an earlier --refilter excluded, add --refilter and omit --failed"
    };
    format!(
        "{reason}; to send events that were never routed to a destination, run: pushrail deliveries backfill \
         {flags} --since TIME{excluded}"
    )
}

fn format_scope_flags(tenant: &str, destination: &str) -> String {
    let destination = if destination.is_empty() { "ID" } else { destination };
    format!("--tenant {tenant} --destination {destination}")
}
