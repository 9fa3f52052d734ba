//! Tests transform results, keys of private events, and erasures.

use std::ops::ControlFlow;

use pushrail_machine::command::{Command, ExpungeEvent, ExpungeTenant, RewrapKeys, SealedKey, StartReplay};
use pushrail_machine::query::{self, expunges, working_keys};
use pushrail_machine::store::{KeyRange, StoreReader, Table};
use pushrail_model::attempt::{Attempt, BatchExchange};
use pushrail_model::change::Actor;
use pushrail_model::delivery::{Delivery, DeliveryKey};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::EventId;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::payload::{Encoding, Payload, TransformResult, WorkingKey};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{machine_in_format, publish, record_attempt, tenant};
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

fn working_key() -> WorkingKey {
    WorkingKey {
        sealed: "THE-KEY".into(),
        recipients: vec!["age1x".to_owned()],
    }
}

/// Publishes a private event, and returns its deliveries.
fn publish_private(machine: &mut TestMachine) -> Vec<DeliveryKey> {
    let tenant = tenant(machine);
    let mut event = samples::event(
        &machine.store,
        &tenant,
        &"order.paid".parse().unwrap(),
        "SECRET",
        None,
    );
    event.payload.encoding = Encoding::Age;
    event.working_key = Some(working_key());
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (tenant, id) = *machine.events.last().unwrap();
    query::event::find_delivery_keys(&machine.store, tenant, id)
        .unwrap()
        .unwrap()
}

/// Returns a permanently failed attempt whose transformed payload, error and response all contain the text `marker`.
fn rejected_attempt(machine: &TestMachine, key: DeliveryKey, marker: &'static str) -> Attempt {
    let failed = samples::failed_outcome(FailureClass::Permanent, Cause::Rejected);
    let mut attempt = samples::attempt(
        &machine.store,
        key,
        machine.time,
        failed,
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    (attempt.observed.excerpt, attempt.observed.detail) = (marker.into(), marker.to_owned());
    attempt.transformed_by = Some(attempt.to_attempt_ref());
    attempt.transformed = Some(TransformResult {
        body: Payload {
            bytes: marker.into(),
            ..Payload::default()
        },
        request: Payload::default(),
    });
    attempt
}

fn record_rejection(machine: &mut TestMachine, key: DeliveryKey, marker: &'static str) {
    machine.run(samples::record_attempts(vec![rejected_attempt(
        machine, key, marker,
    )]));
}

fn replay(
    machine: &mut TestMachine,
    key: DeliveryKey,
    retransform: bool,
    working_key: Option<WorkingKey>,
) -> ReplayOutcome {
    let response = machine.run(Command::StartReplay(StartReplay {
        tenant: tenant(machine).id,
        request_id: String::new(),
        deliveries: vec![key],
        content_hash: 0,
        actor: Some(Actor::default()),
        by_destination: true,
        scope: ReplayScope::Ended,
        retransform,
        refilter: false,
        working_key,
    }));
    let Response::Replay(responses) = response else {
        panic!("{response:?}")
    };
    responses[0]
}

fn expunge(machine: &mut TestMachine, key: DeliveryKey) {
    let event = EventId {
        partition: key.partition,
        seq: key.seq,
    };
    machine.run(Command::ExpungeEvent(ExpungeEvent {
        tenant: tenant(machine).id,
        event,
        actor: Actor::default(),
    }));
}

fn begin_expunge(machine: &mut TestMachine) {
    machine.run(Command::ExpungeTenant(ExpungeTenant {
        tenant: tenant(machine).id,
        request_id: "erase".to_owned(),
        actor: Actor::default(),
    }));
}

fn finish_expunge(machine: &mut TestMachine) {
    while let Some(step) = expunges::next_step(&machine.store).unwrap() {
        machine.run(Command::AdvanceExpunge(step));
    }
}

fn delivery(machine: &TestMachine, key: DeliveryKey) -> Delivery {
    query::delivery::delivery(&machine.store, &key).unwrap().unwrap()
}

/// Searches the whole state for rows whose value contains `marker`, and returns the table of each such row.
fn tables_containing(machine: &TestMachine, marker: &str) -> Vec<Table> {
    let mut found = Vec::new();
    for table in Table::ALL {
        let mut visitor = |_: &[u8], value: &[u8]| {
            found.extend(String::from_utf8_lossy(value).contains(marker).then_some(table));
            Ok(ControlFlow::Continue(()))
        };
        machine
            .store
            .scan(table, KeyRange::prefix(&[]), &mut visitor)
            .unwrap();
    }
    found
}

/// Returns a test state built with every command that this file tests.
pub(crate) fn machine_with_private_events() -> TestMachine {
    let mut machine = machine_in_format(FORMAT_V2);
    let erased = publish(&mut machine);
    expunge(&mut machine, erased);
    begin_expunge(&mut machine);
    finish_expunge(&mut machine);
    let key = publish_private(&mut machine)[0];
    record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Cancel);
    replay(&mut machine, key, true, Some(working_key()));
    record_rejection(&mut machine, key, "no");
    let keys = working_keys::list_decryption_keys(&machine.store, None, 9).unwrap();
    machine.run(Command::RewrapKeys(RewrapKeys { keys }));
    machine
}

