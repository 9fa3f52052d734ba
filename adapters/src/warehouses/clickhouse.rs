//! `clickhouse`: writes events as rows of a ClickHouse table, many in one `INSERT` over HTTP.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use url::Url;

use self::client::ClickHouseClient;
use self::layout::RowLayout;
use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::client_certificate::{self, alerts};
use crate::net::trust;
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::quote::backtick_identifier as quoted;
use crate::rules::OTHER_CODE;
use crate::settings::InvalidField;
use crate::settings::columns::ColumnMapping;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, columns, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::warehouses::code_for_classification;

mod client;
mod layout;
mod rules;
#[cfg(test)]
mod tests;
mod types;

const USER: HeaderName = HeaderName::from_static("x-clickhouse-user");
const KEY: HeaderName = HeaderName::from_static("x-clickhouse-key");
const CERTIFICATE_LOGIN: HeaderName = HeaderName::from_static("x-clickhouse-ssl-certificate-auth");
const EXCEPTION: &str = "x-clickhouse-exception-code";
/// The size limit of a response, which is enough for a `DESCRIBE TABLE` with several thousand columns.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

const BATCH: BatchLimits = BatchLimits {
    events_max: 1_000,
    bytes_max: 4 * 1024 * 1024,
    wait: std::time::Duration::from_secs(1),
    by_type: false,
    keeps_order: true,
};

/// The destination type.
pub struct ClickHouse;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "clickhouse",
    family: DestinationFamily::Warehouses,
    summary: "Writes events as rows to a ClickHouse table.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Url,
            presence: FieldRequirement::Required,
            docs: "The URL of the server's HTTP interface, which is usually on port 8443 or 8123.",
            example: "https://clickhouse.example.com:8443",
        },
        FieldSpec {
            name: "database",
            form: ValueType::Text(ValueType::NAME),
            presence: FieldRequirement::Default("default"),
            docs: "The database that contains the table.",
            example: "analytics",
        },
        FieldSpec {
            name: "table",
            form: ValueType::Text(template::TABLE),
            presence: FieldRequirement::Required,
            docs: "The table that receives the rows. It must already exist.",
            example: "events",
        },
        columns::FIELD,
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"1000","bytes":"4MiB","wait":"1s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["database", "table", "columns", "batch"],
    credential: &[
        FieldSpec {
            name: "user",
            form: ValueType::Text(HEADER),
            presence: FieldRequirement::Default("default"),
            docs: "The ClickHouse user, who needs only the `INSERT` privilege on the table.",
            example: "pushrail",
        },
        FieldSpec {
            name: "password",
            form: ValueType::Secret(HEADER),
            presence: FieldRequirement::Default(""),
            docs: "The user's password. If you omit it and set both `user` and `client_certificate`, the certificate is \
                 the login.",
            example: "correct horse",
        },
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "to remove duplicates, create the table with the `ReplacingMergeTree` engine, ordered by the column \
         `event_id`; ClickHouse then eventually keeps one row for each event",
    own_rules: &[alerts::RULES, rules::RULES, OTHER_CODE],
};

impl Adapter for ClickHouse {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        client_certificate::require_https(config, "url")?;
        let settings = &config.settings;
        let url = settings.url("url");
        let url = url
            .ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?
            .clone();
        let columns = columns::parse_columns_setting(&settings.map("columns"))?;
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        for (name, field) in [(USER, "user"), (KEY, "password")] {
            let value = HeaderValue::from_str(config.credential.text(field));
            let error = || {
                vec![InvalidField::new(
                    format!("credential.{field}"),
                    "must be visible ASCII characters only",
                )]
            };
            let mut value = value.map_err(|_| error())?;
            // Mask only the password. The user name often equals the name of a database, which must stay readable in
            // error messages.
            value.set_sensitive(field == "password");
            headers.insert(name, value);
        }
        let credential = &config.credential;
        if client_certificate::is_configured(credential)
            && credential.is_explicitly_set("user")
            && !credential.is_explicitly_set("password")
        {
            headers.remove(KEY);
            headers.insert(CERTIFICATE_LOGIN, HeaderValue::from_static("on"));
        }
        let in_url = url.query_pairs().find(|(name, _)| name == "database");
        let database = match (settings.text("database"), &in_url) {
            ("default", Some((_, database))) => database,
            (database, _) => database,
        };
        let database = database.to_owned();
        let http = HttpDestinationClient {
            kind: ClickHouseApi {
                url,
                database,
                table: settings.text("table").to_owned(),
                columns,
                headers,
                batch: batch::limits_from_settings(settings, BATCH),
            },
            connections: net.new_http_connection_pool(),
        };
        Ok(Arc::new(ClickHouseClient::new(
            http,
            net.stream_connector().total_timeout,
        )))
    }
}

