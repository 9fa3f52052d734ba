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

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link};
use crate::analytics::{DEVICE, Properties, USER};
use crate::envelope;
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Answer, Failed, Net, Request};
use crate::rules::{Class, Effects, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::batch;
use crate::settings::form::{Form, Members};
use crate::settings::place::{self, PLACE};
use crate::settings::values::Given;
use crate::spec::{Batch, Family, Field, Presence, Spec};

/// The maximum number of bytes to read from a response. A response lists the rejected events by index.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// The default batch limits. Amplitude accepts 2,000 events and 1 MB per request. That size includes the fields that
/// are sent with each payload. If Amplitude rejects one event, it ingests none of the request's events.
const BATCH: Batch = Batch {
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
const WITH_OTHERS: &str = "rejected with others";
const NO_KEY: &str = "invalid key";
/// A header that carries a second copy of the API key, only so that the key is masked. Amplitude repeats an unknown key
/// in its response, and Pushrail masks the values of a request's sensitive headers in every response.
const KEY: HeaderName = HeaderName::from_static("x-api-key");
/// The most group types that Amplitude accepts in an event.
const GROUPS_MAX: usize = 5;

/// The `amplitude` destination type.
pub struct Amplitude;

static SPEC: Spec = Spec {
    kind: "amplitude",
    family: Family::Analytics,
    summary: "Sends batches of events to an Amplitude project.",
    settings: &[
        Field {
            name: "region",
            form: Form::Choice(&["us", "eu"]),
            presence: Presence::Default("us"),
            docs: "The project's data residency region.",
            example: "eu",
        },
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "The URL of a proxy in front of Amplitude. The default is Amplitude's API in `region`.",
            example: "https://amplitude.example.com",
        },
        Field {
            name: "use_batch",
            form: Form::Flag,
            presence: Presence::Default("false"),
            docs: "Uses Amplitude's Batch Event Upload API, which accepts 1,000 events per second for one user or \
                 device, where the default API accepts 30. The events can take a few minutes longer to appear in \
                 reports.",
            example: "true",
        },
        USER,
        DEVICE,
        Field {
            name: "groups",
            form: Form::Map(Members {
                words: "an object that maps each of up to 5 group types to the attribute or payload field that \
                     contains the group's name",
                check: |members| groups(members).map(drop),
            }),
            presence: Presence::Default("{}"),
            docs: "The groups that the user belongs to, such as a company, for Amplitude's account-level reports.",
            example: r#"{"company":"payload.company.id"}"#,
        },
        batch::field(r#"{"events":"1000","bytes":"640KiB","wait":"1s"}"#),
    ],
    neutral: &["use_batch", "user", "device", "groups", "batch"],
    credential: &[Field {
        name: "api_key",
        form: Form::Secret(Form::WORD),
        presence: Presence::Required,
        docs: "The project's API key.",
        example: "8f14e45fceea167a5a36dedd4bea2543",
    }],
    batch: BATCH,
    rate: 1_000,
    repeat: "`insert_id` is the event's id, and Amplitude drops duplicates that arrive within seven days",
    own_rules: &[RULES],
};

/// The rules that classify Amplitude's responses. They were checked against the reference of the HTTP V2 API and the
/// response handling of Amplitude's Python SDK 1.3.
const RULES: &[Rule] = &[
    rule(
        On::Code(WITH_OTHERS),
        Class::Transient(Cause::FailedWithBatch),
        "Amplitude did not accept this event, because it rejected another event in the same request",
    ),
    rule(
        On::Code(INVALID),
        Class::Permanent(Cause::Rejected),
        "the event has an invalid or missing field",
    ),
    rule(
        On::Code(SILENCED),
        Class::Permanent(Cause::Rejected),
        "Amplitude has silenced (blocked) the event's device in this project",
    ),
    Rule {
        on: On::Code(THROTTLED),
        class: Class::Transient(Cause::Throttle),
        why: "the user or device exceeded Amplitude's limit of events per second",
        effects: Effects::Floors,
    },
    Rule {
        on: On::Code(QUOTA),
        class: Class::Transient(Cause::Throttle),
        why: "the user or device exceeded Amplitude's daily quota",
        effects: Effects::Floors,
    },
    rule(
        On::Code(NO_KEY),
        Class::Permanent(Cause::Auth),
        "the API key is invalid",
    ),
    // Amplitude rejects an invalid key with 400, not 403. A 403 is therefore about the request's content, and the batch
    // must be split to find the event that caused it.
    rule(
        On::Status(403, 403),
        Class::Permanent(Cause::Rejected),
        "the request was blocked by Amplitude's firewall, usually because of a value in the event",
    ),
];

impl Adapter for Amplitude {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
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
        let url = endpoint::below(base, path);
        let key = HeaderValue::from_str(given.credential.text("api_key"));
        let mut key = key.map_err(|_| {
            vec![Invalid::new(
                "credential.api_key",
                "must be visible ASCII characters only",
            )]
        })?;
        key.set_sensitive(true);
        Ok(Arc::new(HttpLink {
            kind: Configured {
                url: url.map_err(|why| vec![Invalid::new("settings.endpoint", why)])?,
                key,
                user: settings.text("user").to_owned(),
                device: settings.text("device").to_owned(),
                groups: groups(&settings.map("groups"))?,
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// Parses the `groups` setting.
fn groups(members: &Map<String, Value>) -> Result<BTreeMap<String, String>, Vec<Invalid>> {
    if members.len() > GROUPS_MAX {
        return Err(vec![Invalid::new(
            "",
            format!(
                "must have at most {GROUPS_MAX} group types, not {}",
                members.len()
            ),
        )]);
    }
    let read = members.iter().map(|(name, place)| {
        let place = place.as_str().unwrap_or_default();
        let wrong = |why| vec![Invalid::new(format!(".{name}"), why)];
        (Form::NAME.check)(name)
            .and_then(|()| (PLACE.check)(place))
            .map_err(wrong)?;
        Ok((name.clone(), place.to_owned()))
    });
    read.collect()
}

/// A configured project.
struct Configured {
    url: Url,
    key: HeaderValue,
    user: String,
    device: String,
    groups: BTreeMap<String, String>,
    batch: Batch,
}

#[derive(Serialize)]
struct Event<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    user_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    device_id: Option<String>,
    event_type: &'a str,
    time: i64,
    insert_id: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    groups: BTreeMap<&'a str, String>,
    event_properties: Properties,
}

#[derive(Serialize)]
struct Events<'a> {
    events: Vec<Event<'a>>,
    options: Options,
}

#[derive(Serialize)]
struct Options {
    min_id_length: u8,
}

impl Configured {
    fn event<'a>(&'a self, dispatch: &'a Dispatch<'_>) -> Result<Event<'a>, Fault> {
        let user = place::found(dispatch, &self.user);
        let device = place::found(dispatch, &self.device);
        let groups = self.groups.iter();
        let groups = groups.filter_map(|(name, place)| Some((name.as_str(), place::found(dispatch, place)?)));
        Ok(Event {
            device_id: device.or_else(|| user.is_none().then(|| dispatch.tenant.to_owned())),
            user_id: user,
            groups: groups.collect(),
            event_type: dispatch.event_type,
            time: envelope::moment(dispatch.time())?.as_millisecond(),
            insert_id: &dispatch.event_id,
            event_properties: Properties::of(dispatch),
        })
    }

    fn post(&self, body: Bytes) -> Request {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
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

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let events = batch.iter().map(|dispatch| self.event(dispatch));
        let events = Events {
            events: events.collect::<Result<_, _>>()?,
            options: Options { min_id_length: 1 },
        };
        let body = serde_json::to_vec(&events).map_err(|_| Fault::Unsendable)?;
        Ok(self.post(body.into()))
    }

    /// Adds the API key to the body just before sending, so that the request shown to users does not contain the key.
    fn authorize(&self, mut request: Request, _: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        let key = Value::from(self.key.to_str().unwrap_or_default());
        let mut body = format!("{{\"api_key\":{key},").into_bytes();
        body.extend_from_slice(request.body.strip_prefix(b"{").unwrap_or_default());
        request.body = body.into();
        request.headers.insert(KEY, self.key.clone());
        Box::pin(ready(Ok(request)))
    }

    fn probe(&self) -> Request {
        self.post(Bytes::from_static(b"{\"events\":[]}"))
    }

    fn answer_bytes(&self) -> usize {
        RESPONSE_BYTES_MAX
    }

    fn code(&self, answer: &Answer) -> Option<String> {
        let body = pushrail_model::json::parse(&answer.excerpt).ok()?;
        let error = body.get("error")?.as_str()?.to_ascii_lowercase();
        let is_key = answer.status == StatusCode::BAD_REQUEST && error.contains("api key");
        is_key.then(|| NO_KEY.to_owned())
    }

    /// Returns the result of each event. The response lists the rejected events by index, and the remaining events
    /// failed only because they were in the same request.
    fn events(&self, answer: &Answer, events: usize) -> Vec<EventReply> {
        if answer.status != StatusCode::BAD_REQUEST && answer.status != StatusCode::TOO_MANY_REQUESTS {
            return Vec::new();
        }
        let body = pushrail_model::json::parse(&answer.excerpt).unwrap_or_default();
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
                None => WITH_OTHERS,
            };
            EventReply {
                fault: Some(Fault::EventCode(code.to_owned())),
                detail: format!("Amplitude responded with {}: {code}", answer.status),
            }
        };
        (0..events as u64).map(reply).collect()
    }
}

#[cfg(test)]
mod tests {
    use http::Version;

    use super::*;
    use crate::samples::{dispatch, golden_requests};

    fn configured() -> Configured {
        Configured {
            url: endpoint::parse("https://api2.amplitude.com/2/httpapi").unwrap(),
            key: HeaderValue::from_static("hidden"),
            user: "payload.user".to_owned(),
            device: "payload.device".to_owned(),
            groups: BTreeMap::from([("company".to_owned(), "payload.company".to_owned())]),
            batch: BATCH,
        }
    }

    fn responded(status: u16, body: &'static str) -> Answer {
        Answer {
            status: StatusCode::from_u16(status).unwrap(),
            version: Version::HTTP_2,
            headers: HeaderMap::new(),
            excerpt: Bytes::from_static(body.as_bytes()),
            excerpt_cut: false,
            remote: String::new(),
        }
    }

    #[tokio::test]
    async fn a_batch_is_the_request_of_the_golden_file_and_gets_its_key_last() {
        let batch = [
            dispatch(
                "evt_1",
                br#"{"user":"ann","device":"d-1","company":7,"total":12.10}"#,
            ),
            dispatch("evt_2", b"no json"),
        ];
        let request = configured().request(&batch).unwrap();

        golden_requests("amplitude", std::slice::from_ref(&request));

        let sent = configured().authorize(request, Timestamp::ZERO).await.unwrap();
        let sent: Value = serde_json::from_slice(&sent.body).unwrap();
        assert_eq!(
            (&sent["api_key"], sent["events"].as_array().unwrap().len()),
            (&"hidden".into(), 2)
        );
    }

    #[test]
    fn events_that_are_not_listed_failed_only_with_the_others() {
        let response = responded(
            400,
            r#"{"code":400,"events_with_invalid_fields":{"time":[1]},"error":"x"}"#,
        );

        let events = configured().events(&response, 3);

        let codes = events.iter().map(|event| event.fault.clone().unwrap());
        let expected = [WITH_OTHERS, INVALID, WITH_OTHERS].map(|code| Fault::EventCode(code.to_owned()));
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        assert!(configured().events(&responded(500, "{}"), 3).is_empty());
    }

    #[test]
    fn an_unknown_key_is_no_fault_of_the_events() {
        let response = responded(400, r#"{"code":400,"error":"Invalid API key: hidden"}"#);

        assert_eq!(configured().code(&response).as_deref(), Some(NO_KEY));
    }
}
