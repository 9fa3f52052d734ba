//! Builds form fields from the fields that a destination type declares, and converts between form values and the API's
//! JSON. The functions are pure.

use pushrail_api::v1::{FieldType, Kind, KindField, Presence};
use pushrail_model::format::FORMAT_V4;
use serde_json::{Map, Value};
use tonic::Status;

use crate::params::{Params, invalid_field_error};
use crate::view::display;
use crate::view::form::{Field, InputControl};

/// A JSON object.
pub(super) type JsonObject = Map<String, Value>;

/// The optional fields that many destinations need. A form shows them with the main fields instead of the advanced
/// ones.
const COMMON: &[&str] = &[
    "settings.account",
    "settings.authentication",
    "settings.client_id",
    "settings.database",
    "settings.exchange",
    "settings.format",
    "settings.project",
    "settings.project_id",
    "settings.region",
    "settings.role",
    "settings.routing_key",
    "settings.sasl",
    "settings.schema",
    "settings.subject",
    "settings.tenant_id",
    "settings.upsert_key",
    "settings.warehouse",
    "settings.workload_identity_provider",
    "credential.access_key_id",
    "credential.client_email",
    "credential.connection_string",
    "credential.creds",
    "credential.passphrase",
    "credential.password",
    "credential.private_key",
    "credential.project_id",
    "credential.secret",
    "credential.secret_access_key",
    "credential.seed",
    "credential.token",
    "credential.user",
];

/// Parses settings or a credential that the API returned.
pub(super) fn parse_object(json: &str) -> JsonObject {
    pushrail_model::json::parse_object(json).unwrap_or_default()
}

/// Formats a JSON value as a user would type it into a form: a string has no quotes.
pub(super) fn to_form_value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Removes the settings that the cluster does not offer at the moment. A setting in `stored` is kept, so that a
/// destination can stop using it.
pub(super) fn drop_unavailable_settings(kind: &mut Kind, stored: &JsonObject, data_format: u32) {
    let needs_format_4 = |name: &str| {
        matches!(
            (kind.kind.as_str(), name),
            ("webhook", "format") | (_, "header_case" | "secret_url" | "timeout")
        )
    };
    kind.settings.retain(|field| {
        let is_offered = !field.unavailable && (data_format >= FORMAT_V4 || !needs_format_4(&field.name));
        is_offered || stored.contains_key(&field.name)
    });
}

/// Whether a form selects a chat service's message format.
pub(super) fn selects_chat_format(form: &Params) -> bool {
    is_chat_format(form.get("settings.format"))
}

/// Whether a value of the setting `format` names a chat service.
pub(super) fn is_chat_format(format: &str) -> bool {
    matches!(format, "slack" | "teams" | "discord")
}

/// Builds a destination type's form fields in two groups: main and advanced. Required fields come first in the main
/// group.
pub(super) fn build_main_and_advanced_inputs(
    kind: &Kind,
    prefix: &str,
    fields: &[KindField],
) -> (Vec<Field>, Vec<Field>) {
    let (mut main, advanced): (Vec<KindField>, Vec<KindField>) = fields.iter().cloned().partition(|field| {
        let is_common =
            kind.family != "webhooks" && COMMON.contains(&format!("{prefix}.{}", field.name).as_str());
        is_common || field.presence() == Presence::Required
    });
    main.sort_by_key(|field| field.presence() != Presence::Required);
    (build_inputs(prefix, &main), build_inputs(prefix, &advanced))
}

/// Builds the form's fields. Each is named after its path, such as `settings.batch.events`.
pub(super) fn build_inputs(prefix: &str, fields: &[KindField]) -> Vec<Field> {
    let mut inputs = Vec::new();
    // Skip the fields that exist only so that the API accepts a whole key file. Also skip the field that
    // stores a secret URL, which is entered like any other URL.
    for field in fields
        .iter()
        .filter(|field| !field.description.starts_with("Not used") && field.name != "full_url")
    {
        let path = format!("{prefix}.{}", field.name);
        let control = match field.r#type() {
            FieldType::Group => {
                inputs.extend(build_inputs(&path, &field.fields));
                continue;
            }
            // Use a multi-line input, because a single-line input would drop the line breaks of a key or a certificate.
            _ if field.example.contains("-----") || field.form.contains("PEM") => InputControl::TextArea,
            FieldType::Map => InputControl::TextArea,
            FieldType::Secret => InputControl::Secret,
            FieldType::Number => InputControl::Number,
            FieldType::Choice => InputControl::Choice(field.choices.clone()),
            FieldType::Flag => InputControl::Choice(vec!["true".to_owned(), "false".to_owned()]),
            FieldType::Text
            | FieldType::Url
            | FieldType::Server
            | FieldType::Duration
            | FieldType::Size
            | FieldType::Unspecified => InputControl::Text,
        };
        let mut input = Field::new(&path, &label_from_path(&path), control)
            .with_hint(&field_help_text(field))
            .with_placeholder(&field.default_value);
        input.is_required = field.presence() == Presence::Required;
        inputs.push(input);
    }
    inputs
}

