//! `amplitude`: sends batches of events to an Amplitude project.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value};
use url::Url;

use crate::adapter::{Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault};
use crate::analytics::{DEVICE, EventProperties, USER};
use crate::envelope;
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::batch;
use crate::settings::selector::{self, FORMAT};
use crate::settings::value_type::{MapFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;

/// The maximum number of bytes to read from a response. A response lists the rejected events by index.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// The default batch limits. Amplitude accepts 2,000 events and 1 MB per request. That size includes the fields that
/// are sent with each payload. If Amplitude rejects one event, it ingests none of the request's events.
const BATCH: BatchLimits = BatchLimits {
    events_max: 1_000,
    bytes_max: 640 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    keeps_order: true,
};
const INVALID: &str = "invalid event";
const SILENCED: &str = "silenced";
const THROTTLED: &str = "throttled";
const QUOTA: &str = "daily quota";
const REJECTED_WITH_BATCH: &str = "rejected with others";
const NO_KEY: &str = "invalid key";
/// A header that carries a second copy of the API key, only so that the key is masked. Amplitude repeats an unknown key
/// in its response, and Pushrail masks the values of a request's sensitive headers in every response.
const KEY: HeaderName = HeaderName::from_static("x-api-key");
/// The most group types that Amplitude accepts in an event.
const GROUPS_MAX: usize = 5;

/// The `amplitude` destination type.
pub struct Amplitude;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "amplitude",
    family: DestinationFamily::Analytics,
    summary: "Sends batches of events to an Amplitude project.",
    settings: &[
        FieldSpec {
            name: "region",
            form: ValueType::Choice(&["us", "eu"]),
            presence: FieldRequirement::Default("us"),
            docs: "The project's data residency region.",
            example: "eu",
        },
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "The URL of a proxy in front of Amplitude. The default is Amplitude's API in `region`.",
            example: "https://amplitude.example.com",
        },
        FieldSpec {
            name: "use_batch",
            form: ValueType::Flag,
            presence: FieldRequirement::Default("false"),
            docs: "Uses Amplitude's Batch Event Upload API, which accepts 1,000 events per second for one user or \
                 device, where the default API accepts 30. The events can take a few minutes longer to appear in \
                 reports.",
            example: "true",
        },
        USER,
        DEVICE,
        FieldSpec {
            name: "groups",
            form: ValueType::Map(MapFormat {
                description: "an object that maps each of up to 5 group types to the attribute or payload field that \
                     contains the group's name",
                check: |members| parse_groups(members).map(drop),
            }),
            presence: FieldRequirement::Default("{}"),
            docs: "The groups that the user belongs to, such as a company, for Amplitude's account-level reports.",
            example: r#"{"company":"payload.company.id"}"#,
        },
        batch::field_spec(r#"{"events":"1000","bytes":"640KiB","wait":"1s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["use_batch", "user", "device", "groups", "batch"],
    credential: &[FieldSpec {
        name: "api_key",
        form: ValueType::Secret(ValueType::TOKEN),
        presence: FieldRequirement::Required,
        docs: "The project's API key.",
        example: "8f14e45fceea167a5a36dedd4bea2543",
    }],
    batch: BATCH,
    rate: 1_000,
    deduplication: "`insert_id` is the event's id, and Amplitude drops duplicates that arrive within seven days",
    own_rules: &[RULES],
};

/// The rules that classify Amplitude's responses. They were checked against the reference of the HTTP V2 API and the
/// response handling of Amplitude's Python SDK 1.3.
const RULES: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Code(REJECTED_WITH_BATCH),
        OutcomeClass::Transient(Cause::FailedWithBatch),
        "Amplitude did not accept this event, because it rejected another event in the same request",
    ),
    rule_without_effect(
        RuleCondition::Code(INVALID),
        OutcomeClass::Permanent(Cause::Rejected),
        "the event has an invalid or missing field",
    ),
    rule_without_effect(
        RuleCondition::Code(SILENCED),
        OutcomeClass::Permanent(Cause::Rejected),
        "Amplitude has silenced (blocked) the event's device in this project",
    ),
    OutcomeRule {
        condition: RuleCondition::Code(THROTTLED),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "the user or device exceeded Amplitude's limit of events per second",
        effects: RuleEffect::MinimumDelay,
    },
    OutcomeRule {
        condition: RuleCondition::Code(QUOTA),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "the user or device exceeded Amplitude's daily quota",
        effects: RuleEffect::MinimumDelay,
    },
    rule_without_effect(
        RuleCondition::Code(NO_KEY),
        OutcomeClass::Permanent(Cause::Auth),
        "the API key is invalid",
    ),
    // Amplitude rejects an invalid key with 400, not 403. A 403 is therefore about the request's content, and the batch
    // must be split to find the event that caused it.
    rule_without_effect(
        RuleCondition::Status(403, 403),
        OutcomeClass::Permanent(Cause::Rejected),
        "the request was blocked by Amplitude's firewall, usually because of a value in the event",
    ),
];

