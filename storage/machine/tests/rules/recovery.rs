//! Tests recoveries, and how a job counts the outcomes of its deliveries.

use pushrail_machine::command::{AdvanceJob, Command, StartJob};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
use pushrail_model::job::{Job, JobKind, JobOutcome, JobState};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::backfill::{newest_job, start_job_command};
use crate::health::{machine_in_format, publish, publish_with, record_attempt, tenant};
use crate::samples;
use crate::test_machine::TestMachine;

const DEAD: Verdict = Verdict::DeadLetter(DeathReason::Permanent);
const RETRY: Verdict = Verdict::Retry {
    after: Span::HOUR,
    window: Span::DAY,
    retries_max: 10,
};

fn record_failure(machine: &mut TestMachine, key: DeliveryKey, verdict: Verdict) {
    record_attempt(
        machine,
        key,
        samples::failed_outcome(FailureClass::Transient, Cause::Server),
        verdict,
    );
}

/// Runs a recovery to its end, one delivery at a time. `waiting` is the number of deliveries that wait for a retry.
fn run_recovery(machine: &mut TestMachine, waiting: u64) -> Job {
    start_recovery(machine, waiting);
    run_job_to_end(machine)
}

fn start_recovery(machine: &mut TestMachine, waiting: u64) {
    machine.time = machine.time.plus(Span::from_secs(1));
    machine.run(Command::StartJob(StartJob {
        total: Some(waiting),
        ..start_job_command("acme", JobKind::Recover, "hook")
    }));
}

fn run_job_to_end(machine: &mut TestMachine) -> Job {
    while newest_job(machine).state == JobState::Running {
        let tenant = tenant(machine);
        let job = newest_job(machine);
        machine.run(Command::AdvanceJob(AdvanceJob {
            partition: Partition::for_tenant(&tenant.id),
            tenant: tenant.number,
            job: job.number,
            from: job.cursor,
            taken_max: 1,
            read_max: 1,
            skipped_range: None,
        }));
    }
    newest_job(machine)
}

#[test]
fn recovery_resends_open_deliveries_and_counts_them() {
    let mut machine = machine_in_format(FORMAT_V3);
    let [due, waiting, dead, other] = [(); 4].map(|()| publish(&mut machine));
    record_failure(&mut machine, waiting, RETRY);
    record_failure(&mut machine, dead, DEAD);
    record_failure(&mut machine, other, DEAD);

    let done = run_recovery(&mut machine, 1);
    record_attempt(&mut machine, due, Outcome::Delivered, Verdict::Settle);
    record_failure(&mut machine, waiting, RETRY);
    record_failure(&mut machine, dead, DEAD);

    assert_eq!((done.total, done.taken, done.passed), (Some(4), 4, 0));
    let expected = JobOutcome {
        delivered: 1,
        retrying: 1,
        failed: 1,
        ..JobOutcome::default()
    };
    assert_eq!(
        (newest_job(&machine).outcome, expected.unattempted_count(4)),
        (Some(expected), 1)
    );
    record_attempt(&mut machine, waiting, Outcome::Delivered, Verdict::Settle);
    let outcome = newest_job(&machine).outcome.unwrap();
    assert_eq!((outcome.delivered, outcome.retrying), (2, 0));
}

#[test]
fn event_behind_its_key_is_counted_once_from_format_v4() {
    for (format, passed) in [(FORMAT_V3, 1), (FORMAT_V4, 0)] {
        let mut machine = machine_in_format(format);
        let [first, _] =
            [(); 2].map(|()| publish_with(&mut machine, |event| event.details.ordering_key = "a".into()));
        record_failure(&mut machine, first, RETRY);

        let done = run_recovery(&mut machine, 1);

        assert_eq!((done.taken, done.passed), (2, passed));
    }
}

#[test]
fn long_queue_recovery_reports_untracked_deliveries() {
    let mut machine = machine_in_format(FORMAT_V3);
    machine.checks_invariants = false;
    let queued: Vec<DeliveryKey> = (0..1030).map(|_| publish(&mut machine)).collect();
    start_recovery(&mut machine, 0);
    let begun = newest_job(&machine);
    assert_eq!((begun.total, begun.outcome.unwrap().untracked), (Some(1024), 6));

    for key in &queued[..1026] {
        record_attempt(&mut machine, *key, Outcome::Delivered, Verdict::Settle);
    }
    machine.checks_invariants = true;
    let done = run_job_to_end(&mut machine);

    let outcome = done.outcome.unwrap();
    assert_eq!((done.total, done.taken), (Some(1028), 1028));
    assert_eq!(
        (
            outcome.delivered,
            outcome.unattempted_count(done.taken),
            outcome.untracked
        ),
        (1024, 4, 2)
    );
}

#[test]
fn recovery_resends_delivery_failed_after_counting() {
    let mut machine = machine_in_format(FORMAT_V3);
    let key = publish(&mut machine);
    record_failure(&mut machine, key, RETRY);

    assert_eq!(run_recovery(&mut machine, 0).taken, 1);
}

#[test]
fn retry_job_reports_already_due_deliveries() {
    let mut machine = machine_in_format(FORMAT_V3);
    let due = publish(&mut machine);

    machine.run(Command::StartJob(StartJob {
        total: Some(0),
        ..start_job_command("acme", JobKind::Retry, "hook")
    }));
    record_failure(&mut machine, due, RETRY);

    let job = newest_job(&machine);
    assert_eq!((job.state, job.total, job.taken), (JobState::Done, Some(1), 1));
    assert_eq!(job.outcome.unwrap().retrying, 1);
}

#[test]
fn later_job_takes_over_tracked_deliveries() {
    let mut machine = machine_in_format(FORMAT_V3);
    let [failing, _] = [(); 2].map(|()| publish(&mut machine));
    let first = run_recovery(&mut machine, 0);
    record_failure(&mut machine, failing, RETRY);

    let second = run_recovery(&mut machine, 1);

    let first =
        pushrail_machine::query::jobs::job(&machine.store, failing.partition, failing.tenant, first.number);
    let outcome = first.unwrap().unwrap().outcome.unwrap();
    assert_eq!(
        (outcome.failed, outcome.cancelled, outcome.unattempted_count(2)),
        (1, 1, 0)
    );
    assert_eq!(second.outcome.unwrap().unattempted_count(second.taken), 2);
}
