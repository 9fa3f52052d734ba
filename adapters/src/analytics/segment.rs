//! `segment`: sends events as `track` calls to Twilio Segment, or to a compatible service such as RudderStack.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde::Serialize;
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link};
use crate::analytics::{DEVICE, Properties, USER};
use crate::envelope;
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Net, Request};
use crate::rules::{Class, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::batch;
use crate::settings::form::Form;
use crate::settings::place::{self, PLACE};
use crate::settings::values::Given;
use crate::spec::{Batch, Family, Field, Presence, Spec};

/// Segment accepts 500 KB in a request and 32 KB in an event. It accepts or rejects a request as a whole.
const BATCH: Batch = Batch {
    events_max: 100,
    bytes_max: 400 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    keeps_order: true,
};
const REQUEST_BYTES_MAX: usize = 500_000;
const EVENT_BYTES_MAX: usize = 32 * 1024;

/// The `segment` destination type.
pub struct Segment;

static SPEC: Spec = Spec {
    kind: "segment",
    family: Family::Analytics,
    summary: "Sends events as `track` calls to Twilio Segment or a compatible service.",
    settings: &[
        Field {
            name: "region",
            form: Form::Choice(&["us", "eu"]),
            presence: Presence::Default("us"),
            docs: "The region of the Segment workspace.",
            example: "eu",
        },
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "The data plane URL of a compatible service, such as RudderStack. The default is Segment's API.",
            example: "https://acme.dataplane.rudderstack.com",
        },
        USER,
        DEVICE,
        Field {
            name: "group",
            form: Form::Text(PLACE),
            presence: Presence::Default("attribute.group_id"),
            docs: "The attribute or payload field that contains the id of the user's group, such as an account.",
            example: "payload.company.id",
        },
        batch::field(r#"{"events":"100","bytes":"400KiB","wait":"1s"}"#),
    ],
    neutral: &["user", "device", "group", "batch"],
    credential: &[Field {
        name: "write_key",
        form: Form::Secret(Form::WORD),
        presence: Presence::Required,
        docs: "The write key of an HTTP API source in Segment.",
        example: "oWz7Dt0pVZyFg3",
    }],
    batch: BATCH,
    rate: 1_000,
    repeat: "`messageId` is the event's id, and Segment drops duplicates that arrive within 24 hours",
    own_rules: &[RULES],
};

/// The rules that classify failures. Segment has no error codes. Its Python SDK 2.4 retries 408, 429 and 5xx, as
/// Pushrail's base rules do. The SDK also retries 410 and 460, which Pushrail treats as permanent, like other 4xx.
const RULES: &[Rule] = &[rule(
    On::Code(TOO_LARGE),
    Class::Permanent(Cause::TooLarge),
    "the event exceeds Segment's limit of 32 KiB",
)];
const TOO_LARGE: &str = "event too large";

impl Adapter for Segment {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let base = match (settings.url("endpoint"), settings.text("region")) {
            (Some(endpoint), _) => endpoint.as_str(),
            (None, "eu") => "https://events.eu1.segmentapis.com",
            (None, _) => "https://api.segment.io",
        };
        let url = endpoint::below(base, "v1/batch");
        let key = STANDARD.encode(format!("{}:", given.credential.text("write_key")));
        let authorization = HeaderValue::from_str(&format!("Basic {key}"));
        let mut authorization = authorization.map_err(|_| {
            vec![Invalid::new(
                "credential.write_key",
                "must be visible ASCII characters only",
            )]
        })?;
        authorization.set_sensitive(true);
        Ok(Arc::new(HttpLink {
            kind: Configured {
                url: url.map_err(|why| vec![Invalid::new("settings.endpoint", why)])?,
                authorization,
                user: settings.text("user").to_owned(),
                device: settings.text("device").to_owned(),
                group: settings.text("group").to_owned(),
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// A destination that is configured to send to one Segment source.
struct Configured {
    url: Url,
    authorization: HeaderValue,
    user: String,
    device: String,
    group: String,
    batch: Batch,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Track<'a> {
    r#type: &'static str,
    message_id: &'a str,
    event: &'a str,
    timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    anonymous_id: Option<String>,
    properties: Properties,
    context: Context,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Context {
    library: Library,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_id: Option<String>,
}

#[derive(Serialize)]
struct Library {
    name: &'static str,
    version: &'static str,
}

impl Configured {
    fn track<'a>(&self, dispatch: &'a Dispatch<'_>) -> Result<Track<'a>, Fault> {
        let user = place::found(dispatch, &self.user);
        let device = place::found(dispatch, &self.device);
        // Truncate the time to milliseconds, as Segment's libraries do.
        let millis = Timestamp(dispatch.time().0 / 1_000 * 1_000);
        Ok(Track {
            r#type: "track",
            message_id: &dispatch.event_id,
            event: dispatch.event_type,
            timestamp: envelope::moment(millis)?.to_string(),
            anonymous_id: device.or_else(|| user.is_none().then(|| dispatch.tenant.to_owned())),
            user_id: user,
            properties: Properties::of(dispatch),
            context: Context {
                library: Library {
                    name: "pushrail",
                    version: env!("CARGO_PKG_VERSION"),
                },
                group_id: place::found(dispatch, &self.group),
            },
        })
    }

    fn post(&self, body: Bytes) -> Request {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(AUTHORIZATION, self.authorization.clone());
        Request {
            method: Method::POST,
            url: self.url.clone(),
            headers,
            body,
        }
    }
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        self.batch
    }

    /// Rejects an oversized event, because Segment would drop it and still respond with 200.
    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let mut calls = Vec::new();
        for dispatch in batch {
            let call = serde_json::to_string(&self.track(dispatch)?).map_err(|_| Fault::Unsendable)?;
            if call.len() > EVENT_BYTES_MAX {
                return Err(Fault::Code(TOO_LARGE.to_owned()));
            }
            calls.push(call);
        }
        let body = format!("{{\"batch\":[{}]}}", calls.join(","));
        if body.len() > REQUEST_BYTES_MAX {
            return Err(Fault::Code(TOO_LARGE.to_owned()));
        }
        Ok(self.post(body.into()))
    }

    fn probe(&self) -> Request {
        self.post(Bytes::from_static(b"{\"batch\":[]}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{dispatch, golden_requests};

    fn configured() -> Configured {
        Configured {
            url: endpoint::parse("https://api.segment.io/v1/batch").unwrap(),
            authorization: HeaderValue::from_static("Basic a2V5Og=="),
            user: "payload.user".to_owned(),
            device: "payload.device".to_owned(),
            group: "payload.company".to_owned(),
            batch: BATCH,
        }
    }

    #[test]
    fn a_batch_is_the_request_of_the_golden_file() {
        let batch = [
            dispatch(
                "evt_1",
                br#"{"user":"ann","device":"d-1","company":7,"total":12.10}"#,
            ),
            dispatch("evt_2", b"no json"),
        ];

        golden_requests("segment", &[configured().request(&batch).unwrap()]);
    }

    #[test]
    fn an_event_that_segment_would_drop_is_not_sent() {
        let long = Box::leak(format!("{{\"a\":\"{}\"}}", "x".repeat(EVENT_BYTES_MAX)).into_boxed_str());

        let rejected = configured().request(&[dispatch("evt_1", long.as_bytes())]);

        assert_eq!(rejected, Err(Fault::Code(TOO_LARGE.to_owned())));
    }
}
