//! `gcs`: events as objects in a bucket of Google Cloud Storage: many in one, or each in its own.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde_json::{Map, Value, json};
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link};
use crate::auth::google::{self, Account};
use crate::auth::tokens;
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::{Answer, Failed, Net, Request};
use crate::rules::{Class, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::batch;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::spec::{Batch, Family, Field, Presence, Spec};
use crate::storage::objects::{self, Objects};

const HOST: &str = "https://storage.googleapis.com";
const SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";

/// The type.
pub struct Gcs;

const BUCKET: Text = Text {
    words: "a bucket's name: 3 to 222 of a-z, 0-9, -, _ and .",
    check: |text| {
        let known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_.".contains(&byte);
        let fits = (3..=222).contains(&text.len()) && text.bytes().all(known);
        let wrong = || "must be 3 to 222 of a-z, 0-9, -, _ and .".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

static SPEC: Spec = Spec {
    kind: "gcs",
    family: Family::Storage,
    summary: "Events as objects in a bucket of Google Cloud Storage.",
    settings: &[
        Field {
            name: "bucket",
            form: Form::Text(BUCKET),
            presence: Presence::Required,
            docs: "Where the objects go. It must be there.",
            example: "acme-events",
        },
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "Of an emulator or a private endpoint. Left out, it is Google's.",
            example: "https://storage-acme.p.googleapis.com",
        },
        objects::OBJECTS,
        objects::KEY,
        objects::BATCHES,
    ],
    neutral: &["bucket", "objects", "key", "batch"],
    credential: google::KEY_FILE,
    batch: objects::BATCH,
    rate: 0,
    repeat: "an object's name has a digest of the events in it, and is written once: a repeat finds it there",
    own_rules: &[RULES, google::RULES, tokens::RULES, STATUSES],
};

/// The right to replace objects.
const REPLACES: &str = "storage.objects.delete";

const RULES: &[Rule] = &[
    rule(
        On::Code("conditionNotMet"),
        Class::Delivered,
        "an object with exactly these events is there already",
    ),
    rule(
        On::Code(REPLACES),
        Class::Delivered,
        "the same, as whoever may only create objects is told it: the account would need this right to replace the object",
    ),
    rule(
        On::Code("notFound"),
        Class::Permanent(Cause::Missing),
        "there is no such bucket",
    ),
];
const STATUSES: &[Rule] = &[rule(
    On::Status(412, 412),
    Class::Delivered,
    "an object with exactly these events is there already",
)];

impl Adapter for Gcs {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let endpoint = settings.url("endpoint");
        let base = endpoint.map_or(HOST, Url::as_str);
        let bucket = settings.text("bucket");
        let url = |path: &str| {
            let url = endpoint::below(base, path);
            url.map_err(|why| vec![Invalid::new("settings.endpoint", why)])
        };
        Ok(Arc::new(HttpLink {
            kind: Configured {
                upload: url(&format!(
                    "upload/storage/v1/b/{bucket}/o?uploadType=multipart&ifGenerationMatch=0"
                ))?,
                bucket: url(&format!("storage/v1/b/{bucket}"))?,
                objects: Objects::of(settings)?,
                account: Account::of(given, SCOPE, endpoint, net)?,
            },
            connections: net.connections(),
        }))
    }
}

/// A bucket, configured.
struct Configured {
    upload: Url,
    bucket: Url,
    objects: Objects,
    account: Account,
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        self.objects.batch
    }

    /// Two parts, as the upload takes them: what the object is, and what it holds.
    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let object = self.objects.object(batch)?;
        let metadata = object.metadata.iter();
        let metadata: Map<String, Value> = metadata
            .map(|(name, value)| ((*name).to_owned(), Value::from(*value)))
            .collect();
        let mut about = json!({ "name": object.name, "contentType": object.content_type });
        if let Some(about) = about.as_object_mut() {
            if object.packed {
                about.insert("contentEncoding".to_owned(), "gzip".into());
            }
            if !metadata.is_empty() {
                about.insert("metadata".to_owned(), metadata.into());
            }
        }
        let boundary = format!("pushrail-{}", batch::digest(batch));
        let mut body = format!(
            "--{boundary}\r\ncontent-type: application/json; charset=utf-8\r\n\r\n{about}\r\n\
             --{boundary}\r\ncontent-type: {}\r\n\r\n",
            object.content_type
        )
        .into_bytes();
        body.extend_from_slice(&object.body);
        body.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
        let content_type = HeaderValue::from_str(&format!("multipart/related; boundary={boundary}"));
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, content_type.map_err(|_| Fault::Unsendable)?);
        Ok(Request {
            method: Method::POST,
            url: self.upload.clone(),
            headers,
            body: body.into(),
        })
    }

    fn authorize(&self, request: Request, now: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        Box::pin(self.account.authorized(request, now))
    }

    fn replaces_token(&self, refused: &Request) -> bool {
        self.account.replaces(refused)
    }

    fn probe(&self) -> Request {
        Request {
            method: Method::GET,
            url: self.bucket.clone(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn code(&self, answer: &Answer) -> Option<String> {
        code(answer)
    }
}

fn code(answer: &Answer) -> Option<String> {
    let reason = google::error_reason(answer)?;
    // It is asked for where there is an object to replace, and nowhere else.
    let replaces = reason == "forbidden" && String::from_utf8_lossy(&answer.excerpt).contains(REPLACES);
    Some(if replaces { REPLACES.to_owned() } else { reason })
}

#[cfg(test)]
mod tests {
    use http::{StatusCode, Version};

    use super::*;
    use crate::samples::{dispatch, golden, google_key};
    use crate::settings::values;

    #[test]
    fn an_event_as_an_object_is_the_request_of_the_golden_file() {
        let settings = serde_json::json!({ "bucket": "acme-events", "objects": "event" });
        let settings = values::read("settings", SPEC.settings, settings.as_object().unwrap()).unwrap();
        let net = Net::new(crate::net::NetConfig::default()).unwrap();
        let kind = Configured {
            upload: endpoint::parse("https://storage.googleapis.com/upload").unwrap(),
            bucket: endpoint::parse("https://storage.googleapis.com/b").unwrap(),
            objects: Objects::of(&settings).unwrap(),
            account: Account::of(&google_key(), SCOPE, None, &net).unwrap(),
        };

        let request = kind.request(&[dispatch("evt_1", b"{\"a\": 1}")]).unwrap();

        golden("gcs", &String::from_utf8_lossy(&request.body).replace('\r', ""));
    }

    #[test]
    fn who_may_only_create_objects_is_told_in_another_way_that_one_is_there() {
        let said = |right: &str| {
            let message =
                format!("pushrail does not have {right} access to the Google Cloud Storage object.");
            let error = json!({ "code": 403, "errors": [{ "message": message, "reason": "forbidden" }] });
            code(&Answer {
                status: StatusCode::FORBIDDEN,
                version: Version::HTTP_11,
                headers: HeaderMap::new(),
                excerpt: json!({ "error": error }).to_string().into(),
                excerpt_cut: false,
                remote: String::new(),
            })
        };

        assert_eq!(said("storage.objects.delete").as_deref(), Some(REPLACES));
        assert_eq!(said("storage.objects.create").as_deref(), Some("forbidden"));
    }
}
