//! Restricts the queries on a node that needs a snapshot. Such a node learns of no erasure until it has the snapshot,
//! which can take hours or fail, so it must not return payloads or anything that may quote them.

use std::cell::Cell;
use std::io;

use bytes::Bytes;
use pushrail_machine::erasure::ErasureKind;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};

use crate::operations::error::ApiError;

const REASON: &str = "this node is waiting for a snapshot, and does not return events, attempts or dead letters \
    because their content may have been erased; use another node";

/// Runs a query, and fails if it reads a table that erasures apply to.
pub(super) fn query_without_payloads<T>(
    state: &dyn StoreReader,
    query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError>,
) -> Result<T, ApiError> {
    let reader = RestrictedReader {
        state,
        has_refused: Cell::new(false),
    };
    let result = query(&reader);
    if reader.has_refused.get() {
        return Err(ApiError::Behind {
            reason: REASON.to_owned(),
        });
    }
    Ok(result?)
}

struct RestrictedReader<'a> {
    state: &'a dyn StoreReader,
    has_refused: Cell<bool>,
}

impl RestrictedReader<'_> {
    fn check_allowed(&self, table: Table) -> Result<(), StoreError> {
        if !ErasureKind::Payloads.tables().contains(&table) {
            return Ok(());
        }
        self.has_refused.set(true);
        Err(StoreError::Io {
            operation: format!("read {table:?}"),
            source: io::Error::other(REASON),
        })
    }
}

impl StoreReader for RestrictedReader<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.check_allowed(table)?;
        self.state.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.check_allowed(table)?;
        self.state.scan(table, range, visitor)
    }
}
