//! Tests the parts of retention that the scenario files do not cover: limits, repeated commands, range deletions and
//! rows that must be kept.

use std::cell::Cell;
use std::ops::ControlFlow;

use bytes::Bytes;
use pushrail_machine::command::{
    BucketKind, Command, DeadLetterRef, DropBuckets, DropEvents, ExpireDeadLetters,
};
use pushrail_machine::query;
use pushrail_machine::query::events::EventFilter;
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::upkeep::events::ExpiredEventSearch;
use pushrail_machine::query::upkeep::{retained, tenant_retentions};
use pushrail_machine::store::{Direction, KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{DestinationNo, EventId, TenantNo};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::response::{Rejection, Response};
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::notices::CountingStore;
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::{proposed_commands, run_upkeep};

const NOTHING_DELETED: Response = Response::Swept {
    dropped: 0,
    retained: 0,
    more: false,
};

fn days(number: u64) -> Span {
    Span(number * Span::DAY.0)
}

/// Returns a test state whose tenant keeps its data for a day, and has a destination and a route to it.
fn machine_with_one_day_retention() -> TestMachine {
    let mut machine = TestMachine::new();
    add_tenant(&mut machine, "acme", 1);
    machine
}

fn add_tenant(machine: &mut TestMachine, id: &str, kept: u64) {
    let retention = Retention {
        attempts: Some(days(kept)),
        events: Some(days(kept)),
        dead_letters: Some(days(kept)),
        idempotency_keys: Some(Span::HOUR),
    };
    machine.run(samples::tenant_with_retention(id, "r1", retention));
    machine.run(samples::destination(id, "hook", "r1"));
    machine.run(samples::route(id, "all", "**", "hook", "r1"));
}

fn tenant(machine: &TestMachine, id: &str) -> Tenant {
    query::config::tenant(&machine.store, &id.parse().unwrap())
        .unwrap()
        .unwrap()
}

/// Publishes `count` events with distinct idempotency keys in one command.
fn publish(machine: &mut TestMachine, id: &str, count: usize) -> Vec<DeliveryKey> {
    let tenant = tenant(machine, id);
    let known = machine.events.len();
    let event_type = "order.paid".parse().unwrap();
    let events = (0..count)
        .map(|index| {
            let key = format!("{known}-{index}");
            samples::event(&machine.store, &tenant, &event_type, "x", Some(&key))
        })
        .collect();
    machine.run(samples::accept_events(&tenant, events));
    let delivery_key = |(tenant, id): &(TenantNo, EventId)| DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination: DestinationNo(1),
        seq: id.seq,
    };
    machine.events[known..].iter().map(delivery_key).collect()
}

fn record_attempts(machine: &mut TestMachine, keys: &[DeliveryKey], outcome: &Outcome, verdict: Verdict) {
    for keys in keys.chunks(limits::COMMAND_ATTEMPTS_MAX) {
        let attempts = keys
            .iter()
            .map(|key| samples::attempt(&machine.store, *key, machine.time, outcome.clone(), verdict))
            .collect();
        machine.run(samples::record_attempts(attempts));
    }
}

fn deliver(machine: &mut TestMachine, keys: &[DeliveryKey]) {
    record_attempts(machine, keys, &Outcome::Delivered, Verdict::Settle);
}

fn dead_letter(machine: &mut TestMachine, keys: &[DeliveryKey]) {
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    record_attempts(
        machine,
        keys,
        &outcome,
        Verdict::DeadLetter(DeathReason::Permanent),
    );
}

fn count_rows(machine: &TestMachine, table: Table) -> usize {
    let mut rows = 0;
    machine
        .store
        .scan(table, KeyRange::prefix(&[]), &mut |_, _| {
            rows += 1;
            Ok(ControlFlow::Continue(()))
        })
        .unwrap();
    rows
}

#[test]
fn one_pass_deletes_all_expired_rows() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", 300);
    deliver(&mut machine, &keys);
    machine.time = machine.time.plus(days(3));

    let done = run_upkeep(&mut machine);

    assert!(done.iter().all(|(_, response)| *response != NOTHING_DELETED));
    for table in [
        Table::Events,
        Table::Deliveries,
        Table::Attempts,
        Table::AttemptsByTenant,
        Table::Idempotency,
        Table::IdempotencyExpiry,
        Table::RetainedEvents,
    ] {
        assert_eq!(count_rows(&machine, table), 0, "{table:?}");
    }
    assert_eq!(proposed_commands(&machine), []);
    let acme = tenant(&machine, "acme");
    let counts = query::counts::for_destination(
        &machine.store,
        Partition::for_tenant(&acme.id),
        acme.number,
        DestinationNo(1),
    );
    assert_eq!(counts.unwrap().delivered, 300, "what was delivered stays counted");
}

