//! Tests that the space of deleted rows is freed without further writes, and within the space that the caller allows.

use super::*;
use crate::reclaim::ReclaimOutcome;

const MIB: u64 = 1024 * 1024;

/// Writes 4 MiB of incompressible rows and flushes them into a new file. The first byte of each key is a tenant number
/// from 0 to 3.
fn write_table_file(store: &RocksStore, table: Table, file: u8, row_bytes: u64) {
    let mut rng = TestRng(u64::from(file) + 1);
    let rows = (0..4 * MIB / row_bytes).map(|row| {
        let value = (0..row_bytes).map(|_| u8::try_from(rng.next_below(256)).unwrap());
        let key = [&[u8::try_from(row % 4).unwrap(), file][..], &row.to_be_bytes()].concat();
        put(table, key, value.collect::<Vec<u8>>())
    });
    store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    store.flush().unwrap();
}

/// Deletes the rows of all tenants whose number is below `tenants`.
fn delete_tenant_rows(store: &RocksStore, table: Table, tenants: u8) {
    let start = vec![0];
    let end = vec![tenants];
    let change = WriteOp::DeleteRange { table, start, end };
    store.commit(&WriteSet(vec![change]), &[]).unwrap();
}

fn disk_usage_mib(store: &RocksStore) -> u64 {
    let sizes = store.properties().unwrap();
    (sizes.table_bytes + sizes.blob_bytes) / MIB
}

fn compact(store: &RocksStore, column_family: TableFamily, available_bytes: u64) -> ReclaimOutcome {
    store
        .compact_deleted(column_family, store.last_commit_sequence(), available_bytes)
        .unwrap()
}

#[test]
fn table_files_shrink_when_space_allows() {
    for table in [Table::Events, Table::Attempts, Table::Deliveries] {
        let (_dir, store) = temp_store();
        let (column_family, _) = family_and_prefix(table);
        write_table_file(&store, table, 0, 256);
        assert!(!store.has_new_deletions(column_family));

        delete_tenant_rows(&store, table, 3);

        assert_eq!(
            compact(&store, column_family, 2 * MIB),
            ReclaimOutcome::InsufficientSpace
        );
        assert!(store.has_new_deletions(column_family));
        assert_eq!(compact(&store, column_family, 3 * MIB), ReclaimOutcome::Done);
        assert!(!store.has_new_deletions(column_family));
        assert_eq!((disk_usage_mib(&store), all_rows(&store, table).len()), (1, 4096));
    }
}

#[test]
fn blob_rewrite_steps_fit_available_space() {
    let (_dir, store) = temp_store();
    (0..3).for_each(|file| write_table_file(&store, Table::Events, file, 64 * 1024));
    delete_tenant_rows(&store, Table::Events, 1);
    let kept = all_rows(&store, Table::Events);
    assert_eq!(
        compact(&store, TableFamily::Events, 2 * MIB),
        ReclaimOutcome::Done
    );

    assert_eq!(
        store
            .collect_blob_garbage(TableFamily::Events, 2, u64::MAX)
            .unwrap(),
        ReclaimOutcome::Skipped
    );
    assert_eq!(
        store
            .collect_blob_garbage(TableFamily::Events, 4, 3 * MIB)
            .unwrap(),
        ReclaimOutcome::InsufficientSpace
    );
    for left in [11, 10, 9] {
        assert_eq!(
            store
                .collect_blob_garbage(TableFamily::Events, 4, 5 * MIB)
                .unwrap(),
            ReclaimOutcome::Done
        );
        assert_eq!(disk_usage_mib(&store), left);
    }

    assert_eq!(
        store
            .collect_blob_garbage(TableFamily::Events, 4, 5 * MIB)
            .unwrap(),
        ReclaimOutcome::Skipped
    );
    assert!(all_rows(&store, Table::Events) == kept);
}

#[test]
fn deletions_before_restart_are_compacted() {
    let (dir, store) = temp_store();
    write_table_file(&store, Table::Events, 0, 64 * 1024);
    delete_tenant_rows(&store, Table::Events, 4);
    store.flush().unwrap();
    drop(store);

    let store = open(&dir.path().join("db"));

    assert!(store.has_new_deletions(TableFamily::Events));
    assert_eq!(
        compact(&store, TableFamily::Events, 2 * MIB),
        ReclaimOutcome::Done
    );
    assert_eq!(disk_usage_mib(&store), 0);
}

#[test]
fn stripped_payload_counts_as_deletion() {
    let (_dir, store) = temp_store();
    let rows = vec![put(Table::Events, [1], ""), put(Table::RetainedEvents, [1], "")];

    store.commit(&WriteSet(rows), &[]).unwrap();

    assert!(store.has_new_deletions(TableFamily::Events));
}
