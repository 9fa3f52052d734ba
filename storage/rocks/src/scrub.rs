//! Reads the whole database in steps, to find corruption in data that nothing else reads. The checksums of all blocks
//! and blob values are verified on the way.

use pushrail_machine::store::StoreError;

use crate::error::read_error;
use crate::layout::Family;
use crate::store::RocksStore;
use crate::view::{family, read_options};

/// The position of a scrub, a scan of the whole database for corruption. The default is the start of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubPlace {
    family: usize,
    next: Vec<u8>,
}

/// The result of one step of a scrub, if the step found no corruption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scrubbed {
    /// The bytes of keys and values that were read.
    pub bytes: u64,
    /// Where the scrub continues, or `None` if it is complete.
    pub next: Option<ScrubPlace>,
}

impl RocksStore {
    /// Reads about `bytes_max` bytes, starting at `place`, and verifies their checksums. The reads do not fill the
    /// block cache.
    pub fn scrub(&self, place: &ScrubPlace, bytes_max: u64) -> Result<Scrubbed, StoreError> {
        let Some(lies) = Family::ALL.get(place.family).copied() else {
            return Ok(Scrubbed { bytes: 0, next: None });
        };
        let mut options = read_options();
        options.fill_cache(false);
        let mut rows = self.db().raw_iterator_cf_opt(family(self.db(), lies), options);
        rows.seek(&place.next);
        let mut bytes = 0;
        while let Some((key, value)) = rows.item() {
            if bytes >= bytes_max {
                let next = ScrubPlace {
                    family: place.family,
                    next: key.to_vec(),
                };
                return Ok(Scrubbed {
                    bytes,
                    next: Some(next),
                });
            }
            bytes += (key.len() + value.len()) as u64;
            rows.next();
        }
        rows.status().map_err(read_error(
            self.db().path(),
            format!("scan the state for corruption ({})", lies.name()),
        ))?;
        Ok(Scrubbed {
            bytes,
            next: Some(ScrubPlace {
                family: place.family + 1,
                next: Vec::new(),
            }),
        })
    }
}