impl Adapter for Amplitude {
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
            (None, "eu") => "https://api.eu.amplitude.com",
            (None, _) => "https://api2.amplitude.com",
        };
        let path = if settings.flag("use_batch") {
            "batch"
        } else {
            "2/httpapi"
        };
        let url = endpoint::join_path(base, path);
        let key = HeaderValue::from_str(config.credential.text("api_key"));
        let mut key = key.map_err(|_| {
            vec![InvalidField::new(
                "credential.api_key",
                "must be visible ASCII characters only",
            )]
        })?;
        key.set_sensitive(true);
        Ok(Arc::new(HttpDestinationClient {
            kind: AmplitudeClient {
                url: url.map_err(|reason| vec![InvalidField::new("settings.endpoint", reason)])?,
                key,
                user: settings.text("user").to_owned(),
                device: settings.text("device").to_owned(),
                groups: parse_groups(&settings.map("groups"))?,
                batch: batch::limits_from_settings(settings, BATCH),
            },
            connections: net.new_http_connection_pool(),
        }))
    }
}

/// Parses the `groups` setting.
fn parse_groups(members: &Map<String, Value>) -> Result<BTreeMap<String, String>, Vec<InvalidField>> {
    if members.len() > GROUPS_MAX {
        return Err(vec![InvalidField::new(
            "",
            format!(
                "must have at most {GROUPS_MAX} group types, not {}",
                members.len()
            ),
        )]);
    }
    let read = members.iter().map(|(name, selector)| {
        let selector = selector.as_str().unwrap_or_default();
        let invalid = |reason| vec![InvalidField::new(format!(".{name}"), reason)];
        (ValueType::NAME.check)(name)
            .and_then(|()| (FORMAT.check)(selector))
            .map_err(invalid)?;
        Ok((name.clone(), selector.to_owned()))
    });
    read.collect()
}

/// A configured project.
struct AmplitudeClient {
    url: Url,
    key: HeaderValue,
    user: String,
    device: String,
    groups: BTreeMap<String, String>,
    batch: BatchLimits,
}

#[derive(Serialize)]
struct AmplitudeEvent<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    user_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    device_id: Option<String>,
    event_type: &'a str,
    time: i64,
    insert_id: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    groups: BTreeMap<&'a str, String>,
    event_properties: EventProperties,
}

#[derive(Serialize)]
struct UploadRequest<'a> {
    events: Vec<AmplitudeEvent<'a>>,
    options: UploadOptions,
}

#[derive(Serialize)]
struct UploadOptions {
    min_id_length: u8,
}

impl AmplitudeClient {
    fn build_event<'a>(&'a self, dispatch: &'a OutgoingEvent<'_>) -> Result<AmplitudeEvent<'a>, SendFault> {
        let user = selector::select_value(dispatch, &self.user);
        let device = selector::select_value(dispatch, &self.device);
        let groups = self.groups.iter();
        let groups = groups.filter_map(|(name, selector)| {
            Some((name.as_str(), selector::select_value(dispatch, selector)?))
        });
        Ok(AmplitudeEvent {
            device_id: device.or_else(|| user.is_none().then(|| dispatch.tenant.to_owned())),
            user_id: user,
            groups: groups.collect(),
            event_type: dispatch.event_type,
            time: envelope::to_datetime(dispatch.occurred_at())?.as_millisecond(),
            insert_id: &dispatch.event_id,
            event_properties: EventProperties::from_event(dispatch),
        })
    }

    fn build_post_request(&self, body: Bytes) -> HttpRequest {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        HttpRequest {
            method: Method::POST,
            url: self.url.clone(),
            headers,
            body,
        }
    }
}