#[test]
fn private_key_is_deleted_with_last_open_delivery() {
    let mut machine = machine_in_format(FORMAT_V2);
    machine.run(samples::destination("acme", "other", "r4"));
    machine.run(samples::route("acme", "other", "**", "other", "r5"));
    let keys = publish_private(&mut machine);
    record_attempt(&mut machine, keys[0], Outcome::Delivered, Verdict::Settle);
    record_rejection(&mut machine, keys[1], "no");
    assert_eq!(tables_containing(&machine, "THE-KEY"), [Table::WorkingKeys]);
    let late: Vec<SealedKey> = working_keys::list_decryption_keys(&machine.store, None, 9).unwrap();

    machine.time = machine.time.plus(Span(20 * Span::DAY.0));
    run_upkeep(&mut machine);
    machine.run(Command::RewrapKeys(RewrapKeys { keys: late }));

    assert_eq!(tables_containing(&machine, "THE-KEY"), []);
    assert_eq!(
        replay(&mut machine, keys[0], false, None),
        ReplayOutcome::KeyNeeded
    );
    assert_eq!(
        replay(&mut machine, keys[0], false, Some(working_key())),
        ReplayOutcome::Started
    );
}

#[test]
fn transform_result_is_kept_until_retransform() {
    let mut machine = machine_in_format(FORMAT_V2);
    let key = publish(&mut machine);
    record_rejection(&mut machine, key, "first");
    let first = delivery(&machine, key).marks[0];

    replay(&mut machine, key, false, None);
    record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    assert_eq!(delivery(&machine, key).transformed_by, Some(first));
    replay(&mut machine, key, true, None);

    assert_eq!(delivery(&machine, key).transformed_by, None);
    assert!(tables_containing(&machine, "first").contains(&Table::Transformed));
}

#[test]
fn erasure_covers_batch_and_in_flight_responses() {
    let mut machine = machine_in_format(FORMAT_V2);
    let neighbour = publish(&mut machine);
    let key = publish_private(&mut machine)[0];
    let mut first = rejected_attempt(&machine, neighbour, "other");
    first.observed.excerpt = "SECRET".into();
    let exchange = BatchExchange {
        first: neighbour.seq,
        destination_index: 0,
        run: first.run,
        number: first.number,
        events: 2,
        bytes: 7,
    };
    let own = Attempt {
        exchange: Some(exchange),
        ..rejected_attempt(&machine, key, "SECRET")
    };
    machine.run(samples::record_attempts(vec![first, own]));
    replay(&mut machine, key, true, None);
    let in_flight = rejected_attempt(&machine, key, "SECRET");

    expunge(&mut machine, key);
    machine.run(samples::record_attempts(vec![in_flight]));

    assert_eq!(tables_containing(&machine, "SECRET"), []);
    assert_eq!(delivery(&machine, key).marks.len(), 2);
    assert_eq!(replay(&mut machine, key, true, None), ReplayOutcome::PayloadGone);
}

#[test]
fn tenant_erasure_covers_only_earlier_responses() {
    let mut machine = machine_in_format(FORMAT_V2);
    let old = publish(&mut machine);
    record_rejection(&mut machine, old, "SECRET");
    replay(&mut machine, old, false, None);
    record_attempt(&mut machine, old, Outcome::Delivered, Verdict::Settle);
    machine.time = machine.time.plus(Span(40 * Span::DAY.0));
    run_upkeep(&mut machine);
    assert_eq!(tables_containing(&machine, "SECRET"), [Table::Attempts]);
    let dead = publish_private(&mut machine)[0];
    record_rejection(&mut machine, dead, "SECRET");

    begin_expunge(&mut machine);
    let later = publish(&mut machine);
    record_rejection(&mut machine, later, "LATER");
    begin_expunge(&mut machine);
    finish_expunge(&mut machine);

    assert_eq!(tables_containing(&machine, "SECRET"), []);
    assert_eq!(
        tables_containing(&machine, "LATER"),
        [Table::DeadLetters, Table::Attempts, Table::Transformed]
    );
}
