//! Shows a payload. JSON is indented, and its original text can be expanded below it.
//!
//! Invariant: indenting changes only the whitespace between tokens. Numbers, escapes, and repeated or unsorted keys are
//! shown as they were published.

use askama::Template;
use askama::filters::HtmlSafe;
use serde_json::value::RawValue;

use crate::view::display;

/// JSON is not indented if it would grow by more than this factor, as deeply nested JSON does.
const GROWTH_MAX: usize = 8;

/// A payload, optionally with the head of the request that carried it.
#[derive(Default, Template)]
#[template(path = "console/parts/payload.html")]
pub(crate) struct PayloadView {
    text: String,
    /// The original payload, if `text` contains an indented copy.
    exact: Option<String>,
}

impl HtmlSafe for PayloadView {}

impl PayloadView {
    /// Shows `head`, followed by the first `bytes_max` bytes of `body`. A truncated body is not indented.
    pub(crate) fn new(head: &str, body: &[u8], bytes_max: usize) -> Self {
        let exact = display::format_body(body, bytes_max);
        let complete = str::from_utf8(body).ok().filter(|_| body.len() <= bytes_max);
        match complete
            .and_then(indent_json)
            .filter(|json| json.as_bytes() != body)
        {
            Some(json) => Self {
                text: format!("{head}{}", display::format_body(json.as_bytes(), usize::MAX)),
                exact: Some(exact),
            },
            None => Self::from_message(format!("{head}{exact}")),
        }
    }

    /// Shows a message in place of a payload.
    pub(crate) fn from_message(text: String) -> Self {
        Self { text, exact: None }
    }
}

/// Indents JSON by two spaces for each level. Returns `None` if the text is not JSON, or would grow too much.
pub(crate) fn indent_json(json: &str) -> Option<String> {
    // This checks the syntax without recursion, and without converting any number.
    serde_json::from_str::<&RawValue>(json).ok()?;
    let mut indented = String::new();
    let (mut depth, mut previous) = (0, ' ');
    let (mut is_in_string, mut is_escaped) = (false, false);
    for character in json.chars() {
        if is_in_string {
            is_in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if character.is_ascii_whitespace() {
            continue;
        } else {
            let has_opened = matches!(previous, '{' | '[');
            let closes = matches!(character, '}' | ']');
            depth = depth + usize::from(has_opened) - usize::from(closes);
            if has_opened != closes || previous == ',' {
                indented.push('\n');
                indented.extend(std::iter::repeat_n("  ", depth));
            } else if previous == ':' {
                indented.push(' ');
            }
            is_in_string = character == '"';
            previous = character;
        }
        indented.push(character);
        if indented.len() > json.len() * GROWTH_MAX {
            return None;
        }
    }
    Some(indented)
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indenting_keeps_every_token() {
        let json = r#" {"z":[12345678901234567890123, 1.10,1e999],"z":{ },"a\\":"\u00fc\", [ "} "#;

        let expected = r#"{
  "z": [
    12345678901234567890123,
    1.10,
    1e999
  ],
  "z": {},
  "a\\": "\u00fc\", [ "
}"#;
        assert_eq!(indent_json(json).unwrap(), expected);
    }

    #[test]
    fn invalid_or_deep_json_is_not_indented() {
        for text in [
            "",
            "{a: 1}",
            "[1 2]",
            "]",
            &("[".repeat(5000) + &"]".repeat(5000)),
        ] {
            assert_eq!(indent_json(text), None);
        }
    }
}
