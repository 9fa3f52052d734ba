//! Property tests with random commands. They check that all invariants hold after each entry. They also check that the
//! state, responses and hints do not depend on how the entries are grouped into commits. This is tested both in memory
//! and on a RocksDB store that is restarted between commits.

mod generator;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, TestRunner};

use pushrail_machine::command::{Command, Entry};
use pushrail_machine::digest::{StateDigest, digest};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query;
use pushrail_machine::store::{KeyRange, StoreReader, Table, WriteSet};
use pushrail_machine::txn::Txn;
use pushrail_machine::{ApplyResult, BatchResult, apply};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{EventId, NodeId, TenantNo};
use pushrail_model::response::{AcceptResult, Rejection, Response};
use pushrail_model::time::{Span, Timestamp};
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::properties::generator::{RandomOp, run_ops};
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

const APPLIED: &[u8] = b"applied";

fn arb_ops(length: usize) -> impl Strategy<Value = Vec<RandomOp>> {
    prop::collection::vec(
        any::<(u8, u8, u8, u8, u8, u8)>().prop_map(RandomOp::from),
        1..length,
    )
}

/// Generates a short list of commit sizes, in entries. The tests repeat the list until all entries are committed.
fn arb_commit_sizes() -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(1..9usize, 1..6)
}

/// Splits the entries into groups of the sizes in `commit_sizes`.
fn split_into_commits<'a>(
    entries: &'a [Entry],
    commit_sizes: &'a [usize],
) -> impl Iterator<Item = &'a [Entry]> {
    let mut rest = entries;
    let mut sizes = commit_sizes.iter().cycle();
    std::iter::from_fn(move || {
        let size = (*sizes.next()?).min(rest.len());
        let (chunk, after) = rest.split_at(size);
        rest = after;
        (!chunk.is_empty()).then_some(chunk)
    })
}

fn apply_chunk(base: &dyn StoreReader, chunk: &[Entry]) -> (WriteSet, Vec<ApplyResult>) {
    let mut txn = Txn::new(base);
    let applied = chunk
        .iter()
        .map(|entry| apply(&mut txn, entry).unwrap())
        .collect();
    (txn.into_changes(), applied)
}

fn apply_in_memory(entries: &[Entry], commit_sizes: &[usize]) -> (StateDigest, Vec<ApplyResult>) {
    let mut store = MemoryStore::default();
    let mut all = Vec::new();
    for chunk in split_into_commits(entries, commit_sizes) {
        let (changes, applied) = apply_chunk(&store, chunk);
        store.commit(&changes);
        all.extend(applied);
    }
    (digest(&store).unwrap(), all)
}

/// Like `apply_in_memory`, but applies the entries to RocksDB, and reopens the database between some commits. As on a
/// real node, applying resumes after the applied index that is stored in the database.
fn apply_on_disk(
    entries: &[Entry],
    commit_sizes: &[usize],
    restart_every: usize,
) -> (StateDigest, Vec<ApplyResult>) {
    let folder = tempfile::tempdir().unwrap();
    let open = || RocksStore::open(folder.path(), &RocksOptions::default()).unwrap();
    let mut store = open();
    let mut all = Vec::new();
    let mut commits = 0;
    loop {
        let applied = store.read_metadata_row(APPLIED).unwrap();
        let applied = applied.map_or(0, |bytes| u64::from_be_bytes(bytes.as_ref().try_into().unwrap()));
        let rest = &entries[usize::try_from(applied).unwrap()..];
        let Some(chunk) = split_into_commits(rest, &commit_sizes[commits % commit_sizes.len()..]).next()
        else {
            break;
        };
        let (changes, applied) = apply_chunk(&store.view(), chunk);
        let last = chunk.last().unwrap().index.0;
        store
            .commit(&changes, &[(APPLIED, last.to_be_bytes().to_vec())])
            .unwrap();
        all.extend(applied);
        commits += 1;
        if commits % restart_every == 0 {
            store.flush().unwrap();
            drop(store);
            store = open();
        }
    }
    (digest(&store.view()).unwrap(), all)
}

