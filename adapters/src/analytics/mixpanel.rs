//! `mixpanel`: imports batches of events into a Mixpanel project.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use pushrail_model::outcome::Cause;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::to_raw_value;
use url::Url;

use crate::adapter::{Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault};
use crate::analytics::{DEVICE, EventProperties, USER};
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, selector};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;

/// The maximum number of bytes to read from a response. A response has a message for each rejected event.
const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The default batch limits. Mixpanel accepts 2,000 events per request. Its documentation allows 10 MB, but its API
/// specification allows only 2 MiB.
const BATCH: BatchLimits = BatchLimits {
    events_max: 2_000,
    bytes_max: 1536 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    // An import continues after an invalid event, so a batch does not keep its order.
    keeps_order: false,
};
/// The code given to an event that Mixpanel imported, when Mixpanel rejected other events in the same request.
const IMPORTED: &str = "imported";
const INVALID: &str = "invalid event";
/// The most characters in `$insert_id`.
const ID_MAX: usize = 36;
/// The largest project id that is accepted. Real ids have about seven digits.
const PROJECT_MAX: u64 = 999_999_999_999;

/// The `mixpanel` destination type.
pub struct Mixpanel;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "mixpanel",
    family: DestinationFamily::Analytics,
    summary: "Imports batches of events into a Mixpanel project.",
    settings: &[
        FieldSpec {
            name: "project_id",
            form: ValueType::Number {
                min: 1,
                max: PROJECT_MAX,
            },
            presence: FieldRequirement::Default(""),
            docs: "The project's id. Required if the credential is a service account.",
            example: "2841507",
        },
        FieldSpec {
            name: "region",
            form: ValueType::Choice(&["us", "eu", "in"]),
            presence: FieldRequirement::Default("us"),
            docs: "The project's data residency region.",
            example: "eu",
        },
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "The URL of a proxy in front of Mixpanel. The default is Mixpanel's API in `region`.",
            example: "https://mixpanel.example.com",
        },
        USER,
        DEVICE,
        batch::field_spec(r#"{"events":"2000","bytes":"1536KiB","wait":"1s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["project_id", "user", "device", "batch"],
    credential: &[
        FieldSpec {
            name: "username",
            form: ValueType::Secret(ValueType::TOKEN),
            presence: FieldRequirement::Required,
            docs: "The user name of a service account that has the admin or owner role. To use the project's token \
                 instead, put the token here and do not set `secret`.",
            example: "pushrail.3f0a.mp-service-account",
        },
        FieldSpec {
            name: "secret",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The service account's secret.",
            example: "Wc1qFWqEoxkbyf",
        },
    ],
    batch: BATCH,
    rate: 500,
    deduplication: "`$insert_id` is the event's id, and Mixpanel counts events that have the same id, name, user and time as \
         one event",
    own_rules: &[RULES],
};

/// The rules that classify Mixpanel's responses, checked against Mixpanel's API reference for `/import`. Responses that
/// match none of these rules are classified by the base rules that every destination type shares.
const RULES: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Code(IMPORTED),
        OutcomeClass::Delivered,
        "Mixpanel imported this event, although it rejected other events in the same request",
    ),
    rule_without_effect(
        RuleCondition::Code(INVALID),
        OutcomeClass::Permanent(Cause::Rejected),
        "the event failed Mixpanel's validation",
    ),
];

impl Adapter for Mixpanel {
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
            (None, "eu") => "https://api-eu.mixpanel.com",
            (None, "in") => "https://api-in.mixpanel.com",
            (None, _) => "https://api.mixpanel.com",
        };
        let url = endpoint::join_path(base, "import");
        let mut url = url.map_err(|reason| vec![InvalidField::new("settings.endpoint", reason)])?;
        url.query_pairs_mut().append_pair("strict", "1");
        let credential = &config.credential;
        match (settings.number("project_id"), credential.text("secret")) {
            (Some(project), _) => {
                url.query_pairs_mut()
                    .append_pair("project_id", &project.to_string());
            }
            (None, "") => {}
            (None, _) => {
                return Err(vec![InvalidField::new(
                    "settings.project_id",
                    "required with a service account (a credential that has a `secret`)",
                )]);
            }
        }
        let key = format!("{}:{}", credential.text("username"), credential.text("secret"));
        let authorization = HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(key)));
        let mut authorization = authorization.map_err(|_| {
            vec![InvalidField::new(
                "credential.secret",
                "must be visible ASCII characters only",
            )]
        })?;
        authorization.set_sensitive(true);
        Ok(Arc::new(HttpDestinationClient {
            kind: MixpanelClient {
                url,
                authorization,
                user: settings.text("user").to_owned(),
                device: settings.text("device").to_owned(),
                batch: batch::limits_from_settings(settings, BATCH),
            },
            connections: net.new_http_connection_pool(),
        }))
    }
}

/// A configured project.
struct MixpanelClient {
    url: Url,
    authorization: HeaderValue,
    user: String,
    device: String,
    batch: BatchLimits,
}

#[derive(Serialize)]
struct MixpanelEvent<'a> {
    event: &'a str,
    properties: EventProperties,
}

/// The response to a request in which some events were invalid.
#[derive(Deserialize)]
struct PartialImport {
    num_records_imported: Option<usize>,
    failed_records: Vec<FailedRecord>,
}

#[derive(Deserialize)]
struct FailedRecord {
    index: usize,
    #[serde(default)]
    field: String,
    #[serde(default)]
    message: String,
}

