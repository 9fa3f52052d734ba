//! `bigquery`: streams events as rows of a BigQuery table with `tabledata.insertAll`.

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
use sha2::{Digest as _, Sha256};
use url::Url;

use self::client::BigQueryClient;
use crate::adapter::{Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault};
use crate::auth::google::{self, GoogleAccount, federation};
use crate::auth::tokens;
use crate::cells::{self, CellValue, ColumnKind, ColumnTypes};
use crate::envelope::is_json_content_type;
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::quote;
use crate::rules::{OTHER_CODE, OutcomeRule};
use crate::settings::InvalidField;
use crate::settings::columns::{ColumnMapping, EventPart};
use crate::settings::path::{BYTE_ORDER_MARK, without_bom};
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, columns, template};
use crate::spec::{
    AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec, KeylessAuthFields,
};
use crate::timeout;
use crate::warehouses::{code_for_classification, join_json, permanent_rule, transient_rule, truncate_code};

mod client;
mod schema;
#[cfg(test)]
mod tests;

const HOST: &str = "https://bigquery.googleapis.com";
/// The OAuth scope of the access tokens. The narrower `bigquery.insertdata` does not allow `tables.get`. The account's
/// roles still limit what a token can do.
const SCOPE: &str = "https://www.googleapis.com/auth/bigquery";
/// The size limit of a response, which can have an error for every row.
const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The default batch limits. Google recommends 500 rows and allows 10 MB per request. Each row succeeds or fails on its
/// own, so a batch does not keep its order.
const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    keeps_order: false,
};
/// The code for a response that cannot be parsed.
const UNREADABLE: &str = "unreadable";
/// The code for a table or column that the streaming API reports as missing, although `tables.get` does not confirm
/// that it is missing.
const NOT_READY: &str = "not ready";
/// The start of BigQuery's error message for a missing column. Only the message identifies this error, because BigQuery
/// gives it the same `reason` as a bad value, `invalid`.
const NO_COLUMN: &str = "no such field";

/// The destination type.
pub struct BigQuery;

