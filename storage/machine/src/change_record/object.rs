//! Writes the JSON objects of a change log entry. The output is hashed, so its format never changes.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use pushrail_model::time::Span;
use pushrail_model::units::format_duration;

/// Builds a JSON object without whitespace. Members keep their insertion order, and empty or zero values are omitted.
#[derive(Default)]
pub(super) struct JsonObjectWriter {
    members: String,
}

impl JsonObjectWriter {
    fn write_key(&mut self, name: &str) {
        if !self.members.is_empty() {
            self.members.push(',');
        }
        write_quoted(&mut self.members, name);
        self.members.push(':');
    }

    pub(super) fn add_string(&mut self, name: &str, text: &str) {
        if !text.is_empty() {
            self.write_key(name);
            write_quoted(&mut self.members, text);
        }
    }

    pub(super) fn add_strings(&mut self, name: &str, texts: impl Iterator<Item = String>) {
        let mut list = String::new();
        for text in texts {
            list.push(if list.is_empty() { '[' } else { ',' });
            write_quoted(&mut list, &text);
        }
        if !list.is_empty() {
            self.write_key(name);
            self.members.push_str(&list);
            self.members.push(']');
        }
    }

    pub(super) fn add_map(&mut self, name: &str, texts: &BTreeMap<String, String>) {
        let mut map = Self::default();
        for (name, text) in texts {
            map.add_string(name, text);
        }
        self.add_object(name, map);
    }

    pub(super) fn add_number(&mut self, name: &str, number: u64) {
        if number > 0 {
            self.write_key(name);
            self.members.push_str(&number.to_string());
        }
    }

    pub(super) fn add_duration(&mut self, name: &str, length: Option<Span>) {
        if let Some(length) = length {
            self.add_string(name, &format_duration(length.as_duration()));
        }
    }

    pub(super) fn add_object(&mut self, name: &str, object: Self) {
        if !object.members.is_empty() {
            self.write_key(name);
            self.members.push_str(&object.finish());
        }
    }

    pub(super) fn finish(self) -> String {
        format!("{{{}}}", self.members)
    }
}

/// Appends a JSON string. Only quotes, backslashes and control characters are escaped.
fn write_quoted(into: &mut String, text: &str) {
    into.push('"');
    for character in text.chars() {
        match character {
            '"' => into.push_str("\\\""),
            '\\' => into.push_str("\\\\"),
            '\0'..='\u{1f}' => {
                write!(into, "\\u{:04x}", u32::from(character)).expect("writing to a String cannot fail");
            }
            _ => into.push(character),
        }
    }
    into.push('"');
}
