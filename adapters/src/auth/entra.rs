//! Gets access tokens for Azure Storage from Microsoft Entra ID, with a federated credential or a client secret.
//!
//! Invariant: either every request goes to Microsoft, or every request goes to the origin of `endpoint`. In the second
//! case that origin is the audience, so Entra ID would reject the token.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use pushrail_model::outcome::Cause;
use pushrail_model::time::{Span, Timestamp};
use url::Url;

use crate::adapter::SendFault;
use crate::auth::bearer::{self, AccessToken, BearerAuth, KnownTokenError};
use crate::http::endpoint;
use crate::net::{HttpRequest, OutboundNetwork, SendError};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{FieldRequirement, FieldSpec};

/// The scope of the access tokens, which is the same in all of Azure's clouds.
const SCOPE: &str = "https://storage.azure.com/.default";

/// The errors for a missing federated credential. They mean either a wrong setup, or that a new credential has not
/// reached all of Microsoft's servers yet.
const FEDERATION_ERRORS: &[&str] = &["AADSTS70025:", "AADSTS700211:", "AADSTS700212:", "AADSTS700213:"];
/// How long [`FEDERATION_ERRORS`] are retried. A new federated credential takes a few minutes to become active.
const FEDERATION_RETRY_WINDOW: Duration = Duration::from_secs(5 * 60);
/// The error code of [`FEDERATION_ERRORS`] while they are retried.
pub(crate) const PENDING: &str = "federation pending";

/// The rule for [`PENDING`]. Its cause is `Auth`, so that a previous client secret is still tried after a rotation.
pub(crate) const RULES: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Code(PENDING),
    OutcomeClass::Transient(Cause::Auth),
    "Entra ID has no matching federated credential; this is retried for 5 minutes, because a new one takes time to \
     become active",
)];

/// One of Azure's clouds.
pub(crate) struct AzureCloud {
    /// The endings of the host names of Blob Storage.
    suffixes: &'static [&'static str],
    /// The origin of Entra ID.
    login: &'static str,
    /// The audience that a federated credential expects.
    pub(crate) audience: &'static str,
}

/// The global cloud.
pub(crate) const GLOBAL: AzureCloud = AzureCloud {
    suffixes: &[".blob.core.windows.net", ".blob.storage.azure.net"],
    login: "https://login.microsoftonline.com",
    audience: "api://AzureADTokenExchange",
};
const CLOUDS: &[AzureCloud] = &[
    GLOBAL,
    AzureCloud {
        suffixes: &[".blob.core.usgovcloudapi.net"],
        login: "https://login.microsoftonline.us",
        audience: "api://AzureADTokenExchangeUSGov",
    },
    AzureCloud {
        suffixes: &[".blob.core.chinacloudapi.cn"],
        login: "https://login.chinacloudapi.cn",
        audience: "api://AzureADTokenExchangeChina",
    },
];

const GUID: ValueType = ValueType::Text(TextFormat {
    description: "a GUID",
    check: |text| {
        let is_known = |byte: u8| byte.is_ascii_hexdigit() || byte == b'-';
        let is_valid = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && text.bytes().all(is_known);
        let error = || "must be a GUID, such as 00001111-aaaa-2222-bbbb-3333cccc4444".to_owned();
        (is_valid || text.is_empty()).then_some(()).ok_or_else(error)
    },
});

