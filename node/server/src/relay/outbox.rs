//! Reads and changes the outbox table. Every read starts at the table's first row, because a cursor would skip rows
//! whose transaction commits late.
//!
//! Invariant: all statements use the connection that holds the advisory lock, so a relay that loses the lock cannot
//! read or delete another row.

use std::time::Duration;

use pushrail_api::v1::NewEvent;
use pushrail_model::json;
use tokio::time::error::Elapsed;
use tokio::time::timeout;
use tokio_postgres::types::{ToSql, Type};

use crate::relay::database::{Connection, DatabaseConfig};
use crate::relay::holds::BackoffScope;
use crate::relay::table::TableName;

/// The maximum number of rows in a round. It is large enough to keep a cluster busy.
pub(super) const ROUND_ROWS_MAX: i64 = 2_000;
/// The maximum size of a round's rows, which limits the relay's memory.
const ROUND_BYTES_MAX: i64 = 16 * 1024 * 1024;
/// The size of the largest row that is read. No node accepts an event of this size.
const ROW_BYTES_MAX: i64 = 2 * 1024 * 1024;
/// The time limit for connecting and for a statement. It is longer than the server's `statement_timeout`, so it is
/// reached only if the server does not respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);

/// The settings of the relay's session, except those that the server's version lacks.
///
/// The timeouts make the server release the lock of a relay that is frozen or cut off. The planner must use the
/// indexes, because the statistics of a table that is usually empty are wrong whenever it has a backlog. With
/// `row_security` off, a statement fails if a policy applies. Otherwise, it would silently skip rows.
const SETTINGS: &str = "SELECT set_config(name, wanted, false) FROM pg_settings JOIN (VALUES \
    ('statement_timeout', '30s'), ('idle_session_timeout', '30s'), ('tcp_user_timeout', '30s'), \
    ('tcp_keepalives_idle', '10s'), ('tcp_keepalives_interval', '5s'), ('enable_seqscan', 'off'), \
    ('enable_bitmapscan', 'off'), ('jit', 'off'), ('work_mem', '64MB'), ('row_security', 'off'), \
    ('default_transaction_isolation', 'read committed')) AS settings (name, wanted) USING (name)";
/// Takes the table's lock. The first number is `push` in ASCII, which separates it from an application's locks.
const LOCK: &str = "SELECT pg_try_advisory_lock(1886745448, '{table}'::regclass::oid::int)";
const DELETE: &str = "DELETE FROM {table} WHERE sequence = ANY($1)";
const REJECT: &str = "UPDATE {table} SET error = $2[array_position($1, sequence)] WHERE sequence = ANY($1)";
const BACKLOG: &str = "SELECT (SELECT extract(epoch FROM clock_timestamp())::float8 - \
    extract(epoch FROM created_at)::float8 FROM {table} WHERE error IS NULL ORDER BY sequence LIMIT 1), \
    (SELECT count(*) FROM {table} WHERE error IS NOT NULL)";

/// A database operation failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum OutboxError {
    #[error(transparent)]
    Database(#[from] tokio_postgres::Error),
    #[error("the database did not respond in time")]
    Timeout(#[from] Elapsed),
}

/// A row that can be published.
#[derive(Debug)]
pub(super) struct OutboxRow {
    pub(super) sequence: i64,
    pub(super) bytes: i64,
    pub(super) event: NewEvent,
}

/// The rows of one round. No two have the same tenant and ordering key.
#[derive(Debug, Default)]
pub(super) struct RoundRows {
    pub(super) rows: Vec<OutboxRow>,
    /// The sequence numbers of the rows that cannot become an event, each with the reason.
    pub(super) invalid: Vec<(i64, String)>,
    /// The number of rows that the round was chosen from.
    pub(super) scanned: i64,
}

/// The state of the table, for the metrics.
#[derive(Clone, Copy, Debug)]
pub(super) struct OutboxBacklog {
    /// The age of the first row that waits to be published.
    pub(super) oldest_seconds: Option<f64>,
    pub(super) rejected_rows: i64,
}

/// A connection to the outbox table.
pub(super) struct Outbox<'a> {
    connection: Connection,
    table: &'a TableName,
}

impl<'a> Outbox<'a> {
    pub(super) async fn open(database: &DatabaseConfig, table: &'a TableName) -> Result<Self, OutboxError> {
        let connection = timeout(RESPONSE_TIMEOUT, database.connect()).await??;
        let outbox = Self { connection, table };
        outbox.query(SETTINGS, &[]).await?;
        // Check the privileges before anything is published. A row that cannot be deleted would be published again
        // whenever its idempotency key expires.
        outbox.delete(&[]).await?;
        outbox.mark_rows_rejected(&[]).await?;
        Ok(outbox)
    }

    /// Tries to become the active relay, and returns whether that succeeded.
    pub(super) async fn try_become_active_relay(&self) -> Result<bool, OutboxError> {
        let rows = self.query(LOCK, &[]).await?;
        let locked = rows.first().map(|row| row.try_get::<_, bool>(0)).transpose()? == Some(true);
        if locked {
            let listen = format!("LISTEN \"{}\"", self.table.notify_channel());
            self.query(&listen, &[]).await?;
        }
        Ok(locked)
    }

