//! `s3`: events as objects in a bucket of S3 or of a store that speaks the same: many in one, or each in its own.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, IF_NONE_MATCH, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link};
use crate::auth::aws::{self, Identity};
use crate::auth::tokens;
use crate::http::endpoint;
use crate::http::{AGENT, HttpKind, HttpLink};
use crate::net::trust;
use crate::net::{Answer, Failed, Net, Request};
use crate::rules::{Class, Effects, On, Rule, rule};
use crate::settings::Invalid;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::spec::{Batch, Family, Field, Presence, Spec};
use crate::storage::objects::{self, Objects};

#[cfg(test)]
mod tests;

/// The kind.
pub struct S3;

static SPEC: Spec = Spec {
    kind: "s3",
    family: Family::Storage,
    summary: "Events as objects in a bucket of Amazon S3 or a compatible store.",
    settings: &[
        Field {
            name: "bucket",
            form: Form::Text(BUCKET),
            presence: Presence::Required,
            docs: "Where the objects go. It must be there.",
            example: "acme-events",
        },
        Field {
            name: "region",
            form: Form::Text(aws::REGION),
            presence: Presence::Default("us-east-1"),
            docs: "Where the bucket is. Most compatible stores take any.",
            example: "eu-central-1",
        },
        Field {
            name: "endpoint",
            form: Form::Url,
            presence: Presence::Default(""),
            docs: "Of a compatible store, such as MinIO, Cloudflare R2 or Ceph. Left out, it is Amazon's.",
            example: "https://minio.example.com",
        },
        trust::CA_CERTIFICATE,
        aws::ROLE,
        aws::EXTERNAL_ID,
        objects::OBJECTS,
        objects::KEY,
        Field {
            name: "storage_class",
            form: Form::Text(CLASS),
            presence: Presence::Default(""),
            docs: "Of the objects. Left out, it is the store's usual one.",
            example: "STANDARD_IA",
        },
        Field {
            name: "encryption",
            form: Form::Choice(&["AES256", "aws:kms", "aws:kms:dsse"]),
            presence: Presence::Default(""),
            docs: "How the store encrypts the objects, where its policy wants each request to say it. Left out, it is as the bucket \
                   has it.",
            example: "AES256",
        },
        objects::BATCHES,
    ],
    neutral: &["bucket", "objects", "key", "storage_class", "encryption", "batch"],
    credential: &[
        aws::access_key_id(
            "Of a user who may put objects into the bucket (`s3:PutObject`), and nothing else.",
        ),
        aws::SECRET_ACCESS_KEY,
        aws::SESSION_TOKEN,
    ],
    batch: objects::BATCH,
    rate: 0,
    repeat: "an object's name has a digest of the events in it, and is written once: a repeat finds it there",
    own_rules: &[RULES, tokens::RULES],
};

const RULES: &[Rule] = &[
    rule(
        On::Code("PreconditionFailed"),
        Class::Delivered,
        "an object with exactly these events is there already",
    ),
    throttled("SlowDown"),
    // MinIO's.
    throttled("SlowDownWrite"),
    // Where the objects are encrypted: of the service that has the keys.
    throttled("ThrottlingException"),
    rule(
        On::Code("XMinioAdminBucketQuotaExceeded"),
        Class::Transient(Cause::Server),
        "the bucket is full",
    ),
    rule(
        On::Code("ConditionalRequestConflict"),
        Class::Transient(Cause::Server),
        "the same object is being written at this moment",
    ),
    rule(
        On::Code("OperationAborted"),
        Class::Transient(Cause::Server),
        "the bucket is being changed at this moment",
    ),
    rule(
        On::Code("RequestTimeout"),
        Class::Transient(Cause::Timeout),
        "the store gave up waiting for the object",
    ),
    rule(
        On::Code("RequestTimeTooSkewed"),
        Class::Transient(Cause::Server),
        "the store's clock differs from that of this cluster",
    ),
    rule(
        On::Code("NoSuchBucket"),
        Class::Permanent(Cause::Missing),
        "there is no such bucket",
    ),
    rule(
        On::Code("PermanentRedirect"),
        Class::Permanent(Cause::Missing),
        "the bucket is in another region",
    ),
    rule(
        On::Code("AuthorizationHeaderMalformed"),
        Class::Permanent(Cause::Missing),
        "the bucket is in another region",
    ),
    rule(
        On::Code("ExpiredToken"),
        Class::Transient(Cause::Auth),
        "the role's keys have ended; it is assumed again",
    ),
    rule(
        On::Code("EntityTooLarge"),
        Class::Permanent(Cause::TooLarge),
        "the object is larger than the store takes",
    ),
];

