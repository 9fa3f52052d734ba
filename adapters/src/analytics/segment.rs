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

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::analytics::{DEVICE, EventProperties, USER};
use crate::envelope;
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, OutboundNetwork};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::batch;
use crate::settings::selector::{self, FORMAT};
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;

/// Segment accepts 500 KB in a request and 32 KB in an event. It accepts or rejects a request as a whole.
const BATCH: BatchLimits = BatchLimits {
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

static SPEC: AdapterSpec = AdapterSpec {
    kind: "segment",
    family: DestinationFamily::Analytics,
    summary: "Sends events as `track` calls to Twilio Segment or a compatible service.",
    settings: &[
        FieldSpec {
            name: "region",
            form: ValueType::Choice(&["us", "eu"]),
            presence: FieldRequirement::Default("us"),
            docs: "The region of the Segment workspace.",
            example: "eu",
        },
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "The data plane URL of a compatible service, such as RudderStack. The default is Segment's API.",
            example: "https://acme.dataplane.rudderstack.com",
        },
        USER,
        DEVICE,
        FieldSpec {
            name: "group",
            form: ValueType::Text(FORMAT),
            presence: FieldRequirement::Default("attribute.group_id"),
            docs: "The attribute or payload field that contains the id of the user's group, such as an account.",
            example: "payload.company.id",
        },
        batch::field_spec(r#"{"events":"100","bytes":"400KiB","wait":"1s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["user", "device", "group", "batch"],
    credential: &[FieldSpec {
        name: "write_key",
        form: ValueType::Secret(ValueType::TOKEN),
        presence: FieldRequirement::Required,
        docs: "The write key of an HTTP API source in Segment.",
        example: "oWz7Dt0pVZyFg3",
    }],
    batch: BATCH,
    rate: 1_000,
    deduplication: "`messageId` is the event's id, and Segment drops duplicates that arrive within 24 hours",
    own_rules: &[RULES],
};

/// The rules that classify failures. Segment has no error codes. Its Python SDK 2.4 retries 408, 429 and 5xx, as
/// Pushrail's base rules do. The SDK also retries 410 and 460, which Pushrail treats as permanent, like other 4xx.
const RULES: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Code(TOO_LARGE),
    OutcomeClass::Permanent(Cause::TooLarge),
    "the event exceeds Segment's limit of 32 KiB",
)];
const TOO_LARGE: &str = crate::adapter::EVENT_TOO_LARGE;

impl Adapter for Segment {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let base = match (settings.url("endpoint"), settings.text("region")) {
            (Some(endpoint), _) => endpoint.as_str(),
            (None, "eu") => "https://events.eu1.segmentapis.com",
            (None, _) => "https://api.segment.io",
        };
        let url = endpoint::join_path(base, "v1/batch");
        let key = STANDARD.encode(format!("{}:", config.credential.text("write_key")));
        let authorization = HeaderValue::from_str(&format!("Basic {key}"));
        let mut authorization = authorization.map_err(|_| {
            vec![InvalidField::new(
                "credential.write_key",
                "must be visible ASCII characters only",
            )]
        })?;
        authorization.set_sensitive(true);
        Ok(Arc::new(HttpDestinationClient {
            kind: SegmentClient {
                url: url.map_err(|reason| vec![InvalidField::new("settings.endpoint", reason)])?,
                authorization,
                user: settings.text("user").to_owned(),
                device: settings.text("device").to_owned(),
                group: settings.text("group").to_owned(),
                batch: batch::limits_from_settings(settings, BATCH),
            },
            connections: net.new_http_connection_pool(),
        }))
    }
}

/// A destination that is configured to send to one Segment source.
struct SegmentClient {
    url: Url,
    authorization: HeaderValue,
    user: String,
    device: String,
    group: String,
    batch: BatchLimits,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TrackCall<'a> {
    r#type: &'static str,
    message_id: &'a str,
    event: &'a str,
    timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    anonymous_id: Option<String>,
    properties: EventProperties,
    context: TrackContext,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TrackContext {
    library: LibraryInfo,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_id: Option<String>,
}

#[derive(Serialize)]
struct LibraryInfo {
    name: &'static str,
    version: &'static str,
}

impl SegmentClient {
    fn build_track_call<'a>(&self, dispatch: &'a OutgoingEvent<'_>) -> Result<TrackCall<'a>, SendFault> {
        let user = selector::select_value(dispatch, &self.user);
        let device = selector::select_value(dispatch, &self.device);
        // Truncate the time to milliseconds, as Segment's libraries do.
        let millis = Timestamp(dispatch.occurred_at().0 / 1_000 * 1_000);
        Ok(TrackCall {
            r#type: "track",
            message_id: &dispatch.event_id,
            event: dispatch.event_type,
            timestamp: envelope::to_datetime(millis)?.to_string(),
            anonymous_id: device.or_else(|| user.is_none().then(|| dispatch.tenant.to_owned())),
            user_id: user,
            properties: EventProperties::from_event(dispatch),
            context: TrackContext {
                library: LibraryInfo {
                    name: "pushrail",
                    version: env!("CARGO_PKG_VERSION"),
                },
                group_id: selector::select_value(dispatch, &self.group),
            },
        })
    }

    fn build_post_request(&self, body: Bytes) -> HttpRequest {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(AUTHORIZATION, self.authorization.clone());
        HttpRequest {
            method: Method::POST,
            url: self.url.clone(),
            headers,
            body,
        }
    }
}

impl HttpDestination for SegmentClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    /// Rejects an oversized event, because Segment would drop it and still respond with 200.
    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let mut calls = Vec::new();
        for dispatch in batch {
            let call = serde_json::to_string(&self.build_track_call(dispatch)?)
                .map_err(|_| SendFault::Unsendable)?;
            if call.len() > EVENT_BYTES_MAX {
                return Err(SendFault::Code(TOO_LARGE.to_owned()));
            }
            calls.push(call);
        }
        let body = format!("{{\"batch\":[{}]}}", calls.join(","));
        if body.len() > REQUEST_BYTES_MAX {
            return Err(SendFault::Code(TOO_LARGE.to_owned()));
        }
        Ok(self.build_post_request(body.into()))
    }

    fn build_probe_request(&self) -> HttpRequest {
        self.build_post_request(Bytes::from_static(b"{\"batch\":[]}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{assert_golden_requests, sample_event};

    fn test_client() -> SegmentClient {
        SegmentClient {
            url: endpoint::parse_http_url("https://api.segment.io/v1/batch").unwrap(),
            authorization: HeaderValue::from_static("Basic a2V5Og=="),
            user: "payload.user".to_owned(),
            device: "payload.device".to_owned(),
            group: "payload.company".to_owned(),
            batch: BATCH,
        }
    }

    #[test]
    fn batch_request_matches_golden_file() {
        let batch = [
            sample_event(
                "evt_1",
                br#"{"user":"ann","device":"d-1","company":7,"total":12.10}"#,
            ),
            sample_event("evt_2", b"no json"),
        ];

        assert_golden_requests("segment", &[test_client().build_request(&batch).unwrap()]);
    }

    #[test]
    fn rejects_event_segment_would_drop() {
        let long = Box::leak(format!("{{\"a\":\"{}\"}}", "x".repeat(EVENT_BYTES_MAX)).into_boxed_str());

        let rejected = test_client().build_request(&[sample_event("evt_1", long.as_bytes())]);

        assert_eq!(rejected, Err(SendFault::Code(TOO_LARGE.to_owned())));
    }
}
