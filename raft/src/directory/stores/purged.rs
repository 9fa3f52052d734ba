//! Tests a data directory whose oldest log entries have been purged. The node must restart regardless of whether the
//! log or the state was flushed last. It must report an error if there is a gap between the state and the start of the
//! log.

use std::fs;

use openraft::storage::{RaftLogReader, RaftLogStorage, RaftStateMachine, StorageHelper};
use pushrail_model::ids::LogIndex;

use super::tests::{
    NODE, append, append_and_apply, copy_crash_image, entry, open_error_message, open_stores,
};
use super::*;
use crate::types::LogEntry;

/// Creates a node that has applied entries 0 to 19 and whose log starts at entry 10.
async fn stores_with_purged_log(root: &Path) -> NodeStores {
    stores_with_purged_log_from(root, 0).await
}

/// Like `stores_with_purged_log`, for a node that has already applied the entries before `next`.
async fn stores_with_purged_log_from(root: &Path, next: u64) -> NodeStores {
    let mut stores = open_stores(root).unwrap();
    for index in next..20 {
        append_and_apply(&mut stores, index).await;
    }
    stores.state.flush().unwrap();
    stores.log.purge(entry(9).log_id).await.unwrap();
    stores
}

fn entry_in_later_term(index: u64) -> LogEntry {
    let mut entry = entry(index);
    entry.log_id.leader_id.term = 2;
    entry
}

/// Loads the initial state as the Raft core does at startup.
async fn load_initial_state(stores: &mut NodeStores) {
    StorageHelper::new(&mut stores.log, &mut stores.machine)
        .with_id(NODE.0)
        .get_initial_state()
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_after_purge_keeps_membership() {
    let root = tempfile::tempdir().unwrap();
    drop(stores_with_purged_log(root.path()).await);

    let mut reopened = open_stores(root.path()).unwrap();
    let members = crate::membership::load_last_membership(&mut reopened.log, &mut reopened.machine)
        .await
        .unwrap();
    load_initial_state(&mut reopened).await;

    assert_eq!(reopened.state.view().unwrap().applied_index(), LogIndex(19));
    assert_eq!(reopened.log.try_get_log_entries(0..).await.unwrap().len(), 10);
    assert!(members.membership().get_node(&NODE.0).is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn purged_log_behind_state_is_reset() {
    // End the log with 0, 2 or 6 uncommitted entries. Three entries replace them, so this covers a tail that is empty,
    // shorter and longer than its replacement.
    for tail in [0, 2, 6] {
        let root = tempfile::tempdir().unwrap();
        let mut stores = stores_with_purged_log(root.path()).await;
        for index in 20..20 + tail {
            append(&mut stores, entry(index)).await;
        }
        let ahead: Vec<_> = (20..23)
            .map(|index| Ok((entry_in_later_term(index), None)))
            .collect();
        stores.machine.apply(futures::stream::iter(ahead)).await.unwrap();
        stores.state.flush().unwrap();
        drop(stores);

        let mut reopened = open_stores(root.path()).unwrap();
        load_initial_state(&mut reopened).await;

        let log = reopened.log.get_log_state().await.unwrap();
        assert_eq!(log.last_log_id, Some(entry_in_later_term(22).log_id));
        assert_eq!(log.last_purged_log_id, Some(entry_in_later_term(22).log_id));
        assert_eq!(reopened.state.view().unwrap().applied_index(), LogIndex(22));
        append(&mut reopened, entry_in_later_term(23)).await;
        drop(reopened);
        load_initial_state(&mut open_stores(root.path()).unwrap()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_state_older_than_log_start() {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path()).unwrap();
    for index in 0..5 {
        append_and_apply(&mut stores, index).await;
    }
    drop(stores);
    let older = copy_crash_image(&root.path().join("state"));
    drop(stores_with_purged_log_from(root.path(), 5).await);

    let state = root.path().join("state");
    fs::remove_dir_all(&state).unwrap();
    fs::rename(older.path(), &state).unwrap();

    let reason = open_error_message(root.path());
    assert!(reason.contains("the log begins only after"), "{reason}");
    assert!(reason.contains("state/db-1"), "{reason}");
}
