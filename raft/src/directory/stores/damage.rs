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
use crate::types::{LeaderId, LogEntry, LogId, Payload, TypeConfig, Vote};

/// The number of bit flips to try per file, in addition to flips in the file's first and last byte. State files get
/// fewer, because each try opens a whole database.
const FLIPS: usize = 24;
const FLIPS_OF_STATE: usize = 5;
/// The index of the last entry.
const LAST: u64 = 39;

type Rows = BTreeMap<(String, Vec<u8>), Vec<u8>>;

fn open(root: &Path, node: u64) -> Result<Stores, StartError> {
    let hints = HintSender::default();
    Stores::open_with(root, NodeId(node), ScrubPolicy::Never, hints, |log| {
        log.chunk_bytes = 64 * 1024;
    })
}

fn id(index: u64) -> LogId {
    LogId {
        leader_id: LeaderId { term: 1, node_id: 1 },
        index,
    }
}

/// Creates the directory of a cleanly stopped node, with several log files and rows in several tables and blob files.
async fn stopped(node: u64) -> tempfile::TempDir {
    stopped_after(node, None).await
}

/// Like `stopped`, but also purges the log up to the index `purged`. The purge happens once ten entries have been
/// written after that index.
async fn stopped_after(node: u64, purged: Option<u64>) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let mut stores = open(root.path(), node).unwrap();
    stores.log.save_vote(&Vote::new(1, node)).await.unwrap();
    let filler = vec![Bytes::from(vec![u8::try_from(node).unwrap(); 4 * 1024])];
    for index in 0..=LAST {
        let (told, hears) = TypeConfig::oneshot();
        let entry = LogEntry {
            log_id: id(index),
            payload: EntryPayload::Normal(Payload(encode_entry_payload(Timestamp(index), &filler))),
        };
        stores.log.append([entry], IOFlushed::signal(told)).await.unwrap();
        hears.await.unwrap().unwrap();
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
        let meta = crate::state::meta(&id(index), None);
        let store = &stores.state.current().store;
        store.commit(&WriteSet(rows.collect()), &meta).unwrap();
        if index == LAST / (1 + node) {
            stores.state.flush().unwrap();
        }
        if let Some(purged) = purged.filter(|purged| purged + 10 == index) {
            stores.state.flush().unwrap();
            stores.log.purge(id(purged)).await.unwrap();
        }
    }
    stores.state.flush().unwrap();
    drop(stores);
    root
}

fn files(root: &Path) -> Vec<PathBuf> {
    let (mut left, mut found) = (vec![root.to_path_buf()], Vec::new());
    while let Some(dir) = left.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                left.push(path);
            } else {
                found.push(path.strip_prefix(root).unwrap().to_path_buf());
            }
        }
    }
    found.sort();
    found
}

/// Copies a directory. Immutable files are hard-linked, except for the file that will be damaged.
fn image(from: &Path, damaged: &Path) -> tempfile::TempDir {
    let image = tempfile::tempdir_in(from.parent().unwrap()).unwrap();
    for file in files(from) {
        let (source, to) = (from.join(&file), image.path().join(&file));
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        let unchanging = file
            .extension()
            .is_some_and(|kind| kind == "sst" || kind == "blob");
        if unchanging && file != damaged {
            fs::hard_link(&source, &to).unwrap();
        } else {
            fs::copy(&source, &to).unwrap();
        }
    }
    fs::create_dir_all(image.path().join("snapshots")).unwrap();
    image
}

fn rows(stores: &Stores) -> Result<Rows, StoreError> {
    let store = &stores.state.current().store;
    let mut rows = Rows::new();
    for table in Table::ALL {
        store.scan(table, KeyRange::prefix(&[]), &mut |key, value| {
            rows.insert((format!("{table:?}"), key.to_vec()), value.to_vec());
            Ok(std::ops::ControlFlow::Continue(()))
        })?;
    }
    Ok(rows)
}

#[derive(Debug)]
enum Found {
    AtStart(String),
    WhenRead(String),
    /// The node started with an older state, and the log has the missing entries.
    Behind,
    /// All data that is read is correct.
    Whole,
    Wrong,
}

/// Starts the node and reads all its data.
fn start(root: &Path, whole: &Rows) -> Found {
    let stores = match open(root, 1) {
        Ok(stores) => stores,
        Err(error) => return Found::AtStart(in_full(&error)),
    };
    let store = &stores.state.current().store;
    let mut place = Some(ScrubCursor::default());
    while let Some(from) = place {
        match store.scrub(&from, 1024 * 1024) {
            Ok(read) => place = read.next,
            Err(error) => return Found::WhenRead(in_full(&error)),
        }
    }
    let applied = stores.state.progress().borrow().applied.map_or(0, |id| id.index);
    match rows(&stores) {
        Err(error) => Found::WhenRead(in_full(&error)),
        Ok(rows) if rows == *whole => Found::Whole,
        Ok(rows) if applied < LAST && rows.iter().all(|(key, value)| whole.get(key) == Some(value)) => {
            Found::Behind
        }
        Ok(_) => Found::Wrong,
    }
}

