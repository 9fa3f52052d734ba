//! `sqs`: events as messages of an Amazon SQS queue, up to ten in a request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link};
use crate::auth::aws::{self, Identity};
use crate::auth::tokens;
use crate::envelope;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Answer, Failed, Net, Request};
use crate::queues::CONTENT;
use crate::rules::{Class, Effects, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::batch;
use crate::settings::form::Form;
use crate::settings::values::Given;
use crate::spec::{Batch, Family, Field, Presence, Spec};

#[cfg(test)]
mod tests;

/// Messages of a request, as SQS bounds them.
const MESSAGES_MAX: usize = 10;
/// Attributes of a message, as SQS bounds them.
const ATTRIBUTES_MAX: usize = 10;
/// What the code of a wrong value means here, where its words say so.
const TOO_LONG: &str = "InvalidParameterValue: too long";
/// Nobody has to ask SQS for this.
const EMPTY: &str = "no body";
/// Bytes of an answer.
const ANSWER_BYTES: usize = 64 * 1024;
/// All messages of a request have 1 MiB together, and with older queues 256 KiB.
const BATCH: Batch = Batch {
    events_max: MESSAGES_MAX,
    bytes_max: 192 * 1024,
    wait: Duration::from_millis(100),
    by_type: false,
    keeps_order: false,
};

/// The type.
pub struct Sqs;

static SPEC: Spec = Spec {
    kind: "sqs",
    family: Family::Queues,
    summary: "Events as messages of an Amazon SQS queue.",
    settings: &[
        Field {
            name: "url",
            form: Form::Url,
            presence: Presence::Required,
            docs: "The queue's URL. One whose name ends with `.fifo` keeps the order of events with the same ordering key.",
            example: "https://sqs.eu-central-1.amazonaws.com/123456789012/events",
        },
        Field {
            name: "region",
            form: Form::Text(aws::REGION),
            presence: Presence::Default(""),
            docs: "Where the queue is, where its URL does not say so.",
            example: "eu-central-1",
        },
        aws::ROLE,
        aws::EXTERNAL_ID,
        CONTENT,
        batch::field(r#"{"events":"10","bytes":"192KiB","wait":"100ms"}"#),
    ],
    neutral: &["content", "batch"],
    credential: &[
        aws::access_key_id(
            "Of a user who may send messages to the queue (`sqs:SendMessage`), and nothing else.",
        ),
        aws::SECRET_ACCESS_KEY,
        aws::SESSION_TOKEN,
    ],
    batch: BATCH,
    rate: 0,
    repeat: "a FIFO queue recognises a repeat by the event's id for five minutes; elsewhere the attribute `event_id` tells it",
    own_rules: &[RULES, tokens::RULES],
};

const fn throttled(code: &'static str) -> Rule {
    Rule {
        on: On::Code(code),
        class: Class::Transient(Cause::Throttle),
        why: "SQS asks to slow down",
        effects: Effects::Floors,
    }
}

const fn failed(code: &'static str) -> Rule {
    rule(
        On::Code(code),
        Class::Transient(Cause::Server),
        "SQS failed for now",
    )
}

const fn denied(code: &'static str) -> Rule {
    rule(
        On::Code(code),
        Class::Permanent(Cause::Auth),
        "SQS does not accept the key, or its user may not send to the queue",
    )
}

const fn without_key(code: &'static str) -> Rule {
    rule(
        On::Code(code),
        Class::Permanent(Cause::Missing),
        "SQS cannot use the key that the queue is encrypted with",
    )
}

const RULES: &[Rule] = &[
    // SQS says these with status 400.
    throttled("RequestThrottled"),
    throttled("ThrottlingException"),
    throttled("Throttling"),
    throttled("KmsThrottled"),
    throttled("OverLimit"),
    failed("ServiceUnavailable"),
    failed("InternalError"),
    failed("InternalFailure"),
    rule(
        On::Code("QueueDoesNotExist"),
        Class::Permanent(Cause::Missing),
        "there is no such queue",
    ),
    rule(
        On::Code("AWS.SimpleQueueService.NonExistentQueue"),
        Class::Permanent(Cause::Missing),
        "there is no such queue",
    ),
    denied("InvalidClientTokenId"),
    denied("InvalidAccessKeyId"),
    denied("SignatureDoesNotMatch"),
    denied("AccessDenied"),
    denied("AccessDeniedException"),
    denied("InvalidSecurity"),
    // What answers requests of this form before SQS does has words of its own.
    denied("UnrecognizedClientException"),
    denied("InvalidSignatureException"),
    denied("IncompleteSignatureException"),
    denied("MissingAuthenticationTokenException"),
    denied("ExpiredTokenException"),
    denied("KmsAccessDenied"),
    without_key("KmsDisabled"),
    without_key("KmsInvalidState"),
    without_key("KmsNotFound"),
    rule(
        On::Code("BatchRequestTooLong"),
        Class::Permanent(Cause::TooLarge),
        "the messages are larger than the queue takes",
    ),
    rule(
        On::Code(TOO_LONG),
        Class::Permanent(Cause::TooLarge),
        "the message is larger than the queue takes",
    ),
    rule(
        On::Code(EMPTY),
        Class::Permanent(Cause::Rejected),
        "SQS takes no empty message; with `content` set to `envelope` there is none",
    ),
    rule(
        On::Code("InvalidMessageContents"),
        Class::Permanent(Cause::Rejected),
        "the payload has letters that SQS does not take",
    ),
];

impl Adapter for Sqs {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let queue = settings.url("url");
        let queue = queue.ok_or_else(|| vec![Invalid::new("settings.url", "required")])?;
        let named = region_of(queue.host_str().unwrap_or_default());
        let region = match (settings.text("region"), &named) {
            ("", None) => "us-east-1",
            ("", Some(region)) => region,
            (region, _) => region,
        };
        // Who answers under another name gives the keys of roles, too.
        let mut endpoint = queue.clone();
        endpoint.set_path("/");
        endpoint.set_query(None);
        let others = named.is_none().then_some(&endpoint);
        Ok(Arc::new(HttpLink {
            kind: Configured {
                identity: Identity::of(given, region, others, net)?,
                is_fifo: queue.path().ends_with(".fifo"),
                queue: queue.to_string(),
                endpoint,
                is_enveloped: settings.text("content") == "envelope",
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// `sqs.eu-central-1.amazonaws.com`, or as it was, `eu-central-1.queue.amazonaws.com`; others have more around it.
fn region_of(host: &str) -> Option<String> {
    let ours = [".amazonaws.com", ".amazonaws.com.cn", ".api.aws"];
    let name = ours.iter().find_map(|suffix| host.strip_suffix(suffix))?;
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

/// A queue, configured.
struct Configured {
    queue: String,
    endpoint: Url,
    identity: Identity,
    is_fifo: bool,
    is_enveloped: bool,
    batch: Batch,
}

/// What SQS says of a batch that it took.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Sent {
    #[serde(default)]
    successful: Vec<Entry>,
    #[serde(default)]
    failed: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    id: String,
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
}

impl Configured {
    fn message(&self, place: usize, dispatch: &Dispatch<'_>) -> Result<Value, Fault> {
        let text = |text: &str| json!({ "DataType": "String", "StringValue": text });
        let mut attributes = Map::new();
        attributes.insert("event_id".to_owned(), text(&dispatch.event_id));
        attributes.insert("event_type".to_owned(), text(dispatch.event_type));
        attributes.insert("content_type".to_owned(), text(dispatch.content_type));
        let body = match self.is_enveloped {
            true => envelope::json(dispatch)?.into(),
            false => dispatch.body.clone(),
        };
        if body.is_empty() {
            return Err(Fault::Code(EMPTY.to_owned()));
        }
        let body = match std::str::from_utf8(&body).ok().filter(|body| is_text(body)) {
            Some(body) => body.to_owned(),
            None => {
                attributes.insert("encoding".to_owned(), text("base64"));
                STANDARD.encode(&body)
            }
        };
        let own = dispatch.details.attributes.iter();
        let own = own.filter(|(name, value)| is_name(name) && !value.is_empty() && is_text(value));
        for (name, value) in own.take(ATTRIBUTES_MAX - attributes.len()) {
            attributes.entry(name.clone()).or_insert_with(|| text(value));
        }
        let mut message =
            json!({ "Id": place.to_string(), "MessageBody": body, "MessageAttributes": attributes });
        if let (true, Some(message)) = (self.is_fifo, message.as_object_mut()) {
            let group = group(match dispatch.details.ordering_key.as_str() {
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

    fn ask(&self, action: &str, body: &Value) -> Result<Request, Fault> {
        let action = HeaderValue::from_str(&format!("AmazonSQS.{action}"));
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("application/x-amz-json-1.0"),
        );
        headers.insert("x-amz-target", action.map_err(|_| Fault::Unsendable)?);
        Ok(Request {
            method: Method::POST,
            url: self.endpoint.clone(),
            headers,
            body: body.to_string().into(),
        })
    }
}

/// Whether SQS takes these letters: those that XML can hold.
fn is_text(text: &str) -> bool {
    text.chars()
        .all(|letter| matches!(letter, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..))
}

/// The group of a key. SQS takes ASCII without spaces there; what other keys have in common is their digest.
fn group(key: &str) -> String {
    match key.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => key.to_owned(),
        false => URL_SAFE_NO_PAD.encode(Sha256::digest(key)),
    }
}

/// The code of an error; a wrong value may be a message that is too long.
fn code_of(code: &str, said: &str) -> String {
    let is_long = code == "InvalidParameterValue" && said.contains("must be shorter than");
    (if is_long { TOO_LONG } else { code }).to_owned()
}

/// Whether SQS takes an attribute of this name.
fn is_name(name: &str) -> bool {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    let reserved = ["aws.", "amazon."];
    let lower = name.to_ascii_lowercase();
    name.bytes().all(known)
        && !name.starts_with('.')
        && !name.ends_with('.')
        && !name.contains("..")
        && !reserved.iter().any(|prefix| lower.starts_with(prefix))
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        Batch {
            events_max: self.batch.events_max.min(MESSAGES_MAX),
            ..self.batch
        }
    }

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let entries = batch.iter().enumerate();
        let entries = entries.map(|(place, dispatch)| self.message(place, dispatch));
        let entries = entries.collect::<Result<Vec<_>, _>>()?;
        self.ask(
            "SendMessageBatch",
            &json!({ "QueueUrl": self.queue, "Entries": entries }),
        )
    }

    fn authorize(&self, request: Request, now: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        Box::pin(self.identity.signed(request, "sqs", now))
    }

    fn probe(&self) -> Request {
        let asked = json!({ "QueueUrl": self.queue, "AttributeNames": ["QueueArn"] });
        let request = self.ask("GetQueueAttributes", &asked);
        request.unwrap_or_else(|_| Request {
            method: Method::GET,
            url: self.endpoint.clone(),
            headers: HeaderMap::new(),
            body: bytes::Bytes::new(),
        })
    }

    fn answer_bytes(&self) -> usize {
        ANSWER_BYTES
    }

    fn code(&self, answer: &Answer) -> Option<String> {
        let code = aws::error_code(answer)?;
        Some(code_of(&code, &String::from_utf8_lossy(&answer.excerpt)))
    }

    fn events(&self, answer: &Answer, events: usize) -> Vec<EventReply> {
        if !answer.status.is_success() {
            return Vec::new();
        }
        // Only what it names has arrived: something else than SQS may have answered.
        let sent = serde_json::from_slice::<Sent>(&answer.excerpt).unwrap_or_default();
        if sent.successful.len() == events {
            return Vec::new();
        }
        let failed: BTreeMap<&str, &Entry> = sent.failed.iter().map(|one| (one.id.as_str(), one)).collect();
        let arrived = |place: &str| sent.successful.iter().any(|one| one.id == place);
        let reply = |place: usize| match failed.get(place.to_string().as_str()) {
            Some(entry) => EventReply {
                fault: Some(Fault::EventCode(code_of(&entry.code, &entry.message))),
                detail: format!("SQS refused the message: {}: {}", entry.code, entry.message),
            },
            None if arrived(&place.to_string()) => EventReply::default(),
            None => EventReply {
                fault: Some(Fault::Broken),
                detail: "SQS does not say what became of the message".to_owned(),
            },
        };
        (0..events).map(reply).collect()
    }
}
