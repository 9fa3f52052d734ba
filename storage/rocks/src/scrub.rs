//! Reads the whole database in steps, to find corruption in data that nothing else reads. The checksums of all blocks
//! and blob values are verified on the way.

use pushrail_machine::store::StoreError;

use crate::error::read_error_mapper;
use crate::layout::TableFamily;
use crate::store::RocksStore;
use crate::view::read_options;

/// The position of a scrub, a scan of the whole database for corruption. The default is the start of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubCursor {
    family: Option<TableFamily>,
    next: Vec<u8>,
}

impl ScrubCursor {
    /// Encodes the position.
    pub fn to_bytes(&self) -> Vec<u8> {
        let name = self.family.map(TableFamily::name).unwrap_or_default();
        [name.as_bytes(), &[0], &self.next].concat()
    }

    /// Decodes a position. Anything else gives the start of the database.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let mut parts = bytes.splitn(2, |byte| *byte == 0);
        let family = parts
            .next()
            .and_then(|name| TableFamily::from_name(str::from_utf8(name).ok()?));
        let next = family.and(parts.next()).unwrap_or_default().to_vec();
        Self { family, next }
    }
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
        // The cursor's era may have been dropped since the last step.
        let families = self
            .families()
            .into_iter()
            .filter(|family| Some(*family) >= cursor.family);
        let mut families = families.filter_map(|family| Some((family, self.db().handle(family)?)));
        let Some((column_family, handle)) = families.next() else {
            return Ok(ScrubProgress { bytes: 0, next: None });
        };
        let mut options = read_options();
        options.fill_cache(false);
        let mut rows = self.db().raw_iterator_cf_opt(&handle, options);
        rows.seek(if cursor.family == Some(column_family) {
            cursor.next.as_slice()
        } else {
            &[]
        });
        let mut bytes = 0;
        while let Some((key, value)) = rows.item() {
            if bytes >= bytes_max {
                let next = ScrubCursor {
                    family: Some(column_family),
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
            next: families.next().map(|(family, _)| ScrubCursor {
                family: Some(family),
                next: Vec::new(),
            }),
        })
    }
}
