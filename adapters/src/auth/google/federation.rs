//! Google's workload identity federation. It exchanges a token of the cluster's issuer for an access token at Google's
//! Security Token Service (STS), and can then use that token to impersonate a service account.
//!
//! Invariant: either every request goes to Google, or every request goes to the origin of `endpoint`. In the second
//! case that origin is the audience, so Google would reject the token.

use std::time::Duration;

use http::header::AUTHORIZATION;
use pushrail_model::time::Timestamp;
use serde_json::json;
use url::Url;

use crate::auth::bearer::{self, AccessToken, BearerAuth, KnownTokenError};
use crate::auth::oauth;
use crate::http::endpoint;
use crate::net::{HttpRequest, OutboundNetwork, SendError};
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::{FieldValues, ValidatedConfig};
use crate::spec::{FieldRequirement, FieldSpec, KeylessAuthFields};

#[cfg(test)]
mod fuzz;

const STS: &str = "https://sts.googleapis.com";
const IAM_CREDENTIALS: &str = "https://iamcredentials.googleapis.com";
/// The scope of a token that is used only to impersonate a service account.
const IAM_SCOPE: &str = "https://www.googleapis.com/auth/iam";
/// The lifetime to request for a service account's token. A longer one requires an organization policy.
const IMPERSONATED_TOKEN_LIFETIME: Duration = Duration::from_secs(3600);

