//! The destination type `mysql`: inserts events as rows of a MySQL or MariaDB table. It changes an existing row
//! only in an upsert.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Row, Value};
use tokio::time::{Instant, timeout_at};
use url::Url;

use crate::adapter::{
    ALREADY_EXISTED_DETAIL, Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault, SendResult,
};
use crate::cells::{self, CellValue, ColumnTypes};
use crate::databases;
use crate::databases::mysql::server::{Connection, MySqlServer};
use crate::http::preview::RequestPreview;
use crate::net::client_certificate::{self, alerts};
use crate::net::idle::IdleConnectionPool;
use crate::net::{OutboundNetwork, SendError, trust};
use crate::quote::mysql_identifier as quoted;
use crate::settings::InvalidField;
use crate::settings::columns::{ColumnMapping, EventPart};
use crate::settings::upsert_key::{self, UpsertKey};
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, columns, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;

mod rules;
mod server;
#[cfg(test)]
mod tests;
mod types;
mod upsert;

const PORT: u16 = 3306;
const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: true,
};
/// MySQL's largest integer. Adding to it fails in every `sql_mode`, so an insert can raise an error on purpose by
/// adding to this number.
const OVERFLOW: &str = "18446744073709551615";
/// The number of the error that MySQL returns for an addition to `OVERFLOW`.
const OUT_OF_RANGE: u16 = 1690;