#[test]
fn retention_commands_are_idempotent() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", 40);
    deliver(&mut machine, &keys[..20]);
    dead_letter(&mut machine, &keys[20..]);
    machine.time = machine.time.plus(days(3));

    for (command, _) in run_upkeep(&mut machine) {
        assert_eq!(machine.run(command), NOTHING_DELETED);
    }
}

#[test]
fn unexpired_rows_are_never_deleted() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", 2);
    dead_letter(&mut machine, &keys[..1]);
    deliver(&mut machine, &keys[1..]);
    let partition = keys[0].partition;
    let tenant = keys[0].tenant;
    let died = machine.time;
    let bucket = |rows, bucket| {
        Command::DropBuckets(DropBuckets {
            partition,
            rows,
            bucket,
            tenants: vec![tenant],
        })
    };
    let key_hour = died.plus(limits::IDEMPOTENCY_WINDOW).hour();
    let commands = [
        bucket(BucketKind::Attempts, died.day()),
        bucket(BucketKind::IdempotencyKeys, key_hour),
        Command::ExpireDeadLetters(ExpireDeadLetters {
            partition,
            letters: vec![DeadLetterRef {
                delivery: keys[0],
                died,
            }],
            actor: None,
        }),
        Command::DropEvents(DropEvents {
            partition,
            tenant,
            from: pushrail_model::ids::EventSeq::ZERO,
            events: keys.iter().map(|key| key.seq).collect(),
            destinations: vec![DestinationNo(1)],
            index: Vec::new(),
        }),
    ];
    machine.time = died.plus(Span(Span::HOUR.0 - 1));
    let before = machine.store.clone();

    for command in commands {
        assert_eq!(machine.run(command), NOTHING_DELETED);
    }

    for table in [
        Table::Events,
        Table::Deliveries,
        Table::Attempts,
        Table::Idempotency,
    ] {
        let snapshot = |store: &dyn StoreReader| {
            let mut found = Vec::new();
            store
                .scan(table, KeyRange::prefix(&[]), &mut |key, value| {
                    found.push((key.to_vec(), value.to_vec()));
                    Ok(ControlFlow::Continue(()))
                })
                .unwrap();
            found
        };
        assert_eq!(snapshot(&before), snapshot(&machine.store), "{table:?}");
    }
}

#[test]
fn stale_expiry_spares_new_dead_letter() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", 1);
    dead_letter(&mut machine, &keys);
    let first = DeadLetterRef {
        delivery: keys[0],
        died: machine.time,
    };
    machine.time = machine.time.plus(days(2));
    machine.run(Command::StartReplay(pushrail_machine::command::StartReplay {
        tenant: "acme".parse().unwrap(),
        request_id: String::new(),
        deliveries: keys.clone(),
        content_hash: 0,
        actor: None,
        by_destination: false,
        scope: Default::default(),
        retransform: false,
        refilter: false,
        working_key: None,
    }));
    dead_letter(&mut machine, &keys);

    let response = machine.run(Command::ExpireDeadLetters(ExpireDeadLetters {
        partition: keys[0].partition,
        letters: vec![first],
        actor: None,
    }));

    assert_eq!(response, NOTHING_DELETED);
}

#[test]
fn deletion_steps_are_bounded_and_resume() {
    let mut machine = machine_with_one_day_retention();
    let count = limits::UPKEEP_ROWS_MAX + 100;
    for _ in 0..count / 100 {
        let keys = publish(&mut machine, "acme", 100);
        deliver(&mut machine, &keys);
    }
    machine.time = machine.time.plus(days(3));

    let done = run_upkeep(&mut machine);

    let responses = |predicate: fn(&Command) -> bool| {
        let matching: Vec<_> = done
            .iter()
            .filter(|(command, _)| predicate(command))
            .map(|(_, response)| response.clone())
            .collect();
        matching
    };
    let keys = responses(
        |command| matches!(command, Command::DropBuckets(drop) if drop.rows == BucketKind::IdempotencyKeys),
    );
    assert!(matches!(keys[0], Response::Swept { more: true, .. }), "{keys:?}");
    let events = responses(|command| matches!(command, Command::DropEvents(_)));
    assert!(events.len() > 1, "{events:?}");
}

