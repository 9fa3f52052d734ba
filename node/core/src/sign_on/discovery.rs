//! Reads the provider's discovery document. Fields that Pushrail does not use are ignored, whatever they contain.

use pushrail_model::json;
use serde_json::Value;
use url::Url;

use crate::config::sign_on::{GOOGLE_ISSUER, is_https_or_loopback};
use crate::sign_on::client::OidcHttpClient;
use crate::sign_on::error::ProviderError;

const ACTION_DISCOVER: &str = "read the provider's configuration";

/// The provider's configuration.
pub(super) struct ProviderMetadata {
    /// The issuer, exactly as the provider writes it.
    pub(super) issuer: String,
    pub(super) authorization_endpoint: Url,
    pub(super) token_endpoint: Url,
    pub(super) jwks_uri: Url,
    pub(super) userinfo_endpoint: Option<Url>,
    /// Whether the provider accepts the client secret only in the request's body.
    pub(super) needs_secret_in_body: bool,
    /// Whether the provider names itself in every callback (RFC 9207).
    pub(super) sends_issuer_in_callback: bool,
}

impl ProviderMetadata {
    pub(super) async fn fetch(client: &OidcHttpClient, issuer: &Url) -> Result<Self, ProviderError> {
        let mut url = issuer.clone();
        let path = issuer.path().trim_end_matches('/');
        url.set_path(&format!("{path}/.well-known/openid-configuration"));
        let document = client.get(&url, None).await;
        let document = document.map_err(|error| ProviderError::new(ACTION_DISCOVER, &error))?;
        Self::parse(&document, issuer).map_err(|reason| ProviderError::with_reason(ACTION_DISCOVER, &reason))
    }

    /// Parses a discovery document, and checks that it belongs to `issuer` and has only protected endpoints.
    pub(super) fn parse(document: &[u8], issuer: &Url) -> Result<Self, String> {
        let document = Value::Object(json::parse_object(document).map_err(|error| error.to_string())?);
        let text = |name: &str| document[name].as_str().unwrap_or_default();
        let url = |name: &str| {
            Url::parse(text(name)).map_err(|_| format!("{name} must be a URL, got {}", document[name]))
        };
        // Providers differ in whether their issuer ends with a slash, and both forms lead to the same document. ID
        // tokens must still match the document's form exactly.
        let declared = url("issuer")?;
        if declared.as_str().trim_end_matches('/') != issuer.as_str().trim_end_matches('/') {
            return Err(format!(
                "sign_on.issuer is {issuer}, but the provider's issuer is {declared}"
            ));
        }
        let endpoint = |name: &str| {
            let url = url(name)?;
            if url.scheme() == "https" || (issuer.scheme() == "http" && is_https_or_loopback(&url)) {
                Ok(url)
            } else {
                Err(format!("{name} does not use HTTPS: {url}"))
            }
        };
        let methods = document["token_endpoint_auth_methods_supported"].as_array();
        let offers = |method: &str| methods.is_some_and(|methods| methods.contains(&method.into()));
        Ok(Self {
            issuer: text("issuer").to_owned(),
            authorization_endpoint: endpoint("authorization_endpoint")?,
            token_endpoint: endpoint("token_endpoint")?,
            jwks_uri: endpoint("jwks_uri")?,
            userinfo_endpoint: match text("userinfo_endpoint") {
                "" => None,
                _ => Some(endpoint("userinfo_endpoint")?),
            },
            needs_secret_in_body: offers("client_secret_post") && !offers("client_secret_basic"),
            sends_issuer_in_callback: document["authorization_response_iss_parameter_supported"].as_bool()
                == Some(true),
        })
    }
}

/// Whether `found` identifies `issuer`. Google documents that it may omit the scheme, which no other provider may do.
pub(super) fn is_same_issuer(issuer: &str, found: &str) -> bool {
    found == issuer || (issuer == GOOGLE_ISSUER && issuer.strip_prefix("https://") == Some(found))
}
