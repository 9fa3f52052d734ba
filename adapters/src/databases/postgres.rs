//! `postgres`: events as rows of a table, many in one `INSERT`. A row that is there already stays as it is.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use jiff::Timestamp;
use tokio::time::timeout_at;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link, Reply};
use crate::databases;
use crate::databases::postgres::text::AsText;
use crate::http::shown::ShownRequest;
use crate::net::idle::Idle;
use crate::net::relay::calls::{RelayClient, loopback_failed};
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
mod text;

const PORT: u16 = 5432;
const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: true,
};

/// The type.
pub struct Postgres;

static SPEC: Spec = Spec {
    kind: "postgres",
    family: Family::Databases,
    summary: "Events as rows of a PostgreSQL table, many in one insert.",
    settings: &[
        Field {
            name: "url",
            form: Form::Server {
                schemes: &["postgres", "postgresql"],
                port: PORT,
            },
            presence: Presence::Required,
            docs: "Server and database, as `psql` takes them. `sslmode` counts: `verify-full` (where it is left out), \
                   `require` (encrypted, whoever answers), `disable`.",
            example: "postgres://db.example.com:5432/shop",
        },
        Field {
            name: "table",
            form: Form::Text(template::TABLE),
            presence: Presence::Required,
            docs: "Where the rows go, with its schema if that is not on the user's search path. It must be there: the \
                   statement above makes it.",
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
            docs: "Needs the right to insert into the table and to select the column of the id.",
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

impl Adapter for Postgres {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let url = settings.url("url");
        let url = url.ok_or_else(|| vec![Invalid::new("settings.url", "required")])?;
        let streams = net.streams();
        let option = |name: &str| {
            let mut pairs = url.query_pairs();
            pairs
                .find(|(key, _)| key == name)
                .map(|(_, value)| value.into_owned())
        };
        let (mode, tls) = match option("sslmode").as_deref() {
            None | Some("verify-full" | "verify-ca") => (SslMode::Require, streams.tls.clone()),
            Some("require") => (SslMode::Require, trust::unchecked(streams.tls.clone())),
            Some("prefer" | "allow") => (SslMode::Prefer, trust::unchecked(streams.tls.clone())),
            Some("disable") => (SslMode::Disable, streams.tls.clone()),
            Some(_) => {
                let why = "`sslmode` must be verify-full, verify-ca, require, prefer, allow or disable";
                return Err(vec![Invalid::new("settings.url", why)]);
            }
        };
        let mut config = Config::new();
        let database = url.path().trim_start_matches('/');
        let database = percent_encoding::percent_decode_str(database).decode_utf8_lossy();
        config
            .user(given.credential.text("user"))
            .password(given.credential.text("password"))
            .application_name("pushrail")
            .ssl_mode(mode);
        if !database.is_empty() {
            config.dbname(database);
        }
        if let Some(options) = option("options") {
            config.options(options);
        }
        let columns = columns::read(&settings.map("columns"))?;
        Ok(Arc::new(Table {
            host: url.host_str().unwrap_or_default().to_owned(),
            port: url.port().unwrap_or(PORT),
            url: url.clone(),
            config,
            tls: MakeRustlsConnect::new(tls),
            streams,
            relay: net.relay(),
            name: settings.text("table").to_owned(),
            columns,
            batch: batch::of(settings, BATCH),
            idle: Arc::default(),
        }))
    }
}

/// `schema.table`, each part as it is written.
fn quoted_path(name: &str) -> String {
    name.split('.').map(quoted).collect::<Vec<_>>().join(".")
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A table, configured.
struct Table {
    url: Url,
    host: String,
    port: u16,
    config: Config,
    tls: MakeRustlsConnect,
    streams: Streams,
    relay: RelayClient,
    name: String,
    columns: Columns,
    batch: Batch,
    idle: Arc<Idle<Kept>>,
}

struct Kept {
    client: Client,
    remote: String,
}

impl Table {
    fn statement(&self, batch: &[Dispatch<'_>]) -> String {
        let columns: Vec<String> = self.columns.keys().map(|column| quoted(column)).collect();
        let width = columns.len();
        let row = |row: usize| {
            let places: Vec<String> = (1..=width)
                .map(|place| format!("${}", row * width + place))
                .collect();
            format!("({})", places.join(", "))
        };
        let rows: Vec<String> = (0..batch.len()).map(row).collect();
        let id = self.columns.iter().find(|(_, part)| **part == Part::Id);
        let conflict = id.map_or_else(String::new, |(column, _)| {
            format!(" ON CONFLICT ({}) DO NOTHING", quoted(column))
        });
        format!(
            "INSERT INTO {} ({}) VALUES {}{conflict}",
            quoted_path(&template::table(&self.name, batch)),
            columns.join(", "),
            rows.join(", ")
        )
    }

    fn values(&self, batch: &[Dispatch<'_>]) -> Result<Vec<AsText>, Fault> {
        let mut values = Vec::with_capacity(batch.len() * self.columns.len());
        for dispatch in batch {
            for part in self.columns.values() {
                values.push(AsText(columns::value(part, dispatch, |at: Timestamp| {
                    at.to_string()
                })?));
            }
        }
        Ok(values)
    }

    async fn connect(&self, until: tokio::time::Instant) -> Result<(Client, String), Failed> {
        let endpoint = self.relay.connect(Tls::Off, &self.host, self.port, until).await?;
        let stream = tokio::net::TcpStream::connect(endpoint.address()).await;
        let stream = stream.map_err(loopback_failed)?;
        stream.set_nodelay(true).ok();
        let mut tls = self.tls.clone();
        let broken = |detail: String| Failed {
            fault: Fault::Tls,
            detail,
        };
        let client = match self.config.get_ssl_mode() == SslMode::Disable {
            true => self.handshake(stream, NoTls, until).await?,
            false => {
                let tls = MakeTlsConnect::<tokio::net::TcpStream>::make_tls_connect(&mut tls, &self.host);
                self.handshake(stream, tls.map_err(|error| broken(error.to_string()))?, until)
                    .await?
            }
        };
        Ok((client, endpoint.remote))
    }

    async fn handshake<T>(
        &self,
        stream: tokio::net::TcpStream,
        tls: T,
        until: tokio::time::Instant,
    ) -> Result<Client, Failed>
    where
        T: TlsConnect<tokio::net::TcpStream>,
        T::Stream: Send + 'static,
    {
        match timeout_at(until, self.config.connect_raw(stream, tls)).await {
            Ok(Ok((client, connection))) => {
                // It ends with its client; what it has to say, the client says too.
                tokio::spawn(async move { connection.await.ok() });
                Ok(client)
            }
            Ok(Err(error)) => Err(self.failed(&error)),
            Err(_) => Err(Failed {
                fault: Fault::ConnectTimeout,
                detail: format!("{}:{} did not let us in in time", self.host, self.port),
            }),
        }
    }

    fn failed(&self, error: &tokio_postgres::Error) -> Failed {
        let words = innermost(error);
        let fault = match error.code() {
            Some(code) => Fault::Code(code.code().to_owned()),
            None if words.contains("certificate") || error.to_string().contains("TLS") => Fault::Tls,
            None => Fault::Broken,
        };
        Failed {
            fault,
            detail: format!("{}:{}: {words}", self.host, self.port),
        }
    }

    /// The statement over a connection, and the connection back where it can be used again.
    async fn insert(
        &self,
        client: Client,
        remote: &str,
        statement: &str,
        values: &[(&(dyn ToSql + Sync), Type)],
    ) -> Result<(), tokio_postgres::Error> {
        // One round trip, and nothing stays behind: poolers may give the next statement to another connection.
        let outcome = client.execute_typed(statement, values).await;
        if !client.is_closed() {
            let remote = remote.to_owned();
            self.idle.put(Kept { client, remote });
        }
        outcome.map(drop)
    }

    async fn exchange(&self, statement: &str, values: &[AsText]) -> (String, Result<(), Failed>) {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        // The server finds the types itself, as it does for literals.
        let values = values
            .iter()
            .map(|value| (value as &(dyn ToSql + Sync), Type::UNKNOWN));
        let values: Vec<_> = values.collect();
        let late = |remote: String| {
            let detail = format!(
                "no answer from {}:{} within {:?}",
                self.host, self.port, self.streams.total_timeout
            );
            let fault = Fault::Timeout;
            (remote, Err(Failed { fault, detail }))
        };
        if let Some(Kept { client, remote }) = self.idle.take(|kept| !kept.client.is_closed()) {
            match timeout_at(until, self.insert(client, &remote, statement, &values)).await {
                Ok(Ok(())) => return (remote, Ok(())),
                // The server has closed it meanwhile: the same goes out once more, over a new one.
                Ok(Err(error)) if error.code().is_none() => {}
                Ok(Err(error)) => return (remote, Err(self.failed(&error))),
                Err(_) => return late(remote),
            }
        }
        let (client, remote) = match self.connect(until).await {
            Ok(connected) => connected,
            Err(failed) => return (String::new(), Err(failed)),
        };
        match timeout_at(until, self.insert(client, &remote, statement, &values)).await {
            Ok(outcome) => (remote, outcome.map_err(|error| self.failed(&error))),
            Err(_) => late(remote),
        }
    }

    async fn reply(&self, statement: &str, values: &[AsText]) -> Reply {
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
        let values = values.into_iter().map(|AsText(value)| value.unwrap_or_default());
        Some(ShownRequest {
            method: "INSERT".to_owned(),
            url: self.url.to_string(),
            headers: Vec::new(),
            body: format!(
                "{}\n{}",
                self.statement(batch),
                values.collect::<Vec<_>>().join("\n")
            )
            .into(),
        })
    }

    async fn probe(&self) -> Reply {
        self.reply(&format!("SELECT 1 FROM {} LIMIT 0", quoted_path(&self.name)), &[])
            .await
    }
}
