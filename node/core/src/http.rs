//! Serves the API over HTTP and JSON. Each request is translated using the API's HTTP bindings (`pushrail_api::http`)
//! and handled in-process by the same services as a gRPC request.

use std::io::Read;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{ALLOW, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use pushrail_adapters::fair_share::FairSharePermit;
use pushrail_api::http::{self, Binding, Found};
use pushrail_api::v1::Access;
use pushrail_api::{access, openapi, origin};
use serde_json::{Map, Value};
use url::form_urlencoded;

use crate::admission::body::{self, BodyFraming};
use crate::admission::{self, AdmissionControl};
use crate::http::problem::HttpProblem;
use crate::http::publish::PublishFormat;
use crate::operations::error::ApiError;

mod batch;
mod cloud_events;
mod compress;
pub(crate) mod discovery;
pub(crate) mod grpc;
pub(crate) mod problem;
mod publish;
mod typed;

/// The size limit for the body of a publish request. It fits a full batch with its payloads in base64.
const PUBLISH_BYTES_MAX: usize = 8 * 1024 * 1024;
/// A compressed body is decompressed in steps of this size, and is checked against its limits after each step.
const INFLATE_STEP_BYTES: u64 = 64 * 1024;

/// The path of the OpenAPI document.
const OPENAPI_PATH: &str = "/openapi.json";

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// The state of the HTTP API.
#[derive(Clone)]
pub(crate) struct HttpApi {
    services: Router,
    admission: AdmissionControl,
    /// Whether this port is reachable only from this machine.
    is_local: bool,
}

/// Builds the router of the HTTP API, which forwards requests to `services`.
pub(crate) fn router(services: Router, admission: AdmissionControl, is_local: bool) -> Router {
    let operations = HttpApi {
        services,
        admission,
        is_local,
    };
    Router::new().fallback(handle_request).with_state(operations)
}

/// Converts a gRPC error to an HTTP response.
pub(crate) fn status_to_response(status: &tonic::Status) -> axum::http::Response<String> {
    HttpProblem::from_status(status).into_http()
}

async fn handle_request(State(operations): State<HttpApi>, request: Request) -> Response {
    // Respond with a bare 404 to a gRPC client that connected to the HTTP port by mistake, because it cannot read an
    // error body.
    let content_type = request.headers().get(CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        return StatusCode::NOT_FOUND.into_response();
    }
    let accepts_gzip = compress::accepts_gzip(request.headers());
    let response = operations.route_request(request).await;
    let response = response.unwrap_or_else(HttpProblem::into_response);
    compress::maybe_compress(response, accepts_gzip).await
}

impl HttpApi {
    async fn route_request(&self, request: Request) -> Result<Response, HttpProblem> {
        origin::check(request.headers(), request.uri(), self.is_local).map_err(HttpProblem::cross_origin)?;
        let (mut parts, body) = request.into_parts();
        // Handle `HEAD` as `GET`. The HTTP server omits the response body.
        if parts.method == Method::HEAD {
            parts.method = Method::GET;
        }
        if parts.method == Method::GET && parts.uri.path() == OPENAPI_PATH {
            let content_type = [(CONTENT_TYPE, "application/json")];
            return Ok((content_type, openapi::text()).into_response());
        }
        let path = parts.uri.path().to_owned();
        let plain = publish::format_and_tenant_from_path(&path);
        if let (Some((form, tenant)), &Method::POST) = (&plain, &parts.method) {
            let (body, _share) = self
                .authorize_and_read_body(publish::grpc_method(*form, &parts), &mut parts, body)
                .await?;
            return match form {
                PublishFormat::Event => publish::publish_body(self, tenant, &parts, body).await,
                PublishFormat::Lines => batch::publish(self, tenant, &parts, &body).await,
            };
        }
        let (binding, fields) = match http::find(parts.method.as_str(), &path) {
            Found::Method(binding, fields) => (binding, fields),
            Found::Others(mut methods) => {
                methods.extend(plain.map(|_| "POST"));
                return Ok(method_not_allowed_response(&methods));
            }
            Found::Nothing if plain.is_some() => return Ok(method_not_allowed_response(&["POST"])),
            Found::Nothing => return Err(HttpProblem::no_such_path(&path)),
        };
        let query = parts.uri.query().unwrap_or_default().as_bytes();
        let query: Vec<(String, String)> = form_urlencoded::parse(query).into_owned().collect();
        http::check_query(&query).map_err(HttpProblem::invalid_json)?;
        let (bytes, _share) = self
            .authorize_and_read_body(&binding.grpc_path, &mut parts, body)
            .await?;
        let message = encode_request(binding, &parts.headers, fields, &query, &bytes)?;
        let json = self.call_json(binding, message, &parts).await?;
        Ok(json_response(&json))
    }

    /// Authorizes a request for the gRPC method at `path`, and then reads its body. The returned `FairSharePermit`
    /// reserves the request's memory, and must be kept until the call has finished.
    async fn authorize_and_read_body(
        &self,
        path: &str,
        parts: &mut Parts,
        body: Body,
    ) -> Result<(Bytes, FairSharePermit), HttpProblem> {
        let admitted = self.admission.admit(path, parts);
        let (admitted, mut share) = admitted.map_err(|status| HttpProblem::from_status(&status))?;
        parts.extensions.insert(admitted);
        let bytes_max = match access::method(path) {
            Some(method) if method.access != Access::Publish => admission::request_bytes_max(method),
            Some(_) | None => PUBLISH_BYTES_MAX,
        };
        let body = body::read_and_reserve_memory(body, BodyFraming::Http, bytes_max, Some(&mut share)).await;
        let body = decompress_body(
            &parts.headers,
            body.map_err(HttpProblem::from_body_error)?,
            bytes_max,
            &mut share,
        )?;
        Ok((body, share))
    }

    /// Calls a method, and returns its response as JSON.
    async fn call_json(&self, binding: &Binding, message: Bytes, from: &Parts) -> Result<Value, HttpProblem> {
        let response = self.call_encoded(&binding.grpc_path, message, from).await?;
        typed::response_to_json(&binding.grpc_path, &response)
            .or_else(|| binding.response(&response))
            .ok_or_else(HttpProblem::undecodable_response)
    }

    /// Calls a method, and returns its encoded response.
    async fn call_encoded(
        &self,
        grpc_path: &str,
        message: Bytes,
        from: &Parts,
    ) -> Result<Bytes, HttpProblem> {
        let response = grpc::call(self.services.clone(), grpc_path, message, None, from).await;
        response.map_err(|status| HttpProblem::from_status(&status))
    }
}

/// Converts a request to its method's protobuf message. `fields` are those from the URL's path.
fn encode_request(
    binding: &Binding,
    headers: &HeaderMap,
    fields: Vec<(&'static str, String)>,
    query: &[(String, String)],
    bytes: &Bytes,
) -> Result<Bytes, HttpProblem> {
    if query.is_empty()
        && let Ok(headers) = fields_from_headers(binding, headers, &Map::new())
        && let Some(message) = typed::parse_request(&binding.grpc_path, bytes, fields.iter().chain(&headers))
    {
        return Ok(message);
    }
    let body = match binding.document {
        Some(_) => Map::new(),
        None => parse_json_object(bytes)?,
    };
    let headers = fields_from_headers(binding, headers, &body)?;
    let message = binding.request(body, query, fields.into_iter().chain(headers));
    Ok(binding.with_document(message.map_err(HttpProblem::invalid_json)?, bytes))
}

fn method_not_allowed_response(methods: &[&str]) -> Response {
    let mut response = HttpProblem::method_not_allowed(methods).into_response();
    if let Ok(allowed) = HeaderValue::from_str(&methods.join(", ")) {
        response.headers_mut().insert(ALLOW, allowed);
    }
    response
}

/// Decompresses a body, and reserves the memory for the result in `share`.
fn decompress_body(
    headers: &HeaderMap,
    body: Bytes,
    bytes_max: usize,
    share: &mut FairSharePermit,
) -> Result<Bytes, HttpProblem> {
    let coding = headers.get(CONTENT_ENCODING).map(HeaderValue::as_bytes);
    match coding.unwrap_or_default().to_ascii_lowercase().as_slice() {
        b"" | b"identity" => return Ok(body),
        b"gzip" | b"x-gzip" => {}
        coding => {
            return Err(HttpProblem::unsupported_encoding(&String::from_utf8_lossy(
                coding,
            )));
        }
    }
    let mut decoder = MultiGzDecoder::new(&body[..]);
    let mut plain = Vec::new();
    loop {
        let read = decoder.by_ref().take(INFLATE_STEP_BYTES).read_to_end(&mut plain);
        match read.map_err(|error| {
            HttpProblem::invalid_field("", &format!("the body is not valid gzip: {error}"))
        })? {
            0 => return Ok(plain.into()),
            _ if plain.len() > bytes_max => {
                let bytes = plain.len();
                let limit = bytes_max;
                return Err(HttpProblem::from_body_error(ApiError::RequestTooLarge {
                    bytes,
                    limit,
                }));
            }
            bytes if !share.try_grow(bytes) => return Err(HttpProblem::from_body_error(body::BUSY)),
            _ => {}
        }
    }
}

/// Parses a JSON body. An empty body is treated as an empty object.
fn parse_json_object(body: &[u8]) -> Result<Map<String, Value>, HttpProblem> {
    if body.trim_ascii().is_empty() {
        return Ok(Map::new());
    }
    match pushrail_model::json::parse(body) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(HttpProblem::invalid_field("", "the body must be a JSON object")),
        Err(error) if error.is_data() => {
            Err(HttpProblem::invalid_field("", &format!("the body has {error}")))
        }
        Err(error) => Err(HttpProblem::invalid_field(
            "",
            &format!("the body is not valid JSON: {error}"),
        )),
    }
}

/// Returns the value of an optional header, which must not be empty.
fn optional_header(headers: &HeaderMap, name: &HeaderName) -> Result<Option<String>, HttpProblem> {
    match headers.get(name).map(HeaderValue::to_str) {
        None => Ok(None),
        Some(Ok(text)) if !text.is_empty() => Ok(Some(text.to_owned())),
        Some(_) => Err(HttpProblem::invalid_field(
            name.as_str(),
            "must be a non-empty string of visible ASCII characters",
        )),
    }
}

/// Converts the `Idempotency-Key` and `If-Match` headers to request fields.
fn fields_from_headers(
    binding: &Binding,
    headers: &HeaderMap,
    body: &Map<String, Value>,
) -> Result<Vec<(&'static str, String)>, HttpProblem> {
    let input = binding.input();
    let mut fields = Vec::new();
    if let Some(key) = optional_header(headers, &IDEMPOTENCY_KEY)? {
        let has_field = |name| input.get_field_by_name(name).is_some();
        if has_field("request_id") {
            if !body.contains_key("request_id") {
                fields.push(("request_id", key));
            }
        } else if has_field("event") {
            fields.push(("event.idempotency_key", key));
        }
    }
    if let Some(tag) = optional_header(headers, &IF_MATCH)?
        && !body.contains_key("version")
    {
        let version = tag.trim_start_matches("W/").trim_matches('"');
        let has_version = input.get_field_by_name("version").is_some();
        match (version, has_version || binding.method == "GET") {
            ("*", _) => {}
            (_, false) => {
                let reason = "not supported, because this call does not check the object's version";
                return Err(HttpProblem::invalid_field(IF_MATCH.as_str(), reason));
            }
            (_, true) if has_version => fields.push(("version", version.to_owned())),
            (_, true) => {}
        }
    }
    Ok(fields)
}

/// Builds a JSON response, with the object's version as its `ETag`.
fn json_response(json: &Value) -> Response {
    let version = json.as_object().and_then(|response| {
        let mut objects = response.values();
        objects.find_map(|object| object.get("version")?.as_u64())
    });
    let mut response = (StatusCode::OK, json.to_string()).into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(tag) = version.and_then(|version| HeaderValue::from_str(&format!("\"{version}\"")).ok()) {
        headers.insert(ETAG, tag);
    }
    response
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
