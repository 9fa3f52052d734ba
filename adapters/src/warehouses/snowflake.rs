//! `snowflake`: writes events as rows of a Snowflake table, many in one `MERGE` over its SQL API.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use pushrail_model::time::Timestamp;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use url::Url;

use self::client::SnowflakeClient;
use crate::adapter::{
    ALREADY_EXISTED_DETAIL, Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault,
};
use crate::auth::sign::jwt::RsaSigningKey;
use crate::cells::{self, ColumnTypes};
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::quote::{snowflake_identifier as quoted, snowflake_stored_name as stored_name};
use crate::rules::{OTHER_CODE, RuleCondition};
use crate::settings::InvalidField;
use crate::settings::columns::{ColumnMapping, EventPart};
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, columns, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::warehouses::{code_for_classification, truncate_code};

mod client;
mod key;
mod rules;
#[cfg(test)]
mod tests;
mod types;

/// A statement's timeout is shorter than the attempt's by up to this margin. The attempt needs the extra time to upload
/// the statement and receive the response.
const TIMEOUT_MARGIN_MAX: Duration = Duration::from_secs(5);
/// The default number of concurrent requests. Snowflake runs a table's `MERGE` statements one after another, so a
/// second request only hides the network latency, and more requests would not help.
const CONCURRENCY: u32 = 2;
/// How long a signed token is valid.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);
/// The size limit of a response. An error can repeat the value that it rejects.
const RESPONSE_BYTES_MAX: usize = 512 * 1024;
/// The default batch limits. Each statement costs warehouse time, so events wait long for a batch to fill. A batch
/// keeps its order, because a statement is atomic.
const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::from_secs(10),
    by_type: false,
    keeps_order: true,
};

/// The destination type.
pub struct Snowflake;

