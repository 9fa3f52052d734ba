//! Writes the JSON objects of a change log entry. The output is hashed, so its format never changes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use pushrail_model::time::Span;
use pushrail_model::units::format_duration;

/// Builds a JSON object without whitespace. Members keep their insertion order, and empty or zero values are omitted.
#[derive(Default)]
pub(super) struct Object {
    members: String,
}

impl Object {
    fn member(&mut self, name: &str) {
        if !self.members.is_empty() {
            self.members.push(',');
        }
        quote(&mut self.members, name);
        self.members.push(':');
    }

    pub(super) fn text(&mut self, name: &str, text: &str) {
        if !text.is_empty() {
            self.member(name);
            quote(&mut self.members, text);
        }
    }

    pub(super) fn texts(&mut self, name: &str, texts: impl Iterator<Item = String>) {
        let mut list = String::new();
        for text in texts {
            list.push(if list.is_empty() { '[' } else { ',' });
            quote(&mut list, &text);
        }
        if !list.is_empty() {
            self.member(name);
            self.members.push_str(&list);
            self.members.push(']');
        }
    }

    pub(super) fn map(&mut self, name: &str, texts: &BTreeMap<String, String>) {
        let mut map = Self::default();
        for (name, text) in texts {
            map.text(name, text);
        }
        self.object(name, map);
    }

    pub(super) fn number(&mut self, name: &str, number: u64) {
        if number > 0 {
            self.member(name);
            self.members.push_str(&number.to_string());
        }
    }

    pub(super) fn length(&mut self, name: &str, length: Option<Span>) {
        if let Some(length) = length {
            self.text(name, &format_duration(length.as_duration()));
        }
    }

    pub(super) fn object(&mut self, name: &str, object: Self) {
        if !object.members.is_empty() {
            self.member(name);
            self.members.push_str(&object.close());
        }
    }

    pub(super) fn close(self) -> String {
        format!("{{{}}}", self.members)
    }
}

/// Appends a JSON string. Only quotes, backslashes and control characters are escaped.
fn quote(into: &mut String, text: &str) {
    into.push('"');
    for letter in text.chars() {
        match letter {
            '"' => into.push_str("\\\""),
            '\\' => into.push_str("\\\\"),
            '\0'..='\u{1f}' => {
                write!(into, "\\u{:04x}", u32::from(letter)).expect("writing to a String cannot fail");
            }
            _ => into.push(letter),
        }
    }
    into.push('"');
}
