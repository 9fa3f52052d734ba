//! Inserts a batch into a table, according to the table's column types and unique keys.
//!
//! Invariant: an insert skips a row only if its event's id is already in the table, and stores all others atomically.
//! Invariant: statements are unnamed and independent of each other, because a connection pooler may send each statement
//! over a different server connection.

use std::collections::{HashMap, HashSet};

use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, Row};

use super::parameter::{ParameterEncoding, SqlParameter, with_declared_types};
use crate::adapter::OutgoingEvent;
use crate::cells::{self, CellValue, ColumnTypes};
use crate::net::SendError;
use crate::quote::postgres_identifier as quoted;
use crate::settings::columns::{self, ColumnMapping, EventPart};
use crate::settings::path::without_bom;
use crate::settings::template;
use crate::settings::upsert_key::UpsertKey;

mod upsert;

/// The maximum number of tables whose `TableSchema` a connection caches. A table name with `{type}` can expand to any
/// number of tables.
const CACHED_SCHEMAS_MAX: usize = 64;
const COLUMN_TYPES: &str = "SELECT attname::text, typoutput::text FROM pg_attribute JOIN pg_type t ON t.oid = atttypid \
                            WHERE attrelid = to_regclass($1) AND attnum > 0";
/// A query that returns the columns of each unique key of a table, and whether this user can name the key in
/// `ON CONFLICT`.
const UNIQUE_KEYS: &str = "SELECT array_agg(attname::text ORDER BY attnum), \
                           bool_and(indimmediate AND has_column_privilege(indrelid, attnum, 'SELECT')) \
                           FROM pg_index JOIN pg_attribute \
                           ON attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]) \
                           WHERE indrelid = to_regclass($1) \
                           AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL \
                           GROUP BY indexrelid ORDER BY count(*), indexrelid";

/// A connection's cache of `TableSchema`s, by table name. A table is cached only if the last insert into it succeeded.
pub(super) type SchemaCache = HashMap<String, TableSchema>;

/// The properties of a table that an insert depends on: how to encode each column, and how to skip duplicate events.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TableSchema {
    encodings: HashMap<String, ParameterEncoding>,
    dedup: DedupStrategy,
}

/// How an insert skips the events that the table already has.
#[derive(Debug, PartialEq, Eq)]
enum DedupStrategy {
    /// The insert uses `ON CONFLICT` on the unique key with these columns.
    OnConflict(Vec<String>),
    /// The insert looks up the events' ids after a unique violation. This is used if `ON CONFLICT` cannot name the key,
    /// because the key is deferrable or the user lacks the `SELECT` privilege on one of its columns. `ON CONFLICT`
    /// without a key is not an option, because it would also skip rows that conflict with other events.
    LookUpOnViolation,
    /// The insert looks up the events' ids first. The unique key cannot detect a duplicate, because the key's other
    /// columns can differ when an event is sent again.
    LookUpFirst,
}

/// What an insert did with an event's row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowOutcome {
    Inserted,
    Existed,
    /// The server reported no error, but the row is not in the table, for example because a trigger discarded it.
    Skipped,
    /// An upsert kept the row of a later event.
    Superseded,
}

/// A batch as rows of a table.
pub(super) struct BatchInsert<'a> {
    /// The table's quoted name.
    table: String,
    columns: &'a ColumnMapping,
    /// The types of the columns that store fields of the payload.
    types: &'a ColumnTypes,
    /// The key, if the rows are upserted.
    key: Option<&'a UpsertKey>,
    batch: &'a [OutgoingEvent<'a>],
    /// Each event's values as text, in the order of `columns`.
    pub(super) rows: Vec<Vec<Option<String>>>,
}

