//! `mysql`: events as rows of a MySQL or MariaDB table, many in one `INSERT`. A row that is there already stays as it is.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, DriverError, Error, IoError, OptsBuilder, Params, SslOpts, Value};
use tokio::time::timeout_at;
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link, Reply};
use crate::databases;
use crate::http::shown::ShownRequest;
use crate::net::idle::Idle;
use crate::net::relay::calls::RelayClient;
use crate::net::stream::{Streams, Tls};
use crate::net::trust;
use crate::net::{Failed, Net, innermost};
use crate::settings::Invalid;
use crate::settings::columns::{Columns, Part};
use crate::settings::form::Form;
use crate::settings::values::Given;
use crate::settings::{batch, columns, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod rules;
#[cfg(test)]
mod tests;

const PORT: u16 = 3306;
const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: true,
};
/// What each connection begins with: rows stay without a `COMMIT`, whatever the server's usual way is; times are UTC; and a
/// value that does not fit is refused, not cut.
const SESSION: &str = "SET SESSION autocommit = 1, time_zone = '+00:00', \
                       sql_mode = CONCAT(@@sql_mode, ',STRICT_ALL_TABLES')";
/// Letters that fit into no column which can be a key.
const UNFITTING: u32 = 70_000;

/// The type.
pub struct MySql;