#[test]
fn rejects_oversized_command_entirely() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", 1);
    let letter = DeadLetterRef {
        delivery: keys[0],
        died: machine.time,
    };

    let response = machine.run(Command::ExpireDeadLetters(ExpireDeadLetters {
        partition: keys[0].partition,
        letters: vec![letter; limits::UPKEEP_DEAD_LETTERS_MAX + 1],
        actor: None,
    }));

    assert!(matches!(
        response,
        Response::Rejected(Rejection::LimitReached { .. })
    ));
}

#[test]
fn range_delete_spares_other_tenants() {
    let mut machine = TestMachine::new();
    // Create twelve tenants in one partition, so that their rows are adjacent. Every fourth tenant has a long
    // retention.
    let names: Vec<String> = (0..2000)
        .map(|number| format!("t-{number}"))
        .filter(|name| {
            Partition::for_tenant(&name.parse().unwrap()) == Partition::for_tenant(&"t-0".parse().unwrap())
        })
        .take(12)
        .collect();
    for (index, name) in names.iter().enumerate() {
        add_tenant(&mut machine, name, if index % 4 == 3 { 30 } else { 1 });
        let keys = publish(&mut machine, name, 2);
        deliver(&mut machine, &keys);
    }
    machine.time = machine.time.plus(days(3));

    run_upkeep(&mut machine);

    assert_eq!(count_rows(&machine, Table::Attempts), 6);
    assert_eq!(count_rows(&machine, Table::AttemptsByTenant), 6);
    assert_eq!(count_rows(&machine, Table::Events), 6);
}

#[test]
fn events_are_retained_until_deliveries_end() {
    let mut machine = machine_with_one_day_retention();
    // This tenant keeps events for a day, but dead letters for the maximum of 90 days. A third of its deliveries
    // succeed, a third become dead letters, and a third stay scheduled.
    machine.run(samples::tenant_with_retention(
        "globex",
        "r1",
        Retention {
            events: Some(days(1)),
            attempts: Some(days(1)),
            dead_letters: Some(days(90)),
            idempotency_keys: None,
        },
    ));
    machine.run(samples::destination("globex", "hook", "r1"));
    machine.run(samples::route("globex", "all", "**", "hook", "r1"));
    let keys = publish(&mut machine, "globex", 150);
    let every = |rest: usize| -> Vec<DeliveryKey> {
        let chosen = keys.iter().enumerate().filter(|(index, _)| index % 3 == rest);
        chosen.map(|(_, key)| *key).collect()
    };
    deliver(&mut machine, &every(0));
    dead_letter(&mut machine, &every(1));
    machine.time = machine.time.plus(days(10));

    run_upkeep(&mut machine);

    assert_eq!(count_rows(&machine, Table::Events), 100);
    assert_eq!(count_rows(&machine, Table::RetainedEvents), 100);
    assert_eq!(
        proposed_commands(&machine),
        [],
        "what is still owed is not proposed again"
    );

    // The scheduled deliveries now succeed, so the next maintenance round deletes their events. When the dead letters
    // expire, their events lose their payloads but keep their metadata.
    deliver(&mut machine, &every(2));
    run_upkeep(&mut machine);
    assert_eq!(count_rows(&machine, Table::Events), 50);
    machine.time = machine.time.plus(days(81));
    run_upkeep(&mut machine);
    let event = query::event::event(&machine.store, keys[1].tenant, event_id(&keys[1]));
    let event = event.unwrap().unwrap();
    assert_eq!(
        (event.stripped, event.new.payload.bytes.len()),
        (Some(machine.time), 0)
    );
    let delivery = query::delivery::delivery(&machine.store, &keys[1])
        .unwrap()
        .unwrap();
    assert!(matches!(delivery.state, DeliveryState::Expired { at, .. } if at == machine.time));

    // After a dead letter expires, its event's metadata is kept for as long as the tenant keeps attempts. Advance the
    // clock by one more day, so that this period ends.
    machine.time = machine.time.plus(days(1));
    run_upkeep(&mut machine);
    assert_eq!(count_rows(&machine, Table::Events), 0);
    assert_eq!(count_rows(&machine, Table::Deliveries), 0);
}

fn event_id(key: &DeliveryKey) -> EventId {
    EventId {
        partition: key.partition,
        seq: key.seq,
    }
}

