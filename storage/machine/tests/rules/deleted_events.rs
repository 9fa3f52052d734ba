//! Tests that attempts and dead letters can be listed after their event is deleted or their destination is removed.
//! Also tests that a list does not read an event to get a field that the attempt or dead letter already contains.

use std::cell::Cell;

use bytes::Bytes;
use pushrail_machine::command::{Command, RemoveDestination, RemoveTenant};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::{attempts, config, dead_letters, delivery, event};
use pushrail_machine::store::{Direction, KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{DeliveryId, EventId, TenantNo};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

/// Returns a test state with one tenant, which keeps events for one day and attempts for ten days. The tenant has two
/// destinations that both receive every event.
fn machine_with_short_event_retention() -> TestMachine {
    let mut machine = TestMachine::new();
    let retention = Retention {
        attempts: Some(Span(10 * Span::DAY.0)),
        events: Some(Span::DAY),
        ..Retention::default()
    };
    machine.run(samples::tenant_with_retention("acme", "r1", retention));
    for name in ["hook", "bill"] {
        machine.run(samples::destination("acme", name, "r1"));
        machine.run(samples::route("acme", name, "**", name, "r1"));
    }
    machine
}

fn acme_key(machine: &TestMachine) -> (Partition, TenantNo) {
    let acme = config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    (Partition::for_tenant(&acme.id), acme.number)
}

/// Publishes an event, and records one attempt for each of its deliveries, as an owner would report it.
fn publish(machine: &mut TestMachine, event_type: &str, outcome: &Outcome) -> EventId {
    let acme = config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    let event = samples::event(&machine.store, &acme, &event_type.parse().unwrap(), "x", None);
    machine.run(samples::accept_events(&acme, vec![event.clone()]));
    let (tenant, id) = *machine.events.last().unwrap();
    for &destination in &event.destinations {
        let key = DeliveryKey {
            partition: id.partition,
            tenant,
            destination,
            seq: id.seq,
        };
        let verdict = match outcome {
            Outcome::Delivered => Verdict::Settle,
            Outcome::Failed(_) => Verdict::DeadLetter(DeathReason::Permanent),
        };
        let mut attempt = samples::attempt(&machine.store, key, machine.time, outcome.clone(), verdict);
        attempt.event_type = Some(event.event_type.clone());
        machine.run(samples::record_attempts(vec![attempt]));
        machine.time = machine.time.plus(Span::HOUR);
    }
    id
}

fn remove_destination(machine: &mut TestMachine, destination: &str, request_id: &str) {
    machine.run(Command::RemoveDestination(RemoveDestination {
        tenant: "acme".parse().unwrap(),
        id: destination.parse().unwrap(),
        version: 0,
        request_id: request_id.to_owned(),
        actor: None,
    }));
}

#[test]
fn type_filter_finds_attempts_of_deleted_events() {
    let mut machine = machine_with_short_event_retention();
    for name in ["order.paid", "order.lost", "order.paid"] {
        publish(&mut machine, name, &Outcome::Delivered);
    }
    machine.time = machine.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut machine);

    let (tenant, first) = machine.events[0];
    assert_eq!(event::event(&machine.store, tenant, first).unwrap(), None);
    for destination in [None, Some(pushrail_model::ids::DestinationNo(1))] {
        let filter = attempts::AttemptFilter {
            destination,
            event_type: Some("order.paid".parse().unwrap()),
            ..attempts::AttemptFilter::default()
        };
        let mut budget = PageBudget {
            rows: 100,
            reads: 100,
        };
        let page = attempts::list(
            &machine.store,
            acme_key(&machine),
            &filter,
            Direction::Ascending,
            None,
            &mut budget,
        );
        let expected = if destination.is_some() { 2 } else { 4 };
        assert_eq!(page.unwrap().rows.len(), expected);
    }
}

#[test]
fn attempt_pagination_survives_event_deletion() {
    let mut machine = machine_with_short_event_retention();
    // Publish enough events that the search needs several pages. This takes many events, because a page is limited by
    // its reads, and skipping the index key of an event that does not match costs only a fraction of a read.
    for _ in 0..60 {
        publish(&mut machine, "order.paid", &Outcome::Delivered);
    }
    let (tenant, id) = machine.events[30];
    let stored = event::event(&machine.store, tenant, id).unwrap().unwrap();
    let before = machine.store.clone();
    machine.time = machine.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut machine);
    let tenant_key = acme_key(&machine);
    let filter = attempts::AttemptFilter {
        event: Some(id.seq),
        ..attempts::AttemptFilter::default()
    };

    for direction in [Direction::Ascending, Direction::Descending] {
        let all = attempts::AttemptFilter::default();
        let mut budget = PageBudget { rows: 1, reads: 100 };
        let first = attempts::list_for_event(&before, &stored, &all, direction, None, &mut budget).unwrap();
        let mut found: Vec<AttemptRecord> = first.rows;
        let mut next = first.next;
        let mut pages = 0;
        while let Some(from) = next {
            let mut budget = PageBudget { rows: 10, reads: 3 };
            let page = attempts::list(
                &machine.store,
                tenant_key,
                &filter,
                direction,
                Some(&from),
                &mut budget,
            )
            .unwrap();
            found.extend(page.rows);
            next = page.next;
            pages += 1;
        }

        let mut budget = PageBudget { rows: 10, reads: 100 };
        let whole = attempts::list_for_event(&before, &stored, &all, direction, None, &mut budget).unwrap();
        assert_eq!((found.len(), pages > 1), (2, true));
        assert_eq!(found, whole.rows);
    }
}

