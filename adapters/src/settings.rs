//! Settings and credentials as JSON objects: how they are kept, changed and followed by others. What their fields mean is
//! in [`crate::settings::values`].

pub(crate) mod batch;
pub(crate) mod columns;
pub mod form;
pub(crate) mod place;
pub(crate) mod template;
pub mod values;

use std::fmt;

use serde_json::{Map, Value};

/// A field that cannot be accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct Invalid {
    /// `settings.url`, `credential.secret`, …
    pub field: String,
    /// What is wrong with it; never the value of a credential.
    pub why: String,
}

impl Invalid {
    pub(crate) fn new(field: impl Into<String>, why: impl Into<String>) -> Self {
        Self {
            field: field.into(),
            why: why.into(),
        }
    }
}

/// The settings of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(Map<String, Value>);

/// The credential of a destination. It shows itself to nobody.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credential(Map<String, Value>);

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential(…)")
    }
}

impl Settings {
    /// Reads a JSON object; nothing at all is the empty one.
    pub fn parse(json: &[u8]) -> Result<Self, Invalid> {
        parse("settings", json).map(Self)
    }

    /// The object itself.
    pub(crate) fn object(&self) -> &Map<String, Value> {
        &self.0
    }

    /// This with one more text in it.
    #[must_use]
    pub(crate) fn with(mut self, name: &str, text: String) -> Self {
        self.0.insert(name.to_owned(), Value::String(text));
        self
    }

    /// These with what `patch` names in place of what they had.
    #[must_use]
    pub fn patched(mut self, patch: Self) -> Self {
        self.0.extend(patch.0);
        self
    }

    /// Without the fields that are `null`: they have their defaults.
    #[must_use]
    pub fn without_nulls(mut self) -> Self {
        self.0.retain(|_, value| !value.is_null());
        self
    }

    /// The JSON object, as it is kept: the same text for the same content, however it was written.
    pub fn to_json(&self) -> String {
        Value::Object(self.0.clone()).to_string()
    }
}

impl Credential {
    /// Reads a JSON object; nothing at all is the empty one.
    pub fn parse(json: &[u8]) -> Result<Self, Invalid> {
        parse("credential", json).map(Self)
    }

    /// The object itself.
    pub(crate) fn object(&self) -> &Map<String, Value> {
        &self.0
    }

    /// Whether it has no field.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the caller gave this field.
    pub fn has(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|value| !value.is_null())
    }

    /// This credential with one more text in it.
    #[must_use]
    pub fn with(mut self, name: &str, text: String) -> Self {
        self.0.insert(name.to_owned(), Value::String(text));
        self
    }

    /// With every field of `before` that this one does not name.
    #[must_use]
    pub fn over(mut self, before: Self) -> Self {
        for (name, value) in before.0 {
            self.0.entry(name).or_insert(value);
        }
        self
    }

    /// Whether every field that `given` names is the same here; one that is `null` there is to be absent.
    pub fn holds(&self, given: &Self) -> bool {
        let mut fields = given.0.iter();
        fields.all(|(name, value)| match value.is_null() {
            true => !self.has(name),
            false => self.0.get(name) == Some(value),
        })
    }

    /// Without those fields that are `null` here and have a value in `made`.
    #[must_use]
    pub fn unless_made(mut self, made: &Self) -> Self {
        self.0.retain(|name, value| !value.is_null() || !made.has(name));
        self
    }

    /// Only those of its fields that `other` names too.
    #[must_use]
    pub fn shared_with(mut self, other: &Self) -> Self {
        self.0.retain(|name, _| other.0.contains_key(name));
        self
    }

    /// The JSON object, as it is kept.
    pub fn to_json(&self) -> String {
        Value::Object(self.0.clone()).to_string()
    }
}

fn parse(section: &'static str, json: &[u8]) -> Result<Map<String, Value>, Invalid> {
    if json.is_empty() {
        return Ok(Map::new());
    }
    // The parser's own words could repeat a piece of what it read, and with it a piece of a secret.
    let wrong = |why: &str| Invalid {
        field: section.to_owned(),
        why: why.to_owned(),
    };
    match pushrail_model::json::parse(json) {
        Ok(Value::Object(map)) => Ok(map),
        Ok(_) => Err(wrong("not a JSON object")),
        Err(error) => Err(wrong(&format!(
            "not JSON: line {}, column {}",
            error.line(),
            error.column()
        ))),
    }
}

#[cfg(test)]
mod fuzz;
