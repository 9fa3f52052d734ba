//! Lists and measures the files of a column family.
//!
//! This parses text properties, because RocksDB's C interface has no other way to describe blob files, or to list the
//! files of only one family.

use std::collections::BTreeMap;

use pushrail_machine::store::StoreError;
use rocksdb::properties;

use crate::error::store_error_mapper;
use crate::layout::TableFamily;
use crate::store::RocksStore;

/// The names and sizes of some files.
pub type FileSizes = BTreeMap<String, u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlobFile {
    number: u64,
    pub(crate) live_bytes: u64,
    pub(crate) garbage_bytes: u64,
}

impl RocksStore {
    /// Returns the size of a family's table files.
    pub fn sst_file_bytes(&self, family: TableFamily) -> Result<u64, StoreError> {
        self.int_property(Some(family), properties::LIVE_SST_FILES_SIZE)
    }

    /// Returns the size of a family's blob files. A finished era is sealed when it has none.
    pub fn blob_file_bytes(&self, family: TableFamily) -> Result<u64, StoreError> {
        self.int_property(Some(family), c"rocksdb.live-blob-file-size")
    }

    /// Returns a number that changes whenever a family's files do.
    pub fn file_version(&self, family: TableFamily) -> Result<u64, StoreError> {
        self.int_property(Some(family), properties::CURRENT_SUPER_VERSION_NUMBER)
    }

    /// Lists a family's table and blob files.
    pub fn file_sizes(&self, family: TableFamily) -> Result<FileSizes, StoreError> {
        let text = self.text_property(family, properties::SSTABLES)?;
        let tables = text.lines().filter_map(|line| {
            let number = number_after(line.strip_prefix(' ')?, "")?;
            Some((format!("{number:06}.sst"), number_after(line, ":")?))
        });
        let blobs = text.lines().filter_map(parse_blob_file);
        let blobs = blobs.map(|file| {
            (
                format!("{:06}.blob", file.number),
                file.live_bytes + file.garbage_bytes,
            )
        });
        Ok(tables.chain(blobs).collect())
    }

    /// Lists a family's blob files, oldest first.
    pub(crate) fn blob_files(&self, family: TableFamily) -> Result<Vec<BlobFile>, StoreError> {
        let text = self.text_property(family, properties::SSTABLES)?;
        Ok(text.lines().filter_map(parse_blob_file).collect())
    }

    /// Returns the uncompressed size of all rows in a family's table files, including deleted ones. This opens every
    /// file.
    pub(crate) fn stored_row_bytes(&self, family: TableFamily) -> Result<u64, StoreError> {
        let text = self.text_property(family, properties::AGGREGATED_TABLE_PROPERTIES)?;
        let labels = ["raw key size=", "raw value size="];
        Ok(labels.iter().filter_map(|label| number_after(&text, label)).sum())
    }

    fn text_property(&self, family: TableFamily, name: &properties::PropName) -> Result<String, StoreError> {
        let Some(handle) = self.db().handle(family) else {
            return Ok(String::new());
        };
        let text = self.db().property_value_cf(&handle, name);
        Ok(text
            .map_err(store_error_mapper("list the state's files"))?
            .unwrap_or_default())
    }
}

/// Returns the size of the files that are in `after`, but not in `before`.
pub fn added_bytes(before: &FileSizes, after: &FileSizes) -> u64 {
    let added = after.iter().filter(|(name, _)| !before.contains_key(*name));
    added.map(|(_, bytes)| bytes).sum()
}

fn parse_blob_file(line: &str) -> Option<BlobFile> {
    let garbage_bytes = number_after(line, "garbage_blob_bytes: ")?;
    Some(BlobFile {
        number: number_after(line, "blob_file_number: ")?,
        live_bytes: number_after(line, "total_blob_bytes: ")?.saturating_sub(garbage_bytes),
        garbage_bytes,
    })
}

fn number_after(text: &str, label: &str) -> Option<u64> {
    let (_, rest) = text.split_once(label)?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
