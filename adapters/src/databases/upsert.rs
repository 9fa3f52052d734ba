//! The part of an upsert that all databases share: which events of a batch are written, and in which order.
//!
//! Invariant: the server decides whether an event replaces a row, by comparing event ids byte by byte. The result
//! therefore depends neither on the order of the writes nor on whether two keys here are equal for the server.
//! Invariant: an event is reported as superseded within its batch only after the later event was written.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use pushrail_model::outcome::Cause;

use crate::adapter::{
    DestinationClient, EventSendResult, OutgoingEvent, SendFault, SendResult, format_attempt_log_detail,
};
use crate::http::preview::RequestPreview;
use crate::net::SendError;
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, permanent_rule, rule_without_effect};
use crate::settings::columns::{self, ColumnMapping};
use crate::settings::path::PayloadValue;
use crate::settings::upsert_key::UpsertKey;
use crate::spec::BatchLimits;

#[cfg(test)]
mod tests;

/// The prefix of every real event's id. Any event replaces a row whose id column is null or has another value.
pub(super) const EVENT_ID_PREFIX: &str = "evt_";
/// The code for a table or collection that lacks a unique index on the key.
pub(super) const NO_INDEX: &str = "NoUniqueIndex";
const NO_KEY: &str = crate::adapter::NO_UPSERT_KEY;
const LATER_FAILED: &str = "LaterEventFailed";
/// The detail of an event that counts as delivered because its row has a later event.
pub(super) const SUPERSEDED: &str = "superseded by a later event with the same key";
const TEST_NOT_STORED: &str = "a destination with `upsert_key` does not store test events";

/// The rules for the codes that Pushrail itself reports.
pub(super) const RULES: &[OutcomeRule] = &[
    permanent_rule(
        NO_KEY,
        Cause::Rejected,
        "the event has no value for a name in `upsert_key`, or the value is an object or an array",
    ),
    permanent_rule(
        NO_INDEX,
        Cause::Missing,
        "there is no unique index on exactly the names in `upsert_key`",
    ),
    rule_without_effect(
        RuleCondition::Code(LATER_FAILED),
        OutcomeClass::Transient(Cause::FailedWithBatch),
        "the event was skipped in favor of a later event with the same key, but the server rejected that event",
    ),
];

/// Wraps a link that upserts by `key`. The link then receives only batches with complete, distinct and sorted keys, or
/// a single test event, which it must check without storing it. Without a key, the link is returned unchanged.
pub(super) fn wrap_in_upsert_client(
    table: Arc<dyn DestinationClient>,
    key: Option<&UpsertKey>,
    columns: &ColumnMapping,
) -> Arc<dyn DestinationClient> {
    let Some(key) = key else {
        return table;
    };
    let mut columns = columns.clone();
    columns.retain(|name, _| key.has_column(name));
    Arc::new(UpsertClient { table, key: columns })
}

/// Returns the result of an event that the server accepted. `is_stored` is whether the event's row has its id.
pub(super) fn stored_or_superseded_result(is_stored: bool) -> EventSendResult {
    EventSendResult {
        fault: None,
        detail: if is_stored { "" } else { SUPERSEDED }.to_owned(),
    }
}

/// Returns the failure for a missing index.
pub(super) fn missing_index_error(key: &UpsertKey) -> SendError {
    SendError {
        fault: SendFault::Code(NO_INDEX.to_owned()),
        detail: format!(
            "nothing was written, because there is no unique index on exactly ({})",
            key.columns.join(", ")
        ),
    }
}

struct UpsertClient {
    table: Arc<dyn DestinationClient>,
    /// The columns of the key.
    key: ColumnMapping,
}

/// The value of one column of a key: its text, and whether it is a string. In BSON and `jsonb`, `1` and `"1"` differ.
type KeyColumnValue = (String, bool);

