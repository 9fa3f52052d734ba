//! The destination type `postgres`: inserts events as rows of a table. It changes an existing row only in an upsert.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Error;
use tokio_postgres::error::{Severity, SqlState};
use url::Url;

use crate::adapter::{
    ALREADY_EXISTED_DETAIL, Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendResult,
};
use crate::cells::ColumnTypes;
use crate::databases;
use crate::databases::postgres::hosts::{Connection, PostgresHosts};
use crate::databases::postgres::table::{BatchInsert, RowOutcome};
use crate::http::preview::RequestPreview;
use crate::net::client_certificate::{self, alerts};
use crate::net::idle::IdleConnectionPool;
use crate::net::{OutboundNetwork, SendError, trust};
use crate::settings::InvalidField;
use crate::settings::columns::ColumnMapping;
use crate::settings::upsert_key::{self, UpsertKey};
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, columns, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;

mod cancel;
mod hosts;
mod parameter;
mod rules;
mod table;
#[cfg(test)]
mod tests;
mod types;

const PORT: u16 = 5432;
const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: true,
};

/// The destination type `postgres`.
pub struct Postgres;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "postgres",
    family: DestinationFamily::Databases,
    summary: "Writes events as rows to a PostgreSQL table.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Servers {
                schemes: &["postgres", "postgresql"],
                port: PORT,
            },
            presence: FieldRequirement::Required,
            docs: "The hosts and the database. By default, the connection uses TLS and the server's certificate is \
                 verified. Add `?sslmode=require` to use TLS without verifying the certificate, or \
                 `?sslmode=disable` to connect without TLS.",
            example: "postgres://db.example.com:5432/shop",
        },
        FieldSpec {
            name: "table",
            form: ValueType::Text(template::TABLE),
            presence: FieldRequirement::Required,
            docs: "The table to write to. It must already exist. Include the schema name if the schema is not on the \
                 user's search path.",
            example: "events",
        },
        columns::FIELD,
        upsert_key::FIELD,
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"500","bytes":"4MiB","wait":"0s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["table", "columns", "upsert_key", "batch"],
    credential: &[
        FieldSpec {
            name: "user",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Required,
            docs: "The database user, who needs the `INSERT` privilege on the table and the `SELECT` privilege on the \
                 column that stores the event's id. With `upsert_key`, the user needs `SELECT`, `INSERT` and `UPDATE` \
                 on the table.",
            example: "pushrail",
        },
        FieldSpec {
            name: "password",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The user's password.",
            example: "correct horse",
        },
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "you must create a primary key or unique key on the column that stores the event's id; an event \
             that already has a row is then skipped",
    own_rules: &[
        alerts::RULES,
        databases::upsert::RULES,
        rules::RULES,
        crate::rules::OTHER_CODE,
        crate::rules::DRIVER,
    ],
};

impl Adapter for Postgres {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let urls = settings.servers("url");
        let url = urls
            .first()
            .ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?;
        let hosts =
            PostgresHosts::new(url, urls, &config.credential, net).map_err(|invalid| vec![invalid])?;
        let columns = columns::parse_columns_setting(&settings.map("columns"))?;
        let key = UpsertKey::parse(settings.text("upsert_key"), &columns)?;
        let table = Arc::new(PostgresTableClient {
            url: url.clone(),
            hosts: Arc::new(hosts),
            limit: net.stream_connector().total_timeout,
            name: settings.text("table").to_owned(),
            columns: columns.clone(),
            key: key.clone(),
            batch: batch::limits_from_settings(settings, BATCH),
            idle: Arc::default(),
        });
        Ok(databases::upsert::wrap_in_upsert_client(
            table,
            key.as_ref(),
            &columns,
        ))
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["settings.upsert_key"]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        (config.settings.servers("url").len() > 1).then_some("settings.url")
    }
}

/// A configured destination.
struct PostgresTableClient {
    /// The destination's URL, with only the first of its hosts.
    url: Url,
    hosts: Arc<PostgresHosts>,
    /// The time limit of an attempt.
    limit: Duration,
    name: String,
    columns: ColumnMapping,
    key: Option<UpsertKey>,
    batch: BatchLimits,
    idle: Arc<IdleConnectionPool<Connection>>,
}

