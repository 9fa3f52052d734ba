//! The `s3` destination type, which writes events as objects to a bucket of Amazon S3 or a compatible store.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, IF_NONE_MATCH, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use md5::Md5;
use pushrail_model::time::Timestamp;
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::auth::aws;
use crate::auth::aws::signer::AwsSigner;
use crate::auth::tokens;
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination};
use crate::net::client_certificate::{self, alerts};
use crate::net::trust;
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{
    AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec, KeylessAuthFields,
};
use crate::storage::names;
use crate::storage::objects::{self, ObjectSettings};
use crate::storage::upload::{self, ObjectStore, UploadRejection, Uploader};
use crate::timeout;

mod rules;
#[cfg(test)]
mod tests;

/// The destination type.
pub struct S3;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "s3",
    family: DestinationFamily::Storage,
    summary: "Writes events as objects to a bucket in Amazon S3 or a compatible store.",
    settings: &[
        FieldSpec {
            name: "bucket",
            form: ValueType::Text(BUCKET),
            presence: FieldRequirement::Required,
            docs: "The bucket, which must already exist.",
            example: "acme-events",
        },
        FieldSpec {
            name: "region",
            form: ValueType::Text(aws::REGION),
            presence: FieldRequirement::Default("us-east-1"),
            docs: "The bucket's region. Most S3-compatible stores accept any value.",
            example: "eu-central-1",
        },
        FieldSpec {
            name: "endpoint",
            form: ValueType::Url,
            presence: FieldRequirement::Default(""),
            docs: "The URL of an S3-compatible store, without the bucket name. The default is Amazon's endpoint for \
                 the region.",
            example: "https://minio.example.com",
        },
        trust::CA_CERTIFICATE,
        aws::AUTHENTICATION,
        aws::ROLE,
        aws::EXTERNAL_ID,
        objects::OBJECTS,
        objects::FORMAT,
        objects::KEY,
        FieldSpec {
            name: "storage_class",
            form: ValueType::Text(CLASS),
            presence: FieldRequirement::Default(""),
            docs: "The storage class of the objects. The default is the store's standard class.",
            example: "STANDARD_IA",
        },
        FieldSpec {
            name: "encryption",
            form: ValueType::Choice(&["AES256", "aws:kms", "aws:kms:dsse"]),
            presence: FieldRequirement::Default(""),
            docs: "The server-side encryption to request with each upload. By default the bucket's configuration applies.",
            example: "aws:kms",
        },
        FieldSpec {
            name: "kms_key_id",
            form: ValueType::Text(KMS_KEY),
            presence: FieldRequirement::Default(""),
            docs: "The KMS key that encrypts the objects. If you set it, `encryption` defaults to `aws:kms`. If you \
                 leave it empty and set `encryption` to `aws:kms`, S3 uses Amazon's managed key, even if the bucket \
                 has a default key.",
            example: "arn:aws:kms:eu-central-1:123456789012:key/1234abcd-12ab-34cd-56ef-1234567890ab",
        },
        objects::BATCHES,
        timeout::FIELD,
    ],
    neutral_settings: &[
        "bucket",
        "objects",
        "format",
        "key",
        "storage_class",
        "encryption",
        "kms_key_id",
        "batch",
    ],
    credential: &[
        aws::access_key_id_field_spec(
            "The access key of a user that has the `s3:PutObject` permission on the bucket.",
        ),
        aws::SECRET_ACCESS_KEY,
        aws::SESSION_TOKEN,
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
    ],
    batch: objects::BATCH,
    rate: 0,
    deduplication: objects::DEDUPLICATION,
    own_rules: &[
        alerts::RULES,
        upload::RULES,
        rules::RULES,
        tokens::RULES,
        upload::OTHER_412,
    ],
};

impl Adapter for S3 {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        client_certificate::require_https(config, "endpoint")?;
        Ok(Arc::new(Uploader::new(
            &SPEC,
            S3Client::from_config(config, net)?,
            net,
        )))
    }

    fn keyless_fields(&self) -> KeylessAuthFields {
        aws::KEYLESS_FIELDS
    }

    fn identity_field(&self, config: &ValidatedConfig) -> Option<&'static str> {
        aws::field_requiring_issuer(config)
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &[
            "settings.authentication",
            "settings.format",
            "settings.kms_key_id",
        ]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        aws::field_requiring_format_3(config).or(objects::field_requiring_format_3(&config.settings))
    }
}

