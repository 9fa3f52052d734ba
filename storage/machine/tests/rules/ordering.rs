//! Tests that events with the same ordering key are delivered one at a time.

use pushrail_machine::command::{
    Command, DiscardDeadLetters, PutDestination, StartReplay, UpdateDestination,
};
use pushrail_machine::query;
use pushrail_model::delivery::{DeliveryKey, DeliveryState, NEVER};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::replay::ReplayScope;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;

pub(crate) fn machine_with_destination(hold_behind_dead: bool) -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    let mut destination = samples::destination("acme", "hook", "r2");
    if let Command::PutDestination(PutDestination { spec, .. }) = &mut destination {
        spec.hold_behind_dead = hold_behind_dead;
    }
    machine.run(destination);
    machine.run(samples::route("acme", "all", "**", "hook", "r3"));
    machine
}

fn tenant(machine: &TestMachine) -> Tenant {
    let tenant = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    tenant.unwrap().unwrap()
}

/// Publishes one event for each ordering key in `keys`, in a single command.
pub(crate) fn publish(machine: &mut TestMachine, keys: &[&str]) -> Vec<DeliveryKey> {
    let tenant = tenant(machine);
    let known = machine.events.len();
    let events: Vec<_> = keys
        .iter()
        .map(|key| {
            let mut event =
                samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
            event.details.ordering_key = (*key).to_owned();
            event
        })
        .collect();
    let destination = events[0].destinations[0];
    machine.run(samples::accept_events(&tenant, events));
    let published = machine.events[known..].iter();
    let published = published.map(|(tenant, id)| DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination,
        seq: id.seq,
    });
    published.collect()
}

pub(crate) fn delivery_state(machine: &TestMachine, key: &DeliveryKey) -> DeliveryState {
    let delivery = query::delivery::delivery(&machine.store, key).unwrap();
    delivery.unwrap().state
}

pub(crate) fn is_blocked(machine: &TestMachine, key: &DeliveryKey) -> bool {
    delivery_state(machine, key) == DeliveryState::Scheduled { due: NEVER }
}

pub(crate) fn deliver(machine: &mut TestMachine, key: &DeliveryKey) {
    let attempt = samples::attempt(
        &machine.store,
        *key,
        machine.time,
        Outcome::Delivered,
        Verdict::Settle,
    );
    machine.run(samples::record_attempts(vec![attempt]));
}

pub(crate) fn fail_permanently(machine: &mut TestMachine, key: &DeliveryKey) {
    let rejected = samples::failed_outcome(FailureClass::Permanent, Cause::Rejected);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let attempt = samples::attempt(&machine.store, *key, machine.time, rejected, verdict);
    machine.run(samples::record_attempts(vec![attempt]));
}

/// Returns a test state in which an event waits behind another with the same ordering key.
pub(crate) fn machine_with_blocked_event() -> TestMachine {
    let mut machine = machine_with_destination(true);
    publish(&mut machine, &["a", "a"]);
    machine
}

#[test]
fn ordering_key_serializes_only_its_own_events() {
    let mut machine = machine_with_destination(false);
    let keys = publish(&mut machine, &["a", "b", "a", "", "a", ""]);
    let waiting: Vec<bool> = keys.iter().map(|key| is_blocked(&machine, key)).collect();
    assert_eq!(waiting, [false, false, true, false, true, false]);
    let explained =
        query::event::load_with_delivery_history(&machine.store, keys[4].tenant, machine.events[4].1, 10);
    assert_eq!(
        explained.unwrap().unwrap().deliveries[0].blocked_by,
        Some(machine.events[0].1)
    );

    // A delivery that is waiting for a retry stays first in its ordering group, so the next delivery keeps waiting.
    let failed = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    let retry = Verdict::Retry {
        after: Span::from_secs(60),
        window: Span::DAY,
        retries_max: 10,
    };
    let attempt = samples::attempt(&machine.store, keys[0], machine.time, failed, retry);
    machine.run(samples::record_attempts(vec![attempt]));
    assert!(is_blocked(&machine, &keys[2]));

    machine.time = machine.time.plus(Span::from_secs(60));
    deliver(&mut machine, &keys[0]);
    assert_eq!(
        delivery_state(&machine, &keys[2]),
        DeliveryState::Scheduled { due: machine.clock() }
    );
    assert!(is_blocked(&machine, &keys[4]));
    deliver(&mut machine, &keys[2]);
    deliver(&mut machine, &keys[4]);
    let last = publish(&mut machine, &["a"]);
    assert!(!is_blocked(&machine, &last[0]));
}

