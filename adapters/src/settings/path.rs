//! Parses the path of a payload's field, such as `payload.items[0].sku`, and finds fields in a payload.
//!
//! Invariant: a payload is never parsed into a tree. Values that no path selects are skipped without recursion, so the
//! depth of the recursion is at most [`STEPS_MAX`], however deeply the payload is nested.

use std::borrow::Cow;
use std::fmt;
use std::str::Utf8Error;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

/// Some Windows programs write this before JSON.
pub(crate) const BYTE_ORDER_MARK: &str = "\u{feff}";
/// The maximum number of steps in a path. Each step scans the value that the previous step selected, so the limit
/// bounds the cost of a lookup.
const STEPS_MAX: usize = 16;
/// The maximum length of a path, which error messages repeat.
const BYTES_MAX: usize = 256;
/// The characters that are allowed only in a quoted key. Other path languages give them a meaning, so a path that
/// contains them unquoted is probably a mistake.
const RESERVED: [char; 7] = [']', '"', '\'', '\\', '*', '/', '~'];

/// The path of a field in a JSON payload. It is displayed as it was written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PayloadPath {
    text: String,
    /// Invariant: there are 1 to `STEPS_MAX` steps.
    steps: Vec<PathStep>,
}

/// Selects a member of an object or an element of an array. An unquoted number after a dot selects either.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PathStep {
    key: Option<String>,
    index: Option<usize>,
}

/// The value of a payload's field. It is never JSON's `null`, which is the same as a missing field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PayloadValue<'a> {
    /// A string, without its quotes and escapes.
    Text(String),
    /// A number, exactly as the payload has it.
    Number(&'a str),
    Boolean(bool),
    /// An object or an array, as JSON. A string with an unpaired surrogate also stays JSON, because UTF-8 cannot
    /// represent it.
    Json(&'a str),
}

impl PayloadPath {
    /// Returns whether the text is meant to be a path, whether or not it is valid.
    pub(crate) fn looks_like_path(text: &str) -> bool {
        (text.strip_prefix("payload")).is_some_and(|rest| rest.starts_with(['.', '[']))
    }

    /// Parses `payload` followed by steps of the forms `.key`, `[0]` and `["key"]`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.len() > BYTES_MAX {
            return Err(format!(
                "a path must have at most {BYTES_MAX} bytes, not {}",
                text.len()
            ));
        }
        let invalid = |reason: &str| format!("{text:?} is not a valid path: {reason}");
        let rest = text
            .strip_prefix("payload")
            .filter(|_| Self::looks_like_path(text));
        let mut rest = rest.ok_or_else(|| invalid("it must start with `payload.` or `payload[`"))?;
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let (step, after) = parse_step(rest).map_err(invalid)?;
            steps.push(step);
            rest = after;
        }
        if steps.len() > STEPS_MAX {
            return Err(invalid(&format!(
                "it has {} steps, and the limit is {STEPS_MAX}",
                steps.len()
            )));
        }
        Ok(Self {
            text: text.to_owned(),
            steps,
        })
    }

    /// Returns this field of a payload. To get several fields, use [`find`].
    pub(crate) fn find_in_payload<'a>(&self, payload: &'a [u8]) -> Option<PayloadValue<'a>> {
        find_all_in_payload(payload, [Some(self)]).pop().flatten()
    }
}

impl fmt::Display for PayloadPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Parses the first step, and returns it with the rest of the path.
fn parse_step(text: &str) -> Result<(PathStep, &str), &'static str> {
    const BRACKETS: &str = r#"brackets must contain an index or a quoted key, such as `[0]` or `["a.b"]`"#;
    if let Some(rest) = text.strip_prefix('.') {
        let (key, rest) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
        if key.is_empty() {
            return Err("a key must follow each dot");
        }
        if key.contains(|next: char| RESERVED.contains(&next) || next.is_whitespace() || next.is_control()) {
            return Err(r#"a key with spaces or special characters must be quoted, such as `["a b"]`"#);
        }
        let (key, index) = (Some(key.to_owned()), parse_index(key));
        return Ok((PathStep { key, index }, rest));
    }
    let inside = text
        .strip_prefix('[')
        .ok_or("a dot or a bracket must follow `]`")?;
    if inside.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(inside).into_iter::<String>();
        let key = Some(strings.next().and_then(Result::ok).ok_or(BRACKETS)?);
        let rest = inside.get(strings.byte_offset()..).unwrap_or_default();
        return Ok((
            PathStep { key, index: None },
            rest.strip_prefix(']').ok_or(BRACKETS)?,
        ));
    }
    let (digits, rest) = inside.split_once(']').ok_or(BRACKETS)?;
    let index = Some(parse_index(digits).ok_or(BRACKETS)?);
    Ok((PathStep { key: None, index }, rest))
}

fn parse_index(digits: &str) -> Option<usize> {
    (digits.parse().ok()).filter(|index: &usize| index.to_string() == digits)
}

impl<'a> PayloadValue<'a> {
    /// Returns the value, or `None` for JSON's `null`.
    pub(crate) fn from_raw(value: &'a RawValue) -> Option<Self> {
        let json = value.get();
        Some(match json.as_bytes().first()? {
            b'n' => return None,
            b't' => Self::Boolean(true),
            b'f' => Self::Boolean(false),
            b'"' => serde_json::from_str(json).map_or(Self::Json(json), Self::Text),
            b'{' | b'[' => Self::Json(json),
            _ => Self::Number(json),
        })
    }

    /// Returns the value as a text column stores it: a string without quotes, and anything else as JSON.
    pub(crate) fn as_text(&self) -> &str {
        match self {
            Self::Text(text) => text,
            Self::Number(json) | Self::Json(json) => json,
            Self::Boolean(true) => "true",
            Self::Boolean(false) => "false",
        }
    }