    /// Waits until rows may have been inserted, or the connection has closed.
    pub(super) async fn wait_for_change(&self) {
        self.connection.wake.notified().await;
    }

    /// Chooses a round from the first `window` rows that are not held back.
    pub(super) async fn read_round(
        &self,
        held: &[BackoffScope],
        window: i64,
    ) -> Result<RoundRows, OutboxError> {
        let mut tenants = Vec::new();
        let mut key_tenants = Vec::new();
        let mut keys = Vec::new();
        let mut sequences = Vec::new();
        for scope in held {
            match scope {
                BackoffScope::Tenant(tenant) => tenants.push(tenant.as_str()),
                BackoffScope::Key(tenant, key) => {
                    key_tenants.push(tenant.as_str());
                    keys.push(key.as_str());
                }
                BackoffScope::Row(sequence) => sequences.push(*sequence),
            }
        }
        let parameters: [(&(dyn ToSql + Sync), Type); 8] = [
            (&tenants, Type::TEXT_ARRAY),
            (&key_tenants, Type::TEXT_ARRAY),
            (&keys, Type::TEXT_ARRAY),
            (&sequences, Type::INT8_ARRAY),
            (&window, Type::INT8),
            (&ROUND_ROWS_MAX, Type::INT8),
            (&ROUND_BYTES_MAX, Type::INT8),
            (&ROW_BYTES_MAX, Type::INT8),
        ];
        let mut round = RoundRows::default();
        for row in self.query(include_str!("next_rows.sql"), &parameters).await? {
            let sequence: i64 = row.try_get("sequence")?;
            let bytes: i64 = row.try_get("bytes")?;
            round.scanned = row.try_get("scanned")?;
            if bytes > ROW_BYTES_MAX {
                let reason =
                    format!("FIELD_INVALID: the row must be at most {ROW_BYTES_MAX} bytes, got {bytes}");
                round.invalid.push((sequence, reason));
                continue;
            }
            let attributes = match parse_attributes(row.try_get("attributes")?) {
                Ok(attributes) => attributes,
                Err(reason) => {
                    round
                        .invalid
                        .push((sequence, format!("FIELD_INVALID: attributes: {reason}")));
                    continue;
                }
            };
            let event = NewEvent {
                tenant: row.try_get("tenant")?,
                event_type: row.try_get("type")?,
                payload: row.try_get::<_, String>("payload")?.into(),
                idempotency_key: row.try_get("id")?,
                ordering_key: row.try_get("ordering_key")?,
                attributes: attributes.into_iter().collect(),
                ..NewEvent::default()
            };
            round.rows.push(OutboxRow {
                sequence,
                bytes,
                event,
            });
        }
        Ok(round)
    }

    pub(super) async fn delete(&self, sequences: &[i64]) -> Result<(), OutboxError> {
        let parameters: [(&(dyn ToSql + Sync), Type); 1] = [(&sequences, Type::INT8_ARRAY)];
        self.query(DELETE, &parameters).await.map(drop)
    }

    /// Stores the errors of rows that were rejected permanently.
    pub(super) async fn mark_rows_rejected(&self, rows: &[(i64, String)]) -> Result<(), OutboxError> {
        let sequences: Vec<i64> = rows.iter().map(|(sequence, _)| *sequence).collect();
        // Escape the errors to ASCII, because the database's encoding may be unable to store other characters.
        let errors: Vec<String> = rows.iter().map(|(_, error)| escape_non_ascii(error)).collect();
        let parameters: [(&(dyn ToSql + Sync), Type); 2] =
            [(&sequences, Type::INT8_ARRAY), (&errors, Type::TEXT_ARRAY)];
        self.query(REJECT, &parameters).await.map(drop)
    }

    pub(super) async fn backlog(&self) -> Result<Option<OutboxBacklog>, OutboxError> {
        let rows = self.query(BACKLOG, &[]).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        Ok(Some(OutboxBacklog {
            oldest_seconds: row.try_get(0)?,
            rejected_rows: row.try_get(1)?,
        }))
    }

    async fn query(
        &self,
        template: &str,
        parameters: &[(&(dyn ToSql + Sync), Type)],
    ) -> Result<Vec<tokio_postgres::Row>, OutboxError> {
        let sql = self.table.render_sql(template);
        let rows = Box::pin(self.connection.client.query_typed(&sql, parameters));
        Ok(timeout(RESPONSE_TIMEOUT, rows).await??)
    }
}

/// Parses the column `attributes`.
fn parse_attributes(text: Option<&str>) -> Result<Vec<(String, String)>, String> {
    let Some(text) = text.filter(|text| *text != "null") else {
        return Ok(Vec::new());
    };
    let object = json::parse_object(text).map_err(|error| format!("must be a JSON object: {error}"))?;
    let pairs = object.into_iter().map(|(name, value)| match value.as_str() {
        Some(value) => Ok((name, value.to_owned())),
        None => Err(format!("the value of `{name}` must be a string")),
    });
    pairs.collect()
}

fn escape_non_ascii(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            ' '..='~' => escaped.push(character),
            _ => escaped.extend(character.escape_default()),
        }
    }
    escaped
}
