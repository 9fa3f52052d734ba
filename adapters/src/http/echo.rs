//! Redacts credentials from a response before any of it is stored or shown. Some receivers, such as debugging pages,
//! echo the request in their response.

use std::collections::BTreeSet;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::HeaderMap;
use http::header::ACCEPT;
use memchr::memmem;

use crate::net::Answer;

/// Stands where it was. No longer than anything that is looked for, so that an answer never grows.
const HIDDEN: &[u8] = b"***";
/// Bytes from which on something is looked for: shorter ones would be found everywhere.
const LENGTH_MIN: usize = 6;

/// What of a request nobody may read in its answer.
pub(crate) struct Echo {
    hidden: BTreeSet<Vec<u8>>,
}

impl Echo {
    /// Of the headers that are marked as sensitive.
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        // What somebody accepts is the type of half of all answers.
        let sensitive = headers
            .iter()
            .filter(|(name, value)| value.is_sensitive() && *name != ACCEPT);
        let texts = sensitive.flat_map(|(_, value)| {
            let text = String::from_utf8_lossy(value.as_bytes()).into_owned();
            [basic(&text), Some(text)]
        });
        let mut hidden = BTreeSet::new();
        for text in texts.flatten() {
            let long = secrets(&text).filter(|secret| secret.len() >= LENGTH_MIN);
            hidden.extend(long.map(|secret| secret.as_bytes().to_vec()));
        }
        Self { hidden }
    }

    /// Takes it out of body and headers.
    pub(crate) fn hide(&self, answer: &mut Answer) {
        if self.hidden.is_empty() {
            return;
        }
        for value in answer.headers.values_mut() {
            if !self.found(value.as_bytes(), false).is_empty() {
                value.set_sensitive(true);
            }
        }
        answer.excerpt = self.without(&answer.excerpt, answer.excerpt_cut);
    }

    fn without(&self, body: &Bytes, cut: bool) -> Bytes {
        let mut out = Vec::with_capacity(body.len());
        let mut from = 0;
        for place in self.found(body, cut) {
            if place.end <= from {
                continue;
            }
            // Where one goes on from within another, the two are hidden as one.
            if place.start > from || from == 0 {
                out.extend_from_slice(body.get(from..place.start).unwrap_or_default());
                out.extend_from_slice(HIDDEN);
            }
            from = place.end;
        }
        out.extend_from_slice(body.get(from..).unwrap_or_default());
        out.into()
    }

    /// Where any of it stands, in order of the beginnings: as it is, and as it is written in JSON, where every letter may be
    /// an escape.
    fn found(&self, body: &[u8], cut: bool) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        for text in [Text::plain(body), Text::unescaped(body)] {
            for secret in &self.hidden {
                let places = memmem::find_iter(&text.bytes, secret);
                found.extend(places.filter_map(|at| text.place(at, at + secret.len())));
                let begun = if cut { text.begun(secret) } else { 0 };
                found.extend(
                    (begun > 0)
                        .then(|| text.place(text.bytes.len() - begun, text.bytes.len()))
                        .flatten(),
                );
            }
        }
        found.sort_by_key(|place| (place.start, place.end));
        found
    }
}

/// A body as it reads, and where each of its bytes stands in what was sent.
struct Text {
    bytes: Vec<u8>,
    // One more than there are bytes: the last is the end.
    starts: Vec<usize>,
}

impl Text {
    fn plain(body: &[u8]) -> Self {
        Self {
            bytes: body.to_vec(),
            starts: (0..=body.len()).collect(),
        }
    }

