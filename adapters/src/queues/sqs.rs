//! `sqs`: sends events as messages to an Amazon SQS queue, up to ten in a request.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::time::Timestamp;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::adapter::{
    ALREADY_EXISTED_DETAIL, Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault,
};
use crate::auth::aws::signer::AwsSigner;
use crate::auth::aws::{self, hosts};
use crate::auth::tokens;
use crate::envelope;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::queues::CONTENT;
use crate::settings::InvalidField;
use crate::settings::batch;
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::spec::{
    AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec, KeylessAuthFields,
};
use crate::timeout;
use crate::trace_forwarding::{self, TraceForwarding};

mod rules;
#[cfg(test)]
mod tests;

/// The limit of SQS on messages in a request.
const MESSAGES_MAX: usize = 10;
/// The limit of SQS on attributes of a message.
const ATTRIBUTES_MAX: usize = 10;
/// The maximum number of bytes to read from a response.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// The default batch limits. A request can hold 1 MiB of messages, or 256 KiB with older queues. A batch does not keep
/// its order, because SQS can reject one message and accept the next.
const BATCH: BatchLimits = BatchLimits {
    events_max: MESSAGES_MAX,
    bytes_max: 192 * 1024,
    wait: Duration::from_millis(100),
    by_type: false,
    keeps_order: false,
};

/// The destination type.
pub struct Sqs;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "sqs",
    family: DestinationFamily::Queues,
    summary: "Sends events as messages to an Amazon SQS queue.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Url,
            presence: FieldRequirement::Required,
            docs: "The queue's URL. If the queue's name ends with `.fifo`, Pushrail treats it as a FIFO queue.",
            example: "https://sqs.eu-central-1.amazonaws.com/123456789012/events",
        },
        FieldSpec {
            name: "region",
            form: ValueType::Text(aws::REGION),
            presence: FieldRequirement::Default(""),
            docs: "The queue's region. The default is the region in the URL, or `us-east-1` if the URL contains none.",
            example: "eu-central-1",
        },
        aws::AUTHENTICATION,
        aws::ROLE,
        aws::EXTERNAL_ID,
        CONTENT,
        trace_forwarding::FIELD,
        batch::field_spec(r#"{"events":"10","bytes":"192KiB","wait":"100ms"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["content", "forward_trace_context", "batch"],
    credential: &[
        aws::access_key_id_field_spec(
            "The access key of an IAM user. The user needs only the `sqs:SendMessage` permission on the queue.",
        ),
        aws::SECRET_ACCESS_KEY,
        aws::SESSION_TOKEN,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "the message attribute `event_id` is the same in all attempts and replays; a FIFO queue discards a message \
         if it has received the same event id in the last five minutes, even if the content differs",
    own_rules: &[rules::RULES, tokens::RULES],
};

impl Adapter for Sqs {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let queue = settings.url("url");
        let queue = queue.ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?;
        let host_region = region_from_host(queue.host_str().unwrap_or_default());
        let region = match (settings.text("region"), &host_region) {
            ("", None) => "us-east-1",
            ("", Some(region)) => region,
            (region, _) => region,
        };
        let mut endpoint = queue.clone();
        endpoint.set_path("/");
        endpoint.set_query(None);
        Ok(Arc::new(HttpDestinationClient {
            kind: SqsClient {
                signer: AwsSigner::from_config(config, region, Some(&endpoint), net)?,
                is_fifo: queue.path().ends_with(".fifo"),
                queue: queue.to_string(),
                endpoint,
                is_enveloped: settings.text("content") == "envelope",
                forwarding: TraceForwarding::from_settings(settings),
                batch: batch::limits_from_settings(settings, BATCH),
            },
            connections: net.new_http_connection_pool(),
        }))
    }

    fn keyless_fields(&self) -> KeylessAuthFields {
        aws::KEYLESS_FIELDS
    }

    fn identity_field(&self, config: &ValidatedConfig) -> Option<&'static str> {
        aws::field_requiring_issuer(config)
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["settings.authentication"]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        let settings = &config.settings;
        let host = settings.url("url")?.host_str()?;
        let region = settings.text("region");
        // Older nodes, which support only data format 2, do not know the newer AWS domains. They could not read the
        // region from a URL in such a domain, and would send `AssumeRole` to the queue instead of to STS.
        let is_new = hosts::s3_or_sqs_subdomain(host).is_some() && !hosts::is_domain_known_in_format_2(host);
        let is_misread = is_new && (region.is_empty() || !settings.text("role").is_empty());
        aws::credential_requiring_format_3(config).or(is_misread.then_some("settings.url"))
    }
}

