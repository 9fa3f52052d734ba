//! Tests that the store behaves like the in-memory store, that it survives crashes, and that its tuning has the
//! intended effects.

use std::collections::BTreeMap;
use std::fs;
use std::ops::ControlFlow;

use pushrail_machine::memory::MemoryStore;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

use pushrail_machine::store::WriteOp;

use super::*;
use crate::layout::family_and_prefix;

mod eras;
mod reads;
mod reclaiming;
mod rewrites;
mod views;

type Row = (Vec<u8>, Vec<u8>);

fn open(path: &Path) -> RocksStore {
    RocksStore::open(path, &RocksOptions::default()).unwrap()
}

fn temp_store() -> (tempfile::TempDir, RocksStore) {
    let dir = tempfile::tempdir().unwrap();
    let store = open(&dir.path().join("db"));
    (dir, store)
}

fn put(table: Table, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> WriteOp {
    WriteOp::Put {
        table,
        key: key.as_ref().to_vec(),
        value: value.into(),
    }
}

fn scan_rows(read: &dyn StoreReader, table: Table, range: KeyRange) -> Vec<Row> {
    let mut found = Vec::new();
    read.scan(table, range, &mut |key, value| {
        found.push((key.to_vec(), value.to_vec()));
        Ok(ControlFlow::Continue(()))
    })
    .unwrap();
    found
}

fn scan_range_rows(read: &dyn StoreReader, table: Table, ranges: &[KeyRange], limit: usize) -> Vec<Row> {
    let mut found = Vec::new();
    read.scan_ranges(table, ranges, &mut |key, value| {
        found.push((key.to_vec(), value.to_vec()));
        Ok(if found.len() < limit {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        })
    })
    .unwrap();
    found
}

fn all_rows(read: &dyn StoreReader, table: Table) -> Vec<Row> {
    scan_rows(read, table, KeyRange::prefix(&[]))
}

/// A deterministic pseudo-random number generator.
struct TestRng(u64);

impl TestRng {
    fn next_below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % bound as u64).unwrap()
    }

    fn random_key(&mut self) -> Vec<u8> {
        let length = 1 + self.next_below(3);
        (0..length)
            .map(|_| [0, 1, 2, 127, 254, 255][self.next_below(6)])
            .collect()
    }

    fn random_table(&mut self) -> Table {
        Table::ALL[self.next_below(Table::ALL.len())]
    }

    fn random_change(&mut self) -> WriteOp {
        let table = self.random_table();
        let key = self.random_key();
        match self.next_below(10) {
            0..=5 => put(table, key, self.next_below(1000).to_string()),
            6..=8 => WriteOp::Delete { table, key },
            _ => WriteOp::DeleteRange {
                table,
                start: key,
                end: self.random_key(),
            },
        }
    }

    /// Generates sorted, disjoint ranges. Some are empty, some are adjacent, and the last may be unbounded.
    fn random_ranges(&mut self) -> Vec<KeyRange> {
        let mut bounds: Vec<_> = (0..self.next_below(10)).map(|_| self.random_key()).collect();
        bounds.sort();
        let range = |pair: &[Vec<u8>]| KeyRange {
            end: pair.get(1).cloned(),
            ..KeyRange::prefix(&pair[0])
        };
        let ranges = bounds.chunks(2).map(range);
        if self.next_below(2) == 0 {
            ranges.rev().map(KeyRange::descending).collect()
        } else {
            ranges.collect()
        }
    }

    fn random_range(&mut self) -> KeyRange {
        let range = KeyRange {
            start: if self.next_below(4) == 0 {
                Vec::new()
            } else {
                self.random_key()
            },
            end: (self.next_below(3) > 0).then(|| self.random_key()),
            direction: pushrail_machine::store::Direction::Ascending,
        };
        if self.next_below(2) == 0 {
            range.descending()
        } else {
            range
        }
    }
}

/// Copies all files of the directory `from` as they are at one moment, like the files that a killed process leaves
/// behind. Starts over if a compaction created or removed files during the copy.
fn copy_crash_image(from: &Path, to: &Path) {
    let listed = || -> BTreeMap<PathBuf, u64> {
        let files = fs::read_dir(from).unwrap().map(|entry| entry.unwrap().path());
        files
            .filter_map(|path| {
                let file = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?;
                Some((path, file.len()))
            })
            .collect()
    };
    loop {
        fs::create_dir_all(to).unwrap();
        let before = listed();
        let copied = before
            .keys()
            .all(|path| fs::copy(path, to.join(path.file_name().unwrap())).is_ok());
        if copied && listed() == before {
            return;
        }
        fs::remove_dir_all(to).unwrap();
    }
}