const fn throttled(code: &'static str) -> Rule {
    Rule {
        on: On::Code(code),
        class: Class::Transient(Cause::Throttle),
        why: "the store asks to slow down",
        effects: Effects::Floors,
    }
}

impl Adapter for S3 {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let (region, endpoint) = (settings.text("region"), settings.url("endpoint"));
        Ok(Arc::new(HttpLink {
            kind: Configured {
                base: base(settings.text("bucket"), region, endpoint)?,
                objects: Objects::of(settings)?,
                class: settings.text("storage_class").to_owned(),
                encryption: settings.text("encryption").to_owned(),
                identity: Identity::of(given, region, endpoint, net)?,
            },
            connections: net.connections(),
        }))
    }
}

const BUCKET: Text = Text {
    words: "a bucket's name: 3 to 63 of a-z, 0-9, - and .",
    check: |text| {
        let known =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'.';
        let fits = (3..=63).contains(&text.len()) && text.bytes().all(known) && !text.contains("..");
        let wrong = || "must be 3 to 63 of a-z, 0-9, - and .".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

const CLASS: Text = Text {
    words: "a storage class's name: at most 64 letters, digits, - and _",
    check: |text| {
        let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        let fits = text.len() <= 64 && text.bytes().all(known);
        let wrong = || "must be at most 64 letters, digits, - and _".to_owned();
        fits.then_some(()).ok_or_else(wrong)
    },
};

/// The bucket's own URL. Amazon has a host for each bucket; compatible stores all have the bucket in the path.
fn base(bucket: &str, region: &str, endpoint: Option<&Url>) -> Result<Url, Vec<Invalid>> {
    let url = match endpoint {
        Some(endpoint) => endpoint::below(endpoint.as_str(), &format!("{bucket}/")),
        // A certificate for *.s3 covers no further dot.
        None if bucket.contains('.') => {
            endpoint::parse(&format!("https://s3.{}/{bucket}/", aws::domain(region)?))
        }
        None => endpoint::parse(&format!("https://{bucket}.s3.{}/", aws::domain(region)?)),
    };
    url.map_err(|why| vec![Invalid::new("settings.endpoint", why)])
}

/// Amazon wants a checksum where a bucket locks its objects. Other stores may not know this one, and refuse it.
fn is_amazons(base: &Url) -> bool {
    let host = base.host_str().unwrap_or_default();
    host.ends_with(".amazonaws.com") || host.ends_with(".amazonaws.com.cn")
}

/// A name as it is signed. Of what names may have, this alone is written otherwise.
fn encoded(name: &str) -> String {
    name.replace('=', "%3D")
}

/// A bucket, configured.
struct Configured {
    base: Url,
    objects: Objects,
    class: String,
    encryption: String,
    identity: Identity,
}

impl HttpKind for Configured {
    fn batch(&self) -> Batch {
        self.objects.batch
    }

    fn request(&self, batch: &[Dispatch<'_>]) -> Result<Request, Fault> {
        let object = self.objects.object(batch)?;
        let text = |text: &str| HeaderValue::from_str(text).map_err(|_| Fault::Unsendable);
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        // Written once: whoever comes again finds it there.
        headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        headers.insert(CONTENT_TYPE, text(object.content_type)?);
        if object.packed {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if is_amazons(&self.base) {
            let digest = STANDARD.encode(Sha256::digest(&object.body));
            headers.insert("x-amz-checksum-sha256", text(&digest)?);
        }
        for (name, value) in [
            ("x-amz-storage-class", &self.class),
            ("x-amz-server-side-encryption", &self.encryption),
        ] {
            if !value.is_empty() {
                headers.insert(name, text(value)?);
            }
        }
        for (name, value) in object.metadata {
            let name = HeaderName::try_from(format!("x-amz-meta-{name}")).map_err(|_| Fault::Unsendable)?;
            headers.insert(name, text(value)?);
        }
        Ok(Request {
            method: Method::PUT,
            url: self
                .base
                .join(&encoded(&object.name))
                .map_err(|_| Fault::Unsendable)?,
            headers,
            body: object.body,
        })
    }

    fn authorize(&self, request: Request, now: Timestamp) -> BoxFuture<'_, Result<Request, Failed>> {
        Box::pin(self.identity.signed(request, "s3", now))
    }

    fn probe(&self) -> Request {
        Request {
            method: Method::HEAD,
            url: self.base.clone(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn code(&self, answer: &Answer) -> Option<String> {
        aws::error_code(answer)
    }
}
