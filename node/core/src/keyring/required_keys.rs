//! Finds the encryption keys that are needed to decrypt the data in a state. A key's name consists of its id and a
//! fingerprint, which distinguishes different keys that have the same id.

use std::collections::BTreeSet;

use bytes::Bytes;
use pushrail_machine::query::{self, config, working_keys};
use pushrail_machine::store::{StoreError, StoreReader};

use super::{Keyring, sealing_key_name};

/// Rows per read.
const PAGE_ROWS: usize = 1000;

/// Returns the names of the encryption keys in use for stored credentials, the keys of private events and the issuer's
/// signing keys.
pub fn key_names_in_use(view: &dyn StoreReader) -> Result<BTreeSet<String>, StoreError> {
    let mut names = BTreeSet::new();
    let mut note = |sealed: &Bytes| names.extend(sealing_key_name(sealed).map(str::to_owned));
    query::issuer(view)?.keys.iter().for_each(|key| note(&key.sealed));
    let mut after = None;
    loop {
        let (rows, next) = config::all_destinations(view, after.as_deref(), PAGE_ROWS)?;
        for (_, _, destination) in &rows {
            note(&destination.spec.credential);
            destination
                .previous
                .iter()
                .for_each(|previous| note(&previous.credential));
        }
        after = next;
        if after.is_none() {
            break;
        }
    }
    let mut after = None;
    loop {
        let mut keys = working_keys::list_decryption_keys(view, after.as_ref(), PAGE_ROWS)?;
        keys.iter().for_each(|key| note(&key.sealed));
        after = keys.pop();
        if after.is_none() {
            return Ok(names);
        }
    }
}

impl Keyring {
    /// Returns the names in `needed` whose keys are not in the keyring.
    pub fn missing_keys(&self, needed: &BTreeSet<String>) -> Vec<String> {
        let lacks = |name: &&String| self.keys.iter().all(|key| key.name != **name);
        needed.iter().filter(lacks).cloned().collect()
    }
}
