//! Requests OAuth 2.0 access tokens from a provider, and implements the client credentials grant.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use url::Url;
use url::form_urlencoded::{Serializer, byte_serialize};

use crate::adapter::SendFault;
use crate::auth::tokens::{self, TokenCache};
use crate::http::AGENT;
use crate::http::redact::SecretRedactor;
use crate::net::{HttpConnectionPool, HttpRequest, OutboundNetwork, SendError, client_certificate};
use crate::retry_statuses;
use crate::settings::InvalidField;
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::spec::{FieldRequirement, FieldSpec};

mod parameters;

/// The maximum number of bytes to read from a token response.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// The lifetime of a token whose response has no valid `expires_in`.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(3600);
const LIFETIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// The `token_url` setting of an OAuth client.
pub(crate) const TOKEN_URL: FieldSpec = FieldSpec {
    name: "token_url",
    form: ValueType::Url,
    presence: FieldRequirement::Default(""),
    docs: "The token endpoint for the OAuth 2.0 client credentials grant. If set, Pushrail gets an access token from \
         this URL and sends it as a bearer token in the `authorization` header of each request.",
    example: "https://login.example.com/oauth2/token",
};
pub(crate) const SCOPE: FieldSpec = FieldSpec {
    name: "scope",
    form: ValueType::Text(ValueType::FREE_TEXT),
    presence: FieldRequirement::Default(""),
    docs: "The scopes to request for the OAuth access token, separated by spaces.",
    example: "events.write",
};
pub(crate) const AUDIENCE: FieldSpec = FieldSpec {
    name: "audience",
    form: ValueType::Text(ValueType::FREE_TEXT),
    presence: FieldRequirement::Default(""),
    docs: "The audience to request for the OAuth access token, if the identity provider needs one.",
    example: "https://api.example.com",
};
pub(crate) const TOKEN_PARAMETERS: FieldSpec = FieldSpec {
    name: "token_parameters",
    form: ValueType::Map(parameters::MEMBERS),
    presence: FieldRequirement::Default("{}"),
    docs: "Extra parameters for the OAuth token request, such as `resource`. They are not secret, and cannot replace \
         the grant type or the client's id and secret.",
    example: r#"{"resource":"https://api.example.com"}"#,
};
/// The `client_id` field of an OAuth client's credential.
pub(crate) const CLIENT_ID: FieldSpec = FieldSpec {
    name: "client_id",
    form: ValueType::Text(ValueType::FREE_TEXT),
    presence: FieldRequirement::Default(""),
    docs: "The OAuth client's id. Required with `token_url`.",
    example: "pushrail",
};
pub(crate) const CLIENT_SECRET: FieldSpec = FieldSpec {
    name: "client_secret",
    form: ValueType::Secret(ValueType::FREE_TEXT),
    presence: FieldRequirement::Default(""),
    docs: "The OAuth client's secret. Required with `token_url`, unless the identity provider authenticates the client \
         by its `client_certificate`.",
    example: "kq2Vr8sWbN",
};

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    #[serde(default, deserialize_with = "pushrail_model::json::deserialize")]
    expires_in: Value,
}

/// A failed token request.
pub(crate) struct TokenFailure {
    pub(crate) error: SendError,
    /// The status of the response, if there was one.
    status: Option<StatusCode>,
}

impl From<SendError> for TokenFailure {
    fn from(error: SendError) -> Self {
        Self { error, status: None }
    }
}

impl TokenFailure {
    /// Returns whether the provider may have rejected the way in which the secret was sent. Some providers do so with
    /// a 2xx status and a body of their own design.
    fn may_reject_auth_style(&self) -> bool {
        tokens::is_permanent_rejection(&self.error) || self.status.is_some_and(|status| status.is_success())
    }
}

