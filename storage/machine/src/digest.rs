//! Computes a digest of the whole state or of a slice, so that nodes can check that their rows are equal.
//!
//! Invariant: a digest depends only on the rows, and is the same in every version. A node whose digest differs stops.

use std::fmt;
use std::ops::ControlFlow;

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use crate::store::{KeyRange, StoreError, StoreReader, Table};

/// Every slice includes this many tables from the start of [`Table::ALL`]. They are small, and hold the settings and
/// shard owners that all deliveries depend on.
const SETTINGS_TABLES: usize = 7;

/// The XXH3 hash of a sequence of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateDigest(pub u128);

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Computes the digest of a whole state: every row of every table, in order.
pub fn digest(read: &dyn StoreReader) -> Result<StateDigest, StoreError> {
    let mut hash = Xxh3::new();
    for (number, table) in (0u8..).zip(Table::ALL) {
        read.scan(table, KeyRange::prefix(&[]), &mut |key, value| {
            hash_row(&mut hash, number, key, value);
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(StateDigest(hash.digest128()))
}

/// Computes the digest of a slice: up to `bytes` of the settings, and `bytes` of the rows from `position` on. Each of
/// the two parts ends with the row that reaches the limit. Also returns the position of the next slice.
///
/// A position is a table's number followed by the last key read. It is empty at the start and at the end of the state.
pub fn slice_digest(
    read: &dyn StoreReader,
    position: &[u8],
    bytes: u64,
) -> Result<(StateDigest, Bytes), StoreError> {
    let mut hash = Xxh3::new();
    hash_rows(&mut hash, read, SETTINGS_TABLES, &[], bytes)?;
    let next = hash_rows(&mut hash, read, Table::ALL.len(), position, bytes)?;
    Ok((StateDigest(hash.digest128()), next))
}

/// Hashes `bytes` of the rows in the first `table_count` tables, starting at `position`. Returns the next position.
fn hash_rows(
    hash: &mut Xxh3,
    read: &dyn StoreReader,
    table_count: usize,
    position: &[u8],
    mut bytes: u64,
) -> Result<Bytes, StoreError> {
    let first = position.first().copied().unwrap_or(0);
    let mut end = position.get(1..).map(<[u8]>::to_vec);
    for (number, table) in (0u8..).zip(Table::ALL).take(table_count).skip(first.into()) {
        // Order: read each table backwards. New rows have higher keys, so slices that moved forwards might never get
        // past a busy tenant.
        let range = KeyRange {
            end: end.take(),
            ..KeyRange::prefix(&[]).descending()
        };
        let mut next = None;
        read.scan(table, range, &mut |key, value| {
            hash_row(hash, number, key, value);
            bytes = bytes.saturating_sub(u64::try_from(key.len() + value.len()).unwrap_or(u64::MAX));
            if bytes > 0 {
                return Ok(ControlFlow::Continue(()));
            }
            next = Some([&[number], key].concat());
            Ok(ControlFlow::Break(()))
        })?;
        if let Some(next) = next {
            return Ok(next.into());
        }
    }
    Ok(Bytes::new())
}

fn hash_row(hash: &mut Xxh3, table: u8, key: &[u8], value: &[u8]) {
    // Length prefixes ensure that different states never produce the same byte stream.
    hash.update(&[table]);
    hash.update(&length_prefix(key));
    hash.update(key);
    hash.update(&length_prefix(value));
    hash.update(value);
}

fn length_prefix(bytes: &[u8]) -> [u8; 8] {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX).to_be_bytes()
}