impl HttpDestination for AmplitudeClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let events = batch.iter().map(|dispatch| self.build_event(dispatch));
        let events = UploadRequest {
            events: events.collect::<Result<_, _>>()?,
            options: UploadOptions { min_id_length: 1 },
        };
        let body = serde_json::to_vec(&events).map_err(|_| SendFault::Unsendable)?;
        Ok(self.build_post_request(body.into()))
    }

    /// Adds the API key to the body just before sending, so that the request shown to users does not contain the key.
    fn authorize(
        &self,
        mut request: HttpRequest,
        _: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        let key = Value::from(self.key.to_str().unwrap_or_default());
        let mut body = format!("{{\"api_key\":{key},").into_bytes();
        body.extend_from_slice(request.body.strip_prefix(b"{").unwrap_or_default());
        request.body = body.into();
        request.headers.insert(KEY, self.key.clone());
        Box::pin(ready(Ok(request)))
    }

    fn build_probe_request(&self) -> HttpRequest {
        self.build_post_request(Bytes::from_static(b"{\"events\":[]}"))
    }

    fn response_bytes_max(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        let body = pushrail_model::json::parse(&response.excerpt).ok()?;
        let error = body.get("error")?.as_str()?.to_ascii_lowercase();
        let is_key = response.status == StatusCode::BAD_REQUEST && error.contains("api key");
        is_key.then(|| NO_KEY.to_owned())
    }

    /// Returns the result of each event. The response lists the rejected events by index, and the remaining events
    /// failed only because they were in the same request.
    fn parse_event_results(&self, response: &HttpResponse, events: usize) -> Vec<EventSendResult> {
        if response.status != StatusCode::BAD_REQUEST && response.status != StatusCode::TOO_MANY_REQUESTS {
            return Vec::new();
        }
        let body = pushrail_model::json::parse(&response.excerpt).unwrap_or_default();
        let indexes = |name: &str| -> BTreeSet<u64> {
            let lists = match body.get(name) {
                Some(Value::Array(indexes)) => vec![indexes],
                Some(Value::Object(fields)) => fields.values().filter_map(Value::as_array).collect(),
                _ => Vec::new(),
            };
            lists.into_iter().flatten().filter_map(Value::as_u64).collect()
        };
        let named = [
            (INVALID, indexes("events_with_invalid_fields")),
            (INVALID, indexes("events_with_missing_fields")),
            (INVALID, indexes("events_with_invalid_id_lengths")),
            (SILENCED, indexes("silenced_events")),
            (THROTTLED, indexes("throttled_events")),
        ];
        if named.iter().all(|(_, indexes)| indexes.is_empty()) {
            return Vec::new();
        }
        let any = |names: [&str; 2]| {
            let mut lists = names.iter().filter_map(|name| body.get(name)?.as_object());
            lists.any(|list| !list.is_empty())
        };
        // The response does not say whether an event hit the rate limit or the daily quota. If the response names both
        // limits, report the rate limit, which resets sooner.
        let over_quota = any(["exceeded_daily_quota_users", "exceeded_daily_quota_devices"])
            && !any(["throttled_users", "throttled_devices"]);
        let reply = |index: u64| {
            let found = named.iter().find(|(_, indexes)| indexes.contains(&index));
            let code = match found.map(|(code, _)| *code) {
                Some(THROTTLED) if over_quota => QUOTA,
                Some(code) => code,
                None => REJECTED_WITH_BATCH,
            };
            EventSendResult {
                fault: Some(SendFault::EventCode(code.to_owned())),
                detail: format!("Amplitude responded with {}: {code}", response.status),
            }
        };
        (0..events as u64).map(reply).collect()
    }
}

#[cfg(test)]
mod tests {
    use http::Version;

    use super::*;
    use crate::samples::{assert_golden_requests, sample_event};

    fn test_client() -> AmplitudeClient {
        AmplitudeClient {
            url: endpoint::parse_http_url("https://api2.amplitude.com/2/httpapi").unwrap(),
            key: HeaderValue::from_static("hidden"),
            user: "payload.user".to_owned(),
            device: "payload.device".to_owned(),
            groups: BTreeMap::from([("company".to_owned(), "payload.company".to_owned())]),
            batch: BATCH,
        }
    }

    fn http_response(status: u16, body: &'static str) -> HttpResponse {
        HttpResponse {
            status: StatusCode::from_u16(status).unwrap(),
            version: Version::HTTP_2,
            headers: HeaderMap::new(),
            excerpt: Bytes::from_static(body.as_bytes()),
            excerpt_cut: false,
            remote: String::new(),
        }
    }

    #[tokio::test]
    async fn batch_matches_golden_with_key_added_last() {
        let batch = [
            sample_event(
                "evt_1",
                br#"{"user":"ann","device":"d-1","company":7,"total":12.10}"#,
            ),
            sample_event("evt_2", b"no json"),
        ];
        let request = test_client().build_request(&batch).unwrap();

        assert_golden_requests("amplitude", std::slice::from_ref(&request));

        let sent = test_client().authorize(request, Timestamp::ZERO).await.unwrap();
        let sent: Value = serde_json::from_slice(&sent.body).unwrap();
        assert_eq!(
            (&sent["api_key"], sent["events"].as_array().unwrap().len()),
            (&"hidden".into(), 2)
        );
    }

    #[test]
    fn unlisted_events_fail_with_batch_code() {
        let response = http_response(
            400,
            r#"{"code":400,"events_with_invalid_fields":{"time":[1]},"error":"x"}"#,
        );

        let events = test_client().parse_event_results(&response, 3);

        let codes = events.iter().map(|event| event.fault.clone().unwrap());
        let expected = [REJECTED_WITH_BATCH, INVALID, REJECTED_WITH_BATCH]
            .map(|code| SendFault::EventCode(code.to_owned()));
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        assert!(
            test_client()
                .parse_event_results(&http_response(500, "{}"), 3)
                .is_empty()
        );
    }

    #[test]
    fn unknown_api_key_does_not_blame_events() {
        let response = http_response(400, r#"{"code":400,"error":"Invalid API key: hidden"}"#);

        assert_eq!(test_client().error_code(&response).as_deref(), Some(NO_KEY));
    }
}
