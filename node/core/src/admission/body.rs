//! Reads a request's body within limits of size, time and memory.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _};
use http_body_util::BodyExt as _;
use pushrail_adapters::fair_share::FairSharePermit;
use tokio::time::{Instant, timeout_at};

use crate::operations::error::ApiError;

/// The size of the prefix of a gRPC message, which consists of a compression flag and the message's length.
pub(crate) const GRPC_PREFIX_BYTES: usize = 5;
/// The error for a request that does not fit in the caller's share of the node's memory.
pub(crate) const BUSY: ApiError = ApiError::Busy {
    resource: "requests in flight (the requests of one tenant or key can total at most 128 MiB)",
};
/// The longest time for which a client may send nothing in the middle of a body. The time limit for the whole body is
/// this duration plus the time that the body would take at `BYTES_PER_SECOND_MIN`.
const PAUSE_MAX: Duration = Duration::from_secs(10);
const BYTES_PER_SECOND_MIN: usize = 32 * 1024;

/// How a body declares its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BodyFraming {
    /// The length is in the optional `content-length` header.
    Http,
    /// The length is in a prefix at the start of the body. The prefix does not count towards the size limit.
    Grpc,
}

/// Reads a body, and reserves memory for it in `share`. If the request declares the body's length, that length is
/// checked against the limits before the rest of the body arrives.
pub(crate) async fn read_and_reserve_memory(
    mut body: Body,
    framing: BodyFraming,
    bytes_max: usize,
    mut share: Option<&mut FairSharePermit>,
) -> Result<Bytes, ApiError> {
    let prefix = if framing == BodyFraming::Grpc {
        GRPC_PREFIX_BYTES
    } else {
        0
    };
    let mut reserved = 0;
    let mut reserve = |bytes: usize| {
        if bytes > prefix + bytes_max {
            return Err(ApiError::RequestTooLarge {
                bytes: bytes - prefix,
                limit: bytes_max,
            });
        }
        if bytes > reserved
            && share
                .as_mut()
                .is_some_and(|share| !share.try_grow(bytes - reserved))
        {
            return Err(BUSY);
        }
        reserved = reserved.max(bytes);
        Ok(())
    };
    let mut declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    reserve(declared)?;
    let started_at = Instant::now();
    // Most bodies arrive in one piece, which needs no copy.
    let mut single_chunk = Bytes::new();
    let mut joined = Vec::new();
    loop {
        let received = single_chunk.len() + joined.len();
        let time_allowance = Duration::from_secs((received / BYTES_PER_SECOND_MIN) as u64);
        let deadline = (started_at + time_allowance).min(Instant::now()) + PAUSE_MAX;
        let frame = match timeout_at(deadline, body.frame()).await {
            Ok(None) if joined.is_empty() => return Ok(single_chunk),
            Ok(None) => return Ok(joined.into()),
            Ok(Some(Ok(frame))) => frame,
            Ok(Some(Err(_))) => {
                return Err(ApiError::invalid(
                    "request",
                    "the body is incomplete or malformed",
                ));
            }
            Err(_) => return Err(ApiError::RequestTimeout { received }),
        };
        let Ok(data) = frame.into_data() else { continue };
        reserve(received + data.len())?;
        if received == 0 {
            single_chunk = data;
        } else {
            joined.reserve(declared.saturating_sub(joined.len()));
            joined.extend_from_slice(&std::mem::take(&mut single_chunk));
            joined.extend_from_slice(&data);
        }
        let start = if joined.is_empty() {
            &single_chunk[..]
        } else {
            &joined
        };
        if let (BodyFraming::Grpc, Some([_, length @ ..])) =
            (framing, start.first_chunk::<GRPC_PREFIX_BYTES>())
        {
            declared = prefix + u32::from_be_bytes(*length) as usize;
            reserve(declared)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt as _, stream};
    use pushrail_adapters::fair_share::FairShareLimiter;

    use super::*;

    /// Returns a body that yields `chunks`. After the last piece, the body ends if `ends` is true, and otherwise stalls
    /// forever.
    fn chunked_body(chunks: &[&'static [u8]], ends: bool) -> Body {
        let chunks = stream::iter(chunks.to_vec()).map(Ok::<_, std::io::Error>);
        Body::from_stream(chunks.chain(stream::pending().take(usize::from(!ends))))
    }

    #[tokio::test]
    async fn joins_body_chunks() {
        let chunks = chunked_body(&[b"\0\0", b"\0\0\x03a", b"", b"bc"], true);

        let read = read_and_reserve_memory(chunks, BodyFraming::Grpc, 3, None).await;

        assert_eq!(read.unwrap(), &b"\0\0\0\0\x03abc"[..]);
    }

    #[tokio::test]
    async fn rejects_oversized_body_early() {
        let mut share = FairShareLimiter::new(10).try_acquire("acme", 1).unwrap();

        let declared = read_and_reserve_memory(
            chunked_body(&[b"\0\0\0", b"\0\x09"], false),
            BodyFraming::Grpc,
            8,
            None,
        )
        .await;
        let streamed = read_and_reserve_memory(
            chunked_body(&[b"12345", b"6789"], false),
            BodyFraming::Http,
            8,
            None,
        )
        .await;
        let no_room = read_and_reserve_memory(
            chunked_body(&[b"12345"], false),
            BodyFraming::Http,
            8,
            Some(&mut share),
        )
        .await;

        let too_large = Err(ApiError::RequestTooLarge { bytes: 9, limit: 8 });
        assert_eq!(
            [declared, streamed, no_room],
            [too_large.clone(), too_large, Err(BUSY)]
        );
    }
}