    /// Returns the value as JSON, in which a string has quotes.
    pub(crate) fn to_json(&self) -> Cow<'_, str> {
        match self {
            Self::Text(text) => serde_json::Value::from(text.as_str()).to_string().into(),
            Self::Number(_) | Self::Boolean(_) | Self::Json(_) => self.as_text().into(),
        }
    }
}

/// Returns the field at each path, in the order of `paths`. All paths share one search of the payload. A payload that
/// is not JSON has no fields. If an object repeats a key, its last value applies.
pub(crate) fn find_all_in_payload<'a, 'p>(
    payload: &'a [u8],
    paths: impl IntoIterator<Item = Option<&'p PayloadPath>>,
) -> Vec<Option<PayloadValue<'a>>> {
    let mut found = Vec::new();
    let mut pending = Vec::new();
    for (slot, path) in paths.into_iter().enumerate() {
        found.push(None);
        pending.extend(path.map(|path| (slot, path.steps.as_slice())));
    }
    if !pending.is_empty()
        && let Ok(json) = json_text(payload)
    {
        resolve_pending_paths(json, &pending, &mut found);
    }
    found
}

/// Returns the text to parse as JSON. A byte order mark is skipped, as RFC 8259 allows.
pub(crate) fn json_text(payload: &[u8]) -> Result<&str, Utf8Error> {
    str::from_utf8(payload).map(without_bom)
}

/// Removes a leading byte order mark, which the JSON parsers of databases reject.
pub(crate) fn without_bom(text: &str) -> &str {
    text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text)
}

/// Returns the member of an object with this key, or the element of an array if the key is an index.
pub(super) fn find_child(json: &str, key: String) -> Option<&RawValue> {
    let step = PathStep {
        index: parse_index(&key),
        key: Some(key),
    };
    find_children(json, &[(0, &[step])])?.pop()?
}

/// A path's index in the result, and the steps that remain.
type PendingPath<'p> = (usize, &'p [PathStep]);

/// Takes the next step of each path in `json`.
fn resolve_pending_paths<'a>(
    json: &'a str,
    pending: &[PendingPath<'_>],
    found: &mut [Option<PayloadValue<'a>>],
) {
    let Some(children) = find_children(json, pending) else {
        return;
    };
    // Group the paths that continue in the same child, so that it is scanned only once.
    let mut groups: Vec<(&RawValue, Vec<PendingPath<'_>>)> = Vec::new();
    for (&(slot, steps), child) in pending.iter().zip(children) {
        let Some(child) = child else { continue };
        let rest = steps.get(1..).unwrap_or_default();
        if rest.is_empty() {
            if let Some(slot) = found.get_mut(slot) {
                *slot = PayloadValue::from_raw(child);
            }
        } else if let Some((_, group)) = groups.iter_mut().find(|(other, _)| std::ptr::eq(*other, child)) {
            group.push((slot, rest));
        } else {
            groups.push((child, vec![(slot, rest)]));
        }
    }
    for (child, group) in groups {
        resolve_pending_paths(child.get(), &group, found);
    }
}

/// Returns the child that each path's next step selects, or `None` if `json` is not a valid object or array.
fn find_children<'a>(json: &'a str, pending: &[PendingPath<'_>]) -> Option<Vec<Option<&'a RawValue>>> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let children = deserializer.deserialize_any(ChildVisitor(pending)).ok()?;
    deserializer.end().is_ok().then_some(children)
}

/// Collects, for each path, the child of an object or array that its next step selects.
struct ChildVisitor<'w, 'p>(&'w [PendingPath<'p>]);

impl ChildVisitor<'_, '_> {
    fn next_steps(&self) -> impl Iterator<Item = Option<&PathStep>> {
        self.0.iter().map(|(_, steps)| steps.first())
    }
}

impl<'de> Visitor<'de> for ChildVisitor<'_, '_> {
    type Value = Vec<Option<&'de RawValue>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut children = vec![None; self.0.len()];
        while let Some(name) = members.next_key_seed(RawKeyVisitor)? {
            let value: &RawValue = members.next_value()?;
            for (step, child) in self.next_steps().zip(&mut children) {
                if step.and_then(|step| step.key.as_deref()).map(str::as_bytes) == Some(&*name) {
                    *child = Some(value);
                }
            }
        }
        Ok(children)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut children = vec![None; self.0.len()];
        let last = self.next_steps().filter_map(|step| step?.index).max();
        for index in 0..=last.unwrap_or_default() {
            let Some(value) = elements.next_element::<&RawValue>()? else {
                return Ok(children);
            };
            for (step, child) in self.next_steps().zip(&mut children) {
                if step.and_then(|step| step.index) == Some(index) {
                    *child = Some(value);
                }
            }
        }
        while elements.next_element::<IgnoredAny>()?.is_some() {}
        Ok(children)
    }
}

/// Reads an object's key as bytes, so that a key with an unpaired surrogate does not hide the other members.
struct RawKeyVisitor;

impl<'de> DeserializeSeed<'de> for RawKeyVisitor {
    type Value = Cow<'de, [u8]>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_bytes(self)
    }
}

impl<'de> Visitor<'de> for RawKeyVisitor {
    type Value = Cow<'de, [u8]>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_borrowed_bytes<E>(self, key: &'de [u8]) -> Result<Self::Value, E> {
        Ok(key.into())
    }

    fn visit_bytes<E>(self, key: &[u8]) -> Result<Self::Value, E> {
        Ok(key.to_vec().into())
    }
}
