//! The statements of an upsert. `ON DUPLICATE KEY UPDATE` cannot name a key, so this module checks that the table has
//! the right unique index, and that a conflicting row has the same key.

use std::collections::{BTreeMap, BTreeSet};

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Row, Statement, Value};

use super::{MySqlTableClient, OVERFLOW, WriteResult, count_existing_rows};
use crate::adapter::OutgoingEvent;
use crate::databases::mysql::server::column_text;
use crate::databases::upsert::{EVENT_ID_PREFIX, stored_or_superseded_result};
use crate::quote::mysql_identifier as quoted;
use crate::settings::columns::ColumnMapping;
use crate::settings::upsert_key::UpsertKey;

impl MySqlTableClient {
    /// Executes and closes a prepared upsert, and finds out which of its events were superseded.
    pub(super) async fn upsert(
        &self,
        client: &mut Conn,
        key: &UpsertKey,
        batch: &[OutgoingEvent<'_>],
        statement: Statement,
        parameters: Vec<Value>,
    ) -> Result<WriteResult, Error> {
        // Preparing the statement has checked the columns and the privileges, and a test must not write.
        if batch.iter().any(OutgoingEvent::is_test) {
            return client.close(statement).await.map(|()| WriteResult::default());
        }
        let keys = upsert_key_values(&self.columns, key, &parameters);
        let result = client.exec_drop(&statement, parameters).await;
        let rows = batch.len() as u64;
        let affected = client.affected_rows();
        // The server counts 1 for a new row, 2 for a changed row and 0 for an unchanged row.
        let changed_all =
            affected == rows.saturating_add(count_existing_rows(rows, affected, &client.info()));
        if !result.as_ref().is_err_and(Error::is_fatal) {
            client.close(statement).await.ok();
        }
        result?;
        if changed_all {
            return Ok(WriteResult::default());
        }
        let events = match query_stored_event_ids(client, &self.quoted_table_name(batch), key, keys).await {
            Ok(ids) => batch
                .iter()
                .map(|event| stored_or_superseded_result(ids.contains(&event.event_id)))
                .collect(),
            Err(error) if error.is_fatal() => return Err(error),
            // The lookup only adds a detail to the attempts.
            Err(_) => Vec::new(),
        };
        Ok(WriteResult {
            existing_rows: 0,
            events,
        })
    }
}

/// Returns the clause that makes an `INSERT` an upsert. If a row conflicts on another unique index with the row of a
/// different key, the clause fails on purpose with an integer overflow.
pub(super) fn on_duplicate_key_clause(columns: &ColumnMapping, key: &UpsertKey) -> String {
    let id = quoted(&key.id_column);
    // Compare bytes, because some collations order `aa` after `z`.
    let [old, new] = [id.clone(), format!("VALUES({id})")]
        .map(|id| format!("CONVERT({id} USING utf8mb4) COLLATE utf8mb4_bin"));
    let length = EVENT_ID_PREFIX.len();
    let latest = |column: &str| {
        format!(
            "IF({old} > {new} AND LEFT({old}, {length}) = '{EVENT_ID_PREFIX}', {column}, VALUES({column}))"
        )
    };
    let others = columns
        .keys()
        .filter(|column| !key.has_column(column) && **column != key.id_column);
    let mut assignments: Vec<String> = others
        .map(|column| format!("{} = {}", quoted(column), latest(&quoted(column))))
        .collect();
    let same_key = key.columns.iter();
    let same_key: Vec<String> = same_key
        .map(|column| format!("{0} = VALUES({0})", quoted(column)))
        .collect();
    // Order: assign the id last, because each assignment sees the results of the earlier ones.
    assignments.push(format!(
        "{id} = IF({}, {}, {OVERFLOW} + LENGTH(VALUES({id})))",
        same_key.join(" AND "),
        latest(&id)
    ));
    format!(" ON DUPLICATE KEY UPDATE {}", assignments.join(", "))
}

/// Returns whether the table has a unique index on exactly the key's columns. The result is never cached, because the
/// server would insert duplicates without an error after the index is dropped.
pub(super) async fn has_unique_index(client: &mut Conn, table: &str, key: &UpsertKey) -> Result<bool, Error> {
    let rows: Vec<Row> = client.query(format!("SHOW INDEX FROM {table}")).await?;
    let mut unique: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for row in &rows {
        if row.get_opt("Non_unique").and_then(Result::ok) == Some(0_u8) {
            let index = unique.entry(column_text(row, "Key_name")).or_default();
            index.insert(column_text(row, "Column_name").to_lowercase());
        }
    }
    let key_columns: BTreeSet<String> = key.columns.iter().map(|name| name.to_lowercase()).collect();
    Ok(unique.values().any(|index| *index == key_columns))
}

/// Returns the values of the key's columns from an insert's parameters, row by row.
fn upsert_key_values(columns: &ColumnMapping, key: &UpsertKey, parameters: &[Value]) -> Vec<Value> {
    let cells = parameters.iter().zip(columns.keys().cycle());
    let cells = cells.filter(|(_, column)| key.has_column(column));
    cells.map(|(value, _)| value.clone()).collect()
}

/// Returns the event ids in the rows that have these keys. `values` is the result of [`upsert_key_values`].
async fn query_stored_event_ids(
    client: &mut Conn,
    table: &str,
    key: &UpsertKey,
    values: Vec<Value>,
) -> Result<BTreeSet<String>, Error> {
    // The values are in the order of the destination's columns, which are sorted by name.
    let names: BTreeSet<&String> = key.columns.iter().collect();
    let names: Vec<String> = names.into_iter().map(|name| quoted(name)).collect();
    let row = format!("({})", vec!["?"; names.len()].join(", "));
    let query = format!(
        "SELECT {} AS id FROM {table} WHERE ({}) IN ({})",
        quoted(&key.id_column),
        names.join(", "),
        vec![row; values.len() / names.len()].join(", ")
    );
    let statement = client.prep(query).await?;
    let rows: Result<Vec<Row>, Error> = client.exec(&statement, values).await;
    if !rows.as_ref().is_err_and(Error::is_fatal) {
        client.close(statement).await.ok();
    }
    // A `BINARY` column pads its values with zero bytes.
    let id = |row: &Row| column_text(row, "id").trim_end_matches(['\0', ' ']).to_owned();
    Ok(rows?.iter().map(id).collect())
}
