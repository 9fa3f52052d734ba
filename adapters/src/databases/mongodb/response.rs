//! Reads the driver's errors and the server's response to a write. The functions are pure.

use std::error::Error as _;

use mongodb::bson::{Bson, Document};
use mongodb::error::{Error, ErrorKind};

use crate::adapter::{ALREADY_EXISTED_DETAIL, EventSendResult, SendFault};
use crate::databases::mongodb::rules;
use crate::net::SendError;

const DUPLICATE_KEY: i64 = 11_000;

/// Describes an error of the driver.
pub(super) fn convert_driver_error(error: &Error) -> SendError {
    // The driver reports every failed login as an authentication error, even if the server is only shutting down. Use
    // the error's source, which has the server's own code.
    let source = error
        .source()
        .and_then(|source| source.downcast_ref::<Box<Error>>());
    let error = match (error.kind.as_ref(), source) {
        (ErrorKind::Authentication { .. }, Some(source)) => source.as_ref(),
        _ => error,
    };
    let ErrorKind::Command(command) = error.kind.as_ref() else {
        return SendError {
            fault: classify_error_kind(&error.kind),
            detail: error.kind.to_string(),
        };
    };
    let code = command.code;
    let message = &command.message;
    match rules::LABELS
        .into_iter()
        .find(|label| error.contains_label(label))
    {
        Some(label) => SendError {
            fault: SendFault::Code(label.to_owned()),
            detail: format!("error {code}: {message}"),
        },
        None => SendError {
            fault: SendFault::Code(code.to_string()),
            detail: message.clone(),
        },
    }
}

#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "the driver's many other errors all map to the same fault"
)]
fn classify_error_kind(kind: &ErrorKind) -> SendFault {
    match kind {
        ErrorKind::Authentication { .. } => SendFault::Code(rules::NOT_AUTHENTICATED.to_owned()),
        ErrorKind::DnsResolve { .. } => SendFault::Dns,
        ErrorKind::ServerSelection { .. }
        | ErrorKind::ProxyConnect { .. }
        | ErrorKind::ConnectionPoolCleared { .. } => SendFault::Connect,
        ErrorKind::InvalidArgument { .. } => SendFault::Unsendable,
        _ => SendFault::Broken,
    }
}

/// Returns a reply for each of the `sent` events, or an empty list if the server inserted all of them.
pub(super) fn parse_event_results(
    response: &Document,
    sent: usize,
) -> Result<Vec<EventSendResult>, SendError> {
    if let Ok(concern) = response.get_document("writeConcernError") {
        return Err(SendError {
            fault: SendFault::Code(rules::NOT_REPLICATED.to_owned()),
            detail: concern.get_str("errmsg").unwrap_or_default().to_owned(),
        });
    }
    let incomplete = || SendError {
        fault: SendFault::Broken,
        detail: format!("the server's response lacks a result for some of the {sent} documents"),
    };
    let count = |document: &Document, key| usize::try_from(integer_field(document, key)?).ok();
    let errors = response.get_array("writeErrors").map(Vec::as_slice);
    let errors = errors.unwrap_or_default();
    if count(response, "n").is_some_and(|inserted| inserted < sent.saturating_sub(errors.len())) {
        return Err(incomplete());
    }
    let mut events = Vec::new();
    for error in errors {
        let error = error.as_document().ok_or_else(incomplete)?;
        events.resize(sent, EventSendResult::default());
        let event = count(error, "index").and_then(|index| events.get_mut(index));
        *event.ok_or_else(incomplete)? = parse_write_error(error);
    }
    Ok(events)
}