/// Returns the region in a host such as `sqs.eu-central-1.amazonaws.com`, or the legacy
/// `eu-central-1.queue.amazonaws.com`.
fn region_from_host(host: &str) -> Option<String> {
    let name = hosts::s3_or_sqs_subdomain(host)?;
    let mut parts = name.split('.');
    let region = match name.split_once(".queue") {
        Some((region, "")) => Some(region),
        _ if name == "queue" => Some("us-east-1"),
        _ => parts
            .find(|part| matches!(*part, "sqs" | "sqs-fips"))
            .and_then(|_| parts.next()),
    };
    region.map(str::to_owned)
}

/// A configured queue.
struct SqsClient {
    queue: String,
    endpoint: Url,
    signer: AwsSigner,
    is_fifo: bool,
    is_enveloped: bool,
    forwarding: TraceForwarding,
    batch: BatchLimits,
}

/// The response to `SendMessageBatch`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SendBatchResponse {
    #[serde(default)]
    successful: Vec<BatchResultEntry>,
    #[serde(default)]
    failed: Vec<BatchResultEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchResultEntry {
    id: String,
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
    #[serde(default)]
    sender_fault: bool,
}

impl SqsClient {
    fn build_message(&self, index: usize, dispatch: &OutgoingEvent<'_>) -> Result<Value, SendFault> {
        let text = |text: &str| json!({ "DataType": "String", "StringValue": text });
        let mut attributes = Map::new();
        attributes.insert("event_id".to_owned(), text(&dispatch.event_id));
        attributes.insert("event_type".to_owned(), text(dispatch.event_type));
        attributes.insert("content_type".to_owned(), text(dispatch.content_type));
        let body = if self.is_enveloped {
            envelope::to_json(dispatch)?.into()
        } else {
            dispatch.body.clone()
        };
        if body.is_empty() {
            return Err(SendFault::Code(rules::EMPTY.to_owned()));
        }
        let body = match std::str::from_utf8(&body)
            .ok()
            .filter(|body| is_valid_sqs_text(body))
        {
            Some(body) => body.to_owned(),
            None => {
                attributes.insert("encoding".to_owned(), text("base64"));
                STANDARD.encode(&body)
            }
        };
        let own = dispatch.details.attributes.iter();
        let own = own.filter(|(name, value)| {
            is_valid_attribute_name(name) && !value.is_empty() && is_valid_sqs_text(value)
        });
        for (name, value) in own {
            if attributes.len() < ATTRIBUTES_MAX {
                attributes.entry(name.clone()).or_insert_with(|| text(value));
            }
        }
        for (name, value) in self.forwarding.message_trace_attributes(dispatch.details) {
            if attributes.len() < ATTRIBUTES_MAX {
                attributes.insert(name.to_owned(), text(&value));
            }
        }
        let mut message =
            json!({ "Id": index.to_string(), "MessageBody": body, "MessageAttributes": attributes });
        if let (true, Some(message)) = (self.is_fifo, message.as_object_mut()) {
            let group = message_group_id(match dispatch.details.ordering_key.as_str() {
                "" => &dispatch.event_id,
                key => key,
            });
            message.insert("MessageGroupId".to_owned(), group.into());
            message.insert(
                "MessageDeduplicationId".to_owned(),
                dispatch.event_id.as_str().into(),
            );
        }
        Ok(message)
    }

    fn build_api_request(&self, action: &str, body: &Value) -> Result<HttpRequest, SendFault> {
        let action = HeaderValue::from_str(&format!("AmazonSQS.{action}"));
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("application/x-amz-json-1.0"),
        );
        headers.insert("x-amz-target", action.map_err(|_| SendFault::Unsendable)?);
        Ok(HttpRequest {
            method: Method::POST,
            url: self.endpoint.clone(),
            headers,
            body: body.to_string().into(),
        })
    }
}

