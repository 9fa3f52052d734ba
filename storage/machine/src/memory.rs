//! An in-memory store. Tests apply log entries to it, and check that the RocksDB store behaves the same way.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::store::{Direction, KeyRange, RowVisitor, StoreError, StoreReader, Table, WriteOp, WriteSet};

/// A store with one sorted map per table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryStore {
    tables: [BTreeMap<Vec<u8>, Bytes>; Table::ALL.len()],
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self {
            tables: std::array::from_fn(|_| BTreeMap::new()),
        }
    }
}

impl MemoryStore {
    /// Applies all `changes` in order.
    pub fn commit(&mut self, changes: &WriteSet) {
        for change in &changes.0 {
            match change {
                WriteOp::Put { table, key, value } => {
                    self.tables[*table as usize].insert(key.clone(), value.clone());
                }
                WriteOp::Delete { table, key } => {
                    self.tables[*table as usize].remove(key);
                }
                WriteOp::DeleteRange { table, start, end } => {
                    self.tables[*table as usize].retain(|key, _| key < start || key >= end);
                }
                WriteOp::MarkErased { .. } => {}
            }
        }
    }
}

impl StoreReader for MemoryStore {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(self.tables[table as usize].get(key).cloned())
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        let end = match &range.end {
            Some(end) if end <= &range.start => return Ok(()),
            Some(end) => Bound::Excluded(end.as_slice()),
            None => Bound::Unbounded,
        };
        let mut rows =
            self.tables[table as usize].range::<[u8], _>((Bound::Included(range.start.as_slice()), end));
        loop {
            let row = match range.direction {
                Direction::Ascending => rows.next(),
                Direction::Descending => rows.next_back(),
            };
            let Some((key, value)) = row else {
                return Ok(());
            };
            if visitor(key, value)?.is_break() {
                return Ok(());
            }
        }
    }
}
