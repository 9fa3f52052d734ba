//! Builds the document for an event.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mongodb::bson::{Bson, DateTime, Document, RawDocumentBuf, doc};
use pushrail_model::time::Timestamp;

use crate::adapter::{OutgoingEvent, SendFault};
use crate::databases::mongodb::{payload, unsendable_error};
use crate::envelope;
use crate::net::SendError;
use crate::settings::columns::{self, ColumnMapping, EventPart};
use crate::settings::path::{PayloadValue, without_bom};

/// MongoDB's limit on a document.
const DOCUMENT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Builds an event's document. The event's id becomes `_id`, so the collection rejects a duplicate.
pub(super) fn from_event(
    dispatch: &OutgoingEvent<'_>,
    as_text: bool,
    fields: &ColumnMapping,
) -> Result<RawDocumentBuf, SendError> {
    let at = |at: Timestamp| {
        let at = envelope::to_datetime(at).map_err(unsendable_error);
        at.map(|at| DateTime::from_millis(at.as_millisecond()))
    };
    let details = dispatch.details;
    let mut document = doc! {
        "_id": dispatch.event_id.as_str(),
        "type": dispatch.event_type,
        "time": at(dispatch.occurred_at())?,
        "accepted": at(dispatch.created)?,
        "tenant": dispatch.tenant,
        "content_type": dispatch.content_type,
    };
    if !details.ordering_key.is_empty() {
        document.insert("ordering_key", details.ordering_key.as_str());
    }
    if !details.attributes.is_empty() {
        let attributes = details.attributes.iter();
        let attributes = attributes.map(|(name, value)| (name.clone(), Bson::from(value.as_str())));
        document.insert("attributes", attributes.collect::<Document>());
    }
    let mut document = encode(&document)?;
    for ((name, part), found) in fields.iter().zip(columns::find_payload_fields(fields, dispatch)) {
        let value = match (part, found) {
            (EventPart::Field(path), Some(found)) => field_to_bson(found).map_err(|reason| SendError {
                fault: SendFault::Unsendable,
                detail: format!("{path} does not fit the field `{name}`: {reason}"),
            })?,
            (EventPart::Attribute(name), _) => details.attributes.get(name).map_or(Bson::Null, Bson::from),
            _ => Bson::Null,
        };
        append(&mut document, name, value)?;
    }
    match std::str::from_utf8(&dispatch.body) {
        Ok(text) => {
            let bson = if as_text {
                None
            } else {
                payload::to_bson(without_bom(text))
            };
            append(&mut document, "payload", bson.unwrap_or_else(|| text.into()))?;
        }
        Err(_) => {
            append(&mut document, "payload_base64", STANDARD.encode(&dispatch.body))?;
        }
    }
    Ok(document)
}

/// Encodes a field at the end of a document. Only one field at a time exists as a tree, which can be fifty times the
/// size of its text.
pub(super) fn append(
    document: &mut RawDocumentBuf,
    name: &str,
    value: impl Into<Bson>,
) -> Result<(), SendError> {
    let mut field = Document::new();
    field.insert(name, value);
    for (name, value) in encode(&field)?.iter().flatten() {
        document.append(name, value);
    }
    let bytes = document.as_bytes().len();
    if bytes > DOCUMENT_BYTES_MAX {
        return Err(SendError {
            fault: SendFault::Unsendable,
            detail: format!(
                "with `{name}`, the document has {bytes} bytes; the limit is {DOCUMENT_BYTES_MAX}"
            ),
        });
    }
    Ok(())
}

/// Encodes a document as BSON.
pub(super) fn encode(document: &Document) -> Result<RawDocumentBuf, SendError> {
    RawDocumentBuf::try_from(document).map_err(|_| unsendable_error(SendFault::Unsendable))
}

/// Converts a field of the payload. Unlike the payload as a whole, it never falls back to a string, which would change
/// its type without an error.
fn field_to_bson(found: PayloadValue<'_>) -> Result<Bson, &'static str> {
    match found {
        PayloadValue::Text(text) => Ok(Bson::String(text)),
        PayloadValue::Boolean(flag) => Ok(Bson::Boolean(flag)),
        PayloadValue::Number(json) => (payload::to_bson(json).filter(|number| number.as_str().is_none()))
            .ok_or("the number is too large or too precise for a Decimal128"),
        PayloadValue::Json(json) => payload::to_bson(json)
            .ok_or("it has a key with U+0000, an unpaired surrogate, or more than 127 levels of nesting"),
    }
}
