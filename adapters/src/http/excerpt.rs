//! Turns the start of a response body into a readable excerpt, decompressing it if necessary. [`crate::http`] applies
//! this to every response before it is recorded or shown. The functions are pure.

use std::io::Read;

use bytes::Bytes;
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::StatusCode;
use http::header::CONTENT_ENCODING;
use pushrail_model::limits;

use crate::net::HttpResponse;

/// Returns how many bytes of a body are kept, whether or not it is compressed.
pub(crate) fn excerpt_bytes_max(status: StatusCode) -> usize {
    if status.is_success() {
        limits::EXCERPT_DELIVERED_BYTES_MAX
    } else {
        limits::EXCERPT_FAILED_BYTES_MAX
    }
}

/// Truncates the excerpt to its limit, dropping the bytes that were only read to interpret the response.
pub(crate) fn truncate(response: &mut HttpResponse) {
    let max = excerpt_bytes_max(response.status);
    if response.excerpt.len() > max {
        response.excerpt.truncate(max);
        response.excerpt_cut = true;
    }
}

/// Decompresses the response's excerpt, up to `needed` bytes or the usual limit, whichever is larger. A body that is
/// binary or cannot be decompressed is replaced with `(not text)`.
pub(crate) fn decode_body_excerpt(response: &mut HttpResponse, needed: usize) {
    let max = excerpt_bytes_max(response.status).max(needed);
    let packed = &response.excerpt;
    let coding = response.headers.get(CONTENT_ENCODING);
    let coding = coding.map(|coding| coding.as_bytes().to_ascii_lowercase());
    let plain = match coding.as_deref().unwrap_or_default() {
        b"" | b"identity" => Some((packed.clone(), false)),
        // Some receivers declare an encoding that they did not apply.
        _ if str::from_utf8(packed).is_ok() => Some((packed.clone(), false)),
        b"gzip" | b"x-gzip" => read_prefix(MultiGzDecoder::new(&packed[..]), max),
        // The standard requires a zlib header, but many servers omit it.
        b"deflate" => read_prefix(ZlibDecoder::new(&packed[..]), max)
            .or_else(|| read_prefix(DeflateDecoder::new(&packed[..]), max)),
        _ => None,
    };
    match plain.filter(|(plain, _)| is_text(plain)) {
        Some((text, truncated)) => {
            response.excerpt = text;
            response.excerpt_cut |= truncated;
        }
        None => {
            response.excerpt = Bytes::from_static(b"(not text)");
            response.excerpt_cut = false;
        }
    }
}

/// Reads up to `max` bytes, and returns them with a flag that is set if they are not the whole body. If the body is
/// truncated, returns the part that could be read. Returns `None` if nothing can be read.
fn read_prefix(plain: impl Read, max: usize) -> Option<(Bytes, bool)> {
    let mut bytes = Vec::new();
    let is_whole = plain.take(max as u64 + 1).read_to_end(&mut bytes).is_ok();
    let truncated = !is_whole || bytes.len() > max;
    bytes.truncate(max);
    (is_whole || !bytes.is_empty()).then(|| (bytes.into(), truncated))
}

/// Returns whether the bytes look like text. They may use a charset other than UTF-8, or end within a character.
fn is_text(bytes: &[u8]) -> bool {
    let is_odd = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    str::from_utf8(bytes).is_ok() || !bytes.iter().any(is_odd)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};
    use http::{HeaderMap, Version};

    use super::*;

    fn gzip(plain: &[u8]) -> Vec<u8> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(plain).unwrap();
        packed.finish().unwrap()
    }

    /// Returns the excerpt of a 500 response with this body, and whether it was truncated.
    fn error_excerpt(coding: &str, body: &[u8]) -> (Bytes, bool) {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_ENCODING, coding.parse().unwrap());
        let mut response = HttpResponse {
            status: StatusCode::INTERNAL_SERVER_ERROR,
            version: Version::HTTP_11,
            headers,
            excerpt: Bytes::copy_from_slice(body),
            excerpt_cut: false,
            remote: String::new(),
        };
        decode_body_excerpt(&mut response, 0);
        (response.excerpt, response.excerpt_cut)
    }

    #[test]
    fn decompresses_body_for_excerpt() {
        let message = "no such order, señor".as_bytes();
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::default());
        zlib.write_all(message).unwrap();
        let mut deflate = DeflateEncoder::new(Vec::new(), Compression::default());
        deflate.write_all(message).unwrap();
        for (coding, body) in [
            ("gzip", gzip(message)),
            ("X-GZip", gzip(message)),
            ("deflate", zlib.finish().unwrap()),
            ("deflate", deflate.finish().unwrap()),
            ("identity", message.to_vec()),
            // These bodies do not have the declared encoding.
            ("gzip", message.to_vec()),
            ("br", message.to_vec()),
        ] {
            assert_eq!(
                error_excerpt(coding, &body),
                (Bytes::from_static(message), false),
                "{coding}"
            );
        }
        assert_eq!(error_excerpt("gzip", &gzip(b"")), (Bytes::new(), false));
        assert_eq!(error_excerpt("gzip", b""), (Bytes::new(), false));
        assert_eq!(
            error_excerpt("", b"se\xf1or"),
            (Bytes::from_static(b"se\xf1or"), false)
        );
    }

    #[test]
    fn reports_unreadable_body() {
        for (coding, body) in [
            ("br", &b"\x0b\x02\x80hello\x03"[..]),
            ("zstd", b"\x28\xb5\x2f\xfd\x04\x00"),
            ("gzip, br", b"\x0b\x02\x80hello\x03"),
            ("gzip", b"\x1f\x8b\x08"),
            ("gzip", &gzip(b"\x89PNG\r\n\x1a\n\0")),
            ("", b"\x89PNG\r\n\x1a\n\0"),
        ] {
            let (text, truncated) = error_excerpt(coding, body);
            assert_eq!(
                (text, truncated),
                (Bytes::from_static(b"(not text)"), false),
                "{coding}"
            );
        }
    }

    #[test]
    fn keeps_prefix_of_large_or_truncated_body() {
        let bomb = gzip(&vec![b'x'; 8 * 1024 * 1024]);
        let (text, truncated) = error_excerpt("gzip", &bomb);
        assert!(truncated && text == vec![b'x'; limits::EXCERPT_FAILED_BYTES_MAX]);

        let lines: String = (0..1000).map(|line| format!("line {line}\n")).collect();
        let packed = gzip(lines.as_bytes());
        let (text, truncated) = error_excerpt("gzip", &packed[..packed.len() / 2]);
        assert!(
            truncated && text.len() > 100 && lines.as_bytes().starts_with(&text),
            "{text:?}"
        );
    }
}
