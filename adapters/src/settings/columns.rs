//! Maps the parts of an event to the columns of a customer's table. Warehouse and database destinations share this
//! code.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use pushrail_model::time;
use serde_json::{Map, Value};

use crate::adapter::{Dispatch, Fault};
use crate::envelope;
use crate::settings::Invalid;
use crate::settings::form::{Form, Members};
use crate::spec::{Field, Presence};

const COLUMNS_MAX: usize = 32;
/// The default columns.
pub(crate) const USUAL: &str =
    r#"{"event_id":"id","event_type":"type","accepted_at":"accepted","payload":"payload"}"#;
/// The prefix of an attribute's name.
const ATTRIBUTE: &str = "attribute.";

/// The part of an event that a column stores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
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
}

const PARTS: [(&str, Part); 9] = [
    ("id", Part::Id),
    ("type", Part::Type),
    ("time", Part::Time),
    ("accepted", Part::Accepted),
    ("tenant", Part::Tenant),
    ("payload", Part::Payload),
    ("content_type", Part::ContentType),
    ("ordering_key", Part::OrderingKey),
    ("attributes", Part::Attributes),
];

/// A table's columns, each with the part that it stores.
pub(crate) type Columns = BTreeMap<String, Part>;

/// The `columns` setting.
pub(crate) const FIELD: Field = Field {
    name: "columns",
    form: Form::Map(Members {
        words: "an object that maps each of at most 32 columns to the part of the event that it stores: `id`, `type`, \
             `time`, `accepted`, `tenant`, `payload`, `content_type`, `ordering_key`, `attributes`, or `attribute.` \
             followed by an attribute's name",
        check: |members| read(members).map(drop),
    }),
    presence: Presence::Default(USUAL),
    docs: "Maps the table's columns to parts of the event. One column should store the event's `id`. `time` is the \
         event's own time, and `accepted` is when Pushrail accepted the event.",
    example: r#"{"id":"id","body":"payload","order":"attribute.order_id"}"#,
};

/// Reads the setting.
pub(crate) fn read(members: &Map<String, Value>) -> Result<Columns, Vec<Invalid>> {
    let mut columns = Columns::new();
    let mut wrong = Vec::new();
    for (column, value) in members {
        match (Form::NAME.check)(column) {
            Err(why) => wrong.push(Invalid::new("", format!("each key {why}"))),
            Ok(()) => match value.as_str().and_then(part) {
                Some(part) => {
                    columns.insert(column.clone(), part);
                }
                None => {
                    let names = PARTS.map(|(name, _)| name).join(", ");
                    let why =
                        format!("must be one of {names}, or {ATTRIBUTE} followed by an attribute's name");
                    wrong.push(Invalid::new(format!(".{column}"), why));
                }
            },
        }
    }
    if members.is_empty() || members.len() > COLUMNS_MAX {
        let why = format!("must have 1 to {COLUMNS_MAX} columns, not {}", members.len());
        wrong.push(Invalid::new("", why));
    }
    if wrong.is_empty() { Ok(columns) } else { Err(wrong) }
}

fn part(text: &str) -> Option<Part> {
    let known = PARTS.iter().find(|(name, _)| *name == text);
    match (known, text.strip_prefix(ATTRIBUTE)) {
        (Some((_, part)), _) => Some(part.clone()),
        (None, Some(name)) if !name.is_empty() => Some(Part::Attribute(name.to_owned())),
        (None, _) => None,
    }
}

/// Returns the column that stores the event's id.
#[cfg(feature = "databases")]
pub(crate) fn id_column(columns: &Columns) -> Option<&str> {
    let found = columns.iter().find(|(_, part)| **part == Part::Id);
    found.map(|(column, _)| column.as_str())
}

/// Returns a part of an event as text, or `None` if the event lacks that part. `moment` formats a timestamp as the
/// destination's server expects it.
pub(crate) fn value(
    part: &Part,
    dispatch: &Dispatch<'_>,
    moment: fn(Timestamp) -> String,
) -> Result<Option<String>, Fault> {
    let at = |at: time::Timestamp| Ok(Some(moment(envelope::moment(at)?)));
    let text = |text: &str| Ok(Some(text.to_owned()));
    let details = dispatch.details;
    match part {
        Part::Id => text(&dispatch.event_id),
        Part::Type => text(dispatch.event_type),
        Part::Time => at(dispatch.time()),
        Part::Accepted => at(dispatch.created),
        Part::Tenant => text(dispatch.tenant),
        // A text column accepts only UTF-8, so any other payload is encoded in base64.
        Part::Payload => Ok(Some(
            std::str::from_utf8(&dispatch.body)
                .map_or_else(|_| STANDARD.encode(&dispatch.body), str::to_owned),
        )),
        Part::ContentType => text(dispatch.content_type),
        Part::OrderingKey => Ok(Some(details.ordering_key.clone()).filter(|key| !key.is_empty())),
        Part::Attributes => {
            let json = serde_json::to_string(&details.attributes).map_err(|_| Fault::Unsendable)?;
            Ok(Some(json))
        }
        Part::Attribute(name) => Ok(details.attributes.get(name).cloned()),
    }
}
