//! Signs a destination's requests with its access key, or with the temporary keys of a role. The role is assumed with
//! the access key, or with a token of the cluster's issuer.
//!
//! Invariant: keys come only from the destination's credential or from STS, never from the node's environment.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_credential_types::Credentials;
use bytes::Bytes;
use pushrail_model::time::Timestamp;
use url::Url;

use crate::adapter::SendFault;
use crate::auth::aws::{self, EXTERNAL_ID, ROLE, SESSION_TOKEN, sts, web_identity};
use crate::auth::sign::sigv4::{self, SigningScope};
use crate::auth::tokens::{self, TokenCache};
use crate::http::endpoint;
use crate::http::redact::SecretRedactor;
use crate::identity::{self, TenantTokenIssuer};
use crate::net::{HttpConnectionPool, HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::settings::InvalidField;
use crate::settings::values::{FieldValues, ValidatedConfig};

/// How many of the latest tokens, and of the latest temporary keys, are masked in responses. Requests with the previous
/// keys can still be in progress after a renewal.
const MASKED_MAX: usize = 2;

/// Signs the requests of one destination.
pub(crate) struct AwsSigner {
    region: String,
    source: KeySource,
}

/// Where the signing keys come from.
enum KeySource {
    Stored(Credentials),
    Role(Box<AssumedRole>),
}

struct AssumedRole {
    arn: String,
    sts: Url,
    auth_method: RoleAuthMethod,
    connections: HttpConnectionPool,
    keys: TokenCache<Credentials>,
    secrets: Mutex<RecentStsSecrets>,
}

/// How a destination proves that it may assume a role.
enum RoleAuthMethod {
    AccessKey {
        keys: Credentials,
        external_id: String,
    },
    WebIdentity {
        identity: Option<Arc<dyn TenantTokenIssuer>>,
        audience: String,
    },
}

/// The secrets of the latest exchanges with STS, newest first. A compatible service is its own STS, so it can repeat
/// them in any response.
#[derive(Default)]
struct RecentStsSecrets {
    tokens: VecDeque<String>,
    keys: VecDeque<Credentials>,
    redactor: Option<Arc<SecretRedactor>>,
}

impl AwsSigner {
    /// Reads the credential and the role. If the destination is an AWS-compatible service, such as MinIO, STS requests
    /// go to the service's own `endpoint`.
    pub(crate) fn from_config(
        config: &ValidatedConfig,
        region: &str,
        endpoint: Option<&Url>,
        net: &OutboundNetwork,
    ) -> Result<Self, Vec<InvalidField>> {
        let settings = &config.settings;
        let arn = settings.text(ROLE.name);
        let external_id = settings.text(EXTERNAL_ID.name);
        let role = |sts, auth_method| {
            KeySource::Role(Box::new(AssumedRole {
                arn: arn.to_owned(),
                sts,
                auth_method,
                connections: net.new_http_connection_pool(),
                keys: TokenCache::default(),
                secrets: Mutex::default(),
            }))
        };
        let source = if aws::field_requiring_issuer(config).is_some() {
            check_web_identity(arn, external_id)?;
            let (sts, audience) = web_identity::sts_url_and_audience(settings, region, endpoint)?;
            let identity = net.token_issuer();
            role(sts, RoleAuthMethod::WebIdentity { identity, audience })
        } else if arn.is_empty() {
            KeySource::Stored(access_key_from_credential(&config.credential, "required")?)
        } else {
            let reason = "required, unless `settings.authentication` is `web_identity`";
            let keys = access_key_from_credential(&config.credential, reason)?;
            let external_id = external_id.to_owned();
            role(
                sts_url(region, endpoint)?,
                RoleAuthMethod::AccessKey { keys, external_id },
            )
        };
        Ok(Self {
            region: region.to_owned(),
            source,
        })
    }

    /// Signs a request for this service.
    pub(crate) async fn sign_request(
        &self,
        request: HttpRequest,
        service: &str,
        now: Timestamp,
    ) -> Result<HttpRequest, SendError> {
        match &self.source {
            KeySource::Stored(keys) => sign(request, keys, service, &self.region, now),
            KeySource::Role(role) => {
                let keys = role
                    .keys
                    .get_or_renew(role.fetch_temporary_keys(&self.region, now))
                    .await?;
                sign(request, &keys, service, &self.region, now)
            }
        }
    }

    /// Discards the role's keys that signed a rejected request, and returns whether it can be signed with new keys.
    pub(crate) fn invalidate_rejected_keys(&self, rejected: &HttpRequest) -> bool {
        let KeySource::Role(role) = &self.source else {
            return false;
        };
        let token = rejected.headers.get("x-amz-security-token");
        let token = token.and_then(|token| token.to_str().ok());
        let issued = role.lock_secrets().keys.clone();
        role.keys
            .invalidate(issued.iter().find(|keys| keys.session_token() == token))
    }

    /// Masks the role's tokens and temporary keys in a response.
    pub(crate) fn redact_response(&self, response: &mut HttpResponse) {
        if let KeySource::Role(role) = &self.source
            && let Some(redactor) = role.redactor()
        {
            redactor.redact_response(response);
        }
    }
}

impl AssumedRole {
    /// Gets new temporary keys from STS.
    async fn fetch_temporary_keys(
        &self,
        region: &str,
        now: Timestamp,
    ) -> Result<(Credentials, Duration), SendError> {
        let request = self.build_sts_request(region, now)?;
        let response = self.connections.send(request, sts::RESPONSE_BYTES_MAX).await;
        let response =
            response.map_err(|failed| tokens::describe_network_error(self.redact_error(failed)))?;
        let (keys, lifetime) =
            sts::parse_temporary_keys(&response, now).ok_or_else(|| match &self.auth_method {
                RoleAuthMethod::AccessKey { .. } => sts::classify_error(&response),
                RoleAuthMethod::WebIdentity { audience, .. } => {
                    web_identity::classify_error(&response, audience)
                }
            })?;
        self.record_secrets(|secrets| secrets.keys.push_front(keys.clone()));
        Ok((keys, lifetime))
    }

    fn build_sts_request(&self, region: &str, now: Timestamp) -> Result<HttpRequest, SendError> {
        match &self.auth_method {
            RoleAuthMethod::AccessKey { keys, external_id } => {
                let request = sts::build_assume_role_request(
                    &self.sts,
                    "AssumeRole",
                    &self.arn,
                    ("ExternalId", external_id),
                );
                sign(request, keys, "sts", region, now)
            }
            RoleAuthMethod::WebIdentity { identity, audience } => {
                let token = issue_identity_token(identity.as_deref(), audience)?;
                self.record_secrets(|secrets| secrets.tokens.push_front(token.clone()));
                let action = "AssumeRoleWithWebIdentity";
                let extra = ("WebIdentityToken", token.as_str());
                Ok(sts::build_assume_role_request(
                    &self.sts, action, &self.arn, extra,
                ))
            }
        }
    }

    /// Masks a connection error, which can quote the server, for example the text of an HTTP/2 `GOAWAY` frame.
    fn redact_error(&self, failed: SendError) -> SendError {
        let Some(redactor) = self.redactor() else {
            return failed;
        };
        let detail = redactor.redact_body(&Bytes::from(failed.detail), false);
        SendError {
            fault: failed.fault,
            detail: String::from_utf8_lossy(&detail).into_owned(),
        }
    }

    fn record_secrets(&self, add: impl FnOnce(&mut RecentStsSecrets)) {
        let mut secrets = self.lock_secrets();
        add(&mut secrets);
        secrets.tokens.truncate(MASKED_MAX);
        secrets.keys.truncate(MASKED_MAX);
        let keys = secrets.keys.iter();
        let keys = keys.flat_map(|keys| [keys.secret_access_key(), keys.session_token().unwrap_or_default()]);
        let redactor = SecretRedactor::from_tokens(secrets.tokens.iter().map(String::as_str).chain(keys));
        secrets.redactor = Some(Arc::new(redactor));
    }

    fn redactor(&self) -> Option<Arc<SecretRedactor>> {
        self.lock_secrets().redactor.clone()
    }

    fn lock_secrets(&self) -> MutexGuard<'_, RecentStsSecrets> {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn check_web_identity(role: &str, external_id: &str) -> Result<(), Vec<InvalidField>> {
    let (field, reason) = if role.is_empty() {
        ("settings.role", "required if `authentication` is `web_identity`")
    } else if !external_id.is_empty() {
        let reason = "must be empty if `authentication` is `web_identity`; the trust policy checks the subject instead";
        ("settings.external_id", reason)
    } else {
        return Ok(());
    };
    Err(vec![InvalidField::new(field, reason)])
}

/// Returns the credential's access key, or an error for each half that is missing.
fn access_key_from_credential(
    credential: &FieldValues,
    reason: &str,
) -> Result<Credentials, Vec<InvalidField>> {
    let names = ["access_key_id", "secret_access_key"];
    let missing = names.iter().filter(|name| credential.text(name).is_empty());
    let missing = missing.map(|name| InvalidField::new(format!("credential.{name}"), reason));
    let missing: Vec<_> = missing.collect();
    if !missing.is_empty() {
        return Err(missing);
    }
    let [id, secret] = names.map(|name| credential.text(name));
    let session = Some(credential.text(SESSION_TOKEN.name)).filter(|token| !token.is_empty());
    Ok(Credentials::new(
        id,
        secret,
        session.map(str::to_owned),
        None,
        "pushrail",
    ))
}

/// Returns the URL to which `AssumeRole` is sent.
fn sts_url(region: &str, endpoint: Option<&Url>) -> Result<Url, Vec<InvalidField>> {
    match endpoint.filter(|endpoint| !aws::is_aws_endpoint(endpoint)) {
        Some(endpoint) => Ok(endpoint.clone()),
        None => endpoint::parse_http_url(&format!("https://sts.{}/", aws::region_domain(region)?))
            .map_err(|reason| vec![InvalidField::new("settings.region", reason)]),
    }
}

fn issue_identity_token(
    identity: Option<&dyn TenantTokenIssuer>,
    audience: &str,
) -> Result<String, SendError> {
    let identity = identity.ok_or_else(|| "no issuer is configured".to_owned());
    let token = identity.and_then(|identity| identity.issue_token(audience));
    token.map_err(|reason| SendError {
        fault: SendFault::NoToken,
        detail: identity::no_token_result(&reason).observed.detail,
    })
}

fn sign(
    request: HttpRequest,
    keys: &Credentials,
    service: &str,
    region: &str,
    now: Timestamp,
) -> Result<HttpRequest, SendError> {
    sigv4::sign_request(request, keys, SigningScope { service, region }, now).ok_or_else(|| SendError {
        fault: SendFault::Unsendable,
        detail: "the request could not be signed with the access key".to_owned(),
    })
}

#[cfg(test)]
mod tests;
