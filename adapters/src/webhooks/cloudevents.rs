//! `cloudevents`: posts events as CloudEvents 1.0, in any of the three content modes of its HTTP binding.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde::Serialize;
use serde_json::value::RawValue;
use url::Url;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::auth::oauth::{self, OAuthClient};
use crate::auth::sign::standard_webhooks::SigningSecret;
use crate::auth::tokens;
use crate::envelope;
use crate::http::header_case;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::client_certificate::{self, alerts};
use crate::net::trust;
use crate::net::{HttpRequest, OutboundNetwork, SendError};
use crate::retry_statuses;
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::value_type::{MapFormat, TextFormat, ValueType};
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::settings::{batch, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::trace_forwarding::{self, TraceForwarding};
use crate::webhooks::GONE;
use crate::webhooks::headers::{self, HeaderVisibility};
use crate::webhooks::secret_url;
use crate::webhooks::signatures::WebhookSigner;
use crate::webhooks::webhook::HEADERS;

#[cfg(test)]
mod tests;
mod uri;

const BATCH: BatchLimits = BatchLimits {
    events_max: 100,
    bytes_max: 1024 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    // A batch keeps its order, because it is sent as one ordered array and one status applies to all of its events.
    keeps_order: true,
};
/// The most characters that the specification recommends for an extension's name.
const NAME_MAX: usize = 20;
/// The names that the specification reserves.
const RESERVED: &[&str] = &[
    "data",
    "data_base64",
    "datacontenttype",
    "dataschema",
    "id",
    "source",
    "specversion",
    "subject",
    "time",
    "type",
];

/// The `cloudevents` destination type.
pub struct CloudEvents;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "cloudevents",
    family: DestinationFamily::Webhooks,
    summary: "Posts events as CloudEvents 1.0 over HTTP, in structured, binary or batch mode.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Url,
            presence: FieldRequirement::Required,
            docs: "The URL to which events are posted.",
            example: "https://broker.example.com/acme/default",
        },
        FieldSpec {
            name: "mode",
            form: ValueType::Choice(&["structured", "binary", "batch"]),
            presence: FieldRequirement::Default("structured"),
            docs: "How events are encoded. `structured` sends a JSON object with the payload in `data`, or in \
                 `data_base64` for binary data. `binary` sends the payload as the body and the attributes as \
                 headers. `batch` sends an array of structured events.",
            example: "binary",
        },
        FieldSpec {
            name: "source",
            form: template::NAME,
            presence: FieldRequirement::Default("/pushrail/{tenant}"),
            docs: "The CloudEvents `source` of the events. If an event was published with an attribute named \
                 `source`, that attribute is used instead.",
            example: "https://shop.example.com/{tenant}",
        },
        FieldSpec {
            name: "type",
            form: template::NAME,
            presence: FieldRequirement::Default("{type}"),
            docs: "The CloudEvents `type` attribute of the events. The CloudEvents specification recommends a reverse \
                 domain name as a prefix.",
            example: "com.example.{type}",
        },
        FieldSpec {
            name: "headers",
            form: ValueType::Map(MapFormat {
                description: HEADERS,
                check: |members| headers::parse(members, HeaderVisibility::Public).map(drop),
            }),
            presence: FieldRequirement::Default("{}"),
            docs: "Headers to send with every request. Put secret headers in the credential.",
            example: r#"{"x-tenant":"acme"}"#,
        },
        header_case::FIELD,
        secret_url::FIELD,
        retry_statuses::FIELD,
        trace_forwarding::FIELD,
        oauth::TOKEN_URL,
        oauth::SCOPE,
        oauth::AUDIENCE,
        oauth::TOKEN_PARAMETERS,
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"100","bytes":"1MiB","wait":"1s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &[
        "mode",
        "source",
        "type",
        "headers",
        "header_case",
        "secret_url",
        "retry_statuses",
        "forward_trace_context",
        "scope",
        "audience",
        "token_parameters",
        "batch",
    ],
    credential: &[
        FieldSpec {
            name: "headers",
            form: ValueType::Map(MapFormat {
                description: HEADERS,
                check: |members| headers::parse(members, HeaderVisibility::Secret).map(drop),
            }),
            presence: FieldRequirement::Default("{}"),
            docs: "Secret headers for every request. They override headers of the same name in the settings.",
            example: r#"{"authorization":"Bearer 3f0a"}"#,
        },
        FieldSpec {
            name: "secret",
            form: ValueType::Secret(TextFormat {
                description: SigningSecret::FORM.description,
                check: |text| match text {
                    "" => Ok(()),
                    text => SigningSecret::parse(text).map(drop),
                },
            }),
            presence: FieldRequirement::Default(""),
            docs: "The signing secret. If it is set, Pushrail signs each request in the same way as for a `webhook` \
                 destination.",
            example: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        },
        oauth::CLIENT_ID,
        oauth::CLIENT_SECRET,
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
        secret_url::FULL_URL,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "the CloudEvents attribute `id` is the event's id, which stays the same in retries and replays",
    own_rules: &[alerts::RULES, tokens::RULES, GONE, RULES],
};

