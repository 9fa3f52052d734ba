//! Finds the numbers in JSON text without parsing it into values. It accepts any input, in linear time.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// A number, or `null`, which is how JavaScript writes a number that is too large.
#[derive(Clone, Copy)]
pub(crate) struct JsonNumber<'a> {
    pub text: &'a str,
    /// The position of the first byte.
    pub offset: usize,
    /// A hash of the keys and indexes that lead to the number.
    pub path: u64,
    /// The nearest double, or infinity for `null`.
    pub value: f64,
}

/// An object or array that has not been closed yet.
#[derive(Default)]
struct Container<'a> {
    path: u64,
    key: Option<&'a [u8]>,
    items: usize,
}

impl Container<'_> {
    fn current_path(&self) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((self.path, self.key.ok_or(self.items)))
    }
}

/// Returns the numbers of one or more JSON documents, in order.
pub(crate) fn find_numbers(json: &[u8]) -> Vec<JsonNumber<'_>> {
    let mut numbers = Vec::new();
    let mut parents = Vec::new();
    let mut container = Container::default();
    let mut last_string = None;
    for (offset, token) in tokens(json) {
        match token[0] {
            b'"' => last_string = Some(token),
            b':' => container.key = last_string,
            b',' => container.items += 1,
            b'{' | b'[' => {
                let path = container.current_path();
                parents.push(std::mem::take(&mut container));
                container.path = path;
            }
            b'}' | b']' => {
                container = parents.pop().unwrap_or_default();
                // No comma separates one document from the next.
                container.items += usize::from(parents.is_empty());
            }
            _ => numbers.extend(parse_number(token).map(|(text, value)| JsonNumber {
                text,
                offset,
                path: container.current_path(),
                value,
            })),
        }
    }
    numbers
}

/// Splits JSON into strings, words and single other bytes, each with its position.
pub(crate) fn tokens(json: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let is_word = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'z' | b'E' | b'+' | b'-' | b'.');
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end;
        let first = *json.get(start)?;
        end += 1;
        if first == b'"' {
            while end < json.len() && json[end] != b'"' {
                end += if json[end] == b'\\' { 2 } else { 1 };
            }
            end = json.len().min(end + 1);
        } else if is_word(first) {
            while end < json.len() && is_word(json[end]) {
                end += 1;
            }
        }
        Some((start, &json[start..end]))
    })
}

fn parse_number(token: &[u8]) -> Option<(&str, f64)> {
    if token == b"null" {
        return Some(("null", f64::INFINITY));
    }
    // Rust also parses `inf`, `.5`, `01` and `1.`, which are not JSON.
    let unsigned = token.strip_prefix(b"-").unwrap_or(token);
    let mut parts = unsigned.split(|byte| *byte == b'.');
    if matches!(unsigned, [b'0', b'0'..=b'9', ..]) || !parts.all(|part| matches!(part, [b'0'..=b'9', ..])) {
        return None;
    }
    let text = str::from_utf8(token).ok()?;
    Some((text, text.parse().ok()?))
}
