//! `amplitude`: events of an Amplitude project, many in one request.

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
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use url::Url;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link};
use crate::analytics::{self, DEVICE, USER};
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

/// Bytes of an answer, which lists events by their places.
const ANSWER_BYTES: usize = 1024 * 1024;
/// Amplitude takes 2,000 events and 1 MB, of which a part is what stands around the payloads.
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
const WITH_OTHERS: &str = "refused with others";
const NO_KEY: &str = "invalid key";
/// The project's key once more: what stands in a sensitive header is taken out of answers, and Amplitude repeats a key that it
/// does not know.
const KEY: HeaderName = HeaderName::from_static("x-api-key");
/// Types of groups that Amplitude takes of an event.
const GROUPS_MAX: usize = 5;

/// The type.
pub struct Amplitude;

static SPEC: Spec = Spec {
    kind: "amplitude",
    family: Family::Analytics,
    summary: "Events of an Amplitude project, many in one request.",
    settings: &[
        Field {
            name: "region",
            form: Form::Choice(&["us", "eu"]),
            presence: Presence::Default("us"),
            docs: "Where the project's data are.",
            example: "eu",
        },
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "Of a proxy that stands before Amplitude.",
            example: "https://amplitude.example.com",
        },
        Field {
            name: "use_batch",
            form: Form::Flag,
            presence: Presence::Default("false"),
            docs: "Sends to Amplitude's *batch* API: it takes 1,000 events a second of one user or device, not 30, and has them in \
                   its reports some minutes later.",
            example: "true",
        },
        USER,
        DEVICE,
        Field {
            name: "groups",
            form: Form::Map(Members {
                words: "an object of at most 5 types of groups, and where the group's name stands, as for `user`",
                check: |members| groups(members).map(drop),
            }),
            presence: Presence::Default("{}"),
            docs: "The groups that the user belongs to, for reports by account.",
            example: r#"{"company":"payload.company.id"}"#,
        },
        batch::field(r#"{"events":"1000","bytes":"640KiB","wait":"1s"}"#),
    ],
    neutral: &["use_batch", "user", "device", "groups", "batch"],
    credential: &[Field {
        name: "api_key",
        form: Form::Secret(Form::WORD),
        presence: Presence::Required,
        docs: "The project's.",
        example: "8f14e45fceea167a5a36dedd4bea2543",
    }],
    batch: BATCH,
    rate: 1_000,
    repeat: "`insert_id` is the event's id: Amplitude drops repeats of the last seven days",
    own_rules: &[RULES],
};