#[test]
fn tables_are_isolated() {
    let (_dir, store) = temp_store();
    let changes = Table::ALL.map(|table| put(table, b"same key", format!("{table:?}")));

    store.commit(&WriteSet(changes.to_vec()), &[]).unwrap();

    for table in Table::ALL {
        let expected = format!("{table:?}").into_bytes();
        assert_eq!(
            store.get(table, b"same key").unwrap().as_deref(),
            Some(&*expected)
        );
        assert_eq!(all_rows(&store, table), [(b"same key".to_vec(), expected)]);
    }
}

#[test]
fn random_operations_match_memory_store() {
    let (dir, mut store) = temp_store();
    let mut map = MemoryStore::default();
    let mut rng = TestRng(0x5eed);

    for round in 0..400 {
        let changes = WriteSet((0..=rng.next_below(20)).map(|_| rng.random_change()).collect());
        store.commit(&changes, &[]).unwrap();
        map.commit(&changes);
        match round % 40 {
            13 => store.flush().unwrap(),
            27 => {
                store.flush().unwrap();
                let path = store.path();
                drop(store);
                store = open(&path);
            }
            _ => {}
        }
        let view = store.view();
        for _ in 0..20 {
            let table = rng.random_table();
            let range = rng.random_range();
            let key = rng.random_key();
            assert_eq!(
                scan_rows(&view, table, range.clone()),
                scan_rows(&map, table, range),
                "round {round}"
            );
            assert_eq!(view.get(table, &key).unwrap(), map.get(table, &key).unwrap());
            let ranges = rng.random_ranges();
            let limit = 1 + rng.next_below(30);
            assert_eq!(
                scan_range_rows(&view, table, &ranges, limit),
                scan_range_rows(&map, table, &ranges, limit),
                "round {round}: {ranges:?}"
            );
        }
    }
    drop(dir);
}

