//! Parses settings and credentials according to the fields that the destination type declares. All errors are reported
//! together, by field. After a successful parse, every value is typed and every required field is present.

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_model::json;
use pushrail_model::units::{parse_duration, parse_size};
use serde_json::{Map, Value as Json};
use url::Url;

use crate::http::endpoint;
use crate::settings::InvalidField;
use crate::settings::value_type::ValueType;
use crate::spec::{FieldRequirement, FieldSpec};

/// The values of a flag.
const FLAGS: &[&str] = &["true", "false"];

/// The validated settings and credentials of a destination.
#[derive(Clone, Debug, Default)]
pub struct ValidatedConfig {
    /// The settings.
    pub(crate) settings: FieldValues,
    /// The current credential.
    pub(crate) credential: FieldValues,
    /// The previous credentials that are still valid, newest first. This is empty for a destination type that can send
    /// only one credential per request.
    pub(crate) previous: Vec<FieldValues>,
}

/// The validated fields of an object, by name. An omitted field has its default value, or is absent if it has none.
#[derive(Clone, Default)]
pub struct FieldValues {
    fields: BTreeMap<&'static str, FieldValue>,
    /// The names of the fields that the caller omitted.
    omitted: Vec<&'static str>,
}

#[derive(Clone)]
enum FieldValue {
    Text(String),
    Url(Url),
    Servers(Vec<Url>),
    Number(u64),
    Flag(bool),
    Duration(Duration),
    Size(usize),
    Map(Map<String, Json>),
    Group(FieldValues),
}

/// Hides the values, because they may be a credential.
impl std::fmt::Debug for FieldValues {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Values(…)")
    }
}

impl FieldValues {
    /// Returns a string or choice field, or an empty string if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        match self.fields.get(name) {
            Some(FieldValue::Text(text)) => text,
            _ => "",
        }
    }

    /// Returns whether the caller set a string field to a value that is not empty, instead of relying on its default.
    pub(crate) fn is_explicitly_set(&self, name: &str) -> bool {
        !self.text(name).is_empty() && !self.omitted.contains(&name)
    }

    /// Returns a URL or server field.
    pub(crate) fn url(&self, name: &str) -> Option<&Url> {
        match self.fields.get(name) {
            Some(FieldValue::Url(url)) => Some(url),
            _ => None,
        }
    }

    /// Returns a list of servers, which is empty if the field is absent.
    pub(crate) fn servers(&self, name: &str) -> &[Url] {
        match self.fields.get(name) {
            Some(FieldValue::Servers(servers)) => servers,
            _ => &[],
        }
    }

    /// Returns a number field.
    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        match self.fields.get(name) {
            Some(FieldValue::Number(number)) => Some(*number),
            _ => None,
        }
    }

    /// Whether a flag is set.
    #[allow(dead_code, reason = "only some destination types have a flag")]
    pub(crate) fn flag(&self, name: &str) -> bool {
        matches!(self.fields.get(name), Some(FieldValue::Flag(true)))
    }

    /// Returns a duration field.
    pub(crate) fn duration(&self, name: &str) -> Option<Duration> {
        match self.fields.get(name) {
            Some(FieldValue::Duration(length)) => Some(*length),
            _ => None,
        }
    }

    /// Returns a size field, in bytes.
    pub(crate) fn size(&self, name: &str) -> Option<usize> {
        match self.fields.get(name) {
            Some(FieldValue::Size(bytes)) => Some(*bytes),
            _ => None,
        }
    }

    /// Returns a map field, which is empty if the field is absent.
    pub(crate) fn map(&self, name: &str) -> Map<String, Json> {
        match self.fields.get(name) {
            Some(FieldValue::Map(members)) => members.clone(),
            _ => Map::new(),
        }
    }

    /// Returns a group of fields, which is empty if the group is absent.
    pub(crate) fn group(&self, name: &str) -> FieldValues {
        match self.fields.get(name) {
            Some(FieldValue::Group(values)) => values.clone(),
            _ => Self::default(),
        }
    }
}