const NAME: TextFormat = TextFormat {
    description: "a name of letters, digits, `_`, `-` and `$`",
    check: |text| {
        let is_allowed = |character: char| character.is_alphanumeric() || "_-$".contains(character);
        let is_valid = (1..=1024).contains(&text.len()) && text.chars().all(is_allowed);
        let error = || "must be a name of letters, digits, `_`, `-` and `$`".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

/// The format of a project id. The ids of older projects start with a domain, as in `example.com:shop`.
const PROJECT: TextFormat = TextFormat {
    description: "a project ID of up to 256 letters, digits, `-`, `_`, `.` and `:`",
    check: |text| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
        let is_valid = text.len() <= 256 && text.bytes().all(is_allowed) && !text.starts_with('.');
        let error = || {
            "must be a project ID of up to 256 letters, digits, `-`, `_`, `.` and `:`, such as acme-prod"
                .to_owned()
        };
        is_valid.then_some(()).ok_or_else(error)
    },
};

const TABLE: TextFormat = TextFormat {
    description: "a name of letters, digits, `_`, `-` and `$`, in which `{type}` is replaced by the event's type, with `_` \
         in place of the type's dots",
    check: |text| (NAME.check)(&text.replace("{type}", "type")),
};

static SPEC: AdapterSpec = AdapterSpec {
    kind: "bigquery",
    family: DestinationFamily::Warehouses,
    summary: "Writes events as rows to a BigQuery table.",
    settings: &[
        FieldSpec {
            name: "project",
            form: ValueType::Text(PROJECT),
            presence: FieldRequirement::Default(""),
            docs: "The project that contains the dataset. The default is the key file's project, so it is required without a key file.",
            example: "acme-prod",
        },
        FieldSpec {
            name: "dataset",
            form: ValueType::Text(NAME),
            presence: FieldRequirement::Required,
            docs: "The dataset that contains the table.",
            example: "shop",
        },
        FieldSpec {
            name: "table",
            form: ValueType::Text(TABLE),
            presence: FieldRequirement::Required,
            docs: "The table that receives the rows. It must already exist.",
            example: "events",
        },
        columns::FIELD,
        federation::PROVIDER,
        federation::SERVICE_ACCOUNT,
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "The URL of an emulator or a private endpoint. The default is Google's public endpoint.",
            example: "https://bigquery-acme.p.googleapis.com",
        },
        batch::field_spec(r#"{"events":"500","bytes":"4MiB","wait":"1s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &[
        "service_account",
        "project",
        "dataset",
        "table",
        "columns",
        "batch",
    ],
    credential: google::KEY_FILE,
    batch: BATCH,
    rate: 0,
    deduplication: "BigQuery drops a duplicate row that arrives within about a minute of the original; use the column \
         `event_id` to recognize later duplicates",
    own_rules: &[RULES, google::RULES, tokens::RULES, OTHER_CODE],
};

/// The rules for BigQuery's error reasons. Google's Python client retries `rateLimitExceeded`, `backendError`,
/// `internalError` and `badGateway`. Those are not listed here, because `google::RULES` and the base rule for status
/// 502 cover them.
const RULES: &[OutcomeRule] = &[
    transient_rule(
        "stopped",
        Cause::FailedWithBatch,
        "BigQuery did not store this row, because it rejected another row in the same request",
    ),
    transient_rule(
        NOT_READY,
        Cause::Server,
        "the table or a column does not accept streamed rows yet, probably because it is new",
    ),
    transient_rule(
        "tableUnavailable",
        Cause::Server,
        "the table is temporarily unavailable",
    ),
    transient_rule("timeout", Cause::Timeout, "BigQuery did not finish in time"),
    transient_rule(
        UNREADABLE,
        Cause::Server,
        "the response does not say which rows BigQuery stored",
    ),
    permanent_rule(
        NO_COLUMN,
        Cause::Missing,
        "the table lacks a column that is listed in the `columns` setting",
    ),
    permanent_rule("invalid", Cause::Rejected, "a value does not fit its column"),
    permanent_rule(
        "notFound",
        Cause::Missing,
        "the project, dataset or table does not exist",
    ),
    permanent_rule(
        "accessDenied",
        Cause::Auth,
        "the service account or federated identity does not have permission to write to the table",
    ),
    permanent_rule(
        "billingNotEnabled",
        Cause::Auth,
        "the project has no billing account; BigQuery requires billing for streaming inserts",
    ),
];

impl Adapter for BigQuery {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["settings.workload_identity_provider", "settings.service_account"]
    }

    fn keyless_fields(&self) -> KeylessAuthFields {
        federation::KEYLESS_FIELDS
    }

    fn identity_field(&self, config: &ValidatedConfig) -> Option<&'static str> {
        federation::field_requiring_issuer(config)
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let (field, project) = match settings.text("project") {
            "" => ("credential.project_id", config.credential.text("project_id")),
            project => ("settings.project", project),
        };
        if project.is_empty() {
            let reason = "required, unless the credential is a key file that names a project";
            return Err(vec![InvalidField::new("settings.project", reason)]);
        }
        (PROJECT.check)(project).map_err(|reason| vec![InvalidField::new(field, reason)])?;
        let endpoint = settings.url("endpoint");
        let dataset = settings.text("dataset");
        let tables = format!("bigquery/v2/projects/{project}/datasets/{dataset}/tables/");
        let tables = endpoint::join_path(endpoint.map_or(HOST, Url::as_str), &tables);
        let tables = tables.map_err(|reason| vec![InvalidField::new("settings.endpoint", reason)])?;
        let http = HttpDestinationClient {
            kind: BigQueryApi {
                table: settings.text("table").to_owned(),
                columns: columns::parse_columns_setting(&settings.map("columns"))?,
                account: GoogleAccount::from_config(config, SCOPE, &tables, net)?,
                tables,
                batch: batch::limits_from_settings(settings, BATCH),
            },
            connections: net.new_http_connection_pool(),
        };
        let time_limit = net.stream_connector().total_timeout;
        Ok(Arc::new(BigQueryClient {
            http,
            time_limit,
            types: Default::default(),
        }))
    }
}

/// The settings of one destination.
struct BigQueryApi {
    /// The base URL of the dataset's tables, which ends with a slash.
    tables: Url,
    table: String,
    columns: ColumnMapping,
    account: GoogleAccount,
    batch: BatchLimits,
}

/// The response to an accepted `insertAll` request.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct InsertAllResponse {
    #[serde(default)]
    insert_errors: Vec<RejectedRow>,
}

#[derive(Deserialize)]
struct RejectedRow {
    index: usize,
    #[serde(default)]
    errors: Vec<RowError>,
}

#[derive(Default, Deserialize)]
struct RowError {
    #[serde(default)]
    reason: String,
    #[serde(default)]
    location: String,
    #[serde(default)]
    message: String,
}

impl BigQueryApi {
    fn url(&self, path: &str) -> Url {
        let mut url = self.tables.clone();
        url.set_path(&format!("{}{path}", self.tables.path()));
        url
    }