fn parse_write_error(error: &Document) -> EventSendResult {
    let code = integer_field(error, "code").unwrap_or_default();
    // Cut the message at its first brace, because the rest quotes values from the event.
    let message = error.get_str("errmsg").unwrap_or_default();
    let message = message.split(" {").next().unwrap_or_default();
    // Some compatible servers name the index only in the message.
    let is_id = error.get_document("keyPattern").map_or_else(
        |_| message.split_whitespace().any(|word| word == "_id_"),
        |pattern| pattern.keys().eq(["_id"]),
    );
    if code == DUPLICATE_KEY && is_id {
        EventSendResult {
            fault: None,
            detail: ALREADY_EXISTED_DETAIL.to_owned(),
        }
    } else {
        EventSendResult {
            fault: Some(SendFault::EventCode(code.to_string())),
            detail: format!(
                "the server returned error {code}: {}{}",
                message.trim_end_matches(':'),
                fields_violating_schema(error).unwrap_or_default()
            ),
        }
    }
}

/// Lists the top-level fields that violate the collection's `$jsonSchema`. The server's message names none of them.
fn fields_violating_schema(error: &Document) -> Option<String> {
    fn array_field<'a>(document: &'a Document, key: &str) -> &'a [Bson] {
        document.get_array(key).map(Vec::as_slice).unwrap_or_default()
    }
    let details = error.get_document("errInfo").ok()?.get_document("details").ok()?;
    let mut names = Vec::new();
    for rule in array_field(details, "schemaRulesNotSatisfied")
        .iter()
        .filter_map(Bson::as_document)
    {
        let invalid = array_field(rule, "propertiesNotSatisfied")
            .iter()
            .filter_map(Bson::as_document);
        names.extend(invalid.filter_map(|property| property.get_str("propertyName").ok()));
        names.extend(
            array_field(rule, "missingProperties")
                .iter()
                .filter_map(Bson::as_str),
        );
    }
    (!names.is_empty()).then(|| format!(" in `{}`", names.join("`, `")))
}

/// Returns a field that holds an integer of either size.
pub(super) fn integer_field(document: &Document, key: &str) -> Option<i64> {
    let value = document.get(key)?;
    value.as_i32().map(i64::from).or_else(|| Bson::as_i64(value))
}

#[cfg(test)]
mod tests {
    use mongodb::bson::doc;

    use super::*;

    #[test]
    fn only_event_id_conflict_is_duplicate() {
        let message = |index: &str| {
            format!("E11000 duplicate key error index: {index} dup key: {{ a: \"index: _id_ \" }}")
        };
        let response = doc! { "n": 1, "writeErrors": [
            { "index": 0, "code": 11_000, "keyPattern": { "_id": 1 } },
            { "index": 1_i64, "code": 11_000, "errmsg": message("_id_") },
            { "index": 2, "code": 11_000, "keyPattern": { "customer_id": 1 } },
            { "index": 3, "code": 11_000, "errmsg": message("a_1") },
        ] };

        let events = parse_event_results(&response, 5).unwrap();

        let results = events
            .iter()
            .map(|event| (event.fault.is_none(), event.detail == ALREADY_EXISTED_DETAIL));
        let existed = (true, true);
        let rejected = (false, false);
        let inserted = (true, false);
        assert!(
            results.eq([existed, existed, rejected, rejected, inserted]),
            "{events:?}"
        );
    }

    #[test]
    fn ambiguous_write_response_fails_batch() {
        let unreplicated = SendFault::Code(rules::NOT_REPLICATED.to_owned());

        for (response, fault) in [
            (doc! { "n": 2, "writeConcernError": { "code": 64 } }, unreplicated),
            (doc! { "n": 1 }, SendFault::Broken),
            (
                doc! { "n": 0, "writeErrors": [{ "index": 0, "code": 121 }] },
                SendFault::Broken,
            ),
            (
                doc! { "n": 1, "writeErrors": [{ "index": 2, "code": 121 }] },
                SendFault::Broken,
            ),
            (
                doc! { "n": 1, "writeErrors": [{ "code": 121 }] },
                SendFault::Broken,
            ),
        ] {
            assert_eq!(
                parse_event_results(&response, 2).unwrap_err().fault,
                fault,
                "{response}"
            );
        }
    }
}
