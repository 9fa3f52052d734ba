//! HTTP requests for tests. Each uses its own connection, because nodes restart between requests.

use std::net::SocketAddr;

pub use reqwest::Method;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, RequestBuilder};

/// Sends a GET request; returns status and body.
pub async fn get(address: SocketAddr, path: &str) -> Result<(u16, String), String> {
    send(request(Method::GET, address, path)).await
}

/// Posts JSON; returns status and body.
pub async fn post_json(address: SocketAddr, path: &str, json: &str) -> Result<(u16, String), String> {
    let request = request(Method::POST, address, path).header("content-type", "application/json");
    send(request.body(json.to_owned())).await
}

/// Returns a builder for a request without TLS.
pub fn request(method: Method, address: SocketAddr, path: &str) -> RequestBuilder {
    let client = client().build().expect("an HTTP client");
    client.request(method, format!("http://{address}{path}"))
}

/// Sends a request; returns status and body.
pub async fn send(request: RequestBuilder) -> Result<(u16, String), String> {
    let response = request.send().await.map_err(|error| format!("{error:?}"))?;
    let status = response.status().as_u16();
    let body = response.text().await.map_err(|error| format!("{error:?}"))?;
    Ok((status, body))
}

/// Returns a builder for a client that uses no proxy, follows no redirects and trusts no certificate authority.
pub fn client() -> ClientBuilder {
    // Installing the crypto provider fails only if one is already installed, so ignore the error.
    rustls::crypto::ring::default_provider().install_default().ok();
    Client::builder()
        .no_proxy()
        .redirect(Policy::none())
        .tls_certs_only([])
}
