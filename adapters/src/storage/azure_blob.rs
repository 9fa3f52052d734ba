//! The `azure_blob` destination type, which writes events as blobs to an Azure Storage container.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, IF_NONE_MATCH, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use url::Url;

use self::account::{
    StorageAccount, add_date_and_version_headers, container_url_from_sas, is_sas_url, split_connection_string,
};
use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault};
use crate::auth::{entra, tokens};
use crate::http::endpoint;
use crate::http::{AGENT, HttpDestination};
use crate::net::{HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::storage::names;
use crate::storage::objects::{self, ObjectSettings};
use crate::storage::upload::{self, ObjectStore, UploadRejection, Uploader};
use crate::timeout;

mod account;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

/// The destination type.
pub struct AzureBlob;

const CONTAINER: TextFormat = TextFormat {
    description: "a container name: 3 to 63 characters from `a-z`, `0-9` and `-`",
    check: |text| {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let is_valid = (3..=63).contains(&text.len()) && text.bytes().all(is_allowed);
        let error = || "must be 3 to 63 characters from `a-z`, `0-9` and `-`".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

static SPEC: AdapterSpec = AdapterSpec {
    kind: "azure_blob",
    family: DestinationFamily::Storage,
    summary: "Writes events as blobs to an Azure Storage container.",
    settings: &[
        FieldSpec {
            name: "container",
            form: ValueType::Text(CONTAINER),
            presence: FieldRequirement::Required,
            docs: "The container, which must already exist.",
            example: "events",
        },
        entra::ACCOUNT,
        entra::TENANT_ID,
        entra::CLIENT_ID,
        entra::ENDPOINT,
        objects::OBJECTS,
        objects::FORMAT,
        objects::KEY,
        objects::BATCHES,
        timeout::FIELD,
    ],
    neutral_settings: &["container", "objects", "format", "key", "batch"],
    credential: &[
        FieldSpec {
            name: "connection_string",
            form: ValueType::Secret(TextFormat {
                description: "a connection string or a SAS URL",
                check: |text| match text {
                    "" => Ok(()),
                    text => StorageAccount::parse(text).map(drop),
                },
            }),
            presence: FieldRequirement::Default(""),
            docs: "A connection string that contains the account key or a shared access signature (SAS). You can also use \
             the container's SAS URL. Required unless `client_id` is set.",
            example: "DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=c2VjcmV0;EndpointSuffix=core.windows.net",
        },
        entra::CLIENT_SECRET,
    ],
    batch: objects::BATCH,
    rate: 0,
    deduplication: objects::DEDUPLICATION,
    own_rules: &[
        upload::RULES,
        RULES,
        entra::RULES,
        tokens::RULES,
        upload::OTHER_412,
    ],
};

/// The rules for Azure's error codes, from
/// <https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes>. Microsoft's Python client retries
/// only 408 and 5xx, which the base rules cover.
const RULES: &[OutcomeRule] = &[
    OutcomeRule {
        condition: RuleCondition::Code("ServerBusy"),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "the storage account is throttling requests",
        effects: RuleEffect::MinimumDelay,
    },
    rule_without_effect(
        RuleCondition::Code("OperationTimedOut"),
        OutcomeClass::Transient(Cause::Timeout),
        "the upload timed out in Azure Storage",
    ),
    rule_without_effect(
        RuleCondition::Code("ContainerBeingDeleted"),
        OutcomeClass::Transient(Cause::Missing),
        "the container is being deleted, and may be created again",
    ),
    rule_without_effect(
        RuleCondition::Code("AccountBeingCreated"),
        OutcomeClass::Transient(Cause::Server),
        "the storage account is being created",
    ),
    rule_without_effect(
        RuleCondition::Code("AuthorizationPermissionMismatch"),
        OutcomeClass::Permanent(Cause::Auth),
        "the identity needs the role Storage Blob Data Contributor on the container, or the SAS needs the permission \
         to create blobs",
    ),
    rule_without_effect(
        RuleCondition::Code("ContainerNotFound"),
        OutcomeClass::Permanent(Cause::Missing),
        "the container does not exist",
    ),
    rule_without_effect(
        RuleCondition::Code("ContainerDisabled"),
        OutcomeClass::Permanent(Cause::Missing),
        "the container is disabled",
    ),
    rule_without_effect(
        RuleCondition::Code("RequestBodyTooLarge"),
        OutcomeClass::Permanent(Cause::TooLarge),
        "the blob exceeds Azure's size limit",
    ),
];

impl Adapter for AzureBlob {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let (container, access) = container_url_and_auth(config, net).map_err(|invalid| vec![invalid])?;
        let configured = BlobContainerClient {
            container,
            objects: ObjectSettings::from_settings(&config.settings)?,
            access,
        };
        Ok(Arc::new(Uploader::new(&SPEC, configured, net)))
    }

    fn secret_parts(&self, credential: &FieldValues) -> Vec<String> {
        let parts = split_connection_string(credential.text("connection_string"));
        let part = |name: &str| parts.get(name).copied().unwrap_or_default();
        let options = part("sharedaccesssignature").trim_start_matches('?').split('&');
        let signatures = options.filter_map(|option| option.split_once('='));
        let signatures = signatures.filter(|(name, _)| name.eq_ignore_ascii_case("sig"));
        let secrets = signatures.map(|(_, value)| value).chain([part("accountkey")]);
        secrets.map(str::to_owned).collect()
    }

    fn identity_field(&self, config: &ValidatedConfig) -> Option<&'static str> {
        entra::field_requiring_issuer(config)
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &[
            "settings.format",
            "settings.client_id",
            "settings.tenant_id",
            "settings.account",
            "settings.endpoint",
            "credential.client_secret",
        ]
    }

    fn field_requiring_format_3(&self, config: &ValidatedConfig) -> Option<&'static str> {
        is_sas_url(config.credential.text("connection_string"))
            .then_some("credential.connection_string")
            .or(objects::field_requiring_format_3(&config.settings))
    }
}