const KMS_KEY: TextFormat = TextFormat {
    description: "a key's ID, alias or ARN: up to 2,048 visible ASCII characters",
    check: |text| {
        let is_valid = text.len() <= 2048 && text.bytes().all(|byte| byte.is_ascii_graphic());
        let error = || "must be up to 2,048 visible ASCII characters, without spaces".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

const BUCKET: TextFormat = TextFormat {
    description: "a bucket name: 3 to 63 characters from `a-z`, `0-9`, `-` and `.`",
    check: |text| {
        let is_allowed =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'.';
        let is_valid = (3..=63).contains(&text.len()) && text.bytes().all(is_allowed) && !text.contains("..");
        let error = || "must be 3 to 63 characters from `a-z`, `0-9`, `-` and `.`".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

const CLASS: TextFormat = TextFormat {
    description: "a storage class: at most 64 letters, digits, `-` and `_`",
    check: |text| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        let is_valid = text.len() <= 64 && text.bytes().all(is_allowed);
        let error = || "must be at most 64 letters, digits, `-` and `_`".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

/// Returns the bucket's URL. For Amazon, the bucket is normally in the host name. For a custom endpoint, it is in the
/// path.
fn base_url(bucket: &str, region: &str, endpoint: Option<&Url>) -> Result<Url, Vec<InvalidField>> {
    let url = match endpoint {
        Some(endpoint) => endpoint::join_path(endpoint.as_str(), &format!("{bucket}/")),
        // The wildcard certificate for `*.s3` does not cover a bucket name that contains a dot.
        None if bucket.contains('.') => {
            endpoint::parse_http_url(&format!("https://s3.{}/{bucket}/", aws::region_domain(region)?))
        }
        None => endpoint::parse_http_url(&format!("https://{bucket}.s3.{}/", aws::region_domain(region)?)),
    };
    url.map_err(|reason| vec![InvalidField::new("settings.endpoint", reason)])
}

/// Returns the bucket's URL with the bucket in the host name. Returns `None` unless `endpoint` is a domain name without
/// a path.
fn virtual_hosted_url(bucket: &str, endpoint: &Url) -> Option<Url> {
    let domain = endpoint.domain().filter(|_| endpoint.path() == "/")?;
    let mut url = endpoint.clone();
    url.set_host(Some(&format!("{bucket}.{domain}"))).ok()?;
    Some(url)
}

/// Returns whether this is a regional endpoint of Alibaba OSS, which does not accept the bucket in the path.
fn is_alibaba_endpoint(endpoint: &Url) -> bool {
    let domain = endpoint.domain().unwrap_or_default();
    domain.trim_start_matches("s3.").starts_with("oss-") && domain.ends_with(".aliyuncs.com")
}

/// Percent-encodes an object name, as the request signature requires. Unlike a URL, the signature needs `=` encoded.
fn encode_object_name(name: &str) -> String {
    names::encode_for_url(name).replace('=', "%3D")
}

/// A configured bucket.
struct S3Client {
    base: Url,
    /// The bucket's URL with the bucket in the host name, as an alternative to `base`. It is `None` if the endpoint
    /// does not allow that form.
    bucket_host: Option<Url>,
    /// Whether the store requires `bucket_host`.
    needs_bucket_host: AtomicBool,
    objects: ObjectSettings,
    class: String,
    encryption: String,
    kms_key: String,
    signer: AwsSigner,
}

impl S3Client {
    fn from_config(config: &ValidatedConfig, net: &OutboundNetwork) -> Result<Self, Vec<InvalidField>> {
        let settings = &config.settings;
        let region = settings.text("region");
        let endpoint = settings.url("endpoint");
        let bucket = settings.text("bucket");
        let kms_key = settings.text("kms_key_id");
        let encryption = match (settings.text("encryption"), kms_key) {
            (encryption, "") => encryption,
            ("", _) => "aws:kms",
            ("AES256", _) => {
                let reason = "requires `settings.encryption` to be `aws:kms` or `aws:kms:dsse`, not `AES256`";
                return Err(vec![InvalidField::new("settings.kms_key_id", reason)]);
            }
            (encryption, _) => encryption,
        };
        Ok(Self {
            base: base_url(bucket, region, endpoint)?,
            bucket_host: endpoint.and_then(|endpoint| virtual_hosted_url(bucket, endpoint)),
            needs_bucket_host: AtomicBool::new(endpoint.is_some_and(is_alibaba_endpoint)),
            objects: ObjectSettings::from_settings(settings)?,
            class: settings.text("storage_class").to_owned(),
            encryption: encryption.to_owned(),
            kms_key: kms_key.to_owned(),
            signer: AwsSigner::from_config(config, region, endpoint, net)?,
        })
    }

    fn bucket_url(&self) -> &Url {
        let is_needed = self.needs_bucket_host.load(Ordering::Relaxed);
        self.bucket_host
            .as_ref()
            .filter(|_| is_needed)
            .unwrap_or(&self.base)
    }
}

impl ObjectStore for S3Client {
    fn object_settings(&self) -> &ObjectSettings {
        &self.objects
    }

    fn classify_rejection(&self, status: u16, code: &str, body: &str) -> Option<UploadRejection> {
        rules::classify_rejection(status, code, body)
    }

    fn with_alternate_url(&self, request: &HttpRequest, code: &str) -> Option<HttpRequest> {
        let bucket_host = self
            .bucket_host
            .as_ref()
            .filter(|_| rules::NEEDS_BUCKET_HOST.contains(&code))?;
        let name = request.url.as_str().strip_prefix(self.base.as_str())?;
        let url = bucket_host.join(name).ok()?;
        self.needs_bucket_host.store(true, Ordering::Relaxed);
        Some(HttpRequest {
            url,
            ..request.clone()
        })
    }
}

impl HttpDestination for S3Client {
    fn batch_limits(&self) -> BatchLimits {
        self.objects.batch
    }

    fn build_request(&self, batch: &[OutgoingEvent<'_>]) -> Result<HttpRequest, SendFault> {
        let object = self.objects.build_object(batch)?;
        let text = |text: &str| HeaderValue::from_str(text).map_err(|_| SendFault::Unsendable);
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        headers.insert(CONTENT_TYPE, text(object.content_type)?);
        if aws::is_aws_endpoint(&self.base) {
            let digest = STANDARD.encode(Sha256::digest(&object.body));
            headers.insert("x-amz-checksum-sha256", text(&digest)?);
        } else {
            // Buckets with Object Lock require a checksum. Use MD5, which every S3-compatible store supports.
            headers.insert("content-md5", text(&STANDARD.encode(Md5::digest(&object.body)))?);
        }
        for (name, value) in [
            ("x-amz-storage-class", &self.class),
            ("x-amz-server-side-encryption", &self.encryption),
            ("x-amz-server-side-encryption-aws-kms-key-id", &self.kms_key),
        ] {
            if !value.is_empty() {
                headers.insert(name, text(value)?);
            }
        }
        for (name, value) in object.metadata {
            let name =
                HeaderName::try_from(format!("x-amz-meta-{name}")).map_err(|_| SendFault::Unsendable)?;
            headers.insert(name, text(value)?);
        }
        Ok(HttpRequest {
            method: Method::PUT,
            url: self
                .bucket_url()
                .join(&encode_object_name(&object.name))
                .map_err(|_| SendFault::Unsendable)?,
            headers,
            body: object.body,
        })
    }

    fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> BoxFuture<'_, Result<HttpRequest, SendError>> {
        Box::pin(self.signer.sign_request(request, "s3", now))
    }

    fn is_token_rejection(&self, response: &HttpResponse) -> bool {
        aws::is_temporary_key_rejection(response)
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        self.signer.invalidate_rejected_keys(rejected)
    }

    fn redact_tokens(&self, response: &mut HttpResponse) {
        self.signer.redact_response(response);
    }

    fn build_probe_request(&self) -> HttpRequest {
        HttpRequest {
            method: Method::HEAD,
            url: self.bucket_url().clone(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        aws::error_code(response)
    }
}