/// The setting for the storage account.
pub(crate) const ACCOUNT: FieldSpec = FieldSpec {
    name: "account",
    form: ValueType::Text(TextFormat {
        description: "3 to 24 characters from `a-z` and `0-9`",
        check: |text| {
            let is_known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
            let is_valid = (3..=24).contains(&text.len()) && text.bytes().all(is_known);
            let error = || "must be 3 to 24 characters from `a-z` and `0-9`".to_owned();
            (is_valid || text.is_empty()).then_some(()).ok_or_else(error)
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "The storage account's name. Required with `client_id`, unless `endpoint` is set.",
    example: "acme",
};
/// The setting for the directory.
pub(crate) const TENANT_ID: FieldSpec = FieldSpec {
    name: "tenant_id",
    form: GUID,
    presence: FieldRequirement::Default(""),
    docs: "The directory (tenant) ID in Microsoft Entra ID. Required with `client_id`.",
    example: "aaaabbbb-0000-cccc-1111-dddd2222eeee",
};
/// The setting that turns Entra ID on.
pub(crate) const CLIENT_ID: FieldSpec = FieldSpec {
    name: "client_id",
    form: GUID,
    presence: FieldRequirement::Default(""),
    docs: "The client ID of a managed identity or an app registration. If set, the destination uses a federated \
           credential or `client_secret`, and does not use a connection string.",
    example: "00001111-aaaa-2222-bbbb-3333cccc4444",
};
/// The setting for a service URL that the account's name does not determine.
pub(crate) const ENDPOINT: FieldSpec = FieldSpec {
    name: "endpoint",
    form: ValueType::Url,
    presence: FieldRequirement::Default(""),
    docs: "The Blob service's URL for use with `client_id`. The default is `https://ACCOUNT.blob.core.windows.net`. \
           An endpoint outside Azure also gets the token requests, including the client secret.",
    example: "https://acme.blob.core.usgovcloudapi.net",
};
/// The credential field for a client secret.
pub(crate) const CLIENT_SECRET: FieldSpec = FieldSpec {
    name: "client_secret",
    form: ValueType::Secret(ValueType::FREE_TEXT),
    presence: FieldRequirement::Default(""),
    docs: "The value of a client secret of the app registration in `client_id`. Omit it to use a federated credential.",
    example: "kq2Vr8sWbN",
};

/// The errors of Entra ID: <https://learn.microsoft.com/entra/identity-platform/reference-error-codes>. A sign includes
/// the colon after the code, because some codes are prefixes of others.
const KNOWN_ERRORS: &[KnownTokenError] = &[
    KnownTokenError {
        patterns: &["AADSTS50166:", "AADSTS501661:", "AADSTS700027:", "AADSTS7000274:"],
        is_transient: true,
        text: "Entra ID could not get the issuer's current keys; if this continues, ask the operator to check that \
               the issuer is reachable from the internet",
    },
    KnownTokenError {
        patterns: &["AADSTS700024:"],
        is_transient: true,
        text: "Entra ID considers the token expired or not yet valid; if this continues, ask the operator to check \
               the nodes' clocks",
    },
    // Microsoft recommends retrying this error, because it also occurs while a new federated credential is replicated.
    KnownTokenError {
        patterns: &["AADSTS70021:"],
        is_transient: true,
        text: "a new federated credential takes a few minutes to become active; if this continues, check that it has \
               the issuer, subject and audience in the setup steps",
    },
    KnownTokenError {
        patterns: FEDERATION_ERRORS,
        is_transient: false,
        text: "check that `client_id` has a federated credential with the issuer, subject and audience in the setup \
               steps",
    },
    KnownTokenError {
        patterns: &["AADSTS7000215:"],
        is_transient: false,
        text: "check that `client_secret` is the secret's value, and not its ID",
    },
    KnownTokenError {
        patterns: &["AADSTS7000222:"],
        is_transient: false,
        text: "the client secret has expired; create a new one, and rotate the destination's credential",
    },
    KnownTokenError {
        patterns: &["AADSTS700016:", "AADSTS90002:"],
        is_transient: false,
        text: "check that `tenant_id` and `client_id` are correct",
    },
];

/// A managed identity or an app registration.
pub(crate) struct EntraClient {
    /// The URL of the Blob service.
    pub(crate) service: Url,
    pub(crate) bearer: BearerAuth,
    id: String,
    auth_method: ClientAuthMethod,
    token_url: Url,
    /// When the first of the [`FEDERATION_ERRORS`] since the last token occurred.
    pending_since: Mutex<Option<Timestamp>>,
}

/// How a client proves its identity.
enum ClientAuthMethod {
    /// A token of the cluster's issuer.
    Federated {
        audience: String,
    },
    Secret(String),
}

/// Returns the field that makes a destination use the cluster's issuer, if it does.
pub(crate) fn field_requiring_issuer(config: &ValidatedConfig) -> Option<&'static str> {
    let has_secret = !config.credential.text(CLIENT_SECRET.name).is_empty();
    (!config.settings.text(CLIENT_ID.name).is_empty() && !has_secret).then_some("settings.client_id")
}

/// Returns the cloud that a Blob service belongs to, or `None` if its host is not Microsoft's.
pub(crate) fn azure_cloud_for_blob_host(service: &Url) -> Option<&'static AzureCloud> {
    let host = service.host_str()?.trim_end_matches('.');
    let has_host = |cloud: &&AzureCloud| cloud.suffixes.iter().any(|suffix| host.ends_with(suffix));
    CLOUDS.iter().find(has_host)
}

impl EntraClient {
    /// Reads the settings and the credential. Returns `None` if the destination does not use Entra ID.
    pub(crate) fn from_config(
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Option<Self>, InvalidField> {
        let settings = &config.settings;
        let invalid = |name: &str, reason: &str| InvalidField::new(format!("settings.{name}"), reason);
        let [id, tenant, account] = [CLIENT_ID, TENANT_ID, ACCOUNT].map(|field| settings.text(field.name));
        let service = match (id, tenant, account, settings.url(ENDPOINT.name)) {
            ("", "", "", None) => return Ok(None),
            ("", ..) => {
                let reason = "required with `account`, `tenant_id` or `endpoint`; a connection string needs none of them";
                return Err(invalid(CLIENT_ID.name, reason));
            }
            (_, "", ..) => return Err(invalid(TENANT_ID.name, "required with `settings.client_id`")),
            (_, _, "", None) => return Err(invalid(ACCOUNT.name, "required with `settings.client_id`")),
            (.., Some(endpoint)) => endpoint.clone(),
            (.., None) => endpoint::parse_http_url(&format!("https://{account}.blob.core.windows.net"))
                .map_err(|reason| invalid(ACCOUNT.name, &reason))?,
        };
        let origin = service.origin().ascii_serialization();
        let is_plain = service.scheme() == "https" && service.port().is_none() && service.path() == "/";
        let (login, audience) = match azure_cloud_for_blob_host(&service) {
            Some(cloud) if is_plain => (cloud.login, cloud.audience),
            Some(_) => {
                let reason =
                    "an endpoint at Azure must begin with https://, and must not have a port or a path";
                return Err(invalid(ENDPOINT.name, reason));
            }
            None => (origin.as_str(), origin.as_str()),
        };
        let token_url = endpoint::join_path(login, &format!("{tenant}/oauth2/v2.0/token"));
        let token_url = token_url.map_err(|reason| invalid(ENDPOINT.name, &reason))?;
        let auth_method = match config.credential.text(CLIENT_SECRET.name) {
            "" => ClientAuthMethod::Federated {
                audience: audience.to_owned(),
            },
            secret => ClientAuthMethod::Secret(secret.to_owned()),
        };
        Ok(Some(Self {
            bearer: BearerAuth::new(&service, &token_url, net),
            service,
            id: id.to_owned(),
            auth_method,
            token_url,
            pending_since: Mutex::default(),
        }))
    }

    /// Adds an access token to the request.
    pub(crate) async fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> Result<HttpRequest, SendError> {
        self.bearer
            .authorize(request, Box::pin(self.fetch_token(now)))
            .await
    }

    async fn fetch_token(&self, now: Timestamp) -> Result<AccessToken, SendError> {
        let assertion;
        let mut pairs = vec![
            ("grant_type", "client_credentials"),
            ("client_id", self.id.as_str()),
            ("scope", SCOPE),
        ];
        match &self.auth_method {
            ClientAuthMethod::Federated { audience } => {
                assertion = self.bearer.issue_identity_token(audience)?;
                pairs.push((
                    "client_assertion_type",
                    "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
                ));
                pairs.push(("client_assertion", assertion.as_str()));
            }
            ClientAuthMethod::Secret(secret) => pairs.push(("client_secret", secret.as_str())),
        }
        let request = bearer::build_form_token_request(&self.token_url, &pairs);
        let mut result = self.bearer.request_token(request, KNOWN_ERRORS, now).await;
        let mut pending_since = self.pending_since.lock().unwrap_or_else(PoisonError::into_inner);
        match &mut result {
            Ok(_) => *pending_since = None,
            Err(failed) if FEDERATION_ERRORS.iter().any(|code| failed.detail.contains(code)) => {
                if now
                    < pending_since
                        .get_or_insert(now)
                        .plus(Span::from_duration(FEDERATION_RETRY_WINDOW))
                {
                    failed.fault = SendFault::Code(PENDING.to_owned());
                }
            }
            Err(_) => {}
        }
        result
    }
}
