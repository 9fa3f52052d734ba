//! Tests that when a removed destination's deliveries are cancelled in several steps, each step starts where the
//! previous step ended.

use std::cell::Cell;
use std::collections::BTreeSet;

use bytes::Bytes;
use pushrail_machine::apply;
use pushrail_machine::command::{CancelDeliveries, Command, Entry, RemoveDestination};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table, WriteOp};
use pushrail_machine::txn::Txn;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::LogIndex;
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;

/// A store that counts how many tombstones a scan would iterate over in RocksDB. A tombstone is the marker that a
/// deleted row leaves behind.
struct TombstoneCountingStore<'a> {
    store: &'a MemoryStore,
    deleted: &'a BTreeSet<(Table, Vec<u8>)>,
    walked: Cell<usize>,
}

impl StoreReader for TombstoneCountingStore<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        let mut walked = range.clone();
        self.store.scan(table, range, &mut |key, value| {
            let flow = visitor(key, value)?;
            if flow.is_break() {
                walked.end = Some(key.to_vec());
            }
            Ok(flow)
        })?;
        let is_in_range =
            |(deleted_table, key): &&(Table, Vec<u8>)| *deleted_table == table && walked.contains(key);
        self.walked
            .set(self.walked.get() + self.deleted.iter().filter(is_in_range).count());
        Ok(())
    }
}

/// Applies one `CancelDeliveries` command, and returns the number of tombstones that its scans iterated over.
fn apply_cancel_step(
    machine: &mut TestMachine,
    deleted: &mut BTreeSet<(Table, Vec<u8>)>,
    step: CancelDeliveries,
) -> usize {
    let batch = machine.batch(vec![Command::CancelDeliveries(step)]);
    let entry = Entry {
        index: LogIndex(u64::try_from(machine.entries.len()).unwrap() + 1),
        term: 1,
        time: machine.time,
        batches: vec![batch.clone()],
    };
    let read = TombstoneCountingStore {
        store: &machine.store,
        deleted,
        walked: Cell::new(0),
    };
    let mut txn = Txn::new(&read);
    apply(&mut txn, &entry).unwrap();
    let changes = txn.into_changes();
    let walked = read.walked.get();
    deleted.extend(changes.0.into_iter().filter_map(|change| match change {
        WriteOp::Delete { table, key } => Some((table, key)),
        WriteOp::Put { .. } | WriteOp::DeleteRange { .. } | WriteOp::MarkErased { .. } => None,
    }));
    machine.apply(vec![batch]);
    walked
}

/// Publishes `count` events for the only destination, and returns their deliveries.
fn publish(machine: &mut TestMachine, count: usize) -> Vec<DeliveryKey> {
    let acme = query::config::tenant(&machine.store, &"acme".parse().unwrap());
    let acme = acme.unwrap().unwrap();
    let event = samples::event(&machine.store, &acme, &"order.paid".parse().unwrap(), "x", None);
    let destination = event.destinations[0];
    let known = machine.events.len();
    for events in vec![event; count].chunks(limits::COMMAND_EVENTS_MAX) {
        machine.run(samples::accept_events(&acme, events.to_vec()));
    }
    let accepted = &machine.events[known..];
    let key = |(tenant, id): &(_, pushrail_model::ids::EventId)| DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination,
        seq: id.seq,
    };
    accepted.iter().map(key).collect()
}

fn record_failures(machine: &mut TestMachine, keys: &[DeliveryKey], verdict: Verdict) {
    let outcome = samples::failed_outcome(FailureClass::Transient, Cause::Server);
    let attempts = keys
        .iter()
        .map(|key| samples::attempt(&machine.store, *key, machine.time, outcome.clone(), verdict));
    let record = samples::record_attempts(attempts.collect());
    machine.run(record);
}

#[test]
fn removal_steps_do_not_rescan_tombstones() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r1"));
    machine.run(samples::route("acme", "all", "**", "hook", "r1"));
    let waiting = publish(&mut machine, 2 * limits::COMMAND_CANCELS_MAX + 50);
    let dead = publish(&mut machine, limits::COMMAND_CANCELS_MAX);
    record_failures(&mut machine, &dead, Verdict::DeadLetter(DeathReason::Permanent));
    machine.time = machine.time.plus(Span::HOUR);
    machine.run(Command::RemoveDestination(RemoveDestination {
        tenant: "acme".parse().unwrap(),
        id: "hook".parse().unwrap(),
        version: 0,
        request_id: "x".to_owned(),
        actor: None,
    }));

    let mut walked = Vec::new();
    let mut deleted = BTreeSet::new();
    while let Some(next) = query::removals::next_destination_steps(&machine.store, 1)
        .unwrap()
        .pop()
    {
        walked.push(apply_cancel_step(&mut machine, &mut deleted, next));
        // Between the steps, attempts that were in flight fail, with verdicts that would retry or dead-letter their
        // deliveries.
        let late = &waiting[waiting.len() - 2..];
        let retry = Verdict::Retry {
            after: Span::ZERO,
            window: Span::DAY,
            retries_max: 3,
        };
        record_failures(&mut machine, &late[..1], retry);
        record_failures(
            &mut machine,
            &late[1..],
            Verdict::DeadLetter(DeathReason::Permanent),
        );
    }

    assert_eq!(walked.len(), 4);
    // Each step starts at the last row that the previous step read. It therefore meets at most two tombstones: one
    // among the scheduled deliveries, and one among the dead letters.
    assert!(walked.iter().all(|walked| *walked <= 2), "{walked:?}");
    for key in waiting.iter().chain(&dead) {
        let delivery = query::delivery::delivery(&machine.store, key).unwrap().unwrap();
        assert!(matches!(delivery.state, DeliveryState::Cancelled { .. }));
    }
}
