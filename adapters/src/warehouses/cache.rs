//! Caches what a destination has read about the column types of its tables.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::adapter::SendResult;
use crate::cells::ColumnTypes;
use crate::net::{HttpRequest, SendError};
use crate::settings::columns::{self, ColumnMapping};

/// How long a table's column types are cached. They are read again sooner if a row is rejected.
const AGE_MAX: Duration = Duration::from_secs(60);
/// The maximum number of cached tables. If the table's name contains `{type}`, publishers can create any number of
/// table names.
const TABLES_MAX: usize = 256;

/// A description of each table, by the table's name.
#[derive(Default)]
pub(super) struct TableSchemaCache<T>(Mutex<HashMap<String, (Instant, T)>>);

impl TableSchemaCache<ColumnTypes> {
    /// Builds a batch's request. `describe` is awaited only if a column stores a field of the payload, and the table's
    /// types are not cached or a field does not fit them. The table may have changed in that case.
    pub(super) async fn build_request_with_column_types(
        &self,
        table: &str,
        columns: &ColumnMapping,
        describe: impl Future<Output = Result<ColumnTypes, Box<SendResult>>>,
        build: impl Fn(&ColumnTypes) -> Result<HttpRequest, SendError>,
    ) -> Result<HttpRequest, Box<SendResult>> {
        if let Some(Ok(request)) = self.get(table).map(|types| build(&types)) {
            return Ok(request);
        }
        let mut types = ColumnTypes::new();
        if columns::has_payload_fields(columns) {
            types = describe.await?;
            self.insert(table.to_owned(), types.clone());
        }
        build(&types).map_err(|failed| Box::new(SendResult::from_fault(failed.fault, &failed.detail)))
    }

    /// Discards a table's types if the server rejected a row, which may be because the table has changed.
    pub(super) fn invalidate_if_row_rejected(&self, table: &str, reply: &SendResult) {
        if reply.fault.is_some() || reply.events.iter().any(|event| event.fault.is_some()) {
            self.remove(table);
        }
    }
}

impl<T: Clone> TableSchemaCache<T> {
    pub(super) fn get(&self, table: &str) -> Option<T> {
        let tables = self.lock_tables();
        let (read, description) = tables.get(table)?;
        (read.elapsed() < AGE_MAX).then(|| description.clone())
    }

    pub(super) fn insert(&self, table: String, description: T) {
        let mut tables = self.lock_tables();
        if tables.len() >= TABLES_MAX {
            tables.clear();
        }
        tables.insert(table, (Instant::now(), description));
    }

    pub(super) fn remove(&self, table: &str) {
        self.lock_tables().remove(table);
    }

    fn lock_tables(&self) -> MutexGuard<'_, HashMap<String, (Instant, T)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
