//! Tests that a rewrite removes old rows from the files, and keeps all others.

use std::hash::{DefaultHasher, Hasher};

use super::*;

const TABLES: [Table; 3] = [Table::Events, Table::Attempts, Table::DeadLetters];

/// Returns an incompressible value for `key`. The values of odd keys are large enough to be stored in blob files.
fn incompressible_value(key: u8) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    let words = (0..[32, 512][usize::from(key % 2)]).flat_map(|_| {
        hasher.write_u8(key);
        hasher.finish().to_le_bytes()
    });
    words.collect()
}

fn is_on_disk(store: &RocksStore, key: u8, except: &[PathBuf]) -> bool {
    let marker = &incompressible_value(key)[100..132];
    let paths = fs::read_dir(store.path())
        .unwrap()
        .map(|file| file.unwrap().path());
    let mut files = paths.filter(|path| !except.contains(path)).flat_map(fs::read);
    files.any(|bytes| bytes.windows(marker.len()).any(|window| window == marker))
}

fn rewrite_tables(store: &RocksStore) -> Result<Vec<PathBuf>, StoreError> {
    let mut replaced = Vec::new();
    for step in store.plan_table_rewrite(&TABLES)? {
        replaced.extend(store.rewrite(&step)?.replaced);
    }
    Ok(replaced)
}

#[test]
fn rewrite_purges_old_rows_after_views_close() {
    let (dir, store) = temp_store();
    let rows = (0..20).flat_map(|key| TABLES.map(|table| put(table, [key], incompressible_value(key))));
    store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    let view = store.view();
    let erased = (0..2).flat_map(|key| TABLES.map(|table| put(table, [key], "")));
    store.commit(&WriteSet(erased.collect()), &[]).unwrap();
    let replaced = rewrite_tables(&store).unwrap();
    assert!(store.has_open_view_before(store.last_commit_sequence()).unwrap());
    assert!(is_on_disk(&store, 0, &replaced) && is_on_disk(&store, 1, &replaced));

    drop(view);
    assert!(!store.has_open_view_before(store.last_commit_sequence()).unwrap());
    let replaced = rewrite_tables(&store).unwrap();

    drop(store);
    assert!(replaced.iter().all(|path| !path.exists()));
    let store = open(&dir.path().join("db"));
    assert!(!is_on_disk(&store, 0, &[]) && !is_on_disk(&store, 1, &[]));
    let kept: Vec<Row> = (2..20)
        .map(|key| (vec![key], incompressible_value(key)))
        .collect();
    assert!(TABLES.iter().all(|table| all_rows(&store, *table)[2..] == kept));
}

#[test]
fn cancelled_rewrite_fails_without_data_loss() {
    let (dir, store) = temp_store();
    let rows = (0..200).map(|key| put(Table::Events, [key], incompressible_value(key)));
    store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    store.flush().unwrap();

    std::thread::scope(|scope| {
        scope.spawn(|| while rewrite_tables(&store).is_ok() {});
        while store.properties().unwrap().background_jobs == 0 {
            std::thread::yield_now();
        }
        store.cancel_rewrites();
    });

    drop(store);
    assert_eq!(all_rows(&open(&dir.path().join("db")), Table::Events).len(), 200);
}
