//! The `fields` setting, which copies fields of the payload and attributes to the top level of a document.

use serde_json::{Map, Value};

use crate::settings::InvalidField;
use crate::settings::columns::{self, ColumnMapping, EventPart};
use crate::settings::value_type::{MapFormat, ValueType};
use crate::spec::{FieldRequirement, FieldSpec};

/// The fields that Pushrail itself writes.
const RESERVED: [&str; 10] = [
    "_id",
    "type",
    "time",
    "accepted",
    "tenant",
    "content_type",
    "ordering_key",
    "attributes",
    "payload",
    "payload_base64",
];

/// The `fields` setting.
pub(super) const FIELD: FieldSpec = FieldSpec {
    name: "fields",
    form: ValueType::Map(MapFormat {
        description: "an object that maps each of at most 32 field names to a path in the payload, such as \
             `payload.order.total`, or to `attribute.` followed by an attribute's name",
        check: |members| parse_fields_setting(members).map(drop),
    }),
    presence: FieldRequirement::Default("{}"),
    docs: "Adds top-level fields to each document. A field is null if the event lacks its value.",
    example: r#"{"order_id":"payload.order.id","total":"payload.order.total"}"#,
};

/// Reads the setting. Each part is an [`EventPart::Field`] or an [`EventPart::Attribute`].
pub(super) fn parse_fields_setting(members: &Map<String, Value>) -> Result<ColumnMapping, Vec<InvalidField>> {
    let (fields, mut errors) = columns::parse_column_mapping(members);
    for (name, part) in &fields {
        let reason = if RESERVED.contains(&name.as_str()) {
            "is a field that Pushrail already writes; choose another name"
        } else if name.starts_with('$') || name.contains('.') {
            "a field's name must not start with `$` or contain a dot"
        } else if !matches!(part, EventPart::Field(_) | EventPart::Attribute(_)) {
            "must be a path such as payload.order.total, or attribute. followed by an attribute's name"
        } else {
            continue;
        };
        errors.push(InvalidField::new(format!(".{name}"), reason));
    }
    if members.len() > columns::COLUMNS_MAX {
        let reason = format!(
            "must have at most {} fields, not {}",
            columns::COLUMNS_MAX,
            members.len()
        );
        errors.push(InvalidField::new("", reason));
    }
    if errors.is_empty() {
        Ok(fields)
    } else {
        Err(errors)
    }
}
