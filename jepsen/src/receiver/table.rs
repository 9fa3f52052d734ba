//! Handles requests from `clickhouse` destinations. A request has one row for each event. Like a real server, this
//! receiver accepts either all rows of a request or none. A duplicate row is not an error, because the table merges
//! duplicates.

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;

use crate::plan::REJECTED_EVENT_TYPE;

/// The response to `DESCRIBE TABLE`.
pub(super) const DESCRIPTION: &str = r#"{"name":"event_id","type":"String"}
{"name":"event_type","type":"String"}
{"name":"accepted_at","type":"DateTime64(6, 'UTC')"}
{"name":"payload","type":"String"}
"#;

/// The columns of a row that the checks need.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct InsertedRow {
    pub(super) event_id: String,
    event_type: String,
    pub(super) payload: String,
}

/// Parses a request's rows. An invalid line becomes a row without an event ID, which the checks then report as an event
/// that was never published.
pub(super) fn parse_rows(body: &[u8]) -> Vec<InsertedRow> {
    let body = String::from_utf8_lossy(body);
    let rows = body.lines().map(|line| {
        serde_json::from_str(line).unwrap_or_else(|_| InsertedRow {
            payload: line.to_owned(),
            ..InsertedRow::default()
        })
    });
    rows.collect()
}

/// Returns the indexes of the entries in `passwords` that match the password in the request's headers.
pub(super) fn matching_passwords(passwords: &[String], headers: &HeaderMap) -> Vec<usize> {
    let provided = headers.get("x-clickhouse-key").map(|key| key.as_bytes());
    let known = passwords.iter().enumerate();
    let matching = known.filter(|(_, password)| provided == Some(password.as_bytes()));
    matching.map(|(number, _)| number).collect()
}

/// Returns the response to an insert of `rows`. If any row has the event type `REJECTED_EVENT_TYPE`, the whole insert
/// fails, and the error does not say which row caused it.
pub(super) fn insert_response(rows: &[InsertedRow]) -> Response {
    if rows.iter().any(|row| row.event_type == REJECTED_EVENT_TYPE) {
        let code = [("x-clickhouse-exception-code", "27")];
        let text = "Code: 27. DB::Exception: Cannot parse input: unknown element of `event_type`";
        return (StatusCode::INTERNAL_SERVER_ERROR, code, text).into_response();
    }
    StatusCode::OK.into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row_json(event_type: &str) -> String {
        format!(
            r#"{{"event_id":"evt_1","event_type":"{event_type}","accepted_at":"-","payload":"{{\"a\":1}}"}}"#
        )
    }

    #[test]
    fn one_invalid_row_rejects_whole_batch() {
        let fits = parse_rows(format!("{}\n{}\n", row_json("order.paid"), row_json("order.sent")).as_bytes());
        let has_one =
            parse_rows(format!("{}\n{}\n", row_json("order.paid"), row_json(REJECTED_EVENT_TYPE)).as_bytes());

        assert_eq!(
            (fits.len(), fits[0].payload.as_str()),
            (2, r#"{"a":1}"#),
            "as it was published"
        );
        assert_eq!(insert_response(&fits).status(), 200);
        assert_eq!(insert_response(&has_one).status(), 500);
    }

    #[test]
    fn unparsable_row_is_kept_verbatim() {
        assert_eq!(parse_rows(b"{half a row")[0].payload, "{half a row");
    }
}