/// Returns the damaged variants of a file's `content`, each with a description. `others` holds the contents of other
/// files, which are used as replacements.
fn damages(content: &[u8], others: &[Vec<u8>], flips: usize) -> Vec<(String, Option<Vec<u8>>)> {
    let mut ways = vec![("deleted".to_owned(), None)];
    let length = content.len();
    if length > 0 {
        let between = (0..flips).map(|at| at * length / flips + (at * 37) % (length / flips + 1));
        let mut places: Vec<usize> = between.chain([0, length - 1]).filter(|at| *at < length).collect();
        places.dedup();
        for at in places {
            let mut flipped = content.to_vec();
            flipped[at] ^= 1 << (at % 8);
            ways.push((format!("a bit flipped in byte {at}"), Some(flipped)));
        }
        for cut in [0, 1, length / 3, length / 2, length - 1] {
            ways.push((format!("cut to {cut} of {length}"), Some(content[..cut].to_vec())));
        }
    }
    for other in others.iter().filter(|other| *other != content) {
        ways.push((
            format!("{} bytes of another file", other.len()),
            Some(other.clone()),
        ));
    }
    ways
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_is_damaged_in_a_stopped_nodes_directory_is_found_and_named() {
    let (node, other) = (stopped(1).await, stopped(2).await);
    let whole = rows(&open(image(node.path(), Path::new("")).path(), 1).unwrap()).unwrap();
    let names = files(node.path());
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

    let tally = damage_each(node.path(), other.path(), &names, &whole);

    // Damage may go undetected in RocksDB data that is never read, such as its filters and old options files.
    assert!(tally["AtStart"] > 100 && tally["WhenRead"] > 20, "{tally:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_is_damaged_in_a_purged_log_is_found_and_named() {
    let (node, other) = (stopped_after(1, Some(20)).await, stopped_after(2, Some(20)).await);
    let whole = rows(&open(image(node.path(), Path::new("")).path(), 1).unwrap()).unwrap();
    let names: Vec<_> = files(node.path())
        .into_iter()
        .filter(|name| of_log(name))
        .collect();
    assert!(!names.contains(&PathBuf::from("log/r-00_000_000_000_000_000_000.wal")));

    let tally = damage_each(node.path(), other.path(), &names, &whole);

    assert!(tally["AtStart"] > 100 && tally.len() == 1, "{tally:?}");
}

/// Damages each given file of `node` in every way and starts the node. Returns how often each outcome occurred.
fn damage_each(node: &Path, other: &Path, names: &[PathBuf], whole: &Rows) -> BTreeMap<String, usize> {
    let mut tally: BTreeMap<String, usize> = BTreeMap::new();
    for (at, name) in names.iter().enumerate() {
        // These files hold no data: one is a lock, and the other is RocksDB's diagnostic log.
        let file = name.file_name().unwrap().to_string_lossy().into_owned();
        if file == "LOCK" || file.starts_with("LOG") {
            continue;
        }
        let content = fs::read(node.join(name)).unwrap();
        let own = fs::read(node.join(&names[(at + 1) % names.len()])).unwrap();
        let theirs = fs::read(other.join(name)).ok();
        let others: Vec<Vec<u8>> = theirs.into_iter().chain([own]).collect();
        let state = name.starts_with("state");
        let flips = if state { FLIPS_OF_STATE } else { FLIPS };
        for (how, damaged) in damages(&content, &others, flips) {
            let image = image(node, name);
            let path = image.path().join(name);
            match damaged {
                Some(bytes) => fs::write(&path, bytes).unwrap(),
                None => fs::remove_file(&path).unwrap(),
            }

            let found = start(image.path(), whole);

            let case = format!("{}: {how}: {found:?}", name.display());
            match &found {
                Found::AtStart(told) => {
                    let named = told.contains(&file) || (state && told.contains("state/db-1"));
                    assert!(named, "not named: {case}");
                }
                Found::WhenRead(told) => assert!(state && told.contains(&file), "not named: {case}"),
                Found::Behind => assert!(file.starts_with("MANIFEST"), "{case}"),
                Found::Whole => assert!(state, "not found: {case}"),
                Found::Wrong => panic!("corrupt data was read as valid: {case}"),
            }
            let sort = format!("{found:?}");
            let sort = sort.split('(').next().unwrap_or_default().to_owned();
            *tally.entry(sort).or_default() += 1;
        }
    }
    tally
}

/// Whether a file is part of the log, including the log's `watermark` and `seals` files.
fn of_log(file: &Path) -> bool {
    ["log", "watermark", "seals"]
        .iter()
        .any(|part| file.starts_with(part))
}

/// Replaces the log, watermark and seals in `to` with those in `from`.
fn put_log(from: &Path, to: &Path) {
    fs::remove_dir_all(to.join("log")).unwrap();
    let parts = files(from);
    for file in parts.iter().filter(|file| of_log(file)) {
        fs::create_dir_all(to.join(file).parent().unwrap()).unwrap();
        fs::copy(from.join(file), to.join(file)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_log_of_another_directory_or_from_before_the_last_start_is_found() {
    let (node, namesake) = (stopped(1).await, stopped(1).await);
    let before = image(node.path(), Path::new(""));
    drop(open(node.path(), 1).unwrap());

    for (log, told) in [(&namesake, "a different data directory"), (&before, "older copy")] {
        let image = image(node.path(), Path::new(""));
        put_log(log.path(), image.path());

        let refused = open(image.path(), 1).err().map(|error| in_full(&error));

        let refused = refused.unwrap_or_else(|| panic!("not found: {told}"));
        assert!(
            refused.contains(told) && refused.contains("watermark"),
            "{refused}"
        );
    }
    assert!(open(node.path(), 1).is_ok());
}
