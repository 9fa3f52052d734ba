//! Redacts credentials from a response before any of it is stored or shown. Some receivers, such as debugging pages,
//! echo the request in their response.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashSet};
use std::iter::successors;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use bytes::Bytes;
use http::HeaderMap;
use http::header::ACCEPT;
use memchr::{memchr3, memmem};

use crate::net::HttpResponse;

/// The text that replaces a secret. It is no longer than any masked secret, so masking never makes a response larger.
const MASK: &[u8] = b"***";
/// Shorter secrets are not masked, because they would match too much unrelated text.
const LENGTH_MIN: usize = 6;
/// How many layers of nested encoding are decoded when searching for a secret. For example, a percent-encoded URL
/// inside JSON has two layers.
const LAYERS_MAX: usize = 3;
/// The length of the longest escape, `&#x10FFFF;`.
const ESCAPE_BYTES_MAX: usize = 10;
/// The length of the pieces by which a part of a token is recognized. It is long enough that a piece of a random token
/// does not match unrelated text.
const PIECE_BYTES: usize = 12;

/// The secrets to mask, each in all the forms that are searched for in a response.
pub(crate) struct SecretRedactor {
    patterns: BTreeSet<Vec<u8>>,
    /// Consecutive pieces of the secrets that are also masked if a response has only a part of them.
    pieces: HashSet<[u8; PIECE_BYTES]>,
}

impl SecretRedactor {
    /// Collects the secrets to mask from the request headers that are marked as sensitive.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Self {
        // Never mask the value of `Accept`, because that content type appears in many responses.
        let sensitive = headers
            .iter()
            .filter(|(name, value)| value.is_sensitive() && *name != ACCEPT);
        let texts = sensitive.flat_map(|(_, value)| {
            let text = String::from_utf8_lossy(value.as_bytes()).into_owned();
            [basic_auth_password(&text), Some(text)]
        });
        let texts: Vec<String> = texts.flatten().collect();
        Self::from_secrets(texts.iter().flat_map(|text| header_secrets(text)))
    }

    /// Masks these secrets.
    pub(crate) fn from_secrets<'a>(secrets: impl Iterator<Item = &'a str>) -> Self {
        let mut patterns = BTreeSet::new();
        for secret in secrets.filter(|secret| secret.len() >= LENGTH_MIN) {
            patterns.extend(base64_patterns(secret.as_bytes()));
            // The secret may itself contain escapes, like the signature in a URL, so also search for its decoded forms.
            for text in UnescapedText::decoding_layers(secret.as_bytes(), false) {
                // Forms and queries write a space as a plus sign.
                for (from, to) in [(b' ', b'+'), (b'+', b' ')] {
                    let bytes = text.bytes.iter();
                    patterns.insert(bytes.map(|byte| if *byte == from { to } else { *byte }).collect());
                }
                patterns.insert(text.bytes.to_vec());
            }
        }
        patterns.retain(|secret| secret.len() >= LENGTH_MIN);
        Self {
            patterns,
            pieces: HashSet::new(),
        }
    }

    /// Masks these tokens, also in hexadecimal, and also if a response has only a part of one. Servers often shorten a
    /// long token before they quote it. Less than `PIECE_BYTES` at each end of such a part can remain visible.
    pub(crate) fn from_tokens<'a>(tokens: impl Iterator<Item = &'a str> + Clone) -> Self {
        let mut redactor = Self::from_secrets(tokens.clone());
        let hex = tokens.flat_map(|token| {
            let lower: String = token.bytes().flat_map(hex_digits).collect();
            [lower.to_uppercase().into_bytes(), lower.into_bytes()]
        });
        for form in redactor.patterns.iter().cloned().chain(hex) {
            let pieces = form.chunks(PIECE_BYTES).map(<[u8]>::first_chunk::<PIECE_BYTES>);
            redactor
                .pieces
                .extend(pieces.chain([form.last_chunk()]).flatten());
        }
        redactor
    }

    /// Masks the secrets in a response's body and headers.
    pub(crate) fn redact_response(&self, response: &mut HttpResponse) {
        self.mark_sensitive_headers(&mut response.headers);
        response.excerpt = self.redact_body(&response.excerpt, response.excerpt_cut);
    }

    /// Marks the headers that contain a secret as sensitive.
    pub(crate) fn mark_sensitive_headers(&self, headers: &mut HeaderMap) {
        for value in headers.values_mut() {
            if !self.find_secrets(value.as_bytes(), false).is_empty() {
                value.set_sensitive(true);
            }
        }
    }

    /// Masks the secrets in a body. If the body was truncated (`truncated`) in the middle of a secret, the start of
    /// that secret at the end of the body is masked too.
    pub(crate) fn redact_body(&self, body: &Bytes, truncated: bool) -> Bytes {
        let found = self.find_secrets(body, truncated);
        if found.is_empty() {
            return body.clone();
        }
        let mut out = Vec::with_capacity(body.len());
        let mut from = 0;
        for range in found {
            if range.end <= from {
                continue;
            }
            // Overlapping secrets are masked as one.
            if range.start > from || from == 0 {
                out.extend_from_slice(body.get(from..range.start).unwrap_or_default());
                out.extend_from_slice(MASK);
            }
            from = range.end;
        }
        out.extend_from_slice(body.get(from..).unwrap_or_default());
        out.into()
    }

    /// Returns the positions of all secrets, ordered by their start.
    fn find_secrets(&self, body: &[u8], truncated: bool) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        if self.patterns.is_empty() || body.is_empty() {
            return found;
        }
        for text in UnescapedText::decoding_layers(body, truncated) {
            if !self.pieces.is_empty() {
                let windows = text.bytes.windows(PIECE_BYTES).enumerate();
                let pieces = windows.filter(|(_, window)| self.pieces.contains(*window));
                found.extend(
                    pieces.map(|(at, _)| text.original_offset(at)..text.original_offset(at + PIECE_BYTES)),
                );
            }
            for secret in &self.patterns {
                // Most texts are short and have no secret. For those, `find` is much cheaper than `find_iter`.
                if memmem::find(&text.bytes, secret).is_some() {
                    let offsets = memmem::find_iter(&text.bytes, secret);
                    found.extend(
                        offsets.map(|at| text.original_offset(at)..text.original_offset(at + secret.len())),
                    );
                }
                let prefix_len = if truncated {
                    text.trailing_secret_prefix_len(secret)
                } else {
                    0
                };
                if prefix_len > 0 {
                    found.push(text.original_offset(text.bytes.len() - prefix_len)..body.len());
                }
            }
        }
        found.sort_by_key(|range| (range.start, range.end));
        found
    }
}

