//! Collects the configuration keys that the user supplied, and where each one came from. `Config::read` reads each
//! known key once, and any key that is left over is reported as unknown. The error for an invalid value names the key,
//! the value and the allowed values.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use pushrail_model::shell_syntax;

use crate::config::mask;
use crate::config::parsers::ValueRule;
use crate::config::problem::{ConfigError, ConfigProblem};

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueSource {
    /// The default.
    Default,
    /// The value comes from the configuration file at this path and line.
    File(PathBuf, usize),
    /// An environment variable.
    Environment(String),
    /// The command line.
    Flag(String),
    /// The program that embeds the node.
    Program,
}

impl fmt::Display for ValueSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("the default"),
            Self::File(path, line) => write!(f, "{}:{line}", path.display()),
            Self::Environment(name) => f.write_str(name),
            Self::Flag(name) => f.write_str(name),
            Self::Program => f.write_str("the program"),
        }
    }
}

/// A known configuration key and its default value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownKey {
    /// The key's dotted path, such as `log.level`.
    pub key: &'static str,
    /// The default value, or `None` if the key is required.
    pub default: Option<&'static str>,
}

/// The effective value of a key; secrets are masked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveValue {
    /// The key's dotted path, such as `log.level`.
    pub key: &'static str,
    /// The value, as a string.
    pub value: String,
    /// Where the value came from.
    pub source: ValueSource,
}

/// The configuration keys that were supplied, the keys that the node knows, and the errors found so far.
#[derive(Debug, Default)]
pub struct ConfigKeys {
    supplied: BTreeMap<String, (String, ValueSource)>,
    known: Vec<KnownKey>,
    problems: Vec<ConfigProblem>,
}

impl ConfigKeys {
    /// Sets a key, replacing an earlier value.
    pub fn set(&mut self, key: &str, value: &str, source: ValueSource) {
        self.supplied.insert(key.to_owned(), (value.to_owned(), source));
    }

    /// Returns the value that a key was given, if any.
    pub(super) fn value(&self, key: &str) -> Option<&str> {
        self.supplied.get(key).map(|(value, _)| value.as_str())
    }

    /// Whether a key's value comes from the configuration file.
    pub(super) fn is_from_file(&self, key: &str) -> bool {
        matches!(self.supplied.get(key), Some((_, ValueSource::File(..))))
    }

    /// Reads a key with a default.
    pub fn read_or_default<T>(&mut self, key: &'static str, default: &'static str, rule: ValueRule<T>) -> T
    where
        T: Default,
    {
        self.known.push(KnownKey {
            key,
            default: Some(default),
        });
        self.parse(key, default, rule)
    }

    /// Reads a required key.
    pub fn read_required<T>(&mut self, key: &'static str, rule: ValueRule<T>) -> T
    where
        T: Default,
    {
        self.known.push(KnownKey { key, default: None });
        if !self.supplied.contains_key(key) {
            self.problems.push(ConfigProblem::Missing {
                key,
                allowed: rule.allowed,
            });
            return T::default();
        }
        self.parse(key, "", rule)
    }

    fn parse<T: Default>(&mut self, key: &str, default: &str, rule: ValueRule<T>) -> T {
        let text = self.supplied.get(key).map_or(default, |(text, _)| text.as_str());
        match (rule.parse)(text) {
            Some(value) => value,
            None => {
                self.add_value_error(key, &rule.allowed);
                T::default()
            }
        }
    }

    /// Adds an error for a key's value.
    pub fn add_value_error(&mut self, key: &str, allowed: &str) {
        if self.has_error(key) {
            return;
        }
        let (value, source) = self.value_and_source(key);
        let allowed = match shell_syntax::describe_stray_shell_syntax(&value) {
            Some(reason) => format!("{allowed}; {reason}"),
            None => allowed.to_owned(),
        };
        self.problems.push(ConfigProblem::Value {
            key: key.to_owned(),
            value: escape_control_chars(&mask::redact_rejected_value(key, &value)),
            source,
            allowed,
        });
    }

    /// Whether a key has an error.
    pub fn has_error(&self, key: &str) -> bool {
        self.problems.iter().any(|problem| problem.key() == Some(key))
    }

    /// Adds an error.
    pub(crate) fn add_problem(&mut self, problem: ConfigProblem) {
        self.problems.push(problem);
    }

    /// Adds an error for every unknown key.
    pub fn reject_unknown(&mut self) {
        let names: Vec<&'static str> = self.known.iter().map(|known| known.key).collect();
        for (key, (_, source)) in &self.supplied {
            if !names.contains(&key.as_str()) {
                // For an unknown key, report only that it is unknown. Its other errors would not help the user.
                self.problems.retain(|problem| problem.key() != Some(key));
                self.problems.push(ConfigProblem::Unknown {
                    key: if mask::looks_like_config_key(key) {
                        key.clone()
                    } else {
                        mask::MASK.to_owned()
                    },
                    source: source.clone(),
                    names: names.clone(),
                });
            }
        }
    }

    /// Returns the collected errors, if there are any.
    pub fn take_errors(&mut self) -> Result<(), ConfigError> {
        if self.problems.is_empty() {
            return Ok(());
        }
        Err(ConfigError {
            problems: std::mem::take(&mut self.problems),
        })
    }

    /// All known keys.
    pub fn known_keys(&self) -> &[KnownKey] {
        &self.known
    }

    /// The effective values of all known keys.
    pub fn effective_values(&self) -> Vec<EffectiveValue> {
        let resolve = |known: &KnownKey| {
            let (value, source) = self.value_and_source(known.key);
            EffectiveValue {
                key: known.key,
                value: mask::redact(known.key, &value),
                source,
            }
        };
        self.known.iter().map(resolve).collect()
    }

    fn value_and_source(&self, key: &str) -> (String, ValueSource) {
        let default = || {
            let known = self.known.iter().find(|known| known.key == key);
            known.and_then(|known| known.default).unwrap_or_default()
        };
        self.supplied
            .get(key)
            .cloned()
            .unwrap_or_else(|| (default().to_owned(), ValueSource::Default))
    }
}

/// Escapes control characters, such as a stray line end.
fn escape_control_chars(text: &str) -> String {
    let escape = |character: char| {
        if character.is_control() {
            character.escape_default().to_string()
        } else {
            character.to_string()
        }
    };
    text.chars().map(escape).collect()
}
