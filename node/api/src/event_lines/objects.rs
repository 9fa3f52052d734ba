//! Finds the JSON objects in a batch file. They can be one per line, span several lines, or be elements of one array.

use serde_json::value::RawValue;
use serde_json::{Deserializer, Error};

/// An object in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LocatedObject<'a> {
    /// The line on which the object starts, counted from 1.
    pub(crate) line: usize,
    /// The object's JSON text, including its braces.
    pub(crate) json: &'a str,
}

/// A syntax error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    /// The line of the error, counted from 1.
    pub(crate) line: usize,
    /// The error message.
    pub(crate) message: String,
}

/// Returns all objects of the file, in order.
pub(crate) fn find_objects(text: &str) -> Result<Vec<LocatedObject<'_>>, SyntaxError> {
    let values: Result<Vec<&RawValue>, Error> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text)
    } else {
        Deserializer::from_str(text).into_iter().collect()
    };
    let mut line = 1;
    let mut counted = 0;
    let mut objects = Vec::new();
    for value in values.map_err(|error| invalid_json_error(&error))? {
        let json = value.get();
        // A `RawValue` borrows from `text`, so the difference of the two pointers is the value's offset in `text`.
        let start = json.as_ptr().addr() - text.as_ptr().addr();
        line += text.get(counted..start).unwrap_or_default().matches('\n').count();
        counted = start;
        if !json.starts_with('{') {
            let message = "the value is not a JSON object".to_owned();
            return Err(SyntaxError { line, message });
        }
        objects.push(LocatedObject { line, json });
    }
    Ok(objects)
}

/// Returns the parser's error message without its line and column. These could be misleading, because the parser may
/// have seen only a part of the file.
pub(crate) fn message_without_position(error: &Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ")
        .map_or(text.clone(), |(message, _)| message.to_owned())
}

fn invalid_json_error(error: &Error) -> SyntaxError {
    let message = message_without_position(error);
    match error.column() {
        // Column 0 means that the input ended early after a line break. The parser then reports the following line, so
        // subtract 1.
        0 => SyntaxError {
            line: error.line().saturating_sub(1).max(1),
            message: format!("{message}, at the end of the line"),
        },
        column => SyntaxError {
            line: error.line(),
            message: format!("{message}, at column {column}"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn objects_with_lines(text: &str) -> Vec<(usize, &str)> {
        let objects = find_objects(text).unwrap_or_else(|fault| panic!("{text}: {fault:?}"));
        objects.iter().map(|object| (object.line, object.json)).collect()
    }

    #[test]
    fn finds_ndjson_multiline_and_array_objects() {
        assert_eq!(
            objects_with_lines("{\"a\":1}\n\n {}\n"),
            [(1, "{\"a\":1}"), (3, "{}")]
        );
        assert_eq!(
            objects_with_lines("{\n \"a\": 1\n}\r\n{\n}"),
            [(1, "{\n \"a\": 1\n}"), (4, "{\n}")]
        );
        assert_eq!(
            objects_with_lines("[{\"a\":1},{}]"),
            [(1, "{\"a\":1}"), (1, "{}")]
        );
        assert_eq!(
            objects_with_lines("\n[\n  {},\n  {}\n]\n"),
            [(3, "{}"), (4, "{}")]
        );
        assert_eq!(objects_with_lines("[]"), []);
        assert_eq!(objects_with_lines("\n"), []);
    }

    #[test]
    fn rejects_non_objects_with_line_number() {
        for (text, line, expected) in [
            ("{}\n[\"a.b\",null]", 2, "not a JSON object"),
            ("[\"a.b\",null]", 1, "not a JSON object"),
            ("[\"a.b\"]\n{}", 2, "trailing characters, at column 1"),
            ("[{},\n[]]", 2, "not a JSON object"),
            ("{},\n{}", 1, "expected value, at column 3"),
            ("[{},\n{}", 2, "EOF while parsing a list"),
            ("{}\n{\"a\":1,}", 2, "at column 8"),
            (
                "{\"a\":1\n",
                1,
                "EOF while parsing an object, at the end of the line",
            ),
            ("{}\n{\"a\":\"b}\n{}", 2, "while parsing a string, at column 8"),
            ("type,data\na.b,1", 1, "at column 2"),
        ] {
            let fault = find_objects(text).unwrap_err();
            assert_eq!(fault.line, line, "{text}: {fault:?}");
            assert!(fault.message.contains(expected), "{text}: {fault:?}");
        }
    }
}
