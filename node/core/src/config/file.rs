//! Parses the configuration file into a list of dotted keys, each with its value as a string and its line number.

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

/// One key and its value in the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfigEntry {
    /// The key's dotted path, such as `log.level`.
    pub(crate) key: String,
    /// The value, as a string.
    pub(crate) value: String,
    /// The line number, starting at 1.
    pub(crate) line: usize,
}

/// A syntax error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    /// The line number, starting at 1.
    pub(crate) line: usize,
    /// A message that says what the parser expected. It never quotes the file's contents.
    pub(crate) message: String,
}

/// Returns all readable entries and all syntax errors.
pub(crate) fn parse(text: &str) -> (Vec<ConfigEntry>, Vec<SyntaxError>) {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut faults: Vec<SyntaxError> = errors
        .iter()
        .map(|error| SyntaxError {
            line: line_number_at(text, error.span().map_or(0, |span| span.start)),
            message: error.message().to_owned(),
        })
        .collect();
    // Keep only the first error on each line, because the later errors on that line are caused by the first.
    faults.dedup_by_key(|fault| fault.line);
    let mut entries = Vec::new();
    // Drop the entries on lines with a syntax error, because the parser could only guess them.
    collect_entries(text, "", table.get_ref(), &mut entries);
    entries.retain(|entry| faults.iter().all(|fault| fault.line != entry.line));
    (entries, faults)
}

fn collect_entries(text: &str, path: &str, table: &DeTable<'_>, entries: &mut Vec<ConfigEntry>) {
    for (key, value) in table {
        let dotted = if path.is_empty() {
            key.get_ref().to_string()
        } else {
            format!("{path}.{}", key.get_ref())
        };
        if let DeValue::Table(inner) = value.get_ref() {
            collect_entries(text, &dotted, inner, entries);
            continue;
        }
        entries.push(ConfigEntry {
            key: dotted,
            value: value_to_string(value.get_ref()),
            line: line_number_at(text, key.span().start),
        });
    }
}

fn value_to_string(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => text.to_string(),
        DeValue::Integer(number) => i128::from_str_radix(number.as_str(), number.radix())
            .map_or_else(|_| number.to_string(), |number| number.to_string()),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(flag) => flag.to_string(),
        DeValue::Datetime(time) => time.to_string(),
        DeValue::Array(parts) => join_array(parts),
        DeValue::Table(_) => "a table".to_owned(),
    }
}

fn join_array(parts: &DeArray<'_>) -> String {
    let texts: Vec<String> = parts.iter().map(Spanned::get_ref).map(value_to_string).collect();
    texts.join(",")
}

fn line_number_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &str, value: &str, line: usize) -> ConfigEntry {
        ConfigEntry {
            key: key.to_owned(),
            value: value.to_owned(),
            line,
        }
    }

    #[test]
    fn parses_keys_with_values_and_lines() {
        let text = "node_id = 0x10\n\n[log]\nlevel = \"info\"\n[delivery]\nallowed_networks = [\n  \"10.0.0.0/8\",\n  \"fd00::/8\",\n]\n";

        let (mut entries, faults) = parse(text);

        entries.sort_by_key(|entry| entry.line);
        assert_eq!(faults, []);
        assert_eq!(
            entries,
            [
                entry("node_id", "16", 1),
                entry("log.level", "info", 4),
                entry("delivery.allowed_networks", "10.0.0.0/8,fd00::/8", 6),
            ]
        );
    }

    #[test]
    fn reports_syntax_errors_and_continues() {
        let (entries, faults) = parse("node_id = = 1\nlisten = \"x\"\nlisten = \"y\"\n");

        let lines: Vec<usize> = faults.iter().map(|fault| fault.line).collect();
        assert_eq!(lines, [1, 3], "{faults:?}");
        assert_eq!(entries, [entry("listen", "x", 2)]);
    }
}