impl PostgresTableClient {
    /// Inserts a batch. If the batch is empty, this only checks that the table exists.
    async fn insert_batch(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = std::time::Instant::now();
        let (remote, result) = self.execute_on_connection(batch).await;
        let event = |stored: &RowOutcome| EventSendResult {
            fault: None,
            detail: match stored {
                RowOutcome::Inserted => String::new(),
                RowOutcome::Existed => format!("the row {ALREADY_EXISTED_DETAIL}"),
                RowOutcome::Superseded => databases::upsert::SUPERSEDED.to_owned(),
                RowOutcome::Skipped => {
                    "the row is not in the table: a trigger discarded or moved it".to_owned()
                }
            },
        };
        let events = match &result {
            Ok(rows) if rows.iter().any(|row| *row != RowOutcome::Inserted) => {
                rows.iter().map(event).collect()
            }
            Ok(_) | Err(_) => Vec::new(),
        };
        SendResult {
            events,
            ..databases::to_send_result(started_at, remote, result.map(drop))
        }
    }

    async fn execute_on_connection(
        &self,
        batch: &[OutgoingEvent<'_>],
    ) -> (String, Result<Vec<RowOutcome>, SendError>) {
        let until = Instant::now() + self.limit;
        let mut idle = self.idle.take(|connection| !connection.client.is_closed());
        loop {
            let was_idle = idle.is_some();
            let mut connection = match idle.take() {
                Some(connection) => connection,
                None => match self.hosts.connect(until).await {
                    Ok(connection) => connection,
                    Err(failed) => return (String::new(), Err(failed)),
                },
            };
            let server = connection.server.clone();
            let remote = connection.remote.clone();
            let Ok(result) = timeout_at(until, self.run_statement(&mut connection, batch)).await else {
                let hosts = Arc::clone(&self.hosts);
                let until = Instant::now() + self.limit;
                let cancellation = async move { hosts.cancel_statement(connection, until).await };
                return (
                    remote,
                    Err(databases::cancel_after_timeout(&server, self.limit, cancellation).await),
                );
            };
            if !result.as_ref().is_err_and(is_fatal_to_connection) {
                if connection.buffers.may_be_kept() {
                    self.idle.put(connection.expiry, connection);
                }
            } else if was_idle {
                // The server closed the idle connection or has become a standby. A new connection may succeed.
                continue;
            }
            return (
                remote,
                result.unwrap_or_else(|error| Err(hosts::convert_driver_error(&server, &error))),
            );
        }
    }

    /// Runs the statement for a batch. The inner error is a field that does not fit its column.
    async fn run_statement(
        &self,
        connection: &mut Connection,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<Result<Vec<RowOutcome>, SendError>, Error> {
        let table = table::quote_qualified_name(&template::expand_table_name(&self.name, batch));
        if batch.is_empty() {
            let query = format!("SELECT 1 FROM {table} LIMIT 0");
            connection.client.execute_typed(&query, &[]).await?;
            return Ok(Ok(Vec::new()));
        }
        let types = types::query_column_types(&connection.client, &table, &self.columns).await?;
        let insert = match BatchInsert::new(&self.name, &self.columns, self.key.as_ref(), batch, &types) {
            Ok(insert) => insert,
            Err(failed) => return Ok(Err(failed)),
        };
        let bytes = insert.rows.iter().flatten().flatten().map(String::len).sum();
        connection.buffers.record_statement(batch, bytes);
        match insert
            .insert_rows(&connection.client, &mut connection.schemas)
            .await
        {
            Ok(stored) => Ok(Ok(stored)),
            Err(error) => types::rejected_field_error(&self.columns, &error)
                .map(Err)
                .ok_or(error),
        }
    }
}

/// Returns whether this error leaves the connection unusable.
fn is_fatal_to_connection(error: &Error) -> bool {
    error.as_db_error().is_none_or(|error| {
        *error.code() == SqlState::READ_ONLY_SQL_TRANSACTION
            || error
                .parsed_severity()
                .map_or(error.severity() == "FATAL", |severity| {
                    severity != Severity::Error
                })
    })
}

#[async_trait]
impl DestinationClient for PostgresTableClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        self.insert_batch(batch).await
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let types = ColumnTypes::new();
        let insert = BatchInsert::new(&self.name, &self.columns, self.key.as_ref(), batch, &types).ok()?;
        let values = insert.rows.iter().flatten();
        let values: Vec<&str> = values.map(|value| value.as_deref().unwrap_or_default()).collect();
        Some(RequestPreview {
            method: "INSERT".to_owned(),
            url: self.url.to_string(),
            headers: Vec::new(),
            body: format!("{}\n{}", insert.default_statement(), values.join("\n")).into(),
        })
    }

    async fn probe(&self) -> SendResult {
        self.insert_batch(&[]).await
    }
}
