//! Reads the body of an HTTP response, within limits on its size and time.

use std::time::Duration;

use bytes::BytesMut;
use http_body_util::BodyExt;
use tokio::time::{Instant, timeout_at};

use crate::http::excerpt;
use crate::http::exchange::RawResponse;
use crate::net::HttpResponse;
use crate::net::connect::RemoteAddress;

/// How much of a response is read beyond the excerpt so that its connection can be reused. If the response is longer,
/// the connection is closed.
const DRAIN_BYTES_MAX: usize = 64 * 1024;
/// The time limit for reading a response body. It is short, because the status has arrived and only the excerpt is
/// missing.
const BODY_TIME_MAX: Duration = Duration::from_secs(5);

pub(super) async fn read_response(response: RawResponse, deadline: Instant, needed: usize) -> HttpResponse {
    let (head, mut body) = response.into_parts();
    let status = head.status;
    let remote = head.extensions.get::<RemoteAddress>();
    let remote = remote
        .map(|RemoteAddress(remote)| remote.clone())
        .unwrap_or_default();
    let keep = excerpt::excerpt_bytes_max(status).max(needed);

    let deadline = deadline.min(Instant::now() + BODY_TIME_MAX);
    let mut excerpt = BytesMut::new();
    let mut excerpt_cut = false;
    let mut drained = 0;
    loop {
        let frame = match timeout_at(deadline, body.frame()).await {
            Ok(Some(Ok(frame))) => frame,
            Ok(None) => break,
            // The body failed or timed out. Dropping it closes its connection.
            Ok(Some(Err(_))) | Err(_) => {
                excerpt_cut = true;
                break;
            }
        };
        // Trailers are ignored.
        let Ok(chunk) = frame.into_data() else { continue };
        let room = keep - excerpt.len();
        let (kept, rest) = chunk.split_at(room.min(chunk.len()));
        excerpt.extend_from_slice(kept);
        excerpt_cut |= !rest.is_empty();
        drained += rest.len();
        if drained > DRAIN_BYTES_MAX {
            break;
        }
    }
    HttpResponse {
        status,
        version: head.version,
        headers: head.headers,
        excerpt: excerpt.freeze(),
        excerpt_cut,
        remote,
    }
}