/// Validates a JSON object against the fields that the destination type declares. Errors prefix each field name with
/// `path`, such as `settings`.
pub(crate) fn validate_fields(
    path: &str,
    declared: &'static [FieldSpec],
    input: &Map<String, Json>,
) -> Result<FieldValues, Vec<InvalidField>> {
    let mut values = FieldValues::default();
    let mut errors = Vec::new();
    for field in declared {
        let field_path = format!("{path}.{}", field.name);
        let value = match (input.get(field.name), field.presence) {
            (None | Some(Json::Null), FieldRequirement::Required | FieldRequirement::Generated) => {
                errors.push(InvalidField::new(field_path, "required"));
                continue;
            }
            (None | Some(Json::Null), FieldRequirement::Default(text)) => {
                values.omitted.push(field.name);
                Json::String(text.to_owned())
            }
            (Some(value), _) => value.clone(),
        };
        match parse_value(&field_path, &field.form, &value) {
            Ok(Some(value)) => {
                values.fields.insert(field.name, value);
            }
            Ok(None) if field.presence == FieldRequirement::Required => {
                errors.push(InvalidField::new(field_path, "required"))
            }
            Ok(None) => {}
            Err(invalid) => errors.extend(invalid),
        }
    }
    let names: Vec<&str> = declared.iter().map(|field| field.name).collect();
    let unknown = input.keys().filter(|name| !names.contains(&name.as_str()));
    errors.extend(unknown.map(|name| {
        let short: String = name.chars().take(64).collect();
        let reason = if names.is_empty() {
            "unknown field; no fields are allowed here".to_owned()
        } else {
            format!("unknown field; valid fields: {}", names.join(", "))
        };
        InvalidField::new(format!("{path}.{short}"), reason)
    }));
    if errors.is_empty() {
        Ok(values)
    } else {
        Err(errors)
    }
}

/// Parses one value. An empty string yields `None`, except in string, map and group fields.
fn parse_value(
    field_path: &str,
    form: &ValueType,
    input: &Json,
) -> Result<Option<FieldValue>, Vec<InvalidField>> {
    let field_error = |reason: String| vec![InvalidField::new(field_path, reason)];
    // Command lines and web forms can only send strings, so all scalars are parsed from their string form.
    let text = match input {
        Json::String(text) => Some(text.clone()),
        Json::Number(number) => Some(number.to_string()),
        Json::Bool(flag) => Some(flag.to_string()),
        Json::Null | Json::Array(_) | Json::Object(_) => None,
    };
    let absent = matches!(input, Json::String(text) if text.is_empty());
    let must_be = || field_error(format!("must be {form}"));
    let value = match form {
        ValueType::Text(rule) | ValueType::Secret(rule) => {
            let Json::String(text) = input else {
                return Err(field_error("must be a string".to_owned()));
            };
            (rule.check)(text).map_err(field_error)?;
            FieldValue::Text(text.clone())
        }
        ValueType::Map(members) => {
            let object = parse_object(input).ok_or_else(|| field_error("must be an object".to_owned()))?;
            (members.check)(&object).map_err(|invalid| {
                let invalid = invalid.into_iter();
                let prefixed = invalid
                    .map(|error| InvalidField::new(format!("{field_path}{}", error.field), error.reason));
                prefixed.collect::<Vec<_>>()
            })?;
            FieldValue::Map(object)
        }
        ValueType::Group(fields) => {
            let object = parse_object(input).ok_or_else(|| field_error("must be an object".to_owned()))?;
            FieldValue::Group(validate_fields(field_path, fields, &object)?)
        }
        _ if absent => return Ok(None),
        ValueType::Url => {
            let text = text.ok_or_else(|| field_error("must be a string".to_owned()))?;
            FieldValue::Url(endpoint::parse_http_url(&text).map_err(field_error)?)
        }
        ValueType::Server { schemes, port } => {
            let text = text.ok_or_else(|| field_error("must be a string".to_owned()))?;
            FieldValue::Url(endpoint::parse_server_url(&text, schemes, *port).map_err(field_error)?)
        }
        ValueType::Servers { schemes, port } => {
            let text = text.ok_or_else(|| field_error("must be a string".to_owned()))?;
            FieldValue::Servers(endpoint::parse_server_urls(&text, schemes, *port).map_err(field_error)?)
        }
        ValueType::Number { min, max } => {
            let number = text.and_then(|text| text.parse().ok());
            let number = number.filter(|number| (min..=max).contains(&number));
            FieldValue::Number(number.ok_or_else(must_be)?)
        }
        ValueType::Choice(choices) => {
            let choice = text.and_then(|text| match_choice(choices, &text));
            FieldValue::Text(choice.ok_or_else(must_be)?.to_owned())
        }
        ValueType::Flag => FieldValue::Flag(
            text.and_then(|text| match_choice(FLAGS, &text))
                .ok_or_else(must_be)?
                == "true",
        ),
        ValueType::Duration { max } => {
            let length = text.and_then(|text| parse_duration(&text));
            FieldValue::Duration(length.filter(|length| length <= max).ok_or_else(must_be)?)
        }
        ValueType::Size { max } => {
            let bytes = text.and_then(|text| parse_size(&text).or_else(|| text.parse().ok()));
            let bytes = bytes.filter(|bytes| (1..=*max).contains(bytes));
            FieldValue::Size(bytes.ok_or_else(must_be)?)
        }
    };
    Ok(Some(value))
}

