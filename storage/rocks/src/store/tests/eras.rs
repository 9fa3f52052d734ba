//! Tests that readers cannot see eras, and that sealing, erasure and expiry rewrite few files.

use super::*;
use crate::files::{FileSizes, added_bytes};
use crate::reclaim::ReclaimOutcome;

const TENANTS: u8 = 20;
const EVENTS_PER_DAY: u64 = 4000;

fn open_small(path: &Path) -> RocksStore {
    RocksStore::open(path, &RocksOptions::with_memory(4 << 20)).unwrap()
}

fn event_key(tenant: u8, index: u64) -> Vec<u8> {
    [&[0, 0, 0, 0, 0, tenant][..], &index.to_be_bytes()].concat()
}

fn key_of(index: u64) -> Vec<u8> {
    event_key(u8::try_from(index % u64::from(TENANTS)).unwrap(), index)
}

fn payload(index: u64) -> Vec<u8> {
    let mut rng = TestRng(index.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    (0..600)
        .map(|_| u8::try_from(rng.next_below(256)).unwrap())
        .collect()
}

fn commit(store: &RocksStore, changes: impl IntoIterator<Item = WriteOp>) {
    store
        .commit(&WriteSet(changes.into_iter().collect()), &[])
        .unwrap();
}

fn seal_all(store: &RocksStore) {
    store.flush().unwrap();
    for era in store.finished_eras() {
        store.seal_era(era, u64::MAX).unwrap();
        assert_eq!(store.blob_file_bytes(era).unwrap(), 0);
    }
}

/// Returns a store with two sealed eras and an open one. Day `n` starts at index `n * EVENTS_PER_DAY`.
fn store_of_three_days(path: &Path) -> RocksStore {
    let store = open_small(path);
    for index in EVENTS_PER_DAY..4 * EVENTS_PER_DAY {
        store.set_day(index / EVENTS_PER_DAY);
        commit(&store, [put(Table::Events, key_of(index), payload(index))]);
    }
    let oldest = store.finished_eras()[0];
    assert_eq!(
        store.seal_era(oldest, 2 << 20).unwrap(),
        ReclaimOutcome::InsufficientSpace
    );
    seal_all(&store);
    store
}

fn era_files(store: &RocksStore) -> FileSizes {
    store
        .db()
        .wait_for_compact(&rocksdb::WaitForCompactOptions::default())
        .unwrap();
    let eras = store
        .families()
        .into_iter()
        .filter(|family| family.era().is_some());
    eras.flat_map(|era| store.file_sizes(era).unwrap()).collect()
}

fn is_on_disk(path: &Path, index: u64) -> bool {
    let marker = &payload(index)[100..132];
    let mut files = fs::read_dir(path)
        .unwrap()
        .flat_map(|file| fs::read(file.unwrap().path()));
    files.any(|bytes| bytes.windows(marker.len()).any(|window| window == marker))
}

#[test]
fn store_with_eras_matches_memory_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open_small(dir.path());
    let mut model = MemoryStore::default();
    let mut rng = TestRng(7);
    let (mut eras_max, mut dropped) = (0, 0);
    for index in 1..600_usize {
        let mut bound = || {
            let mut key = event_key([0, 1, 255][rng.next_below(3)], rng.next_below(index) as u64);
            key.truncate([0, 5, 6, 6, 13, 14, 14, 14][rng.next_below(8)]);
            key
        };
        let [old, other, start, end] = std::array::from_fn(|_| bound());
        let table = [Table::Events, Table::Transformed][index % 2];
        let change = match index % 25 {
            0 => WriteOp::DeleteRange {
                table,
                start: old,
                end: other,
            },
            1..=9 => put(Table::Transformed, old, payload(index as u64)),
            _ => WriteOp::Delete { table, key: old },
        };
        let key = event_key([0, 1, 255][index % 3], index as u64);
        let mut changes = WriteSet(vec![change, put(Table::Events, key, payload(index as u64))]);
        if index == 400 {
            let clear = |table| WriteOp::DeleteRange {
                table,
                start: vec![],
                end: vec![1],
            };
            changes.0.extend([Table::Events, Table::Transformed].map(clear));
        }
        store.set_day(index as u64 / 50);
        store.commit(&changes, &[]).unwrap();
        model.commit(&changes);

        if index % 100 == 0 {
            seal_all(&store);
            let eras = store.finished_eras();
            for era in &eras {
                store
                    .compact_deleted(*era, store.last_commit_sequence(), u64::MAX)
                    .unwrap();
            }
            store.drop_empty_eras().unwrap();
            eras_max = eras_max.max(eras.len());
            dropped += eras.len() - store.finished_eras().len();
        } else if index % 100 == 70 {
            store.flush().unwrap();
            drop(store);
            store = open_small(dir.path());
        }
        assert_eq!(
            store.get(table, &start).unwrap(),
            model.get(table, &start).unwrap()
        );
        let prefix = KeyRange::prefix(&start);
        for range in [
            KeyRange {
                end: Some(end),
                ..prefix.clone()
            },
            prefix,
        ] {
            for range in [range.clone().descending(), range] {
                assert!(
                    scan_rows(&store, table, range.clone()) == scan_rows(&model, table, range),
                    "{index}"
                );
            }
        }
    }
    assert!(eras_max >= 5 && dropped >= 5, "{eras_max} {dropped}");
}

