//! The `gcs` destination type, which writes events as objects to a Google Cloud Storage bucket.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::auth::google::{self, GoogleAccount, federation};
use crate::auth::tokens;
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{
    AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec, KeylessAuthFields,
};
use crate::storage::names;
use crate::storage::objects::{self, ObjectSettings};
use crate::storage::upload::{self, CONDITION_FAILED, ObjectStore, UploadRejection, Uploader};
use crate::timeout;

const HOST: &str = "https://storage.googleapis.com";
const SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";
/// The query of an unconditional upload.
const UPLOAD: &str = "uploadType=multipart";

/// The destination type.
pub struct Gcs;

const BUCKET: TextFormat = TextFormat {
    description: "a bucket name: 3 to 222 characters from `a-z`, `0-9`, `-`, `_` and `.`",
    check: |text| {
        let is_allowed =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_.".contains(&byte);
        let is_valid = (3..=222).contains(&text.len()) && text.bytes().all(is_allowed);
        let error = || "must be 3 to 222 characters from `a-z`, `0-9`, `-`, `_` and `.`".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

static SPEC: AdapterSpec = AdapterSpec {
    kind: "gcs",
    family: DestinationFamily::Storage,
    summary: "Writes events as objects to a Google Cloud Storage bucket.",
    settings: &[
        FieldSpec {
            name: "bucket",
            form: ValueType::Text(BUCKET),
            presence: FieldRequirement::Required,
            docs: "The bucket, which must already exist.",
            example: "acme-events",
        },
        federation::PROVIDER,
        federation::SERVICE_ACCOUNT,
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "The URL of a private endpoint or an emulator. The default is Google's public endpoint.",
            example: "https://storage-acme.p.googleapis.com",
        },
        objects::OBJECTS,
        objects::FORMAT,
        objects::KEY,
        objects::BATCHES,
        timeout::FIELD,
    ],
    neutral_settings: &["bucket", "service_account", "objects", "format", "key", "batch"],
    credential: google::KEY_FILE,
    batch: objects::BATCH,
    rate: 0,
    deduplication: objects::DEDUPLICATION,
    own_rules: &[
        upload::RULES,
        RULES,
        google::RULES,
        tokens::RULES,
        upload::OTHER_412,
    ],
};

/// The rules for Cloud Storage's error reasons. Google's Python client retries only the statuses 408, 429 and 5xx,
/// which the base rules cover.
const RULES: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Code("notFound"),
    OutcomeClass::Permanent(Cause::Missing),
    "the bucket does not exist",
)];

impl Adapter for Gcs {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn keyless_fields(&self) -> KeylessAuthFields {
        federation::KEYLESS_FIELDS
    }

    fn identity_field(&self, config: &ValidatedConfig) -> Option<&'static str> {
        federation::field_requiring_issuer(config)
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let base = settings.url("endpoint").map_or(HOST, Url::as_str);
        let bucket = settings.text("bucket");
        let url = |path: &str| {
            let url = endpoint::join_path(base, path);
            url.map_err(|reason| vec![InvalidField::new("settings.endpoint", reason)])
        };
        let upload = url(&format!(
            "upload/storage/v1/b/{bucket}/o?{UPLOAD}&ifGenerationMatch=0"
        ))?;
        let configured = GcsClient {
            bucket: url(&format!("storage/v1/b/{bucket}"))?,
            objects: ObjectSettings::from_settings(settings)?,
            account: GoogleAccount::from_config(config, SCOPE, &upload, net)?,
            upload,
        };
        Ok(Arc::new(Uploader::new(&SPEC, configured, net)))
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &[
            "settings.format",
            "settings.workload_identity_provider",
            "settings.service_account",
        ]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        objects::field_requiring_format_3(&config.settings)
    }
}

/// A configured bucket.
struct GcsClient {
    upload: Url,
    bucket: Url,
    objects: ObjectSettings,
    account: GoogleAccount,
}

impl HttpDestination for GcsClient {
    fn batch_limits(&self) -> BatchLimits {
        self.objects.batch
    }

