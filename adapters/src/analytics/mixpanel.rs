//! `mixpanel`: events of a Mixpanel project, many in one import.

use std::collections::BTreeMap;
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
use serde_json::value::RawValue;
use url::Url;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link};
use crate::analytics::{self, DEVICE, USER};
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Answer, Net, Request};
use crate::rules::{Class, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::form::Form;
use crate::settings::values::Given;
use crate::settings::{batch, place};
use crate::spec::{Batch, Family, Field, Presence, Spec};

/// Bytes of an answer, which says what is wrong with each event.
const ANSWER_BYTES: usize = 4 * 1024 * 1024;
/// Mixpanel takes 2,000 events, and 10 MB by its documentation, but 2 MiB by its specification.
const BATCH: Batch = Batch {
    events_max: 2_000,
    bytes_max: 1536 * 1024,
    wait: Duration::from_secs(1),
    by_type: false,
    keeps_order: false,
};
/// Of a request that was refused in part, an event that was taken.
const IMPORTED: &str = "imported";
const INVALID: &str = "invalid event";
/// Letters of an event's id.
const ID_MAX: usize = 36;
/// Properties that mean something to Mixpanel, and a payload's fields may be called the same.
const TAKEN: [&str; 4] = ["time", "distinct_id", "$insert_id", "token"];
/// A project has a number of some seven digits.
const PROJECT_MAX: u64 = 999_999_999_999;

/// The type.
pub struct Mixpanel;

static SPEC: Spec = Spec {
    kind: "mixpanel",
    family: Family::Analytics,
    summary: "Events of a Mixpanel project, many in one import.",
    settings: &[
        Field {
            name: "project_id",
            form: Form::Number {
                min: 1,
                max: PROJECT_MAX,
            },
            presence: Presence::Default(""),
            docs: "The project's number. A service account needs it.",
            example: "2841507",
        },
        Field {
            name: "region",
            form: Form::Choice(&["us", "eu", "in"]),
            presence: Presence::Default("us"),
            docs: "Where the project's data are.",
            example: "eu",
        },
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "Of a proxy that stands before Mixpanel.",
            example: "https://mixpanel.example.com",
        },
        USER,
        DEVICE,
        batch::field(r#"{"events":"2000","bytes":"1536KiB","wait":"1s"}"#),
    ],
    neutral: &["project_id", "user", "device", "batch"],
    credential: &[
        Field {
            name: "username",
            form: Form::Secret(Form::WORD),
            presence: Presence::Required,
            docs: "Of a service account that is an admin or owner; or, without `secret`, the project's token.",
            example: "pushrail.3f0a.mp-service-account",
        },
        Field {
            name: "secret",
            form: Form::Secret(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "The service account's secret.",
            example: "Wc1qFWqEoxkbyf",
        },
    ],
    batch: BATCH,
    rate: 500,
    repeat: "`$insert_id` is the event's id: Mixpanel keeps one event of the same id, name, user and time",
    own_rules: &[RULES],
};

const RULES: &[Rule] = &[
    rule(
        On::Code(IMPORTED),
        Class::Delivered,
        "Mixpanel took this event, and refused others of its request",
    ),
    rule(
        On::Code(INVALID),
        Class::Permanent(Cause::Rejected),
        "Mixpanel does not take the event as it is",
    ),
];

impl Adapter for Mixpanel {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let base = match (settings.url("endpoint"), settings.text("region")) {
            (Some(endpoint), _) => endpoint.as_str(),
            (None, "eu") => "https://api-eu.mixpanel.com",
            (None, "in") => "https://api-in.mixpanel.com",
            (None, _) => "https://api.mixpanel.com",
        };
        let url = endpoint::below(base, "import");
        let mut url = url.map_err(|why| vec![Invalid::new("settings.endpoint", why)])?;
        url.query_pairs_mut().append_pair("strict", "1");
        let credential = &given.credential;
        match (settings.number("project_id"), credential.text("secret")) {
            (Some(project), _) => {
                url.query_pairs_mut()
                    .append_pair("project_id", &project.to_string());
            }
            (None, "") => {}
            (None, _) => {
                return Err(vec![Invalid::new(
                    "settings.project_id",
                    "required with a service account",
                )]);
            }
        }
        let key = format!("{}:{}", credential.text("username"), credential.text("secret"));
        let authorization = HeaderValue::from_str(&format!("Basic {}", STANDARD.encode(key)));
        let mut authorization =
            authorization.map_err(|_| vec![Invalid::new("credential.secret", "must be visible ASCII")])?;
        authorization.set_sensitive(true);
        Ok(Arc::new(HttpLink {
            kind: Configured {
                url,
                authorization,
                user: settings.text("user").to_owned(),
                device: settings.text("device").to_owned(),
                batch: batch::of(settings, BATCH),
            },
            connections: net.connections(),
        }))
    }
}

/// A project, configured.
struct Configured {
    url: Url,
    authorization: HeaderValue,
    user: String,
    device: String,
    batch: Batch,
}

#[derive(Serialize)]
struct Event<'a> {
    event: &'a str,
    properties: BTreeMap<String, Box<RawValue>>,
}