#[test]
fn refilled_queue_matches_memory_store() {
    let (_dir, store) = temp_store();
    let mut map = MemoryStore::default();
    let mut rng = TestRng(0x9e37);
    let key = |n: usize| u32::try_from(n).unwrap().to_be_bytes();

    for round in 0..300 {
        // Delete a range of rows one by one, as deliveries do, and then insert a few rows again.
        let from = rng.next_below(3000);
        let deleted = (from..from + rng.next_below(400)).map(|n| WriteOp::Delete {
            table: Table::Due,
            key: key(n).to_vec(),
        });
        let mut changes: Vec<_> = deleted.collect();
        for _ in 0..rng.next_below(100) {
            changes.push(put(Table::Due, key(rng.next_below(3400)), round.to_string()));
        }
        let before = store.view();
        let earlier = map.clone();
        let changes = WriteSet(changes);
        store.commit(&changes, &[]).unwrap();
        map.commit(&changes);
        if rng.next_below(10) == 0 {
            store.flush().unwrap();
        }
        // Scan the newer view first. A scan can create range tombstones, and this checks that they do not hide rows
        // from the older view.
        for (read, expected) in [(store.view(), &map), (before, &earlier)] {
            for _ in 0..3 {
                let start = rng.next_below(3400);
                let range = KeyRange {
                    start: key(start).to_vec(),
                    end: (rng.next_below(2) == 0).then(|| key(start + rng.next_below(1000)).to_vec()),
                    direction: pushrail_machine::store::Direction::Ascending,
                };
                for range in [range.clone(), range.descending()] {
                    assert!(
                        scan_rows(&read, Table::Due, range.clone())
                            == scan_rows(expected, Table::Due, range.clone()),
                        "round {round}, {range:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn scan_stops_when_visitor_breaks() {
    let (_dir, store) = temp_store();
    let changes = (0..10u8).map(|n| put(Table::Due, [n], "")).collect();
    store.commit(&WriteSet(changes), &[]).unwrap();

    let mut seen = Vec::new();
    store
        .scan(Table::Due, KeyRange::prefix(&[]).descending(), &mut |key, _| {
            seen.push(key[0]);
            Ok(if key[0] == 7 {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })
        .unwrap();

    assert_eq!(seen, [9, 8, 7]);
}

#[test]
fn view_is_stable_and_outlives_store() {
    let (_dir, store) = temp_store();
    let first = WriteSet(vec![put(Table::Events, "k", "old")]);
    store.commit(&first, &[(b"applied", vec![1])]).unwrap();
    let view = store.view();

    let second = WriteSet(vec![
        put(Table::Events, "k", "new"),
        put(Table::Events, "l", "new"),
    ]);
    store.commit(&second, &[(b"applied", vec![2])]).unwrap();
    assert!(store.is_in_use());
    drop(store);

    let seen = std::thread::spawn(move || {
        (
            all_rows(&view, Table::Events),
            view.read_metadata_row(b"applied").unwrap(),
        )
    });
    let (events, applied) = seen.join().unwrap();
    assert_eq!(events, [(b"k".to_vec(), b"old".to_vec())]);
    assert_eq!(applied.as_deref(), Some(&[1][..]));
}

#[test]
fn crash_keeps_flushed_commits_atomic_and_ordered() {
    let (dir, store) = temp_store();
    let mut flushed = 0;

    for n in 1..=300u32 {
        // Write one row to each column family, together with the applied index.
        let tables = [Table::Tenants, Table::Due, Table::Events, Table::Attempts];
        let changes = tables.map(|table| put(table, n.to_be_bytes(), vec![7; 2000]));
        store
            .commit(
                &WriteSet(changes.to_vec()),
                &[(b"applied", n.to_be_bytes().to_vec())],
            )
            .unwrap();
        if n % 37 == 0 {
            store.flush().unwrap();
            flushed = n;
        }
        if n % 23 == 0 {
            let copy = dir.path().join(format!("image-{n}"));
            copy_crash_image(&store.path(), &copy);
            let found = open(&copy);
            let applied = found
                .read_metadata_row(b"applied")
                .unwrap()
                .map_or(0, |bytes| u32::from_be_bytes(bytes.as_ref().try_into().unwrap()));
            assert!(applied >= flushed, "{applied} of {flushed}");
            for table in tables {
                let keys: Vec<_> = all_rows(&found, table).into_iter().map(|(key, _)| key).collect();
                let expected: Vec<_> = (1..=applied).map(|n| n.to_be_bytes().to_vec()).collect();
                assert_eq!(keys, expected, "{table:?} at {n}");
            }
        }
    }
}

#[test]
fn checkpoint_contains_applied_index() {
    let (dir, store) = temp_store();
    let commit = |n: u8| {
        let changes = WriteSet(vec![put(Table::Deliveries, [n], "row")]);
        store.commit(&changes, &[(b"applied", vec![n])]).unwrap();
    };
    commit(1);

    let checkpoint = store.checkpoint(&dir.path().join("checkpoint")).unwrap();
    commit(2);

    assert_eq!(
        checkpoint.read_metadata_row(b"applied").unwrap().as_deref(),
        Some(&[1][..])
    );
    let copy = checkpoint.open().unwrap();
    assert_eq!(all_rows(&copy, Table::Deliveries).len(), 1);
    assert!(
        copy.commit(&WriteSet(vec![put(Table::Due, "x", "")]), &[])
            .is_err()
    );
    assert!(store.checkpoint(checkpoint.path()).is_err());
}

#[test]
fn only_large_events_use_blob_files() {
    let (_dir, store) = temp_store();
    store
        .commit(&WriteSet(vec![put(Table::Events, "small", vec![1; 100])]), &[])
        .unwrap();
    store.flush().unwrap();
    let before = store.properties().unwrap();

    store
        .commit(
            &WriteSet(vec![put(Table::Events, "large", vec![1; 100_000])]),
            &[],
        )
        .unwrap();
    store.flush().unwrap();

    let after = store.properties().unwrap();
    assert_eq!(before.blob_bytes, 0);
    assert!(after.blob_bytes >= 100_000, "{after:?}");
    assert_eq!(
        store.get(Table::Events, b"large").unwrap().unwrap(),
        vec![1; 100_000]
    );
}

#[test]
fn flipped_bit_causes_read_error() {
    let (_dir, store) = temp_store();
    let mut rng = TestRng(7);
    let value: Vec<u8> = (0..4000)
        .map(|_| u8::try_from(rng.next_below(256)).unwrap())
        .collect();
    store
        .commit(&WriteSet(vec![put(Table::Attempts, "k", value)]), &[])
        .unwrap();
    store.flush().unwrap();
    let path = store.path();
    drop(store);
    for entry in fs::read_dir(&path).unwrap() {
        let file = entry.unwrap().path();
        let mut bytes = fs::read(&file).unwrap();
        if file.extension().is_some_and(|kind| kind == "sst") && bytes.len() > 4000 {
            bytes[2000] ^= 1;
            fs::write(&file, bytes).unwrap();
        }
    }

    let read =
        RocksStore::open(&path, &RocksOptions::default()).and_then(|store| store.get(Table::Attempts, b"k"));

    assert!(matches!(read, Err(StoreError::Io { .. })));
}

#[test]
fn second_scan_skips_tombstones() {
    let (_dir, store) = temp_store();
    let key = |n: u32| n.to_be_bytes();
    let puts = (0..20_000).map(|n| put(Table::Due, key(n), "")).collect();
    store.commit(&WriteSet(puts), &[]).unwrap();
    store.flush().unwrap();
    let deletes = (0..19_900).map(|n| WriteOp::Delete {
        table: Table::Due,
        key: key(n).to_vec(),
    });
    store.commit(&WriteSet(deletes.collect()), &[]).unwrap();
    let skipped = || {
        set_perf_stats(PerfStatsLevel::EnableCount);
        let mut counts = PerfContext::default();
        counts.reset();
        let found = all_rows(&store.view(), Table::Due);
        assert_eq!(found.len(), 100);
        assert_eq!(found[0].0, key(19_900));
        counts.metric(PerfMetric::InternalDeleteSkippedCount)
    };

    let first = skipped();
    let second = skipped();

    assert!(first >= 19_900, "{first}");
    assert!(second < 100, "{second}");
}

#[test]
fn row_reinserted_among_tombstones_is_visible() {
    let (_dir, store) = temp_store();
    let change = |n: u32, exists: bool| {
        let key = n.to_be_bytes().to_vec();
        if exists {
            put(Table::Due, key, "")
        } else {
            WriteOp::Delete {
                table: Table::Due,
                key,
            }
        }
    };
    store
        .commit(&WriteSet((0..1000).map(|n| change(n, true)).collect()), &[])
        .unwrap();
    store.flush().unwrap();
    store
        .commit(&WriteSet((0..900).map(|n| change(n, false)).collect()), &[])
        .unwrap();
    let before = store.view();
    assert_eq!(all_rows(&before, Table::Due).len(), 100);

    store
        .commit(&WriteSet(vec![change(450, true), change(950, false)]), &[])
        .unwrap();

    assert_eq!(all_rows(&store.view(), Table::Due).len(), 100);
    assert_eq!(all_rows(&before, Table::Due).len(), 100);
    store.flush().unwrap();
    let kept = all_rows(&store, Table::Due);
    assert_eq!((kept.len(), &kept[0].0), (100, &450u32.to_be_bytes().to_vec()));
    assert!(store.get(Table::Due, &450u32.to_be_bytes()).unwrap().is_some());
}

#[test]
fn compaction_corruption_is_not_disk_failure() {
    let (_dir, store) = temp_store();
    let table = Table::ALL[0];
    for round in ["a", "b"] {
        let row = |key: u32| put(table, key.to_be_bytes(), format!("{round}-{key}"));
        store
            .commit(&WriteSet((0..5_000).map(row).collect()), &[])
            .unwrap();
        store.flush().unwrap();
    }
    let path = store.path();
    drop(store);
    let tables = fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path());
    let mut tables: Vec<PathBuf> = tables
        .filter(|path| path.extension().is_some_and(|kind| kind == "sst"))
        .collect();
    tables.sort_by_key(|path| fs::metadata(path).unwrap().len());
    let damaged = tables.last().unwrap();
    let mut bytes = fs::read(damaged).unwrap();
    bytes[2_000] ^= 1;
    fs::write(damaged, bytes).unwrap();

    let store = open(&path);
    let (column_family, _) = family_and_prefix(table);
    store.db.compact_range_cf(
        &store.db.expect_handle(column_family),
        None::<&[u8]>,
        None::<&[u8]>,
    );
    let failed = store.properties().unwrap().background_errors;
    let errors = [
        store.check_background_errors(failed).unwrap_err(),
        store.flush().unwrap_err(),
    ];

    for error in errors {
        let StoreError::Io { source, .. } = &error else {
            panic!("{error:?}");
        };
        assert_eq!(source.kind(), std::io::ErrorKind::InvalidData, "{error:?}");
        let name = damaged.file_name().unwrap().to_string_lossy().into_owned();
        assert!(source.to_string().contains(&name), "{source}");
    }
}

#[test]
fn truncated_manifest_is_reported_as_corruption() {
    let (_dir, store) = temp_store();
    let path = store.path();
    drop(store);
    let manifest = fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path());
    let manifest = manifest
        .into_iter()
        .find(|path| path.to_string_lossy().contains("MANIFEST"))
        .unwrap();
    let whole = fs::read(&manifest).unwrap();

    for bytes in [248, whole.len() / 2] {
        fs::write(&manifest, &whole[..bytes]).unwrap();
        let error = RocksStore::open_existing(&path, &RocksOptions::default())
            .err()
            .unwrap();

        let StoreError::Io { operation, source } = &error else {
            panic!("{error:?}");
        };
        assert_eq!(source.kind(), std::io::ErrorKind::InvalidData, "{error:?}");
        assert!(format!("{operation} {source}").contains("MANIFEST"), "{error:?}");
    }
}