#[test]
fn explain_works_after_early_attempts_expire() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", 1);
    let retry = Verdict::Retry {
        after: days(2),
        window: days(7),
        retries_max: 3,
    };
    let outcome = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    record_attempts(&mut machine, &keys, &outcome, retry);
    machine.time = machine.time.plus(days(2));
    record_attempts(&mut machine, &keys, &outcome, retry);

    run_upkeep(&mut machine);

    let explained = query::event::load_with_delivery_history(
        &machine.store,
        keys[0].tenant,
        event_id(&keys[0]),
        usize::MAX,
    );
    let explained = explained.unwrap().unwrap();
    let numbers: Vec<u32> = explained.deliveries[0]
        .attempts
        .iter()
        .map(|record| record.attempt.number.0)
        .collect();
    assert_eq!(numbers, [2]);
}

#[test]
fn search_is_bounded_by_tenants_with_same_retention() {
    let mut machine = TestMachine::new();
    let tenants = [("long", 30), ("acme", 1), ("other", 1)];
    for (id, kept) in tenants {
        add_tenant(&mut machine, id, kept);
    }
    for _ in 0..2 {
        machine.time = machine.time.plus(days(2));
        for (id, _) in tenants {
            publish(&mut machine, id, 2);
        }
    }
    let mut search = ExpiredEventSearch::new(machine.time);

    let [long, acme, other] = tenants.map(|(id, _)| {
        let row = tenant(&machine, id);
        let retention = query::upkeep::TenantRetention {
            partition: Partition::for_tenant(&row.id),
            tenant: row.number,
            retention: row.retention,
        };
        let read = CountingStore(&machine.store, Cell::new(0));
        let step = search.next_step(&read, &retention).unwrap();
        (
            step.map(|step| (step.command.events.len(), step.more)),
            read.1.get(),
        )
    });

    assert_eq!(
        [long.0, acme.0, other.0],
        [None, Some((2, false)), Some((2, false))]
    );
    assert_eq!(
        other.1,
        acme.1 - 1,
        "only the first tenant's scan reads an unexpired event"
    );
}

#[test]
fn ended_deliveries_recheck_only_their_events() {
    let mut machine = machine_with_one_day_retention();
    let keys = publish(&mut machine, "acme", limits::UPKEEP_RETAINED_MAX + 11);
    machine.time = machine.time.plus(days(2));
    run_upkeep(&mut machine);
    deliver(&mut machine, &keys);
    let retentions = tenant_retentions(&machine.store).unwrap();

    for command in
        retained::plan_drops_for_deliveries(&machine.store, &retentions, &keys[10..], machine.time).unwrap()
    {
        machine.run(Command::DropRetained(command));
    }

    assert_eq!(count_rows(&machine, Table::Events), 10);
}

/// A store that fails the test if a scan's range includes an event that exists in `deleted`.
struct AvoidingStore<'a> {
    store: &'a dyn StoreReader,
    deleted: &'a dyn StoreReader,
}

impl StoreReader for AvoidingStore<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        if table == Table::Events {
            self.deleted.scan(table, range.clone(), &mut |key, _| {
                panic!("the scan includes {key:?}")
            })?;
        }
        self.store.scan(table, range, visitor)
    }
}

#[test]
fn lists_skip_deleted_events_but_not_retained_ones() {
    let mut machine = machine_with_one_day_retention();
    let oldest = publish(&mut machine, "acme", 1);
    deliver(&mut machine, &oldest);
    let deleted = machine.store.clone();
    let mut stored = Vec::new();
    let mut times = vec![Timestamp::ZERO, machine.time];
    for number in 0..8 {
        machine.time = machine.time.plus(Span(9 * Span::HOUR.0));
        times.extend([machine.time, machine.time.plus(Span(1))]);
        let keys = publish(&mut machine, "acme", 1);
        match number {
            1 | 4 => deliver(&mut machine, &keys),
            _ => stored.push(machine.time),
        }
    }

    run_upkeep(&mut machine);

    let read = AvoidingStore {
        store: &machine.store,
        deleted: &deleted,
    };
    for since in times {
        let page = query::events::list(
            &read,
            (oldest[0].partition, oldest[0].tenant),
            &EventFilter {
                since,
                ..EventFilter::default()
            },
            Direction::Ascending,
            None,
            &mut PageBudget { rows: 10, reads: 100 },
            |event| Some(event.accepted),
        );
        stored.retain(|accepted| *accepted >= since);
        assert_eq!(page.unwrap().rows, stored);
    }
}
