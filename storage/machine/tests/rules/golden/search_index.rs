//! Golden tests for the search indexes of events and failed attempts.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{Command, RaiseFormat};
use pushrail_machine::query;
use pushrail_machine::query::upkeep::index::{self, AttemptIndexBackfillState};
use pushrail_machine::store::Table;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::golden::{assert_golden, command_name, serialize_table, single_command_batch};
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

/// The index tables, which are written from data format 2 on.
pub(super) const TABLES: [Table; 2] = [Table::EventIndex, Table::FailedAttempts];

/// Returns a test state with an event that has an attribute and an idempotency key, an unrouted event and a failed
/// attempt.
fn machine_with_search_index() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(Command::RaiseFormat(RaiseFormat { format: FORMAT_V2 }));
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r1"));
    machine.run(samples::route("acme", "all", "order.*", "hook", "r1"));
    let acme = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let event = |machine: &TestMachine, name: &str, key| {
        samples::event(&machine.store, &acme, &name.parse().unwrap(), "x", key)
    };
    let mut paid = event(&machine, "order.paid", Some("k1"));
    let order = ("order".to_owned(), "4711".to_owned());
    paid.details.attributes.extend([order]);
    let lost = event(&machine, "user.lost", None);
    machine.run(samples::accept_events(&acme, vec![paid, lost]));
    let (tenant, id) = machine.events[0];
    let explained = query::event::load_with_delivery_history(&machine.store, tenant, id, 1)
        .unwrap()
        .unwrap();
    let mut attempt = samples::attempt(
        &machine.store,
        explained.deliveries[0].key,
        machine.time,
        samples::failed_outcome(FailureClass::Permanent, Cause::Auth),
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    attempt.observed.status = Some(401);
    machine.run(samples::record_attempts(vec![attempt]));
    if let AttemptIndexBackfillState::Step(step) = index::next_index_backfill_step(&machine.store).unwrap() {
        machine.run(Command::IndexAttempts(step));
    }
    machine
}

#[test]
fn index_rows_are_stable_and_expire_with_event() {
    let mut machine = machine_with_search_index();
    for table in TABLES {
        let actual = serialize_table(&machine.store, table);
        assert_golden(&format!("searched-table-{table:?}.bin").to_lowercase(), &actual);
        assert!(!actual.is_empty(), "{table:?} has a row");
    }
    assert_eq!(
        index::next_index_backfill_step(&machine.store).unwrap(),
        AttemptIndexBackfillState::Done
    );

    for _ in 0..2 {
        machine.time = machine.time.plus(Span(100 * Span::DAY.0));
        run_upkeep(&mut machine);
    }

    for table in TABLES {
        assert!(
            serialize_table(&machine.store, table).is_empty(),
            "{table:?} is empty"
        );
    }
    let commands = machine.entries.iter().flat_map(|entry| &entry.batches);
    let commands = commands.flat_map(|batch| &batch.commands);
    let uses_index = |command: &&Command| {
        matches!(command, Command::IndexAttempts(_))
            || matches!(command, Command::DropEvents(drop) if !drop.index.is_empty())
    };
    let mut names = Vec::new();
    for command in commands.filter(uses_index) {
        let name = command_name(command);
        names.push(name);
        let batch = single_command_batch(command.clone());
        let index = names.iter().filter(|other| **other == name).count();
        let kept = assert_golden(&format!("searched-{name}-{index}.bin"), &encode_batch(&batch));
        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    assert!(
        names.contains(&"index_attempts") && names.contains(&"drop_events"),
        "{names:?}"
    );
}
