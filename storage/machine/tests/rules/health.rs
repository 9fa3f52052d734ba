//! Tests the per-minute attempt counters, and the health that is derived from them.

use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query::{self, stats};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::event::NewEvent;
use pushrail_model::format;
use pushrail_model::health::{AttemptCounters, Health, LatestAttempts, Reason};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

const RETRY: Verdict = Verdict::Retry {
    after: Span::from_secs(1),
    window: Span::DAY,
    retries_max: 10,
};

pub(crate) fn machine_in_format(format: u32) -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(Command::RaiseFormat(RaiseFormat { format }));
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r2"));
    machine.run(samples::route("acme", "all", "**", "hook", "r3"));
    machine
}

pub(crate) fn tenant(machine: &TestMachine) -> Tenant {
    let tenant = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    tenant.unwrap().unwrap()
}

pub(crate) fn publish(machine: &mut TestMachine) -> DeliveryKey {
    publish_with(machine, |_| {})
}

pub(crate) fn publish_with(machine: &mut TestMachine, edit: impl FnOnce(&mut NewEvent)) -> DeliveryKey {
    let tenant = tenant(machine);
    let mut event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    edit(&mut event);
    let destination = event.destinations[0];
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (tenant, id) = machine.events.last().unwrap();
    DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination,
        seq: id.seq,
    }
}

pub(crate) fn record_attempt(
    machine: &mut TestMachine,
    key: DeliveryKey,
    outcome: Outcome,
    verdict: Verdict,
) {
    let attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    machine.run(samples::record_attempts(vec![attempt]));
}

fn sum_counts_since(machine: &TestMachine, since: Timestamp) -> AttemptCounters {
    let mut sum = AttemptCounters::default();
    stats::scan_minute_counters(
        &machine.store,
        stats::StatsScope::default(),
        since,
        Timestamp::MAX,
        |minute| {
            sum = sum.merge(minute.counts);
            std::ops::ControlFlow::Continue(())
        },
    )
    .unwrap();
    sum
}

fn evaluate_health(machine: &TestMachine) -> (Health, Reason, LatestAttempts) {
    let tenant = tenant(machine);
    let hook = query::config::destination(&machine.store, &tenant, &"hook".parse().unwrap());
    let partition = Partition::for_tenant(&tenant.id);
    let hook = hook.unwrap().unwrap();
    let now = machine.time;
    let inputs = query::health::read_inputs(&machine.store, partition, tenant.number, &hook, now).unwrap();
    let (health, reason) = inputs.evaluate();
    (health, reason, inputs.latest)
}

/// Returns a test state with counters for one successful and one failed attempt.
pub(crate) fn machine_with_attempt_counts() -> TestMachine {
    let mut machine = machine_in_format(format::FORMAT_V2);
    let first = publish(&mut machine);
    record_attempt(&mut machine, first, Outcome::Delivered, Verdict::Settle);
    machine.time = machine.time.plus(Span::from_secs(120));
    let second = publish(&mut machine);
    let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    record_attempt(&mut machine, second, failed, RETRY);
    machine
}

#[test]
fn attempts_are_counted_by_recording_minute() {
    let mut machine = machine_in_format(format::FORMAT_V2);
    let first = publish(&mut machine);
    let started_at = machine.time;
    let failed = || samples::failed_outcome(FailureClass::Transient, Cause::Server);
    record_attempt(&mut machine, first, failed(), RETRY);
    machine.time = machine.time.plus(Span::from_secs(120));
    record_attempt(&mut machine, first, Outcome::Delivered, Verdict::Settle);
    let second = publish(&mut machine);
    let rejected = samples::failed_outcome(FailureClass::Permanent, Cause::Rejected);
    record_attempt(
        &mut machine,
        second,
        rejected,
        Verdict::DeadLetter(DeathReason::Permanent),
    );

    let all = sum_counts_since(&machine, started_at);
    assert_eq!((all.delivered, all.dead, all.failed), (1, 1, 2));
    assert_eq!(
        (all.total_duration, all.slowest),
        (Span::from_millis(60), Span::from_millis(20))
    );
    let later = sum_counts_since(&machine, machine.time);
    assert_eq!((later.delivered, later.dead, later.failed), (1, 1, 1));

    // Recording the same attempt again does not change the counters.
    let batch = machine.entries.last().unwrap().batches[0].commands.clone();
    machine.run(batch[0].clone());
    assert_eq!(sum_counts_since(&machine, started_at), all);
}

