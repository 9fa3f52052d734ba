//! Tests the ownership of a data directory and the cases in which opening it fails.

use super::*;
use crate::error::FailureCause;

fn create_data_dir(root: &Path) -> DataDir {
    let mut dir = DataDir::open(root, NodeId(1)).unwrap();
    dir.mark_creation_complete().unwrap();
    dir
}

fn open_error_message(root: &Path, node: u64) -> String {
    match DataDir::open(root, NodeId(node)) {
        Err(StartError::Rejected { reason, .. } | StartError::Damaged { reason, .. }) => reason,
        other => panic!("not refused: {other:?}"),
    }
}

#[test]
fn reopen_increments_boot_and_keeps_cluster_id() {
    let root = tempfile::tempdir().unwrap();
    let mut first = create_data_dir(root.path());
    let before = first.boot_number();
    assert_eq!(first.cluster_id(), None);
    first.set_cluster_id(77).unwrap();
    drop(first);

    let mut second = DataDir::open(root.path(), NodeId(1)).unwrap();
    second.save_boot_number().unwrap();

    assert_eq!(second.boot_number(), BootId(before.0 + 1));
    assert_eq!(second.cluster_id(), Some(77));
    assert!(second.set_cluster_id(77).is_ok());
    assert!(second.set_cluster_id(78).is_err());
}

#[test]
fn rejects_second_process() {
    let root = tempfile::tempdir().unwrap();
    let _held = create_data_dir(root.path());

    assert!(open_error_message(root.path(), 1).contains("another process"));
}

#[test]
fn rejects_other_nodes_directory() {
    let root = tempfile::tempdir().unwrap();
    drop(create_data_dir(root.path()));

    assert!(open_error_message(root.path(), 2).contains("belongs to node 1"));
}

#[test]
fn rejects_directory_with_foreign_files() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("photo.jpg"), b"x").unwrap();

    assert!(open_error_message(root.path(), 1).contains("photo.jpg"));
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
}

#[test]
fn rejects_partly_created_directory() {
    let root = tempfile::tempdir().unwrap();
    drop(DataDir::open(root.path(), NodeId(1)).unwrap());

    assert!(open_error_message(root.path(), 1).contains("interrupted"));
}

#[test]
fn rejects_directory_with_missing_files() {
    for part in [IDENTITY_FILE, "log", "watermark", "seals", "state", "snapshots"] {
        let root = tempfile::tempdir().unwrap();
        let aside = tempfile::tempdir().unwrap();
        drop(create_data_dir(root.path()));
        fs::rename(root.path().join(part), aside.path().join(part)).unwrap();

        let reason = open_error_message(root.path(), 1);

        assert!(
            reason.contains("missing") || reason.contains("owner is unknown"),
            "{reason}"
        );
        fs::rename(aside.path().join(part), root.path().join(part)).unwrap();
        assert!(DataDir::open(root.path(), NodeId(1)).is_ok());
    }
}

#[test]
fn rejects_corrupt_identity_file() {
    let root = tempfile::tempdir().unwrap();
    drop(create_data_dir(root.path()));
    let path = root.path().join(IDENTITY_FILE);
    let mut bytes = fs::read(&path).unwrap();
    bytes[2] ^= 1;
    fs::write(&path, bytes).unwrap();

    assert!(open_error_message(root.path(), 1).contains("damaged"));
}

#[test]
fn version_mismatch_names_required_binary() {
    let root = tempfile::tempdir().unwrap();
    drop(create_data_dir(root.path()));
    let mut bytes = vec![VERSION + 1, 7, 7];
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    fs::write(root.path().join(IDENTITY_FILE), bytes).unwrap();

    let rejected = DataDir::open(root.path(), NodeId(1)).unwrap_err();

    assert_eq!(rejected.cause(), FailureCause::Other);
    let reason = rejected.to_string();
    assert!(
        reason.contains("by a later version") && !reason.contains(RECOVERY_ADVICE),
        "{reason}"
    );
}

#[test]
fn diverged_marker_keeps_first_reason() {
    let root = tempfile::tempdir().unwrap();
    let dir = create_data_dir(root.path());

    dir.mark_diverged("the first reason").unwrap();
    dir.mark_diverged("the second reason").unwrap();
    drop(dir);

    assert!(open_error_message(root.path(), 1).contains("the first reason"));
}

#[test]
fn reopens_after_crash_before_identity_write() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join(LOCK_FILE), b"").unwrap();
    fs::write(root.path().join("identity.new"), b"half").unwrap();

    assert!(DataDir::open(root.path(), NodeId(1)).is_ok());
}

#[test]
fn voting_flag_starts_false_and_persists() {
    let root = tempfile::tempdir().unwrap();
    let mut first = create_data_dir(root.path());
    assert!(!first.can_vote());
    first.allow_voting().unwrap();
    drop(first);

    assert!(DataDir::open(root.path(), NodeId(1)).unwrap().can_vote());
}

#[test]
fn recreated_directory_has_higher_boot_number() {
    let root = tempfile::tempdir().unwrap();
    let old = create_data_dir(root.path()).boot_number();
    fs::remove_dir_all(root.path()).unwrap();

    assert!(create_data_dir(root.path()).boot_number() >= old);
    assert!(old.0 > 1_000_000, "seconds, not a count");
}
