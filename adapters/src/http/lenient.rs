//! Parses the start of an HTTP/1 response that the HTTP client rejected as malformed. As in browsers, a readable status
//! line is accepted regardless of what follows it. [`crate::http::exchange`] uses this parser when a request fails
//! after some of the response has arrived. The functions are pure.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use memchr::memchr;

/// Parses the response at the start of `bytes`, with as much of its headers and body as has arrived.
pub(crate) fn parse_response(bytes: &[u8]) -> Option<Response<Bytes>> {
    let mut rest = bytes;
    loop {
        let status = parse_status_line(next_line(&mut rest)?)?;
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = status;
        while let Some(line) = next_line(&mut rest).filter(|line| !line.is_empty()) {
            if let Some((name, value)) = parse_header(line) {
                response.headers_mut().append(name, value);
            }
        }
        // A 1xx response is only an interim one, so continue with the next.
        if !status.is_informational() {
            *response.body_mut() = Bytes::copy_from_slice(rest);
            return Some(response);
        }
    }
}

/// Consumes one complete line, and returns it without its line ending.
fn next_line<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let Some(end) = memchr(b'\n', rest) else {
        // Discard an incomplete line, which is neither a header nor part of the body.
        *rest = &[];
        return None;
    };
    let (line, after) = rest.split_at(end + 1);
    *rest = after;
    Some(line.trim_ascii_end())
}

/// Parses a status line such as `HTTP/1.1 200 OK`. Case and extra spaces are ignored, and the reason is optional.
fn parse_status_line(line: &[u8]) -> Option<StatusCode> {
    let mut words = line
        .split(u8::is_ascii_whitespace)
        .filter(|word| !word.is_empty());
    let version = words.next()?;
    let versions = ["HTTP/1.0", "HTTP/1.1", "HTTP/1", "HTTP/2", "HTTP/2.0"];
    let mut known = versions.iter().map(|known| known.as_bytes());
    known.find(|known| version.eq_ignore_ascii_case(known))?;
    StatusCode::from_bytes(words.next()?).ok()
}

fn parse_header(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_at(memchr(b':', line)?);
    let name = HeaderName::from_bytes(name.trim_ascii()).ok()?;
    let value = HeaderValue::from_bytes(value.get(1..)?.trim_ascii()).ok()?;
    Some((name, value))
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_any_response_with_status_line() {
        for input in [
            "HTTP/1.1 200 OK\r\n\r\n",
            "HTTP/1.1 200\n",
            "http/1.1  200\tfine\r\r\nx: y",
            "HTTP/2 200\r\n\r\n",
            "HTTP/1.1 200 OK\r\nx\0: y\r\n\r\n",
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\ncontent-length: many\r\n\r\n",
        ] {
            let read = parse_response(input.as_bytes()).unwrap();
            assert_eq!(read.status(), StatusCode::OK, "{input:?}");
        }
    }

    #[test]
    fn rejects_response_without_status() {
        for input in [
            "",
            "HTTP/1.1 2",
            "HTTP/1.1 200",
            "HTTP/1.1 2000 OK\r\n",
            "HTTP/1.1 OK\r\n",
            "HTTP/9.9 200 OK\r\n\r\n",
            "SSH-2.0-OpenSSH_9.6\r\n",
            "HTTP/1.1 100 Continue\r\n\r\n",
            "<p>200 OK</p>\n",
        ] {
            assert!(parse_response(input.as_bytes()).is_none(), "{input:?}");
        }
    }

    #[test]
    fn keeps_readable_headers_and_body() {
        let input = b"HTTP/1.1 503 Busy\r\nno header\r\nRetry-After : 7 \r\nx: a\0b\r\n\r\nlater\n";

        let read = parse_response(input).unwrap();

        assert_eq!(read.headers().len(), 1);
        assert_eq!(read.headers()["retry-after"], "7");
        assert_eq!(read.body().as_ref(), b"later\n");
    }
}