#[test]
fn health_window_always_spans_15_minutes() {
    let mut machine = machine_in_format(format::FORMAT_V2);
    let partition = Partition::for_tenant(&tenant(&machine).id);

    for minutes in 1..=80 {
        machine.time = machine.time.plus(Span::from_secs(60));
        let key = publish(&mut machine);
        record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);

        let recent = query::health::recent_attempt_counts(
            &machine.store,
            (partition, key.tenant),
            key.destination,
            machine.time,
        );
        // The recent counters cover 15 full minutes plus the current minute, so they include at most 16 deliveries.
        assert_eq!(recent.unwrap().delivered, minutes.min(16));
    }
}

#[test]
fn bulk_health_matches_individual_health() {
    let mut machine = machine_in_format(format::FORMAT_V2);
    machine.run(samples::destination("acme", "idle", "r4"));
    machine.run(samples::destination("acme", "flaky", "r5"));
    machine.run(samples::route("acme", "more", "**", "flaky", "r6"));
    let tenant = tenant(&machine);
    let [flaky, idle, hook] = ["flaky", "idle", "hook"].map(|id| {
        let found = query::config::destination(&machine.store, &tenant, &id.parse().unwrap());
        found.unwrap().unwrap()
    });
    // The destinations are deliberately not in key order.
    let destinations = [&flaky, &idle, &hook]
        .map(|destination| (Partition::for_tenant(&tenant.id), tenant.number, destination));

    let mut degraded = 0;
    for step in 0..240 {
        machine.time = machine.time.plus(Span::from_secs(20));
        let key = publish(&mut machine);
        let to = |destination| DeliveryKey { destination, ..key };
        // The destination `flaky` fails in three bursts, each at a different second of the minute. A success follows
        // each burst, so the destination can be degraded only because of its failure rate, and not because of
        // consecutive failures.
        for _ in 0..if step % 70 == 30 { 5 } else { 0 } {
            let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
            record_attempt(&mut machine, to(flaky.number), failed, RETRY);
        }
        record_attempt(
            &mut machine,
            to(flaky.number),
            Outcome::Delivered,
            Verdict::Settle,
        );
        record_attempt(&mut machine, to(hook.number), Outcome::Delivered, Verdict::Settle);

        let alone = destinations.map(|(partition, tenant, destination)| {
            let inputs =
                query::health::read_inputs(&machine.store, partition, tenant, destination, machine.time);
            inputs.unwrap().evaluate().0
        });
        let together = query::health::evaluate_all(&machine.store, &destinations, machine.time).unwrap();
        assert_eq!(together, alone, "step {step}");
        assert_eq!(together[1..], [Health::Healthy; 2]);
        degraded += usize::from(together[0] == Health::Degraded);
    }
    // Each of the three bursts makes the destination degraded for 15 to 16 minutes, which is 45 to 48 steps of 20 s.
    assert!((3 * 45..=3 * 48).contains(&degraded), "{degraded}");
}

#[test]
fn health_reflects_attempt_outcomes() {
    let mut machine = machine_in_format(format::FORMAT_V2);
    assert_eq!(evaluate_health(&machine).0, Health::Healthy);
    let key = publish(&mut machine);
    for _ in 0..10 {
        let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
        record_attempt(&mut machine, key, failed, RETRY);
    }
    let (health, reason, latest) = evaluate_health(&machine);
    assert_eq!(
        (health, reason, latest.failures),
        (Health::Failing, Reason::Failures, 10)
    );

    record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    assert_eq!(evaluate_health(&machine).2.failures, 0);
    assert_eq!(evaluate_health(&machine).0, Health::Healthy);

    publish(&mut machine);
    machine.time = machine.time.plus(Span::from_secs(600));
    assert_eq!(evaluate_health(&machine).1, Reason::Overdue);
}

#[test]
fn minute_counters_expire_and_need_format_v2() {
    let mut machine = machine_in_format(format::FORMAT_V2);
    let key = publish(&mut machine);
    record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    machine.time = machine
        .time
        .plus(limits::MINUTE_COUNTS_RETENTION.plus(Span::HOUR));
    assert_eq!(sum_counts_since(&machine, Timestamp::ZERO).delivered, 1);
    machine.time = machine.time.plus(Span::HOUR);
    run_upkeep(&mut machine);
    assert_eq!(
        sum_counts_since(&machine, Timestamp::ZERO),
        AttemptCounters::default()
    );

    let mut old = self::machine_in_format(format::FORMAT_V1);
    let key = publish(&mut old);
    record_attempt(&mut old, key, Outcome::Delivered, Verdict::Settle);
    assert_eq!(
        sum_counts_since(&old, Timestamp::ZERO),
        AttemptCounters::default()
    );
    assert_eq!(evaluate_health(&old).2, LatestAttempts::default());
}
