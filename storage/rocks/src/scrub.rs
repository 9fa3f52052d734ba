//! Reads the whole database in steps, to find corruption in data that nothing else reads. The checksums of all blocks
//! and blob values are verified on the way.

use pushrail_machine::store::StoreError;

use crate::error::read_error_mapper;
use crate::layout::TableFamily;
use crate::store::RocksStore;
use crate::view::{family_handle, read_options};

/// The position of a scrub, a scan of the whole database for corruption. The default is the start of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubCursor {
    family: usize,
    next: Vec<u8>,
}

/// The result of one step of a scrub, if the step found no corruption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScrubProgress {
    /// The bytes of keys and values that were read.
    pub bytes: u64,
    /// Where the scrub continues, or `None` if it is complete.
    pub next: Option<ScrubCursor>,
}

impl RocksStore {
    /// Reads about `bytes_max` bytes, starting at `cursor`, and verifies their checksums. The reads do not fill the
    /// block cache.
    pub fn scrub(&self, cursor: &ScrubCursor, bytes_max: u64) -> Result<ScrubProgress, StoreError> {
        let Some(column_family) = TableFamily::ALL.get(cursor.family).copied() else {
            return Ok(ScrubProgress { bytes: 0, next: None });
        };
        let mut options = read_options();
        options.fill_cache(false);
        let mut rows = self
            .db()
            .raw_iterator_cf_opt(family_handle(self.db(), column_family), options);
        rows.seek(&cursor.next);
        let mut bytes = 0;
        while let Some((key, value)) = rows.item() {
            if bytes >= bytes_max {
                let next = ScrubCursor {
                    family: cursor.family,
                    next: key.to_vec(),
                };
                return Ok(ScrubProgress {
                    bytes,
                    next: Some(next),
                });
            }
            bytes += (key.len() + value.len()) as u64;
            rows.next();
        }
        rows.status().map_err(read_error_mapper(
            self.db().path(),
            format!("scan the state for corruption ({})", column_family.name()),
        ))?;
        Ok(ScrubProgress {
            bytes,
            next: Some(ScrubCursor {
                family: cursor.family + 1,
                next: Vec::new(),
            }),
        })
    }
}
