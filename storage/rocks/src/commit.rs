//! Converts the changes of a commit to one RocksDB write.

use pushrail_machine::store::{StoreError, WriteOp};
use rocksdb::WriteBatch;

use crate::database::{Database, FamilyHandle};
use crate::era::{self, Era};
use crate::error::read_error_mapper;
use crate::layout::{META, TableFamily, family_and_prefix};
use crate::rewrite::RewriteStep;
use crate::store::MetadataRows;
use crate::view::{prefixed_key, read_options};

/// Builds the write for `changes` and `meta`. In the family `without_range_tombstones`, a range is deleted row by row.
/// Such a deletion misses rows that `changes` have put before it, which a transaction never does.
pub(crate) fn build_batch(
    db: &Database,
    eras: &[Era],
    without_range_tombstones: Option<TableFamily>,
    changes: &[WriteOp],
    meta: &MetadataRows,
) -> Result<WriteBatch, StoreError> {
    let mut batch = WriteBatch::default();
    let config = db.expect_handle(TableFamily::Config);
    // Changes are sorted by table, so most of them use the same family as the one before.
    let mut last = (TableFamily::Config, FamilyHandle::clone(&config));
    let mut handle = |family: TableFamily| {
        if last.0 != family {
            last = (family, db.expect_handle(family));
        }
        FamilyHandle::clone(&last.1)
    };
    let stored = |table, key| prefixed_key(family_and_prefix(table).1, key);
    for change in changes {
        match change {
            WriteOp::Put { table, key, value } => {
                batch.put_cf(
                    &handle(era::family_for_key(eras, *table, key)),
                    stored(*table, key),
                    value,
                );
            }
            WriteOp::Delete { table, key } => {
                batch.delete_cf(
                    &handle(era::family_for_key(eras, *table, key)),
                    stored(*table, key),
                );
            }
            // RocksDB rejects a range that ends before it starts.
            WriteOp::DeleteRange { start, end, .. } if start >= end => {}
            WriteOp::DeleteRange { table, start, end } => {
                for family in era::families_for_range(eras, *table, start, Some(end)) {
                    let (start, end) = (stored(*table, start), stored(*table, end));
                    if without_range_tombstones == Some(family) {
                        delete_each_row(db, &handle(family), &start, &end, &mut batch)?;
                    } else {
                        batch.delete_range_cf(&handle(family), start, end);
                    }
                }
            }
            WriteOp::MarkErased { table, range, index } => {
                for step in RewriteStep::split(eras, *table, range) {
                    let (key, value) = step.to_marker(*index);
                    batch.put_cf(&config, key, value);
                }
            }
        }
    }
    for (key, value) in meta {
        batch.put_cf(&config, prefixed_key(META, key), value);
    }
    Ok(batch)
}

fn delete_each_row(
    db: &Database,
    family: &FamilyHandle<'_>,
    start: &[u8],
    end: &[u8],
    batch: &mut WriteBatch,
) -> Result<(), StoreError> {
    let mut options = read_options();
    options.set_iterate_upper_bound(end);
    let mut rows = db.raw_iterator_cf_opt(family, options);
    rows.seek(start);
    while let Some(key) = rows.key() {
        batch.delete_cf(family, key);
        rows.next();
    }
    rows.status()
        .map_err(read_error_mapper(db.path(), "find the rows to delete"))
}