/// Derives a label from a path, such as "Token URL" from `settings.token_url`.
fn label_from_path(path: &str) -> String {
    let parts = path.split(['.', '_']).skip(1).map(|word| match word {
        "url" | "uri" | "id" | "ca" | "api" | "tls" | "sasl" | "kms" => word.to_uppercase(),
        word => word.to_owned(),
    });
    display::capitalize(&parts.collect::<Vec<_>>().join(" "))
}

/// Returns a field's example. For an account, it is the name that the setup steps create while the field is empty.
pub(super) fn example_value(field: &KindField) -> String {
    match field.name.as_str() {
        "user" | "role" if field.example.eq_ignore_ascii_case("pushrail") => "event_writer".to_owned(),
        "client_email" => field.example.replace("pushrail@", "event-writer@"),
        _ => field.example.clone(),
    }
}

fn field_help_text(field: &KindField) -> String {
    let has_example = !field.example.is_empty()
        && !matches!(
            field.r#type(),
            FieldType::Choice | FieldType::Flag | FieldType::Secret
        );
    match (field.presence(), has_example) {
        (Presence::Made, _) => format!("{} Leave it empty to generate one.", field.description),
        (_, true) => format!("{} Example: `{}`", field.description, example_value(field)),
        (_, false) => field.description.clone(),
    }
}

/// Converts the submitted values of these fields to a JSON object. Empty fields are omitted.
pub(super) fn form_values_to_json(
    prefix: &str,
    fields: &[KindField],
    form: &Params,
) -> Result<JsonObject, Status> {
    let mut object = JsonObject::new();
    for field in fields {
        let path = format!("{prefix}.{}", field.name);
        let value = match (field.r#type(), form.get(&path)) {
            (FieldType::Group, _) => Some(form_values_to_json(&path, &field.fields, form)?)
                .filter(|group| !group.is_empty())
                .map(Value::Object),
            (_, "") => None,
            (FieldType::Map, entered) => {
                // Report only the position of a syntax error, because the JSON parser's message may quote a secret.
                let map = pushrail_model::json::parse_object(entered).map_err(|error| {
                    let line = error.line();
                    let column = error.column();
                    invalid_field_error(
                        &path,
                        &format!("must be a JSON object (error at line {line}, column {column})"),
                    )
                })?;
                Some(Value::Object(map))
            }
            (FieldType::Number, _) => Some(form.parse_number::<u64>(&path)?.into()),
            (FieldType::Flag, entered) => Some((entered == "true").into()),
            (_, entered) => Some(entered.into()),
        };
        object.extend(value.map(|value| (field.name.clone(), value)));
    }
    Ok(object)
}

/// Fills a form with stored settings.
pub(super) fn fill_form(prefix: &str, fields: &[KindField], stored: &JsonObject, form: &mut Params) {
    for field in fields {
        let path = format!("{prefix}.{}", field.name);
        match stored.get(&field.name) {
            None | Some(Value::Null) => {}
            Some(Value::Object(group)) if field.r#type() == FieldType::Group => {
                fill_form(&path, &field.fields, group, form)
            }
            Some(value) => form.set(&path, to_form_value(value)),
        }
    }
}

/// Returns the settings that the form changes. A field that was cleared is reset to its default.
pub(super) fn changed_settings(
    fields: &[KindField],
    stored: &JsonObject,
    form: &Params,
) -> Result<JsonObject, Status> {
    let mut untouched = Params::default();
    fill_form("settings", fields, stored, &mut untouched);
    let before = form_values_to_json("settings", fields, &untouched)?;
    let after = form_values_to_json("settings", fields, form)?;
    let changed = fields
        .iter()
        .map(|field| &field.name)
        .filter(|name| before.get(*name) != after.get(*name));
    Ok(changed
        .map(|name| (name.clone(), after.get(name).cloned().unwrap_or_default()))
        .collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn edit_changes_only_modified_fields() {
        let field = |name: &str, field_type: FieldType, fields| KindField {
            name: name.to_owned(),
            r#type: field_type.into(),
            fields,
            ..KindField::default()
        };
        let batch = vec![
            field("events", FieldType::Number, vec![]),
            field("wait", FieldType::Duration, vec![]),
        ];
        let fields = [
            field("batch", FieldType::Group, batch),
            field("headers", FieldType::Map, vec![]),
            field("key", FieldType::Text, vec![]),
            field("tls", FieldType::Flag, vec![]),
        ];
        let stored = parse_object(
            r#"{"batch": {"events": 5, "wait": "1s"}, "headers": {"a": "b"}, "key": "", "tls": true}"#,
        );
        let mut form = Params::default();
        fill_form("settings", &fields, &stored, &mut form);

        form.set("settings.batch.events", 9);
        form.set("settings.tls", "");

        let changes = Value::Object(changed_settings(&fields, &stored, &form).unwrap());
        assert_eq!(
            changes,
            json!({"batch": {"events": 9, "wait": "1s"}, "tls": null})
        );
    }
}
