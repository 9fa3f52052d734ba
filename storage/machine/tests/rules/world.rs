//! `World`, the state that tests run commands on. It is kept in memory, applies entries one by one, and checks all
//! invariants after each entry.

use std::collections::BTreeSet;

use pushrail_machine::codec::{decode_entry, encode_batch, encode_entry_payload};
use pushrail_machine::command::{Batch, Command, Entry};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Change, Changes, Table};
use pushrail_machine::txn::Txn;
use pushrail_machine::{Applied, BatchAnswer, apply, invariants, query};
use pushrail_model::ids::{BatchNumber, BootId, EventId, LogIndex, NodeId, TenantNo};
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::time::{Span, Timestamp};

/// The time at which every `World` starts.
pub(crate) const BEGINNING: Timestamp = Timestamp(20_000 * Span::DAY.0);

/// An in-memory state for tests, and the log entries that produced it.
pub(crate) struct World {
    pub(crate) store: MemoryStore,
    /// The leader's clock.
    pub(crate) time: Timestamp,
    /// The leader's term.
    pub(crate) term: u64,
    /// Every entry so far.
    pub(crate) entries: Vec<Entry>,
    /// All accepted events. Scenarios call the first one `e1`.
    pub(crate) events: Vec<(TenantNo, EventId)>,
    /// The node that [`World::run`] sends from.
    pub(crate) received_by: NodeId,
    next_batch: u64,
}

impl World {
    pub(crate) fn new() -> Self {
        Self {
            store: MemoryStore::default(),
            time: BEGINNING,
            term: 1,
            entries: Vec::new(),
            events: Vec::new(),
            received_by: NodeId(1),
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
    pub(crate) fn apply(&mut self, batches: Vec<Batch>) -> Applied {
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

        if let Err(wrong) = invariants::check(&self.store) {
            panic!("after entry {index}: {wrong:#?}\n{entry:#?}");
        }
        if let Err(wrong) = invariants::check_step(&before, &self.store) {
            panic!("across entry {index}: {wrong:#?}\n{entry:#?}");
        }
        only_the_clock_moves_where_all_is_rejected(&applied, &changes);
        self.note_events(&entry, &applied);
        self.entries.push(entry);
        applied
    }

    /// Applies one command, in its own batch and entry.
    pub(crate) fn run(&mut self, command: Command) -> Response {
        let batch = self.batch(vec![command]);
        let applied = self.apply(vec![batch]);
        match applied.answers.into_iter().next().unwrap() {
            BatchAnswer::Answered(answers) => answers.responses.into_iter().next().unwrap(),
            BatchAnswer::Retired => panic!("a new batch is never retired"),
        }
    }

    fn note_events(&mut self, entry: &Entry, applied: &Applied) {
        let known: BTreeSet<EventId> = self.events.iter().map(|(_, id)| *id).collect();
        for (batch, answer) in entry.batches.iter().zip(&applied.answers) {
            let BatchAnswer::Answered(answers) = answer else {
                continue;
            };
            for (command, response) in batch.commands.iter().zip(&answers.responses) {
                let (Command::AcceptEvents(accept), Response::Events(answers)) = (command, response) else {
                    continue;
                };
                for (new, answer) in accept.events.iter().zip(answers) {
                    if let AcceptResult::Accepted {
                        event,
                        duplicate: false,
                        ..
                    } = answer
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
        query::clock(&self.store).unwrap()
    }
}

/// Checks that an entry whose commands were all rejected or ignored writes only the clock and the nodes' sessions.
fn only_the_clock_moves_where_all_is_rejected(applied: &Applied, changes: &Changes) {
    let refused = applied.answers.iter().all(|answer| match answer {
        BatchAnswer::Retired => true,
        BatchAnswer::Answered(answers) => answers
            .responses
            .iter()
            .all(|response| matches!(response, Response::Rejected(_))),
    });
    if !refused {
        return;
    }
    for change in &changes.0 {
        let (Change::Put { table, key, .. } | Change::Delete { table, key }) = change else {
            continue;
        };
        let of_sessions = [Table::SessionBatches, Table::Sessions].contains(table);
        let allowed = of_sessions || (*table == Table::Meta && key.len() == 1);
        assert!(allowed, "a rejection changed {change:?}");
    }
    assert_eq!(applied.hints, [], "a rejection hints at nothing");
}
