//! Tests that when a removed destination's deliveries are cancelled in several steps, each step starts where the
//! previous step ended.

use std::cell::Cell;
use std::collections::BTreeSet;

use bytes::Bytes;
use pushrail_machine::apply;
use pushrail_machine::command::{CancelDeliveries, Command, Entry, RemoveDestination};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query;
use pushrail_machine::store::{Change, KeyRange, Read, StoreError, Table, Visit};
use pushrail_machine::txn::Txn;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::LogIndex;
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::world::World;

/// A store that counts how many tombstones a scan would iterate over in RocksDB. A tombstone is the marker that a
/// deleted row leaves behind.
struct Tombstones<'a> {
    store: &'a MemoryStore,
    deleted: &'a BTreeSet<(Table, Vec<u8>)>,
    walked: Cell<usize>,
}

impl Read for Tombstones<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        let mut walked = range.clone();
        self.store.scan(table, range, &mut |key, value| {
            let flow = visit(key, value)?;
            if flow.is_break() {
                walked.end = Some(key.to_vec());
            }
            Ok(flow)
        })?;
        let met = |(of, key): &&(Table, Vec<u8>)| *of == table && walked.contains(key);
        self.walked
            .set(self.walked.get() + self.deleted.iter().filter(met).count());
        Ok(())
    }
}

/// Applies one `CancelDeliveries` command, and returns the number of tombstones that its scans iterated over.
fn step(world: &mut World, deleted: &mut BTreeSet<(Table, Vec<u8>)>, step: CancelDeliveries) -> usize {
    let batch = world.batch(vec![Command::CancelDeliveries(step)]);
    let entry = Entry {
        index: LogIndex(u64::try_from(world.entries.len()).unwrap() + 1),
        term: 1,
        time: world.time,
        batches: vec![batch.clone()],
    };
    let read = Tombstones {
        store: &world.store,
        deleted,
        walked: Cell::new(0),
    };
    let mut txn = Txn::new(&read);
    apply(&mut txn, &entry).unwrap();
    let changes = txn.into_changes();
    let walked = read.walked.get();
    deleted.extend(changes.0.into_iter().filter_map(|change| match change {
        Change::Delete { table, key } => Some((table, key)),
        Change::Put { .. } | Change::DeleteRange { .. } => None,
    }));
    world.apply(vec![batch]);
    walked
}

/// Publishes `count` events for the only destination, and returns their deliveries.
fn publish(world: &mut World, count: usize) -> Vec<DeliveryKey> {
    let acme = query::config::tenant(&world.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let event = samples::event(&world.store, &acme, &"order.paid".parse().unwrap(), "x", None);
    let destination = event.destinations[0];
    let known = world.events.len();
    for events in vec![event; count].chunks(limits::COMMAND_EVENTS_MAX) {
        world.run(samples::accept(&acme, events.to_vec()));
    }
    let accepted = &world.events[known..];
    let key = |(tenant, id): &(_, pushrail_model::ids::EventId)| DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination,
        seq: id.seq,
    };
    accepted.iter().map(key).collect()
}

fn fail(world: &mut World, keys: &[DeliveryKey], verdict: Verdict) {
    let outcome = samples::failed(FailureClass::Transient, Cause::Server);
    let attempts = keys
        .iter()
        .map(|key| samples::attempt(&world.store, *key, world.time, outcome.clone(), verdict));
    let record = samples::record(attempts.collect());
    world.run(record);
}

#[test]
fn no_step_of_a_removal_walks_over_what_the_steps_before_have_ended() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "r1"));
    world.run(samples::route("acme", "all", "**", "hook", "r1"));
    let waiting = publish(&mut world, 2 * limits::COMMAND_CANCELS_MAX + 50);
    let dead = publish(&mut world, limits::COMMAND_CANCELS_MAX);
    fail(&mut world, &dead, Verdict::DeadLetter(DeathReason::Permanent));
    world.time = world.time.plus(Span::HOUR);
    world.run(Command::RemoveDestination(RemoveDestination {
        tenant: "acme".parse().unwrap(),
        id: "hook".parse().unwrap(),
        version: 0,
        request_id: "x".to_owned(),
        actor: None,
    }));

    let mut walked = Vec::new();
    let mut deleted = BTreeSet::new();
    while let Some(next) = query::removals::steps(&world.store, 1).unwrap().pop() {
        walked.push(step(&mut world, &mut deleted, next));
        // Between the steps, attempts that were in flight fail, with verdicts that would retry or dead-letter their
        // deliveries.
        let late = &waiting[waiting.len() - 2..];
        let retry = Verdict::Retry {
            after: Span::ZERO,
            window: Span::DAY,
            retries_max: 3,
        };
        fail(&mut world, &late[..1], retry);
        fail(
            &mut world,
            &late[1..],
            Verdict::DeadLetter(DeathReason::Permanent),
        );
    }

    assert_eq!(walked.len(), 4);
    // Each step starts at the last row that the previous step read. It therefore meets at most two tombstones: one
    // among the scheduled deliveries, and one among the dead letters.
    assert!(walked.iter().all(|walked| *walked <= 2), "{walked:?}");
    for key in waiting.iter().chain(&dead) {
        let delivery = query::delivery::delivery(&world.store, key).unwrap().unwrap();
        assert!(matches!(delivery.state, DeliveryState::Cancelled { .. }));
    }
}
