//! `bigquery`: events as rows of a BigQuery table, streamed with `tabledata.insertAll`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use url::Url;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link};
use crate::auth::google::{self, Account};
use crate::auth::tokens;
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Answer, Failed, Net, Request};
use crate::rules::{Class, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::columns::Columns;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::settings::{batch, columns, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

#[cfg(test)]
mod tests;

const HOST: &str = "https://bigquery.googleapis.com";
const SCOPE: &str = "https://www.googleapis.com/auth/bigquery.insertdata";
/// Bytes of an answer: it says of each row what is wrong with it.
const ANSWER_BYTES: usize = 4 * 1024 * 1024;
/// Google advises 500 rows; a request has at most 10 MB.
const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    keeps_order: true,
};
/// An answer that cannot be read.
const UNREADABLE: &str = "unreadable";
/// How BigQuery begins to say that the table lacks a column. Its reason is the same as for a value that does not fit.
const NO_COLUMN: &str = "no such field";

/// The type.
pub struct BigQuery;

const NAME: Text = Text {
    words: "a name of letters, digits, `_`, `-` and `$`",
    check: |text| {
        let known = |letter: char| letter.is_alphanumeric() || "_-$".contains(letter);
        let fits = (1..=1024).contains(&text.len()) && text.chars().all(known);
        let wrong = || "must be a name of letters, digits, _, - and $".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

/// Older projects have their domain in front: `example.com:shop`.
const PROJECT: Text = Text {
    words: "a project ID of up to 256 letters, digits, `-`, `_`, `.` and `:`",
    check: |text| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
        let fits = text.len() <= 256 && text.bytes().all(known) && !text.starts_with('.');
        let wrong = || {
            "must be a project ID of up to 256 letters, digits, -, _, . and :, such as acme-prod".to_owned()
        };
        fits.then_some(()).ok_or_else(wrong)
    },
};

const TABLE: Text = Text {
    words: "a name of letters, digits, `_`, `-` and `$`, with `{type}` for the event's type, whose dots become `_`",
    check: |text| (NAME.check)(&text.replace("{type}", "type")),
};

static SPEC: Spec = Spec {
    kind: "bigquery",
    family: Family::Warehouses,
    summary: "Events as rows of a BigQuery table.",
    settings: &[
        Field {
            name: "project",
            form: Form::Text(PROJECT),
            presence: Presence::Default(""),
            docs: "Whose the dataset is. Left out, it is the key file's.",
            example: "acme-prod",
        },
        Field {
            name: "dataset",
            form: Form::Text(NAME),
            presence: Presence::Required,
            docs: "Where the table is.",
            example: "shop",
        },
        Field {
            name: "table",
            form: Form::Text(TABLE),
            presence: Presence::Required,
            docs: "Where the rows go. It must be there: the statement above makes it.",
            example: "events",
        },
        columns::FIELD,
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "Of an emulator or a private endpoint. Left out, it is Google's.",
            example: "https://bigquery-acme.p.googleapis.com",
        },
        batch::field(r#"{"events":"500","bytes":"4MiB","wait":"1s"}"#),
    ],
    neutral: &["project", "dataset", "table", "columns", "batch"],
    credential: google::KEY_FILE,
    batch: BATCH,
    rate: 0,
    repeat: "BigQuery recognises a repeat by the event's id for about a minute; the column `event_id` tells later ones",
    own_rules: &[RULES, google::RULES, tokens::RULES],
};

const RULES: &[Rule] = &[
    rule(
        On::Code("stopped"),
        Class::Transient(Cause::FailedWithBatch),
        "another row of the request was refused",
    ),
    rule(
        On::Code(NO_COLUMN),
        Class::Permanent(Cause::Missing),
        "the table lacks a column that `columns` names",
    ),
    rule(
        On::Code("invalid"),
        Class::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
    rule(
        On::Code("notFound"),
        Class::Permanent(Cause::Missing),
        "there is no such project, dataset or table",
    ),
    rule(
        On::Code("accessDenied"),
        Class::Permanent(Cause::Auth),
        "the service account may not write into this table",
    ),
    rule(
        On::Code("billingNotEnabled"),
        Class::Permanent(Cause::Auth),
        "the project has no billing account, and takes no streamed rows",
    ),
    rule(
        On::Code("tableUnavailable"),
        Class::Transient(Cause::Server),
        "the table is not available for now",
    ),
    rule(
        On::Code("timeout"),
        Class::Transient(Cause::Timeout),
        "BigQuery did not finish in time",
    ),
    rule(
        On::Code(UNREADABLE),
        Class::Transient(Cause::Server),
        "the answer does not say what became of the rows",
    ),
];

impl Adapter for BigQuery {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let (field, project) = match settings.text("project") {
            "" => ("credential.project_id", given.credential.text("project_id")),
            project => ("settings.project", project),
        };
        if project.is_empty() {
            let why = "required, as the key file names none";
            return Err(vec![Invalid::new("settings.project", why)]);
        }
        (PROJECT.check)(project).map_err(|why| vec![Invalid::new(field, why)])?;
        let endpoint = settings.url("endpoint");
        let dataset = settings.text("dataset");
        let tables = format!("bigquery/v2/projects/{project}/datasets/{dataset}/tables/");
        let tables = endpoint::below(endpoint.map_or(HOST, Url::as_str), &tables);
        let tables = tables.map_err(|why| vec![Invalid::new("settings.endpoint", why)])?;
        Ok(Arc::new(HttpLink {
            kind: Configured {
                tables,
                table: settings.text("table").to_owned(),
                columns: columns::read(&settings.map("columns"))?,
                account: Account::of(given, SCOPE, endpoint, net)?,
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// A table, configured.
struct Configured {
    /// Ends with a slash.
    tables: Url,
    table: String,
    columns: Columns,
    account: Account,
    batch: Batch,
}

/// What BigQuery says of a request that it took.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Inserted {
    #[serde(default)]
    insert_errors: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    index: usize,
    #[serde(default)]
    errors: Vec<RowError>,
}

#[derive(Deserialize)]
struct RowError {
    #[serde(default)]
    reason: String,
    #[serde(default)]
    location: String,
    #[serde(default)]
    message: String,
}

impl Configured {
    fn url(&self, path: &str) -> Url {
        let mut url = self.tables.clone();
        url.set_path(&format!("{}{path}", self.tables.path()));
        url
    }

    fn row(&self, dispatch: &Dispatch<'_>) -> Result<Value, Fault> {
        let mut row = Map::new();
        for (column, part) in &self.columns {
            let value = columns::value(part, dispatch, |at| at.to_string())?;
            row.insert(column.clone(), value.map_or(Value::Null, Value::String));
        }
        Ok(json!({ "insertId": dispatch.event_id, "json": row }))
    }
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        self.batch
    }

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let rows = batch.iter().map(|dispatch| self.row(dispatch));
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        let body = json!({ "skipInvalidRows": true, "rows": rows });
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Ok(Request {
            method: Method::POST,
            url: self.url(&format!("{}/insertAll", template::table(&self.table, batch))),
            headers,
            body: body.to_string().into(),
        })
    }

    fn authorize(&self, request: Request, now: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        Box::pin(self.account.authorized(request, now))
    }

    fn replaces_token(&self, refused: &Request) -> bool {
        self.account.replaces(refused)
    }

    fn probe(&self) -> Request {
        Request {
            method: Method::GET,
            url: self.url(&self.table),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn answer_bytes(&self) -> usize {
        ANSWER_BYTES
    }

    fn code(&self, answer: &Answer) -> Option<String> {
        let is_whole = || serde_json::from_slice::<Inserted>(&answer.excerpt).is_ok();
        match answer.status.is_success() {
            true => (!is_whole()).then(|| UNREADABLE.to_owned()),
            false => google::error_reason(answer),
        }
    }

    fn events(&self, answer: &Answer, events: usize) -> Vec<EventReply> {
        let inserted = serde_json::from_slice::<Inserted>(&answer.excerpt).ok();
        let inserted =
            inserted.filter(|inserted| answer.status.is_success() && !inserted.insert_errors.is_empty());
        let Some(inserted) = inserted else {
            return Vec::new();
        };
        let errors: BTreeMap<usize, RowError> = inserted
            .insert_errors
            .into_iter()
            .filter_map(|row| Some((row.index, row.errors.into_iter().next()?)))
            .collect();
        let reply = |place| match errors.get(&place) {
            None => EventReply::default(),
            Some(RowError {
                reason,
                location,
                message,
            }) => EventReply {
                fault: Some(Fault::EventCode(match message.starts_with(NO_COLUMN) {
                    true => NO_COLUMN.to_owned(),
                    false => reason.clone(),
                })),
                detail: format!("BigQuery refused the row: {reason} {location}: {message}"),
            },
        };
        (0..events).map(reply).collect()
    }
}
