//! Applies entries on a dedicated thread, which is the state's only writer and does not block Raft's timers.
//!
//! Invariant: each write contains whole entries, together with the applied index and the membership. Callers get their
//! results only after that write. Nothing may depend on how entries are split into writes. A panic terminates the
//! process, because committed entries would no longer be applied and the Raft core would not notice until its next
//! command.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Instant;

use openraft::EntryPayload;
use openraft::storage::EntryResponder;
use pushrail_machine::apply::apply;
use pushrail_machine::codec::decode_entry;
use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_machine::txn::Txn;
use pushrail_model::hint::Hint;
use pushrail_model::ids::LogIndex;
use tokio::sync::oneshot;

use crate::error::{Failure, io_error};
use crate::metrics::APPLY_DURATION_SECONDS;
use crate::state::persist::Persister;
use crate::state::{self, Generation, Progress, State};
use crate::supervisor::catch_panic;
use crate::types::{EntryAnswers, LogEntry, Payload, StoredMembership, TypeConfig};

/// Once a database write changes this many rows, no more entries are added to it. Such a write takes some tens of
/// milliseconds.
///
/// Limiting the size of the entries would not bound a write's time or memory. For example, one job step is only 80
/// bytes but changes over a thousand rows.
const WRITE_ROWS: usize = 16 * 1024;
/// Once a database write clears this many key ranges, no more entries are added to it. Every read by a later entry in
/// the same write must check each of those ranges.
const WRITE_RANGES: usize = 64;

/// Entries with the responders for their results.
pub(crate) type Group = Vec<EntryResponder<TypeConfig>>;

struct Job {
    group: Group,
    done: oneshot::Sender<Result<(), StoreError>>,
}

/// A handle to the applier thread, which exits when this is dropped.
pub(crate) struct Applier {
    jobs: Option<SyncSender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Applier {
    /// Starts the thread. It reports the number of applied bytes to `persister`.
    pub(crate) fn start(state: State, persister: Persister) -> std::io::Result<Self> {
        let (jobs, received) = sync_channel(1);
        let thread = std::thread::Builder::new()
            .name("apply".to_owned())
            .spawn(move || serve(&state, &persister, &received))?;
        Ok(Self {
            jobs: Some(jobs),
            thread: Some(thread),
        })
    }

    /// Applies `group` in order, in as few writes as the limits allow. On return, the changes are readable and all
    /// responses have been sent.
    pub(crate) async fn apply(&self, group: Group) -> std::io::Result<()> {
        let (done, applied) = oneshot::channel();
        let gone = || std::io::Error::other("the thread that applies entries has exited");
        // Only one group is in progress at a time, so the channel has room and this does not block.
        self.jobs
            .as_ref()
            .ok_or_else(gone)?
            .send(Job { group, done })
            .map_err(|_| gone())?;
        applied.await.map_err(|_| gone())?.map_err(std::io::Error::other)
    }
}

impl Drop for Applier {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread that applies entries panicked");
        }
    }
}

fn serve(state: &State, persister: &Persister, jobs: &Receiver<Job>) {
    while let Ok(job) = jobs.recv() {
        let began = Instant::now();
        let bytes = job.group.iter().map(|(entry, _)| payload_bytes(entry)).sum();
        let result = match catch_panic("applying entries", || apply_group(state, job.group)) {
            Ok(result) => result,
            Err(failure) => {
                // Order: report the panic before dropping `job.done`. Dropping it makes the Raft core fail with a less
                // specific error, and only the first error is reported.
                state.fail(failure);
                return;
            }
        };
        metrics::histogram!(APPLY_DURATION_SECONDS).record(began.elapsed());
        match &result {
            Ok(()) => persister.applied(bytes),
            Err(error) => state.fail(Failure::of_store(error)),
        }
        // The send fails only if the Raft core has stopped.
        job.done.send(result).ok();
    }
}

/// Applies `group` on the calling thread.
pub(crate) fn apply_group(state: &State, group: Group) -> Result<(), StoreError> {
    if let Some(failure) = state.failure().borrow().clone() {
        return Err(io_error("apply an entry".into(), std::io::Error::other(failure)));
    }
    let current = state.current();
    let mut entries = group.into_iter().peekable();
    while entries.peek().is_some() {
        apply_next(state, &current, &mut entries)?;
    }
    Ok(())
}

/// Applies as many of `entries` as fit in one write, and commits it.
fn apply_next(
    state: &State,
    current: &Generation,
    entries: &mut impl Iterator<Item = EntryResponder<TypeConfig>>,
) -> Result<(), StoreError> {
    let mut last = state.progress().borrow().applied;
    let base = current.store.view();
    let mut txn = Txn::new(&base);
    let mut membership = None;
    let mut answered = Vec::new();
    let mut hints = Vec::new();
    let mut verifies = false;
    for (entry, responder) in entries {
        // Order: entries must arrive in ascending order, or one would be applied twice.
        if last >= Some(entry.log_id) {
            let text = format!(
                "entry {} is out of order: the last applied entry is {last:?}",
                entry.log_id
            );
            return Err(io_error("apply an entry".into(), std::io::Error::other(text)));
        }
        last = Some(entry.log_id);
        let answers = apply_entry(&mut txn, entry, &mut membership, &mut hints, &mut verifies)?;
        answered.extend(responder.map(|responder| (responder, answers)));
        if verifies || txn.row_count() >= WRITE_ROWS || txn.range_count() >= WRITE_RANGES {
            break;
        }
    }
    let Some(last) = last else {
        return Ok(());
    };
    current
        .store
        .commit(&txn.into_changes(), &state::meta(&last, membership.as_ref()))?;
    if verifies {
        state.verify_now();
    }
    state.publish(Progress {
        applied: Some(last),
        generation: current.number,
    });
    for (responder, answers) in answered {
        responder.send(answers);
    }
    state.hints().send(hints);
    Ok(())
}

fn apply_entry(
    txn: &mut Txn<'_>,
    entry: LogEntry,
    membership: &mut Option<StoredMembership>,
    hints: &mut Vec<Hint>,
    verifies: &mut bool,
) -> Result<EntryAnswers, StoreError> {
    match entry.payload {
        EntryPayload::Blank => Ok(EntryAnswers::default()),
        EntryPayload::Normal(Payload(bytes)) => {
            let (term, index) = (entry.log_id.leader_id.term, LogIndex(entry.log_id.index));
            let entry = decode_entry(term, index, &bytes)?;
            let applied = apply(txn, &entry)?;
            let mut commands = entry.batches.iter().flat_map(|batch| &batch.commands);
            // A duplicate batch leaves the verification row unchanged, so it starts no new comparison.
            *verifies = commands.any(|command| matches!(command, Command::VerifyState(_)))
                && query::last_verification(txn)?.is_some_and(|row| row.index == index);
            hints.extend(applied.hints);
            Ok(EntryAnswers(applied.results))
        }
        EntryPayload::Membership(new) => {
            *membership = Some(StoredMembership::new(Some(entry.log_id), new));
            Ok(EntryAnswers::default())
        }
    }
}

/// Returns the size of the entry's batches.
pub(crate) fn payload_bytes(entry: &LogEntry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(Payload(bytes)) => bytes.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}