/// The format of a credential field whose value is sent in an HTTP header.
const HEADER: TextFormat = TextFormat {
    description: "printable ASCII without leading or trailing spaces",
    check: |text| {
        let visible = text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && text.trim() == text;
        let error = || "must be printable ASCII without leading or trailing spaces".to_owned();
        visible.then_some(()).ok_or_else(error)
    },
};

fn with_query(mut url: Url, query: &str) -> Url {
    url.query_pairs_mut().append_pair("query", query);
    url
}

/// The settings of one destination.
struct ClickHouseApi {
    url: Url,
    database: String,
    table: String,
    columns: ColumnMapping,
    headers: HeaderMap,
    batch: BatchLimits,
}

impl ClickHouseApi {
    fn insert_request(
        &self,
        batch: &[OutgoingEvent<'_>],
        layout: &RowLayout,
    ) -> Result<HttpRequest, SendError> {
        let rows = batch
            .iter()
            .map(|dispatch| layout.encode_row(&self.columns, dispatch));
        let body = rows.collect::<Result<String, _>>()?;
        let table = self.qualified_table_name(&template::expand_table_name(&self.table, batch));
        let columns: Vec<String> = self.columns.keys().map(|column| quoted(column)).collect();
        let insert = format!("INSERT INTO {table} ({}) FORMAT JSONEachRow", columns.join(", "));
        let mut url = with_query(self.url.clone(), &insert);
        url.query_pairs_mut().extend_pairs(layout.insert_settings());
        let mut headers = self.headers.clone();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
        Ok(HttpRequest {
            method: Method::POST,
            url,
            headers,
            body: body.into(),
        })
    }

    fn describe_table_request(&self, table: &str) -> HttpRequest {
        self.query_request(&format!(
            "DESCRIBE TABLE {} FORMAT JSONEachRow",
            self.qualified_table_name(table)
        ))
    }

    fn query_request(&self, query: &str) -> HttpRequest {
        HttpRequest {
            method: Method::GET,
            url: with_query(self.url.clone(), query),
            headers: self.headers.clone(),
            body: Bytes::new(),
        }
    }

    fn qualified_table_name(&self, table: &str) -> String {
        format!("{}.{}", quoted(&self.database), quoted(table))
    }
}

impl HttpDestination for ClickHouseApi {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        self.insert_request(batch, &RowLayout::default())
            .map_err(|failed| failed.fault)
    }

    fn build_probe_request(&self) -> HttpRequest {
        self.query_request("SELECT 1")
    }

    fn response_bytes_max(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    /// Returns ClickHouse's error code, which is normally in a header. The code appears only in the body if the server
    /// is old, or had already sent its headers when the error occurred.
    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        let text = String::from_utf8_lossy(&response.excerpt);
        if response.status.is_success() && text.trim_start().starts_with('<') {
            return Some(rules::UNREADABLE.to_owned());
        }
        let in_body = || {
            let mut lines = text.lines();
            let rest = lines.find_map(|line| line.trim_start().strip_prefix("Code: "));
            let rest = rest.or_else(|| Some(text.split_once(r#""exception": "Code: "#)?.1))?;
            rest.split(|character: char| !character.is_ascii_digit()).next()
        };
        let in_header = response
            .headers
            .get(EXCEPTION)
            .and_then(|code| code.to_str().ok());
        let code = in_header.or_else(in_body).filter(|code| !code.is_empty())?;
        if code == "252" && text.contains("Too many partitions") {
            return Some(rules::PARTITIONS.to_owned());
        }
        code_for_classification(&SPEC, code, response.status)
    }
}
