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
use pushrail_machine::query::{self, VerificationPoint};
use pushrail_machine::store::StoreError;
use pushrail_machine::txn::Txn;
use pushrail_model::hint::Hint;
use pushrail_model::ids::LogIndex;
use tokio::sync::oneshot;

use crate::error::{FatalError, io_error};
use crate::metrics::APPLY_DURATION_SECONDS;
use crate::state::persist::StateFlusher;
use crate::state::{self, ApplyProgress, StateHandle, StoreGeneration};
use crate::supervisor::catch_panic;
use crate::types::{EntryBytes, EntryResponses, LogEntry, StoredMembership, TypeConfig};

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
pub(crate) type EntryGroup = Vec<EntryResponder<TypeConfig>>;

struct ApplyJob {
    group: EntryGroup,
    done: oneshot::Sender<Result<(), StoreError>>,
}

/// A handle to the applier thread, which exits when this is dropped.
pub(crate) struct EntryApplier {
    jobs: Option<SyncSender<ApplyJob>>,
    thread: Option<JoinHandle<()>>,
}

impl EntryApplier {
    /// Starts the thread. It reports the number of applied bytes to `persister`.
    pub(crate) fn start(state: StateHandle, persister: StateFlusher) -> std::io::Result<Self> {
        let (jobs, received) = sync_channel(1);
        let thread = std::thread::Builder::new()
            .name("apply".to_owned())
            .spawn(move || run_apply_loop(&state, &persister, &received))?;
        Ok(Self {
            jobs: Some(jobs),
            thread: Some(thread),
        })
    }

    /// Applies `group` in order, in as few writes as the limits allow. On return, the changes are readable and all
    /// responses have been sent.
    pub(crate) async fn apply(&self, group: EntryGroup) -> std::io::Result<()> {
        let (done, applied) = oneshot::channel();
        let exited = || std::io::Error::other("the thread that applies entries has exited");
        // Only one group is in progress at a time, so the channel has room and this does not block.
        self.jobs
            .as_ref()
            .ok_or_else(exited)?
            .send(ApplyJob { group, done })
            .map_err(|_| exited())?;
        applied
            .await
            .map_err(|_| exited())?
            .map_err(std::io::Error::other)
    }
}

impl Drop for EntryApplier {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the thread that applies entries panicked");
        }
    }
}

fn run_apply_loop(state: &StateHandle, persister: &StateFlusher, jobs: &Receiver<ApplyJob>) {
    while let Ok(job) = jobs.recv() {
        let started_at = Instant::now();
        let bytes = job.group.iter().map(|(entry, _)| payload_bytes(entry)).sum();
        let result = match catch_panic("applying entries", || apply_group(state, job.group)) {
            Ok(result) => result,
            Err(failure) => {
                // Order: report the panic before dropping `job.done`. Dropping it makes the Raft core fail with a less
                // specific error, and only the first error is reported.
                state.report_failure(failure);
                return;
            }
        };
        metrics::histogram!(APPLY_DURATION_SECONDS).record(started_at.elapsed());
        match &result {
            Ok(()) => persister.record_applied_bytes(bytes),
            Err(error) => state.report_failure(FatalError::from_store_error(error)),
        }
        // The send fails only if the Raft core has stopped.
        job.done.send(result).ok();
    }
}

/// Applies `group` on the calling thread.
pub(crate) fn apply_group(state: &StateHandle, group: EntryGroup) -> Result<(), StoreError> {
    if let Some(failure) = state.watch_failure().borrow().clone() {
        return Err(io_error("apply an entry".into(), std::io::Error::other(failure)));
    }
    let current = state.current_generation();
    let mut entries = group.into_iter().peekable();
    while entries.peek().is_some() {
        state
            .stopwatches()
            .apply
            .time(|| apply_entries_in_one_write(state, &current, &mut entries))?;
    }
    Ok(())
}

/// Applies as many of `entries` as fit in one write, and commits it.
fn apply_entries_in_one_write(
    state: &StateHandle,
    current: &StoreGeneration,
    entries: &mut impl Iterator<Item = EntryResponder<TypeConfig>>,
) -> Result<(), StoreError> {
    let mut last = state.watch_progress().borrow().applied;
    let base = current.store.view();
    let mut txn = Txn::new(&base);
    let mut membership = None;
    let mut replies = Vec::new();
    let mut hints = Vec::new();
    let mut verification = None;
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
        let responses = apply_entry(&mut txn, entry, &mut membership, &mut hints, &mut verification)?;
        replies.extend(responder.map(|responder| (responder, responses)));
        if verification.is_some()
            || txn.pending_row_count() >= WRITE_ROWS
            || txn.range_deletion_count() >= WRITE_RANGES
        {
            break;
        }
    }
    let Some(last) = last else {
        return Ok(());
    };
    current.store.commit(
        &txn.into_changes(),
        &state::build_metadata_rows(&last, membership.as_ref()),
    )?;
    if let Some(point) = verification {
        state.request_verification(point);
    }
    state.publish_progress(ApplyProgress {
        applied: Some(last),
        generation: current.number,
    });
    for (responder, responses) in replies {
        responder.send(responses);
    }
    state.hint_sender().send(hints);
    Ok(())
}

fn apply_entry(
    txn: &mut Txn<'_>,
    entry: LogEntry,
    membership: &mut Option<StoredMembership>,
    hints: &mut Vec<Hint>,
    verification: &mut Option<VerificationPoint>,
) -> Result<EntryResponses, StoreError> {
    match entry.payload {
        EntryPayload::Blank => Ok(EntryResponses::default()),
        EntryPayload::Normal(EntryBytes(bytes)) => {
            let term = entry.log_id.leader_id.term;
            let index = LogIndex(entry.log_id.index);
            let entry = decode_entry(term, index, &bytes)?;
            let applied = apply(txn, &entry)?;
            let mut commands = entry.batches.iter().flat_map(|batch| &batch.commands);
            // A duplicate batch leaves the verification row unchanged, so it starts no new comparison.
            if commands.any(|command| matches!(command, Command::VerifyState(_) | Command::VerifySlice(_))) {
                *verification = query::last_state_comparison_point(txn)?.filter(|row| row.index == index);
            }
            hints.extend(applied.hints);
            Ok(EntryResponses(applied.results))
        }
        EntryPayload::Membership(new) => {
            *membership = Some(StoredMembership::new(Some(entry.log_id), new));
            Ok(EntryResponses::default())
        }
    }
}

/// Returns the size of the entry's batches.
pub(crate) fn payload_bytes(entry: &LogEntry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(EntryBytes(bytes)) => bytes.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}
