//! Calls a gRPC method in-process.

use axum::Router;
use axum::body::Body;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, Request};
use bytes::{BufMut as _, Bytes, BytesMut};
use http_body_util::BodyExt as _;
use pushrail_adapters::trace_forwarding::{TRACEPARENT, TRACESTATE};
use pushrail_api::{ACTOR, ACTOR_BIN};
use tonic::{Code, Status};
use tower_service::Service as _;

use crate::admission::body::GRPC_PREFIX_BYTES;
use crate::auth::sessions::SessionToken;

/// Calls a method with an encoded request, and returns the encoded response.
pub(crate) async fn call(
    mut services: Router,
    path: &str,
    message: Bytes,
    session: Option<SessionToken>,
    from: &Parts,
) -> Result<Bytes, Status> {
    let mut framed = BytesMut::with_capacity(GRPC_PREFIX_BYTES + message.len());
    framed.put_u8(0);
    framed
        .put_u32(u32::try_from(message.len()).map_err(|_| Status::out_of_range("the request is too large"))?);
    framed.put(message);
    let mut request = Request::new(Body::from(framed.freeze()));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = path
        .parse()
        .map_err(|_| Status::internal("invalid gRPC method path"))?;
    let headers = request.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(TE, HeaderValue::from_static("trailers"));
    for name in [ACTOR, ACTOR_BIN, AUTHORIZATION.as_str()] {
        if let Some(value) = from.headers.get(name) {
            headers.insert(name, value.clone());
        }
    }
    if from.headers.contains_key(TRACEPARENT) {
        for name in [TRACEPARENT, TRACESTATE] {
            for value in from.headers.get_all(name) {
                headers.append(name, value.clone());
            }
        }
    }
    // Copy the extensions, which hold the client's connection and address, and the result of any earlier authorization.
    request.extensions_mut().clone_from(&from.extensions);
    if let Some(session) = session {
        request.extensions_mut().insert(session);
    }
    let response = services.call(request).await;
    let (head, body) = match response {
        Ok(response) => response.into_parts(),
        Err(never) => match never {},
    };
    let failed = |status: Option<Status>| status.filter(|status| status.code() != Code::Ok);
    if let Some(status) = failed(Status::from_header_map(&head.headers)) {
        return Err(status);
    }
    let collected = body.collect().await;
    let collected = collected.map_err(|error| Status::internal(error.to_string()))?;
    let trailers = collected.trailers().cloned().unwrap_or_default();
    if let Some(status) = failed(Status::from_header_map(&trailers)) {
        return Err(status);
    }
    let response = collected.to_bytes();
    match response.len() {
        ..GRPC_PREFIX_BYTES => Err(Status::internal(
            "the node's internal gRPC response has no message",
        )),
        _ => Ok(response.slice(GRPC_PREFIX_BYTES..)),
    }
}
