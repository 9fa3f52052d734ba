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
use crate::error::Cause;
use crate::hints::HintSender;
use crate::log::flush::FlushHook;
use crate::log::origin::Origin;
use crate::log::seal::Seals;
use crate::log::store::{LogOptions, LogStore};
use crate::log::watermark::Watermark;
use crate::types::{LeaderId, LogEntry, Payload};

/// Builds the real stores in a temporary directory, with an optional hook to slow down flushes.
struct Real {
    after_flush: Option<FlushHook>,
}

impl StoreBuilder<TypeConfig, LogStore, StateMachine, tempfile::TempDir> for Real {
    async fn build(&self) -> Result<(tempfile::TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let root = tempfile::tempdir().unwrap();
        let watermark = root.path().join("watermark");
        let log = root.path().join("log");
        fs::create_dir(&log).unwrap();
        let (origin, seals) = (Origin::fixed(1), root.path().join("seals"));
        Watermark::create(&watermark, &origin).unwrap();
        Seals::create(&seals, &origin).unwrap();
        let mut options = LogOptions::new(origin, log, watermark, seals);
        options.after_flush = self.after_flush.clone();
        let log = LogStore::open(options).unwrap();
        let (machine, _) = machine(root.path());
        Ok((root, log, machine))
    }
}