const RULES: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Status(415, 415),
    OutcomeClass::Permanent(Cause::Missing),
    "the receiver does not accept CloudEvents in the `mode` that this destination uses",
)];

impl Adapter for CloudEvents {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn secret_parts(&self, credential: &FieldValues) -> Vec<String> {
        secret_url::secret_parts(credential)
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["settings.retry_statuses", "settings.token_parameters"]
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        client_certificate::require_https(config, "url")?;
        let settings = &config.settings;
        let mut headers = headers::parse(&settings.map("headers"), HeaderVisibility::Public)?;
        headers.extend(headers::parse(
            &config.credential.map("headers"),
            HeaderVisibility::Secret,
        )?);
        headers.entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        let url = secret_url::from_config(config)?.or_else(|| settings.url("url").cloned());
        let mode = match settings.text("mode") {
            "binary" => ContentMode::Binary,
            "batch" => ContentMode::Batch,
            _ => ContentMode::Structured,
        };
        Ok(Arc::new(HttpDestinationClient {
            kind: CloudEventsClient {
                url: url.ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?,
                mode,
                source: settings.text("source").to_owned(),
                event_type: settings.text("type").to_owned(),
                headers,
                forwarding: TraceForwarding::from_settings(settings),
                signatures: WebhookSigner::from_config(config)?,
                client: OAuthClient::from_config(config, net)?,
                batch: match mode {
                    ContentMode::Batch => batch::limits_from_settings(settings, BATCH),
                    ContentMode::Structured | ContentMode::Binary => BatchLimits::SINGLE,
                },
            },
            connections: net.new_http_connection_pool(),
        }))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ContentMode {
    Structured,
    Binary,
    Batch,
}

/// A configured receiver.
struct CloudEventsClient {
    url: Url,
    mode: ContentMode,
    source: String,
    event_type: String,
    headers: HeaderMap,
    forwarding: TraceForwarding,
    signatures: WebhookSigner,
    client: Option<OAuthClient>,
    batch: BatchLimits,
}

/// An event in the JSON format.
#[derive(Serialize)]
struct StructuredEvent<'a> {
    #[serde(flatten)]
    context: BTreeMap<String, String>,
    #[serde(flatten)]
    data: EventData<'a>,
}

#[derive(Serialize)]
enum EventData<'a> {
    #[serde(rename = "data")]
    Json(&'a RawValue),
    #[serde(rename = "data")]
    Text(&'a str),
    #[serde(rename = "data_base64")]
    Bytes(String),
}

impl CloudEventsClient {
    /// Builds the context attributes. The event's own attributes become extensions.
    fn context_attributes(
        &self,
        dispatch: &OutgoingEvent<'_>,
    ) -> Result<BTreeMap<String, String>, SendFault> {
        let attributes = &dispatch.details.attributes;
        // Order: insert the attributes whose names are already valid last, so that they replace any attribute whose
        // name is converted to the same name. For example, `user_id` is converted to `userid`, so an attribute named
        // `userid` replaces it.
        let (exact, others): (Vec<_>, Vec<_>) = attributes
            .iter()
            .partition(|(name, _)| **name == to_extension_attribute_name(name));
        let extensions = others.into_iter().chain(exact);
        let mut context: BTreeMap<String, String> = extensions
            .map(|(name, value)| (to_extension_attribute_name(name), value.clone()))
            .filter(|(name, _)| (1..=NAME_MAX).contains(&name.len()) && !RESERVED.contains(&name.as_str()))
            .collect();
        let own = |name: &str| attributes.get(name).filter(|value| !value.is_empty()).cloned();
        let mut set = |name: &str, value: String| context.insert(name.to_owned(), value);
        set("specversion", "1.0".to_owned());
        set("id", dispatch.event_id.clone());
        let source = own("source").unwrap_or_else(|| template::expand(&self.source, dispatch));
        set("source", uri::encode_reference(&source));
        set("type", template::expand(&self.event_type, dispatch));
        set("time", envelope::to_datetime(dispatch.occurred_at())?.to_string());
        if let Some(subject) = own("subject") {
            set("subject", subject);
        }
        if let Some(schema) = own("dataschema") {
            // `dataschema` must be an absolute URI, and a receiver may reject the event otherwise.
            match uri::split_scheme(&schema) {
                Some(_) => set("dataschema", uri::encode_reference(&schema)),
                None => set("dataschemaref", schema),
            };
        }
        if !dispatch.details.ordering_key.is_empty() {
            set("partitionkey", dispatch.details.ordering_key.clone());
        }
        for (name, value) in self.forwarding.message_trace_attributes(dispatch.details) {
            set(name, value);
        }
        Ok(context)
    }

    fn build_event<'a>(&self, dispatch: &'a OutgoingEvent<'_>) -> Result<StructuredEvent<'a>, SendFault> {
        let mut context = self.context_attributes(dispatch)?;
        if !dispatch.content_type.is_empty() {
            context.insert("datacontenttype".to_owned(), dispatch.content_type.to_owned());
        }
        let media = dispatch.content_type.split(';').next().unwrap_or_default();
        let media = media.trim().to_ascii_lowercase();
        let is_json = media.ends_with("/json") || media.ends_with("+json");
        let data = match (std::str::from_utf8(&dispatch.body), is_json) {
            (Ok(text), true) => match serde_json::from_str(text) {
                Ok(json) => EventData::Json(json),
                // Send invalid JSON as `data_base64`. As a string in `data`, it would be mistaken for a payload that is
                // a JSON string.
                Err(_) => EventData::Bytes(STANDARD.encode(text)),
            },
            (Ok(text), false) => EventData::Text(text),
            (Err(_), _) => EventData::Bytes(STANDARD.encode(&dispatch.body)),
        };
        Ok(StructuredEvent { context, data })
    }
}

/// Converts an attribute's name to the lower-case letters and digits that the specification allows.
fn to_extension_attribute_name(name: &str) -> String {
    let allowed = name.chars().filter(char::is_ascii_alphanumeric);
    allowed.map(|next| next.to_ascii_lowercase()).collect()
}

impl HttpDestination for CloudEventsClient {
    fn accepts_any_body(&self) -> bool {
        true
    }

    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let header = |text: &str| HeaderValue::from_str(text).map_err(|_| SendFault::Unsendable);
        let mut headers = self.headers.clone();
        let (content_type, body) = match (self.mode, batch) {
            (ContentMode::Batch, batch) => {
                let events = batch.iter().map(|dispatch| self.build_event(dispatch));
                let events = events.collect::<Result<Vec<_>, _>>()?;
                let body = serde_json::to_vec(&events).map_err(|_| SendFault::Unsendable)?;
                (
                    "application/cloudevents-batch+json; charset=utf-8",
                    Bytes::from(body),
                )
            }
            (ContentMode::Structured, [dispatch]) => {
                let body =
                    serde_json::to_vec(&self.build_event(dispatch)?).map_err(|_| SendFault::Unsendable)?;
                ("application/cloudevents+json; charset=utf-8", Bytes::from(body))
            }
            (ContentMode::Binary, [dispatch]) => {
                for (name, value) in self.context_attributes(dispatch)? {
                    let name =
                        HeaderName::try_from(format!("ce-{name}")).map_err(|_| SendFault::Unsendable)?;
                    headers.insert(name, header(&headers::percent_encode_value(&value))?);
                }
                (dispatch.content_type, dispatch.body.clone())
            }
            (ContentMode::Structured | ContentMode::Binary, _) => return Err(SendFault::Unsendable),
        };
        // A batch belongs to no single trace, so its trace contexts are only in its events.
        if let (ContentMode::Structured | ContentMode::Binary, [dispatch]) = (self.mode, batch) {
            self.forwarding
                .add_headers(dispatch.details.trace.as_deref(), &mut headers);
        }
        headers.insert(CONTENT_TYPE, header(content_type)?);
        if let Some(first) = batch.first() {
            let id = match batch.len() {
                1 => first.event_id.clone(),
                _ => format!("batch_{}", batch::event_ids_digest(batch)),
            };
            self.signatures
                .sign(&mut headers, &id, first.now.0 / 1_000_000, &body)?;
        }
        Ok(HttpRequest {
            method: Method::POST,
            url: self.url.clone(),
            headers,
            body,
        })
    }

    fn build_probe_request(&self) -> HttpRequest {
        HttpRequest {
            method: Method::HEAD,
            url: self.url.clone(),
            headers: self.headers.clone(),
            body: Bytes::new(),
        }
    }

    fn authorize(&self, request: HttpRequest, _: Timestamp) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(OAuthClient::authorize(self.client.as_ref(), request))
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        self.client
            .as_ref()
            .is_some_and(|client| client.invalidate_rejected_token(rejected))
    }
}
