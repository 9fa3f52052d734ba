//! Runs openraft's conformance suite against the real stores, and tests the cases that the suite does not cover.

use std::fs;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use openraft::storage::RaftSnapshotBuilder;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, StorageError};
use pushrail_machine::codec::{encode_batch, encode_entry_payload};
use pushrail_machine::command::{Batch, Command, InitCluster};
use pushrail_model::ids::{BatchNumber, BootId, LogIndex, NodeId};
use pushrail_model::time::Timestamp;
use pushrail_rocks::RocksProperties;

use super::*;
use crate::config::ScrubPolicy;
use crate::error::FailureCause;
use crate::hints::HintSender;
use crate::log::flush::FlushHook;
use crate::log::origin::LogOrigin;
use crate::log::seal::ChecksumFile;
use crate::log::store::{LogOptions, LogStore};
use crate::log::watermark::Watermark;
use crate::types::{EntryBytes, LeaderId, LogEntry};

/// Builds the real stores in a temporary directory, with an optional hook to slow down flushes.
struct DiskStoreBuilder {
    after_flush: Option<FlushHook>,
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, tempfile::TempDir> for DiskStoreBuilder {
    async fn build(&self) -> Result<(tempfile::TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let root = tempfile::tempdir().unwrap();
        let watermark = root.path().join("watermark");
        let log = root.path().join("log");
        fs::create_dir(&log).unwrap();
        let origin = LogOrigin::never_restarted(1);
        let seals = root.path().join("seals");
        Watermark::create(&watermark, &origin).unwrap();
        ChecksumFile::create(&seals, &origin).unwrap();
        let mut options = LogOptions::new(origin, log, watermark, seals);
        options.after_flush = self.after_flush.clone();
        let log = LogStore::open(options).unwrap();
        let (machine, _) = open_machine(root.path());
        Ok((root, log, machine))
    }
}

fn open_machine(root: &Path) -> (StateMachine, StateHandle) {
    let options = StateOptions {
        dir: root.join("state"),
        mode: if root.join("state").exists() {
            OpenMode::Existing
        } else {
            OpenMode::Create
        },
        snapshots: root.join("snapshots"),
        rocks: RocksOptions::default(),
        flush: FlushPolicy::default(),
        scrub: ScrubPolicy::Never,
    };
    fs::create_dir_all(&options.dir).unwrap();
    fs::create_dir_all(&options.snapshots).unwrap();
    StateMachine::open(options, HintSender::default()).unwrap()
}

fn entry(index: u64, payload: EntryBytes) -> LogEntry {
    LogEntry {
        log_id: LogId {
            leader_id: LeaderId { term: 1, node_id: 1 },
            index,
        },
        payload: EntryPayload::Normal(payload),
    }
}

/// Returns an entry that sets the cluster ID.
fn cluster_id_entry(index: u64, cluster: u128) -> LogEntry {
    let batch = Batch {
        node: NodeId(1),
        boot: BootId(1),
        number: BatchNumber(index),
        lowest_open: BatchNumber(1),
        commands: vec![Command::InitCluster(InitCluster {
            cluster,
            hash_key: 7,
            format: 1,
        })],
    };
    let payload = encode_entry_payload(Timestamp(1_000_000 * index), &[encode_batch(&batch)]);
    entry(index, EntryBytes(payload))
}

async fn apply(machine: &mut StateMachine, entries: impl IntoIterator<Item = LogEntry>) -> io::Result<()> {
    let entries: Vec<_> = entries.into_iter().map(|entry| Ok((entry, None))).collect();
    machine.apply(stream::iter(entries)).await
}

fn read_state_time(state: &StateHandle) -> Timestamp {
    pushrail_machine::query::cluster_time(&state.view().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stores_pass_conformance_suite() {
    Suite::test_all(DiskStoreBuilder { after_flush: None })
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conformance_suite_passes_with_slow_flushes() {
    let slow: FlushHook = std::sync::Arc::new(|| {
        std::thread::sleep(Duration::from_millis(3));
        Ok(())
    });

    Suite::test_all(DiskStoreBuilder {
        after_flush: Some(slow),
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn views_show_applied_entries_and_index() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = open_machine(root.path());
    let before = state.view().unwrap();
    let mut progress = state.watch_progress();

    apply(&mut machine, (1..=3).map(|index| cluster_id_entry(index, 9)))
        .await
        .unwrap();

    let after = state.view().unwrap();
    assert_eq!(
        (before.applied_index(), after.applied_index()),
        (LogIndex(0), LogIndex(3))
    );
    assert_eq!(
        (read_state_time(&state), after.consistency_token().term),
        (Timestamp(3_000_000), 1)
    );
    assert!(progress.has_changed().unwrap());
    assert_eq!(progress.borrow_and_update().applied.map(|id| id.index), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_entry_is_fatal_and_writes_nothing() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = open_machine(root.path());
    apply(&mut machine, [cluster_id_entry(1, 9)]).await.unwrap();

    let unknown = entry(3, EntryBytes(Bytes::from_static(b"not an entry at all")));
    let rejected = apply(&mut machine, [cluster_id_entry(2, 9), unknown]).await;

    assert!(rejected.is_err());
    assert_eq!(state.view().unwrap().applied_index(), LogIndex(1));
    assert_eq!(read_state_time(&state), Timestamp(1_000_000));
    assert!(state.watch_failure().borrow().is_some());
    // Later entries are rejected too.
    assert!(apply(&mut machine, [cluster_id_entry(4, 9)]).await.is_err());
}

/// Returns an entry that consists of empty batches. Each batch changes exactly one row, the one that stores its
/// responses.
fn entry_touching_rows(index: u64, rows: u64) -> LogEntry {
    let batches: Vec<Bytes> = (0..rows)
        .map(|offset| BatchNumber(index * rows + offset))
        .map(|number| {
            encode_batch(&Batch {
                node: NodeId(1),
                boot: BootId(1),
                number,
                lowest_open: number,
                commands: Vec::new(),
            })
        })
        .collect();
    entry(
        index,
        EntryBytes(encode_entry_payload(Timestamp(1_000_000 * index), &batches)),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn row_limit_splits_entries_across_writes() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = open_machine(root.path());
    let entries: Vec<_> = (1..=10).map(|index| entry_touching_rows(index, 4096)).collect();
    assert!(entries.iter().map(payload_bytes).sum::<usize>() < GROUP_BYTES);

    // The invalid entry stops the node, so the applied index shows where the earlier writes ended.
    let unknown = entry(11, EntryBytes(Bytes::from_static(b"not an entry at all")));
    let rejected = apply(&mut machine, entries.into_iter().chain([unknown])).await;

    assert!(rejected.is_err());
    let applied = state.view().unwrap().applied_index();
    assert!(LogIndex(6) <= applied && applied <= LogIndex(8), "{applied:?}");
    assert_eq!(read_state_time(&state), Timestamp(1_000_000 * applied.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_entry_is_applied_twice() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = open_machine(root.path());
    apply(&mut machine, [cluster_id_entry(1, 9), cluster_id_entry(2, 9)])
        .await
        .unwrap();

    assert!(apply(&mut machine, [cluster_id_entry(2, 9)]).await.is_err());
    assert_eq!(state.view().unwrap().applied_index(), LogIndex(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn state_flushes_after_apply_threshold() {
    let root = tempfile::tempdir().unwrap();
    let options = StateOptions {
        dir: root.path().join("state"),
        mode: OpenMode::Create,
        snapshots: root.path().join("snapshots"),
        rocks: RocksOptions::default(),
        flush: FlushPolicy {
            bytes: 1,
            age: Duration::from_secs(3600),
        },
        scrub: ScrubPolicy::Never,
    };
    fs::create_dir(&options.dir).unwrap();
    fs::create_dir(&options.snapshots).unwrap();
    let (mut machine, state) = StateMachine::open(options, HintSender::default()).unwrap();
    assert_eq!(state.poll_store_metrics().unwrap().table_bytes, 0);

    apply(&mut machine, [cluster_id_entry(1, 9)]).await.unwrap();
    // The flush runs in the background, and dropping the state machine waits for it.
    drop(machine);

    assert!(state.poll_store_metrics().unwrap().table_bytes > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn background_write_error_stops_node() {
    let root = tempfile::tempdir().unwrap();
    let (_machine, state) = open_machine(root.path());
    let healthy = state.poll_store_metrics().unwrap();
    assert_eq!(*state.watch_failure().borrow(), None);

    state.check_background_errors(&RocksProperties {
        background_errors: 1,
        ..healthy
    });

    let failure = state.watch_failure().borrow().clone().unwrap();
    assert_eq!(failure.cause, FailureCause::Disk);
    assert!(failure.reason.contains("in the background"), "{}", failure.reason);
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_installs_downloaded_snapshot() {
    let from = tempfile::tempdir().unwrap();
    let to = tempfile::tempdir().unwrap();
    let (mut source, _) = open_machine(from.path());
    apply(&mut source, (1..=5).map(|index| cluster_id_entry(index, 9)))
        .await
        .unwrap();
    let (mut target, _) = open_machine(to.path());
    apply(&mut target, [cluster_id_entry(1, 9)]).await.unwrap();
    let sent = source.snapshot_store().create_checkpoint().unwrap();
    let arriving = target.snapshot_store().downloading_dir();
    fs::rename(sent.path(), &arriving).unwrap();
    target.snapshot_store().finish_download().unwrap();
    // Simulate a crash that also left a partial download and an outgoing checkpoint.
    fs::create_dir(&arriving).unwrap();
    fs::create_dir(to.path().join("snapshots/sending-0")).unwrap();
    drop(target);

    let (mut reopened, state) = open_machine(to.path());

    assert_eq!(state.view().unwrap().applied_index(), LogIndex(5));
    let shown = reopened.get_current_snapshot().await.unwrap().unwrap().meta;
    assert_eq!(shown.last_log_id.map(|id| id.index), Some(5));
    let left = fs::read_dir(to.path().join("snapshots")).unwrap();
    let left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["arriving"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_install_keeps_old_views_valid() {
    let from = tempfile::tempdir().unwrap();
    let to = tempfile::tempdir().unwrap();
    let (mut source, _) = open_machine(from.path());
    apply(&mut source, (1..=5).map(|index| cluster_id_entry(index, 9)))
        .await
        .unwrap();
    let snapshot = source
        .get_snapshot_builder()
        .await
        .build_snapshot()
        .await
        .unwrap();
    let (mut target, state) = open_machine(to.path());
    apply(&mut target, [cluster_id_entry(1, 9)]).await.unwrap();
    let old = state.view().unwrap();
    let generation = state.watch_progress().borrow().generation;

    target
        .install_snapshot(&snapshot.meta, snapshot.snapshot.clone())
        .await
        .unwrap();

    let progress = *state.watch_progress().borrow();
    assert!(progress.generation > generation);
    assert_eq!(progress.applied, snapshot.meta.last_log_id);
    assert_eq!(
        (old.applied_index(), state.view().unwrap().applied_index()),
        (LogIndex(1), LogIndex(5))
    );
    assert_eq!(
        pushrail_machine::query::cluster_time(&old).unwrap(),
        Timestamp(1_000_000)
    );
    assert!(to.path().join("state/db-1").exists());
    drop(old);
    state.remove_unused_generations();
    assert!(!to.path().join("state/db-1").exists());
    // Applying continues from the snapshot, also after a restart.
    apply(&mut target, [cluster_id_entry(6, 9)]).await.unwrap();
    drop((target, state));
    let (_, reopened) = open_machine(to.path());
    assert_eq!(reopened.view().unwrap().applied_index(), LogIndex(6));
    assert_eq!(reopened.watch_progress().borrow().generation, progress.generation);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_snapshot_with_mismatched_metadata() {
    let from = tempfile::tempdir().unwrap();
    let to = tempfile::tempdir().unwrap();
    let (mut source, _) = open_machine(from.path());
    apply(&mut source, [cluster_id_entry(1, 9)]).await.unwrap();
    let snapshot = source
        .get_snapshot_builder()
        .await
        .build_snapshot()
        .await
        .unwrap();
    let (mut target, state) = open_machine(to.path());
    let mut other = snapshot.meta.clone();
    other.last_log_id = Some(cluster_id_entry(7, 9).log_id);

    let rejected = target.install_snapshot(&other, snapshot.snapshot).await;

    assert!(rejected.is_err());
    assert_eq!(state.view().unwrap().applied_index(), LogIndex(0));
}