#[test]
fn dead_letter_blocks_successor_only_if_configured() {
    let mut machine = machine_with_destination(false);
    let keys = publish(&mut machine, &["a", "a"]);
    fail_permanently(&mut machine, &keys[0]);
    assert!(!is_blocked(&machine, &keys[1]));

    let mut machine = self::machine_with_destination(true);
    let keys = publish(&mut machine, &["a", "a", "a"]);
    fail_permanently(&mut machine, &keys[0]);
    assert!(is_blocked(&machine, &keys[1]));
    let tenant = tenant(&machine);
    machine.run(Command::StartReplay(StartReplay {
        tenant: tenant.id.clone(),
        request_id: "again".to_owned(),
        deliveries: vec![keys[0]],
        content_hash: 0,
        actor: None,
        by_destination: true,
        scope: ReplayScope::DeadLetters,
        retransform: false,
        refilter: false,
        working_key: None,
    }));
    assert!(!is_blocked(&machine, &keys[0]) && is_blocked(&machine, &keys[1]));
    deliver(&mut machine, &keys[0]);
    assert!(!is_blocked(&machine, &keys[1]));

    fail_permanently(&mut machine, &keys[1]);
    assert!(is_blocked(&machine, &keys[2]));
    machine.run(Command::DiscardDeadLetters(DiscardDeadLetters {
        tenant: tenant.id,
        deliveries: vec![keys[1]],
        legacy_actor: String::new(),
        request_id: String::new(),
        actor: None,
    }));
    assert!(!is_blocked(&machine, &keys[2]));
}

#[test]
fn replayed_delivery_rejoins_ordering_queue() {
    let mut machine = machine_with_destination(false);
    let keys = publish(&mut machine, &["a", "a", "a"]);
    for key in &keys {
        deliver(&mut machine, key);
    }
    let new = publish(&mut machine, &["a"]);
    let tenant = tenant(&machine);
    machine.run(Command::StartReplay(StartReplay {
        tenant: tenant.id,
        request_id: "again".to_owned(),
        deliveries: keys.clone(),
        content_hash: 0,
        actor: None,
        by_destination: true,
        scope: ReplayScope::Ended,
        retransform: false,
        refilter: false,
        working_key: None,
    }));
    let waiting: Vec<bool> = keys
        .iter()
        .chain(&new)
        .map(|key| is_blocked(&machine, key))
        .collect();
    assert_eq!(waiting, [true, true, true, false]);

    for key in new.iter().chain(&keys) {
        assert!(!is_blocked(&machine, key), "{key:?}");
        deliver(&mut machine, key);
    }
}

#[test]
fn disabling_hold_releases_blocked_deliveries() {
    let mut machine = machine_with_destination(true);
    let keys = publish(&mut machine, &["a", "a", "b", "b"]);
    fail_permanently(&mut machine, &keys[0]);
    fail_permanently(&mut machine, &keys[2]);
    let tenant = tenant(&machine);
    let hook = query::config::destination(&machine.store, &tenant, &"hook".parse().unwrap());
    let hook = hook.unwrap().unwrap();

    machine.run(Command::UpdateDestination(UpdateDestination {
        tenant: tenant.id,
        id: hook.id,
        spec: DestinationSpec {
            hold_behind_dead: false,
            ..hook.spec
        },
        version: hook.version,
        request_id: "let-go".to_owned(),
        content_hash: 0,
        actor: None,
    }));

    assert!(!is_blocked(&machine, &keys[1]) && !is_blocked(&machine, &keys[3]));
}
