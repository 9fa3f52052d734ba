//! Compresses responses with gzip if the caller accepts it and compression is worthwhile.

use std::io::{self, Write as _};

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, ETAG, VARY};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

/// Responses shorter than this are not compressed, because they fit in one packet anyway.
const BYTES_MIN: u64 = 1400;
/// Responses of at least this size are compressed on a blocking thread, so that they do not delay other calls.
const INLINE_BYTES_MAX: usize = 64 * 1024;

/// Whether a request accepts gzip (RFC 9110, 12.5.3).
pub(super) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).into_iter();
    let codings = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    let weights = codings.filter_map(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = weight.trim().strip_prefix("q=")?.parse::<f32>().ok()?;
        let name = name.trim().to_ascii_lowercase();
        // An explicit coding takes precedence over `*`.
        matches!(name.as_str(), "gzip" | "x-gzip" | "*").then_some((name != "*", weight))
    });
    weights
        .max_by_key(|(is_named, _)| *is_named)
        .is_some_and(|(_, weight)| weight > 0.0)
}

/// Returns the response, compressed if that makes it shorter.
pub(super) async fn maybe_compress(response: Response, accepts_gzip: bool) -> Response {
    let length = response.body().size_hint().exact();
    if length.is_none_or(|bytes| bytes < BYTES_MIN) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    head.headers
        .insert(VARY, HeaderValue::from_static("accept-encoding"));
    if !accepts_gzip {
        return Response::from_parts(head, body);
    }
    let Ok(plain) = to_bytes(body, usize::MAX).await else {
        return Response::from_parts(head, Body::empty());
    };
    let packed = match plain.len() {
        ..INLINE_BYTES_MAX => gzip(&plain).ok(),
        _ => {
            let plain = plain.clone();
            let packed = tokio::task::spawn_blocking(move || gzip(&plain)).await;
            packed.ok().and_then(Result::ok)
        }
    };
    let Some(packed) = packed.filter(|packed| packed.len() < plain.len()) else {
        return Response::from_parts(head, Body::from(plain));
    };
    head.headers.remove(CONTENT_LENGTH);
    head.headers
        .insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    // Make the ETag weak. A strong ETag promises identical bytes, and the compressed body differs from the uncompressed
    // one.
    if let Some(tag) = head.headers.get(ETAG).and_then(|tag| tag.to_str().ok())
        && let Ok(weak) = HeaderValue::from_str(&format!("W/{tag}"))
    {
        head.headers.insert(ETAG, weak);
    }
    Response::from_parts(head, Body::from(packed))
}

fn gzip(plain: &Bytes) -> io::Result<Bytes> {
    let mut gzip = GzEncoder::new(Vec::with_capacity(plain.len() / 4), Compression::fast());
    gzip.write_all(plain)?;
    gzip.finish().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use axum::response::IntoResponse as _;
    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn accepts_gzip_by_name_or_wildcard() {
        for (header, accepts) in [
            ("gzip, deflate, br", true),
            ("br, X-GZip ; q=0.5", true),
            ("*", true),
            ("gzip;q=0, *", false),
            ("*;q=0, gzip", true),
            ("gzip;q=0", false),
            ("br", false),
            ("", false),
        ] {
            let headers = [(ACCEPT_ENCODING, HeaderValue::from_static(header))];
            assert_eq!(accepts_gzip(&headers.into_iter().collect()), accepts, "{header}");
        }
        assert!(!accepts_gzip(&HeaderMap::new()));
    }

    #[tokio::test]
    async fn compresses_only_when_worthwhile() {
        let large = "[1,2,3]".repeat(20_000);
        let medium = "[1,2,3]".repeat(300);
        for (text, accepts, is_compressed) in [
            (large.as_str(), true, true),
            (&large, false, false),
            (&medium, true, true),
            ("[1,2,3]", true, false),
        ] {
            let response = ([(ETAG, "\"7\"")], text.to_owned()).into_response();

            let (head, body) = maybe_compress(response, accepts).await.into_parts();

            let body = to_bytes(body, usize::MAX).await.unwrap();
            assert_eq!(head.headers.contains_key(CONTENT_ENCODING), is_compressed);
            assert_eq!(head.headers.contains_key(VARY), text.len() > 1400);
            assert_eq!(
                head.headers[ETAG],
                if is_compressed { "W/\"7\"" } else { "\"7\"" }
            );
            let mut plain = String::new();
            if is_compressed {
                GzDecoder::new(&body[..]).read_to_string(&mut plain).unwrap();
            } else {
                plain.push_str(std::str::from_utf8(&body).unwrap());
            }
            assert_eq!(plain, text);
        }
    }
}