#[async_trait]
impl DestinationClient for UpsertClient {
    fn batch_limits(&self) -> BatchLimits {
        self.table.batch_limits()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        match batch {
            [event] if event.is_test() => self.send_test_event(event).await,
            _ => self.write_latest_per_key(batch).await,
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        self.table.preview_request(batch)
    }

    async fn probe(&self) -> SendResult {
        self.table.probe().await
    }
}

impl UpsertClient {
    /// Checks the table. A missing key is only mentioned, because the default test event has no key.
    async fn send_test_event(&self, event: &OutgoingEvent<'_>) -> SendResult {
        let mut reply = self
            .table
            .send(std::slice::from_ref(event))
            .await
            .for_event_at_index(0);
        if reply.fault.is_none() {
            let detail = match self.event_upsert_key(event) {
                Ok(_) => TEST_NOT_STORED.to_owned(),
                Err(reason) => format!("{TEST_NOT_STORED}; a real event would be a dead letter if {reason}"),
            };
            reply.observed.detail = format_attempt_log_detail(&detail);
        }
        reply
    }

    async fn write_latest_per_key(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let keys: Vec<_> = batch.iter().map(|event| self.event_upsert_key(event)).collect();
        // Order: write the keys in sorted order, so that concurrent batches lock rows in the same order.
        let mut latest: BTreeMap<&[KeyColumnValue], &OutgoingEvent<'_>> = BTreeMap::new();
        for (event, key) in batch.iter().zip(&keys) {
            match key {
                Ok(key) => {
                    let kept = latest.entry(key.as_slice()).or_insert(event);
                    if event.event_id > kept.event_id {
                        *kept = event;
                    }
                }
                // Later events may have to wait behind this dead letter, so fail the batch. The node then splits it.
                Err(reason) if shares_ordering_key(event, batch) => {
                    return SendResult::from_fault(SendFault::Code(NO_KEY.to_owned()), reason);
                }
                Err(_) => {}
            }
        }
        let rows: Vec<OutgoingEvent<'_>> = latest.values().map(|event| OutgoingEvent::clone(event)).collect();
        let reply = if rows.is_empty() {
            SendResult::default()
        } else {
            self.table.send(&rows).await
        };
        if reply.fault.is_some() && reply.events.is_empty() {
            return reply;
        }
        let written: Vec<&[KeyColumnValue]> = latest.into_keys().collect();
        let events = batch.iter().zip(&keys).map(|(event, key)| match key {
            Ok(key) => {
                let index = written.partition_point(|other| *other < key.as_slice());
                let result = reply.events.get(index).cloned().unwrap_or_default();
                let is_written = rows.get(index).is_some_and(|row| row.event_id == event.event_id);
                match (is_written, result.fault.is_some()) {
                    (true, _) => result,
                    (false, false) => stored_or_superseded_result(false),
                    (false, true) => failed_result(LATER_FAILED, "a later event with the same key failed"),
                }
            }
            Err(reason) => failed_result(NO_KEY, reason),
        });
        let events = events.collect();
        SendResult { events, ..reply }
    }

    /// Returns an event's key, or the reason why it has none.
    fn event_upsert_key(&self, event: &OutgoingEvent<'_>) -> Result<Vec<KeyColumnValue>, String> {
        let columns = self
            .key
            .iter()
            .zip(columns::find_payload_fields(&self.key, event));
        let values = columns.map(|((name, part), found)| {
            let value = match found {
                Some(PayloadValue::Json(_)) => {
                    return Err(format!(
                        "the key `{name}` is an object, an array or invalid Unicode"
                    ));
                }
                Some(found) => Some((found.as_text().to_owned(), matches!(found, PayloadValue::Text(_)))),
                None if part.path().is_some() => None,
                None => {
                    let text = columns::event_part_text(part, event, |at| at.to_string());
                    text.ok().flatten().map(|text| (text, true))
                }
            };
            value.ok_or_else(|| format!("the key `{name}` is missing or null"))
        });
        values.collect()
    }
}

fn shares_ordering_key(event: &OutgoingEvent<'_>, batch: &[OutgoingEvent<'_>]) -> bool {
    let key = &event.details.ordering_key;
    let mut sharing = batch.iter().filter(|other| other.details.ordering_key == *key);
    !key.is_empty() && sharing.nth(1).is_some()
}

fn failed_result(code: &str, detail: &str) -> EventSendResult {
    EventSendResult {
        fault: Some(SendFault::EventCode(code.to_owned())),
        detail: detail.to_owned(),
    }
}
