//! Parses, merges and serializes settings and credentials as JSON objects. [`crate::settings::values`] validates and
//! interprets their fields.

pub(crate) mod batch;
pub(crate) mod columns;
pub(crate) mod path;
pub(crate) mod selector;
pub(crate) mod template;
pub(crate) mod upsert_key;
pub mod value_type;
pub mod values;

use std::fmt;

use serde_json::{Map, Value};

use crate::net::trust;
use crate::spec::AdapterSpec;

/// A validation error for one field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {reason}")]
pub struct InvalidField {
    /// The field's path, such as `settings.url` or `credential.secret`.
    pub field: String,
    /// Why the field is invalid. This never contains a value from a credential.
    pub reason: String,
}

impl InvalidField {
    pub(crate) fn new(field: impl Into<String>, reason: impl Into<String>) -> Self {
        Self {
            field: field.into(),
            reason: reason.into(),
        }
    }
}

/// The settings of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(Map<String, Value>);

/// The credential of a destination. Its `Debug` output hides the contents.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credential(Map<String, Value>);

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential(…)")
    }
}

impl Settings {
    /// Parses a JSON object. Empty input is an empty object.
    pub fn parse(json: &[u8]) -> Result<Self, InvalidField> {
        parse_object("settings", json).map(Self)
    }

    /// Returns the underlying JSON object.
    pub(crate) fn as_object(&self) -> &Map<String, Value> {
        &self.0
    }

    /// Returns a string field, or an empty string if the field is absent or has another type.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// Sets a field to a string.
    #[must_use]
    pub(crate) fn with_field(mut self, name: &str, text: String) -> Self {
        self.0.insert(name.to_owned(), Value::String(text));
        self
    }

    /// Sets every field that `patch` contains, and keeps the others.
    #[must_use]
    pub fn apply_patch(mut self, patch: Self) -> Self {
        self.0.extend(patch.0);
        self
    }

    /// Rewrites choices and flags in the letter case that the destination type declares, such as `POST` for `post`.
    /// Settings are stored this way, because nodes of earlier versions accept no other spelling.
    #[must_use]
    pub fn normalize_case(mut self, spec: &AdapterSpec) -> Self {
        values::normalize_case(spec.settings, &mut self.0);
        self
    }

    /// Removes any private key that was pasted into `ca_certificate`, because settings are not secret.
    #[must_use]
    pub fn without_private_keys(mut self) -> Self {
        if let Some(Value::String(pem)) = self.0.get_mut(trust::CA_CERTIFICATE.name) {
            *pem = trust::strip_private_keys(pem);
        }
        self
    }

    /// Removes the fields that are `null`, so that their defaults apply.
    #[must_use]
    pub fn without_nulls(mut self) -> Self {
        self.0.retain(|_, value| !value.is_null());
        self
    }

    /// Returns the JSON that is stored. Equal settings produce the same text, regardless of their original formatting.
    pub fn to_json(&self) -> String {
        Value::Object(self.0.clone()).to_string()
    }
}

impl Credential {
    /// Parses a JSON object. Empty input is an empty object.
    pub fn parse(json: &[u8]) -> Result<Self, InvalidField> {
        parse_object("credential", json).map(Self)
    }

    /// Returns the underlying JSON object.
    pub(crate) fn as_object(&self) -> &Map<String, Value> {
        &self.0
    }

    /// Returns whether the credential has no fields.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether this field is present, even if it is `null`.
    pub fn mentions_field(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns whether this field is present and not `null`.
    pub fn has_field(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|value| !value.is_null())
    }

    /// Sets a field to a string.
    #[must_use]
    pub fn with_field(mut self, name: &str, text: String) -> Self {
        self.0.insert(name.to_owned(), Value::String(text));
        self
    }

    /// Adds every field of the previous credential `before` that this credential does not contain.
    #[must_use]
    pub fn inherit_missing_from(mut self, before: Self) -> Self {
        for (name, value) in before.0 {
            self.0.entry(name).or_insert(value);
        }
        self
    }

    /// Returns whether every field of `other` has the same value in this credential. A field that is `null` in `other`
    /// must be unset in this credential.
    pub fn contains_all(&self, other: &Self) -> bool {
        let mut fields = other.0.iter();
        fields.all(|(name, value)| {
            if value.is_null() {
                !self.has_field(name)
            } else {
                self.0.get(name) == Some(value)
            }
        })
    }

    /// Removes each `null` field for which `generated` has a generated value.
    #[must_use]
    pub fn without_generated_nulls(mut self, generated: &Self) -> Self {
        self.0
            .retain(|name, value| !value.is_null() || !generated.has_field(name));
        self
    }

    /// Keeps only the fields that `other` also contains.
    #[must_use]
    pub fn retain_fields_in(mut self, other: &Self) -> Self {
        self.0.retain(|name, _| other.0.contains_key(name));
        self
    }

    /// Returns the JSON that is stored.
    pub fn to_json(&self) -> String {
        Value::Object(self.0.clone()).to_string()
    }
}

fn parse_object(section: &'static str, json: &[u8]) -> Result<Map<String, Value>, InvalidField> {
    if json.is_empty() {
        return Ok(Map::new());
    }
    // Do not use the parser's error message, because it could quote part of a secret.
    let invalid = |reason: &str| InvalidField {
        field: section.to_owned(),
        reason: reason.to_owned(),
    };
    match pushrail_model::json::parse(json) {
        Ok(Value::Object(map)) => Ok(map),
        Ok(_) => Err(invalid("must be a JSON object")),
        Err(error) => Err(invalid(&format!(
            "invalid JSON at line {}, column {}",
            error.line(),
            error.column()
        ))),
    }
}

#[cfg(test)]
mod fuzz;
