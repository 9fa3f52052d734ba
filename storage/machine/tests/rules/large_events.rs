//! Tests maintenance with large payloads and with events that have many destinations. One command's work must be
//! limited by bytes and deliveries, not only by the number of events.

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_machine::store::{StoreReader, Table};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{EventId, EventSeq};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

/// Returns a test state with `events` events of `payload_bytes` bytes. Each event is routed to `destinations`
/// destinations, and all its deliveries are dead letters.
fn machine_with_large_events(events: usize, payload_bytes: usize, destinations: usize) -> TestMachine {
    let mut machine = TestMachine::new();
    let days = |number: u64| Some(Span(number * Span::DAY.0));
    let retention = Retention {
        attempts: days(5),
        events: days(1),
        dead_letters: days(2),
        idempotency_keys: None,
    };
    machine.run(samples::tenant_with_retention("acme", "r1", retention));
    for number in 0..destinations {
        let name = format!("hook-{number}");
        machine.run(samples::destination("acme", &name, "r1"));
        machine.run(samples::route("acme", &name, "**", &name, "r1"));
    }
    let acme = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let body = "x".repeat(payload_bytes);
    let event = samples::event(&machine.store, &acme, &"order.paid".parse().unwrap(), &body, None);
    for _ in 0..events {
        machine.run(samples::accept_events(&acme, vec![event.clone()]));
        let (tenant, id) = *machine.events.last().unwrap();
        let attempts = event.destinations.iter().map(|&destination| {
            let key = DeliveryKey {
                partition: Partition::for_tenant(&acme.id),
                tenant,
                destination,
                seq: id.seq,
            };
            let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
            let verdict = Verdict::DeadLetter(DeathReason::Permanent);
            samples::attempt(&machine.store, key, machine.time, outcome, verdict)
        });
        let record = samples::record_attempts(attempts.collect());
        machine.run(record);
    }
    machine
}

/// Advances time by `days` and deletes expired rows. Returns each `DropEvents` and `DropRetained` command that ran,
/// with the events that it lists.
fn run_upkeep_after_days(machine: &mut TestMachine, days: u64) -> Vec<(Command, Vec<EventSeq>)> {
    machine.time = machine.time.plus(Span(days * Span::DAY.0));
    let done = run_upkeep(machine).into_iter().map(|(command, _)| command);
    done.filter_map(|command| {
        let events = if let Command::DropEvents(drop) = &command {
            drop.events.clone()
        } else if let Command::DropRetained(drop) = &command {
            drop.events.clone()
        } else {
            return None;
        };
        Some((command, events))
    })
    .collect()
}

#[test]
fn retention_command_bounds_event_bytes() {
    let mut machine = machine_with_large_events(20, 512 * 1024, 1);
    let bytes: Vec<(EventSeq, usize)> = machine
        .events
        .iter()
        .map(|(tenant, id)| {
            let event = query::event::event(&machine.store, *tenant, *id)
                .unwrap()
                .unwrap();
            (id.seq, event.new.payload.bytes.len())
        })
        .collect();

    // After one day the events have expired, but are kept because their dead letters need them. After the second day
    // the dead letters expire too, and the payloads are deleted.
    let mut commands = run_upkeep_after_days(&mut machine, 1);
    commands.extend(run_upkeep_after_days(&mut machine, 1));

    assert!(
        commands
            .iter()
            .any(|(command, _)| matches!(command, Command::DropEvents(_)))
    );
    assert!(
        commands
            .iter()
            .any(|(command, _)| matches!(command, Command::DropRetained(_)))
    );
    for (command, events) in &commands {
        let named = bytes.iter().filter(|(seq, _)| events.contains(seq));
        let named: usize = named.map(|(_, bytes)| bytes).sum();
        assert!(named <= limits::UPKEEP_BYTES_MAX, "{named} bytes: {command:?}");
    }
    for (tenant, id) in &machine.events {
        let event = query::event::event(&machine.store, *tenant, *id)
            .unwrap()
            .unwrap();
        assert!(event.stripped.is_some(), "{id}");
    }
}

#[test]
fn retention_command_bounds_deliveries_and_weight() {
    let destinations = 60;
    let mut machine = machine_with_large_events(40, 1, destinations);

    let mut commands = run_upkeep_after_days(&mut machine, 1);
    commands.extend(run_upkeep_after_days(&mut machine, 1));
    commands.extend(run_upkeep_after_days(&mut machine, 6));

    assert!(
        commands
            .iter()
            .any(|(command, _)| matches!(command, Command::DropRetained(_)))
    );
    for (command, events) in &commands {
        let deliveries = events.len() * destinations;
        assert!(deliveries <= limits::UPKEEP_ROWS_MAX, "{deliveries}: {command:?}");
        assert!(command.weight() >= deliveries, "{command:?}");
    }
    let (tenant, id): (_, EventId) = machine.events[0];
    assert_eq!(query::event::event(&machine.store, tenant, id).unwrap(), None);
    let mut left = 0;
    let all = pushrail_machine::store::KeyRange::prefix(&[]);
    machine
        .store
        .scan(Table::Deliveries, all, &mut |_, _| {
            left += 1;
            Ok(std::ops::ControlFlow::Continue(()))
        })
        .unwrap();
    assert_eq!(left, 0);
}
