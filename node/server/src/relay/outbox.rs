//! Reads and changes the outbox table. Every read starts at the table's first row, because a cursor would skip rows
//! whose transaction commits late.

use std::collections::BTreeMap;
use std::time::SystemTime;

use prost_types::Timestamp;
use pushrail_api::event_lines;
use pushrail_api::v1::NewEvent;
use serde_json::value::RawValue;
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use crate::relay::holds::BackoffScope;
use crate::relay::session::{DatabaseError, DatabaseSession};

/// The maximum number of rows in a round. It is large enough to keep a cluster busy.
pub(super) const ROUND_ROWS_MAX: i64 = 2_000;
/// The maximum size of a round's rows, which limits the relay's memory.
pub(super) const ROUND_BYTES_MAX: i64 = 16 * 1024 * 1024;
/// The size of the largest row that is read. No node accepts an event of this size.
const ROW_BYTES_MAX: i64 = 2 * 1024 * 1024;

const DELETE: &str = "DELETE FROM {table} WHERE sequence = ANY($1)";
const REJECT: &str =
    "UPDATE {table} SET error = $2[array_position($1, sequence::bigint)] WHERE sequence = ANY($1)";
const BACKLOG: &str = "SELECT (SELECT extract(epoch FROM clock_timestamp())::float8 - \
    extract(epoch FROM created_at)::float8 FROM {table} WHERE error IS NULL ORDER BY sequence LIMIT 1), \
    (SELECT count(*) FROM {table} WHERE error IS NOT NULL)";

/// A row that can be published.
#[derive(Clone, Debug, Default)]
pub(super) struct OutboxRow {
    pub(super) sequence: i64,
    pub(super) bytes: i64,
    pub(super) event: NewEvent,
    /// The event's time if `--created-at-as-time` had the opposite value.
    pub(super) other_time: Option<Timestamp>,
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

/// The outbox table.
pub(super) struct Outbox<'a> {
    pub(super) session: DatabaseSession<'a>,
    pub(super) created_at_as_time: bool,
}

impl Outbox<'_> {
    /// Checks that the relay may change the table. A row that cannot be deleted would be published again whenever its
    /// idempotency key expires.
    pub(super) async fn check_privileges(&self) -> Result<(), DatabaseError> {
        self.session.begin().await?;
        self.delete(&[]).await?;
        self.mark_rows_rejected(&[]).await?;
        self.session.commit().await
    }

    /// Chooses a round from the first `window` rows that are not held back.
    pub(super) async fn read_round(
        &self,
        held: &[BackoffScope],
        window: i64,
    ) -> Result<RoundRows, DatabaseError> {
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
        for row in self
            .session
            .query(include_str!("next_rows.sql"), &parameters)
            .await?
        {
            round.scanned = row.try_get("scanned")?;
            match self.convert_row(&row)? {
                Ok(row) => round.rows.push(row),
                Err(reason) => round
                    .invalid
                    .push((row.try_get("sequence")?, format!("FIELD_INVALID: {reason}"))),
            }
        }
        Ok(round)
    }

    pub(super) async fn delete(&self, sequences: &[i64]) -> Result<(), DatabaseError> {
        let parameters: [(&(dyn ToSql + Sync), Type); 1] = [(&sequences, Type::INT8_ARRAY)];
        self.session.query(DELETE, &parameters).await.map(drop)
    }

    /// Stores the errors of rows that were rejected permanently.
    pub(super) async fn mark_rows_rejected(&self, rows: &[(i64, String)]) -> Result<(), DatabaseError> {
        let sequences: Vec<i64> = rows.iter().map(|(sequence, _)| *sequence).collect();
        // Escape the errors to ASCII, because the database's encoding may be unable to store other characters.
        let errors: Vec<String> = rows.iter().map(|(_, error)| escape_non_ascii(error)).collect();
        let parameters: [(&(dyn ToSql + Sync), Type); 2] =
            [(&sequences, Type::INT8_ARRAY), (&errors, Type::TEXT_ARRAY)];
        self.session.query(REJECT, &parameters).await.map(drop)
    }

    pub(super) async fn backlog(&self) -> Result<Option<OutboxBacklog>, DatabaseError> {
        let rows = self.session.query(BACKLOG, &[]).await?;
        let Some(row) = rows.first() else {
            return Ok(None);
        };
        Ok(Some(OutboxBacklog {
            oldest_seconds: row.try_get(0)?,
            rejected_rows: row.try_get(1)?,
        }))
    }

    /// Converts a row to an event. The inner error is the reason why the row is invalid.
    fn convert_row(&self, row: &Row) -> Result<Result<OutboxRow, String>, DatabaseError> {
        let bytes: i64 = row.try_get("bytes")?;
        if bytes > ROW_BYTES_MAX {
            return Ok(Err(format!(
                "the row must be at most {ROW_BYTES_MAX} bytes, got {bytes}"
            )));
        }
        let Some(id) = row
            .try_get::<_, Option<String>>("id")?
            .filter(|id| !id.is_empty())
        else {
            return Ok(Err("id must not be NULL or empty".to_owned()));
        };
        let Some(payload) = row.try_get::<_, Option<Vec<u8>>>("payload")? else {
            return Ok(Err("payload must not be NULL".to_owned()));
        };
        let attributes = match parse_attributes(row.try_get("attributes")?) {
            Ok(attributes) => attributes,
            Err(reason) => return Ok(Err(reason)),
        };
        let created_at = row
            .try_get::<_, Option<SystemTime>>("created_at")?
            .map(Timestamp::from);
        let event = NewEvent {
            tenant: row.try_get("tenant")?,
            event_type: row.try_get("type")?,
            payload: payload.into(),
            idempotency_key: id,
            ordering_key: row.try_get("ordering_key")?,
            attributes,
            time: created_at.filter(|_| self.created_at_as_time),
            ..NewEvent::default()
        };
        Ok(Ok(OutboxRow {
            sequence: row.try_get("sequence")?,
            bytes,
            event,
            other_time: created_at.filter(|_| !self.created_at_as_time),
        }))
    }
}

/// Parses the column `attributes` with the rules of the HTTP API.
fn parse_attributes(text: Option<&str>) -> Result<BTreeMap<String, String>, String> {
    match serde_json::from_str::<Option<&RawValue>>(text.unwrap_or("null")) {
        Ok(Some(object)) => event_lines::parse_attributes(object),
        Ok(None) => Ok(BTreeMap::new()),
        Err(error) => Err(format!("attributes must be a JSON object: {error}")),
    }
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
