//! Shared code for Google Cloud destinations. Access tokens are obtained with a service account's key file, or through
//! workload identity [`federation`].

pub(crate) mod federation;

use std::time::Duration;

use http::HeaderValue;
use http::header::AUTHORIZATION;
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use serde::Deserialize;
use url::Url;
use url::form_urlencoded::Serializer;

use self::federation::FederatedIdentity;
use crate::adapter::SendFault;
use crate::auth::oauth;
use crate::auth::sign::jwt::RsaSigningKey;
use crate::auth::tokens::TokenCache;
use crate::http::endpoint;
use crate::net::{HttpConnectionPool, HttpRequest, HttpResponse, OutboundNetwork, SendError};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, rule_without_effect};
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{FieldRequirement, FieldSpec};

/// Google's token endpoint. The `token_uri` in a key file is ignored, because a tenant could set it to any address.
const TOKEN_URL: &str = "https://oauth2.googleapis.com/token";
/// The longest validity of a signed token request or a self-signed token.
const JWT_LIFETIME: Duration = Duration::from_secs(3600);

/// The credential: the key file as it was downloaded.
pub(crate) const KEY_FILE: &[FieldSpec] = &[
    FieldSpec {
        name: "client_email",
        form: ValueType::Text(TextFormat {
            description: ValueType::TOKEN.description,
            check: |text| match text {
                "" => Ok(()),
                text => (ValueType::TOKEN.check)(text),
            },
        }),
        presence: FieldRequirement::Default(""),
        docs: "The service account's email address, from its JSON key file. Required unless \
               `workload_identity_provider` is set.",
        example: "pushrail@acme-prod.iam.gserviceaccount.com",
    },
    FieldSpec {
        name: "private_key",
        form: ValueType::Secret(TextFormat {
            description: "a private RSA key in PEM format",
            check: |text| match text {
                "" => Ok(()),
                text => RsaSigningKey::parse(text).map(drop),
            },
        }),
        presence: FieldRequirement::Default(""),
        docs: "The service account's private key, from the same key file. Required unless \
               `workload_identity_provider` is set.",
        example: "-----BEGIN PRIVATE KEY-----",
    },
    optional_field("private_key_id", "The private key's id.", "4f0c"),
    optional_field(
        "project_id",
        "The default project, for destination types that need one.",
        "acme-prod",
    ),
    optional_field("type", "Not used.", "service_account"),
    optional_field("client_id", "Not used.", "1042"),
    optional_field(
        "auth_uri",
        "Not used.",
        "https://accounts.google.com/o/oauth2/auth",
    ),
    optional_field(
        "token_uri",
        "Not used. Tokens are always requested from Google.",
        TOKEN_URL,
    ),
    optional_field(
        "auth_provider_x509_cert_url",
        "Not used.",
        "https://www.googleapis.com/oauth2/v1/certs",
    ),
    optional_field(
        "client_x509_cert_url",
        "Not used.",
        "https://www.googleapis.com/robot/v1/metadata/x509/pushrail",
    ),
    optional_field("universe_domain", "Not used.", "googleapis.com"),
];

const fn optional_field(name: &'static str, docs: &'static str, example: &'static str) -> FieldSpec {
    FieldSpec {
        name,
        form: ValueType::Text(ValueType::FREE_TEXT),
        presence: FieldRequirement::Default(""),
        docs,
        example,
    }
}

/// The identity that a destination has at Google.
pub(crate) enum GoogleAccount {
    Key(Box<ServiceAccountKey>),
    Federated(Box<FederatedIdentity>),
}

impl GoogleAccount {
    /// Reads the account from the settings and the credential. `service` is a URL of the destination's API.
    pub(crate) fn from_config(
        config: &ValidatedConfig,
        scope: &'static str,
        service: &Url,
        net: &OutboundNetwork,
    ) -> Result<Self, Vec<InvalidField>> {
        let federation = FederatedIdentity::from_settings(&config.settings, scope, service, net);
        Ok(match federation.map_err(|invalid| vec![invalid])? {
            Some(federation) => Self::Federated(Box::new(federation)),
            None => Self::Key(Box::new(ServiceAccountKey::from_config(
                config, scope, service, net,
            )?)),
        })
    }

    /// Adds a token to the request.
    pub(crate) async fn authorize(
        &self,
        request: HttpRequest,
        now: Timestamp,
    ) -> Result<HttpRequest, SendError> {
        match self {
            Self::Key(account) => account.authorize(request, now).await,
            Self::Federated(federation) => federation.authorize(request, now).await,
        }
    }

    /// Discards the token of a rejected request, and returns whether the request can be resent with a new token.
    pub(crate) fn invalidate_rejected_token(&self, rejected: &HttpRequest) -> bool {
        match self {
            Self::Key(account) => account.invalidate_rejected_token(rejected),
            Self::Federated(federation) => federation.bearer.invalidate_rejected_token(rejected),
        }
    }

    /// Masks the tokens of recent token exchanges in a response.
    pub(crate) fn redact_response(&self, response: &mut HttpResponse) {
        if let Self::Federated(federation) = self {
            federation.bearer.redact_response(response);
        }
    }
}

/// A service account with a stored key.
pub(crate) struct ServiceAccountKey {
    email: String,
    key: RsaSigningKey,
    key_id: String,
    scope: &'static str,
    /// The audience of a self-signed token. It is set only if the endpoint does not belong to Google. Such an endpoint
    /// is sent a self-signed token instead of one that Google issued.
    audience: Option<String>,
    connections: HttpConnectionPool,
    tokens: TokenCache<HeaderValue>,
}

