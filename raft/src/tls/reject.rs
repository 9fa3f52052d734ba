//! Responds to plaintext clients on a TLS-only port with an explanatory error instead of a broken connection.

use std::convert::Infallible;

use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use tokio::net::TcpStream;

/// A function that builds the error response to a plaintext request.
pub type RejectionHandler = dyn Fn(&Parts) -> Response<String> + Send + Sync;

/// Whether a request is a gRPC call, which needs its error as a gRPC status.
pub fn is_grpc(request: &Parts) -> bool {
    let content_type = request.headers.get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Rejects every request on an HTTP/1.1 or HTTP/2 connection until it closes.
pub(super) async fn serve_rejections(stream: TcpStream, rejection: &RejectionHandler) {
    let service = service_fn(move |request: Request<Incoming>| {
        let response = rejection(&request.into_parts().0);
        async move { Ok::<_, Infallible>(response) }
    });
    let served = Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        tracing::debug!(error, "failed to respond to a plaintext request");
    }
}
