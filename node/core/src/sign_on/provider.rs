//! The requests of OpenID Connect: discovery, the exchange of an authorization code, the signing keys and UserInfo.

use openidconnect::core::{
    CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreJsonWebKeySet, CoreProviderMetadata,
    CoreRequestTokenError, CoreTokenResponse,
};
use openidconnect::{
    AuthType, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointMaybeSet, EndpointNotSet,
    EndpointSet, Nonce, OAuth2TokenResponse as _, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, Scope,
    TokenResponse as _,
};
use pushrail_model::json;
use url::Url;

use crate::config::mask::MASK;
use crate::config::sign_on::{ClientAuthentication, SignOnConfig, is_https_or_loopback};
use crate::sign_on::claims::{self, OidcIdentity};
use crate::sign_on::client::{OidcHttpClient, RequestError};
use crate::sign_on::error::ProviderError;
use crate::sign_on::pending::PendingSignIn;
use crate::telemetry::error_chain;

const ACTION_DISCOVER: &str = "read the provider's configuration";
const ACTION_EXCHANGE: &str = "exchange the authorization code";
const ACTION_FETCH_KEYS: &str = "read the provider's signing keys";
const ACTION_USER_INFO: &str = "read the groups from the UserInfo endpoint";

/// The library's client, with the endpoints that discovery can provide.
type OidcClient = CoreClient<
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// The provider, for the duration of one step of a sign-in.
pub(super) struct OidcProvider<'a> {
    config: &'a SignOnConfig,
    client: &'a OidcHttpClient,
    metadata: Box<CoreProviderMetadata>,
}

impl<'a> OidcProvider<'a> {
    /// Reads the provider's discovery document.
    pub(super) async fn discover(
        config: &'a SignOnConfig,
        client: &'a OidcHttpClient,
    ) -> Result<Self, ProviderError> {
        let mut url = config.issuer.clone();
        let path = config.issuer.path().trim_end_matches('/');
        url.set_path(&format!("{path}/.well-known/openid-configuration"));
        let document = client.get(&url, None).await;
        let document = document.map_err(|error| ProviderError::new(ACTION_DISCOVER, &error))?;
        Ok(Self {
            config,
            client,
            metadata: parse_metadata(&document, &config.issuer)?,
        })
    }

    /// Returns the URL at which the provider asks the person to sign in.
    pub(super) fn authorization_url(&self, pending: &PendingSignIn) -> String {
        let state = pending.state.clone();
        let nonce = pending.nonce.clone();
        let verifier = PkceCodeVerifier::new(pending.verifier.clone());
        let (url, _, _) = self
            .build_oidc_client(None)
            .authorize_url(
                CoreAuthenticationFlow::AuthorizationCode,
                move || CsrfToken::new(state),
                move || Nonce::new(nonce),
            )
            .add_scopes(self.config.scopes.iter().cloned().map(Scope::new))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .url();
        url.into()
    }

