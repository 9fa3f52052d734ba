//! Tests that attempts and dead letters can be listed after their event is deleted or their destination is removed.
//! Also tests that a list does not read an event to get a field that the attempt or dead letter already contains.

use std::cell::Cell;

use bytes::Bytes;
use pushrail_machine::command::{Command, RemoveDestination, RemoveTenant};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query::page::Budget;
use pushrail_machine::query::{attempts, config, dead_letters, delivery, event};
use pushrail_machine::store::{Direction, KeyRange, Read, StoreError, Table, Visit};
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{DeliveryId, EventId, TenantNo};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::upkeep::run_upkeep;
use crate::world::World;

/// Returns a test state with one tenant, which keeps events for one day and attempts for ten days. The tenant has two
/// destinations that both receive every event.
fn world() -> World {
    let mut world = World::new();
    let retention = Retention {
        attempts: Some(Span(10 * Span::DAY.0)),
        events: Some(Span::DAY),
        ..Retention::default()
    };
    world.run(samples::tenant_keeping("acme", "r1", retention));
    for name in ["hook", "bill"] {
        world.run(samples::destination("acme", name, "r1"));
        world.run(samples::route("acme", name, "**", name, "r1"));
    }
    world
}

fn acme(world: &World) -> (Partition, TenantNo) {
    let acme = config::tenant(&world.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    (Partition::for_tenant(&acme.id), acme.number)
}

/// Publishes an event, and records one attempt for each of its deliveries, as an owner would report it.
fn publish(world: &mut World, event_type: &str, outcome: &Outcome) -> EventId {
    let acme = config::tenant(&world.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    let event = samples::event(&world.store, &acme, &event_type.parse().unwrap(), "x", None);
    world.run(samples::accept(&acme, vec![event.clone()]));
    let (tenant, id) = *world.events.last().unwrap();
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
        let mut attempt = samples::attempt(&world.store, key, world.time, outcome.clone(), verdict);
        attempt.event_type = Some(event.event_type.clone());
        world.run(samples::record(vec![attempt]));
        world.time = world.time.plus(Span::HOUR);
    }
    id
}

fn remove(world: &mut World, destination: &str, request_id: &str) {
    world.run(Command::RemoveDestination(RemoveDestination {
        tenant: "acme".parse().unwrap(),
        id: destination.parse().unwrap(),
        version: 0,
        request_id: request_id.to_owned(),
        actor: None,
    }));
}

#[test]
fn attempts_are_found_by_the_type_of_an_event_that_has_gone() {
    let mut world = world();
    for name in ["order.paid", "order.lost", "order.paid"] {
        publish(&mut world, name, &Outcome::Delivered);
    }
    world.time = world.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut world);

    let (tenant, first) = world.events[0];
    assert_eq!(event::event(&world.store, tenant, first).unwrap(), None);
    for destination in [None, Some(pushrail_model::ids::DestinationNo(1))] {
        let filter = attempts::Filter {
            destination,
            event_type: Some("order.paid".parse().unwrap()),
            ..attempts::Filter::default()
        };
        let mut budget = Budget {
            rows: 100,
            reads: 100,
        };
        let page = attempts::list(
            &world.store,
            acme(&world),
            &filter,
            Direction::Ascending,
            None,
            &mut budget,
        );
        let wanted = if destination.is_some() { 2 } else { 4 };
        assert_eq!(page.unwrap().rows.len(), wanted);
    }
}

#[test]
fn the_attempts_of_an_event_are_the_same_when_it_has_gone_and_pages_go_on_from_before() {
    let mut world = world();
    // Publish enough events that the search needs several pages. This takes many events, because a page is limited by
    // its reads, and skipping the index key of an event that does not match costs only a fraction of a read.
    for _ in 0..60 {
        publish(&mut world, "order.paid", &Outcome::Delivered);
    }
    let (tenant, id) = world.events[30];
    let there = event::event(&world.store, tenant, id).unwrap().unwrap();
    let before = world.store.clone();
    world.time = world.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut world);
    let of = acme(&world);
    let filter = attempts::Filter {
        event: Some(id.seq),
        ..attempts::Filter::default()
    };

    for direction in [Direction::Ascending, Direction::Descending] {
        let all = attempts::Filter::default();
        let mut budget = Budget { rows: 1, reads: 100 };
        let first = attempts::of_event(&before, &there, &all, direction, None, &mut budget).unwrap();
        let mut found: Vec<AttemptRecord> = first.rows;
        let mut next = first.next;
        let mut pages = 0;
        while let Some(from) = next {
            let mut budget = Budget { rows: 10, reads: 3 };
            let page =
                attempts::list(&world.store, of, &filter, direction, Some(&from), &mut budget).unwrap();
            found.extend(page.rows);
            next = page.next;
            pages += 1;
        }

        let mut budget = Budget { rows: 10, reads: 100 };
        let whole = attempts::of_event(&before, &there, &all, direction, None, &mut budget).unwrap();
        assert_eq!((found.len(), pages > 1), (2, true));
        assert_eq!(found, whole.rows);
    }
}

