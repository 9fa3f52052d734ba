//! Detects stray quotes, whitespace and variables in a configuration value. A shell would remove or expand them, but
//! Docker environment files, systemd units and TOML keep them as they are. Without this check, the value would silently
//! refer to a different path or name.

const QUOTED: &str = "quotes are treated as part of the value: remove them";
const BLANK: &str = "leading or trailing whitespace is treated as part of the value: remove it";
const COMMENT: &str = "the comment is treated as part of the value: move it to its own line";
const UNEXPANDED: &str = "~ and variables are not expanded: write the full value";
const TEMPLATE: &str = "the value contains a template placeholder: replace it with the real value";
const ADDRESS: &str = "expected a path, not a URL: remove file://";

/// Checks a path, name, address or number for stray quotes, whitespace, comments, variables and the like. Returns a
/// message that explains the problem, or `None` if there is none.
pub fn describe_stray_shell_syntax(text: &str) -> Option<&'static str> {
    let trimmed = text.trim_matches(is_blank);
    let variable = text.starts_with('$') || text.contains("${") || text.contains("$(");
    if trimmed.starts_with(is_quote) || trimmed.ends_with(is_quote) {
        Some(QUOTED)
    } else if text.contains(" # ") {
        Some(COMMENT)
    } else if trimmed != text {
        Some(BLANK)
    } else if variable || text == "~" || text.starts_with("~/") {
        Some(UNEXPANDED)
    } else if text.contains("{{") || text.starts_with('<') && text.ends_with('>') {
        Some(TEMPLATE)
    } else if text.starts_with("file://") {
        Some(ADDRESS)
    } else {
        None
    }
}

/// Returns an error message if free text is enclosed in quotes. A quote at only one end is legitimate in free text.
pub fn check_enclosing_quotes(text: &str) -> Option<&'static str> {
    let inner = text.trim_matches(is_blank).strip_prefix(is_quote);
    inner.filter(|inner| inner.ends_with(is_quote)).map(|_| QUOTED)
}

fn is_quote(character: char) -> bool {
    matches!(character, '"' | '\'' | '\u{2018}'..='\u{201f}')
}

fn is_blank(character: char) -> bool {
    character.is_whitespace() || character.is_control() || character == '\u{feff}'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_unexpanded_shell_syntax() {
        for (text, expected) in [
            ("/data", None),
            ("/data/my \"own\" $1 ~/files #1", None),
            ("", None),
            ("\"/data\"", Some(QUOTED)),
            ("'/data'\r", Some(QUOTED)),
            ("\"/data", Some(QUOTED)),
            ("\u{201c}/data\u{201d}", Some(QUOTED)),
            ("/data # the volume", Some(COMMENT)),
            ("/data ", Some(BLANK)),
            ("/data\r", Some(BLANK)),
            ("\u{feff}/data", Some(BLANK)),
            ("~/data", Some(UNEXPANDED)),
            ("/srv/{{ data_dir }}", Some(TEMPLATE)),
            ("<path>", Some(TEMPLATE)),
            ("file:///data", Some(ADDRESS)),
            ("$HOME/data", Some(UNEXPANDED)),
            ("/srv/${NODE}", Some(UNEXPANDED)),
        ] {
            assert_eq!(describe_stray_shell_syntax(text), expected, "{text:?}");
        }
        assert_eq!(check_enclosing_quotes("\"ann\""), Some(QUOTED));
        assert_eq!(check_enclosing_quotes("Bob \"the Builder\""), None);
        assert_eq!(check_enclosing_quotes("\""), None);
    }
}
