//! Reads from Svix's API. The import sends only `GET` requests, so it changes nothing in Svix.
//!
//! Redirects are not followed, so that the token is sent only to the server that the user named.

use std::collections::BTreeSet;
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderValue, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode, Url};
use serde::de::{DeserializeOwned, IgnoredAny};

use super::objects::{
    Application, Endpoint, EndpointDetails, EndpointHeaders, EndpointSecret, EventType, Page, Transformation,
};
use crate::error::{CliError, ExitKind};

/// The time limit for one request, including its response body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response body. It is larger than a page of endpoints with the longest URLs that Svix allows.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// The maximum number of objects in a list, which stops a server that returns pages without end.
const OBJECTS_MAX: usize = 1_000_000;
/// The number of retries after a network error, or after a response with the status 429 or 5xx.
const RETRIES: u32 = 5;
/// The delay before the first retry. It doubles with each retry.
const DELAY_FIRST: Duration = Duration::from_millis(250);
/// The longest delay that a `Retry-After` header can request.
const DELAY_MAX: Duration = Duration::from_secs(60);

/// A client of one Svix server.
pub(super) struct SvixClient {
    client: Client,
    base: Url,
    authorization: HeaderValue,
}

struct SvixResponse {
    status: StatusCode,
    retry_after: Option<Duration>,
    /// The body, or `None` if it exceeds [`RESPONSE_BYTES_MAX`].
    body: Option<Vec<u8>>,
}

impl SvixClient {
    /// Validates the URL and the token, without connecting.
    pub(super) fn new(from: &str, token: &str) -> Result<Self, CliError> {
        let is_server = |url: &Url| {
            matches!(url.scheme(), "http" | "https") && url.username().is_empty() && url.password().is_none()
        };
        let base = Url::parse(from).ok().filter(is_server).ok_or_else(|| {
            let reason =
                "--from must be an http or https URL without a user name, such as https://api.eu.svix.com";
            CliError::usage("import from Svix", reason)
        })?;
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            let reason = "--token-file must contain only the token, without `Bearer` or other text";
            return Err(CliError::usage("import from Svix", reason));
        }
        let mut authorization = HeaderValue::from_str(&format!("Bearer {token}"))
            .map_err(|error| CliError::usage("use the Svix token", error.to_string()))?;
        authorization.set_sensitive(true);