#[test]
fn erasure_rewrites_few_files_even_in_a_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let source = store_of_three_days(&dir.path().join("source"));
    let (sealed, open) = (EVENTS_PER_DAY + 5, 3 * EVENTS_PER_DAY + 5);
    for (index, event) in [(1, sealed + 10), (2, sealed), (3, open)] {
        let range = KeyRange::prefix(&key_of(event));
        let table = Table::Events;
        commit(
            &source,
            [
                put(table, key_of(event), ""),
                WriteOp::MarkErased { table, range, index },
            ],
        );
    }
    let path = dir.path().join("copy");
    source.checkpoint(&path).unwrap();

    // The first erasure counts as done.
    for (index, event, bytes_max) in [(2, sealed, 1 << 20), (3, open, 3 << 20)] {
        assert!(is_on_disk(&path, event));
        let store = open_small(&path);
        let steps = store.plan_erasure(1, index).unwrap();
        assert_eq!(steps.len(), 1);
        let rewritten = store.rewrite(&steps[0]).unwrap();
        assert!((1..bytes_max).contains(&rewritten.bytes), "{rewritten:?}");
        store.finish_erasure_step(&steps[0], index).unwrap();
        assert_eq!(store.plan_erasure(0, index).unwrap(), []);
        assert!(all_rows(&store, Table::Events) == all_rows(&source, Table::Events));
        drop(store);
        assert!(rewritten.replaced.iter().all(|file| !file.exists()));
        assert!(!is_on_disk(&path, event));
    }
}

#[test]
fn expiring_era_is_not_rewritten_and_outlives_its_views() {
    let dir = tempfile::tempdir().unwrap();
    drop(store_of_three_days(dir.path()));
    let store = open_small(dir.path());
    let oldest = store.finished_eras()[0];
    let before = era_files(&store);
    let expire_hour = |hour: u64| {
        let bound = |tenant, hour| event_key(tenant, EVENTS_PER_DAY + hour * EVENTS_PER_DAY / 24);
        let expire = |tenant| WriteOp::DeleteRange {
            table: Table::Events,
            start: bound(tenant, hour),
            end: bound(tenant, hour + 1),
        };
        commit(&store, (0..TENANTS).map(expire));
        store.flush().unwrap();
        era_files(&store);
        store.merge_late_changes().unwrap();
    };
    let reclaim = || {
        store
            .compact_deleted(oldest, store.last_commit_sequence(), u64::MAX)
            .unwrap();
        store.drop_empty_eras().unwrap();
    };
    assert!(!store.has_new_deletions(oldest));

    (0..12).for_each(expire_hour);

    let garbage = store.estimate_garbage(oldest).unwrap();
    assert!(
        (0.25..0.75).contains(&garbage.share) && garbage.read_bytes < garbage.file_bytes / 8,
        "{garbage:?}"
    );
    let view = store.view();
    (12..24).for_each(expire_hour);
    let after = era_files(&store);
    assert_eq!(added_bytes(&after, &before), 0, "a sealed file was replaced");
    assert!(
        store
            .int_property(Some(oldest), names::num_files_at_level(0))
            .unwrap()
            < 8
    );
    reclaim();
    assert_eq!(
        all_rows(&view, Table::Events).len() as u64,
        5 * EVENTS_PER_DAY / 2
    );
    drop(view);
    reclaim();
    assert!(!store.finished_eras().contains(&oldest));
    assert_eq!(all_rows(&store, Table::Events).len() as u64, 2 * EVENTS_PER_DAY);
}

#[test]
fn family_gets_no_range_tombstones_while_its_blobs_move() {
    let (_dir, store) = temp_store();
    commit(
        &store,
        (1..10).map(|index| put(Table::Events, key_of(index), payload(index))),
    );
    *store.compactions().lock_moving_blobs() = Some(TableFamily::Events);

    commit(
        &store,
        [WriteOp::DeleteRange {
            table: Table::Events,
            start: key_of(2),
            end: key_of(9),
        }],
    );

    assert_eq!(all_rows(&store, Table::Events).len(), 2);
    let deletions = store.int_property(Some(TableFamily::Events), names::NUM_DELETES_ACTIVE_MEM_TABLE);
    assert_eq!(deletions.unwrap(), 7);
}

/// When the unguarded compaction succeeds, RocksDB has fixed facebook/rocksdb#14897, and the guard can be removed.
#[test]
fn moving_blobs_avoids_the_error_of_an_empty_table_file() {
    let (table, family) = (Table::Events, TableFamily::Events);
    let bottom = rocksdb::BottommostLevelCompaction::Skip;
    let prepare = || {
        let (dir, store) = temp_store();
        // Use several levels, and give each row and tombstone its own file.
        let options = [
            ("disable_auto_compactions", "true"),
            ("max_bytes_for_level_base", "100"),
            ("target_file_size_base", "1"),
            ("max_compaction_bytes", "1"),
        ];
        store.set_options(family, &options).unwrap();
        commit(&store, [1, 3].map(|key| put(table, [key], payload(1))));
        store.compact(family, None, bottom).unwrap();
        let (start, end) = (vec![8], vec![9]);
        let deletion = WriteOp::DeleteRange { table, start, end };
        commit(&store, [deletion, put(table, [2], payload(2))]);
        (dir, store)
    };

    let (_dir, unguarded) = prepare();
    let cutoff = [("blob_garbage_collection_age_cutoff", "1")];
    unguarded.set_options(family, &cutoff).unwrap();
    let error = unguarded.compact(family, None, bottom).unwrap_err();
    assert!(format!("{error:?}").contains("while stat a file"), "{error:?}");

    let (_dir, guarded) = prepare();
    guarded.move_blobs(family, 1.0).unwrap();
    assert_eq!(all_rows(&guarded, table).len(), 3);
}