    /// Exchanges an authorization code for the verified identity of the person who signed in.
    pub(super) async fn fetch_identity(
        &self,
        code: &str,
        secret: &str,
        pending: &PendingSignIn,
    ) -> Result<OidcIdentity, ProviderError> {
        let tokens = self.exchange_code(code, secret, pending).await?;
        let id_token = tokens.id_token();
        let id_token = id_token
            .ok_or_else(|| ProviderError::with_reason(ACTION_EXCHANGE, "the response has no ID token"))?;
        // Order: read the keys after the token, so that they include a key that the provider has just begun to use.
        let keys = self.client.get(self.metadata.jwks_uri().url(), None).await;
        let keys = keys.map_err(|error| ProviderError::new(ACTION_FETCH_KEYS, &error))?;
        let keys: CoreJsonWebKeySet =
            serde_json::from_slice(&keys).map_err(|error| ProviderError::new(ACTION_FETCH_KEYS, &error))?;
        let issuer = self.metadata.issuer();
        let verified =
            claims::verify_id_token(id_token, issuer, &self.config.client_id, keys, &pending.nonce)?;
        let mut identity = claims::parse_identity(&verified, &self.config.groups_claim)?;

        // Some providers, such as Okta, leave the groups out of an ID token that comes with an access token.
        if identity.groups.is_none()
            && !identity.has_too_many_groups
            && let Some(endpoint) = self.metadata.userinfo_endpoint()
        {
            let access_token = tokens.access_token().secret().as_str();
            let body = self.client.get(endpoint.url(), Some(access_token)).await;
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

    async fn exchange_code(
        &self,
        code: &str,
        secret: &str,
        pending: &PendingSignIn,
    ) -> Result<CoreTokenResponse, ProviderError> {
        let protocol = self.build_oidc_client(Some(ClientSecret::new(secret.to_owned())));
        let request = protocol
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .map_err(|error| ProviderError::new(ACTION_EXCHANGE, &error))?
            .set_pkce_verifier(PkceCodeVerifier::new(pending.verifier.clone()));
        request.request_async(self.client).await.map_err(|error| {
            // A provider may quote the request in its error. The secret is masked first, because the visitor chooses
            // the code, and could choose a part of the secret.
            let reason = [secret, pending.verifier.as_str(), code]
                .into_iter()
                .fold(describe_token_error(&error), |reason, hidden| {
                    reason.replacen(hidden, MASK, 8)
                });
            ProviderError::with_reason(ACTION_EXCHANGE, &reason)
        })
    }

    fn build_oidc_client(&self, secret: Option<ClientSecret>) -> Box<OidcClient> {
        let offered = self.metadata.token_endpoint_auth_methods_supported();
        let offers = |method: CoreClientAuthMethod| offered.is_some_and(|offered| offered.contains(&method));
        let has_only_post = offers(CoreClientAuthMethod::ClientSecretPost)
            && !offers(CoreClientAuthMethod::ClientSecretBasic);
        let authentication = match self.config.client_authentication {
            ClientAuthentication::Post => AuthType::RequestBody,
            ClientAuthentication::Auto if has_only_post => AuthType::RequestBody,
            ClientAuthentication::Auto | ClientAuthentication::Basic => AuthType::BasicAuth,
        };
        let client_id = ClientId::new(self.config.client_id.clone());
        let protocol = CoreClient::from_provider_metadata((*self.metadata).clone(), client_id, secret)
            .set_redirect_uri(RedirectUrl::from_url(self.config.redirect_url.clone()))
            .set_auth_type(authentication);
        Box::new(protocol)
    }
}

/// Parses a discovery document, and checks that it belongs to `issuer` and has only protected endpoints.
pub(super) fn parse_metadata(
    document: &[u8],
    issuer: &Url,
) -> Result<Box<CoreProviderMetadata>, ProviderError> {
    let metadata: Box<CoreProviderMetadata> =
        serde_json::from_slice(document).map_err(|error| ProviderError::new(ACTION_DISCOVER, &error))?;
    // Providers differ in whether their issuer ends with a slash, and both forms lead to the same document. ID tokens
    // must still match the document's form exactly.
    let declared_issuer = metadata.issuer().url();
    if declared_issuer.as_str().trim_end_matches('/') != issuer.as_str().trim_end_matches('/') {
        let reason = format!("sign_on.issuer is {issuer}, but the provider's issuer is {declared_issuer}");
        return Err(ProviderError::with_reason(ACTION_DISCOVER, &reason));
    }
    let endpoints = [
        Some(metadata.authorization_endpoint().url()),
        Some(metadata.jwks_uri().url()),
        metadata.token_endpoint().map(|endpoint| endpoint.url()),
        metadata.userinfo_endpoint().map(|endpoint| endpoint.url()),
    ];
    let is_allowed =
        |url: &Url| url.scheme() == "https" || (issuer.scheme() == "http" && is_https_or_loopback(url));
    if let Some(url) = endpoints.into_iter().flatten().find(|url| !is_allowed(url)) {
        let reason = format!("an endpoint does not use HTTPS: {url}");
        return Err(ProviderError::with_reason(ACTION_DISCOVER, &reason));
    }
    Ok(metadata)
}

/// Describes a failed exchange without quoting a successful response, which contains tokens.
fn describe_token_error(error: &CoreRequestTokenError<RequestError>) -> String {
    let CoreRequestTokenError::Parse(cause, _) = error else {
        return error_chain(error);
    };
    if cause.to_string().contains("updated_at") {
        // Auth0 sends this claim of the scope `profile` as a string.
        "the ID token's claim updated_at is not a number; remove profile from sign_on.scopes".to_owned()
    } else {
        format!(
            "the response or its ID token is malformed (at `{}`)",
            cause.path()
        )
    }
}
