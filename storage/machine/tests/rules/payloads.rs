//! Tests transform results, keys of private events, and erasures.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use pushrail_machine::apply;
use pushrail_machine::command::{
    Command, ExpungeEvent, ExpungeTenant, RaiseFormat, RewrapKeys, SealedKey, StartReplay,
};
use pushrail_machine::erasure::{ErasureKind, last_erasure};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query::{self, expunges, working_keys};
use pushrail_machine::store::{KeyRange, StoreReader, Table, WriteOp};
use pushrail_machine::txn::Txn;
use pushrail_model::attempt::{Attempt, BatchExchange};
use pushrail_model::change::Actor;
use pushrail_model::delivery::{Delivery, DeliveryKey};
use pushrail_model::format::{FORMAT_V2, FORMAT_V3, FORMAT_V4};
use pushrail_model::ids::EventId;
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::payload::{Encoding, Payload, TransformResult, WorkingKey};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::retention::Retention;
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
    record_shared_rejection(&mut machine, neighbour, key);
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

/// All writes that have led to a state. A disk may still hold any of them.
struct WriteHistory(Vec<WriteOp>);

impl WriteHistory {
    fn new(machine: &TestMachine) -> Self {
        let mut store = MemoryStore::default();
        let mut writes = Vec::new();
        for entry in &machine.entries {
            let mut txn = Txn::new(&store);
            apply(&mut txn, entry).unwrap();
            let changes = txn.into_changes();
            store.commit(&changes);
            writes.extend(changes.0);
        }
        Self(writes)
    }

    /// Returns the keys of the rows that have ever contained `text`. There must be at least one.
    fn keys_containing(&self, expected: Table, text: &str) -> BTreeSet<&[u8]> {
        let mut keys = BTreeSet::new();
        for write in &self.0 {
            if let WriteOp::Put { table, key, value } = write
                && *table == expected
                && String::from_utf8_lossy(value).contains(text)
            {
                keys.insert(key.as_slice());
            }
        }
        assert!(!keys.is_empty(), "{expected:?} never contained {text}");
        keys
    }

    fn marks(&self) -> impl Iterator<Item = (Table, &KeyRange, u64)> {
        self.0.iter().filter_map(|write| match write {
            WriteOp::MarkErased { table, range, index } => Some((*table, range, *index)),
            WriteOp::Put { .. } | WriteOp::Delete { .. } | WriteOp::DeleteRange { .. } => None,
        })
    }

    fn is_marked(&self, table: Table, key: &[u8]) -> bool {
        self.marks()
            .any(|(marked, range, _)| marked == table && range.contains(key))
    }
}

/// Checks that marks cover each row that has ever contained `SECRET`, and each row of `before` that has changed.
fn assert_erased_rows_marked(before: &MemoryStore, machine: &TestMachine) {
    assert_eq!(tables_containing(machine, "SECRET"), []);
    let history = WriteHistory::new(machine);
    for &table in ErasureKind::Payloads.tables() {
        for key in history.keys_containing(table, "SECRET") {
            assert!(history.is_marked(table, key), "{table:?} {key:02x?}");
        }
        let mut visitor = |key: &[u8], value: &[u8]| {
            let is_unchanged = machine.store.get(table, key)?.as_deref() == Some(value);
            assert!(
                is_unchanged || history.is_marked(table, key),
                "{table:?} {key:02x?}"
            );
            Ok(ControlFlow::Continue(()))
        };
        before.scan(table, KeyRange::prefix(&[]), &mut visitor).unwrap();
    }
}

fn machine_with_short_attempt_retention(format: u32) -> TestMachine {
    let retention = Retention {
        attempts: Some(Span::DAY),
        ..Retention::default()
    };
    let mut machine = TestMachine::new();
    machine.run(Command::RaiseFormat(RaiseFormat { format }));
    machine.run(samples::tenant_with_retention("acme", "r1", retention));
    machine.run(samples::destination("acme", "hook", "r2"));
    machine.run(samples::route("acme", "all", "**", "hook", "r3"));
    machine
}

fn pass_days(machine: &mut TestMachine, days: u64) {
    machine.time = machine.time.plus(Span(days * Span::DAY.0));
    run_upkeep(machine);
}

