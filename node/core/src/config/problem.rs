//! Configuration errors. Each error gives its location, the value, what is allowed and how to fix it.

use std::fmt;
use std::path::PathBuf;

use crate::config::keys::ValueSource;

/// The configuration is invalid; lists all errors.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid configuration:{}\n  try: fix the errors, then run `pushrail config check` with the same flags",
    format_problems(.problems)
)]
pub struct ConfigError {
    /// The errors.
    pub problems: Vec<ConfigProblem>,
}

fn format_problems(problems: &[ConfigProblem]) -> String {
    problems.iter().map(|problem| format!("\n  {problem}")).collect()
}

/// One configuration error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigProblem {
    /// A value that is not allowed.
    Value {
        /// The key's dotted path.
        key: String,
        /// The rejected value.
        value: String,
        /// Where the value came from.
        source: ValueSource,
        /// A description of the allowed values.
        allowed: String,
    },
    /// A required key is missing.
    Missing {
        /// The key's dotted path.
        key: &'static str,
        /// A description of the allowed values.
        allowed: String,
    },
    /// An unknown key. Its value may be a secret and is not shown.
    Unknown {
        /// The key's dotted path.
        key: String,
        /// Where the key was set.
        source: ValueSource,
        /// All known keys.
        names: Vec<&'static str>,
    },
    /// A file that cannot be read.
    Unreadable {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A line that is not TOML.
    Syntax {
        /// The file.
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
        /// What the parser expected.
        reason: String,
    },
    /// A `PUSHRAIL_` variable that is not UTF-8.
    NotUtf8 {
        /// The variable's name.
        name: String,
    },
    /// A secret on the command line.
    ExposedSecret {
        /// The key's dotted path.
        key: String,
    },
    /// A `--set` argument that is not of the form `KEY=VALUE`.
    MalformedSet {
        /// The position among the `--set` arguments, starting at 1. The argument itself may be a secret, so it is not
        /// shown.
        position: usize,
    },
}

impl ConfigProblem {
    /// Returns the configuration key that this error is about, if there is one.
    pub(crate) fn key(&self) -> Option<&str> {
        match self {
            Self::Value { key, .. } | Self::Unknown { key, .. } | Self::ExposedSecret { key } => Some(key),
            Self::Missing { key, .. } => Some(key),
            Self::Unreadable { .. }
            | Self::Syntax { .. }
            | Self::NotUtf8 { .. }
            | Self::MalformedSet { .. } => None,
        }
    }
}

impl fmt::Display for ConfigProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value {
                key,
                value,
                source,
                allowed,
            } => write!(f, "{key} = `{value}` ({source}): expected {allowed}"),
            Self::Missing { key, allowed } => {
                let flag = key.replace('_', "-");
                write!(
                    f,
                    "{key} is required: expected {allowed}; set it with --{flag}, {} or the configuration file",
                    env_variable_name(key)
                )
            }
            Self::Unknown { key, source, names } => {
                write!(f, "unknown key {key} ({source}); ")?;
                match suggest_similar_key(key, names) {
                    Some(name) => write!(f, "did you mean {name}?"),
                    None => write!(f, "valid keys: {}", names.join(", ")),
                }
            }
            Self::Unreadable { path, reason } => write!(
                f,
                "cannot read the configuration file {}: {reason}; check --config or PUSHRAIL_CONFIG",
                path.display()
            ),
            Self::Syntax { path, line, reason } => {
                write!(f, "{}:{line}: invalid TOML: {reason}", path.display())
            }
            Self::NotUtf8 { name } => write!(f, "{name} is not valid UTF-8"),
            Self::ExposedSecret { key } => write!(
                f,
                "{key} is a secret and must not be passed with --set, because other users of this machine can \
                 see the command line; set it with {} or in a file",
                env_variable_name(key)
            ),
            Self::MalformedSet { position } => write!(
                f,
                "--set argument number {position} is invalid: expected KEY=VALUE, such as delivery.concurrency=256"
            ),
        }
    }
}

/// Returns the name of the environment variable that sets a configuration key.
fn env_variable_name(key: &str) -> String {
    format!("PUSHRAIL_{}", key.to_uppercase().replace('.', "__"))
}

/// Suggests a known key that differs from `input` by only a few characters, or that has the same name after the last
/// dot.
fn suggest_similar_key<'a>(input: &str, names: &[&'a str]) -> Option<&'a str> {
    let last = |key: &str| key.rsplit('.').next().unwrap_or_default().to_owned();
    let close = |name: &&&str| {
        let distance = strsim::damerau_levenshtein(input, name);
        distance * 3 <= input.len().max(name.len())
    };
    let nearest = names
        .iter()
        .filter(close)
        .min_by_key(|name| strsim::damerau_levenshtein(input, name));
    let by_suffix = || names.iter().find(|name| last(name) == last(input));
    nearest.or_else(by_suffix).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_similar_key_for_typo() {
        let names = ["delivery.concurrency", "log.level", "listen", "http_listen"];

        assert_eq!(
            suggest_similar_key("delivery.concurency", &names),
            Some("delivery.concurrency")
        );
        assert_eq!(
            suggest_similar_key("concurrency", &names),
            Some("delivery.concurrency")
        );
        assert_eq!(suggest_similar_key("log.levle", &names), Some("log.level"));
        assert_eq!(suggest_similar_key("colour", &names), None);
    }
}