proptest! {
    #![proptest_config(Config { cases: 96, failure_persistence: None, ..Config::default() })]

    #[test]
    fn commit_boundaries_do_not_affect_state(ops in arb_ops(160), commit_sizes in arb_commit_sizes()) {
        let (machine, one_by_one) = run_ops(&ops);

        let cut = apply_in_memory(&machine.entries, &commit_sizes);

        prop_assert_eq!(cut, (digest(&machine.store).unwrap(), one_by_one));
    }
}

proptest! {
    #![proptest_config(Config { cases: 6, failure_persistence: None, ..Config::default() })]

    #[test]
    fn restarted_rocksdb_matches_memory_store(
        ops in arb_ops(120),
        commit_sizes in arb_commit_sizes(),
        restart_every in 3..9usize,
    ) {
        let (machine, one_by_one) = run_ops(&ops);

        let stored = apply_on_disk(&machine.entries, &commit_sizes, restart_every);

        prop_assert_eq!(stored, (digest(&machine.store).unwrap(), one_by_one));
    }
}

proptest! {
    #![proptest_config(Config { cases: 24, failure_persistence: None, ..Config::default() })]

    #[test]
    fn retention_keeps_only_pending_deliveries(ops in arb_ops(160)) {
        let (mut machine, _) = run_ops(&ops);
        let pending = scheduled_deliveries(&machine);
        machine.received_by = NodeId(9);

        // Run maintenance twice. The first round expires the dead letters. Their delivery rows are then kept for the
        // retention period of attempts, so only the second round deletes those rows.
        for _ in 0..2 {
            machine.time = machine.clock().plus(Span(100 * Span::DAY.0));
            run_upkeep(&mut machine);
        }

        prop_assert_eq!(&scheduled_deliveries(&machine), &pending);
        prop_assert_eq!(stored_deliveries(&machine).len(), count_sibling_deliveries(&machine, &pending));
        for table in [
            Table::Attempts,
            Table::AttemptsByTenant,
            Table::FailedAttempts,
            Table::AttemptsByRecord,
            Table::DeadLetters,
            Table::Idempotency,
            Table::Requests,
            Table::RequestExpiry,
        ] {
            let mut rows = 0;
            machine.store.scan(table, KeyRange::prefix(&[]), &mut |_, _| {
                rows += 1;
                Ok(ControlFlow::Continue(()))
            }).unwrap();
            prop_assert_eq!(rows, 0, "{:?}", table);
        }
    }
}

proptest! {
    #![proptest_config(Config { cases: 48, failure_persistence: None, ..Config::default() })]

    #[test]
    fn repeated_request_is_idempotent_for_one_day(ops in arb_ops(160)) {
        let (mut machine, applied) = run_ops(&ops);
        let granted = recent_applied_requests(&machine, &applied);
        machine.received_by = NodeId(9);
        machine.time = machine.clock();
        let before = data_rows(&machine);

        for (command, first) in granted {
            let again = machine.run(command.clone());

            let gone = matches!(again, Response::Rejected(Rejection::RemovedSince { .. }));
            prop_assert!(gone || again == first, "{:?}: {:?}, then {:?}", command, first, again);
            prop_assert_eq!(&data_rows(&machine), &before, "{:?}", command);
        }
    }
}

proptest! {
    #![proptest_config(Config { cases: 48, failure_persistence: None, ..Config::default() })]

    #[test]
    fn backfills_are_deterministic_and_lose_nothing(ops in arb_ops(160), commit_sizes in arb_commit_sizes()) {
        let (mut machine, one_by_one) = generator::backfills::run_ops(&ops);
        prop_assert_eq!(apply_in_memory(&machine.entries, &commit_sizes), (digest(&machine.store).unwrap(), one_by_one));
        let pending = scheduled_deliveries(&machine);
        machine.received_by = NodeId(9);

        for _ in 0..2 {
            machine.time = machine.clock().plus(Span(100 * Span::DAY.0));
            run_upkeep(&mut machine);
        }

        prop_assert_eq!(&scheduled_deliveries(&machine), &pending);
        prop_assert_eq!(stored_deliveries(&machine).len(), count_sibling_deliveries(&machine, &pending));
    }
}