    /// Without the escapes of JSON's strings (RFC 8259, section 7). One that is cut off at the end is none of the text.
    fn unescaped(body: &[u8]) -> Self {
        let (mut bytes, mut starts) = (Vec::with_capacity(body.len()), Vec::with_capacity(body.len() + 1));
        let mut at = 0;
        while let Some(rest) = body.get(at..).filter(|rest| !rest.is_empty()) {
            let mut buffer = [0; 4];
            let (letters, length) = match rest {
                [b'\\'] => break,
                [b'\\', b'u', digits @ ..] if digits.len() < 4 => break,
                [b'\\', b'u', digits @ ..] => match numbered(digits) {
                    Some(letter) => (letter.encode_utf8(&mut buffer).as_bytes(), 6),
                    None => (&rest[..1], 1),
                },
                [b'\\', b'"' | b'\\' | b'/', ..] => (&rest[1..2], 2),
                _ => (&rest[..1], 1),
            };
            bytes.extend_from_slice(letters);
            starts.extend(letters.iter().map(|_| at));
            at += length;
        }
        starts.push(body.len());
        Self { bytes, starts }
    }

    /// Where these bytes of it stand in what was sent.
    fn place(&self, from: usize, to: usize) -> Option<Range<usize>> {
        Some(*self.starts.get(from)?..*self.starts.get(to)?)
    }

    /// Bytes at its end that `secret` begins with: the rest was cut off.
    fn begun(&self, secret: &[u8]) -> usize {
        let most = secret.len().saturating_sub(1).min(self.bytes.len());
        let mut lengths = (HIDDEN.len()..=most).rev();
        let begins = |length: &usize| {
            secret
                .get(..*length)
                .is_some_and(|start| self.bytes.ends_with(start))
        };
        lengths.find(begins).unwrap_or_default()
    }
}

/// The letter of an escape by number; `None` for the halves of pairs, which write what no header has and few passwords.
fn numbered(digits: &[u8]) -> Option<char> {
    let digits = str::from_utf8(digits.get(..4)?).ok()?;
    char::from_u32(u32::from_str_radix(digits, 16).ok()?)
}

/// The user name and password that basic authentication sends in base64 (RFC 7617): receivers answer with them as they are.
fn basic(value: &str) -> Option<String> {
    let (scheme, encoded) = value.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok()?;
    let pair = String::from_utf8(decoded).ok()?;
    let (_, password) = pair.split_once(':')?;
    scheme.eq_ignore_ascii_case("basic").then(|| password.to_owned())
}

/// What is secret in a header: all of it, what follows the name of a scheme (`Bearer …`), and the values of a list
/// (`session=…; pin=…`). Names and schemes are not: they stand in every other answer.
fn secrets(value: &str) -> impl Iterator<Item = &str> {
    let credentials = value.split_once(' ').map(|(_, rest)| rest.trim());
    let parts = value.split([';', ',']).filter_map(|part| part.split_once('='));
    // What is only the padding of base64 was no list.
    let values = parts.map(|(_, value)| value.trim_matches(['"', ' ', '=']));
    [value].into_iter().chain(credentials).chain(values)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    fn echo() -> Echo {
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
        Echo::of(&headers)
    }

    #[test]
    fn what_a_receiver_repeats_of_the_credential_is_not_kept() {
        for (said, kept) in [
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
            ("seen by all, abc", "seen by all, abc"),
            (
                "a Bearer token, a session and a pin",
                "a Bearer token, a session and a pin",
            ),
        ] {
            let kept_of = echo().without(&Bytes::from_static(said.as_bytes()), false);

            assert_eq!(kept_of, kept.as_bytes(), "{said}");
        }
    }

    #[test]
    fn what_is_cut_in_the_middle_of_a_secret_shows_no_beginning_of_it() {
        let body = Bytes::from_static(br#"session="5580a1c2"; pin=12345"#);

        assert_eq!(echo().without(&body, true), b"***".as_slice());
        assert_eq!(
            echo().without(&body, false),
            br#"session="***"; pin=12345"#.as_slice()
        );
        let within_an_escape = Bytes::from_static(br#"{"token":"q+8\u002"#);
        assert_eq!(
            echo().without(&within_an_escape, true),
            br#"{"token":"***"#.as_slice()
        );
    }

    #[test]
    fn an_answer_never_grows() {
        let body = Bytes::from("123456".repeat(2000));

        assert!(echo().without(&body, true).len() <= body.len());
    }
}
