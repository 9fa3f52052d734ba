//! Builds and reads the fields of a form that changes a stored credential. An empty field keeps its stored value, so
//! each optional field has a checkbox that removes the value. The functions are pure.

use std::slice;

use pushrail_api::v1::{KindField, Presence};
use tonic::Status;

use crate::kind_fields::{self, JsonObject};
use crate::params::{Params, invalid_field_error};
use crate::view::form::{Field, InputControl};

/// Builds the inputs and their checkboxes. `suffix` is appended to the label of each input.
pub(super) fn build_inputs(fields: &[KindField], suffix: &str) -> Vec<Field> {
    let mut inputs = Vec::new();
    for field in fields {
        for mut input in kind_fields::build_inputs("credential", slice::from_ref(field)) {
            let label = format!("Remove the stored value of {}", input.label);
            input.is_required = false;
            input.label.push_str(suffix);
            inputs.push(input);
            inputs.extend(
                removal_checkbox_name(field).map(|name| Field::new(&name, &label, InputControl::Checkbox)),
            );
        }
    }
    inputs
}

/// Returns the fields that the form changes. A field is removed by setting it to its default.
pub(super) fn read_changes(fields: &[KindField], form: &Params) -> Result<JsonObject, Status> {
    let mut object = kind_fields::form_values_to_json("credential", fields, form)?;
    for field in fields {
        let is_removed = removal_checkbox_name(field).is_some_and(|name| form.has(&name));
        if is_removed
            && object
                .insert(field.name.clone(), field.default_value.as_str().into())
                .is_some()
        {
            let reason = "cannot be both replaced and removed; clear the field or the checkbox";
            return Err(invalid_field_error(&format!("credential.{}", field.name), reason));
        }
    }
    Ok(object)
}

/// Returns the name of the checkbox that removes a field, unless the credential needs that field.
fn removal_checkbox_name(field: &KindField) -> Option<String> {
    (field.presence() == Presence::Default).then(|| format!("remove.{}", field.name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn removes_only_blank_optional_fields() {
        let fields =
            [("user", Presence::Required), ("key", Presence::Default)].map(|(name, presence)| KindField {
                name: name.to_owned(),
                presence: presence.into(),
                ..KindField::default()
            });
        let changes = |form: &str| {
            read_changes(&fields, &Params::parse(form.as_bytes()))
                .map(Value::Object)
                .ok()
        };

        assert_eq!(changes("credential.key="), Some(json!({})));
        assert_eq!(
            changes("remove.key=on&remove.user=on"),
            Some(json!({ "key": "" }))
        );
        assert_eq!(changes("remove.key=on&credential.key=new"), None);
    }
}
