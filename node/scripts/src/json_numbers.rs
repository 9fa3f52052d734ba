//! Finds the numbers in JSON text without parsing it into values. It accepts any input, in linear time.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// How many times JSON may have been written into a string. Each level reads the text again.
const EMBEDDING_DEPTH_MAX: u8 = 4;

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
        hash((self.path, self.key.ok_or(self.items)))
    }
}

/// Returns the numbers of one or more JSON documents, in order.
pub(crate) fn find_numbers(json: &[u8]) -> Vec<JsonNumber<'_>> {
    find_to_depth(json, 0)
}

/// Like [`find_numbers`], but also looks in string values that hold a JSON object or array.
pub(crate) fn find_numbers_with_embedded(json: &[u8]) -> Vec<JsonNumber<'_>> {
    find_to_depth(json, EMBEDDING_DEPTH_MAX)
}

fn find_to_depth(json: &[u8], depth: u8) -> Vec<JsonNumber<'_>> {
    let mut numbers = Vec::new();
    let mut parents = Vec::new();
    let mut container = Container::default();
    let mut last_string = None;
    for (offset, token) in tokens(json) {
        match token[0] {
            b'"' => {
                last_string = Some(token);
                let is_key = json[offset + token.len()..].trim_ascii_start().starts_with(b":");
                if depth > 0 && !is_key {
                    numbers.extend(
                        find_in_string(token, depth - 1)
                            .into_iter()
                            .map(|number| JsonNumber {
                                offset: offset + number.offset,
                                path: hash((container.current_path(), number.path)),
                                ..number
                            }),
                    );
                }
            }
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

/// Returns the numbers of the JSON that a string token holds, with their positions in the token.
fn find_in_string(token: &[u8], depth: u8) -> Vec<JsonNumber<'_>> {
    if !matches!(
        unescape(token).find(|(_, byte)| !byte.is_ascii_whitespace()),
        Some((_, b'{' | b'['))
    ) {
        return Vec::new();
    }
    let json: Vec<u8> = unescape(token).map(|(_, byte)| byte).collect();
    if !matches!(json.trim_ascii_end(), [.., b'}' | b']']) {
        return Vec::new();
    }
    let mut positions = unescape(token).enumerate();
    let numbers = find_to_depth(&json, depth).into_iter().filter_map(|number| {
        let (_, (offset, _)) = positions.find(|(index, _)| *index == number.offset)?;
        let text = str::from_utf8(token.get(offset..offset + number.text.len())?).ok()?;
        (text == number.text).then_some(JsonNumber {
            text,
            offset,
            path: number.path,
            value: number.value,
        })
    });
    numbers.collect()
}

/// Returns the bytes of a string token, each with its position. It decodes only the escapes that JSON's structure needs.
fn unescape(token: &[u8]) -> impl Iterator<Item = (usize, u8)> {
    let mut bytes = token.iter().copied().enumerate().skip(1);
    std::iter::from_fn(move || match bytes.next()? {
        (_, b'"') => None,
        (offset, b'\\') => match bytes.next()?.1 {
            b'n' | b'r' | b't' => Some((offset, b' ')),
            byte => Some((offset, byte)),
        },
        plain => Some(plain),
    })
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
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
