//! Turns any string into a URI reference (RFC 3986), which CloudEvents requires for `source` and `dataschema`.
//!
//! Invariant: a valid reference is not changed. Receivers detect a duplicate event by its `source` and `id`, so a
//! changed `source` would hide a duplicate.

use std::net::Ipv6Addr;

use percent_encoding::percent_encode_byte;

/// Percent-encodes each character that is not allowed at its position.
pub(super) fn encode_reference(text: &str) -> String {
    let (text, fragment) = split_at_delimiter(text, '#');
    let (text, query) = split_at_delimiter(text, '?');
    let (mut uri, rest) = match split_scheme(text) {
        Some((scheme, rest)) => (format!("{scheme}:"), rest),
        None => (String::new(), text),
    };
    let (first, path) = match rest.strip_prefix("//") {
        Some(rest) => {
            let (raw_authority, path) = split_at_delimiter(rest, '/');
            (format!("//{}", encode_authority(raw_authority)), path)
        }
        None => {
            let (segment, path) = split_at_delimiter(rest, '/');
            // If the URI has no scheme, encode any colon in its first segment. The text before the colon would
            // otherwise be read as a scheme.
            (
                percent_encode(segment, if uri.is_empty() { "@" } else { ":@" }),
                path,
            )
        }
    };
    uri.push_str(&first);
    for (delimiter, part) in [('/', path), ('?', query), ('#', fragment)] {
        if let Some(part) = part {
            uri.push(delimiter);
            uri.push_str(&percent_encode(part, ":@/?"));
        }
    }
    uri
}

/// Returns the scheme and the rest, if the text starts with a scheme.
pub(super) fn split_scheme(text: &str) -> Option<(&str, &str)> {
    let is_allowed = |next: char| next.is_ascii_alphanumeric() || "+-.".contains(next);
    text.split_once(':').filter(|(scheme, _)| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic()) && scheme.chars().all(is_allowed)
    })
}

fn encode_authority(text: &str) -> String {
    let (user, server) = match text.rsplit_once('@') {
        Some((user, server)) => (percent_encode(user, ":") + "@", server),
        None => (String::new(), text),
    };
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => (host, format!(":{port}")),
        Some(_) | None => (server, String::new()),
    };
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if address.is_some_and(|address| address.parse::<Ipv6Addr>().is_ok()) {
        format!("{user}{host}{port}")
    } else {
        format!("{user}{}{port}", percent_encode(host, ""))
    }
}

fn split_at_delimiter(text: &str, delimiter: char) -> (&str, Option<&str>) {
    text.split_once(delimiter)
        .map_or((text, None), |(before, after)| (before, Some(after)))
}

/// Percent-encodes one part of a URI. Valid escapes, characters that are allowed in every part, and the characters in
/// `allowed` are left unchanged.
fn percent_encode(part: &str, allowed: &str) -> String {
    let bytes = part.as_bytes();
    let mut encoded = String::new();
    for (index, &byte) in bytes.iter().enumerate() {
        let digits = bytes.get(index + 1..index + 3);
        let is_escape = byte == b'%' && digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let is_common = byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=".contains(&byte);
        if is_escape || is_common || allowed.as_bytes().contains(&byte) {
            encoded.push(byte.into())
        } else {
            encoded.push_str(percent_encode_byte(byte))
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    const VALID: [&str; 7] = [
        "/pushrail/acme",
        "https://me:x@[2001:db8::1]:8443/a%20b/c:d?e=/f?#g",
        "//[::1]",
        "urn:uuid:6e8bc430-9c3a-11d9-9669-0800200c9a66",
        "mailto:cncf-wg-serverless@lists.cncf.io",
        "1-555-123-4567",
        "file:///a//b",
    ];

    #[test]
    fn valid_uri_reference_is_unchanged() {
        assert_eq!(VALID.map(encode_reference), VALID);
    }

    #[test]
    fn encodes_only_invalid_characters() {
        for (text, expected) in [
            ("my shop/größe 100%", "my%20shop/gr%C3%B6%C3%9Fe%20100%25"),
            ("10.0.0.1:80/a:b", "10.0.0.1%3A80/a:b"),
            ("/a[0]?{b}#c#d", "/a%5B0%5D?%7Bb%7D#c%23d"),
            ("http://a@b@[c]:d/%4", "http://a%40b@%5Bc%5D%3Ad/%254"),
        ] {
            assert_eq!(encode_reference(text), expected);
        }
    }

    #[test]
    fn fuzz_encoding_is_ascii_and_idempotent() {
        // The memory limit is generous, because encoding can triple the size of the input, and the test encodes twice.
        Fuzzer::new(VALID)
            .with_memory_limit(64 * 1024, 32)
            .run_text(|text| {
                let uri = encode_reference(text);
                assert!(uri.bytes().all(|byte| byte.is_ascii_graphic()));
                assert_eq!(encode_reference(&uri), uri);
            });
    }
}
