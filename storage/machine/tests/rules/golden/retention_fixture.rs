//! Builds a state for the golden tests in which the retention commands have deleted expired data.

use pushrail_machine::command::{BucketKind, Command};

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::DestinationNo;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::retention::Retention;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep_filtered;

/// Returns a test state with three cases:
///
/// - an expired delivery whose payload was deleted;
/// - an event that was kept past its retention because its delivery was still scheduled;
/// - a deleted event.
pub(crate) fn machine_after_retention() -> TestMachine {
    let mut machine = TestMachine::new();
    let days = |number: u64| Some(Span(number * Span::DAY.0));
    machine.run(samples::tenant_with_retention(
        "acme",
        "r1",
        Retention {
            attempts: days(5),
            events: days(1),
            dead_letters: days(2),
            idempotency_keys: Some(Span(2 * Span::HOUR.0)),
        },
    ));
    machine.run(samples::destination("acme", "hook", "d1"));
    machine.run(samples::route("acme", "all", "**", "hook", "t1"));
    let keys: Vec<_> = (0..4).map(|index| publish(&mut machine, index)).collect();
    for key in &keys[..2] {
        record_attempt(&mut machine, *key, Verdict::DeadLetter(DeathReason::Permanent));
    }
    record_attempt(&mut machine, keys[2], Verdict::Settle);
    machine.time = machine.time.plus(Span(2 * Span::DAY.0));
    run_upkeep(&mut machine);
    machine.time = machine.time.plus(Span(Span::DAY.0));
    publish(&mut machine, 4);
    run_upkeep(&mut machine);
    record_attempt(&mut machine, keys[3], Verdict::Settle);
    run_upkeep(&mut machine);
    // Let the first day's attempts expire. The records of the expired dead letters are kept a few days longer.
    machine.time = machine.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut machine);
    let last = publish(&mut machine, 5);
    record_attempt(&mut machine, last, Verdict::DeadLetter(DeathReason::Permanent));
    machine
}

/// Deletes all expired rows except stored request results. Deleting the request results would take extra commands,
/// which would shift the log indexes that the golden files contain.
fn run_upkeep(machine: &mut TestMachine) {
    run_upkeep_filtered(
        machine,
        None,
        |command| !matches!(command, Command::DropBuckets(drop) if drop.rows == BucketKind::Requests),
    );
}

fn publish(machine: &mut TestMachine, index: u64) -> DeliveryKey {
    let acme = pushrail_machine::query::config::tenant(&machine.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let key = format!("k{index}");
    let event_type = "order.paid".parse().unwrap();
    let event = samples::event(&machine.store, &acme, &event_type, "body", Some(&key));
    machine.run(samples::accept_events(&acme, vec![event]));
    let (tenant, id) = *machine.events.last().unwrap();
    DeliveryKey {
        partition: id.partition,
        tenant,
        destination: DestinationNo(1),
        seq: id.seq,
    }
}

fn record_attempt(machine: &mut TestMachine, key: DeliveryKey, verdict: Verdict) {
    let outcome = match verdict {
        Verdict::Cancel | Verdict::Exclude | Verdict::Settle => pushrail_model::outcome::Outcome::Delivered,
        Verdict::Retry { .. } | Verdict::DeadLetter(_) => {
            samples::failed_outcome(FailureClass::Permanent, Cause::Auth)
        }
    };
    let mut attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    attempt.destination_index = Some(0);
    attempt.event_type = Some("order.paid".parse().unwrap());
    let command: Command = samples::record_attempts(vec![attempt]);
    machine.run(command);
}
