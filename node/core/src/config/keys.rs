//! Collects the configuration keys that the user supplied, and where each one came from. `Config::read` reads each
//! known key once, and any key that is left over is reported as unknown. The error for an invalid value names the key,
//! the value and the allowed values.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use pushrail_model::shell_syntax;

use crate::config::mask;
use crate::config::problem::{ConfigError, Problem};
use crate::config::units::Rule;

/// The source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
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

impl fmt::Display for Source {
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
pub struct Known {
    /// The key's dotted path, such as `log.level`.
    pub key: &'static str,
    /// The default value, or `None` if the key is required.
    pub default: Option<&'static str>,
}

/// The effective value of a key; secrets are masked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effective {
    /// The key's dotted path, such as `log.level`.
    pub key: &'static str,
    /// The value, as a string.
    pub value: String,
    /// Where the value came from.
    pub source: Source,
}

/// The configuration keys that were supplied, the keys that the node knows, and the errors found so far.
#[derive(Debug, Default)]
pub struct Keys {
    given: BTreeMap<String, (String, Source)>,
    known: Vec<Known>,
    problems: Vec<Problem>,
}

impl Keys {
    /// Sets a key, replacing an earlier value.
    pub fn give(&mut self, key: &str, value: &str, source: Source) {
        self.given.insert(key.to_owned(), (value.to_owned(), source));
    }

    /// Returns the value that a key was given, if any.
    pub(super) fn value(&self, key: &str) -> Option<&str> {
        self.given.get(key).map(|(value, _)| value.as_str())
    }

    /// Whether a key's value comes from the configuration file.
    pub(super) fn is_from_file(&self, key: &str) -> bool {
        matches!(self.given.get(key), Some((_, Source::File(..))))
    }

    /// Reads a key with a default.
    pub fn take<T>(&mut self, key: &'static str, default: &'static str, rule: Rule<T>) -> T
    where
        T: Default,
    {
        self.known.push(Known {
            key,
            default: Some(default),
        });
        self.parse(key, default, rule)
    }

    /// Reads a required key.
    pub fn required<T>(&mut self, key: &'static str, rule: Rule<T>) -> T
    where
        T: Default,
    {
        self.known.push(Known { key, default: None });
        if !self.given.contains_key(key) {
            self.problems.push(Problem::Missing {
                key,
                allowed: rule.allowed,
            });
            return T::default();
        }
        self.parse(key, "", rule)
    }

    fn parse<T: Default>(&mut self, key: &str, default: &str, rule: Rule<T>) -> T {
        let text = self.given.get(key).map_or(default, |(text, _)| text.as_str());
        match (rule.parse)(text) {
            Some(value) => value,
            None => {
                self.refuse(key, &rule.allowed);
                T::default()
            }
        }
    }

    /// Adds an error for a key's value.
    pub fn refuse(&mut self, key: &str, allowed: &str) {
        if self.refused(key) {
            return;
        }
        let (value, source) = self.present(key);
        let allowed = match shell_syntax::find_problem(&value) {
            Some(reason) => format!("{allowed}; {reason}"),
            None => allowed.to_owned(),
        };
        self.problems.push(Problem::Value {
            key: key.to_owned(),
            value: visible(&mask::refused(key, &value)),
            source,
            allowed,
        });
    }

    /// Whether a key has an error.
    pub fn refused(&self, key: &str) -> bool {
        self.problems.iter().any(|problem| problem.key() == Some(key))
    }

    /// Adds an error.
    pub(crate) fn add_problem(&mut self, problem: Problem) {
        self.problems.push(problem);
    }

    /// Adds an error for every unknown key.
    pub fn refuse_unknown(&mut self) {
        let names: Vec<&'static str> = self.known.iter().map(|known| known.key).collect();
        for (key, (_, source)) in &self.given {
            if !names.contains(&key.as_str()) {
                // For an unknown key, report only that it is unknown. Its other errors would not help the user.
                self.problems.retain(|problem| problem.key() != Some(key));
                self.problems.push(Problem::Unknown {
                    key: match mask::is_key(key) {
                        true => key.clone(),
                        false => mask::MASK.to_owned(),
                    },
                    source: source.clone(),
                    names: names.clone(),
                });
            }
        }
    }

    /// Returns the collected errors, if there are any.
    pub fn done(&mut self) -> Result<(), ConfigError> {
        if self.problems.is_empty() {
            return Ok(());
        }
        Err(ConfigError {
            problems: std::mem::take(&mut self.problems),
        })
    }

    /// All known keys.
    pub fn known(&self) -> &[Known] {
        &self.known
    }

    /// The effective values of all known keys.
    pub fn effective(&self) -> Vec<Effective> {
        let stands = |known: &Known| {
            let (value, source) = self.present(known.key);
            Effective {
                key: known.key,
                value: mask::redacted(known.key, &value),
                source,
            }
        };
        self.known.iter().map(stands).collect()
    }

    fn present(&self, key: &str) -> (String, Source) {
        let default = || {
            let known = self.known.iter().find(|known| known.key == key);
            known.and_then(|known| known.default).unwrap_or_default()
        };
        self.given
            .get(key)
            .cloned()
            .unwrap_or_else(|| (default().to_owned(), Source::Default))
    }
}

/// Escapes control characters, such as a stray line end.
fn visible(text: &str) -> String {
    let spelt = |letter: char| match letter.is_control() {
        true => letter.escape_default().to_string(),
        false => letter.to_string(),
    };
    text.chars().map(spelt).collect()
}