/// Requests a token, and returns its `authorization` header and its lifetime.
pub(crate) async fn request_token(
    connections: &HttpConnectionPool,
    url: &Url,
    proof: Option<HeaderValue>,
    form: String,
) -> Result<(HeaderValue, Duration), TokenFailure> {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
    headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("application/x-www-form-urlencoded"),
    );
    headers.extend(proof.map(|proof| (AUTHORIZATION, proof)));
    let redactor = SecretRedactor::from_headers(&headers);
    let request = HttpRequest {
        method: Method::POST,
        url: url.clone(),
        headers,
        body: Bytes::from(form),
    };
    let response = connections
        .send(request, RESPONSE_BYTES_MAX)
        .await
        .map_err(tokens::describe_network_error)?;
    if response.status.is_success()
        && let Ok(token) = serde_json::from_slice::<TokenResponse>(&response.excerpt)
        && !token.access_token.trim().is_empty()
        && let Ok(header) = bearer_header(&token.access_token)
    {
        return Ok((header, parse_lifetime(&token.expires_in)));
    }
    let body = redactor.redact_body(&response.excerpt, response.excerpt_cut);
    let body = pushrail_model::json::parse_object(body).unwrap_or_default();
    let [code, description] =
        ["error", "error_description"].map(|name| body.get(name).and_then(Value::as_str).unwrap_or_default());
    let mut error = tokens::classify_error(response.status, format!("{code} {description}").trim());
    if response.status.is_success() && !is_denial_code(code) {
        error.fault = SendFault::Code(tokens::UNAVAILABLE.to_owned());
    }
    Err(TokenFailure {
        error,
        status: Some(response.status),
    })
}

/// Returns whether an error is shaped like OAuth's codes, such as `invalid_client`, and does not describe an outage.
/// In a 2xx response, any other text may come from a gateway.
fn is_denial_code(code: &str) -> bool {
    const OUTAGE_WORDS: [&str; 5] = ["gateway", "internal", "server", "timeout", "unavailable"];
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
    code.contains('_')
        && code
            .split('_')
            .all(|word| is_word(word) && !OUTAGE_WORDS.contains(&word))
}

/// Builds the `authorization` header for a token.
pub(crate) fn bearer_header(token: &str) -> Result<HeaderValue, SendError> {
    sensitive_header(format!("Bearer {token}"))
}

