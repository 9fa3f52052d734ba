//! `TestMachine`, the state that tests run commands on. It is kept in memory, applies entries one by one, and checks
//! all invariants after each entry.

use std::collections::BTreeSet;

use pushrail_machine::codec::{decode_entry, encode_batch, encode_entry_payload};
use pushrail_machine::command::{Batch, Command, Entry};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Table, WriteOp, WriteSet};
use pushrail_machine::txn::Txn;
use pushrail_machine::{ApplyResult, BatchResult, apply, invariants, query};
use pushrail_model::ids::{BatchNumber, BootId, EventId, LogIndex, NodeId, TenantNo};
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::time::{Span, Timestamp};

/// The time at which every `TestMachine` starts.
pub(crate) const START_TIME: Timestamp = Timestamp(20_000 * Span::DAY.0);

/// An in-memory state for tests, and the log entries that produced it.
pub(crate) struct TestMachine {
    pub(crate) store: MemoryStore,
    /// The leader's clock.
    pub(crate) time: Timestamp,
    /// The leader's term.
    pub(crate) term: u64,
    /// Every entry so far.
    pub(crate) entries: Vec<Entry>,
    /// All accepted events. Scenarios call the first one `e1`.
    pub(crate) events: Vec<(TenantNo, EventId)>,
    /// The node that [`TestMachine::run`] sends from.
    pub(crate) received_by: NodeId,
    /// Whether the whole state is checked after each entry, which is slow for a large state.
    pub(crate) checks_invariants: bool,
    next_batch: u64,
}

impl TestMachine {
    pub(crate) fn new() -> Self {
        Self {
            store: MemoryStore::default(),
            time: START_TIME,
            term: 1,
            entries: Vec::new(),
            events: Vec::new(),
            received_by: NodeId(1),
            checks_invariants: true,
            next_batch: 1,
        }
    }

    /// Wraps `commands` in a batch from the node `received_by`, with the next batch number.
    pub(crate) fn batch(&mut self, commands: Vec<Command>) -> Batch {
        let number = BatchNumber(self.next_batch);
        self.next_batch += 1;
        Batch {
            node: self.received_by,
            boot: BootId(1),
            number,
            lowest_open: number,
            commands,
        }
    }

    /// Encodes, decodes and applies an entry with these batches, and checks all invariants.
    pub(crate) fn apply(&mut self, batches: Vec<Batch>) -> ApplyResult {
        let index = LogIndex(u64::try_from(self.entries.len()).unwrap() + 1);
        let bytes: Vec<_> = batches.iter().map(encode_batch).collect();
        let payload = encode_entry_payload(self.time, &bytes);
        let entry = decode_entry(self.term, index, &payload).unwrap();
        assert_eq!(entry.batches, batches, "batches come back from their bytes");

        let before = self.store.clone();
        let mut txn = Txn::new(&before);
        let applied = apply(&mut txn, &entry).unwrap();
        let changes = txn.into_changes();
        self.store.commit(&changes);

        if self.checks_invariants {
            if let Err(violations) = invariants::check(&self.store) {
                panic!("after entry {index}: {violations:#?}\n{entry:#?}");
            }
            if let Err(violations) = invariants::check_transition(&before, &self.store) {
                panic!("across entry {index}: {violations:#?}\n{entry:#?}");
            }
        }
        assert_rejections_write_no_data(&applied, &changes);
        self.track_accepted_events(&entry, &applied);
        self.entries.push(entry);
        applied
    }

    /// Applies one command, in its own batch and entry.
    pub(crate) fn run(&mut self, command: Command) -> Response {
        let batch = self.batch(vec![command]);
        let applied = self.apply(vec![batch]);
        match applied.results.into_iter().next().unwrap() {
            BatchResult::Applied(responses) => responses.responses.into_iter().next().unwrap(),
            BatchResult::Retired => panic!("a new batch is never retired"),
        }
    }

    fn track_accepted_events(&mut self, entry: &Entry, applied: &ApplyResult) {
        let known: BTreeSet<EventId> = self.events.iter().map(|(_, id)| *id).collect();
        for (batch, response) in entry.batches.iter().zip(&applied.results) {
            let BatchResult::Applied(responses) = response else {
                continue;
            };
            for (command, response) in batch.commands.iter().zip(&responses.responses) {
                let (Command::AcceptEvents(accept), Response::Events(responses)) = (command, response) else {
                    continue;
                };
                for (new, response) in accept.events.iter().zip(responses) {
                    if let AcceptResult::Accepted {
                        event,
                        duplicate: false,
                        ..
                    } = response
                        && !known.contains(event)
                    {
                        self.events.push((new.tenant, *event));
                    }
                }
            }
        }
    }

    /// Returns the cluster time.
    pub(crate) fn clock(&self) -> Timestamp {
        query::cluster_time(&self.store).unwrap()
    }
}

/// Checks that an entry whose commands were all rejected or ignored writes only the clock and the nodes' sessions.
fn assert_rejections_write_no_data(applied: &ApplyResult, changes: &WriteSet) {
    let rejected = applied.results.iter().all(|response| match response {
        BatchResult::Retired => true,
        BatchResult::Applied(responses) => responses
            .responses
            .iter()
            .all(|response| matches!(response, Response::Rejected(_))),
    });
    if !rejected {
        return;
    }
    for change in &changes.0 {
        let (WriteOp::Put { table, key, .. } | WriteOp::Delete { table, key }) = change else {
            continue;
        };
        let is_session_table = [Table::SessionBatches, Table::Sessions].contains(table);
        let allowed = is_session_table || (*table == Table::Meta && key.len() == 1);
        assert!(allowed, "a rejection changed {change:?}");
    }
    assert_eq!(applied.hints, [], "a rejection hints at nothing");
}