#[test]
fn an_event_that_never_was_has_not_gone() {
    let mut world = world();
    let first = publish(&mut world, "order.paid", &Outcome::Delivered);
    let (_, tenant) = acme(&world);
    let gone = |world: &World, id| event::may_have_gone(&world.store, tenant, id).unwrap();
    assert!(!gone(&world, first));

    world.time = world.time.plus(Span(3 * Span::DAY.0));
    run_upkeep(&mut world);

    let mut later = first;
    later.seq.index += 1;
    assert!(gone(&world, first) && !gone(&world, later));
}

#[test]
fn a_name_leads_to_who_bears_it_and_else_to_who_bore_it_last() {
    let mut world = world();
    let last = |world: &World, name: &str| {
        let acme = config::tenant(&world.store, &"acme".parse().unwrap())
            .unwrap()
            .unwrap();
        let found = config::last_destination(&world.store, &acme, &name.parse().unwrap());
        found.unwrap().map(|destination| destination.number.0)
    };
    assert_eq!((last(&world, "hook"), last(&world, "hood")), (Some(1), None));

    remove(&mut world, "hook", "x1");
    assert_eq!(last(&world, "hook"), Some(1));

    world.run(samples::destination("acme", "hook", "r2"));
    assert_eq!(last(&world, "hook"), Some(3));

    remove(&mut world, "hook", "x2");
    assert_eq!(last(&world, "hook"), Some(3));

    // A new tenant with the same id does not inherit the removed destinations.
    remove(&mut world, "bill", "x3");
    world.run(Command::RemoveTenant(RemoveTenant {
        id: "acme".parse().unwrap(),
        version: 0,
        request_id: "x4".to_owned(),
        actor: None,
    }));
    world.run(samples::tenant("acme", "r2"));
    assert_eq!(last(&world, "hook"), None);
}

/// A store that counts reads of the events table.
struct Counting<'a> {
    store: &'a MemoryStore,
    events: Cell<usize>,
}

impl Counting<'_> {
    fn note(&self, table: Table) {
        self.events
            .set(self.events.get() + usize::from(table == Table::Events));
    }
}

impl Read for Counting<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.note(table);
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        self.note(table);
        self.store.scan(table, range, visit)
    }
}

#[test]
fn dead_letters_are_found_without_their_events() {
    let mut world = world();
    let failed = samples::failed(FailureClass::Permanent, Cause::Auth);
    for name in ["order.paid", "order.lost"].repeat(20) {
        publish(&mut world, name, &failed);
    }
    let (partition, tenant) = acme(&world);
    let read = Counting {
        store: &world.store,
        events: Cell::new(0),
    };

    let filter = dead_letters::Filter {
        event_type: Some("order.lost".parse().unwrap()),
        ..dead_letters::Filter::default()
    };
    let mut budget = Budget {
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
    let id = |event, place| DeliveryId {
        event,
        destination_index: place,
    };
    let mut ids: Vec<DeliveryId> = world.events.iter().map(|(_, event)| id(*event, 1)).collect();
    ids.extend(world.events.iter().map(|(_, event)| id(*event, 0)));
    ids.push(id(world.events[0].1, 2));
    let found = delivery::keys(&read, (partition, tenant), &ids).unwrap();
    // Resolving the ids reads only three events: one per destination, and one for the delivery id that does not exist.
    assert_eq!(read.events.get(), 3);
    let one_by_one = ids
        .iter()
        .map(|id| delivery::key(&world.store, tenant, *id).unwrap());
    assert_eq!(found, one_by_one.collect::<Vec<_>>());
    assert_eq!(found.iter().flatten().count(), 80);
}