fn sensitive_header(text: String) -> Result<HeaderValue, SendError> {
    let mut value = HeaderValue::try_from(text).map_err(|_| SendError {
        fault: SendFault::Unsendable,
        detail: "the OAuth access token is not a valid header value".to_owned(),
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Parses `expires_in`, which some providers send as a string.
pub(crate) fn parse_lifetime(expires_in: &Value) -> Duration {
    let seconds = expires_in
        .as_f64()
        .or_else(|| expires_in.as_str()?.trim().parse().ok());
    let lifetime = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    lifetime.unwrap_or(LIFETIME_DEFAULT).min(LIFETIME_MAX)
}

/// An OAuth client and its current token.
pub(crate) struct OAuthClient {
    url: Url,
    id: String,
    secret: String,
    /// The body of a token request.
    form: String,
    /// Whether the client's id and secret are sent in the form body, because the provider does not support HTTP Basic
    /// authentication.
    sends_secret_in_form: AtomicBool,
    /// The destination's `retry_statuses`, which also apply to the provider's responses.
    retry_statuses: Vec<RangeInclusive<u16>>,
    connections: HttpConnectionPool,
    tokens: TokenCache<HeaderValue>,
}

impl OAuthClient {
    /// Creates the client, or returns `None` if the settings have no `token_url`.
    pub(crate) fn from_config(
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Option<Self>, Vec<InvalidField>> {
        let settings = &config.settings;
        let credential = &config.credential;
        let Some(url) = settings.url(TOKEN_URL.name) else {
            if settings.map(TOKEN_PARAMETERS.name).is_empty() {
                return Ok(None);
            }
            let reason = "applies only with `settings.token_url`";
            return Err(vec![InvalidField::new("settings.token_parameters", reason)]);
        };
        let missing = [CLIENT_ID.name, CLIENT_SECRET.name].into_iter();
        let is_optional =
            |name: &str| name == CLIENT_SECRET.name && client_certificate::is_configured(credential);
        let missing = missing.filter(|name| credential.text(name).is_empty() && !is_optional(name));
        let missing = missing.map(|name| {
            let reason = "required with `settings.token_url`; set it with `destinations rotate`";
            InvalidField::new(format!("credential.{name}"), reason)
        });
        let missing: Vec<_> = missing.collect();
        if !missing.is_empty() {
            return Err(missing);
        }
        Ok(Some(Self {
            url: url.clone(),
            id: credential.text(CLIENT_ID.name).to_owned(),
            secret: credential.text(CLIENT_SECRET.name).to_owned(),
            form: parameters::build_form_body(settings)?,
            sends_secret_in_form: AtomicBool::new(false),
            retry_statuses: retry_statuses::parse_status_ranges(settings.text(retry_statuses::FIELD.name))
                .unwrap_or_default(),
            connections: net.new_http_connection_pool(),
            tokens: TokenCache::default(),
        }))
    }

    /// Adds a bearer token to the request if the destination has an OAuth client.
    pub(crate) async fn authorize(
        this: Option<&Self>,
        mut request: HttpRequest,
    ) -> Result<HttpRequest, SendError> {
        if let Some(client) = this {
            request
                .headers
                .insert(AUTHORIZATION, client.bearer_token().await?);
        }
        Ok(request)
    }

    /// Returns `Bearer`, followed by a valid access token.
    pub(crate) async fn bearer_token(&self) -> Result<HeaderValue, SendError> {
        self.tokens.get_or_renew(self.fetch_token()).await
    }

    /// Returns whether [`Self::bearer`] would return this value without renewing it.
    pub(crate) fn is_bearer_token_current(&self, bearer: &HeaderValue) -> bool {
        self.tokens.is_current(bearer)
    }

    /// Discards the token of a rejected request, and returns whether the request can be resent with a new token.
    pub(crate) fn invalidate_rejected_token(&self, rejected: &HttpRequest) -> bool {
        self.invalidate_bearer(rejected.headers.get(AUTHORIZATION))
    }

    /// Discards a rejected result of [`Self::bearer`], and returns whether the next call returns a new token.
    pub(crate) fn invalidate_bearer(&self, rejected: Option<&HeaderValue>) -> bool {
        self.tokens.invalidate(rejected)
    }

    async fn fetch_token(&self) -> Result<(HeaderValue, Duration), SendError> {
        // A client that authenticates with its certificate sends only its id (RFC 8705, section 2).
        if self.secret.is_empty() {
            let id = Serializer::new(String::new())
                .append_pair("client_id", &self.id)
                .finish();
            let result =
                request_token(&self.connections, &self.url, None, format!("{}&{id}", self.form)).await;
            return result.map_err(|failed| self.apply_retry_statuses(failed));
        }
        let in_form = self.sends_secret_in_form.load(Ordering::Relaxed);
        let first = match self.fetch_token_with_auth_style(in_form).await {
            Err(failed) if failed.may_reject_auth_style() => self.apply_retry_statuses(failed),
            result => return result.map_err(|failed| failed.error),
        };
        let second = match self.fetch_token_with_auth_style(!in_form).await {
            Ok(token) => {
                self.sends_secret_in_form.store(!in_form, Ordering::Relaxed);
                return Ok(token);
            }
            Err(failed) => self.apply_retry_statuses(failed),
        };
        // The provider may accept the secret only with HTTP Basic, or only in the form body. The failure is therefore
        // permanent only if both requests were denied.
        Err(if tokens::is_permanent_rejection(&second) {
            first
        } else {
            second
        })
    }

    fn apply_retry_statuses(&self, TokenFailure { mut error, status }: TokenFailure) -> SendError {
        if status.is_some_and(|status| {
            self.retry_statuses
                .iter()
                .any(|range| range.contains(&status.as_u16()))
        }) {
            error.fault = SendFault::Code(tokens::UNAVAILABLE.to_owned());
        }
        error
    }

    async fn fetch_token_with_auth_style(
        &self,
        in_form: bool,
    ) -> Result<(HeaderValue, Duration), TokenFailure> {
        let (proof, form) = if in_form {
            let proof = Serializer::new(String::new())
                .append_pair("client_id", &self.id)
                .append_pair("client_secret", &self.secret)
                .finish();
            (None, format!("{}&{proof}", self.form))
        } else {
            let encode = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
            let pair = STANDARD.encode(format!("{}:{}", encode(&self.id), encode(&self.secret)));
            (
                Some(sensitive_header(format!("Basic {pair}"))?),
                self.form.clone(),
            )
        };
        let result = request_token(&self.connections, &self.url, proof, form).await;
        // Mask the client secret, because some providers repeat the request in their error message.
        result.map_err(|mut failed| {
            failed.error.detail = failed.error.detail.replace(&self.secret, "***");
            failed
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parses_expires_in_as_number_or_string() {
        for (input, seconds) in [
            (json!(60), 60),
            (json!(60.0), 60),
            (json!("3599"), 3599),
            (json!(0), 0),
            (Value::Null, 3600),
            (json!(-1), 3600),
            (json!("soon"), 3600),
            (json!(31_536_000), 604_800),
        ] {
            assert_eq!(parse_lifetime(&input), Duration::from_secs(seconds), "{input}");
        }
    }
}