#[test]
fn unknown_event_is_not_reported_as_expired() {
    let mut machine = machine_with_short_event_retention();
    let first = publish(&mut machine, "order.paid", &Outcome::Delivered);
    let (_, tenant) = acme_key(&machine);
    let gone = |machine: &TestMachine, id| event::may_have_expired(&machine.store, tenant, id).unwrap();
    assert!(!gone(&machine, first));

    machine.time = machine.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut machine);

    let mut later = first;
    later.seq.index += 1;
    assert!(gone(&machine, first) && !gone(&machine, later));
}

#[test]
fn lookup_falls_back_to_removed_destination() {
    let mut machine = machine_with_short_event_retention();
    let last = |machine: &TestMachine, name: &str| {
        let acme = config::tenant(&machine.store, &"acme".parse().unwrap())
            .unwrap()
            .unwrap();
        let found = config::current_or_removed_destination(&machine.store, &acme, &name.parse().unwrap());
        found.unwrap().map(|destination| destination.number.0)
    };
    assert_eq!((last(&machine, "hook"), last(&machine, "hood")), (Some(1), None));

    remove_destination(&mut machine, "hook", "x1");
    assert_eq!(last(&machine, "hook"), Some(1));

    machine.run(samples::destination("acme", "hook", "r2"));
    assert_eq!(last(&machine, "hook"), Some(3));

    remove_destination(&mut machine, "hook", "x2");
    assert_eq!(last(&machine, "hook"), Some(3));

    // A new tenant with the same id does not inherit the removed destinations.
    remove_destination(&mut machine, "bill", "x3");
    machine.run(Command::RemoveTenant(RemoveTenant {
        id: "acme".parse().unwrap(),
        version: 0,
        request_id: "x4".to_owned(),
        actor: None,
    }));
    machine.run(samples::tenant("acme", "r2"));
    assert_eq!(last(&machine, "hook"), None);
}

/// A store that counts reads of the events table.
struct CountingStore<'a> {
    store: &'a MemoryStore,
    events: Cell<usize>,
}

impl CountingStore<'_> {
    fn count_read(&self, table: Table) {
        self.events
            .set(self.events.get() + usize::from(table == Table::Events));
    }
}

impl StoreReader for CountingStore<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.count_read(table);
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.count_read(table);
        self.store.scan(table, range, visitor)
    }
}

#[test]
fn dead_letter_lookup_avoids_reading_events() {
    let mut machine = machine_with_short_event_retention();
    let failed = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    for name in ["order.paid", "order.lost"].repeat(20) {
        publish(&mut machine, name, &failed);
    }
    let (partition, tenant) = acme_key(&machine);
    let read = CountingStore {
        store: &machine.store,
        events: Cell::new(0),
    };

    let filter = dead_letters::DeadLetterFilter {
        event_type: Some("order.lost".parse().unwrap()),
        ..dead_letters::DeadLetterFilter::default()
    };
    let mut budget = PageBudget {
        rows: 100,
        reads: 1000,
    };
    let lost = dead_letters::list(
        &read,
        (partition, tenant),
        &filter,
        Direction::Ascending,
        None,
        &mut budget,
    );
    let lost = lost.unwrap().rows;
    assert_eq!((lost.len(), read.events.get()), (40, 0));

    // A replay request names each delivery by its event and its index in the event's list of destinations.
    let id = |event, index| DeliveryId {
        event,
        destination_index: index,
    };
    let mut ids: Vec<DeliveryId> = machine.events.iter().map(|(_, event)| id(*event, 1)).collect();
    ids.extend(machine.events.iter().map(|(_, event)| id(*event, 0)));
    ids.push(id(machine.events[0].1, 2));
    let found = delivery::resolve_keys(&read, (partition, tenant), &ids).unwrap();
    // Resolving the ids reads only three events: one per destination, and one for the delivery id that does not exist.
    assert_eq!(read.events.get(), 3);
    let one_by_one = ids
        .iter()
        .map(|id| delivery::resolve_key(&machine.store, tenant, *id).unwrap());
    assert_eq!(found, one_by_one.collect::<Vec<_>>());
    assert_eq!(found.iter().flatten().count(), 80);
}