#[test]
fn random_backfills_send_and_skip_events() {
    let mut runner = TestRunner::deterministic();
    let mut sent = 0;
    let mut skipped = 0;
    for _ in 0..12 {
        let (machine, _) =
            generator::backfills::run_ops(&arb_ops(160).new_tree(&mut runner).unwrap().current());
        let tenants: BTreeSet<_> = machine
            .events
            .iter()
            .map(|(tenant, id)| (id.partition, *tenant))
            .collect();
        for (partition, tenant) in tenants {
            let jobs = query::jobs::list(&machine.store, partition, tenant).unwrap();
            for job in jobs.iter().filter(|job| job.skipped.is_some()) {
                sent += job.taken;
                skipped += job.passed;
            }
        }
    }
    assert!(sent > 10 && skipped > 10, "{sent} sent, {skipped} skipped");
}

/// Returns the settings requests that were applied within the last day, with their responses. A request's age is
/// measured from when it was first applied, not from its repeats.
fn recent_applied_requests(machine: &TestMachine, applied: &[ApplyResult]) -> Vec<(Command, Response)> {
    let mut found = Vec::new();
    let mut first_times = BTreeMap::new();
    let mut clock = Timestamp::ZERO;
    for (entry, applied) in machine.entries.iter().zip(applied) {
        clock = clock.max(entry.time);
        for (batch, response) in entry.batches.iter().zip(&applied.results) {
            let BatchResult::Applied(responses) = response else {
                continue;
            };
            // Skip a repeated batch. Its responses were stored by an earlier entry, so they may be of any age.
            if responses.index != entry.index {
                continue;
            }
            for (command, response) in batch.commands.iter().zip(&responses.responses) {
                let request = samples::request_identity(command);
                let Some(request) = request else {
                    continue;
                };
                if matches!(response, Response::Rejected(_)) {
                    continue;
                }
                let since = *first_times.entry(request).or_insert(clock);
                if machine.clock().since(since) < Span::DAY {
                    found.push((command.clone(), response.clone()));
                }
            }
        }
    }
    found
}

/// Returns all rows except the nodes' sessions and the cluster-wide singletons, such as the clock.
fn data_rows(machine: &TestMachine) -> Vec<(Table, Vec<u8>, Vec<u8>)> {
    let mut found = Vec::new();
    for table in Table::ALL {
        let is_session_table = [Table::SessionBatches, Table::Sessions].contains(&table);
        let mut row = |key: &[u8], value: &[u8]| {
            if !is_session_table && (table != Table::Meta || key.len() > 1) {
                found.push((table, key.to_vec(), value.to_vec()));
            }
            Ok(ControlFlow::Continue(()))
        };
        machine
            .store
            .scan(table, KeyRange::prefix(&[]), &mut row)
            .unwrap();
    }
    found
}

/// Returns all deliveries that are still stored.
fn stored_deliveries(machine: &TestMachine) -> BTreeMap<DeliveryKey, DeliveryState> {
    let mut found = BTreeMap::new();
    for (tenant, id) in &machine.events {
        if let Some(explained) =
            query::event::load_with_delivery_history(&machine.store, *tenant, *id, usize::MAX).unwrap()
        {
            found.extend(
                explained
                    .deliveries
                    .into_iter()
                    .map(|item| (item.key, item.delivery.state)),
            );
        }
    }
    found
}

fn scheduled_deliveries(machine: &TestMachine) -> BTreeMap<DeliveryKey, DeliveryState> {
    let mut all = stored_deliveries(machine);
    all.retain(|_, state| matches!(state, DeliveryState::Scheduled { .. }));
    all
}

