//! Validates the extra parameters of a token request, and builds the request's form body.

use serde_json::{Map, Value};
use url::form_urlencoded::Serializer;

use crate::auth::oauth::{AUDIENCE, SCOPE, TOKEN_PARAMETERS};
use crate::settings::InvalidField;
use crate::settings::value_type::{MapFormat, ValueType};
use crate::settings::values::FieldValues;

/// The maximum number of extra parameters. Providers need one or two.
const PARAMETERS_MAX: usize = 16;
/// The maximum length of a parameter's name.
const NAME_BYTES_MAX: usize = 64;
/// The parameters that select the grant or authenticate the client.
const RESERVED: [&str; 5] = [
    "grant_type",
    "client_id",
    "client_secret",
    "client_assertion",
    "client_assertion_type",
];

pub(super) const MEMBERS: MapFormat = MapFormat {
    description: "an object of up to 16 parameter names and values, each value of 1 to 1,024 bytes",
    check: validate_parameters,
};

/// Returns the body of a token request, without the client's id and secret.
pub(super) fn build_form_body(settings: &FieldValues) -> Result<String, Vec<InvalidField>> {
    let extra = settings.map(TOKEN_PARAMETERS.name);
    let mut form = Serializer::new(String::new());
    form.append_pair("grant_type", "client_credentials");
    for name in [SCOPE.name, AUDIENCE.name] {
        if settings.text(name).is_empty() {
            continue;
        }
        if extra.keys().any(|other| other.eq_ignore_ascii_case(name)) {
            let field = format!("settings.{}.{name}", TOKEN_PARAMETERS.name);
            let reason = format!("is already set by `settings.{name}`; remove one of them");
            return Err(vec![InvalidField::new(field, reason)]);
        }
        form.append_pair(name, settings.text(name));
    }
    for (name, value) in &extra {
        form.append_pair(name, value.as_str().unwrap_or_default());
    }
    Ok(form.finish())
}

fn validate_parameters(parameters: &Map<String, Value>) -> Result<(), Vec<InvalidField>> {
    if parameters.len() > PARAMETERS_MAX {
        let count = parameters.len();
        let reason = format!("has {count} parameters, and the limit is {PARAMETERS_MAX}");
        return Err(vec![InvalidField::new("", reason)]);
    }
    let errors = parameters.iter().filter_map(|(name, value)| {
        let reason = validate_parameter(name, value).err()?;
        let name: String = name.chars().take(NAME_BYTES_MAX).collect();
        Some(InvalidField::new(format!(".{}", name.escape_debug()), reason))
    });
    let errors: Vec<InvalidField> = errors.collect();
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

fn validate_parameter(name: &str, value: &Value) -> Result<(), String> {
    // These are the characters that RFC 6749 allows in the name of a parameter.
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(format!(
            "the name must be 1 to {NAME_BYTES_MAX} ASCII letters, digits, hyphens, dots or underscores"
        ));
    }
    // Some providers ignore the case of a name.
    if RESERVED
        .iter()
        .any(|reserved| reserved.eq_ignore_ascii_case(name))
    {
        return Err(
            "is reserved, because Pushrail selects the grant and authenticates the client".to_owned(),
        );
    }
    match value.as_str() {
        None | Some("") => Err("must be a string that is not empty".to_owned()),
        Some(text) => (ValueType::FREE_TEXT.check)(text),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::settings::values;
    use crate::spec::FieldSpec;

    const FIELDS: &[FieldSpec] = &[SCOPE, AUDIENCE, TOKEN_PARAMETERS];

    fn form_body(parameters: &Value) -> Result<String, String> {
        let settings = json!({ "scope": "a b", "token_parameters": parameters });
        let settings = values::validate_fields("settings", FIELDS, settings.as_object().unwrap());
        let body = settings.and_then(|settings| build_form_body(&settings));
        body.map_err(|invalid| invalid[0].to_string())
    }

    #[test]
    fn value_cannot_inject_parameter() {
        let body = form_body(&json!({ "audience": "a&client_id=b" }));

        assert_eq!(
            body.unwrap(),
            "grant_type=client_credentials&scope=a+b&audience=a%26client_id%3Db"
        );
    }

    #[test]
    fn error_names_invalid_parameter() {
        let many: Map<String, Value> = (0..17).map(|number| (format!("p{number}"), json!("x"))).collect();

        for (parameters, expected) in [
            (json!({ "grant_type": "password" }), ".grant_type: is reserved"),
            (json!({ "Client_Secret": "x" }), ".Client_Secret: is reserved"),
            (json!({ "scope": "x" }), ".scope: is already set"),
            (json!({ "a&b": "x" }), ".a&b: the name must be"),
            (json!({ "a": "" }), ".a: must be a string"),
            (json!({ "a": ["x"] }), ".a: must be a string"),
            (
                json!({ "a": "x".repeat(1025) }),
                ".a: must have at most 1,024 bytes",
            ),
            (Value::Object(many), ": has 17 parameters, and the limit is 16"),
        ] {
            let error = form_body(&parameters).unwrap_err();

            assert!(
                error.starts_with(&format!("settings.token_parameters{expected}")),
                "{error}"
            );
        }
    }
}