impl<'a> BatchInsert<'a> {
    pub(super) fn new(
        table: &str,
        columns: &'a ColumnMapping,
        key: Option<&'a UpsertKey>,
        batch: &'a [OutgoingEvent<'a>],
        types: &'a ColumnTypes,
    ) -> Result<Self, SendError> {
        let row = |dispatch| {
            let row = cells::build_row(columns, types, dispatch, |at| at.to_string());
            row.map(|row| row.into_iter().map(CellValue::into_text).collect())
        };
        Ok(Self {
            table: quote_qualified_name(&template::expand_table_name(table, batch)),
            columns,
            types,
            key,
            batch,
            rows: batch.iter().map(row).collect::<Result<_, _>>()?,
        })
    }

    /// Returns the `INSERT` statement for the common case, in which the table's unique key is the event's id.
    pub(super) fn default_statement(&self) -> String {
        self.build_statement(self.rows.len(), &self.build_schema(HashMap::new(), Vec::new()))
    }

    /// Inserts the rows, and returns what became of each.
    pub(super) async fn insert_rows(
        &self,
        client: &Client,
        schemas: &mut SchemaCache,
    ) -> Result<Vec<RowOutcome>, Error> {
        let cached = schemas.remove(&self.table);
        let may_be_outdated = cached.is_some();
        let mut schema = match cached {
            Some(schema) => schema,
            None => self.query_schema(client).await?,
        };
        let stored = match self.insert_rows_with_schema(client, &schema).await {
            Err(error) if may_be_outdated && error.code().is_some() => {
                match self.query_schema(client).await {
                    Ok(current) if current != schema => {
                        schema = current;
                        self.insert_rows_with_schema(client, &schema).await?
                    }
                    Ok(_) | Err(_) => return Err(error),
                }
            }
            result => result?,
        };
        if schemas.len() >= CACHED_SCHEMAS_MAX {
            schemas.clear();
        }
        schemas.insert(self.table.clone(), schema);
        Ok(stored)
    }

    async fn query_schema(&self, client: &Client) -> Result<TableSchema, Error> {
        let mut encodings = HashMap::new();
        for row in query_catalog(client, &self.table, COLUMN_TYPES).await? {
            let column: String = row.try_get(0)?;
            if self.columns.contains_key(&column) {
                encodings.insert(column, ParameterEncoding::from_output_function(row.try_get(1)?));
            }
        }
        let keys = query_catalog(client, &self.table, UNIQUE_KEYS).await?;
        let keys = keys.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?)));
        Ok(self.build_schema(encodings, keys.collect::<Result<_, Error>>()?))
    }

    fn build_schema(
        &self,
        encodings: HashMap<String, ParameterEncoding>,
        mut keys: Vec<(Vec<String>, bool)>,
    ) -> TableSchema {
        let id = columns::event_id_column(self.columns);
        keys.retain(|(key, _)| key.iter().any(|column| Some(column.as_str()) == id));
        let has_keys = !keys.is_empty();
        // A unique key detects duplicates only if each of its columns stores a part of the event that is always set and
        // never changes. The other parts of an event can be changed by a transform, or can be null, and two nulls count
        // as different values. In both cases, a duplicate would not conflict with the first row.
        let is_stable = |column: &String| {
            let part = self.columns.get(column);
            matches!(
                part,
                Some(
                    EventPart::Id
                        | EventPart::Type
                        | EventPart::Time
                        | EventPart::Accepted
                        | EventPart::Tenant
                )
            )
        };
        keys.retain(|(key, _)| key.iter().all(is_stable));
        let dedup = match keys.iter().find(|(_, can_be_named)| *can_be_named) {
            Some((key, _)) => DedupStrategy::OnConflict(key.clone()),
            None if !keys.is_empty() => DedupStrategy::LookUpOnViolation,
            None if has_keys => DedupStrategy::LookUpFirst,
            // No unique key includes the id, so assume a key on the id alone. This works for a view, which has no keys
            // of its own. If a table really lacks the key, the server's error names the problem.
            None => DedupStrategy::OnConflict(id.map(str::to_owned).into_iter().collect()),
        };
        TableSchema { encodings, dedup }
    }

    async fn insert_rows_with_schema(
        &self,
        client: &Client,
        schema: &TableSchema,
    ) -> Result<Vec<RowOutcome>, Error> {
        if self.key.is_some() {
            return self.upsert(client, schema).await;
        }
        let mut existed = match schema.dedup {
            DedupStrategy::LookUpFirst => self.find_existing_events(client, schema).await?,
            DedupStrategy::OnConflict(_) | DedupStrategy::LookUpOnViolation => vec![false; self.rows.len()],
        };
        let count = |existed: &[bool]| existed.iter().filter(|existed| !**existed).count();
        // This loop ends, because each iteration tries to insert fewer rows than the previous one.
        while count(&existed) > 0 {
            let statement = self.build_statement(count(&existed), schema);
            let parameters = self.parameters(schema, &existed);
            let result = client
                .query_typed(&statement, &with_declared_types(&parameters))
                .await;
            match (&schema.dedup, result) {
                (DedupStrategy::OnConflict(key), Ok(new))
                    if !key.is_empty() && new.len() < count(&existed) =>
                {
                    // Look up the rows that `RETURNING` omitted. Such a row either existed already, or was discarded by
                    // a trigger that returned NULL.
                    let rows = self
                        .event_presence_in_rows(&new)?
                        .into_iter()
                        .zip(self.find_existing_events(client, schema).await?);
                    let stored = rows.map(|row| match row {
                        (true, _) => RowOutcome::Inserted,
                        (false, true) => RowOutcome::Existed,
                        (false, false) => RowOutcome::Skipped,
                    });
                    return Ok(stored.collect());
                }
                (_, Ok(_)) => break,
                // Look up which events already exist, and retry without them. A unique violation is possible even with
                // `ON CONFLICT`, because a trigger can redirect the row to a child table, where that clause does not
                // apply.
                (_, Err(error))
                    if error.code() == Some(&SqlState::UNIQUE_VIOLATION)
                        && columns::event_id_column(self.columns).is_some() =>
                {
                    let found = self.find_existing_events(client, schema).await?;
                    if count(&found) >= count(&existed) {
                        return Err(error);
                    }
                    existed = found;
                }
                (_, Err(error)) => return Err(error),
            }
        }
        let stored = |existed| {
            if existed {
                RowOutcome::Existed
            } else {
                RowOutcome::Inserted
            }
        };
        Ok(existed.into_iter().map(stored).collect())
    }

    /// Returns for each event whether the table has a row with its id.
    async fn find_existing_events(&self, client: &Client, schema: &TableSchema) -> Result<Vec<bool>, Error> {
        let id = columns::event_id_column(self.columns).unwrap_or_default();
        let ids = self.batch.iter().map(|dispatch| SqlParameter {
            value: Some(dispatch.event_id.as_bytes()),
            encoding: schema.encoding(id),
        });
        let ids: Vec<_> = ids.collect();
        let text = schema.column_as_text_sql(id);
        let table = &self.table;
        let list = placeholders(0, ids.len());
        let query = format!("SELECT {text} FROM {table} WHERE {} IN {list}", quoted(id));
        self.event_presence_in_rows(&client.query_typed(&query, &with_declared_types(&ids)).await?)
    }

    /// Returns for each event whether one of these rows has its id.
    fn event_presence_in_rows(&self, rows: &[Row]) -> Result<Vec<bool>, Error> {
        let ids = rows.iter().map(|row| row.try_get(0));
        let ids: HashSet<&str> = ids.collect::<Result<_, _>>()?;
        let batch = self.batch.iter();
        Ok(batch.map(|event| ids.contains(event.event_id.as_str())).collect())
    }

    fn build_statement(&self, rows: usize, schema: &TableSchema) -> String {
        let width = self.columns.len();
        let rows: Vec<String> = (0..rows).map(|row| placeholders(row * width, width)).collect();
        if let Some(key) = self.key {
            return self.upsert_statement(&rows.join(", "), key, schema);
        }
        let conflict = match (&schema.dedup, columns::event_id_column(self.columns)) {
            (DedupStrategy::OnConflict(key), Some(id)) => {
                format!(
                    " ON CONFLICT ({}) DO NOTHING RETURNING {}",
                    quote_identifier_list(key),
                    schema.column_as_text_sql(id)
                )
            }
            _ => String::new(),
        };
        let table = &self.table;
        let columns = quote_identifier_list(self.columns.keys());
        format!(
            "INSERT INTO {table} ({columns}) VALUES {}{conflict}",
            rows.join(", ")
        )
    }

    fn parameters(&self, schema: &TableSchema, skipped: &[bool]) -> Vec<SqlParameter<'_>> {
        let columns = self.columns.iter();
        let columns = columns.map(|(name, part)| match self.types.get(name) {
            Some(column_type) if column_type.declared == "bytea" => (part, ParameterEncoding::Bytes),
            // The server parses a literal while it binds the parameters, so its error has the parameter's number.
            Some(_) => (part, ParameterEncoding::Literal),
            None => (part, schema.encoding(name)),
        });
        let columns: Vec<_> = columns.collect();
        let mut parameters = Vec::with_capacity(self.rows.len() * columns.len());
        let rows = self.batch.iter().zip(&self.rows).zip(skipped);
        for ((dispatch, row), _) in rows.filter(|(_, skipped)| !**skipped) {
            for (&(part, encoding), text) in columns.iter().zip(row) {
                let value = match (part, encoding) {
                    (EventPart::Payload, ParameterEncoding::Bytes) => Some(dispatch.body.as_ref()),
                    (EventPart::Payload, ParameterEncoding::Json) => {
                        text.as_deref().map(|json| without_bom(json).as_bytes())
                    }
                    _ => text.as_deref().map(str::as_bytes),
                };
                parameters.push(SqlParameter { value, encoding });
            }
        }
        parameters
    }
}