/// Returns whether SQS accepts all characters of a string. It accepts those that XML allows.
fn is_valid_sqs_text(text: &str) -> bool {
    text.chars()
        .all(|character| matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..))
}

/// Returns the FIFO message group id for an ordering key. SQS accepts only ASCII without spaces, so any other key is
/// replaced with its digest.
fn message_group_id(key: &str) -> String {
    if key.bytes().all(|byte| byte.is_ascii_graphic()) {
        key.to_owned()
    } else {
        URL_SAFE_NO_PAD.encode(Sha256::digest(key))
    }
}

/// Returns whether SQS accepts an attribute with this name.
fn is_valid_attribute_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    let reserved = ["aws.", "amazon."];
    let lower = name.to_ascii_lowercase();
    name.bytes().all(is_allowed)
        && !name.starts_with('.')
        && !name.ends_with('.')
        && !name.contains("..")
        && !reserved.iter().any(|prefix| lower.starts_with(prefix))
}

impl HttpDestination for SqsClient {
    fn batch_limits(&self) -> BatchLimits {
        BatchLimits {
            events_max: self.batch.events_max.min(MESSAGES_MAX),
            ..self.batch
        }
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let entries = batch.iter().enumerate();
        let entries = entries.map(|(index, dispatch)| self.build_message(index, dispatch));
        let entries = entries.collect::<Result<Vec<_>, _>>()?;
        self.build_api_request(
            "SendMessageBatch",
            &json!({ "QueueUrl": self.queue, "Entries": entries }),
        )
    }

    fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(self.signer.sign_request(request, "sqs", now))
    }

    fn is_token_rejection(&self, response: &HttpResponse) -> bool {
        aws::is_temporary_key_rejection(response)
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        self.signer.invalidate_rejected_keys(rejected)
    }

    fn redact_tokens(&self, response: &mut HttpResponse) {
        self.signer.redact_response(response);
    }

    fn build_probe_request(&self) -> HttpRequest {
        let body = json!({ "QueueUrl": self.queue, "AttributeNames": ["QueueArn"] });
        let request = self.build_api_request("GetQueueAttributes", &body);
        request.unwrap_or_else(|_| HttpRequest {
            method: Method::GET,
            url: self.endpoint.clone(),
            headers: HeaderMap::new(),
            body: bytes::Bytes::new(),
        })
    }

    fn response_bytes_max(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        let code = aws::error_code(response)?;
        Some(rules::error_code(
            &code,
            &String::from_utf8_lossy(&response.excerpt),
        ))
    }

    fn parse_event_results(&self, response: &HttpResponse, events: usize) -> Vec<EventSendResult> {
        if !response.status.is_success() {
            return Vec::new();
        }
        // A message counts as delivered only if the response lists it as successful. A 2xx status is not enough,
        // because the server may not be SQS at all.
        let sent = serde_json::from_slice::<SendBatchResponse>(&response.excerpt).unwrap_or_default();
        let reply = |index: usize| {
            let is_this = |entry: &&BatchResultEntry| entry.id == index.to_string();
            match (
                sent.failed.iter().find(is_this),
                sent.successful.iter().find(is_this),
            ) {
                (Some(entry), _) => EventSendResult {
                    fault: Some(SendFault::EventCode(if entry.sender_fault {
                        rules::error_code(&entry.code, &entry.message)
                    } else {
                        rules::server_fault_code(&entry.code)
                    })),
                    detail: format!("SQS rejected the message: {}: {}", entry.code, entry.message),
                },
                // A FIFO queue may have discarded the message as a duplicate. The response does not reveal that: it has
                // no flag for duplicates, and its MD5 digests are those of the request.
                (None, Some(_)) if self.is_fifo => EventSendResult {
                    fault: None,
                    detail: format!(
                        "accepted; SQS does not report duplicates, so the event's id was either new or {ALREADY_EXISTED_DETAIL}"
                    ),
                },
                (None, Some(_)) => EventSendResult::default(),
                (None, None) => EventSendResult {
                    fault: Some(SendFault::Broken),
                    detail: "the response from SQS does not say whether the message was accepted".to_owned(),
                },
            }
        };
        let replies: Vec<EventSendResult> = (0..events).map(reply).collect();
        if replies.iter().all(|reply| *reply == EventSendResult::default()) {
            Vec::new()
        } else {
            replies
        }
    }
}
