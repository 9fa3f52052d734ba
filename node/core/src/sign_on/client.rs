//! The HTTP client for the provider. It limits the size of responses and follows no redirects.
//!
//! The address guard for deliveries does not apply, because the operator chose the provider, which is often internal.

use std::path::Path;

use pushrail_adapters::net::trust;
use reqwest::StatusCode;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::redirect::Policy;
use url::{Url, form_urlencoded};

use crate::config::sign_on::SignOnConfig;
use crate::sign_on::SetupError;
use crate::text_file;

/// The maximum size of a response. It fits an ID token and an access token with thousands of groups each.
const RESPONSE_BYTES_MAX: usize = 512 * 1024;

/// A request got no usable response.
#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error(transparent)]
    Failed(#[from] reqwest::Error),
    #[error("the response has the status {0}")]
    Status(StatusCode),
    #[error("the response is larger than {RESPONSE_BYTES_MAX} bytes")]
    TooLarge,
}

/// Sends requests to the provider. The caller limits their time.
pub(super) struct OidcHttpClient(reqwest::Client);

impl OidcHttpClient {
    pub(super) fn new(config: &SignOnConfig) -> Result<Self, SetupError> {
        let roots = config.ca_file.as_deref().map(load_certificates).transpose()?;
        let mut builder = reqwest::Client::builder()
            .tls_backend_preconfigured(trust::tls_config(roots.unwrap_or_default())?)
            .user_agent("pushrail")
            .redirect(Policy::none())
            // Sign-ins are rare, so a kept connection would often be dead by its next use.
            .pool_max_idle_per_host(0)
            .no_proxy();
        if let Some(proxy) = &config.proxy {
            builder = builder.proxy(reqwest::Proxy::all(format!("http://{proxy}"))?);
        }
        Ok(Self(builder.build()?))
    }

    /// Returns the body of a successful response to a GET request.
    pub(super) async fn get(&self, url: &Url, access_token: Option<&str>) -> Result<Vec<u8>, RequestError> {
        let mut request = self
            .0
            .get(url.clone())
            .header(ACCEPT, "application/json, */*;q=0.1");
        if let Some(token) = access_token {
            request = request.bearer_auth(token);
        }
        let response = request.send().await?;
        match response.status() {
            StatusCode::OK => read_limited_body(response).await,
            status => Err(RequestError::Status(status)),
        }
    }

    /// Posts a form, and returns the response's status and body. `login` is a client ID and its secret.
    pub(super) async fn post_form(
        &self,
        url: &Url,
        form: &[(&str, &str)],
        login: Option<(&str, &str)>,
    ) -> Result<(StatusCode, Vec<u8>), RequestError> {
        let body = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(form)
            .finish();
        let mut request = self
            .0
            .post(url.clone())
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(body);
        if let Some((client_id, secret)) = login {
            // OAuth encodes both parts, unlike ordinary basic authentication (RFC 6749, section 2.3.1).
            let encode = |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
            request = request.basic_auth(encode(client_id), Some(encode(secret)));
        }
        let response = request.send().await?;
        Ok((response.status(), read_limited_body(response).await?))
    }
}

async fn read_limited_body(mut response: reqwest::Response) -> Result<Vec<u8>, RequestError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(RequestError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

fn load_certificates(path: &Path) -> Result<Vec<Vec<u8>>, SetupError> {
    let file_error = |reason: String| SetupError::File {
        key: "sign_on.ca_file",
        path: path.to_owned(),
        reason,
    };
    let pem = text_file::read(path).map_err(|error| file_error(error.to_string()))?;
    let found = trust::parse_certificates(&pem)
        .ok()
        .filter(|found| !found.is_empty());
    found.ok_or_else(|| file_error("expected certificates in PEM format".to_owned()))
}
