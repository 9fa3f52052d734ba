//! Tests corruption of every file in a stopped node's directory: bit flips, truncation, deletion, and replacement with
//! another file from the same or a different node. Corrupt data must never be read as valid.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use pushrail_machine::codec::encode_entry_payload;
use pushrail_machine::store::{KeyRange, StoreReader, Table, WriteOp, WriteSet};
use pushrail_model::time::Timestamp;
use pushrail_rocks::ScrubCursor;

use super::*;
use crate::types::{EntryBytes, LeaderId, LogEntry, LogId, TypeConfig, Vote};

/// The number of bit flips to try per file, in addition to flips in the file's first and last byte. State files get
/// fewer, because each try opens a whole database.
const BIT_FLIPS_PER_FILE: usize = 24;
const BIT_FLIPS_PER_STATE_FILE: usize = 5;
/// The index of the last entry.
const LAST_INDEX: u64 = 39;

type StateRows = BTreeMap<(String, Vec<u8>), Vec<u8>>;

fn open_stores(root: &Path, node: u64) -> Result<NodeStores, StartError> {
    let hints = HintSender::default();
    NodeStores::open_with(
        root,
        NodeId(node),
        ScrubPolicy::Never,
        RocksOptions::default(),
        hints,
        |log| {
            log.chunk_bytes = 64 * 1024;
        },
    )
}

fn log_id_at(index: u64) -> LogId {
    LogId {
        leader_id: LeaderId { term: 1, node_id: 1 },
        index,
    }
}

/// Creates the directory of a cleanly stopped node, with several log files and rows in several tables and blob files.
async fn stopped_node_dir(node: u64) -> tempfile::TempDir {
    stopped_node_dir_with_purge(node, None).await
}

/// Like `stopped_node_dir`, but also purges the log up to the index `purged`. The purge happens once ten entries have
/// been written after that index.
async fn stopped_node_dir_with_purge(node: u64, purged: Option<u64>) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open_stores(root.path(), node).unwrap();
    stores.log.save_vote(&Vote::new(1, node)).await.unwrap();
    let filler = vec![Bytes::from(vec![u8::try_from(node).unwrap(); 4 * 1024])];
    for index in 0..=LAST_INDEX {
        let (flushed_tx, flushed_rx) = TypeConfig::oneshot();
        let entry = LogEntry {
            log_id: log_id_at(index),
            payload: EntryPayload::Normal(EntryBytes(encode_entry_payload(Timestamp(index), &filler))),
        };
        stores
            .log
            .append([entry], IOFlushed::signal(flushed_tx))
            .await
            .unwrap();
        flushed_rx.await.unwrap().unwrap();
        let rows = Table::ALL.into_iter().flat_map(|table| {
            (0..2_u64).map(move |row| {
                // The values are the same on every node, as replicated data always is. Only the layout of the files
                // differs between nodes.
                let value = format!("{index} {row} ").repeat(50 + usize::try_from(row).unwrap() * 300);
                WriteOp::Put {
                    table,
                    key: [index.to_be_bytes(), row.to_be_bytes()].concat(),
                    value: value.into(),
                }
            })
        });
        let meta = crate::state::build_metadata_rows(&log_id_at(index), None);
        let store = &stores.state.current_generation().store;
        store.commit(&WriteSet(rows.collect()), &meta).unwrap();
        if index == LAST_INDEX / (1 + node) {
            stores.state.flush().unwrap();
        }
        if let Some(purged) = purged.filter(|purged| purged + 10 == index) {
            stores.state.flush().unwrap();
            stores.log.purge(log_id_at(purged)).await.unwrap();
        }
    }
    stores.state.flush().unwrap();
    drop(stores);
    root
}

fn list_files(root: &Path) -> Vec<PathBuf> {
    let mut pending = vec![root.to_path_buf()];
    let mut found = Vec::new();
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                pending.push(path);
            } else {
                found.push(path.strip_prefix(root).unwrap().to_path_buf());
            }
        }
    }
    found.sort();
    found
}

/// Copies a directory. Immutable files are hard-linked, except for the file that will be damaged.
fn copy_dir(from: &Path, damaged: &Path) -> tempfile::TempDir {
    let image = tempfile::tempdir_in(from.parent().unwrap()).unwrap();
    for file in list_files(from) {
        let source = from.join(&file);
        let to = image.path().join(&file);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        let immutable = file
            .extension()
            .is_some_and(|kind| kind == "sst" || kind == "blob");
        if immutable && file != damaged {
            fs::hard_link(&source, &to).unwrap();
        } else {
            fs::copy(&source, &to).unwrap();
        }
    }
    fs::create_dir_all(image.path().join("snapshots")).unwrap();
    image
}

