//! A test client for the console's forms and the HTTP API of one node. It uses no real browser; `tests/console` tests
//! the pages in Chromium.

use std::net::SocketAddr;

use harness::http::{self, Method};
use serde_json::Value;

/// An HTTP client for one node. It sends an API key or a session cookie, if it was given one.
#[derive(Clone)]
pub(crate) struct WebClient {
    address: SocketAddr,
    key: String,
    cookie: String,
}

impl WebClient {
    pub(crate) fn new(address: SocketAddr, key: &str) -> Self {
        Self {
            address,
            key: key.to_owned(),
            cookie: String::new(),
        }
    }

    /// Creates and opens a portal link for the tenant `acme`, and returns a client with the resulting session cookie.
    pub(crate) async fn open_portal(&self) -> Self {
        let link = self
            .call_api_ok("POST tenants/acme/portal-links", r#"{"role":"tenant"}"#)
            .await;
        let request = http::request(Method::GET, self.address, link["url"].as_str().unwrap());
        let response = request.send().await.unwrap();
        let cookie = response
            .headers()
            .get_all("set-cookie")
            .iter()
            .next_back()
            .unwrap();
        Self {
            cookie: cookie.to_str().unwrap().split(';').next().unwrap().to_owned(),
            ..Self::new(self.address, "")
        }
    }

    /// Calls the API. `call` is the method and the path below `/v1/`.
    pub(crate) async fn call_api(&self, call: &str, body: impl ToString) -> (u16, Value) {
        let (method, path) = call.split_once(' ').unwrap();
        let request = http::request(method.parse().unwrap(), self.address, &format!("/v1/{path}"))
            .header("content-type", "application/json")
            .bearer_auth(&self.key);
        let (status, text) = http::send(request.body(body.to_string())).await.unwrap();
        (status, serde_json::from_str(&text).unwrap())
    }

    /// Calls the API and expects success.
    pub(crate) async fn call_api_ok(&self, call: &str, body: impl ToString) -> Value {
        let (status, response) = self.call_api(call, body).await;
        assert_eq!(status, 200, "{call}: {response}");
        response
    }

    /// Gets a page of the tenant `acme`.
    pub(crate) async fn get_page(&self, page: &str) -> (u16, String) {
        let request = http::request(Method::GET, self.address, &format!("/console/t/acme/{page}"));
        http::send(request.header("cookie", &self.cookie)).await.unwrap()
    }

    /// Submits a console form for the tenant `acme`. If two fields have the same name, the later one is used.
    pub(crate) async fn post_form(&self, page: &str, fields: &[(String, String)]) -> (u16, String) {
        let mut encoder = reqwest::Url::parse("http://localhost/").unwrap();
        encoder.query_pairs_mut().extend_pairs(fields);
        let request = http::request(Method::POST, self.address, &format!("/console/t/acme/{page}"))
            .header("origin", format!("http://{}", self.address))
            .header("cookie", &self.cookie);
        let body = encoder.query().unwrap_or_default().to_owned();
        http::send(request.body(body)).await.unwrap()
    }
}
