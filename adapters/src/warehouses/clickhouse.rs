//! `clickhouse`: events as rows of a table, many in one `INSERT` over HTTP.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde_json::{Map, Value};
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link};
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::trust;
use crate::net::{Answer, Net, Request};
use crate::settings::Invalid;
use crate::settings::columns::Columns;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::settings::{batch, columns, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod rules;
#[cfg(test)]
mod tests;

const USER: HeaderName = HeaderName::from_static("x-clickhouse-user");
const KEY: HeaderName = HeaderName::from_static("x-clickhouse-key");
const EXCEPTION: &str = "x-clickhouse-exception-code";

const BATCH: Batch = Batch {
    events_max: 1_000,
    bytes_max: 4 * 1024 * 1024,
    wait: std::time::Duration::from_secs(1),
    by_type: false,
    keeps_order: true,
};

/// The kind.
pub struct ClickHouse;

static SPEC: Spec = Spec {
    kind: "clickhouse",
    family: Family::Warehouses,
    summary: "Events as rows of a ClickHouse table, many in one insert over HTTP.",
    settings: &[
        Field {
            name: "url",
            form: Form::Url,
            presence: Presence::Required,
            docs: "The server's HTTP interface, usually at port 8443 or 8123.",
            example: "https://clickhouse.example.com:8443",
        },
        Field {
            name: "database",
            form: Form::Text(Form::NAME),
            presence: Presence::Default("default"),
            docs: "Where the table is.",
            example: "analytics",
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
        batch::field(r#"{"events":"1000","bytes":"4MiB","wait":"1s"}"#),
    ],
    neutral: &["database", "table", "columns", "batch"],
    credential: &[
        Field {
            name: "user",
            form: Form::Text(HEADER),
            presence: Presence::Default("default"),
            docs: "Needs the right to insert into the table, and no other.",
            example: "pushrail",
        },
        Field {
            name: "password",
            form: Form::Secret(HEADER),
            presence: Presence::Default(""),
            docs: "The user's password.",
            example: "correct horse",
        },
    ],
    batch: BATCH,
    rate: 0,
    repeat: "the column `event_id` is the event's id: a ReplacingMergeTree ordered by it keeps one row of each event",
    own_rules: &[rules::RULES],
};

impl Adapter for ClickHouse {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let url = settings.url("url");
        let url = url
            .ok_or_else(|| vec![Invalid::new("settings.url", "required")])?
            .clone();
        let columns = columns::read(&settings.map("columns"))?;
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        for (name, field) in [(USER, "user"), (KEY, "password")] {
            let value = HeaderValue::from_str(given.credential.text(field));
            let wrong = || {
                vec![Invalid::new(
                    format!("credential.{field}"),
                    "must be visible ASCII",
                )]
            };
            let mut value = value.map_err(|_| wrong())?;
            // A user is often called like a database, which errors name.
            value.set_sensitive(field == "password");
            headers.insert(name, value);
        }
        let in_url = url.query_pairs().find(|(name, _)| name == "database");
        let database = match (settings.text("database"), &in_url) {
            ("default", Some((_, database))) => database,
            (database, _) => database,
        };
        let database = database.to_owned();
        Ok(Arc::new(HttpLink {
            kind: Configured {
                url,
                database,
                table: settings.text("table").to_owned(),
                columns,
                headers,
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// What stands in a header.
const HEADER: Text = Text {
    words: "visible ASCII and spaces, none of them at its ends",
    check: |text| {
        let visible = text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && text.trim() == text;
        let wrong = || "must be visible ASCII and spaces, none of them at its ends".to_owned();
        visible.then_some(()).ok_or_else(wrong)
    },
};

fn statement(database: &str, table: &str, columns: &Columns) -> String {
    let columns: Vec<String> = columns.keys().map(|column| quoted(column)).collect();
    let (database, table) = (quoted(database), quoted(table));
    format!(
        "INSERT INTO {database}.{table} ({}) FORMAT JSONEachRow",
        columns.join(", ")
    )
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"))
}

/// One event as a line of JSON.
fn row(columns: &Columns, dispatch: &Dispatch<'_>) -> Result<Value, Fault> {
    let mut row = Map::new();
    for (column, part) in columns {
        let value = columns::value(part, dispatch, |at| {
            at.strftime("%Y-%m-%d %H:%M:%S%.6f").to_string()
        })?;
        row.insert(column.clone(), value.map_or(Value::Null, Value::String));
    }
    Ok(Value::Object(row))
}

fn with_query(mut url: Url, query: &str) -> Url {
    url.query_pairs_mut().append_pair("query", query);
    url
}

/// A table, configured.
struct Configured {
    url: Url,
    database: String,
    table: String,
    columns: Columns,
    headers: HeaderMap,
    batch: Batch,
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        self.batch
    }

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let mut body = String::new();
        for dispatch in batch {
            body.push_str(&row(&self.columns, dispatch)?.to_string());
            body.push('\n');
        }
        let table = template::table(&self.table, batch);
        let insert = statement(&self.database, &table, &self.columns);
        let mut headers = self.headers.clone();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
        Ok(Request {
            method: Method::POST,
            url: with_query(self.url.clone(), &insert),
            headers,
            body: body.into(),
        })
    }

    fn probe(&self) -> Request {
        Request {
            method: Method::GET,
            url: with_query(self.url.clone(), "SELECT 1"),
            headers: self.headers.clone(),
            body: Bytes::new(),
        }
    }

    /// In a header, or where the server is older in the text: `Code: 60, e.displayText() = …`.
    fn code(&self, answer: &Answer) -> Option<String> {
        let named = answer.headers.get(EXCEPTION).and_then(|code| code.to_str().ok());
        let text = String::from_utf8_lossy(&answer.excerpt);
        if answer.status.is_success() && text.trim_start().starts_with('<') {
            return Some(rules::UNREADABLE.to_owned());
        }
        let told = text.trim_start().strip_prefix("Code: ").map(|rest| {
            let digits = rest.chars().take_while(char::is_ascii_digit);
            digits.collect::<String>()
        });
        named.map(str::to_owned).or(told).filter(|code| !code.is_empty())
    }
}
