//! Builds the test receiver's HTTP responses. Each URL path has a script (`ResponseScript`) that chooses the response.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use axum::response::Response;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::response_script::ScriptedResponse;

/// Responds to a request. If the answer is to hold the request, the response waits until the test releases it. When the
/// receiver stops, all waiting requests complete.
pub(crate) async fn respond(
    reply: ScriptedResponse,
    mut released: watch::Receiver<bool>,
    stop: CancellationToken,
) -> Response {
    match reply {
        ScriptedResponse::Status {
            status,
            headers,
            body,
        } => {
            let mut response = response(status, Body::from(body));
            for (name, value) in headers {
                response
                    .headers_mut()
                    .insert(name, value.parse().expect("a header of a script"));
            }
            response
        }
        ScriptedResponse::Delayed { status, after } => {
            // The response is the same whether the delay elapses or the receiver stops.
            drop(tokio::time::timeout(after, stop.cancelled()).await);
            response(status, Body::empty())
        }
        ScriptedResponse::Hold(status) => {
            tokio::select! {
                _ = released.wait_for(|released| *released) => response(status, Body::empty()),
                () = stop.cancelled() => response(503, Body::empty()),
            }
        }
        ScriptedResponse::Endless { status, pause } => response(status, endless_body(pause, stop)),
        // A panic in the handler makes the server drop the connection.
        ScriptedResponse::HangUp => std::panic::resume_unwind(Box::new("hung up")),
    }
}

fn response(status: u16, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(status).expect("a status of a script");
    response
}

fn endless_body(pause: Duration, stop: CancellationToken) -> Body {
    let chunks = futures::stream::unfold((), move |()| {
        let stop = stop.clone();
        async move {
            match tokio::time::timeout(pause, stop.cancelled()).await {
                Err(_) => Some((Ok::<_, std::io::Error>(Bytes::from_static(&[b'x'; 4096])), ())),
                Ok(()) => None,
            }
        }
    });
    Body::from_stream(chunks)
}