fn read_all_rows(stores: &NodeStores) -> Result<StateRows, StoreError> {
    let store = &stores.state.current_generation().store;
    let mut rows = StateRows::new();
    for table in Table::ALL {
        store.scan(table, KeyRange::prefix(&[]), &mut |key, value| {
            rows.insert((format!("{table:?}"), key.to_vec()), value.to_vec());
            Ok(std::ops::ControlFlow::Continue(()))
        })?;
    }
    Ok(rows)
}

#[derive(Debug)]
enum CorruptionOutcome {
    AtStart(String),
    WhenRead(String),
    /// The node started with an older state, and the log has the missing entries.
    Behind,
    /// All data that is read is correct.
    Whole,
    Wrong,
}

/// Starts the node and reads all its data.
fn start_and_read_all(root: &Path, expected_rows: &StateRows) -> CorruptionOutcome {
    let stores = match open_stores(root, 1) {
        Ok(stores) => stores,
        Err(error) => return CorruptionOutcome::AtStart(format_error_chain(&error)),
    };
    let store = &stores.state.current_generation().store;
    let mut cursor = Some(ScrubCursor::default());
    while let Some(from) = cursor {
        match store.scrub(&from, 1024 * 1024) {
            Ok(read) => cursor = read.next,
            Err(error) => return CorruptionOutcome::WhenRead(format_error_chain(&error)),
        }
    }
    let applied = stores
        .state
        .watch_progress()
        .borrow()
        .applied
        .map_or(0, |id| id.index);
    match read_all_rows(&stores) {
        Err(error) => CorruptionOutcome::WhenRead(format_error_chain(&error)),
        Ok(rows) if rows == *expected_rows => CorruptionOutcome::Whole,
        Ok(rows)
            if applied < LAST_INDEX
                && rows
                    .iter()
                    .all(|(key, value)| expected_rows.get(key) == Some(value)) =>
        {
            CorruptionOutcome::Behind
        }
        Ok(_) => CorruptionOutcome::Wrong,
    }
}

/// Returns the damaged variants of a file's `content`, each with a description. `others` holds the contents of other
/// files, which are used as replacements.
fn corrupted_variants(content: &[u8], others: &[Vec<u8>], flips: usize) -> Vec<(String, Option<Vec<u8>>)> {
    let mut variants = vec![("deleted".to_owned(), None)];
    let length = content.len();
    if length > 0 {
        let between = (0..flips).map(|at| at * length / flips + (at * 37) % (length / flips + 1));
        let mut offsets: Vec<usize> = between.chain([0, length - 1]).filter(|at| *at < length).collect();
        offsets.dedup();
        for at in offsets {
            let mut flipped = content.to_vec();
            flipped[at] ^= 1 << (at % 8);
            variants.push((format!("a bit flipped in byte {at}"), Some(flipped)));
        }
        for cut in [0, 1, length / 3, length / 2, length - 1] {
            variants.push((format!("cut to {cut} of {length}"), Some(content[..cut].to_vec())));
        }
    }
    for other in others.iter().filter(|other| *other != content) {
        variants.push((
            format!("{} bytes of another file", other.len()),
            Some(other.clone()),
        ));
    }
    variants
}