/// What Mixpanel says of a request that it refused in part.
#[derive(Deserialize)]
struct Refused {
    failed_records: Vec<Record>,
}

#[derive(Deserialize)]
struct Record {
    index: usize,
    #[serde(default)]
    field: String,
    #[serde(default)]
    message: String,
}

impl Configured {
    fn event<'a>(&self, dispatch: &'a Dispatch<'_>) -> Result<Event<'a>, Fault> {
        let user = place::found(dispatch, &self.user);
        let device = place::found(dispatch, &self.device);
        let mut properties = analytics::properties(dispatch);
        for name in TAKEN {
            let field = properties.remove(name);
            properties.extend(field.map(|field| (format!("payload_{name}"), field)));
        }
        // It takes letters, digits and hyphens. Those of an event fit; those of a test are one more.
        let id = dispatch.event_id.replace('_', "-").chars().take(ID_MAX).collect();
        // Without anybody it must be empty: another word would be a user of its own, with all these events.
        let whose = match (&user, &device) {
            (Some(user), _) => user.clone(),
            (None, Some(device)) => format!("$device:{device}"),
            (None, None) => String::new(),
        };
        let known = [
            ("time", Some(Value::from(dispatch.time().0 / 1_000))),
            ("$insert_id", Some(Value::String(id))),
            ("distinct_id", Some(whose.into())),
            // Projects that join users with their devices do it by these two.
            ("$user_id", user.filter(|_| device.is_some()).map(Value::from)),
            ("$device_id", device.map(Value::from)),
        ];
        for (name, value) in known {
            if let Some(value) = value {
                let value = RawValue::from_string(value.to_string()).map_err(|_| Fault::Unsendable)?;
                properties.insert(name.to_owned(), value);
            }
        }
        Ok(Event {
            event: dispatch.event_type,
            properties,
        })
    }

    fn ask(&self, body: Bytes) -> Request {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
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

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let events = batch.iter().map(|dispatch| self.event(dispatch));
        let events = events.collect::<Result<Vec<_>, _>>()?;
        let body = serde_json::to_vec(&events).map_err(|_| Fault::Unsendable)?;
        Ok(self.ask(body.into()))
    }

    fn probe(&self) -> Request {
        self.ask(Bytes::from_static(b"[]"))
    }

    fn answer_bytes(&self) -> usize {
        ANSWER_BYTES
    }

    fn events(&self, answer: &Answer, events: usize) -> Vec<EventReply> {
        let refused = serde_json::from_slice::<Refused>(&answer.excerpt).ok();
        let refused = refused
            .filter(|refused| answer.status == StatusCode::BAD_REQUEST && !refused.failed_records.is_empty());
        let Some(refused) = refused else {
            return Vec::new();
        };
        let records = refused.failed_records.iter().map(|record| (record.index, record));
        let records: BTreeMap<usize, &Record> = records.collect();
        let reply = |place| {
            let (code, detail) = match records.get(&place) {
                Some(record) => (
                    INVALID,
                    format!("Mixpanel refused the event: {}: {}", record.field, record.message),
                ),
                None => (IMPORTED, String::new()),
            };
            EventReply {
                fault: Some(Fault::EventCode(code.to_owned())),
                detail,
            }
        };
        (0..events).map(reply).collect()
    }
}

#[cfg(test)]
mod tests {
    use http::Version;

    use super::*;
    use crate::samples::{dispatch, golden_requests};

    fn configured() -> Configured {
        Configured {
            url: endpoint::parse("https://api.mixpanel.com/import?strict=1&project_id=1").unwrap(),
            authorization: HeaderValue::from_static("Basic a2V5Og=="),
            user: "payload.user".to_owned(),
            device: "payload.device".to_owned(),
            batch: BATCH,
        }
    }

    #[test]
    fn a_batch_is_the_request_of_the_golden_file() {
        let batch = [
            dispatch(
                "evt_1",
                br#"{"user":"ann","device":"d-1","time":"noon","total":12.10}"#,
            ),
            dispatch("evt_2", br#"{"device":"d-1"}"#),
            dispatch("test_0123456789abcdef0123456789abcdef", b"no json"),
        ];

        golden_requests("mixpanel", &[configured().request(&batch).unwrap()]);
    }

    #[test]
    fn of_a_request_that_was_refused_in_part_the_others_arrived() {
        let body = r#"{"code":400,"num_records_imported":1,"failed_records":[{"index":1,"field":"time","message":"old"}]}"#;
        let answer = Answer {
            status: StatusCode::BAD_REQUEST,
            version: Version::HTTP_2,
            headers: HeaderMap::new(),
            excerpt: Bytes::from_static(body.as_bytes()),
            excerpt_cut: false,
            remote: String::new(),
        };

        let events = configured().events(&answer, 2);

        let codes = events.iter().map(|event| event.fault.clone().unwrap());
        let expected = [IMPORTED, INVALID].map(|code| Fault::EventCode(code.to_owned()));
        assert_eq!(codes.collect::<Vec<_>>(), expected);
    }
}
