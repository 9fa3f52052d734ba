//! Builds the error response for plaintext requests to a port that requires TLS.

use std::collections::HashMap;

use axum::http::Response;
use axum::http::header::HOST;
use axum::http::request::Parts;
use pushrail_api::NODE_HEADER;
use pushrail_api::reasons::TLS_REQUIRED;
use pushrail_api::{Accepted, failure};
use pushrail_model::ids::NodeId;
use pushrail_raft::tls::reject::is_grpc;
use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::http;

/// A port for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientPort {
    Grpc,
    Http,
}

impl ClientPort {
    /// Returns the port's label in metrics.
    pub(super) fn metric_label(self) -> &'static str {
        match self {
            Self::Grpc => "client",
            Self::Http => "http",
        }
    }
}

/// Returns the error response to a plaintext request. If the request uses the protocol that the port serves (gRPC or
/// HTTP), the response includes this node's id. Other nodes can then check that a new member's addresses lead to that
/// member, without having to trust its certificate.
pub(super) fn reject_plaintext(request: &Parts, node: NodeId, port: ClientPort) -> Response<String> {
    let host = request.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = request.uri.authority().map(|host| host.as_str()).or(host);
    let status = tls_required_status(host.unwrap_or("HOST:PORT"));
    let (mut response, fitting) = if is_grpc(request) {
        (status.into_http(), ClientPort::Grpc)
    } else {
        (http::status_to_response(&status), ClientPort::Http)
    };
    if port == fitting {
        response.headers_mut().insert(NODE_HEADER, node.0.into());
    }
    response
}

fn tls_required_status(host: &str) -> Status {
    let accepted = HashMap::from([(failure::ACCEPTED.to_owned(), Accepted::No.as_str().to_owned())]);
    let details = ErrorDetails::with_error_info(TLS_REQUIRED.name, failure::DOMAIN, accepted);
    let message = format!("this port requires TLS; use https://{host}");
    Status::with_error_details(TLS_REQUIRED.code, message, details)
}

#[cfg(test)]
mod tests {
    use axum::http::{Request, StatusCode};

    use super::*;

    #[test]
    fn plaintext_rejection_names_https_url() {
        let send_request = |content_type: &str| {
            let request = Request::get("/v1/tenants")
                .header(HOST, "events.example.com:7402")
                .header("content-type", content_type);
            reject_plaintext(
                &request.body(()).unwrap().into_parts().0,
                NodeId(2),
                ClientPort::Grpc,
            )
        };

        let http = send_request("application/json");
        let grpc = send_request("application/grpc");

        assert_eq!(http.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert!(
            http.body().contains("use https://events.example.com:7402"),
            "{http:?}"
        );
        let status = Status::from_header_map(grpc.headers()).unwrap();
        assert_eq!(failure::reason(&status).as_deref(), Some("TLS_REQUIRED"));
        assert_eq!(failure::accepted(&status), Some(Accepted::No));
        assert!(status.message().contains("use https://events.example.com:7402"));
        assert_eq!(failure::refused_by(&status), Some(2));
        assert_eq!(http.headers().get(NODE_HEADER), None, "it is not the HTTP port");
    }
}