const RULES: &[Rule] = &[
    rule(
        On::Code(WITH_OTHERS),
        Class::Transient(Cause::FailedWithBatch),
        "another event of the request was refused",
    ),
    rule(
        On::Code(INVALID),
        Class::Permanent(Cause::Rejected),
        "Amplitude does not take the event as it is",
    ),
    rule(
        On::Code(SILENCED),
        Class::Permanent(Cause::Rejected),
        "the project ignores events of this device",
    ),
    Rule {
        on: On::Code(THROTTLED),
        class: Class::Transient(Cause::Throttle),
        why: "there were too many events of this user in the last seconds",
        effects: Effects::Floors,
    },
    Rule {
        on: On::Code(QUOTA),
        class: Class::Transient(Cause::Throttle),
        why: "there were more events of this user today than Amplitude takes",
        effects: Effects::Floors,
    },
    rule(
        On::Code(NO_KEY),
        Class::Permanent(Cause::Auth),
        "Amplitude does not know the key",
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
        let mut key = key.map_err(|_| vec![Invalid::new("credential.api_key", "must be visible ASCII")])?;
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

/// Reads where the names of groups stand, by the groups' types.
fn groups(members: &Map<String, Value>) -> Result<BTreeMap<String, String>, Vec<Invalid>> {
    if members.len() > GROUPS_MAX {
        return Err(vec![Invalid::new("", format!("must have at most {GROUPS_MAX}"))]);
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

/// A project, configured.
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
    event_properties: BTreeMap<String, Box<RawValue>>,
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
            event_properties: analytics::properties(dispatch),
        })
    }

    fn ask(&self, body: Bytes) -> Request {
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
        Ok(self.ask(body.into()))
    }

    /// The key stands in the body. It comes in last, so that nobody is shown it.
    fn authorize(&self, mut request: Request, _: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        let key = Value::from(self.key.to_str().unwrap_or_default());
        let mut body = format!("{{\"api_key\":{key},").into_bytes();
        body.extend_from_slice(request.body.strip_prefix(b"{").unwrap_or_default());
        request.body = body.into();
        request.headers.insert(KEY, self.key.clone());
        Box::pin(ready(Ok(request)))
    }

    fn probe(&self) -> Request {
        self.ask(Bytes::from_static(b"{\"events\":[]}"))
    }

    fn answer_bytes(&self) -> usize {
        ANSWER_BYTES
    }

    fn code(&self, answer: &Answer) -> Option<String> {
        let body = pushrail_model::json::parse(&answer.excerpt).ok()?;
        let error = body.get("error")?.as_str()?.to_ascii_lowercase();
        let is_key = answer.status == StatusCode::BAD_REQUEST && error.contains("api key");
        is_key.then(|| NO_KEY.to_owned())
    }

    /// An answer lists events by their places; what it does not list was refused with them.
    fn events(&self, answer: &Answer, events: usize) -> Vec<EventReply> {
        if answer.status != StatusCode::BAD_REQUEST && answer.status != StatusCode::TOO_MANY_REQUESTS {
            return Vec::new();
        }
        let body = pushrail_model::json::parse(&answer.excerpt).unwrap_or_default();
        let places = |name: &str| -> BTreeSet<u64> {
            let lists = match body.get(name) {
                Some(Value::Array(places)) => vec![places],
                Some(Value::Object(fields)) => fields.values().filter_map(Value::as_array).collect(),
                _ => Vec::new(),
            };
            lists.into_iter().flatten().filter_map(Value::as_u64).collect()
        };
        let named = [
            (INVALID, places("events_with_invalid_fields")),
            (INVALID, places("events_with_missing_fields")),
            (INVALID, places("events_with_invalid_id_lengths")),
            (SILENCED, places("silenced_events")),
            (THROTTLED, places("throttled_events")),
        ];
        if named.iter().all(|(_, places)| places.is_empty()) {
            return Vec::new();
        }
        let any = |names: [&str; 2]| {
            let mut lists = names.iter().filter_map(|name| body.get(name)?.as_object());
            lists.any(|list| !list.is_empty())
        };
        // It does not say of which events: where there are both, none is said to wait for tomorrow that need not.
        let over_quota = any(["exceeded_daily_quota_users", "exceeded_daily_quota_devices"])
            && !any(["throttled_users", "throttled_devices"]);
        let reply = |place: u64| {
            let found = named.iter().find(|(_, places)| places.contains(&place));
            let code = match found.map(|(code, _)| *code) {
                Some(THROTTLED) if over_quota => QUOTA,
                Some(code) => code,
                None => WITH_OTHERS,
            };
            EventReply {
                fault: Some(Fault::EventCode(code.to_owned())),
                detail: format!("Amplitude answered {}: {code}", answer.status),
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

    fn answer(status: u16, body: &'static str) -> Answer {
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
        let said = answer(
            400,
            r#"{"code":400,"events_with_invalid_fields":{"time":[1]},"error":"x"}"#,
        );

        let events = configured().events(&said, 3);

        let codes = events.iter().map(|event| event.fault.clone().unwrap());
        let expected = [WITH_OTHERS, INVALID, WITH_OTHERS].map(|code| Fault::EventCode(code.to_owned()));
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        assert!(configured().events(&answer(500, "{}"), 3).is_empty());
    }

    #[test]
    fn an_unknown_key_is_no_fault_of_the_events() {
        let said = answer(400, r#"{"code":400,"error":"Invalid API key: hidden"}"#);

        assert_eq!(configured().code(&said).as_deref(), Some(NO_KEY));
    }
}
