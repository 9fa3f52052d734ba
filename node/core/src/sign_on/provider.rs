//! The authorization code flow: the redirect to the provider, the exchange of the code, the signing keys and UserInfo.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::CoreJsonWebKeySet;
use pushrail_model::json;
use reqwest::StatusCode;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::config::mask::MASK;
use crate::config::sign_on::{ClientAuthentication, SignOnConfig};
use crate::sign_on::claims::{self, OidcIdentity};
use crate::sign_on::client::OidcHttpClient;
use crate::sign_on::discovery::{ProviderMetadata, is_same_issuer};
use crate::sign_on::error::ProviderError;
use crate::sign_on::id_token::{self, ExpectedClaims};
use crate::sign_on::now_seconds;
use crate::sign_on::pending::PendingSignIn;

const ACTION_EXCHANGE: &str = "exchange the authorization code";
const ACTION_FETCH_KEYS: &str = "read the provider's signing keys";
const ACTION_USER_INFO: &str = "read the groups from the UserInfo endpoint";

/// Returns the URL at which the provider asks the person to sign in.
pub(super) fn authorization_url(mut endpoint: Url, config: &SignOnConfig, pending: &PendingSignIn) -> String {
    let scopes = format!("openid {}", config.scopes.join(" "));
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&pending.verifier));
    endpoint.query_pairs_mut().extend_pairs([
        ("response_type", "code"),
        ("client_id", config.client_id.as_str()),
        ("state", pending.state.as_str()),
        ("code_challenge", challenge.as_str()),
        ("code_challenge_method", "S256"),
        ("redirect_uri", config.redirect_url.as_str()),
        ("scope", scopes.trim_end()),
        ("nonce", pending.nonce.as_str()),
    ]);
    endpoint.into()
}

/// The provider, for the duration of one callback.
pub(super) struct OidcProvider<'a> {
    pub(super) config: &'a SignOnConfig,
    pub(super) client: &'a OidcHttpClient,
    pub(super) metadata: ProviderMetadata,
}

impl OidcProvider<'_> {
    /// Checks the callback's parameter `iss`, so that another provider's code is never sent to this one (RFC 9207).
    pub(super) fn check_callback_issuer(&self, found: Option<&str>) -> Result<(), ProviderError> {
        let issuer = &self.metadata.issuer;
        if found.map_or(!self.metadata.sends_issuer_in_callback, |found| {
            is_same_issuer(issuer, found)
        }) {
            return Ok(());
        }
        let found = found.unwrap_or_default();
        let reason = format!("its parameter iss must be {issuer}, got `{found}`");
        Err(ProviderError::with_reason("verify the callback", &reason))
    }

    /// Exchanges an authorization code for the verified identity of the person who signed in.
    pub(super) async fn fetch_identity(
        &self,
        code: &str,
        secret: &str,
        pending: &PendingSignIn,
    ) -> Result<OidcIdentity, ProviderError> {
        let tokens = self.exchange_code(code, secret, pending).await?;
        let id_token = read_token(&tokens, "id_token")?;
        // Order: read the keys after the token, so that they include a key that the provider has just begun to use.
        let keys = self.client.get(&self.metadata.jwks_uri, None).await;
        let keys = keys.map_err(|error| ProviderError::new(ACTION_FETCH_KEYS, &error))?;
        let keys: CoreJsonWebKeySet =
            serde_json::from_slice(&keys).map_err(|error| ProviderError::new(ACTION_FETCH_KEYS, &error))?;
        let expected = ExpectedClaims {
            issuer: &self.metadata.issuer,
            client_id: &self.config.client_id,
            nonce: &pending.nonce,
            now_seconds: now_seconds(),
        };
        let verified = id_token::verify(id_token, &keys, &expected)
            .map_err(|reason| ProviderError::with_reason("verify the ID token", &reason))?;
        let mut identity = claims::parse_identity(&verified, &self.config.groups_claim)?;

        // Some providers, such as Okta, leave the groups out of an ID token that comes with an access token.
        if identity.groups.is_none()
            && !identity.has_too_many_groups
            && let Some(endpoint) = &self.metadata.userinfo_endpoint
        {
            let access_token = read_token(&tokens, "access_token")?;
            let body = self.client.get(endpoint, Some(access_token)).await;
            let body = body.map_err(|error| ProviderError::new(ACTION_USER_INFO, &error))?;
            let user_info =
                json::parse_object(body).map_err(|error| ProviderError::new(ACTION_USER_INFO, &error))?;
            let user_info = claims::parse_identity(&user_info, &self.config.groups_claim)?;
            if user_info.subject != identity.subject {
                return Err(ProviderError::with_reason(
                    ACTION_USER_INFO,
                    "its subject differs from the ID token's",
                ));
            }
            identity.groups = user_info.groups;
            if identity.email.is_empty() {
                identity.email = user_info.email;
            }
        }
        Ok(identity)
    }

    /// Returns the token endpoint's response. An error never quotes a successful response, which contains tokens.
    async fn exchange_code(
        &self,
        code: &str,
        secret: &str,
        pending: &PendingSignIn,
    ) -> Result<Value, ProviderError> {
        let client_id = self.config.client_id.as_str();
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", pending.verifier.as_str()),
            ("redirect_uri", self.config.redirect_url.as_str()),
        ];
        let login = match self.config.client_authentication {
            ClientAuthentication::Post => None,
            ClientAuthentication::Auto if self.metadata.needs_secret_in_body => None,
            ClientAuthentication::Auto | ClientAuthentication::Basic => Some((client_id, secret)),
        };
        if login.is_none() {
            form.extend([("client_id", client_id), ("client_secret", secret)]);
        }
        let response = self
            .client
            .post_form(&self.metadata.token_endpoint, &form, login)
            .await;
        let (status, body) = response.map_err(|error| ProviderError::new(ACTION_EXCHANGE, &error))?;
        let body = json::parse(body).unwrap_or_default();
        let reason = match body["error"].as_str() {
            _ if status == StatusCode::OK && body["id_token"].is_string() => return Ok(body),
            Some(error) => format!(
                "{error}: {}",
                body["error_description"].as_str().unwrap_or("no description")
            ),
            None => format!("the response has the status {status}, and has no ID token in JSON"),
        };
        // A provider may quote the request in its error. The secret is masked first, because the visitor chooses the
        // code, and could choose a part of the secret.
        let reason = [secret, pending.verifier.as_str(), code]
            .into_iter()
            .fold(reason, |reason, hidden| reason.replacen(hidden, MASK, 8));
        Err(ProviderError::with_reason(ACTION_EXCHANGE, &reason))
    }
}

fn read_token<'a>(response: &'a Value, name: &str) -> Result<&'a str, ProviderError> {
    let missing = || ProviderError::with_reason(ACTION_EXCHANGE, &format!("the response has no {name}"));
    response[name].as_str().ok_or_else(missing)
}
