//! `snowflake`: events as rows of a Snowflake table, many in one `MERGE` over its SQL API.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use pushrail_model::time::Timestamp;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link};
use crate::auth::sign::jwt::Key;
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Answer, Failed, Net, Request};
use crate::settings::Invalid;
use crate::settings::columns::{Columns, Part};
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::settings::{batch, columns, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod rules;
#[cfg(test)]
mod tests;

/// How long a statement may take: less than an attempt.
const STATEMENT_TIME: Duration = Duration::from_secs(15);
/// How long a signed token counts.
const TOKEN_TIME: Duration = Duration::from_secs(3600);
/// Bytes of an answer: errors may repeat a value that does not fit.
const ANSWER_BYTES: usize = 512 * 1024;
/// A statement takes up to 16,384 values; each costs a warehouse's time, so events wait for others.
const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::from_secs(10),
    by_type: false,
    keeps_order: true,
};

/// The type.
pub struct Snowflake;

const ACCOUNT: Text = Text {
    words: "an account's identifier, such as `acme-prod` or `xy12345.eu-central-1`",
    check: |text| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let fits = (1..=200).contains(&text.len()) && text.bytes().all(known);
        let wrong =
            || "must be an account's identifier, such as acme-prod or xy12345.eu-central-1".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

static SPEC: Spec = Spec {
    kind: "snowflake",
    family: Family::Warehouses,
    summary: "Events as rows of a Snowflake table, many in one statement.",
    settings: &[
        Field {
            name: "account",
            form: Form::Text(ACCOUNT),
            presence: Presence::Required,
            docs: "What stands before `.snowflakecomputing.com` in its address.",
            example: "acme-prod",
        },
        Field {
            name: "database",
            form: Form::Text(Form::NAME),
            presence: Presence::Required,
            docs: "Where the schema is.",
            example: "SHOP",
        },
        Field {
            name: "schema",
            form: Form::Text(Form::NAME),
            presence: Presence::Default("PUBLIC"),
            docs: "Where the table is.",
            example: "EVENTS",
        },
        Field {
            name: "table",
            form: Form::Text(template::TABLE),
            presence: Presence::Required,
            docs: "Where the rows go. It must be there: the statement above makes it.",
            example: "EVENTS",
        },
        Field {
            name: "warehouse",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "What runs the statements. Left out, it is the user's own.",
            example: "LOADING",
        },
        Field {
            name: "role",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "Whose rights count. Left out, it is the user's own.",
            example: "PUSHRAIL",
        },
        columns::FIELD,
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "Where the account is reached otherwise, as over a private link.",
            example: "https://acme-prod.privatelink.snowflakecomputing.com",
        },
        batch::field(r#"{"events":"500","bytes":"4MiB","wait":"10s"}"#),
    ],
    neutral: &[
        "database",
        "schema",
        "table",
        "warehouse",
        "role",
        "columns",
        "batch",
    ],
    credential: &[
        Field {
            name: "user",
            form: Form::Text(Form::NAME),
            presence: Presence::Required,
            docs: "Needs the rights to use warehouse, database and schema, and to insert into the table and select from it.",
            example: "PUSHRAIL",
        },
        Field {
            name: "private_key",
            form: Form::Secret(Text {
                words: "a private RSA key in PEM, without a passphrase",
                check: |text| Key::parse(text).map(drop),
            }),
            presence: Presence::Required,
            docs: "The half of a key pair whose other half the user has as `RSA_PUBLIC_KEY`.",
            example: "-----BEGIN PRIVATE KEY-----",
        },
    ],
    batch: BATCH,
    rate: 0,
    repeat: "a row whose event's id is there already is not written again",
    own_rules: &[rules::RULES],
};

impl Adapter for Snowflake {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let account = settings.text("account");
        let own = format!("https://{}.snowflakecomputing.com", account.replace('_', "-"));
        let endpoint = settings.url("endpoint").map_or(own.as_str(), Url::as_str);
        let url = endpoint::below(endpoint, "api/v2/statements");
        let field = match settings.url("endpoint") {
            Some(_) => "settings.endpoint",
            None => "settings.account",
        };
        let key = Key::parse(given.credential.text("private_key"));
        let key = key.map_err(|why| vec![Invalid::new("credential.private_key", why)])?;
        // Without its region, as Snowflake knows it in tokens.
        let known = account.split('.').next().unwrap_or_default();
        let user = format!("{known}.{}", given.credential.text("user")).to_uppercase();
        let columns = columns::read(&settings.map("columns"))?;
        Ok(Arc::new(HttpLink {
            kind: Configured {
                url: url.map_err(|why| vec![Invalid::new(field, why)])?,
                issuer: format!("{user}.{}", key.fingerprint()),
                user,
                key,
                path: ["database", "schema", "table"].map(|name| settings.text(name).to_owned()),
                context: ["warehouse", "role"]
                    .map(|name| (name, kept(settings.text(name))))
                    .into(),
                columns,
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// A name as Snowflake keeps it: one without quotes in capitals, for so it reads those in statements, and so do its users.
fn kept(name: &str) -> String {
    if let Some(exact) = name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        return exact.to_owned();
    }
    let plain = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$');
    match plain {
        true => name.to_uppercase(),
        false => name.to_owned(),
    }
}

/// A name as statements have it.
fn quoted(name: &str) -> String {
    format!("\"{}\"", kept(name).replace('"', "\"\""))
}

/// Tells an attempt from every other, as a UUID. Snowflake answers to an id that it has seen with `retry=true` without running
/// the statement again, and [`Net`] may send a request twice.
///
/// Invariant: no other attempt has it. Since the one before, the rows may have been deleted, which a replay is to bring back,
/// or another table may want the same events; repeats of events are what `MERGE` is for.
fn request_id(body: &[u8], now: Timestamp) -> String {
    let mut hash = Sha256::new();
    hash.update(now.0.to_be_bytes());
    hash.update(body);
    let mut id = String::new();
    for (place, byte) in hash.finalize().iter().take(16).enumerate() {
        let dash = if [4, 6, 8, 10].contains(&place) { "-" } else { "" };
        id.push_str(&format!("{dash}{byte:02x}"));
    }
    id
}

/// A table, configured.
struct Configured {
    url: Url,
    user: String,
    issuer: String,
    key: Key,
    /// Database, schema and table.
    path: [String; 3],
    context: Vec<(&'static str, String)>,
    columns: Columns,
    batch: Batch,
}

impl Configured {
    fn table(&self, batch: &[Dispatch<'_>]) -> String {
        let [database, schema, table] = &self.path;
        let table = template::table(table, batch);
        [database, schema, &table].map(|name| quoted(name)).join(".")
    }

    fn statement(&self, batch: &[Dispatch<'_>]) -> String {
        let names: Vec<String> = self.columns.keys().map(|column| quoted(column)).collect();
        let given: Vec<String> = (1..=names.len())
            .map(|place| format!("new.column{place}"))
            .collect();
        let row = format!("({})", vec!["?"; names.len()].join(", "));
        let rows = vec![row; batch.len()].join(", ");
        let (names_list, given_list) = (names.join(", "), given.join(", "));
        let mut columns = self.columns.iter().zip(&given);
        let id = columns.find(|((_, part), _)| **part == Part::Id);
        match id {
            Some(((column, _), given)) => format!(
                "MERGE INTO {table} AS old USING (SELECT * FROM VALUES {rows}) AS new ON old.{id} = {given} \
                 WHEN NOT MATCHED THEN INSERT ({names_list}) VALUES ({given_list})",
                table = self.table(batch),
                id = quoted(column),
            ),
            None => format!(
                "INSERT INTO {} ({names_list}) SELECT * FROM VALUES {rows}",
                self.table(batch)
            ),
        }
    }

    fn ask(&self, statement: &str, bindings: Map<String, Value>) -> Request {
        let mut body = json!({ "statement": statement, "timeout": STATEMENT_TIME.as_secs() });
        if let Some(body) = body.as_object_mut() {
            for (name, value) in self.context.iter().filter(|(_, value)| !value.is_empty()) {
                body.insert((*name).to_owned(), value.as_str().into());
            }
            if !bindings.is_empty() {
                body.insert("bindings".to_owned(), bindings.into());
            }
        }
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Request {
            method: Method::POST,
            url: self.url.clone(),
            headers,
            body: body.to_string().into(),
        }
    }
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        self.batch
    }

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let mut bindings = Map::new();
        for dispatch in batch {
            for part in self.columns.values() {
                let value = columns::value(part, dispatch, |at| at.to_string())?;
                let place = (bindings.len() + 1).to_string();
                bindings.insert(place, json!({ "type": "TEXT", "value": value }));
            }
        }
        let mut request = self.ask(&self.statement(batch), bindings);
        let now = batch.first().map_or(Timestamp(0), |dispatch| dispatch.now);
        let id = request_id(&request.body, now);
        request
            .url
            .query_pairs_mut()
            .append_pair("requestId", &id)
            .append_pair("retry", "true");
        Ok(request)
    }

    fn authorize(&self, mut request: Request, now: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        Box::pin(async move {
            let seconds = now.0 / 1_000_000;
            let claims = json!({
                "iss": self.issuer,
                "sub": self.user,
                "iat": seconds,
                "exp": seconds + TOKEN_TIME.as_secs(),
            });
            let token = self.key.token(None, &claims);
            let value = token.and_then(|token| HeaderValue::from_str(&format!("Bearer {token}")).ok());
            let mut value = value.ok_or_else(|| Failed {
                fault: Fault::Unsendable,
                detail: "the key signs nothing".to_owned(),
            })?;
            value.set_sensitive(true);
            request.headers.insert(AUTHORIZATION, value);
            request.headers.insert(
                "x-snowflake-authorization-token-type",
                HeaderValue::from_static("KEYPAIR_JWT"),
            );
            Ok(request)
        })
    }

    fn probe(&self) -> Request {
        self.ask(&format!("SELECT 1 FROM {} LIMIT 0", self.table(&[])), Map::new())
    }

    fn answer_bytes(&self) -> usize {
        ANSWER_BYTES
    }

    /// `{"code":"002003","message":"SQL compilation error: …"…}`.
    fn code(&self, answer: &Answer) -> Option<String> {
        if answer.status == StatusCode::ACCEPTED {
            return Some(rules::RUNNING.to_owned());
        }
        let body = pushrail_model::json::parse_object(&answer.excerpt).ok();
        if answer.status.is_success() {
            return body.is_none().then(|| rules::UNREADABLE.to_owned());
        }
        let body = body?;
        let code = body.get("code")?.as_str()?;
        Some(code.chars().take(64).collect())
    }
}