/// How requests are authorized.
enum BlobAuth {
    ConnectionString(Box<StorageAccount>),
    Entra(Box<entra::EntraClient>),
}

/// Returns the container's URL, and how requests to it are authorized.
fn container_url_and_auth(
    config: &ValidatedConfig,
    net: &OutboundNetwork,
) -> Result<(Url, BlobAuth), InvalidField> {
    let name = config.settings.text("container");
    if let Some(client) = entra::EntraClient::from_config(config, net)? {
        let container = endpoint::join_path(client.service.as_str(), &format!("{name}/"));
        let container = container.map_err(|reason| InvalidField::new("settings.endpoint", reason))?;
        return Ok((container, BlobAuth::Entra(Box::new(client))));
    }
    let invalid = |reason: String| InvalidField::new("credential.connection_string", reason);
    let text = config.credential.text("connection_string");
    if text.is_empty() {
        return Err(invalid("required, unless `settings.client_id` is set".to_owned()));
    }
    let account = StorageAccount::parse(text).map_err(invalid)?;
    let container = if is_sas_url(text) {
        container_url_from_sas(&account.endpoint, name)
    } else {
        endpoint::join_path(account.endpoint.as_str(), &format!("{name}/"))
            .map_err(|reason| format!("BlobEndpoint: {reason}"))
    };
    Ok((
        container.map_err(invalid)?,
        BlobAuth::ConnectionString(Box::new(account)),
    ))
}

/// A configured container.
struct BlobContainerClient {
    container: Url,
    objects: ObjectSettings,
    access: BlobAuth,
}

impl ObjectStore for BlobContainerClient {
    fn object_settings(&self) -> &ObjectSettings {
        &self.objects
    }

    fn classify_rejection(&self, _status: u16, code: &str, _body: &str) -> Option<UploadRejection> {
        match code {
            // `ConditionNotMet` also means that the blob exists, because it can refer only to the request's own
            // `If-None-Match` condition. Microsoft's client interprets the code in the same way.
            "BlobAlreadyExists" | "ConditionNotMet" => Some(UploadRejection::Exists),
            "UnauthorizedBlobOverwrite"
            | "BlobImmutableDueToPolicy"
            | "BlobImmutableDueToLegalHold"
            | "LeaseIdMissing"
            | "BlobArchived"
            | "BlobBeingRehydrated" => Some(UploadRejection::Locked),
            _ => None,
        }
    }
}

impl HttpDestination for BlobContainerClient {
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
        headers.insert("x-ms-blob-type", HeaderValue::from_static("BlockBlob"));
        for (name, value) in object.metadata {
            // Metadata names must be C# identifiers.
            let name = format!("x-ms-meta-{}", name.replace('-', "_"));
            let name = HeaderName::try_from(name).map_err(|_| SendFault::Unsendable)?;
            headers.insert(name, text(value)?);
        }
        Ok(HttpRequest {
            method: Method::PUT,
            url: self
                .container
                .join(&names::encode_for_url(&object.name))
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
        let unsigned = || SendError {
            fault: SendFault::Unsendable,
            detail: "the request to Azure Storage could not be signed".to_owned(),
        };
        Box::pin(async move {
            match &self.access {
                BlobAuth::ConnectionString(account) => {
                    account.sign_request(request, now).ok_or_else(unsigned)
                }
                BlobAuth::Entra(client) => {
                    client
                        .authorize(
                            add_date_and_version_headers(request, now).ok_or_else(unsigned)?,
                            now,
                        )
                        .await
                }
            }
        })
    }

    fn invalidate_token(&self, rejected: &HttpRequest) -> bool {
        matches!(&self.access, BlobAuth::Entra(client) if client.bearer.invalidate_rejected_token(rejected))
    }

    fn redact_tokens(&self, response: &mut HttpResponse) {
        if let BlobAuth::Entra(client) = &self.access {
            client.bearer.redact_response(response);
        }
    }

    fn build_probe_request(&self) -> HttpRequest {
        let mut url = self.container.clone();
        url.query_pairs_mut().append_pair("restype", "container");
        HttpRequest {
            method: Method::HEAD,
            url,
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    fn error_code(&self, response: &HttpResponse) -> Option<String> {
        if response.status.is_success() {
            return None;
        }
        let code = response.headers.get("x-ms-error-code")?.to_str().ok()?;
        Some(code.chars().take(64).collect())
    }
}
