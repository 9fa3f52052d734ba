//! Tests the data directory as a whole: recovery after the process is killed, and damaged or inconsistent contents.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use bytes::Bytes;
use futures::StreamExt;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftStateMachine, StorageHelper};
use openraft::type_config::TypeConfigExt;
use openraft::{EntryPayload, Membership};
use pushrail_machine::codec::encode_entry_payload;
use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;

use super::*;
use crate::types::{EntryBytes, LeaderId, LogEntry, LogId, LogPayload, NodeAddresses, TypeConfig};

pub(super) const NODE: NodeId = NodeId(1);

#[tokio::test(flavor = "multi_thread")]
async fn state_from_later_term_than_log_is_rebuilt() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    for index in 0..5 {
        append_and_apply(&mut stores, index).await;
    }
    // These entries were never committed. The next leader's entries replaced them, but this node had not yet flushed
    // the replacements.
    for index in 5..9 {
        append(&mut stores, entry(index)).await;
    }
    let ahead = (5..7).map(|index| {
        let mut entry = entry(index);
        entry.log_id.leader_id.term = 2;
        Ok((entry, None))
    });
    let ahead: Vec<_> = ahead.collect();
    stores.machine.apply(futures::stream::iter(ahead)).await.unwrap();
    stores.state.flush().unwrap();
    drop(stores);

    let mut found = open_stores(root.path()).unwrap();
    assert_eq!(found.state.view().unwrap().applied_index(), LogIndex(0));
    StorageHelper::new(&mut found.log, &mut found.machine)
        .with_id(NODE.0)
        .get_initial_state()
        .await
        .unwrap();
}

pub(super) fn open_stores(root: &Path) -> Result<NodeStores, StartError> {
    NodeStores::open(
        root,
        NODE,
        ScrubPolicy::Never,
        RocksOptions::default(),
        HintSender::default(),
    )
}

pub(super) fn open_error_message(root: &Path) -> String {
    match open_stores(root) {
        Err(StartError::Rejected { reason, .. } | StartError::Damaged { reason, .. }) => reason,
        Err(other) => panic!("failed otherwise: {other:?}"),
        Ok(_) => panic!("it was opened"),
    }
}

pub(super) fn entry(index: u64) -> LogEntry {
    let payload: LogPayload = if index == 0 {
        let nodes = [(NODE.0, NodeAddresses::default())];
        EntryPayload::Membership(
            Membership::new(
                vec![[NODE.0].into()],
                nodes.into_iter().collect::<BTreeMap<_, _>>(),
            )
            .unwrap(),
        )
    } else {
        let time = Timestamp(1000 * index);
        EntryPayload::Normal(EntryBytes(encode_entry_payload(time, &[] as &[Bytes])))
    };
    LogEntry {
        log_id: LogId {
            leader_id: LeaderId { term: 1, node_id: 1 },
            index,
        },
        payload,
    }
}

pub(super) async fn append(stores: &mut NodeStores, entry: LogEntry) {
    let (flushed_tx, flushed_rx) = TypeConfig::oneshot();
    stores
        .log
        .append([entry], IOFlushed::signal(flushed_tx))
        .await
        .unwrap();
    flushed_rx.await.unwrap().unwrap();
}

/// Appends, commits and applies an entry, as the Raft core does in a single-node cluster.
pub(super) async fn append_and_apply(stores: &mut NodeStores, index: u64) {
    append(stores, entry(index)).await;
    stores
        .log
        .save_committed(Some(entry(index).log_id))
        .await
        .unwrap();
    let stream = stores.log.entries_stream(index..=index).await;
    let stream = Box::pin(stream.map(|entry| entry.map(|entry| (entry, None))));
    stores.machine.apply(stream).await.unwrap();
}

/// Reads everything under `root`, by relative path. A directory has no contents.
fn read_tree(root: &Path) -> io::Result<BTreeMap<PathBuf, Option<Vec<u8>>>> {
    let mut pending = vec![root.to_path_buf()];
    let mut found = BTreeMap::new();
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let contents = if path.is_dir() {
                pending.push(path.clone());
                None
            } else {
                Some(fs::read(&path)?)
            };
            found.insert(path.strip_prefix(root).unwrap().to_path_buf(), contents);
        }
    }
    Ok(found)
}

