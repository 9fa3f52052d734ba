//! An event as a document.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mongodb::bson::{Bson, DateTime, Document, doc};
use pushrail_model::time::Timestamp;
use serde_json::Value;

use crate::adapter::{Dispatch, Fault};
use crate::envelope;

/// The event's id is the document's, which a collection has once.
pub(super) fn of(dispatch: &Dispatch<'_>, as_text: bool) -> Result<Document, Fault> {
    let at = |at: Timestamp| Ok(DateTime::from_millis(envelope::moment(at)?.as_millisecond()));
    let details = dispatch.details;
    let mut document = doc! {
        "_id": dispatch.event_id.as_str(),
        "type": dispatch.event_type,
        "time": at(dispatch.time())?,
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
    match std::str::from_utf8(&dispatch.body) {
        Ok(text) => {
            let json = pushrail_model::json::parse_payload(text.as_bytes())
                .ok()
                .filter(|_| !as_text);
            document.insert("payload", json.and_then(value).unwrap_or_else(|| text.into()));
        }
        Err(_) => {
            document.insert("payload_base64", STANDARD.encode(&dispatch.body));
        }
    }
    Ok(document)
}

/// JSON as it reads: objects that look like MongoDB's own notation are objects. `None`: a name in it has the letter that
/// ends names in a document.
fn value(json: Value) -> Option<Bson> {
    Some(match json {
        Value::Null => Bson::Null,
        Value::Bool(flag) => Bson::Boolean(flag),
        Value::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(whole), _) => i32::try_from(whole).map_or(Bson::Int64(whole), Bson::Int32),
            (None, Some(number)) => Bson::Double(number),
            (None, None) => Bson::String(number.to_string()),
        },
        Value::String(text) => Bson::String(text),
        Value::Array(items) => Bson::Array(items.into_iter().map(value).collect::<Option<_>>()?),
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(name, field)| {
                let name = Some(name).filter(|name| !name.contains('\0'))?;
                Some((name, value(field)?))
            });
            Bson::Document(fields.collect::<Option<_>>()?)
        }
    })
}
