//! Finds the JSON objects in a batch file. They can be one per line, span several lines, or be elements of one array.

use serde_json::value::RawValue;
use serde_json::{Deserializer, Error};

/// An object in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Object<'a> {
    /// The line on which the object starts, counted from 1.
    pub(crate) line: usize,
    /// The object's JSON text, including its braces.
    pub(crate) json: &'a str,
}

/// A syntax error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The line of the error, counted from 1.
    pub(crate) line: usize,
    /// The error message.
    pub(crate) wrong: String,
}

/// Returns all objects of the file, in order.
pub(crate) fn objects(text: &str) -> Result<Vec<Object<'_>>, Fault> {
    let values: Result<Vec<&RawValue>, Error> = match text.trim_start().starts_with('[') {
        true => serde_json::from_str(text),
        false => Deserializer::from_str(text).into_iter().collect(),
    };
    let (mut line, mut counted) = (1, 0);
    let mut objects = Vec::new();
    for value in values.map_err(|error| not_json(&error))? {
        let json = value.get();
        // A `RawValue` borrows from `text`, so the difference of the two pointers is the value's offset in `text`.
        let start = json.as_ptr().addr() - text.as_ptr().addr();
        line += text.get(counted..start).unwrap_or_default().matches('\n').count();
        counted = start;
        if !json.starts_with('{') {
            let wrong = "the value is not a JSON object".to_owned();
            return Err(Fault { line, wrong });
        }
        objects.push(Object { line, json });
    }
    Ok(objects)
}

/// Returns the parser's error message without its line and column. These could be misleading, because the parser may
/// have seen only a part of the file.
pub(crate) fn without_place(error: &Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ")
        .map_or(text.clone(), |(wrong, _)| wrong.to_owned())
}

fn not_json(error: &Error) -> Fault {
    let wrong = without_place(error);
    match error.column() {
        // Column 0 means that the input ended early after a line break. The parser then reports the following line, so
        // subtract 1.
        0 => Fault {
            line: error.line().saturating_sub(1).max(1),
            wrong: format!("{wrong}, at the end of the line"),
        },
        column => Fault {
            line: error.line(),
            wrong: format!("{wrong}, at column {column}"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<(usize, &str)> {
        let objects = objects(text).unwrap_or_else(|fault| panic!("{text}: {fault:?}"));
        objects.iter().map(|object| (object.line, object.json)).collect()
    }

    #[test]
    fn objects_are_found_one_a_line_spread_over_lines_or_in_a_list() {
        assert_eq!(found("{\"a\":1}\n\n {}\n"), [(1, "{\"a\":1}"), (3, "{}")]);
        assert_eq!(
            found("{\n \"a\": 1\n}\r\n{\n}"),
            [(1, "{\n \"a\": 1\n}"), (4, "{\n}")]
        );
        assert_eq!(found("[{\"a\":1},{}]"), [(1, "{\"a\":1}"), (1, "{}")]);
        assert_eq!(found("\n[\n  {},\n  {}\n]\n"), [(3, "{}"), (4, "{}")]);
        assert_eq!(found("[]"), []);
        assert_eq!(found("\n"), []);
    }

    #[test]
    fn anything_else_is_refused_with_its_line() {
        for (text, line, said) in [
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
            let fault = objects(text).unwrap_err();
            assert_eq!(fault.line, line, "{text}: {fault:?}");
            assert!(fault.wrong.contains(said), "{text}: {fault:?}");
        }
    }
}
