//! Maps the parts of an event to the columns of a customer's table. Warehouse and database destinations share this
//! code.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use pushrail_model::time;
use serde_json::{Map, Value};

use crate::adapter::{OutgoingEvent, SendFault};
use crate::envelope;
use crate::settings::InvalidField;
use crate::settings::path::{self, PayloadPath, PayloadValue};
use crate::settings::value_type::{MapFormat, ValueType};
use crate::spec::{FieldRequirement, FieldSpec};

/// The maximum number of columns. With the largest batch, it keeps a statement within the limits on parameters.
pub(crate) const COLUMNS_MAX: usize = 32;
/// The default columns.
pub(crate) const DEFAULT_COLUMNS: &str =
    r#"{"event_id":"id","event_type":"type","accepted_at":"accepted","payload":"payload"}"#;
/// The prefix of an attribute's name.
const ATTRIBUTE: &str = "attribute.";

/// The part of an event that a column stores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EventPart {
    Id,
    Type,
    Time,
    Accepted,
    Tenant,
    Payload,
    ContentType,
    OrderingKey,
    Attributes,
    Attribute(String),
    /// A field of a JSON payload.
    Field(PayloadPath),
}

impl EventPart {
    /// Returns the path, if the part is a field of the payload.
    pub(crate) fn path(&self) -> Option<&PayloadPath> {
        if let Self::Field(path) = self {
            Some(path)
        } else {
            None
        }
    }
}

const PARTS: [(&str, EventPart); 9] = [
    ("id", EventPart::Id),
    ("type", EventPart::Type),
    ("time", EventPart::Time),
    ("accepted", EventPart::Accepted),
    ("tenant", EventPart::Tenant),
    ("payload", EventPart::Payload),
    ("content_type", EventPart::ContentType),
    ("ordering_key", EventPart::OrderingKey),
    ("attributes", EventPart::Attributes),
];

/// A table's columns, each with the part that it stores.
pub(crate) type ColumnMapping = BTreeMap<String, EventPart>;

/// The `columns` setting.
pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "columns",
    form: ValueType::Map(MapFormat {
        description: "an object that maps each of at most 32 columns to the part of the event that it stores: `id`, `type`, \
             `time`, `accepted`, `tenant`, `payload`, `content_type`, `ordering_key`, `attributes`, `attribute.` \
             followed by an attribute's name, or the path of a field of the payload, such as `payload.order.total`",
        check: |members| parse_columns_setting(members).map(drop),
    }),
    presence: FieldRequirement::Default(DEFAULT_COLUMNS),
    docs: "Maps the table's columns to parts of the event. One column should store the event's `id`. `time` is the \
         event's own time, and `accepted` is when Pushrail accepted the event.",
    example: r#"{"id":"id","body":"payload","order_id":"attribute.order_id"}"#,
};

/// Reads the setting.
pub(crate) fn parse_columns_setting(
    members: &Map<String, Value>,
) -> Result<ColumnMapping, Vec<InvalidField>> {
    let (columns, mut errors) = parse_column_mapping(members);
    if members.is_empty() || members.len() > COLUMNS_MAX {
        let reason = format!("must have 1 to {COLUMNS_MAX} columns, not {}", members.len());
        errors.push(InvalidField::new("", reason));
    }
    if errors.is_empty() {
        Ok(columns)
    } else {
        Err(errors)
    }
}

/// Returns the valid entries of a map from names to parts, and an error for each of the others.
pub(crate) fn parse_column_mapping(members: &Map<String, Value>) -> (ColumnMapping, Vec<InvalidField>) {
    let mut columns = ColumnMapping::new();
    let mut errors = Vec::new();
    for (column, value) in members {
        match (
            (ValueType::NAME.check)(column),
            parse_event_part(value.as_str().unwrap_or_default()),
        ) {
            (Err(reason), _) => errors.push(InvalidField::new("", format!("each key {reason}"))),
            (Ok(()), Err(reason)) => errors.push(InvalidField::new(format!(".{column}"), reason)),
            (Ok(()), Ok(part)) => drop(columns.insert(column.clone(), part)),
        }
    }
    (columns, errors)
}

fn parse_event_part(text: &str) -> Result<EventPart, String> {
    let known = PARTS.iter().find(|(name, _)| *name == text);
    match (known, text.strip_prefix(ATTRIBUTE)) {
        (Some((_, part)), _) => Ok(part.clone()),
        (None, Some(name)) if !name.is_empty() => Ok(EventPart::Attribute(name.to_owned())),
        (None, _) if PayloadPath::looks_like_path(text) => PayloadPath::parse(text).map(EventPart::Field),
        (None, _) => Err(format!(
            "must be one of {}, or {ATTRIBUTE} followed by an attribute's name, or a path such as \
             payload.order.total",
            PARTS.map(|(name, _)| name).join(", ")
        )),
    }
}

/// Returns whether a column stores a field of the payload. Such a column needs data format 3.
pub(crate) fn has_payload_fields(columns: &ColumnMapping) -> bool {
    columns.values().any(|part| part.path().is_some())
}

/// Returns, in the order of `columns`, the payload's field for each column that stores one. The payload is searched
/// once for all of them.
pub(crate) fn find_payload_fields<'a>(
    columns: &ColumnMapping,
    dispatch: &'a OutgoingEvent<'_>,
) -> Vec<Option<PayloadValue<'a>>> {
    path::find_all_in_payload(&dispatch.body, columns.values().map(EventPart::path))
}

/// Returns the column that stores the event's id.
#[cfg(feature = "databases")]
pub(crate) fn event_id_column(columns: &ColumnMapping) -> Option<&str> {
    let found = columns.iter().find(|(_, part)| **part == EventPart::Id);
    found.map(|(column, _)| column.as_str())
}

/// Returns a part of an event as text, or `None` if the event lacks that part. `format_time` formats a timestamp as the
/// destination's server expects it. For several fields of the payload, [`find_payload_fields`] is faster.
pub(crate) fn event_part_text(
    part: &EventPart,
    dispatch: &OutgoingEvent<'_>,
    format_time: fn(Timestamp) -> String,
) -> Result<Option<String>, SendFault> {
    let at = |at: time::Timestamp| Ok(Some(format_time(envelope::to_datetime(at)?)));
    let text = |text: &str| Ok(Some(text.to_owned()));
    let details = dispatch.details;
    match part {
        EventPart::Id => text(&dispatch.event_id),
        EventPart::Type => text(dispatch.event_type),
        EventPart::Time => at(dispatch.occurred_at()),
        EventPart::Accepted => at(dispatch.created),
        EventPart::Tenant => text(dispatch.tenant),
        // A text column accepts only UTF-8, so any other payload is encoded in base64.
        EventPart::Payload => Ok(Some(
            std::str::from_utf8(&dispatch.body)
                .map_or_else(|_| STANDARD.encode(&dispatch.body), str::to_owned),
        )),
        EventPart::ContentType => text(dispatch.content_type),
        EventPart::OrderingKey => Ok(Some(details.ordering_key.clone()).filter(|key| !key.is_empty())),
        EventPart::Attributes => {
            let json = serde_json::to_string(&details.attributes).map_err(|_| SendFault::Unsendable)?;
            Ok(Some(json))
        }
        EventPart::Attribute(name) => Ok(details.attributes.get(name).cloned()),
        EventPart::Field(path) => Ok(path
            .find_in_payload(&dispatch.body)
            .map(|found| found.as_text().to_owned())),
    }
}