/// Publishes an event whose `SECRET` reaches an expired attempt, a replayed dead letter, a current dead letter, and a
/// batch response that is stored with another event.
fn publish_and_spread_secret(machine: &mut TestMachine) -> DeliveryKey {
    let neighbour = publish(machine);
    let key = publish_private(machine)[0];
    record_rejection(machine, key, "SECRET");
    pass_days(machine, 4);
    assert!(!tables_containing(machine, "SECRET").contains(&Table::Attempts));
    assert_eq!(replay(machine, key, true, None), ReplayOutcome::Started);
    record_shared_rejection(machine, neighbour, key);
    key
}

/// Records a rejected batch. Its response quotes the `SECRET` of `key`, and is stored with `neighbour`.
fn record_shared_rejection(machine: &mut TestMachine, neighbour: DeliveryKey, key: DeliveryKey) {
    let mut first = rejected_attempt(machine, neighbour, "other");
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
        ..rejected_attempt(machine, key, "SECRET")
    };
    machine.run(samples::record_attempts(vec![first, own]));
}

#[test]
fn event_erasure_marks_its_rows_and_no_other_event() {
    let mut machine = machine_with_short_attempt_retention(FORMAT_V4);
    let key = publish_and_spread_secret(&mut machine);
    machine.time = machine.time.plus(Span::HOUR);
    let later = publish(&mut machine);
    record_rejection(&mut machine, later, "LATER");
    let before = machine.store.clone();

    expunge(&mut machine, key);

    assert_erased_rows_marked(&before, &machine);
    let history = WriteHistory::new(&machine);
    let count_marked = |table, text| {
        let keys = history.keys_containing(table, text);
        keys.iter().filter(|key| history.is_marked(table, key)).count()
    };
    assert_eq!(count_marked(Table::Events, ""), 1);
    assert_eq!(count_marked(Table::Transformed, "other"), 0);
    assert_eq!(count_marked(Table::Transformed, "LATER"), 0);
    assert_eq!(count_marked(Table::Attempts, "LATER"), 0);
}

#[test]
fn event_erasure_covers_attempts_that_are_no_longer_listed() {
    let mut machine = machine_with_short_attempt_retention(FORMAT_V4);
    let key = publish_and_spread_secret(&mut machine);
    for _ in 0..limits::ATTEMPT_MARKS_MAX {
        machine.time = machine.time.plus(Span::from_secs(1));
        assert_eq!(replay(&mut machine, key, true, None), ReplayOutcome::Started);
        record_rejection(&mut machine, key, "SECRET");
    }
    let before = machine.store.clone();

    expunge(&mut machine, key);

    assert_erased_rows_marked(&before, &machine);
}

#[test]
fn tenant_erasure_marks_current_and_expired_rows() {
    for has_current_rows in [false, true] {
        let mut machine = machine_with_short_attempt_retention(FORMAT_V4);
        publish_and_spread_secret(&mut machine);
        pass_days(&mut machine, 40);
        assert!(!tables_containing(&machine, "SECRET").contains(&Table::Events));
        if has_current_rows {
            publish_and_spread_secret(&mut machine);
        }
        let before = machine.store.clone();

        begin_expunge(&mut machine);
        finish_expunge(&mut machine);

        assert_erased_rows_marked(&before, &machine);
    }
}

#[test]
fn raising_the_format_marks_earlier_erasures() {
    let mut machine = machine_with_short_attempt_retention(FORMAT_V3);
    let key = publish_and_spread_secret(&mut machine);
    let before = machine.store.clone();
    expunge(&mut machine, key);
    assert_eq!(WriteHistory::new(&machine).marks().count(), 0);
    let erasure = last_erasure(&machine.store, ErasureKind::Payloads)
        .unwrap()
        .unwrap();

    machine.run(Command::RaiseFormat(RaiseFormat { format: FORMAT_V4 }));

    assert_erased_rows_marked(&before, &machine);
    // With a later index, nodes that have finished the erasure would repeat it.
    let history = WriteHistory::new(&machine);
    assert!(history.marks().all(|(_, _, index)| index == erasure.index.0));
}