        // Installing the crypto provider fails only if one is already installed.
        drop(rustls::crypto::ring::default_provider().install_default());
        let mut builder = Client::builder()
            .redirect(Policy::none())
            .timeout(REQUEST_TIMEOUT)
            .user_agent(concat!("Pushrail/", env!("CARGO_PKG_VERSION")));
        if base.scheme() == "http" {
            // Do not load the system's certificate authorities, because that fails on a system that has none.
            builder = builder.tls_certs_only([]);
        }
        let client = builder
            .build()
            .map_err(|error| CliError::new("connect to Svix", root_cause(&error)))?;
        Ok(Self {
            client,
            base,
            authorization,
        })
    }

    /// Returns the event types that are not archived.
    pub(super) async fn list_event_types(&self) -> Result<Vec<EventType>, CliError> {
        // The pages are short, because they include the schemas.
        self.list_all(&["event-type"], &[("limit", "25"), ("with_content", "true")])
            .await
    }

    /// Returns all applications.
    pub(super) async fn list_applications(&self) -> Result<Vec<Application>, CliError> {
        self.list_all(&["app"], &[("limit", "250")]).await
    }

    /// Returns the application with this UID or ID.
    pub(super) async fn get_application(&self, name: &str) -> Result<Application, CliError> {
        self.get(&self.url(&["app", name])).await
    }

    /// Returns the endpoints of an application.
    pub(super) async fn list_endpoints(&self, application: &str) -> Result<Vec<Endpoint>, CliError> {
        self.list_all(&["app", application, "endpoint"], &[("limit", "250")])
            .await
    }

    /// Returns an endpoint's secret, headers and other details.
    pub(super) async fn get_endpoint_details(
        &self,
        application: &str,
        endpoint: &str,
    ) -> Result<EndpointDetails, CliError> {
        let url = |part: &str| self.url(&["app", application, "endpoint", endpoint, part]);
        let secret: EndpointSecret = self.get(&url("secret")).await?;
        let headers: EndpointHeaders = self.get(&url("headers")).await?;
        let transformation: Option<Transformation> =
            self.get_optional_feature(&url("transformation")).await?;
        let oauth: Option<IgnoredAny> = self.get_optional_feature(&url("oauth")).await?;
        let mtls: Option<IgnoredAny> = self.get_optional_feature(&url("mtls")).await?;
        Ok(EndpointDetails {
            secret: secret.key,
            headers,
            transformation: transformation.unwrap_or_default(),
            uses_oauth: oauth.is_some(),
            uses_mtls: mtls.is_some(),
        })
    }

    async fn list_all<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<Vec<T>, CliError> {
        let mut first = self.url(path);
        first.query_pairs_mut().extend_pairs(query);
        let mut url = first.clone();
        let mut objects = Vec::new();
        let mut iterators = BTreeSet::new();
        loop {
            let page: Page<T> = self.get(&url).await?;
            objects.extend(page.data);
            if objects.len().max(iterators.len()) > OBJECTS_MAX {
                let reason = format!("the list has more than {OBJECTS_MAX} entries");
                return Err(read_failed_error(&url, reason));
            }
            if page.done {
                return Ok(objects);
            }
            let Some(iterator) = page.iterator.filter(|next| iterators.insert(next.clone())) else {
                return Err(read_failed_error(
                    &url,
                    "the list is incomplete, but has no next page",
                ));
            };
            url.clone_from(&first);
            url.query_pairs_mut().append_pair("iterator", &iterator);
        }
    }

    async fn get<T: DeserializeOwned>(&self, url: &Url) -> Result<T, CliError> {
        parse_response(url, self.send(url).await?)
    }

    /// Reads the settings of an optional feature. Returns `None` if the server, the plan or the endpoint lacks it.
    async fn get_optional_feature<T: DeserializeOwned>(&self, url: &Url) -> Result<Option<T>, CliError> {
        let response = self.send(url).await?;
        if matches!(response.status.as_u16(), 403..=405 | 501) {
            return Ok(None);
        }
        parse_response(url, response).map(Some)
    }

    /// Sends a request, and retries it after transient failures.
    async fn send(&self, url: &Url) -> Result<SvixResponse, CliError> {
        for retry in 0..RETRIES {
            let requested = match self.send_once(url).await {
                Ok(response) if !is_transient(response.status) => return Ok(response),
                Ok(response) => response.retry_after,
                Err(_) => None,
            };
            let delay = requested.unwrap_or(DELAY_FIRST * 2_u32.pow(retry));
            tokio::time::sleep(delay.min(DELAY_MAX)).await;
        }
        let last = self.send_once(url).await;
        last.map_err(|error| read_failed_error(url, root_cause(&error)).with_exit_kind(ExitKind::Unavailable))
    }

    async fn send_once(&self, url: &Url) -> Result<SvixResponse, reqwest::Error> {
        let request = self.client.get(url.clone());
        let mut response = request
            .header(AUTHORIZATION, self.authorization.clone())
            .send()
            .await?;
        let retry_after = response.headers().get(RETRY_AFTER);
        let seconds = retry_after.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        let mut body = Vec::new();
        while body.len() <= RESPONSE_BYTES_MAX
            && let Some(chunk) = response.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }
        Ok(SvixResponse {
            status: response.status(),
            retry_after: seconds.map(Duration::from_secs),
            body: (body.len() <= RESPONSE_BYTES_MAX).then_some(body),
        })
    }

    fn url(&self, path: &[&str]) -> Url {
        let mut url = self.base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(["api", "v1"]).extend(path);
        }
        url
    }
}

fn is_transient(status: StatusCode) -> bool {
    matches!(status.as_u16(), 429 | 500 | 502..=599)
}

fn parse_response<T: DeserializeOwned>(url: &Url, response: SvixResponse) -> Result<T, CliError> {
    let status = response.status;
    if !status.is_success() {
        let error = read_failed_error(url, format!("the server responded with {status}"));
        return Err(match status.as_u16() {
            401 | 403 => error
                .with_exit_kind(ExitKind::NotAllowed)
                .with_advice("use an API token of the Svix environment, and the URL of its region"),
            404 => error.with_exit_kind(ExitKind::NotFound).with_advice(
                "check that the object exists, and that --from is the server's URL without /api/v1",
            ),
            _ if is_transient(status) => error.with_exit_kind(ExitKind::Unavailable),
            _ => error,
        });
    }
    let Some(body) = response.body else {
        let reason = format!("the response exceeds {} MiB", RESPONSE_BYTES_MAX >> 20);
        return Err(read_failed_error(url, reason));
    };
    // The parser's message is not shown, because it can quote a secret from the response.
    serde_json::from_slice(&body).map_err(|error| {
        let position = format!("line {}, column {}", error.line(), error.column());
        read_failed_error(
            url,
            format!("the response is not in the format of Svix's API ({position})"),
        )
    })
}

fn read_failed_error(url: &Url, reason: impl Into<String>) -> CliError {
    CliError::new(format!("read {} from Svix", url.path()), reason)
}

/// Returns the innermost cause of an error, such as "Connection refused".
fn root_cause(error: &reqwest::Error) -> String {
    let mut innermost: &dyn std::error::Error = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}
