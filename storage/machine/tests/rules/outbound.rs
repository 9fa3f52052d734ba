//! Tests which deliveries are retried early after a fault of a node's outbound network.

use pushrail_machine::command::Command;
use pushrail_machine::query::outbound::{OutboundOutage, last_delivery, next_retry_step};
use pushrail_machine::query::{config, delivery};
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventSeq, NodeId};
use pushrail_model::limits::COMMAND_REPLAYS_MAX;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{machine_in_format, publish, record_attempt, tenant};
use crate::samples;
use crate::test_machine::{START_TIME, TestMachine};

fn failed_connection(machine: &TestMachine, key: DeliveryKey) -> Attempt {
    let outcome = samples::failed_outcome(FailureClass::Transient, Cause::Network);
    let retry = Verdict::Retry {
        after: Span::HOUR,
        window: Span::DAY,
        retries_max: 10,
    };
    samples::attempt(&machine.store, key, machine.time, outcome, retry)
}

fn publish_and_fail(machine: &mut TestMachine, change: impl FnOnce(&mut Attempt)) -> DeliveryKey {
    let key = publish(machine);
    let mut attempt = failed_connection(machine, key);
    change(&mut attempt);
    machine.run(samples::record_attempts(vec![attempt]));
    key
}

/// Runs all steps for an outage of node 1, and returns the deliveries of each command.
fn retry(machine: &mut TestMachine, since: Timestamp) -> Vec<Vec<DeliveryKey>> {
    let tenant = tenant(machine);
    let hook = config::destination(&machine.store, &tenant, &"hook".parse().unwrap());
    let hook = hook.unwrap().unwrap();
    let queue = QueueKey {
        shard: hook.shard,
        tenant: tenant.number,
        destination: hook.number,
    };
    let outage = OutboundOutage {
        node: NodeId(1),
        since,
        until: machine.time,
    };
    let mut retried = Vec::new();
    let mut next = Some((machine.time, EventSeq::ZERO));
    while let Some(from) = next {
        let step = next_retry_step(&machine.store, outage, queue, from).unwrap();
        next = step.next;
        if let Some(command) = step.command {
            retried.push(command.deliveries.clone());
            machine.run(Command::StartReplay(command));
        }
    }
    retried
}

#[test]
fn retries_only_what_the_node_could_not_send() {
    let mut machine = machine_in_format(FORMAT_V2);
    let unsent = publish_and_fail(&mut machine, |_| {});
    let others: [fn(&mut Attempt); 7] = [
        |attempt| attempt.node = NodeId(2),
        |attempt| attempt.start = START_TIME.minus(Span(1)),
        |attempt| attempt.start = START_TIME.plus(Span(1)),
        |attempt| attempt.observed.status = Some(408),
        |attempt| attempt.observed.retry_after = Some(Span::HOUR),
        |attempt| attempt.outcome = samples::failed_outcome(FailureClass::Transient, Cause::Throttle),
        |attempt| attempt.verdict = Verdict::DeadLetter(DeathReason::AttemptsExhausted),
    ];
    for change in others {
        publish_and_fail(&mut machine, change);
    }

    let retried = retry(&mut machine, START_TIME);

    assert_eq!(retried, [[unsent]]);
    let unsent = delivery::delivery(&machine.store, &unsent).unwrap().unwrap();
    assert_eq!(unsent.state, DeliveryState::Scheduled { due: machine.clock() });
    assert!(retry(&mut machine, START_TIME).is_empty());
}

#[test]
fn skips_destination_that_was_already_failing() {
    let mut machine = machine_in_format(FORMAT_V2);
    publish_and_fail(&mut machine, |_| {});
    let since = START_TIME.plus(Span::from_secs(600));
    machine.time = since;
    publish_and_fail(&mut machine, |_| {});

    assert!(retry(&mut machine, since).is_empty());
}

#[test]
fn retries_backlog_in_bounded_steps() {
    let mut machine = machine_in_format(FORMAT_V2);
    let first = publish_and_fail(&mut machine, |_| {});
    let tenant = tenant(&machine);
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    machine.run(samples::accept_events(&tenant, vec![event; COMMAND_REPLAYS_MAX]));
    let keys = machine.events[1..]
        .iter()
        .map(|(_, id)| DeliveryKey { seq: id.seq, ..first });
    let attempts = keys.map(|key| failed_connection(&machine, key)).collect();
    machine.run(samples::record_attempts(attempts));

    let sizes: Vec<_> = retry(&mut machine, START_TIME).iter().map(Vec::len).collect();

    assert_eq!(sizes, [COMMAND_REPLAYS_MAX, 1]);
}

#[test]
fn last_delivery_ignores_failures() {
    let mut machine = machine_in_format(FORMAT_V2);
    let key = publish(&mut machine);
    record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    let delivered = machine.clock();
    machine.time = delivered.plus(Span::HOUR);
    publish_and_fail(&mut machine, |_| {});

    assert_eq!(
        last_delivery(&machine.store, machine.time).unwrap(),
        Some(delivered)
    );
}