    /// Returns the request `tables.get`.
    fn get_table_request(&self, table: &str) -> HttpRequest {
        HttpRequest {
            method: Method::GET,
            url: self.url(table),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    /// Returns the request `tabledata.insertAll`.
    fn insert_request(
        &self,
        batch: &[OutgoingEvent<'_>],
        types: &ColumnTypes,
    ) -> Result<HttpRequest, SendError> {
        let rows = batch.iter().map(|dispatch| self.encode_row(dispatch, types));
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        Ok(HttpRequest {
            method: Method::POST,
            url: self.url(&format!(
                "{}/insertAll",
                template::expand_table_name(&self.table, batch)
            )),
            headers,
            body: join_json(r#"{"rows":["#, rows, r#"],"skipInvalidRows":true}"#).into(),
        })
    }

    /// Encodes one event as text, because a `serde_json::Value` would round the numbers of a record.
    fn encode_row(&self, dispatch: &OutgoingEvent<'_>, types: &ColumnTypes) -> Result<String, SendError> {
        let row = cells::build_row(&self.columns, types, dispatch, |at| at.to_string())?;
        let mut members = Vec::new();
        for ((column, part), mut cell) in self.columns.iter().zip(row) {
            // The types are known only if a column stores a field. Otherwise, any column may be a `JSON` column.
            if let (EventPart::Payload, CellValue::Text(text)) = (part, &mut cell)
                && text.starts_with(BYTE_ORDER_MARK)
                && types.get(column).map_or_else(
                    || is_json_content_type(dispatch.content_type),
                    |known| known.kind == ColumnKind::Json,
                )
            {
                *text = without_bom(text).to_owned();
            }
            // BigQuery rejects null for an array, and stores an omitted array as an empty one.
            let is_array = types
                .get(column)
                .is_some_and(|column_type| matches!(column_type.kind, ColumnKind::List(_)));
            if !(is_array && cell == CellValue::Null) {
                members.push(format!("{}:{}", quote::json_string(column), cell.into_json()));
            }
        }
        let mut id = dispatch.event_id.clone();
        // BigQuery silently drops a row whose `insertId` it has already seen. Append a digest to the id of a
        // transformed event, because a replay of that event can have different content.
        if dispatch.is_transformed {
            let digest = Sha256::digest(&dispatch.body);
            id.push('-');
            id.extend(digest.iter().take(16).map(|byte| format!("{byte:02x}")));
        }
        let id = quote::json_string(&id);
        Ok(join_json(
            &format!(r#"{{"insertId":{id},"json":{{"#),
            members,
            "}}",
        ))
    }
}

impl HttpDestination for BigQueryApi {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        self.insert_request(batch, &ColumnTypes::new())
            .map_err(|failed| failed.fault)
    }

    fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(self.account.authorize(request, now))
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        self.account.invalidate_rejected_token(rejected)
    }

    fn redact_tokens(&self, response: &mut HttpResponse) {
        self.account.redact_response(response);
    }

    fn build_probe_request(&self) -> HttpRequest {
        self.get_table_request(&self.table)
    }

    fn response_bytes_max(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        let is_whole = || serde_json::from_slice::<InsertAllResponse>(&response.excerpt).is_ok();
        if response.status.is_success() {
            (!is_whole()).then(|| UNREADABLE.to_owned())
        } else {
            code_for_classification(&SPEC, &google::error_reason(response)?, response.status)
        }
    }

    fn parse_event_results(&self, response: &HttpResponse, events: usize) -> Vec<EventSendResult> {
        let inserted = serde_json::from_slice::<InsertAllResponse>(&response.excerpt).ok();
        let inserted =
            inserted.filter(|inserted| response.status.is_success() && !inserted.insert_errors.is_empty());
        let Some(inserted) = inserted else {
            return Vec::new();
        };
        let errors: BTreeMap<usize, RowError> = inserted
            .insert_errors
            .into_iter()
            .map(|row| (row.index, row.errors.into_iter().next().unwrap_or_default()))
            .collect();
        if errors.keys().any(|index| *index >= events) {
            let unreadable = EventSendResult {
                fault: Some(SendFault::EventCode(UNREADABLE.to_owned())),
                detail: "BigQuery reported an error for a row number that is not in the request".to_owned(),
            };
            return vec![unreadable; events];
        }
        let reply = |index| match errors.get(&index) {
            None => EventSendResult::default(),
            Some(RowError {
                reason,
                location,
                message,
            }) => EventSendResult {
                fault: Some(SendFault::EventCode(if message.starts_with(NO_COLUMN) {
                    NO_COLUMN.to_owned()
                } else {
                    truncate_code(reason)
                })),
                detail: format!("BigQuery rejected the row: {reason} {location}: {message}"),
            },
        };
        (0..events).map(reply).collect()
    }
}