/// Returns the choice that `text` names, in any letter case.
fn match_choice(choices: &[&'static str], text: &str) -> Option<&'static str> {
    choices
        .iter()
        .copied()
        .find(|choice| choice.eq_ignore_ascii_case(text))
}

/// Rewrites the choices and flags in `input` in the letter case that their fields declare.
pub(crate) fn normalize_case(declared: &'static [FieldSpec], input: &mut Map<String, Json>) {
    for field in declared {
        let (choices, text) = match (&field.form, input.get_mut(field.name)) {
            (ValueType::Choice(choices), Some(Json::String(text))) => (*choices, text),
            (ValueType::Flag, Some(Json::String(text))) => (FLAGS, text),
            (ValueType::Group(fields), Some(Json::Object(group))) => {
                normalize_case(fields, group);
                continue;
            }
            _ => continue,
        };
        if let Some(choice) = match_choice(choices, text) {
            choice.clone_into(text);
        }
    }
}

/// Accepts a JSON object, or a string that contains one.
fn parse_object(input: &Json) -> Option<Map<String, Json>> {
    match input {
        Json::Object(object) => Some(object.clone()),
        Json::String(text) if text.is_empty() => Some(Map::new()),
        Json::String(text) => json::parse_object(text).ok(),
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::Array(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIELDS: &[FieldSpec] = &[
        field(
            "name",
            ValueType::Text(ValueType::NAME),
            FieldRequirement::Required,
        ),
        field("url", ValueType::Url, FieldRequirement::Default("")),
        field(
            "count",
            ValueType::Number { min: 1, max: 9 },
            FieldRequirement::Default("3"),
        ),
        field("on", ValueType::Flag, FieldRequirement::Default("false")),
        field(
            "sort",
            ValueType::Choice(&["a", "b"]),
            FieldRequirement::Default("a"),
        ),
        field("inner", ValueType::Group(INNER), FieldRequirement::Default("")),
    ];
    const INNER: &[FieldSpec] = &[
        field(
            "wait",
            ValueType::Duration {
                max: Duration::from_secs(9),
            },
            FieldRequirement::Default(""),
        ),
        field(
            "bytes",
            ValueType::Size { max: 4096 },
            FieldRequirement::Default(""),
        ),
    ];

    const fn field(name: &'static str, form: ValueType, presence: FieldRequirement) -> FieldSpec {
        FieldSpec {
            name,
            form,
            presence,
            docs: "",
            example: "",
        }
    }

    fn validate_json(json: &str) -> Result<FieldValues, Vec<InvalidField>> {
        validate_fields("settings", FIELDS, &serde_json::from_str(json).unwrap())
    }

    #[test]
    fn accepts_text_or_json_and_applies_defaults() {
        let texts = r#"{"name":"x","count":"5","on":"true","inner":{"wait":"2s","bytes":"1KiB"}}"#;
        let values = r#"{"name":"x","count":5,"on":true,"inner":"{\"wait\":\"2s\",\"bytes\":1024}"}"#;
        for json in [texts, values] {
            let read = validate_json(json).unwrap();
            let inner = read.group("inner");

            assert_eq!((read.text("name"), read.text("sort")), ("x", "a"));
            assert_eq!((read.number("count"), read.flag("on")), (Some(5), true));
            assert_eq!(inner.duration("wait"), Some(Duration::from_secs(2)));
            assert_eq!((inner.size("bytes"), read.url("url")), (Some(1024), None));
        }
        let minimal = validate_json(r#"{"name":"x"}"#).unwrap();
        assert_eq!((minimal.number("count"), minimal.flag("on")), (Some(3), false));
        assert_eq!(minimal.group("inner").duration("wait"), None);
    }

    #[test]
    fn reports_every_invalid_field_with_path() {
        let input =
            r#"{"url":"x","count":10,"on":"maybe","sort":"c","inner":{"wait":"5m","colour":1},"size":1}"#;

        let invalid = validate_json(input).unwrap_err();

        let messages: Vec<String> = invalid.iter().map(InvalidField::to_string).collect();
        for (index, part) in [
            "settings.name: required",
            "settings.url: not a URL",
            "settings.count: must be a whole number from 1 to 9",
            "settings.on: must be `true` or `false`",
            "settings.sort: must be `a` or `b`",
            "settings.inner.wait: must be a duration such as 500ms, 2s or 1m, up to 9s",
            "settings.inner.colour: unknown field; valid fields: wait, bytes",
            "settings.size: unknown field; valid fields: name, url, count, on, sort, inner",
        ]
        .iter()
        .enumerate()
        {
            assert!(messages[index].starts_with(part), "{messages:?}");
        }
    }
}
