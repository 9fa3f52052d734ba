//! Quotes names for SQL dialects, JSON and the shell. Statements and setup steps use the same functions, so the table
//! that the steps create is the one that Pushrail writes to.

/// Quotes a PostgreSQL identifier.
pub(crate) fn postgres_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a MySQL identifier.
pub(crate) fn mysql_identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes an identifier for ClickHouse or BigQuery. Both use a backslash as the escape character.
pub(crate) fn backtick_identifier(name: &str) -> String {
    format!("`{}`", name.replace('\\', "\\\\").replace('`', "\\`"))
}

/// Quotes a Snowflake identifier.
pub(crate) fn snowflake_identifier(name: &str) -> String {
    postgres_identifier(&snowflake_stored_name(name))
}

/// Returns a name as Snowflake stores it: in upper case, unless it is quoted or needs quotes.
pub(crate) fn snowflake_stored_name(name: &str) -> String {
    if let Some(exact) = name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        return exact.to_owned();
    }
    let plain = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$');
    if plain {
        name.to_uppercase()
    } else {
        name.to_owned()
    }
}

/// Quotes each part of a name such as `schema.table`.
pub(crate) fn qualified_name(name: &str, quote: fn(&str) -> String) -> String {
    name.split('.').map(quote).collect::<Vec<_>>().join(".")
}

/// Quotes a string for JSON or JavaScript.
pub(crate) fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Quotes an argument for a POSIX shell. An argument without special characters is returned unchanged.
pub(crate) fn shell_argument(argument: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:@,".contains(&byte);
    if !argument.is_empty() && argument.bytes().all(is_plain) {
        argument.to_owned()
    } else {
        format!("'{}'", argument.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_argument_round_trips_through_shell() {
        for argument in ["plain", "", "two words", "it's", "$HOME `id` \\ \" * ~ ä"] {
            let script = format!("printf '[%s]' {}", shell_argument(argument));

            let output = std::process::Command::new("sh").args(["-c", &script]).output();

            assert_eq!(output.unwrap().stdout, format!("[{argument}]").as_bytes());
        }
    }
}