impl ServiceAccountKey {
    fn from_config(
        config: &ValidatedConfig,
        scope: &'static str,
        service: &Url,
        net: &OutboundNetwork,
    ) -> Result<Self, Vec<InvalidField>> {
        let credential = &config.credential;
        let reason = "required, unless `settings.workload_identity_provider` is set";
        let missing: Vec<InvalidField> = ["client_email", "private_key"]
            .into_iter()
            .filter(|name| credential.text(name).is_empty())
            .map(|name| InvalidField::new(format!("credential.{name}"), reason))
            .collect();
        if !missing.is_empty() {
            return Err(missing);
        }
        let key = RsaSigningKey::parse(credential.text("private_key"));
        Ok(Self {
            email: credential.text("client_email").to_owned(),
            key: key.map_err(|reason| vec![InvalidField::new("credential.private_key", reason)])?,
            key_id: credential.text("private_key_id").to_owned(),
            scope,
            audience: (!is_google_endpoint(service))
                .then(|| format!("{}/", service.origin().ascii_serialization())),
            connections: net.new_http_connection_pool(),
            tokens: TokenCache::default(),
        })
    }

    async fn authorize(&self, mut request: HttpRequest, now: Timestamp) -> Result<HttpRequest, SendError> {
        let token = self.tokens.get_or_renew(self.fetch_token(now)).await?;
        request.headers.insert(AUTHORIZATION, token);
        Ok(request)
    }

    fn invalidate_rejected_token(&self, rejected: &HttpRequest) -> bool {
        self.audience.is_none() && self.tokens.invalidate(rejected.headers.get(AUTHORIZATION))
    }

    async fn fetch_token(&self, now: Timestamp) -> Result<(HeaderValue, Duration), SendError> {
        match &self.audience {
            Some(audience) => {
                let claims = serde_json::json!({ "sub": self.email, "aud": audience });
                Ok((oauth::bearer_header(&self.sign_jwt(claims, now)?)?, JWT_LIFETIME))
            }
            None => self.exchange_jwt_for_token(now).await,
        }
    }

    async fn exchange_jwt_for_token(&self, now: Timestamp) -> Result<(HeaderValue, Duration), SendError> {
        let claims = serde_json::json!({ "scope": self.scope, "aud": TOKEN_URL });
        let form = Serializer::new(String::new())
            .append_pair("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")
            .append_pair("assertion", &self.sign_jwt(claims, now)?)
            .finish();
        let url = endpoint::parse_http_url(TOKEN_URL).map_err(unsendable_error)?;
        let granted = oauth::request_token(&self.connections, &url, None, form).await;
        let (token, lifetime) = granted.map_err(|failed| failed.error)?;
        Ok((token, lifetime.min(JWT_LIFETIME)))
    }

    fn sign_jwt(&self, mut claims: serde_json::Value, now: Timestamp) -> Result<String, SendError> {
        let seconds = now.0 / 1_000_000;
        if let Some(claims) = claims.as_object_mut() {
            claims.insert("iss".to_owned(), self.email.as_str().into());
            claims.insert("iat".to_owned(), seconds.into());
            claims.insert("exp".to_owned(), (seconds + JWT_LIFETIME.as_secs()).into());
        }
        let key_id = Some(self.key_id.as_str()).filter(|id| !id.is_empty());
        let token = self.key.sign_token(key_id, &claims);
        token.ok_or_else(|| {
            unsendable_error("the token request could not be signed with the private key".to_owned())
        })
    }
}

/// Returns whether an endpoint belongs to Google and therefore requires Google's tokens. This includes Private Service
/// Connect endpoints.
fn is_google_endpoint(endpoint: &Url) -> bool {
    let host = endpoint.host_str().unwrap_or_default();
    endpoint.scheme() == "https" && host.ends_with(".googleapis.com")
}

fn unsendable_error(detail: String) -> SendError {
    SendError {
        fault: SendFault::Unsendable,
        detail,
    }
}

/// Returns the first `reason` in an error response such as `{"error":{"code":404,"errors":[{"reason":"notFound"…}]…}}`.
pub(crate) fn error_reason(response: &HttpResponse) -> Option<String> {
    #[derive(Deserialize)]
    struct ErrorResponse {
        error: ErrorBody,
    }
    #[derive(Deserialize)]
    struct ErrorBody {
        #[serde(default)]
        errors: Vec<ErrorDetail>,
    }
    #[derive(Deserialize)]
    struct ErrorDetail {
        reason: String,
    }
    if response.status.is_success() {
        return None;
    }
    let body: ErrorResponse = serde_json::from_slice(&response.excerpt).ok()?;
    let first = body.error.errors.into_iter().next()?;
    Some(first.reason.chars().take(64).collect())
}

/// The rules that classify the error `reason` values that Google's services have in common.
pub(crate) const RULES: &[OutcomeRule] = &[
    throttle_rule("rateLimitExceeded"),
    throttle_rule("userRateLimitExceeded"),
    throttle_rule("quotaExceeded"),
    rule_without_effect(
        RuleCondition::Code("backendError"),
        OutcomeClass::Transient(Cause::Server),
        "Google reported a temporary error",
    ),
    rule_without_effect(
        RuleCondition::Code("internalError"),
        OutcomeClass::Transient(Cause::Server),
        "Google reported an internal error",
    ),
];

const fn throttle_rule(reason: &'static str) -> OutcomeRule {
    OutcomeRule {
        condition: RuleCondition::Code(reason),
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: "the Google Cloud project exceeded a rate limit or quota",
        effects: RuleEffect::MinimumDelay,
    }
}
