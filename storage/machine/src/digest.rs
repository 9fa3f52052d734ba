//! Computes a digest of the whole state, so that nodes can check that all their rows are equal.

use std::fmt;
use std::ops::ControlFlow;

use xxhash_rust::xxh3::Xxh3;

use crate::store::{KeyRange, StoreError, StoreReader, Table};

/// A digest of the whole state: the XXH3 hash of every row of every table, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateDigest(pub u128);

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Computes the digest of a state.
pub fn digest(read: &dyn StoreReader) -> Result<StateDigest, StoreError> {
    let mut hash = Xxh3::new();
    for (number, table) in (0u8..).zip(Table::ALL) {
        read.scan(table, KeyRange::prefix(&[]), &mut |key, value| {
            // Length prefixes ensure that different states never produce the same byte stream.
            hash.update(&[number]);
            hash.update(&length_prefix(key));
            hash.update(key);
            hash.update(&length_prefix(value));
            hash.update(value);
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(StateDigest(hash.digest128()))
}

fn length_prefix(bytes: &[u8]) -> [u8; 8] {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX).to_be_bytes()
}