/// Returns the search patterns that find a secret inside longer base64 text. Base64 encodes groups of three bytes, and
/// the secret can start at any of the three, so there are three patterns. Each pattern omits the characters that also
/// depend on the bytes before or after the secret.
fn base64_patterns(secret: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..3_usize).map(move |offset| {
        let padded = [&vec![0; offset], secret].concat();
        let encoded = STANDARD_NO_PAD.encode(&padded);
        let own = (offset * 4).div_ceil(3)..padded.len() * 4 / 3;
        encoded.as_bytes().get(own).unwrap_or_default().to_vec()
    })
}

/// Returns the two lowercase hexadecimal digits of a byte.
fn hex_digits(byte: u8) -> impl Iterator<Item = char> {
    let halves = [byte >> 4, byte & 0xf].into_iter();
    halves.filter_map(|half| char::from_digit(half.into(), 16))
}

/// A text whose escapes have been decoded, with the position of each of its bytes in the original text.
struct UnescapedText<'a> {
    bytes: Cow<'a, [u8]>,
    /// The position of each decoded byte in the original text, with an extra entry for the end. The list is empty if
    /// this is the original text.
    starts: Vec<usize>,
}

impl<'a> UnescapedText<'a> {
    /// Returns the original text, followed by the text after each further layer of escapes has been decoded.
    fn decoding_layers(original: &'a [u8], truncated: bool) -> impl Iterator<Item = Self> {
        let first = Self {
            bytes: original.into(),
            starts: Vec::new(),
        };
        successors(Some(first), move |text| text.decode_layer(truncated)).take(1 + LAYERS_MAX)
    }

