//! Tests that a view always reads the values of its own commit, even when the row cache holds newer values.

use super::*;

const TABLES: [Table; 2] = [Table::Tenants, Table::MinuteCounts];

#[test]
fn views_are_isolated_from_cache_updates() {
    let (_dir, store) = temp_store();
    let mut rng = TestRng(0xcac4e);
    let mut map = MemoryStore::default();
    let mut views = Vec::new();

    for round in 0..2000_u32 {
        let table = TABLES[rng.next_below(2)];
        let key = vec![u8::try_from(rng.next_below(6)).unwrap()];
        let changes = WriteSet(vec![match rng.next_below(20) {
            0 => WriteOp::DeleteRange {
                table,
                start: key,
                end: vec![4],
            },
            1..=5 => WriteOp::Delete { table, key },
            _ => put(table, key, round.to_string()),
        }]);
        store
            .commit(&changes, &[(b"round", round.to_string().into())])
            .unwrap();
        map.commit(&changes);
        views.push((round, store.view(), map.clone()));

        for _ in 0..6 {
            let (round, view, map) = &views[views.len() - 1 - rng.next_below(views.len().min(12))];
            let table = TABLES[rng.next_below(2)];
            let key = [u8::try_from(rng.next_below(6)).unwrap()];
            assert_eq!(
                view.get(table, &key).unwrap(),
                map.get(table, &key).unwrap(),
                "{round}"
            );
            assert_eq!(
                view.read_metadata_row(b"round").unwrap().unwrap(),
                round.to_string()
            );
        }
    }
}

#[test]
fn concurrent_readers_see_atomic_commits() {
    let (_dir, store) = temp_store();
    let commit = |number: u32| {
        let rows = [Table::Tenants, Table::Events].map(|table| put(table, "key", number.to_string()));
        store.commit(&WriteSet(rows.into()), &[]).unwrap();
    };

    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (0..5000).for_each(commit));
        while !writer.is_finished() {
            let view = store.view();
            let [cached, stored] =
                [Table::Tenants, Table::Events].map(|table| view.get(table, b"key").unwrap());
            assert_eq!(cached, stored);
        }
    });
}

#[test]
fn open_view_keeps_store_in_use() {
    let (_dir, store) = temp_store();
    assert!(!store.is_in_use());

    let view = store.view();
    assert!(store.is_in_use());
    store
        .commit(&WriteSet(vec![put(Table::Meta, "key", "")]), &[])
        .unwrap();
    assert!(store.is_in_use());

    drop(view);
    assert!(!store.is_in_use());
}