/// The destination type `mysql`.
pub struct MySql;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "mysql",
    family: DestinationFamily::Databases,
    summary: "Writes events as rows to a MySQL or MariaDB table.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Server {
                schemes: &["mysql", "mariadb"],
                port: PORT,
            },
            presence: FieldRequirement::Required,
            docs: "The server and the database. By default, the connection uses TLS and the server's certificate is \
                 verified. Add `?ssl-mode=VERIFY_CA` to accept any host name in a certificate issued by the \
                 authority in `ca_certificate`, `?ssl-mode=REQUIRED` to use TLS without verifying the certificate, \
                 or `?ssl-mode=DISABLED` to connect without TLS.",
            example: "mysql://db.example.com:3306/shop",
        },
        FieldSpec {
            name: "table",
            form: ValueType::Text(template::TABLE),
            presence: FieldRequirement::Required,
            docs: "The table to write to. It must already exist.",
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
            docs: "The database user, who needs the `INSERT`, `SELECT` and `UPDATE` privileges on the table.",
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

impl Adapter for MySql {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let url = settings.url("url");
        let url = url.ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?;
        let server = MySqlServer::new(url, &config.credential, net).map_err(|invalid| vec![invalid])?;
        let columns = columns::parse_columns_setting(&settings.map("columns"))?;
        let key = UpsertKey::parse(settings.text("upsert_key"), &columns)?;
        let table = Arc::new(MySqlTableClient {
            url: url.clone(),
            server: Arc::new(server),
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
}

/// A configured destination.
struct MySqlTableClient {
    url: Url,
    server: Arc<MySqlServer>,
    /// The time limit of an attempt.
    limit: Duration,
    name: String,
    columns: ColumnMapping,
    key: Option<UpsertKey>,
    batch: BatchLimits,
    idle: Arc<IdleConnectionPool<Connection>>,
}

/// The result of a statement that the server accepted.
#[derive(Default)]
struct WriteResult {
    /// How many of an insert's rows already existed.
    existing_rows: u64,
    /// The result for each event of an upsert. It is empty if all of them were stored.
    events: Vec<EventSendResult>,
}

impl MySqlTableClient {
    /// Returns the name of a batch's table, with each part of `database.table` quoted.
    fn quoted_table_name(&self, batch: &[OutgoingEvent<'_>]) -> String {
        let name = template::expand_table_name(&self.name, batch);
        name.split('.').map(quoted).collect::<Vec<_>>().join(".")
    }

    /// Builds the `INSERT` statement, which uses `ON DUPLICATE KEY` to skip rows whose event id already exists. That
    /// clause also runs if a row conflicts with a different event's row on another unique key. Such a row is not a
    /// duplicate and must not be skipped, so the clause then fails on purpose with an integer overflow.
    fn insert_statement(&self, batch: &[OutgoingEvent<'_>]) -> String {
        let columns: Vec<String> = self.columns.keys().map(|column| quoted(column)).collect();
        let row = format!("({})", vec!["?"; columns.len()].join(", "));
        let on_duplicate = columns::event_id_column(&self.columns).map_or_else(String::new, |column| {
            let id = quoted(column);
            format!(" ON DUPLICATE KEY UPDATE {id} = IF({id} = VALUES({id}), {id}, {OVERFLOW} + LENGTH(VALUES({id})))")
        });
        let on_duplicate = self.key.as_ref().map_or(on_duplicate, |key| {
            upsert::on_duplicate_key_clause(&self.columns, key)
        });
        format!(
            "INSERT INTO {} ({}) VALUES {}{on_duplicate}",
            self.quoted_table_name(batch),
            columns.join(", "),
            vec![row; batch.len()].join(", ")
        )
    }

    /// Returns the values of all rows, one row after another.
    fn row_values(
        &self,
        batch: &[OutgoingEvent<'_>],
        types: &ColumnTypes,
    ) -> Result<Vec<CellValue>, SendError> {
        let mut values = Vec::with_capacity(batch.len() * self.columns.len());
        for dispatch in batch {
            values.extend(cells::build_row(&self.columns, types, dispatch, |at| {
                at.strftime("%Y-%m-%d %H:%M:%S%.6f").to_string()
            })?);
        }
        Ok(values)
    }

    /// Inserts a batch. If the batch is empty, this only checks that the table exists.
    async fn insert_batch(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = std::time::Instant::now();
        let (remote, result) = self.execute_on_connection(batch).await;
        let (
            WriteResult {
                existing_rows: existed,
                events,
            },
            result,
        ) = match result {
            Ok(written) => (written, Ok(())),
            Err(failed) => (WriteResult::default(), Err(failed)),
        };
        let mut reply = databases::to_send_result(started_at, remote, result);
        reply.events = events;
        match (existed, batch.len()) {
            (0, _) => {}
            (_, 1) => reply.observed.detail = format!("the row {ALREADY_EXISTED_DETAIL}"),
            (_, rows) => reply.observed.detail = format!("{existed} of {rows} rows {ALREADY_EXISTED_DETAIL}"),
        }
        reply
    }

    async fn execute_on_connection(
        &self,
        batch: &[OutgoingEvent<'_>],
    ) -> (String, Result<WriteResult, SendError>) {
        let until = Instant::now() + self.limit;
        let mut idle = self.idle.take(|_| true);
        loop {
            let was_idle = idle.is_some();
            let mut connection = match idle.take() {
                Some(connection) => connection,
                None => match self.server.connect(until).await {
                    Ok(connection) => connection,
                    Err(failed) => return (String::new(), Err(failed)),
                },
            };
            let id = connection.client.id();
            let remote = connection.remote.clone();
            let Ok(result) = timeout_at(until, self.run_statement(&mut connection, batch)).await else {
                drop(connection);
                let server = Arc::clone(&self.server);
                let table = self.quoted_table_name(batch);
                let until = Instant::now() + self.limit;
                let cancellation = async move { server.cancel_statement(id, &table, until).await };
                return (
                    remote,
                    Err(databases::cancel_after_timeout(&self.server.name, self.limit, cancellation).await),
                );
            };
            if !result.as_ref().is_err_and(is_fatal_to_connection) {
                if connection.buffers.may_be_kept() {
                    self.idle.put(connection.expiry, connection);
                }
            } else if was_idle {
                // The server closed the idle connection or has become a replica. A new connection may succeed.
                continue;
            }
            return (
                remote,
                result.unwrap_or_else(|error| Err(self.convert_driver_error(&error))),
            );
        }
    }

    /// Runs the statement for a batch. The inner error is a missing index for an upsert, or a field that does not fit.
    async fn run_statement(
        &self,
        Connection { client, buffers, .. }: &mut Connection,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<Result<WriteResult, SendError>, Error> {
        if batch.is_empty() {
            let query = format!("SELECT 1 FROM {} LIMIT 0", self.quoted_table_name(batch));
            return client
                .query_drop(query)
                .await
                .map(|()| Ok(WriteResult::default()));
        }
        if let Some(key) = &self.key
            && !upsert::has_unique_index(client, &self.quoted_table_name(batch), key).await?
        {
            return Ok(Err(databases::upsert::missing_index_error(key)));
        }
        let types =
            types::query_column_types(client, &self.quoted_table_name(batch), &self.columns, batch).await?;
        let values = match self.row_values(batch, &types) {
            Ok(values) => values,
            Err(failed) => return Ok(Err(failed)),
        };
        let binary = self.query_binary_columns(client, batch).await?;
        let cells = batch
            .iter()
            .flat_map(|dispatch| self.columns.iter().map(move |column| (dispatch, column)));
        let parameters = cells.zip(values).map(|((dispatch, (column, part)), cell)| {
            if *part == EventPart::Payload && binary.contains(&column.to_lowercase()) {
                Value::Bytes(dispatch.body.to_vec())
            } else {
                types::to_parameter(cell, types.get(column))
            }
        });
        let parameters: Vec<Value> = parameters.collect();
        let bytes: u64 = parameters.iter().map(Value::bin_len).sum();
        buffers.record_statement(batch, usize::try_from(bytes).unwrap_or(usize::MAX));
        let statement = client.prep(self.insert_statement(batch)).await?;
        if let Some(key) = &self.key {
            return self
                .upsert(client, key, batch, statement, parameters)
                .await
                .map(Ok);
        }
        let result = client.exec_drop(&statement, parameters).await;
        let existed = count_existing_rows(batch.len() as u64, client.affected_rows(), &client.info());
        // Close the prepared statement. The server would otherwise keep it, and the server's limit on prepared
        // statements is shared by all of its clients.
        if !result.as_ref().is_err_and(Error::is_fatal) {
            // Closing fails only if the connection is broken, in which case the server drops the statement itself.
            client.close(statement).await.ok();
        }
        result.map(|()| {
            Ok(WriteResult {
                existing_rows: existed,
                events: Vec::new(),
            })
        })
    }

    /// Returns the lower-case names of the table's binary columns. They matter only for a payload that is not UTF-8, so
    /// the query is skipped if the batch has no such payload.
    async fn query_binary_columns(
        &self,
        client: &mut Conn,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<Vec<String>, Error> {
        if batch
            .iter()
            .all(|dispatch| str::from_utf8(&dispatch.body).is_ok())
        {
            return Ok(Vec::new());
        }
        let query = format!("SHOW COLUMNS FROM {}", self.quoted_table_name(batch));
        let columns: Vec<Row> = client.query(query).await?;
        let is_binary = |column: &&Row| {
            let declared = server::column_text(column, "Type");
            let name = declared.split(['(', ' ']).next().unwrap_or_default();
            name.ends_with("blob") || name.ends_with("binary")
        };
        let binary = columns.iter().filter(is_binary);
        Ok(binary
            .map(|column| server::column_text(column, "Field").to_lowercase())
            .collect())
    }

    fn convert_driver_error(&self, error: &Error) -> SendError {
        match error {
            Error::Server(error) if error.code == OUT_OF_RANGE && error.message.contains(OVERFLOW) => {
                SendError {
                    fault: SendFault::Code(rules::DUPLICATE.to_owned()),
                    detail: format!(
                        "{}: a row with another id or key has the same value in a unique column",
                        self.server.name
                    ),
                }
            }
            Error::Server(_) | Error::Driver(_) | Error::Io(_) | Error::Other(_) | Error::Url(_) => {
                self.server.convert_driver_error(error)
            }
        }
    }
}

/// Returns how many of an insert's rows already existed. In `affected`, the server counts 1 for a new row and 0 for an
/// existing row. It counts 2 for an existing row that a trigger changed, and reports the number of such rows as
/// `Duplicates` in `info`.
fn count_existing_rows(rows: u64, affected: u64, info: &str) -> u64 {
    let mut words = info.split_whitespace().skip_while(|word| *word != "Duplicates:");
    let changed = words.nth(1).and_then(|count| count.parse().ok());
    // The server sends no `info` for a single-row insert, so use the number of affected rows instead.
    let changed: u64 = changed.unwrap_or(u64::from(rows == 1 && affected == 2));
    rows.saturating_sub(affected.saturating_sub(changed.saturating_mul(2)))
}

/// Returns whether this error leaves the connection unusable.
fn is_fatal_to_connection(error: &Error) -> bool {
    error.is_fatal() || matches!(error, Error::Server(error) if rules::FATAL_ERRORS.contains(&error.code))
}

#[async_trait]
impl DestinationClient for MySqlTableClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        self.insert_batch(batch).await
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let values = self.row_values(batch, &ColumnTypes::new()).ok()?;
        let values: Vec<String> = values
            .into_iter()
            .map(|cell| cell.into_text().unwrap_or_default())
            .collect();
        Some(RequestPreview {
            method: "INSERT".to_owned(),
            url: self.url.to_string(),
            headers: Vec::new(),
            body: format!("{}\n{}", self.insert_statement(batch), values.join("\n")).into(),
        })
    }

    async fn probe(&self) -> SendResult {
        self.insert_batch(&[]).await
    }
}
