//! Upserts a batch with `ON CONFLICT DO UPDATE`. The server fails the statement if no unique index matches the key.

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error};

use super::{BatchInsert, RowOutcome, TableSchema, quote_identifier_list};
use crate::adapter::OutgoingEvent;
use crate::databases::postgres::parameter::{ParameterEncoding, with_declared_types};
use crate::databases::upsert::EVENT_ID_PREFIX;
use crate::quote::postgres_identifier as quoted;
use crate::settings::upsert_key::UpsertKey;

impl BatchInsert<'_> {
    /// Upserts the rows, and returns what became of each.
    pub(super) async fn upsert(
        &self,
        client: &Client,
        schema: &TableSchema,
    ) -> Result<Vec<RowOutcome>, Error> {
        let count = self.rows.len();
        let mut stored = vec![RowOutcome::Superseded; count];
        // `EXPLAIN` checks the columns, the values, the index and the privileges, but writes nothing.
        let is_test = self.batch.iter().any(OutgoingEvent::is_test);
        let mut pending = vec![(0, count)];
        let mut may_repeat = true;
        while let Some((start, end)) = pending.pop() {
            let skipped: Vec<bool> = (0..count).map(|row| !(start..end).contains(&row)).collect();
            let parameters = self.parameters(schema, &skipped);
            let explain = if is_test { "EXPLAIN " } else { "" };
            let statement = format!("{explain}{}", self.build_statement(end - start, schema));
            match client
                .query_typed(&statement, &with_declared_types(&parameters))
                .await
            {
                Ok(_) if is_test => {}
                Ok(rows) => {
                    for (row, is_returned) in stored.iter_mut().zip(self.event_presence_in_rows(&rows)?) {
                        if is_returned {
                            *row = RowOutcome::Inserted;
                        }
                    }
                }
                // A statement cannot change a row twice. Two keys differ as text but are equal for the server, such as
                // 1 and 1.0, so halve the rows until those keys are in separate statements.
                Err(error) if error.code() == Some(&SqlState::CARDINALITY_VIOLATION) && end - start > 1 => {
                    let middle = start + (end - start) / 2;
                    pending.extend([(middle, end), (start, middle)]);
                }
                // If two batches insert the same new key at once, one of them can violate another unique index of the
                // table. The row exists now, so the same statement updates it.
                Err(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION) && may_repeat => {
                    may_repeat = false;
                    pending.push((start, end));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(stored)
    }

    /// Returns the statement that upserts `rows`, which are lists of placeholders.
    pub(super) fn upsert_statement(&self, rows: &str, key: &UpsertKey, schema: &TableSchema) -> String {
        let changed = self.columns.keys().filter(|column| !key.has_column(column));
        let assignments: Vec<String> = changed
            .map(|column| format!("{0} = excluded.{0}", quoted(column)))
            .collect();
        // Compare bytes, because some collations order digits as numbers, or `aa` after `z`.
        let [old, new] = ["stored", "excluded"].map(|row| {
            let id = format!("{row}.{}", quoted(&key.id_column));
            if schema.encoding(&key.id_column) == ParameterEncoding::Bytes {
                id
            } else {
                format!("convert_to({id}::text, 'UTF8')")
            }
        });
        format!(
            "INSERT INTO {} AS stored ({}) VALUES {rows} ON CONFLICT ({}) DO UPDATE SET {} \
             WHERE ({old} > {new} AND substr({old}, 1, {}) = '{EVENT_ID_PREFIX}') IS NOT TRUE RETURNING {}",
            self.table,
            quote_identifier_list(self.columns.keys()),
            quote_identifier_list(&key.columns),
            assignments.join(", "),
            EVENT_ID_PREFIX.len(),
            schema.column_as_text_sql(&key.id_column),
        )
    }
}
