//! Tests that the space of deleted rows is freed without further writes, and within the space that the caller allows.

use super::*;
use crate::reclaim::Reclaimed;

const MIB: u64 = 1024 * 1024;

/// Writes 4 MiB of incompressible rows and flushes them into a new file. The first byte of each key is a tenant number
/// from 0 to 3.
fn fill(store: &RocksStore, table: Table, file: u8, row_bytes: u64) {
    let mut dice = Dice(u64::from(file) + 1);
    let rows = (0..4 * MIB / row_bytes).map(|row| {
        let value = (0..row_bytes).map(|_| u8::try_from(dice.below(256)).unwrap());
        let key = [&[u8::try_from(row % 4).unwrap(), file][..], &row.to_be_bytes()].concat();
        put(table, key, value.collect::<Vec<u8>>())
    });
    store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    store.flush().unwrap();
}

/// Deletes the rows of all tenants whose number is below `tenants`.
fn delete(store: &RocksStore, table: Table, tenants: u8) {
    let (start, end) = (vec![0], vec![tenants]);
    let change = WriteOp::DeleteRange { table, start, end };
    store.commit(&WriteSet(vec![change]), &[]).unwrap();
}

fn mebibytes(store: &RocksStore) -> u64 {
    let sizes = store.properties().unwrap();
    (sizes.table_bytes + sizes.blob_bytes) / MIB
}

fn compact(store: &RocksStore, of: Family, room_bytes: u64) -> Reclaimed {
    store.compact_deleted(of, store.sequence(), room_bytes).unwrap()
}

#[test]
fn table_files_shrink_if_their_live_rows_fit_into_the_room() {
    for table in [Table::Events, Table::Attempts, Table::Deliveries] {
        let (_dir, store) = fresh();
        let (of, _) = place(table);
        fill(&store, table, 0, 256);
        assert!(!store.has_deletions(of));

        delete(&store, table, 3);

        assert_eq!(compact(&store, of, 2 * MIB), Reclaimed::NoRoom);
        assert!(store.has_deletions(of));
        assert_eq!(compact(&store, of, 3 * MIB), Reclaimed::Done);
        assert!(!store.has_deletions(of));
        assert_eq!((mebibytes(&store), all(&store, table).len()), (1, 4096));
    }
}

#[test]
fn partly_deleted_blob_files_are_rewritten_in_steps_that_fit() {
    let (_dir, store) = fresh();
    (0..3).for_each(|file| fill(&store, Table::Events, file, 64 * 1024));
    delete(&store, Table::Events, 1);
    let kept = all(&store, Table::Events);
    assert_eq!(compact(&store, Family::Events, 2 * MIB), Reclaimed::Done);

    assert_eq!(store.collect_blobs(2, u64::MAX).unwrap(), Reclaimed::Skipped);
    assert_eq!(store.collect_blobs(4, 3 * MIB).unwrap(), Reclaimed::NoRoom);
    for left in [11, 10, 9] {
        assert_eq!(store.collect_blobs(4, 5 * MIB).unwrap(), Reclaimed::Done);
        assert_eq!(mebibytes(&store), left);
    }

    assert_eq!(store.collect_blobs(4, 5 * MIB).unwrap(), Reclaimed::Skipped);
    assert!(all(&store, Table::Events) == kept);
}

#[test]
fn deletions_from_before_a_restart_are_compacted() {
    let (dir, store) = fresh();
    fill(&store, Table::Events, 0, 64 * 1024);
    delete(&store, Table::Events, 4);
    store.flush().unwrap();
    drop(store);

    let store = open(&dir.path().join("db"));

    assert!(store.has_deletions(Family::Events));
    assert_eq!(compact(&store, Family::Events, 2 * MIB), Reclaimed::Done);
    assert_eq!(mebibytes(&store), 0);
}

#[test]
fn an_event_that_loses_its_payload_counts_as_a_deletion() {
    let (_dir, store) = fresh();
    let rows = vec![put(Table::Events, [1], ""), put(Table::RetainedEvents, [1], "")];

    store.commit(&WriteSet(rows), &[]).unwrap();

    assert!(store.has_deletions(Family::Events));
}