impl TableSchema {
    fn encoding(&self, column: &str) -> ParameterEncoding {
        self.encodings.get(column).copied().unwrap_or_default()
    }

    /// Returns the expression that reads a column of ids as text.
    fn column_as_text_sql(&self, column: &str) -> String {
        match self.encoding(column) {
            ParameterEncoding::Bytes => format!("encode({}, 'escape')", quoted(column)),
            ParameterEncoding::Literal | ParameterEncoding::Text | ParameterEncoding::Json => {
                format!("{}::text", quoted(column))
            }
        }
    }
}

/// Queries the system catalog about a table. Returns no rows if the server does not support the query, which can happen
/// with other databases that use PostgreSQL's protocol.
pub(super) async fn query_catalog(client: &Client, table: &str, query: &str) -> Result<Vec<Row>, Error> {
    let is_unsupported = |state: &SqlState| matches!(state.code().get(..2), Some("0A" | "42" | "XX"));
    match client.query_typed(query, &[(&table, Type::TEXT)]).await {
        Err(error) if error.code().is_some_and(is_unsupported) => Ok(Vec::new()),
        rows => rows,
    }
}

/// Quotes each part of `schema.table`.
pub(super) fn quote_qualified_name(name: &str) -> String {
    name.split('.').map(quoted).collect::<Vec<_>>().join(".")
}

fn quote_identifier_list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names: Vec<String> = names.into_iter().map(|name| quoted(name)).collect();
    names.join(", ")
}

/// Returns a list such as `($3, $4)`.
fn placeholders(after: usize, count: usize) -> String {
    let numbers: Vec<String> = (after + 1..=after + count)
        .map(|number| format!("${number}"))
        .collect();
    format!("({})", numbers.join(", "))
}