static SPEC: Spec = Spec {
    kind: "mysql",
    family: Family::Databases,
    summary: "Events as rows of a MySQL or MariaDB table, many in one insert.",
    settings: &[
        Field {
            name: "url",
            form: Form::Server {
                schemes: &["mysql", "mariadb"],
                port: PORT,
            },
            presence: Presence::Required,
            docs: "Server and database. `ssl-mode` counts: `VERIFY_IDENTITY` (where it is left out), `REQUIRED` (encrypted, \
                   whoever answers), `DISABLED`.",
            example: "mysql://db.example.com:3306/shop",
        },
        Field {
            name: "table",
            form: Form::Text(template::TABLE),
            presence: Presence::Required,
            docs: "Where the rows go. It must be there: the statement above makes it.",
            example: "events",
        },
        columns::FIELD,
        trust::CA_CERTIFICATE,
        batch::field(r#"{"events":"500","bytes":"4MiB","wait":"0s"}"#),
    ],
    neutral: &["table", "columns", "batch"],
    credential: &[
        Field {
            name: "user",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Required,
            docs: "Needs the rights to insert into the table, to select from it and to update it.",
            example: "pushrail",
        },
        Field {
            name: "password",
            form: Form::Secret(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "The user's password.",
            example: "correct horse",
        },
    ],
    batch: BATCH,
    rate: 0,
    repeat: "the column that gets the event's id is the table's key: a row that is there already stays as it is",
    own_rules: &[rules::RULES, crate::rules::DRIVER],
};

impl Adapter for MySql {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let url = settings.url("url");
        let url = url.ok_or_else(|| vec![Invalid::new("settings.url", "required")])?;
        let mode = url
            .query_pairs()
            .find(|(name, _)| name.eq_ignore_ascii_case("ssl-mode"));
        let mode = mode.map(|(_, mode)| mode.to_ascii_uppercase().replace('-', "_"));
        let tls = match mode.as_deref() {
            None | Some("VERIFY_IDENTITY" | "VERIFY_CA") => Tls::Verified,
            Some("REQUIRED") => Tls::Unchecked,
            Some("DISABLED") => Tls::Off,
            Some(_) => {
                let why = "`ssl-mode` must be VERIFY_IDENTITY, VERIFY_CA, REQUIRED or DISABLED";
                return Err(vec![Invalid::new("settings.url", why)]);
            }
        };
        let database = url.path().trim_start_matches('/');
        let database = percent_encoding::percent_decode_str(database).decode_utf8_lossy();
        if database.is_empty() {
            let why = "must name a database: mysql://host:3306/database";
            return Err(vec![Invalid::new("settings.url", why)]);
        }
        Ok(Arc::new(Table {
            host: url.host_str().unwrap_or_default().to_owned(),
            port: url.port().unwrap_or(PORT),
            url: url.clone(),
            database: database.into_owned(),
            user: given.credential.text("user").to_owned(),
            password: given.credential.text("password").to_owned(),
            tls,
            streams: net.streams(),
            relay: net.relay(),
            name: settings.text("table").to_owned(),
            columns: columns::read(&settings.map("columns"))?,
            batch: batch::of(settings, BATCH),
            idle: Arc::default(),
        }))
    }
}

/// `database.table`, each part as it is written.
fn quoted_path(name: &str) -> String {
    name.split('.').map(quoted).collect::<Vec<_>>().join(".")
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A table, configured.
struct Table {
    url: Url,
    host: String,
    port: u16,
    database: String,
    user: String,
    password: String,
    tls: Tls,
    streams: Streams,
    relay: RelayClient,
    name: String,
    columns: Columns,
    batch: Batch,
    idle: Arc<Idle<Kept>>,
}

struct Kept {
    connection: Conn,
    remote: String,
}

impl Table {
    /// `ON DUPLICATE KEY` speaks of all unique keys. Where another one than the event's id is taken, the row is no repeat:
    /// a value that does not fit has it refused.
    fn statement(&self, batch: &[Dispatch<'_>]) -> String {
        let columns: Vec<String> = self.columns.keys().map(|column| quoted(column)).collect();
        let row = format!("({})", vec!["?"; columns.len()].join(", "));
        let id = self.columns.iter().find(|(_, part)| **part == Part::Id);
        let repeat = id.map_or_else(String::new, |(column, _)| {
            let id = quoted(column);
            format!(" ON DUPLICATE KEY UPDATE {id} = IF({id} = VALUES({id}), {id}, REPEAT('x', {UNFITTING}))")
        });
        format!(
            "INSERT INTO {} ({}) VALUES {}{repeat}",
            quoted_path(&template::table(&self.name, batch)),
            columns.join(", "),
            vec![row; batch.len()].join(", ")
        )
    }

    fn values(&self, batch: &[Dispatch<'_>]) -> Result<Vec<Option<String>>, Fault> {
        let mut values = Vec::with_capacity(batch.len() * self.columns.len());
        for dispatch in batch {
            for part in self.columns.values() {
                values.push(columns::value(part, dispatch, |at| {
                    at.strftime("%Y-%m-%d %H:%M:%S%.6f").to_string()
                })?);
            }
        }
        Ok(values)
    }

    async fn connect(&self, until: tokio::time::Instant) -> Result<Kept, Failed> {
        let endpoint = self.relay.connect(Tls::Off, &self.host, self.port, until).await?;
        let (address, remote) = (endpoint.address(), endpoint.remote);
        let roots = self.streams.extra_roots.iter().cloned().map(Into::into);
        let tls = SslOpts::default()
            .with_root_certs(roots.collect())
            .with_danger_tls_hostname_override(Some(self.host.clone()));
        let tls = match self.tls {
            Tls::Off => None,
            Tls::Verified => Some(tls),
            Tls::Unchecked => Some(
                tls.with_danger_accept_invalid_certs(true)
                    .with_danger_skip_domain_validation(true),
            ),
        };
        let options = OptsBuilder::default()
            .ip_or_hostname(address.ip().to_string())
            .tcp_port(address.port())
            .prefer_socket(false)
            .user(Some(&self.user))
            .pass(Some(&self.password))
            .db_name(Some(&self.database))
            .ssl_opts(tls)
            .stmt_cache_size(0)
            .init(vec![SESSION]);
        match timeout_at(until, Conn::new(options)).await {
            Ok(Ok(connection)) => Ok(Kept { connection, remote }),
            // No event was sent yet, so the packet that is too large is the server's.
            Ok(Err(error @ Error::Io(IoError::Io(_)))) => Err(Failed {
                fault: Fault::Broken,
                ..self.failed(&error)
            }),
            Ok(Err(error)) => Err(self.failed(&error)),
            Err(_) => Err(Failed {
                fault: Fault::ConnectTimeout,
                detail: format!("{}:{} did not let us in in time", self.host, self.port),
            }),
        }
    }

    fn failed(&self, error: &Error) -> Failed {
        let id = self.columns.iter().find(|(_, part)| **part == Part::Id);
        let fault = match error {
            Error::Server(said) => {
                let is_id = id.is_some_and(|(column, _)| said.message.contains(&format!("'{column}'")));
                match said.code {
                    1406 if is_id => Fault::Code("1062".to_owned()),
                    code => Fault::Code(code.to_string()),
                }
            }
            Error::Io(IoError::Tls(_)) => Fault::Tls,
            // The driver knows the server's limit, and sends nothing that is larger.
            Error::Io(IoError::Io(_)) if innermost(error).contains("max_allowed_packet") => {
                Fault::Code(rules::PACKET_TOO_LARGE.to_owned())
            }
            Error::Driver(DriverError::NoClientSslFlagFromServer) => Fault::Tls,
            Error::Driver(
                DriverError::UnknownAuthPlugin { .. }
                | DriverError::MysqlOldPasswordDisabled
                | DriverError::CleartextPluginDisabled,
            ) => Fault::Code(rules::UNKNOWN_LOGIN.to_owned()),
            Error::Io(IoError::Io(_)) | Error::Driver(_) | Error::Other(_) | Error::Url(_) => Fault::Broken,
        };
        Failed {
            fault,
            detail: format!("{}:{}: {}", self.host, self.port, innermost(error)),
        }
    }

    /// The statement over a connection, which is kept where it can be used again.
    async fn run(&self, mut kept: Kept, statement: &str, values: &[Option<String>]) -> Result<(), Error> {
        let values = values.iter().map(|value| match value {
            Some(text) => Value::Bytes(text.clone().into_bytes()),
            None => Value::NULL,
        });
        let values: Vec<Value> = values.collect();
        let params = match values.is_empty() {
            true => Params::Empty,
            false => Params::Positional(values),
        };
        let outcome = kept.connection.exec_drop(statement, params).await;
        if !matches!(&outcome, Err(error) if error.is_fatal()) {
            self.idle.put(kept);
        }
        outcome
    }

    async fn exchange(&self, statement: &str, values: &[Option<String>]) -> (String, Result<(), Failed>) {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let late = || Failed {
            fault: Fault::Timeout,
            detail: format!(
                "no answer from {}:{} within {:?}",
                self.host, self.port, self.streams.total_timeout
            ),
        };
        if let Some(kept) = self.idle.take(|_| true) {
            let remote = kept.remote.clone();
            match timeout_at(until, self.run(kept, statement, values)).await {
                Ok(Ok(())) => return (remote, Ok(())),
                // The server has closed it meanwhile: the same goes out once more, over a new one.
                Ok(Err(error)) if error.is_fatal() => {}
                Ok(Err(error)) => return (remote, Err(self.failed(&error))),
                Err(_) => return (remote, Err(late())),
            }
        }
        let kept = match self.connect(until).await {
            Ok(kept) => kept,
            Err(failed) => return (String::new(), Err(failed)),
        };
        let remote = kept.remote.clone();
        let outcome = match timeout_at(until, self.run(kept, statement, values)).await {
            Ok(outcome) => outcome.map_err(|error| self.failed(&error)),
            Err(_) => Err(late()),
        };
        (remote, outcome)
    }

    async fn reply(&self, statement: &str, values: &[Option<String>]) -> Reply {
        let began = Instant::now();
        let (remote, outcome) = self.exchange(statement, values).await;
        databases::reply(began, remote, outcome)
    }
}

#[async_trait]
impl Link for Table {
    fn batch(&self) -> Batch {
        self.batch
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        match self.values(batch) {
            Ok(values) => self.reply(&self.statement(batch), &values).await,
            Err(fault) => Reply::failed(fault, "the event does not fit into a row"),
        }
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        let values = self.values(batch).ok()?;
        let values: Vec<String> = values.into_iter().map(Option::unwrap_or_default).collect();
        Some(ShownRequest {
            method: "INSERT".to_owned(),
            url: self.url.to_string(),
            headers: Vec::new(),
            body: format!("{}\n{}", self.statement(batch), values.join("\n")).into(),
        })
    }

    async fn probe(&self) -> Reply {
        let statement = format!("SELECT 1 FROM {} LIMIT 0", quoted_path(&self.name));
        self.reply(&statement, &[]).await
    }
}
