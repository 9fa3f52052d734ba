//! Converts RocksDB's errors to [`StoreError`]s. After any of them, the node stops and recovers from its Raft log.

use std::io;
use std::path::Path;

use pushrail_machine::store::StoreError;

use crate::blobs;

/// Like [`store_error_mapper`], but for a read of the database in `dir`. If RocksDB reports corruption without naming a file,
/// the conversion searches for the corrupt blob file and adds its name to the error. It does not search a large store,
/// because the node keeps serving until the error is reported.
pub(crate) fn read_error_mapper(
    dir: &Path,
    operation: impl Into<String>,
) -> impl FnOnce(rocksdb::Error) -> StoreError {
    let operation = operation.into();
    move |error| {
        let text = error.as_ref();
        let named = text.contains(".sst") || text.contains(".blob");
        let damaged = error.kind() == rocksdb::ErrorKind::Corruption && !named;
        if damaged && !blobs::is_quick_to_search(dir) {
            return store_error_mapper(format!(
                "{operation} (a blob file in {} is damaged)",
                dir.display()
            ))(error);
        }
        let operation = match (damaged, damaged.then(|| blobs::find_corrupt_file(dir)).flatten()) {
            (true, Some((path, offset))) => {
                format!("{operation} ({} is damaged at byte {offset})", path.display())
            }
            // Every blob file passes its own checksums, yet RocksDB reports corruption. One of the files must have been
            // replaced by a different, intact file.
            (true, None) => match blobs::format_file_names(dir) {
                Some(names) => format!("{operation} (one of {names} was replaced by a different file)"),
                None => operation,
            },
            (false, _) => operation,
        };
        store_error_mapper(operation)(error)
    }
}

/// Returns a function that converts a RocksDB error, with `operation` as the operation that failed.
pub(crate) fn store_error_mapper(operation: impl Into<String>) -> impl FnOnce(rocksdb::Error) -> StoreError {
    let operation = operation.into();
    move |error| {
        let text = error.as_ref();
        // The original column families are created with the database, so a missing one means that the MANIFEST file
        // is truncated.
        let is_truncated = text.contains("Column family not found");
        let is_missing = is_truncated || text.contains("No such file") || text.contains("does not exist");
        let operation = if is_truncated {
            format!("{operation} (its MANIFEST is truncated)")
        } else {
            operation
        };
        let kind = match error.kind() {
            // The store never removes a file that it still needs, so a missing file counts as corruption.
            _ if is_missing => io::ErrorKind::InvalidData,
            rocksdb::ErrorKind::Corruption => io::ErrorKind::InvalidData,
            rocksdb::ErrorKind::NotFound
            | rocksdb::ErrorKind::NotSupported
            | rocksdb::ErrorKind::InvalidArgument
            | rocksdb::ErrorKind::IOError
            | rocksdb::ErrorKind::MergeInProgress
            | rocksdb::ErrorKind::Incomplete
            | rocksdb::ErrorKind::ShutdownInProgress
            | rocksdb::ErrorKind::TimedOut
            | rocksdb::ErrorKind::Aborted
            | rocksdb::ErrorKind::Busy
            | rocksdb::ErrorKind::Expired
            | rocksdb::ErrorKind::TryAgain
            | rocksdb::ErrorKind::CompactionTooLarge
            | rocksdb::ErrorKind::ColumnFamilyDropped
            | rocksdb::ErrorKind::Unknown => io::ErrorKind::Other,
        };
        StoreError::Io {
            operation,
            source: io::Error::new(kind, error),
        }
    }
}