const ACCOUNT: TextFormat = TextFormat {
    description: "an account identifier, such as `acme-prod` or `xy12345.eu-central-1`",
    check: |text| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_valid = (1..=200).contains(&text.len()) && text.bytes().all(is_allowed);
        let error = || "must be an account identifier, such as acme-prod or xy12345.eu-central-1".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

static SPEC: AdapterSpec = AdapterSpec {
    kind: "snowflake",
    family: DestinationFamily::Warehouses,
    summary: "Writes events as rows to a Snowflake table.",
    settings: &[
        FieldSpec {
            name: "account",
            form: ValueType::Text(ACCOUNT),
            presence: FieldRequirement::Required,
            docs: "The part of the account's host name before `.snowflakecomputing.com`.",
            example: "acme-prod",
        },
        FieldSpec {
            name: "database",
            form: ValueType::Text(ValueType::NAME),
            presence: FieldRequirement::Required,
            docs: "The database that contains the schema.",
            example: "SHOP",
        },
        FieldSpec {
            name: "schema",
            form: ValueType::Text(ValueType::NAME),
            presence: FieldRequirement::Default("PUBLIC"),
            docs: "The schema that contains the table.",
            example: "EVENTS",
        },
        FieldSpec {
            name: "table",
            form: ValueType::Text(template::TABLE),
            presence: FieldRequirement::Required,
            docs: "The table that receives the rows. It must already exist.",
            example: "EVENTS",
        },
        FieldSpec {
            name: "warehouse",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The warehouse that runs the SQL statements that write the rows. The default is the user's default \
                 warehouse.",
            example: "LOADING",
        },
        FieldSpec {
            name: "role",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The Snowflake role that is used to write to the table. The default is the user's default role.",
            example: "PUSHRAIL",
        },
        columns::FIELD,
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "An alternative URL for the account, such as its private connectivity URL.",
            example: "https://acme-prod.privatelink.snowflakecomputing.com",
        },
        batch::field_spec(r#"{"events":"500","bytes":"4MiB","wait":"10s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &[
        "database",
        "schema",
        "table",
        "warehouse",
        "role",
        "columns",
        "batch",
    ],
    credential: &[
        FieldSpec {
            name: "user",
            form: ValueType::Text(ValueType::NAME),
            presence: FieldRequirement::Required,
            docs: "The Snowflake user, who needs the `USAGE` privilege on the warehouse, database and schema, and the \
                 `SELECT` and `INSERT` privileges on the table.",
            example: "PUSHRAIL",
        },
        FieldSpec {
            name: "private_key",
            form: ValueType::Secret(TextFormat {
                description: "a private RSA key in PEM format",
                check: key::validate,
            }),
            presence: FieldRequirement::Required,
            docs: "The private key that matches the user's `RSA_PUBLIC_KEY`.",
            example: "-----BEGIN PRIVATE KEY-----",
        },
        FieldSpec {
            name: "passphrase",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The passphrase of the private key. It is used only if the key is encrypted.",
            example: "correct horse",
        },
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "an event whose id is already in the table is not written again",
    own_rules: &[rules::RULES, OTHER_CODE],
};

impl Adapter for Snowflake {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn default_concurrency(&self) -> u32 {
        CONCURRENCY
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["credential.passphrase"]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        key::is_encrypted(config.credential.text("private_key")).then_some("credential.private_key")
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let account = settings.text("account");
        let default_url = format!("https://{}.snowflakecomputing.com", account.replace('_', "-"));
        let endpoint = settings.url("endpoint").map_or(default_url.as_str(), Url::as_str);
        let url = endpoint::join_path(endpoint, "api/v2/statements");
        let field = match settings.url("endpoint") {
            Some(_) => "settings.endpoint",
            None => "settings.account",
        };
        let [pem, passphrase] = ["private_key", "passphrase"].map(|name| config.credential.text(name));
        let key = key::parse_and_decrypt(pem, passphrase).map_err(|invalid| vec![invalid])?;
        // Snowflake's authentication tokens name the account without its region, so remove the region.
        let account_name = account.split('.').next().unwrap_or_default();
        let user = format!("{account_name}.{}", config.credential.text("user")).to_uppercase();
        let columns = columns::parse_columns_setting(&settings.map("columns"))?;
        let time_limit = net.stream_connector().total_timeout;
        let http = HttpDestinationClient {
            kind: SnowflakeApi {
                url: url.map_err(|reason| vec![InvalidField::new(field, reason)])?,
                issuer: format!("{user}.{}", key.fingerprint()),
                user,
                key,
                path: ["database", "schema", "table"].map(|name| settings.text(name).to_owned()),
                context: ["warehouse", "role"]
                    .map(|name| (name, stored_name(settings.text(name))))
                    .into(),
                columns,
                batch: batch::limits_from_settings(settings, BATCH),
                timeout_seconds: statement_timeout_seconds(time_limit),
            },
            connections: net.new_http_connection_pool(),
        };
        Ok(Arc::new(SnowflakeClient {
            http,
            time_limit,
            types: Default::default(),
        }))
    }
}

/// Returns the timeout for a statement, chosen so that the statement ends before the attempt times out. The result is
/// never zero, because Snowflake treats zero as its maximum timeout.
fn statement_timeout_seconds(attempt: Duration) -> u64 {
    let margin = (attempt / 4).min(TIMEOUT_MARGIN_MAX);
    attempt.saturating_sub(margin).as_secs().max(1)
}

fn headers() -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers
}

/// Returns the `requestId`, a UUID, for one attempt. [`OutboundNetwork`] may send the same request twice. With
/// `retry=true`, Snowflake recognizes the repeated id and does not run the statement again.
///
/// Invariant: no two attempts have the same id. Otherwise Snowflake would skip a replay as a repeat, and the replay
/// would not restore rows that were deleted since the last attempt.
fn request_id(body: &[u8], now: Timestamp) -> String {
    let mut hash = Sha256::new();
    hash.update(now.0.to_be_bytes());
    hash.update(body);
    let mut id = String::new();
    for (index, byte) in hash.finalize().iter().take(16).enumerate() {
        let dash = if [4, 6, 8, 10].contains(&index) { "-" } else { "" };
        id.push_str(&format!("{dash}{byte:02x}"));
    }
    id
}

/// The settings of one destination.
struct SnowflakeApi {
    url: Url,
    user: String,
    issuer: String,
    key: RsaSigningKey,
    /// Database, schema and table.
    path: [String; 3],
    context: Vec<(&'static str, String)>,
    columns: ColumnMapping,
    batch: BatchLimits,
    timeout_seconds: u64,
}

impl SnowflakeApi {
    fn qualified_table_name(&self, batch: &[OutgoingEvent<'_>]) -> String {
        let [database, schema, table] = &self.path;
        let table = template::expand_table_name(table, batch);
        [database, schema, &table].map(|name| quoted(name)).join(".")
    }

    fn insert_request(
        &self,
        batch: &[OutgoingEvent<'_>],
        types: &ColumnTypes,
    ) -> Result<HttpRequest, SendError> {
        let mut bindings = Map::new();
        for dispatch in batch {
            for cell in cells::build_row(&self.columns, types, dispatch, |at| at.to_string())? {
                let index = (bindings.len() + 1).to_string();
                bindings.insert(index, json!({ "type": "TEXT", "value": cell.into_text() }));
            }
        }
        let mut request = self.statement_request(&self.build_statement(batch, types), bindings);
        let now = batch.first().map_or(Timestamp(0), |dispatch| dispatch.now);
        let id = request_id(&request.body, now);
        request
            .url
            .query_pairs_mut()
            .append_pair("requestId", &id)
            .append_pair("retry", "true");
        Ok(request)
    }

    fn build_statement(&self, batch: &[OutgoingEvent<'_>], types: &ColumnTypes) -> String {
        let names: Vec<String> = self.columns.keys().map(|column| quoted(column)).collect();
        let source_columns: Vec<String> = (1..=names.len())
            .map(|index| format!("new.column{index}"))
            .collect();
        let row = format!("({})", vec!["?"; names.len()].join(", "));
        let rows = vec![row; batch.len()].join(", ");
        let selected = self.select_list(types);
        let names_list = names.join(", ");
        let source_list = source_columns.join(", ");
        let mut columns = self.columns.iter().zip(&source_columns);
        let id = columns.find(|((_, part), _)| **part == EventPart::Id);
        match id {
            Some(((column, _), source_column)) => format!(
                "MERGE INTO {table} AS old USING (SELECT {selected} FROM VALUES {rows}) AS new ON old.{id} = {source_column} \
                 WHEN NOT MATCHED THEN INSERT ({names_list}) VALUES ({source_list})",
                table = self.qualified_table_name(batch),
                id = quoted(column),
            ),
            None => format!(
                "INSERT INTO {} ({names_list}) SELECT {selected} FROM VALUES {rows}",
                self.qualified_table_name(batch)
            ),
        }
    }

    /// Returns the select list for the bound values, which are all strings.
    fn select_list(&self, types: &ColumnTypes) -> String {
        if !types.values().any(types::is_variant) {
            return "*".to_owned();
        }
        let selected = self.columns.keys().zip(1_usize..).map(|(column, number)| {
            if types.get(column).is_some_and(types::is_variant) {
                format!("PARSE_JSON(column{number}) AS column{number}")
            } else {
                format!("column{number}")
            }
        });
        selected.collect::<Vec<_>>().join(", ")
    }

    fn statement_request(&self, statement: &str, bindings: Map<String, Value>) -> HttpRequest {
        let mut body = json!({ "statement": statement, "timeout": self.timeout_seconds });
        if let Some(body) = body.as_object_mut() {
            for (name, value) in self.context.iter().filter(|(_, value)| !value.is_empty()) {
                body.insert((*name).to_owned(), value.as_str().into());
            }
            if !bindings.is_empty() {
                body.insert("bindings".to_owned(), bindings.into());
            }
        }
        HttpRequest {
            method: Method::POST,
            url: self.url.clone(),
            headers: headers(),
            body: body.to_string().into(),
        }
    }
}

impl HttpDestination for SnowflakeApi {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        self.insert_request(batch, &ColumnTypes::new())
            .map_err(|failed| failed.fault)
    }

    fn authorize(
        &self,
        mut request: HttpRequest,
        now: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(async move {
            let seconds = now.0 / 1_000_000;
            let claims = json!({
                "iss": self.issuer,
                "sub": self.user,
                "iat": seconds,
                "exp": seconds + TOKEN_LIFETIME.as_secs(),
            });
            let token = self.key.sign_token(None, &claims);
            let value = token.and_then(|token| HeaderValue::from_str(&format!("Bearer {token}")).ok());
            let mut value = value.ok_or_else(|| SendError {
                fault: SendFault::Unsendable,
                detail: "Pushrail could not sign a token with the private key".to_owned(),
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

    fn build_probe_request(&self) -> HttpRequest {
        self.statement_request(
            &format!("SELECT 1 FROM {} LIMIT 0", self.qualified_table_name(&[])),
            Map::new(),
        )
    }

    fn response_bytes_max(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    /// Returns the error code by which to classify a response. For a failed statement, this is Snowflake's `code` if a
    /// rule lists that code, and otherwise the `sqlState`.
    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        let status = response.status;
        if status == StatusCode::ACCEPTED {
            return Some(rules::RUNNING.to_owned());
        }
        let Ok(body) = pushrail_model::json::parse_object(&response.excerpt) else {
            return status.is_success().then(|| rules::UNREADABLE.to_owned());
        };
        let text = |name| body.get(name).and_then(Value::as_str).unwrap_or_default();
        let code = text("code");
        let state = text("sqlState");
        // The SQLSTATE classes 00 (success) and 01 (warning) are not errors.
        let state_is_error = !matches!(state.get(..2), None | Some("00" | "01"));
        let is_error = state_is_error || body.get("success") == Some(&Value::Bool(false));
        let statement_failed =
            status == StatusCode::UNPROCESSABLE_ENTITY || (status.is_success() && is_error);
        let has_rule = || {
            SPEC.rules()
                .any(|rule| matches!(rule.condition, RuleCondition::Code(known) if known == code))
        };
        if statement_failed && state_is_error && !has_rule() {
            Some(truncate_code(&format!("sqlState {state} ({code})")))
        } else if statement_failed && !code.is_empty() {
            Some(truncate_code(code))
        } else if status.is_success() || code.is_empty() {
            None
        } else {
            code_for_classification(&SPEC, code, status)
        }
    }

    /// Adds the number of rows that already existed to each event's result. A `MERGE` returns only how many rows it
    /// inserted, and not which rows.
    fn parse_event_results(&self, response: &HttpResponse, events: usize) -> Vec<EventSendResult> {
        let existed = || {
            let body = pushrail_model::json::parse(&response.excerpt).ok()?;
            let in_result = body
                .pointer("/data/0/0")
                .and_then(|count| count.as_str()?.parse().ok());
            let inserted = in_result.or_else(|| body.pointer("/stats/numRowsInserted")?.as_u64())?;
            events.checked_sub(usize::try_from(inserted).ok()?)
        };
        let merged = self.columns.values().any(|part| *part == EventPart::Id)
            && response.status.is_success()
            && self.error_code(response).is_none();
        match merged.then(existed).flatten() {
            None | Some(0) => Vec::new(),
            Some(existed) => {
                let detail = format!("{existed} of {events} rows {ALREADY_EXISTED_DETAIL}");
                vec![EventSendResult { fault: None, detail }; events]
            }
        }
    }
}