/// Copies all files under `from` as they are at one moment, like the files that a killed process leaves on disk.
/// Background work, such as a compaction, can change or remove files, so this reads them until two reads agree.
pub(super) fn copy_crash_image(from: &Path) -> tempfile::TempDir {
    assert!(from.is_dir(), "{} is not a directory", from.display());
    let read = || match read_tree(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        tree => Some(tree.unwrap()),
    };
    let tree = loop {
        match (read(), read()) {
            (Some(first), Some(second)) if first == second => break first,
            _ => {}
        }
    };
    let image = tempfile::tempdir().unwrap();
    for (path, contents) in tree {
        match contents {
            None => fs::create_dir(image.path().join(path)).unwrap(),
            Some(bytes) => fs::write(image.path().join(path), bytes).unwrap(),
        }
    }
    image
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_node_recovers_acknowledged_entries() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    for index in 0..40 {
        append_and_apply(&mut stores, index).await;
        if index % 15 == 14 {
            stores.state.flush().unwrap();
        }
        if index % 7 != 3 {
            continue;
        }
        let killed = copy_crash_image(root.path());

        let mut found = open_stores(killed.path()).unwrap();
        StorageHelper::new(&mut found.log, &mut found.machine)
            .with_id(NODE.0)
            .get_initial_state()
            .await
            .unwrap();

        let last = found.log.get_log_state().await.unwrap().last_log_id;
        assert_eq!(last, Some(entry(index).log_id));
        // The applied index may lag by one entry, because the commit index is synced only with the next log flush.
        let applied = found.state.view().unwrap().applied_index();
        assert!(
            applied >= LogIndex(index.saturating_sub(1)),
            "{applied} of {index}"
        );
        let clock = pushrail_machine::query::cluster_time(&found.state.view().unwrap()).unwrap();
        assert_eq!(clock, Timestamp(1000 * applied.0));
        assert!(found.dir.boot_number() > stores.dir.boot_number());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clean_shutdown_needs_no_replay() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    for index in 0..5 {
        append_and_apply(&mut stores, index).await;
    }
    drop(stores);

    let found = open_stores(root.path()).unwrap();

    assert_eq!(found.state.view().unwrap().applied_index(), LogIndex(4));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_corrupt_log_with_recovery_advice() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    for index in 0..5 {
        append_and_apply(&mut stores, index).await;
    }
    drop(stores);
    fs::remove_dir_all(root.path().join("log")).unwrap();
    fs::create_dir(root.path().join("log")).unwrap();

    let reason = open_error_message(root.path());

    assert!(
        reason.contains("acknowledged data is lost") && reason.contains(".wal"),
        "{reason}"
    );
    assert!(reason.contains("start the node with an empty one"), "{reason}");
}

#[test]
fn unusable_watermark_is_not_called_corrupt() {
    let root = tempfile::tempdir().unwrap();
    drop(open_stores(root.path()).unwrap());
    let path = root.path().join("watermark");
    let open_error = || {
        let error = open_stores(root.path()).err().unwrap();
        (error.cause(), format_error_chain(&error))
    };

    // Write a watermark file in the format of its first version.
    let mut earlier = vec![0; 4096];
    earlier.extend(b"PRWM\x01");
    fs::write(&path, earlier).unwrap();
    let version_error = open_error();
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    let unusable = open_error();

    assert_eq!(
        (version_error.0, unusable.0),
        (FailureCause::Other, FailureCause::Disk)
    );
    assert!(
        version_error.1.contains("by an earlier version"),
        "{version_error:?}"
    );
    for (_, reason) in [version_error, unusable] {
        assert!(
            reason.contains("watermark") && !reason.contains(RECOVERY_ADVICE),
            "{reason}"
        );
    }
}

#[test]
fn always_rejects_outdated_identity_file() {
    let root = tempfile::tempdir().unwrap();
    drop(open_stores(root.path()).unwrap());
    let identity = root.path().join("identity");
    let older = fs::read(&identity).unwrap();
    drop(open_stores(root.path()).unwrap());
    fs::write(identity, older).unwrap();

    for _ in 0..3 {
        assert!(open_error_message(root.path()).contains("an older copy"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_missing_state() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    append_and_apply(&mut stores, 0).await;
    drop(stores);
    fs::remove_dir_all(root.path().join("state/db-1")).unwrap();

    assert!(open_error_message(root.path()).contains("db-1"));
    fs::remove_file(root.path().join("state/CURRENT")).unwrap();
    assert!(open_error_message(root.path()).contains("CURRENT"));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_interrupted_directory_creation() {
    let root = tempfile::tempdir().unwrap();
    drop(DataDir::open(root.path(), NODE).unwrap());

    assert!(open_error_message(root.path()).contains("interrupted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn state_ahead_of_log_is_rebuilt() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    for index in 0..5 {
        append_and_apply(&mut stores, index).await;
    }
    // Other nodes had synced these entries, so they were committed and applied here before the local log was flushed.
    let ahead: Vec<_> = (5..8).map(|index| Ok((entry(index), None))).collect();
    stores.machine.apply(futures::stream::iter(ahead)).await.unwrap();
    stores.state.flush().unwrap();
    drop(stores);

    let mut found = open_stores(root.path()).unwrap();
    assert_eq!(found.state.view().unwrap().applied_index(), LogIndex(0));
    StorageHelper::new(&mut found.log, &mut found.machine)
        .with_id(NODE.0)
        .get_initial_state()
        .await
        .unwrap();

    let log = found.log.get_log_state().await.unwrap();
    assert_eq!(log.last_log_id, Some(entry(4).log_id));
    assert_eq!(log.last_purged_log_id, None);
    assert!(found.state.view().unwrap().applied_index() >= LogIndex(3));
}