    /// Decodes one layer of JSON, URL and HTML escapes. Returns `None` if there are none.
    fn decode_layer(&self, truncated: bool) -> Option<Self> {
        memchr3(b'\\', b'%', b'&', &self.bytes)?;
        let mut bytes = Vec::new();
        let mut starts = Vec::new();
        let mut at = 0;
        while let Some(rest @ [first, ..]) = self.bytes.get(at..) {
            let length = match unescape(rest, &mut bytes) {
                Some(length) => length,
                None if truncated && is_incomplete_escape(rest) => break,
                None => {
                    bytes.push(*first);
                    1
                }
            };
            starts.resize(bytes.len(), self.original_offset(at));
            at += length;
        }
        starts.push(self.original_offset(self.bytes.len()));
        (bytes.len() < self.bytes.len()).then(|| Self {
            bytes: bytes.into(),
            starts,
        })
    }

    /// Returns the position in the original text of the decoded byte at index `at`.
    fn original_offset(&self, at: usize) -> usize {
        self.starts.get(at).copied().unwrap_or(at)
    }

    /// Returns the length of the longest prefix of `secret` that this text ends with.
    fn trailing_secret_prefix_len(&self, secret: &[u8]) -> usize {
        let max_len = secret.len().saturating_sub(1).min(self.bytes.len());
        let mut lengths = (MASK.len()..=max_len).rev();
        let begins = |length: &usize| {
            secret
                .get(..*length)
                .is_some_and(|start| self.bytes.ends_with(start))
        };
        lengths.find(begins).unwrap_or_default()
    }
}

/// If `text` begins with an escape sequence, appends the decoded bytes to `decoded` and returns the sequence's length.
fn unescape(text: &[u8], decoded: &mut Vec<u8>) -> Option<usize> {
    let number = |digits: &[u8], radix| u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok();
    let (code, length) = match text {
        [b'%', digits @ ..] => {
            decoded.push(u8::try_from(number(digits.get(..2)?, 16)?).ok()?);
            return Some(3);
        }
        [b'\\', b'u', digits @ ..] => (number(digits.get(..4)?, 16)?, 6),
        [b'\\', byte @ (b'"' | b'\'' | b'\\' | b'/'), ..] => (u32::from(*byte), 2),
        [b'&', ..] => {
            let end = text
                .iter()
                .take(ESCAPE_BYTES_MAX)
                .position(|byte| *byte == b';')?;
            let code = match text.get(1..end)? {
                b"amp" => '&'.into(),
                b"lt" => '<'.into(),
                b"gt" => '>'.into(),
                b"quot" => '"'.into(),
                b"apos" => '\''.into(),
                [b'#', b'x' | b'X', digits @ ..] => number(digits, 16)?,
                [b'#', digits @ ..] => number(digits, 10)?,
                _ => return None,
            };
            (code, end + 1)
        }
        _ => return None,
    };
    decoded.extend_from_slice(char::from_u32(code)?.encode_utf8(&mut [0; 4]).as_bytes());
    Some(length)
}

/// Returns whether the end of a text can be an escape that was cut off.
fn is_incomplete_escape(end: &[u8]) -> bool {
    let [b'\\' | b'%' | b'&', rest @ ..] = end else {
        return false;
    };
    end.len() < ESCAPE_BYTES_MAX
        && rest
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || *byte == b'#')
}

/// Decodes the password from a Basic authentication header (RFC 7617), because receivers may echo it in decoded form.
fn basic_auth_password(value: &str) -> Option<String> {
    let (scheme, encoded) = value.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok()?;
    let pair = String::from_utf8(decoded).ok()?;
    let (_, password) = pair.split_once(':')?;
    scheme.eq_ignore_ascii_case("basic").then(|| password.to_owned())
}

