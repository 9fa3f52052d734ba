//! Tests recoveries, and how a job counts the outcomes of its deliveries.

use pushrail_machine::command::{AdvanceJob, Command, StartJob};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::job::{Job, JobKind, JobOutcome, JobState};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::backfill::{job, start};
use crate::health::{attempt, publish, tenant, world};
use crate::samples;
use crate::world::World;

const DEAD: Verdict = Verdict::DeadLetter(DeathReason::Permanent);
const RETRY: Verdict = Verdict::Retry {
    after: Span::HOUR,
    window: Span::DAY,
    retries_max: 10,
};

fn fail(world: &mut World, key: DeliveryKey, verdict: Verdict) {
    attempt(
        world,
        key,
        samples::failed(FailureClass::Transient, Cause::Server),
        verdict,
    );
}

/// Runs a recovery to its end, one delivery at a time. `waiting` is the number of deliveries that wait for a retry.
fn recover(world: &mut World, waiting: u64) -> Job {
    start_recovery(world, waiting);
    finish(world)
}

fn start_recovery(world: &mut World, waiting: u64) {
    world.time = world.time.plus(Span::from_secs(1));
    world.run(Command::StartJob(StartJob {
        total: Some(waiting),
        ..start("acme", JobKind::Recover, "hook")
    }));
}

fn finish(world: &mut World) -> Job {
    while job(world).state == JobState::Running {
        let (tenant, job) = (tenant(world), job(world));
        world.run(Command::AdvanceJob(AdvanceJob {
            partition: Partition::for_tenant(&tenant.id),
            tenant: tenant.number,
            job: job.number,
            from: job.cursor,
            taken_max: 1,
            read_max: 1,
            passed_by: None,
        }));
    }
    job(world)
}

#[test]
fn a_recovery_sends_what_is_due_waiting_or_dead_and_counts_the_results() {
    let mut world = world(FORMAT_V3);
    let [due, waiting, dead, other] = [(); 4].map(|()| publish(&mut world));
    fail(&mut world, waiting, RETRY);
    fail(&mut world, dead, DEAD);
    fail(&mut world, other, DEAD);

    let done = recover(&mut world, 1);
    attempt(&mut world, due, Outcome::Delivered, Verdict::Settle);
    fail(&mut world, waiting, RETRY);
    fail(&mut world, dead, DEAD);

    assert_eq!((done.total, done.taken, done.passed), (Some(4), 4, 0));
    let expected = JobOutcome {
        delivered: 1,
        retrying: 1,
        failed: 1,
        ..JobOutcome::default()
    };
    assert_eq!((job(&world).outcome, expected.pending(4)), (Some(expected), 1));
    attempt(&mut world, waiting, Outcome::Delivered, Verdict::Settle);
    let outcome = job(&world).outcome.unwrap();
    assert_eq!((outcome.delivered, outcome.retrying), (2, 0));
}

#[test]
fn a_recovery_of_a_long_queue_tracks_what_is_left_at_its_end_and_reports_the_rest() {
    let mut world = world(FORMAT_V3);
    let queued: Vec<DeliveryKey> = (0..1030).map(|_| publish(&mut world)).collect();
    start_recovery(&mut world, 0);
    let begun = job(&world);
    assert_eq!((begun.total, begun.outcome.unwrap().untracked), (Some(1024), 6));

    for key in &queued[..1026] {
        attempt(&mut world, *key, Outcome::Delivered, Verdict::Settle);
    }
    let done = finish(&mut world);

    let outcome = done.outcome.unwrap();
    assert_eq!((done.total, done.taken), (Some(1028), 1028));
    assert_eq!(
        (outcome.delivered, outcome.pending(done.taken), outcome.untracked),
        (1024, 4, 2)
    );
}

#[test]
fn a_recovery_sends_a_delivery_that_failed_after_it_was_counted() {
    let mut world = world(FORMAT_V3);
    let key = publish(&mut world);
    fail(&mut world, key, RETRY);

    assert_eq!(recover(&mut world, 0).taken, 1);
}

#[test]
fn a_retry_of_all_deliveries_reports_those_that_were_already_due() {
    let mut world = world(FORMAT_V3);
    let due = publish(&mut world);

    world.run(Command::StartJob(StartJob {
        total: Some(0),
        ..start("acme", JobKind::Retry, "hook")
    }));
    fail(&mut world, due, RETRY);

    let job = job(&world);
    assert_eq!((job.state, job.total, job.taken), (JobState::Done, Some(1), 1));
    assert_eq!(job.outcome.unwrap().retrying, 1);
}

#[test]
fn a_later_job_takes_over_the_deliveries_of_an_earlier_one() {
    let mut world = world(FORMAT_V3);
    let [failing, _] = [(); 2].map(|()| publish(&mut world));
    let first = recover(&mut world, 0);
    fail(&mut world, failing, RETRY);

    let second = recover(&mut world, 1);

    let first =
        pushrail_machine::query::jobs::job(&world.store, failing.partition, failing.tenant, first.number);
    let outcome = first.unwrap().unwrap().outcome.unwrap();
    assert_eq!((outcome.failed, outcome.cancelled, outcome.pending(2)), (1, 1, 0));
    assert_eq!(second.outcome.unwrap().pending(second.taken), 2);
}