/// The setting that turns federation on.
pub(crate) const PROVIDER: FieldSpec = FieldSpec {
    name: "workload_identity_provider",
    form: ValueType::Text(TextFormat {
        description: "a name of the form `projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER`",
        check: |text| match text {
            "" => Ok(()),
            text => parse_provider_name(text).map(drop),
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "The workload identity provider that trusts this service's issuer. If set, the destination needs no \
           credential, and does not use a stored key.",
    example: "projects/123456789012/locations/global/workloadIdentityPools/events/providers/events",
};
/// The setting for impersonation.
pub(crate) const SERVICE_ACCOUNT: FieldSpec = FieldSpec {
    name: "service_account",
    form: ValueType::Text(TextFormat {
        description: "an email address of up to 256 characters that ends with `.gserviceaccount.com`",
        check: check_service_account,
    }),
    presence: FieldRequirement::Default(""),
    docs: "The service account to impersonate with `workload_identity_provider`. By default, the federated identity \
           accesses the resource directly.",
    example: "event-writer@acme-prod.iam.gserviceaccount.com",
};
/// The fields that depend on the cluster's issuer.
pub(crate) const KEYLESS_FIELDS: KeylessAuthFields = KeylessAuthFields {
    settings: &[PROVIDER.name, SERVICE_ACCOUNT.name],
    stored_key: &["client_email", "private_key"],
};

/// The errors of STS: <https://cloud.google.com/iam/docs/troubleshooting-workload-identity-federation>.
const STS_ADVICE: &[KnownTokenError] = &[
    KnownTokenError {
        patterns: &["Error connecting to the given credential", "ID Token signature"],
        is_transient: true,
        text: "Google could not get the issuer's current keys; if this continues, ask the operator to check that the \
               issuer is reachable from the internet",
    },
    KnownTokenError {
        patterns: &["is stale", "in the future"],
        is_transient: true,
        text: "Google considers the token expired or not yet valid; if this continues, ask the operator to check the \
               nodes' clocks",
    },
    KnownTokenError {
        patterns: &["invalid_target"],
        is_transient: false,
        text: "check that `workload_identity_provider` is correct, and that the pool and the provider are enabled",
    },
    KnownTokenError {
        patterns: &["unauthorized_client"],
        is_transient: false,
        text: "check that the provider's attribute condition accepts the subject in the setup steps",
    },
    KnownTokenError {
        patterns: &["invalid_grant"],
        is_transient: false,
        text: "check that the provider has the issuer in the setup steps, and the default audience",
    },
];
const IMPERSONATION_ADVICE: &[KnownTokenError] = &[KnownTokenError {
    patterns: &["PERMISSION_DENIED", "NOT_FOUND"],
    is_transient: false,
    text: "check that `service_account` exists, that the subject in the setup steps has \
           `roles/iam.workloadIdentityUser` on it, and that `iamcredentials.googleapis.com` is enabled",
}];

/// A federated identity.
pub(crate) struct FederatedIdentity {
    /// The provider's full resource name.
    provider: String,
    /// The audience of the issuer's token.
    audience: String,
    exchange: Url,
    impersonation: Option<Url>,
    scope: &'static str,
    pub(super) bearer: BearerAuth,
}

/// Returns the field that makes a destination use the cluster's issuer, if it is set.
pub(crate) fn field_requiring_issuer(config: &ValidatedConfig) -> Option<&'static str> {
    (!config.settings.text(PROVIDER.name).is_empty()).then_some("settings.workload_identity_provider")
}

impl FederatedIdentity {
    /// Reads the settings, and returns `None` if they name no provider. `service` is a URL of the destination's API.
    pub(super) fn from_settings(
        settings: &FieldValues,
        scope: &'static str,
        service: &Url,
        net: &OutboundNetwork,
    ) -> Result<Option<Self>, InvalidField> {
        let invalid = |name: &str, reason: String| InvalidField::new(format!("settings.{name}"), reason);
        let account = settings.text(SERVICE_ACCOUNT.name);
        let name = match (settings.text(PROVIDER.name), account) {
            ("", "") => return Ok(None),
            ("", _) => {
                let reason = "required with `settings.service_account`".to_owned();
                return Err(invalid(PROVIDER.name, reason));
            }
            (text, _) => parse_provider_name(text).map_err(|reason| invalid(PROVIDER.name, reason))?,
        };
        let provider = format!("//iam.googleapis.com/{name}");
        let origin = service.origin().ascii_serialization();
        let is_google = match settings.url("endpoint") {
            Some(endpoint) => {
                is_gcs_or_bigquery_endpoint(endpoint).map_err(|reason| invalid("endpoint", reason))?
            }
            None => true,
        };
        let (audience, sts, iam) = if is_google {
            (format!("https:{provider}"), STS, IAM_CREDENTIALS)
        } else {
            (origin.clone(), origin.as_str(), origin.as_str())
        };
        let url = |base: &str, path: &str| {
            endpoint::join_path(base, path).map_err(|reason| invalid("endpoint", reason))
        };
        let path = format!("v1/projects/-/serviceAccounts/{account}:generateAccessToken");
        let exchange = url(sts, "v1/token")?;
        Ok(Some(Self {
            provider,
            audience,
            impersonation: (!account.is_empty()).then(|| url(iam, &path)).transpose()?,
            scope,
            bearer: BearerAuth::new(service, &exchange, net),
            exchange,
        }))
    }

    /// Adds an access token to the request.
    pub(super) async fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> Result<HttpRequest, SendError> {
        self.bearer
            .authorize(request, Box::pin(self.fetch_token(now)))
            .await
    }

    async fn fetch_token(&self, now: Timestamp) -> Result<AccessToken, SendError> {
        let Some(url) = &self.impersonation else {
            return self.fetch_federated_token(self.scope, now).await;
        };
        let federated = self.fetch_federated_token(IAM_SCOPE, now).await?;
        let body = json!({ "scope": [self.scope], "lifetime": format!("{}s", IMPERSONATED_TOKEN_LIFETIME.as_secs()) });
        let mut request = bearer::build_token_request(url, "application/json", body.to_string());
        request
            .headers
            .insert(AUTHORIZATION, oauth::bearer_header(&federated.token)?);
        self.bearer
            .request_token(request, IMPERSONATION_ADVICE, now)
            .await
    }

    async fn fetch_federated_token(&self, scope: &str, now: Timestamp) -> Result<AccessToken, SendError> {
        let assertion = self.bearer.issue_identity_token(&self.audience)?;
        let pairs = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
            ("audience", self.provider.as_str()),
            ("scope", scope),
            (
                "requested_token_type",
                "urn:ietf:params:oauth:token-type:access_token",
            ),
            ("subject_token", assertion.as_str()),
            ("subject_token_type", "urn:ietf:params:oauth:token-type:jwt"),
        ];
        let request = bearer::build_form_token_request(&self.exchange, &pairs);
        self.bearer.request_token(request, STS_ADVICE, now).await
    }
}

/// Returns whether an endpoint is the public, regional or Private Service Connect endpoint of Cloud Storage or
/// BigQuery. Any other URL in `googleapis.com` is an error, because some of Google's APIs forward requests to their
/// customers' programs, which must not get an access token.
fn is_gcs_or_bigquery_endpoint(endpoint: &Url) -> Result<bool, String> {
    let host = endpoint.host_str().unwrap_or_default().trim_end_matches('.');
    let Some(name) = host.strip_suffix(".googleapis.com") else {
        return Ok(false);
    };
    let labels: Vec<&str> = name.split('.').collect();
    let service = match labels.as_slice() {
        [service] | [service, _, "rep"] => *service,
        [private, "p"] => private.split('-').next().unwrap_or_default(),
        _ => "",
    };
    let is_plain = endpoint.scheme() == "https" && endpoint.port().is_none() && endpoint.path() == "/";
    if is_plain && matches!(service, "storage" | "bigquery") {
        return Ok(true);
    }
    Err("with `workload_identity_provider`, an endpoint at Google must be https://SERVICE.googleapis.com, \
         https://SERVICE.REGION.rep.googleapis.com or https://SERVICE-NAME.p.googleapis.com, without a port or path"
        .to_owned())
}

/// Validates a provider's name, and removes the prefix that Google's console and credential files show before it.
fn parse_provider_name(text: &str) -> Result<&str, String> {
    let prefixes = ["https://iam.googleapis.com/", "//iam.googleapis.com/"];
    let name = prefixes.iter().find_map(|prefix| text.strip_prefix(prefix));
    let name = name.unwrap_or(text);
    let parts: Vec<&str> = name.splitn(9, '/').collect();
    let [
        "projects",
        number,
        "locations",
        "global",
        "workloadIdentityPools",
        pool,
        "providers",
        provider,
    ] = parts.as_slice()
    else {
        let reason = "must have the form projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER";
        return Err(reason.to_owned());
    };
    if !(1..=20).contains(&number.len()) || !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(
            "must contain the project's number, of up to 20 digits, and not the project's ID".to_owned(),
        );
    }
    let is_known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_id = |id: &str| (4..=32).contains(&id.len()) && id.bytes().all(is_known);
    if !is_id(pool) || !is_id(provider) {
        return Err(
            "must have pool and provider IDs of 4 to 32 characters from `a-z`, `0-9` and `-`".to_owned(),
        );
    }
    Ok(name)
}

fn check_service_account(text: &str) -> Result<(), String> {
    let is_known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_part = |part: &str| !part.is_empty() && part.bytes().all(is_known);
    let address = text
        .strip_suffix(".gserviceaccount.com")
        .and_then(|rest| rest.split_once('@'));
    let is_address = address.is_some_and(|(name, project)| is_part(name) && is_part(project));
    if text.is_empty() || (is_address && text.len() <= 256) {
        return Ok(());
    }
    Err(
        "must be an email address of up to 256 characters, such as NAME@PROJECT.iam.gserviceaccount.com"
            .to_owned(),
    )
}