fn machine(root: &Path) -> (StateMachine, State) {
    let options = StateOptions {
        dir: root.join("state"),
        standing: if root.join("state").exists() {
            Standing::Made
        } else {
            Standing::Fresh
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

fn entry(index: u64, payload: Payload) -> LogEntry {
    LogEntry {
        log_id: LogId {
            leader_id: LeaderId { term: 1, node_id: 1 },
            index,
        },
        payload: EntryPayload::Normal(payload),
    }
}

/// Returns an entry that sets the cluster ID.
fn naming(index: u64, cluster: u128) -> LogEntry {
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
    entry(index, Payload(payload))
}

async fn apply(machine: &mut StateMachine, entries: impl IntoIterator<Item = LogEntry>) -> io::Result<()> {
    let entries: Vec<_> = entries.into_iter().map(|entry| Ok((entry, None))).collect();
    machine.apply(stream::iter(entries)).await
}

fn clock(state: &State) -> Timestamp {
    pushrail_machine::query::clock(&state.view().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stores_pass_the_conformance_suite() {
    Suite::test_all(Real { after_flush: None }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stores_pass_the_conformance_suite_while_flushes_are_slow() {
    let slow: FlushHook = std::sync::Arc::new(|| {
        std::thread::sleep(Duration::from_millis(3));
        Ok(())
    });

    Suite::test_all(Real {
        after_flush: Some(slow),
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_applied_is_seen_by_views_with_its_index() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = machine(root.path());
    let before = state.view().unwrap();
    let mut progress = state.progress();

    apply(&mut machine, (1..=3).map(|index| naming(index, 9)))
        .await
        .unwrap();

    let after = state.view().unwrap();
    assert_eq!((before.applied(), after.applied()), (LogIndex(0), LogIndex(3)));
    assert_eq!((clock(&state), after.token().term), (Timestamp(3_000_000), 1));
    assert!(progress.has_changed().unwrap());
    assert_eq!(progress.borrow_and_update().applied.map(|id| id.index), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_entry_stops_the_node_and_leaves_nothing_behind() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = machine(root.path());
    apply(&mut machine, [naming(1, 9)]).await.unwrap();

    let unknown = entry(3, Payload(Bytes::from_static(b"not an entry at all")));
    let refused = apply(&mut machine, [naming(2, 9), unknown]).await;

    assert!(refused.is_err());
    assert_eq!(state.view().unwrap().applied(), LogIndex(1));
    assert_eq!(clock(&state), Timestamp(1_000_000));
    assert!(state.failure().borrow().is_some());
    // Later entries are rejected too.
    assert!(apply(&mut machine, [naming(4, 9)]).await.is_err());
}

/// Returns an entry that consists of empty batches. Each batch changes exactly one row, the one that stores its
/// responses.
fn touching(index: u64, rows: u64) -> LogEntry {
    let batches: Vec<Bytes> = (0..rows)
        .map(|place| BatchNumber(index * rows + place))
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
        Payload(encode_entry_payload(Timestamp(1_000_000 * index), &batches)),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_change_many_rows_are_not_one_write_however_small_they_are() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = machine(root.path());
    let entries: Vec<_> = (1..=10).map(|index| touching(index, 4096)).collect();
    assert!(entries.iter().map(payload_bytes).sum::<usize>() < GROUP_BYTES);

    // The invalid entry stops the node, so the applied index shows where the earlier writes ended.
    let unknown = entry(11, Payload(Bytes::from_static(b"not an entry at all")));
    let refused = apply(&mut machine, entries.into_iter().chain([unknown])).await;

    assert!(refused.is_err());
    let applied = state.view().unwrap().applied();
    assert!(LogIndex(6) <= applied && applied <= LogIndex(8), "{applied:?}");
    assert_eq!(clock(&state), Timestamp(1_000_000 * applied.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_entry_is_applied_twice() {
    let root = tempfile::tempdir().unwrap();
    let (mut machine, state) = machine(root.path());
    apply(&mut machine, [naming(1, 9), naming(2, 9)]).await.unwrap();

    assert!(apply(&mut machine, [naming(2, 9)]).await.is_err());
    assert_eq!(state.view().unwrap().applied(), LogIndex(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_state_is_brought_to_disk_once_enough_was_applied() {
    let root = tempfile::tempdir().unwrap();
    let options = StateOptions {
        dir: root.path().join("state"),
        standing: Standing::Fresh,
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
    assert_eq!(state.properties().unwrap().table_bytes, 0);

    apply(&mut machine, [naming(1, 9)]).await.unwrap();
    // The flush runs in the background, and dropping the state machine waits for it.
    drop(machine);

    assert!(state.properties().unwrap().table_bytes > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_failed_in_the_background_stops_the_node_when_the_figures_are_sampled() {
    let root = tempfile::tempdir().unwrap();
    let (_machine, state) = machine(root.path());
    let sound = state.properties().unwrap();
    assert_eq!(*state.failure().borrow(), None);

    state.look_at(&RocksProperties {
        background_errors: 1,
        ..sound
    });

    let failure = state.failure().borrow().clone().unwrap();
    assert_eq!(failure.cause, Cause::Disk);
    assert!(failure.why.contains("in the background"), "{}", failure.why);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_had_arrived_whole_is_the_state_after_a_restart() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (mut source, _) = machine(from.path());
    apply(&mut source, (1..=5).map(|index| naming(index, 9)))
        .await
        .unwrap();
    let (mut target, _) = machine(to.path());
    apply(&mut target, [naming(1, 9)]).await.unwrap();
    let (sent, arriving) = (
        source.snapshots().checkpoint().unwrap(),
        target.snapshots().arriving(),
    );
    fs::rename(sent.path(), &arriving).unwrap();
    target.snapshots().arrive().unwrap();
    // Simulate a crash that also left a partial download and an outgoing checkpoint.
    fs::create_dir(&arriving).unwrap();
    fs::create_dir(to.path().join("snapshots/sending-0")).unwrap();
    drop(target);

    let (mut again, state) = machine(to.path());

    assert_eq!(state.view().unwrap().applied(), LogIndex(5));
    let shown = again.get_current_snapshot().await.unwrap().unwrap().meta;
    assert_eq!(shown.last_log_id.map(|id| id.index), Some(5));
    let left = fs::read_dir(to.path().join("snapshots")).unwrap();
    let left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["arriving"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_installed_snapshot_is_a_new_generation_and_old_views_stay() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (mut source, _) = machine(from.path());
    apply(&mut source, (1..=5).map(|index| naming(index, 9)))
        .await
        .unwrap();
    let snapshot = source
        .get_snapshot_builder()
        .await
        .build_snapshot()
        .await
        .unwrap();
    let (mut target, state) = machine(to.path());
    apply(&mut target, [naming(1, 9)]).await.unwrap();
    let old = state.view().unwrap();
    let generation = state.progress().borrow().generation;

    target
        .install_snapshot(&snapshot.meta, snapshot.snapshot.clone())
        .await
        .unwrap();

    let progress = *state.progress().borrow();
    assert!(progress.generation > generation);
    assert_eq!(progress.applied, snapshot.meta.last_log_id);
    assert_eq!(
        (old.applied(), state.view().unwrap().applied()),
        (LogIndex(1), LogIndex(5))
    );
    assert_eq!(
        pushrail_machine::query::clock(&old).unwrap(),
        Timestamp(1_000_000)
    );
    assert!(to.path().join("state/db-1").exists());
    drop(old);
    state.sweep();
    assert!(!to.path().join("state/db-1").exists());
    // Applying continues from the snapshot, also after a restart.
    apply(&mut target, [naming(6, 9)]).await.unwrap();
    drop((target, state));
    let (_, again) = machine(to.path());
    assert_eq!(again.view().unwrap().applied(), LogIndex(6));
    assert_eq!(again.progress().borrow().generation, progress.generation);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_shows_something_else_is_not_installed() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (mut source, _) = machine(from.path());
    apply(&mut source, [naming(1, 9)]).await.unwrap();
    let snapshot = source
        .get_snapshot_builder()
        .await
        .build_snapshot()
        .await
        .unwrap();
    let (mut target, state) = machine(to.path());
    let mut other = snapshot.meta.clone();
    other.last_log_id = Some(naming(7, 9).log_id);

    let refused = target.install_snapshot(&other, snapshot.snapshot).await;

    assert!(refused.is_err());
    assert_eq!(state.view().unwrap().applied(), LogIndex(0));
}
