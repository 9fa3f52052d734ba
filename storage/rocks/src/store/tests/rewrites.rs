//! Tests that a rewrite removes old rows from the files, and keeps all others.

use std::hash::{DefaultHasher, Hasher};

use super::*;

const TABLES: [Table; 3] = [Table::Events, Table::Attempts, Table::DeadLetters];

/// Returns an incompressible value for `key`. The values of odd keys are large enough to be stored in blob files.
fn value(key: u8) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    let words = (0..[32, 512][usize::from(key % 2)]).flat_map(|_| {
        hasher.write_u8(key);
        hasher.finish().to_le_bytes()
    });
    words.collect()
}

fn on_disk(store: &RocksStore, key: u8, except: &[PathBuf]) -> bool {
    let marker = &value(key)[100..132];
    let paths = fs::read_dir(store.path())
        .unwrap()
        .map(|file| file.unwrap().path());
    let mut files = paths.filter(|path| !except.contains(path)).flat_map(fs::read);
    files.any(|bytes| bytes.windows(marker.len()).any(|window| window == marker))
}

#[test]
fn former_rows_leave_bottommost_files_and_blob_files_once_their_view_has_ended() {
    let (dir, store) = fresh();
    let rows = (0..20).flat_map(|key| TABLES.map(|table| put(table, [key], value(key))));
    store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    let view = store.view();
    let erased = (0..2).flat_map(|key| TABLES.map(|table| put(table, [key], "")));
    store.commit(&WriteSet(erased.collect()), &[]).unwrap();
    let replaced = store.rewrite(&TABLES).unwrap();
    assert!(store.has_view_before(store.sequence()).unwrap());
    assert!(on_disk(&store, 0, &replaced) && on_disk(&store, 1, &replaced));

    drop(view);
    assert!(!store.has_view_before(store.sequence()).unwrap());
    let replaced = store.rewrite(&TABLES).unwrap();

    drop(store);
    assert!(replaced.iter().all(|path| !path.exists()));
    let store = open(&dir.path().join("db"));
    assert!(!on_disk(&store, 0, &[]) && !on_disk(&store, 1, &[]));
    let kept: Vec<Row> = (2..20).map(|key| (vec![key], value(key))).collect();
    assert!(TABLES.iter().all(|table| all(&store, *table)[2..] == kept));
}

#[test]
fn a_cancelled_rewrite_fails_and_loses_nothing() {
    let (dir, store) = fresh();
    let rows = (0..200).map(|key| put(Table::Events, [key], value(key)));
    store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    store.flush().unwrap();

    std::thread::scope(|scope| {
        scope.spawn(|| while store.rewrite(&TABLES).is_ok() {});
        while store.properties().unwrap().background_jobs == 0 {
            std::thread::yield_now();
        }
        store.cancel_rewrites();
    });

    drop(store);
    assert_eq!(all(&open(&dir.path().join("db")), Table::Events).len(), 200);
}