#[tokio::test(flavor = "multi_thread")]
async fn detects_and_names_any_corrupt_file() {
    let node = stopped_node_dir(1).await;
    let other = stopped_node_dir(2).await;
    let expected_rows =
        read_all_rows(&open_stores(copy_dir(node.path(), Path::new("")).path(), 1).unwrap()).unwrap();
    let names = list_files(node.path());
    assert!(
        names
            .iter()
            .filter(|name| name.extension().is_some_and(|kind| kind == "wal"))
            .count()
            > 1
    );
    assert!(
        names
            .iter()
            .any(|name| name.extension().is_some_and(|kind| kind == "blob"))
    );

    let tally = corrupt_each_file(node.path(), other.path(), &names, &expected_rows);

    // Damage may go undetected in RocksDB data that is never read, such as its filters and old options files.
    assert!(tally["AtStart"] > 100 && tally["WhenRead"] > 20, "{tally:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn detects_corruption_in_purged_log() {
    let node = stopped_node_dir_with_purge(1, Some(20)).await;
    let other = stopped_node_dir_with_purge(2, Some(20)).await;
    let expected_rows =
        read_all_rows(&open_stores(copy_dir(node.path(), Path::new("")).path(), 1).unwrap()).unwrap();
    let names: Vec<_> = list_files(node.path())
        .into_iter()
        .filter(|name| is_log_file(name))
        .collect();
    assert!(!names.contains(&PathBuf::from("log/r-00_000_000_000_000_000_000.wal")));

    let tally = corrupt_each_file(node.path(), other.path(), &names, &expected_rows);

    assert!(tally["AtStart"] > 100 && tally.len() == 1, "{tally:?}");
}

/// Damages each given file of `node` in every way and starts the node. Returns how often each outcome occurred.
fn corrupt_each_file(
    node: &Path,
    other: &Path,
    names: &[PathBuf],
    expected_rows: &StateRows,
) -> BTreeMap<String, usize> {
    let mut tally: BTreeMap<String, usize> = BTreeMap::new();
    for (at, name) in names.iter().enumerate() {
        // These files hold no data: one is a lock, and the other is RocksDB's diagnostic log.
        let file = name.file_name().unwrap().to_string_lossy().into_owned();
        if file == "LOCK" || file.starts_with("LOG") {
            continue;
        }
        let content = fs::read(node.join(name)).unwrap();
        let own = fs::read(node.join(&names[(at + 1) % names.len()])).unwrap();
        let other_content = fs::read(other.join(name)).ok();
        let others: Vec<Vec<u8>> = other_content.into_iter().chain([own]).collect();
        let state = name.starts_with("state");
        let flips = if state {
            BIT_FLIPS_PER_STATE_FILE
        } else {
            BIT_FLIPS_PER_FILE
        };
        for (description, damaged) in corrupted_variants(&content, &others, flips) {
            let image = copy_dir(node, name);
            let path = image.path().join(name);
            match damaged {
                Some(bytes) => fs::write(&path, bytes).unwrap(),
                None => fs::remove_file(&path).unwrap(),
            }

            let found = start_and_read_all(image.path(), expected_rows);

            let case = format!("{}: {description}: {found:?}", name.display());
            match &found {
                CorruptionOutcome::AtStart(message) => {
                    let named = message.contains(&file) || (state && message.contains("state/db-1"));
                    assert!(named, "not named: {case}");
                }
                CorruptionOutcome::WhenRead(message) => {
                    assert!(state && message.contains(&file), "not named: {case}")
                }
                CorruptionOutcome::Behind => assert!(file.starts_with("MANIFEST"), "{case}"),
                CorruptionOutcome::Whole => assert!(state, "not found: {case}"),
                CorruptionOutcome::Wrong => panic!("corrupt data was read as valid: {case}"),
            }
            let kind = format!("{found:?}");
            let kind = kind.split('(').next().unwrap_or_default().to_owned();
            *tally.entry(kind).or_default() += 1;
        }
    }
    tally
}

/// Whether a file is part of the log, including the log's `watermark` and `seals` files.
fn is_log_file(file: &Path) -> bool {
    ["log", "watermark", "seals"]
        .iter()
        .any(|part| file.starts_with(part))
}

/// Replaces the log, watermark and seals in `to` with those in `from`.
fn replace_log(from: &Path, to: &Path) {
    fs::remove_dir_all(to.join("log")).unwrap();
    let parts = list_files(from);
    for file in parts.iter().filter(|file| is_log_file(file)) {
        fs::create_dir_all(to.join(file).parent().unwrap()).unwrap();
        fs::copy(from.join(file), to.join(file)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn detects_foreign_or_outdated_log() {
    let node = stopped_node_dir(1).await;
    let same_id_node = stopped_node_dir(1).await;
    let before = copy_dir(node.path(), Path::new(""));
    drop(open_stores(node.path(), 1).unwrap());

    for (log, expected_message) in [
        (&same_id_node, "a different data directory"),
        (&before, "older copy"),
    ] {
        let image = copy_dir(node.path(), Path::new(""));
        replace_log(log.path(), image.path());

        let rejected = open_stores(image.path(), 1)
            .err()
            .map(|error| format_error_chain(&error));

        let rejected = rejected.unwrap_or_else(|| panic!("not found: {expected_message}"));
        assert!(
            rejected.contains(expected_message) && rejected.contains("watermark"),
            "{rejected}"
        );
    }
    assert!(open_stores(node.path(), 1).is_ok());
}