/// Returns the secret parts of a header: the whole value, the part after a scheme (`Bearer …`), and the values in a
/// list (`session=…; pin=…`). A scheme such as `Bearer` or a name such as `session` is not masked on its own, because
/// many responses contain these words.
fn header_secrets(value: &str) -> impl Iterator<Item = &str> {
    let credentials = value.split_once(' ').map(|(_, rest)| rest.trim());
    let parts = value.split([';', ',']).filter_map(|part| part.split_once('='));
    // An `=` may be base64 padding instead of a separator. Trimming then leaves an empty value, which is ignored.
    let values = parts.map(|(_, value)| value.trim_matches(['"', ' ', '=']));
    [value].into_iter().chain(credentials).chain(values)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn test_redactor() -> SecretRedactor {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("authorization", "Bearer 3f/0a9c1be7"),
            ("cookie", r#"session="5580a1c2"; pin=123456; lang=en"#),
            ("x-key", r"ab\cdefgh12"),
            ("x-proxy", "Basic c3ZjOmh1bnRlcjI="),
            ("x-token", r#"Token q+8"dk&2"#),
            ("x-far", "Basic c3ZjOmjDvG50ZXIyMg=="),
            ("x-short", "abc"),
        ] {
            let mut value = HeaderValue::from_static(value);
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        headers.insert("x-open", HeaderValue::from_static("seen by all"));
        SecretRedactor::from_headers(&headers)
    }

    #[test]
    fn redacts_echoed_credentials() {
        for (input, kept) in [
            ("you sent Bearer 3f/0a9c1be7!", "you sent ***!"),
            ("token: 3f/0a9c1be7, 3f/0a9c1be7", "token: ***, ***"),
            (
                r#"{"authorization":"Bearer 3f\/0a9c1be7"}"#,
                r#"{"authorization":"***"}"#,
            ),
            (
                r#"{"session":"5580a1c2","pin":"123456"}"#,
                r#"{"session":"***","pin":"***"}"#,
            ),
            (r#"{"x-key":"ab\\cdefgh12"}"#, r#"{"x-key":"***"}"#),
            (
                r#"{"x-token":"Token q\u002B8\u0022dk\u00262"}"#,
                r#"{"x-token":"***"}"#,
            ),
            (r#"{"token":"q\u002b8\u0022dk\u00262"}"#, r#"{"token":"***"}"#),
            (r#"{"token":"q+8\"dk\u00262"}"#, r#"{"token":"***"}"#),
            (r"\u0071+\u0038\u0022\u0064k&2, plain", "***, plain"),
            (
                r#"{"x-proxy":"Basic c3ZjOmh1bnRlcjI\u003d"}"#,
                r#"{"x-proxy":"***"}"#,
            ),
            (r#"{"pass":"h\u00fcnter22"}"#, r#"{"pass":"***"}"#),
            (
                r#"{"user":"svc","pass":"hunter2"}"#,
                r#"{"user":"svc","pass":"***"}"#,
            ),
            ("/?t=3f%2F0a9c1be7&u=3f%252f0a9c1be7", "/?t=***&u=***"),
            ("<p>q&#x2B;8&quot;dk&amp;2</p>", "<p>***</p>"),
            ("100% & \\u12 &#xFFFFFFF; %zz", "100% & \\u12 &#xFFFFFFF; %zz"),
            ("seen by all, abc", "seen by all, abc"),
            (
                "a Bearer token, a session and a pin",
                "a Bearer token, a session and a pin",
            ),
        ] {
            let actual = test_redactor().redact_body(&Bytes::from_static(input.as_bytes()), false);

            assert_eq!(actual, kept.as_bytes(), "{input}");
        }
    }

    #[test]
    fn redacts_truncated_secret_prefix() {
        let body = Bytes::from_static(br#"session="5580a1c2"; pin=12345"#);

        assert_eq!(test_redactor().redact_body(&body, true), b"***".as_slice());
        assert_eq!(
            test_redactor().redact_body(&body, false),
            br#"session="***"; pin=12345"#.as_slice()
        );
        let within_an_escape = Bytes::from_static(br#"{"token":"q+8\u002"#);
        assert_eq!(
            test_redactor().redact_body(&within_an_escape, true),
            br#"{"token":"***"#.as_slice()
        );
    }

    #[test]
    fn redacts_partial_token_in_any_encoding() {
        let token = "IQoJb3JpZ2lu/2VjEK3+fa8PzR7uWq1xN5cT0yLm4HsD9bGv";
        let part = &token.as_bytes()[..36];
        let hex: String = part.iter().copied().flat_map(hex_digits).collect();
        let plain = String::from_utf8_lossy(part).into_owned();
        let escaped = plain.replace('/', "%2F").replace('+', "%2B");

        for quoted in [plain, escaped, STANDARD.encode(part), hex.to_uppercase(), hex] {
            let body = Bytes::from(format!("bad token {quoted}..."));

            let kept = SecretRedactor::from_tokens([token].into_iter()).redact_body(&body, false);

            assert_eq!(kept, "bad token ***...", "{quoted}");
        }
    }

    #[test]
    fn redaction_never_grows_response() {
        let body = Bytes::from("123456".repeat(2000));

        assert!(test_redactor().redact_body(&body, true).len() <= body.len());
    }
}