/// Finds the events that have a delivery in `pending`, and counts all deliveries of those events. All these deliveries
/// must still be stored, because an event's deliveries are only deleted together.
fn count_sibling_deliveries(machine: &TestMachine, pending: &BTreeMap<DeliveryKey, DeliveryState>) -> usize {
    let events: BTreeSet<_> = pending
        .keys()
        .map(|key| {
            (
                key.tenant,
                EventId {
                    partition: key.partition,
                    seq: key.seq,
                },
            )
        })
        .collect();
    let for_event = |(tenant, id): &(TenantNo, EventId)| {
        let event = query::event::event(&machine.store, *tenant, *id).unwrap();
        event.unwrap().new.destinations.len()
    };
    events.iter().map(for_event).sum()
}

/// Checks that the random commands produce every kind of response. The property tests prove nothing about cases that
/// the generator never produces.
#[test]
fn random_commands_cover_every_response() {
    let mut runner = TestRunner::deterministic();
    let mut seen = BTreeSet::new();
    for _ in 0..40 {
        let ops = arb_ops(160).new_tree(&mut runner).unwrap().current();
        for applied in run_ops(&ops).1 {
            for response in applied.results {
                match response {
                    BatchResult::Retired => {
                        seen.insert("retired".to_owned());
                    }
                    BatchResult::Applied(responses) => {
                        seen.extend(responses.responses.iter().flat_map(response_labels))
                    }
                }
            }
        }
    }
    let expected = [
        "accepted",
        "duplicate",
        "conflict",
        "moved",
        "Effective",
        "Late",
        "Repeated",
        "Unknown",
        "Started",
        "NotDead",
        "AlreadyExists",
        "NotFound",
        "VersionMoved",
        "NotEmpty",
        "RemovedSince",
        "advanced",
        "shards",
        "retired",
        "dropped",
        "carried",
        "discard Discarded",
        "discard NotDead",
        "discard Unknown",
        "job Running",
        "job Done",
        "job Cancelled",
    ];
    for label in expected {
        assert!(seen.contains(label), "{label} is not among {seen:?}");
    }
}

fn response_labels(response: &Response) -> Vec<String> {
    match response {
        Response::Events(responses) => responses
            .iter()
            .map(|response| accept_result_label(response).to_owned())
            .collect(),
        Response::Attempts(responses) => responses.iter().map(|response| format!("{response:?}")).collect(),
        Response::Replay(responses) => responses.iter().map(|response| format!("{response:?}")).collect(),
        Response::Discards(responses) => responses
            .iter()
            .map(|response| format!("discard {response:?}"))
            .collect(),
        Response::Job { state, .. } => vec![format!("job {state:?}")],
        Response::Shards(1..) => vec!["shards".to_owned()],
        Response::Swept {
            dropped, retained, ..
        } => {
            let labels = [(*dropped > 0, "dropped"), (*retained > 0, "carried")];
            let seen = labels.into_iter().filter(|(seen, _)| *seen);
            seen.map(|(_, label)| label.to_owned()).collect()
        }
        Response::Advanced { rows: 1.., .. } => vec!["advanced".to_owned()],
        Response::Rejected(rejection) => {
            let text = format!("{rejection:?}");
            vec![text.split(' ').next().unwrap_or_default().to_owned()]
        }
        Response::Done
        | Response::Tenant { .. }
        | Response::Destination { .. }
        | Response::Route { .. }
        | Response::Advanced { rows: 0, .. }
        | Response::Shards(0) => Vec::new(),
    }
}

fn accept_result_label(response: &AcceptResult) -> &'static str {
    match response {
        AcceptResult::Accepted { duplicate: true, .. } => "duplicate",
        AcceptResult::Accepted { .. } => "accepted",
        AcceptResult::KeyConflict { .. } => "conflict",
        AcceptResult::RoutingChanged(_) => "moved",
        AcceptResult::UnknownTenant => "unknown tenant",
    }
}
