//! Tests a data directory whose oldest log entries have been purged. The node must restart regardless of whether the
//! log or the state was flushed last. It must report an error if there is a gap between the state and the start of the
//! log.

use std::fs;

use openraft::storage::{RaftLogReader, RaftLogStorage, RaftStateMachine, StorageHelper};
use pushrail_model::ids::LogIndex;

use super::tests::{NODE, append, entry, image, live, open, refusal};
use super::*;
use crate::types::LogEntry;

/// Creates a node that has applied entries 0 to 19 and whose log starts at entry 10.
async fn purged(root: &Path) -> Stores {
    purged_after(root, 0).await
}

/// Like `purged`, for a node that has already applied the entries before `next`.
async fn purged_after(root: &Path, next: u64) -> Stores {
    let mut stores = open(root).unwrap();
    for index in next..20 {
        live(&mut stores, index).await;
    }
    stores.state.flush().unwrap();
    stores.log.purge(entry(9).log_id).await.unwrap();
    stores
}

fn later(index: u64) -> LogEntry {
    let mut entry = entry(index);
    entry.log_id.leader_id.term = 2;
    entry
}

/// Loads the initial state as the Raft core does at startup.
async fn start(stores: &mut Stores) {
    StorageHelper::new(&mut stores.log, &mut stores.machine)
        .with_id(NODE.0)
        .get_initial_state()
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purged_log_starts_and_knows_the_members() {
    let root = tempfile::tempdir().unwrap();
    drop(purged(root.path()).await);

    let mut found = open(root.path()).unwrap();
    let members = crate::membership::last_known(&mut found.log, &mut found.machine)
        .await
        .unwrap();
    start(&mut found).await;

    assert_eq!(found.state.view().unwrap().applied(), LogIndex(19));
    assert_eq!(found.log.try_get_log_entries(0..).await.unwrap().len(), 10);
    assert!(members.membership().get_node(&NODE.0).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purged_log_that_is_behind_the_state_begins_anew_after_it() {
    // End the log with 0, 2 or 6 uncommitted entries. Three entries replace them, so this covers a tail that is empty,
    // shorter and longer than its replacement.
    for tail in [0, 2, 6] {
        let root = tempfile::tempdir().unwrap();
        let mut stores = purged(root.path()).await;
        for index in 20..20 + tail {
            append(&mut stores, entry(index)).await;
        }
        let ahead: Vec<_> = (20..23).map(|index| Ok((later(index), None))).collect();
        stores.machine.apply(futures::stream::iter(ahead)).await.unwrap();
        stores.state.flush().unwrap();
        drop(stores);

        let mut found = open(root.path()).unwrap();
        start(&mut found).await;

        let log = found.log.get_log_state().await.unwrap();
        assert_eq!(log.last_log_id, Some(later(22).log_id));
        assert_eq!(log.last_purged_log_id, Some(later(22).log_id));
        assert_eq!(found.state.view().unwrap().applied(), LogIndex(22));
        append(&mut found, later(23)).await;
        drop(found);
        start(&mut open(root.path()).unwrap()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_from_before_the_logs_beginning_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open(root.path()).unwrap();
    for index in 0..5 {
        live(&mut stores, index).await;
    }
    drop(stores);
    let older = image(&root.path().join("state"));
    drop(purged_after(root.path(), 5).await);

    let state = root.path().join("state");
    fs::remove_dir_all(&state).unwrap();
    fs::rename(older.path(), &state).unwrap();

    let why = refusal(root.path());
    assert!(why.contains("the log begins only after"), "{why}");
    assert!(why.contains("state/db-1"), "{why}");
}