    /// Builds a multipart upload with two parts: the object's metadata, and its content.
    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let object = self.objects.build_object(batch)?;
        let metadata = object.metadata.iter();
        let metadata: Map<String, Value> = metadata
            .map(|(name, value)| ((*name).to_owned(), Value::from(*value)))
            .collect();
        let mut resource = json!({ "name": object.name, "contentType": object.content_type });
        if let Some(resource) = resource.as_object_mut()
            && !metadata.is_empty()
        {
            resource.insert("metadata".to_owned(), metadata.into());
        }
        // Derive the multipart boundary from the payload's digest. A payload cannot contain its own digest, so it
        // cannot end its part early.
        let boundary = format!(
            "pushrail-{}",
            names::short_hex_digest(Sha256::new_with_prefix(&object.body))
        );
        let mut body = format!(
            "--{boundary}\r\ncontent-type: application/json; charset=utf-8\r\n\r\n{resource}\r\n\
             --{boundary}\r\ncontent-type: {}\r\n\r\n",
            object.content_type
        )
        .into_bytes();
        body.extend_from_slice(&object.body);
        body.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
        let content_type = HeaderValue::from_str(&format!("multipart/related; boundary={boundary}"));
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(CONTENT_TYPE, content_type.map_err(|_| SendFault::Unsendable)?);
        Ok(HttpRequest {
            method: Method::POST,
            url: self.upload.clone(),
            headers,
            body: body.into(),
        })
    }

    fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(self.account.authorize(request, now))
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        self.account.invalidate_rejected_token(rejected)
    }

    fn redact_tokens(&self, response: &mut HttpResponse) {
        self.account.redact_response(response);
    }

    fn build_probe_request(&self) -> HttpRequest {
        HttpRequest {
            method: Method::GET,
            url: self.bucket.clone(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        google::error_reason(response)
    }
}

impl ObjectStore for GcsClient {
    fn object_settings(&self) -> &ObjectSettings {
        &self.objects
    }

    /// Determines why an upload was rejected, from the error reasons in
    /// <https://cloud.google.com/storage/docs/json_api/v1/status-codes>.
    fn classify_rejection(&self, status: u16, code: &str, body: &str) -> Option<UploadRejection> {
        match (status, code) {
            // Check the message too. A policy violation has the same status, reason and location as a failed upload
            // condition, and differs only in its message.
            (412, "conditionNotMet") if body.contains(CONDITION_FAILED) => Some(UploadRejection::Exists),
            (403, "retentionPolicyNotMet" | "objectUnderActiveHold") => Some(UploadRejection::Locked),
            (403, _) if is_overwrite_denied(body) => Some(UploadRejection::Locked),
            _ => None,
        }
    }

    fn remove_condition(&self, request: &mut HttpRequest) {
        request.url.set_query(Some(UPLOAD));
    }
}

/// Returns whether a 403 from Google's JSON or XML API only forbids overwriting an existing object. Such an error
/// mentions a hold on the object, or the delete permission, which an upload needs only to overwrite. The error may
/// quote an object name, but that cannot cause a false match: the phrases searched for contain spaces, and object names
/// do not.
pub(super) fn is_overwrite_denied(body: &str) -> bool {
    body.contains("cannot be deleted, overwritten")
        || (body.contains(" storage.objects.delete access") && !body.contains(" storage.objects.create "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{assert_golden, google_key_config, sample_event};
    use crate::settings::values;

    #[test]
    fn object_upload_matches_golden_file() {
        let settings = serde_json::json!({ "bucket": "acme-events", "objects": "event" });
        let settings =
            values::validate_fields("settings", SPEC.settings, settings.as_object().unwrap()).unwrap();
        let net = OutboundNetwork::new(crate::net::NetConfig::default()).unwrap();
        let kind = GcsClient {
            upload: endpoint::parse_http_url("https://storage.googleapis.com/upload").unwrap(),
            bucket: endpoint::parse_http_url("https://storage.googleapis.com/b").unwrap(),
            objects: ObjectSettings::from_settings(&settings).unwrap(),
            account: GoogleAccount::from_config(&google_key_config(), SCOPE, &HOST.parse().unwrap(), &net)
                .unwrap(),
        };

        let request = kind
            .build_request(&[sample_event("evt_1", b"{\"a\": 1}")])
            .unwrap();

        assert_golden("gcs", &String::from_utf8_lossy(&request.body).replace('\r', ""));
    }
}