impl MixpanelClient {
    fn build_event<'a>(&self, dispatch: &'a OutgoingEvent<'_>) -> Result<MixpanelEvent<'a>, SendFault> {
        let user = selector::select_value(dispatch, &self.user);
        let device = selector::select_value(dispatch, &self.device);
        // `$insert_id` may contain only letters, digits and hyphens. Truncation affects only the ids of test events,
        // because all other ids are short enough.
        let id = dispatch.event_id.replace('_', "-").chars().take(ID_MAX).collect();
        // If the event has neither a user nor a device, `distinct_id` must be empty. Mixpanel would attribute all
        // events with a placeholder id to one user.
        let distinct_id = match (&user, &device) {
            (Some(user), _) => user.clone(),
            (None, Some(device)) => format!("$device:{device}"),
            (None, None) => String::new(),
        };
        let reserved = [
            ("time", Some(Value::from(dispatch.occurred_at().0 / 1_000))),
            ("$insert_id", Some(Value::String(id))),
            ("distinct_id", Some(distinct_id.into())),
            // Mixpanel uses `$user_id` and `$device_id` to link a user to their devices, if the project merges
            // identities.
            ("$user_id", user.filter(|_| device.is_some()).map(Value::from)),
            ("$device_id", device.map(Value::from)),
        ];
        let mut properties = EventProperties::from_event(dispatch);
        // Rename the event's own `token` property, which Mixpanel would otherwise read as the project's token.
        rename_reserved_property(&mut properties, "token");
        for (name, value) in reserved {
            if let Some(value) = value {
                rename_reserved_property(&mut properties, name);
                let value = to_raw_value(&value).map_err(|_| SendFault::Unsendable)?;
                properties.0.push((name.to_owned(), value));
            }
        }
        Ok(MixpanelEvent {
            event: dispatch.event_type,
            properties,
        })
    }

    fn build_post_request(&self, body: Bytes) -> HttpRequest {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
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

impl HttpDestination for MixpanelClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let events = batch.iter().map(|dispatch| self.build_event(dispatch));
        let events = events.collect::<Result<Vec<_>, _>>()?;
        let body = serde_json::to_vec(&events).map_err(|_| SendFault::Unsendable)?;
        Ok(self.build_post_request(body.into()))
    }

    fn build_probe_request(&self) -> HttpRequest {
        self.build_post_request(Bytes::from_static(b"[]"))
    }

    fn response_bytes_max(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    fn parse_event_results(&self, response: &HttpResponse, events: usize) -> Vec<EventSendResult> {
        let import = serde_json::from_slice::<PartialImport>(&response.excerpt).ok();
        let Some(import) = import else {
            return Vec::new();
        };
        if response.status != StatusCode::BAD_REQUEST {
            return Vec::new();
        }
        let records = import
            .failed_records
            .iter()
            .filter(|record| record.index < events);
        let records: BTreeMap<usize, &FailedRecord> = records.map(|record| (record.index, record)).collect();
        // If Mixpanel's list of failed events is incomplete, return no per-event results. The HTTP status then applies
        // to all events, and the node splits the batch.
        let unlisted = events - records.len();
        if records.is_empty()
            || import
                .num_records_imported
                .is_some_and(|imported| imported < unlisted)
        {
            return Vec::new();
        }
        let reply = |index| {
            let (code, detail) = match records.get(&index) {
                Some(record) => (
                    INVALID,
                    format!(
                        "Mixpanel rejected the event: {}: {}",
                        record.field, record.message
                    ),
                ),
                None => (IMPORTED, String::new()),
            };
            EventSendResult {
                fault: Some(SendFault::EventCode(code.to_owned())),
                detail,
            }
        };
        (0..events).map(reply).collect()
    }
}

/// Renames the property whose name is `reserved`, if there is one, by prepending `payload_` until the name is unique.
fn rename_reserved_property(properties: &mut EventProperties, reserved: &str) {
    let Some(index) = properties.0.iter().position(|(name, _)| name == reserved) else {
        return;
    };
    let used: BTreeSet<&str> = properties.0.iter().map(|(name, _)| name.as_str()).collect();
    let mut name = reserved.to_owned();
    while used.contains(name.as_str()) {
        name.insert_str(0, "payload_");
    }
    properties.0[index].0 = name;
}

#[cfg(test)]
mod tests {
    use http::Version;

    use super::*;
    use crate::samples::{assert_golden_requests, sample_event};

    fn test_client() -> MixpanelClient {
        MixpanelClient {
            url: endpoint::parse_http_url("https://api.mixpanel.com/import?strict=1&project_id=1").unwrap(),
            authorization: HeaderValue::from_static("Basic a2V5Og=="),
            user: "payload.user".to_owned(),
            device: "payload.device".to_owned(),
            batch: BATCH,
        }
    }

    #[test]
    fn batch_request_matches_golden_file() {
        let batch = [
            sample_event(
                "evt_1",
                br#"{"user":"ann","device":"d-1","time":"noon","total":12.10}"#,
            ),
            sample_event("evt_2", br#"{"device":"d-1"}"#),
            sample_event("test_0123456789abcdef0123456789abcdef", b"no json"),
        ];

        assert_golden_requests("mixpanel", &[test_client().build_request(&batch).unwrap()]);
    }

    #[test]
    fn unlisted_events_succeed_if_count_matches() {
        let body = r#"{"code":400,"num_records_imported":1,"failed_records":[{"index":1,"field":"time","message":"old"}]}"#;
        let response = HttpResponse {
            status: StatusCode::BAD_REQUEST,
            version: Version::HTTP_2,
            headers: HeaderMap::new(),
            excerpt: Bytes::from_static(body.as_bytes()),
            excerpt_cut: false,
            remote: String::new(),
        };

        let events = test_client().parse_event_results(&response, 2);

        let codes = events.iter().map(|event| event.fault.clone().unwrap());
        let expected = [IMPORTED, INVALID].map(|code| SendFault::EventCode(code.to_owned()));
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        assert_eq!(test_client().parse_event_results(&response, 3), []);
    }
}
