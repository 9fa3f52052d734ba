//! Upserts a batch with the `update` command. Each update is a pipeline that keeps a document with a later event.
//!
//! Invariant: an event's values appear only under `$eq`, `$in` or `$literal`, so the server never reads one as an
//! operator or as the path of a field.

use std::collections::BTreeSet;

use mongodb::bson::{Bson, Document, RawArrayBuf, RawBson, RawDocumentBuf, doc, rawdoc};

use super::{CollectionClient, document, response, unsendable_error};
use crate::adapter::{EventSendResult, OutgoingEvent, SendFault};
use crate::databases::upsert::{self, EVENT_ID_PREFIX};
use crate::net::SendError;
use crate::settings::template;
use crate::settings::upsert_key::{DOCUMENT_EVENT_ID, UpsertKey};

const NO_COLLECTION: &str = "26";
const DUPLICATE_KEY: &str = "11000";
/// The fields that only some events have. An update removes those that its event lacks.
const OPTIONAL: [&str; 4] = ["ordering_key", "attributes", "payload", "payload_base64"];

impl CollectionClient {
    /// Upserts a batch, and returns a result for each event. The list may be empty if all of them were stored.
    pub(super) async fn upsert(
        &self,
        key: &UpsertKey,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<Vec<EventSendResult>, SendError> {
        let name = template::expand_table_name(&self.name, batch);
        let collation = self.query_key_index_collation(&name, key).await?;
        let (updates, keys) = self.build_updates(key, batch, &collation)?;
        if batch.iter().any(OutgoingEvent::is_test) {
            // `explain` checks the command and the privileges, but writes nothing.
            let explain = rawdoc! {
                "explain": { "update": name.as_str(), "updates": updates },
                "verbosity": "queryPlanner",
            };
            return self.run_command(explain).await.map(|_| Vec::new());
        }
        let command = self.build_update_command(&name, updates);
        let mut response = self.run_command(command.clone()).await?;
        let mut events = response::parse_event_results(&response, batch.len())?;
        // If two batches insert the same new key at once, one of them can fail. The document exists now, so the same
        // command updates it. A second failure is a conflict with the document of another key.
        let duplicate = Some(SendFault::EventCode(DUPLICATE_KEY.to_owned()));
        if events.iter().any(|event| event.fault == duplicate) {
            response = self.run_command(command).await?;
            events = response::parse_event_results(&response, batch.len())?;
        }
        // The lookup only adds a detail to the attempts, so its failure is ignored.
        if has_unchanged_document(&response)
            && let Some(ids) = self
                .find_stored_event_ids(
                    &name,
                    stored_events_filter(key, batch, &keys),
                    collation,
                    batch.len(),
                )
                .await
        {
            events.resize(batch.len(), EventSendResult::default());
            for (event, dispatch) in events.iter_mut().zip(batch) {
                if event.fault.is_none() {
                    *event = upsert::stored_or_superseded_result(ids.contains(&dispatch.event_id));
                }
            }
        }
        Ok(events)
    }

    /// Builds the `update` command for display.
    pub(super) fn preview_update_command(
        &self,
        key: &UpsertKey,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<RawDocumentBuf, SendError> {
        let (updates, _) = self.build_updates(key, batch, &simple_collation())?;
        Ok(self.build_update_command(&template::expand_table_name(&self.name, batch), updates))
    }

    /// Returns the collation of the unique index on the key. The result is never cached, because concurrent upserts
    /// would insert duplicates without an error after the index is dropped.
    async fn query_key_index_collation(&self, name: &str, key: &UpsertKey) -> Result<Document, SendError> {
        let command = rawdoc! { "listIndexes": name, "maxTimeMS": self.server_time_limit_ms() };
        let indexes = match self.run_command(command).await {
            Err(failed) if failed.fault == SendFault::Code(NO_COLLECTION.to_owned()) => Document::new(),
            response => response?,
        };
        find_unique_index_collation(&indexes, key).ok_or_else(|| upsert::missing_index_error(key))
    }

    /// Returns each event's update, and each event's key.
    fn build_updates(
        &self,
        key: &UpsertKey,
        batch: &[OutgoingEvent<'_>],
        collation: &Document,
    ) -> Result<(RawArrayBuf, Vec<Document>), SendError> {
        let mut updates = RawArrayBuf::new();
        let mut keys = Vec::new();
        for dispatch in batch {
            let event = document::from_event(dispatch, self.as_text, &self.fields)?;
            let field = |name: &str| event.get(name).ok().flatten();
            let absent: Vec<&str> = OPTIONAL
                .into_iter()
                .filter(|name| field(name).is_none())
                .collect();
            // A new document gets its key from the filter.
            let mut fields: RawDocumentBuf = (event.iter().flatten())
                .filter(|(name, _)| {
                    !["_id", DOCUMENT_EVENT_ID].contains(&name.as_str()) && !key.has_column(name.as_str())
                })
                .collect();
            document::append(&mut fields, DOCUMENT_EVENT_ID, dispatch.event_id.as_str())?;
            let mut values = Document::new();
            let mut filter = Document::new();
            for name in &key.columns {
                let value = field(name).map_or(Ok(Bson::Null), Bson::try_from);
                let value = value.map_err(|_| unsendable_error(SendFault::Unsendable))?;
                filter.insert(name.as_str(), doc! { "$eq": value.clone() });
                values.insert(name.as_str(), value);
            }
            updates.push(rawdoc! {
                "q": document::encode(&filter)?,
                "u": [replace_unless_newer_stage(&dispatch.event_id, fields, &absent)],
                "upsert": true,
                "collation": document::encode(collation)?,
            });
            keys.push(values);
        }
        Ok((updates, keys))
    }

    fn build_update_command(&self, name: &str, updates: RawArrayBuf) -> RawDocumentBuf {
        rawdoc! {
            "update": name,
            "updates": updates,
            "ordered": false,
            "writeConcern": self.write_concern(),
            "maxTimeMS": self.server_time_limit_ms(),
        }
    }

    /// Returns the event ids of the documents that match a filter.
    async fn find_stored_event_ids(
        &self,
        name: &str,
        filter: Document,
        collation: Document,
        count: usize,
    ) -> Option<BTreeSet<String>> {
        let count = i64::try_from(count).ok()?;
        let find = doc! {
            "find": name,
            "filter": filter,
            "projection": { "_id": 0, DOCUMENT_EVENT_ID: 1 },
            "collation": collation,
            "batchSize": count,
            "singleBatch": true,
            "maxTimeMS": self.server_time_limit_ms() / 4,
        };
        let response = self
            .run_command(RawDocumentBuf::try_from(&find).ok()?)
            .await
            .ok()?;
        let ids = cursor_first_batch(&response).filter_map(|found| found.get_str(DOCUMENT_EVENT_ID).ok());
        Some(ids.map(str::to_owned).collect())
    }
}

/// Returns the pipeline stage that sets `fields` and removes `absent`, unless the document has a later event.
fn replace_unless_newer_stage(event_id: &str, fields: RawDocumentBuf, absent: &[&str]) -> RawDocumentBuf {
    let path = format!("${DOCUMENT_EVENT_ID}");
    let old = rawdoc! { "$cond": [{ "$eq": [{ "$type": path.as_str() }, "string"] }, path.as_str(), ""] };
    // Unlike `$gt`, these operators ignore the collation, which may order digits as numbers.
    let is_later = rawdoc! { "$and": [
        { "$gt": [{ "$strcasecmp": [old.clone(), { "$literal": event_id }] }, 0] },
        { "$eq": [{ "$indexOfBytes": [old, EVENT_ID_PREFIX] }, 0] },
    ] };
    let kept = absent.iter().fold(RawBson::from("$$ROOT"), |input, name| {
        rawdoc! { "$unsetField": { "field": *name, "input": input } }.into()
    });
    rawdoc! { "$replaceWith": { "$cond": [is_later, "$$ROOT", { "$mergeObjects": [kept, { "$literal": fields }] }] } }
}

/// Returns the filter for the documents that hold one of these events. It includes the keys, so that it can use their
/// index.
fn stored_events_filter(key: &UpsertKey, batch: &[OutgoingEvent<'_>], keys: &[Document]) -> Document {
    let ids: Vec<Bson> = batch.iter().map(|event| event.event_id.as_str().into()).collect();
    let mut filter = doc! { DOCUMENT_EVENT_ID: { "$in": ids } };
    for name in &key.columns {
        let values: Vec<Bson> = keys
            .iter()
            .filter_map(|values| values.get(name).cloned())
            .collect();
        filter.insert(name.as_str(), doc! { "$in": values });
    }
    filter
}

/// Returns whether an update matched a document without changing it. Its event is superseded or was resent.
fn has_unchanged_document(response: &Document) -> bool {
    let count = |name| response::integer_field(response, name).unwrap_or_default();
    let inserted = response.get_array("upserted").map_or(0, Vec::len);
    usize::try_from(count("n").saturating_sub(count("nModified"))).is_ok_and(|rest| rest > inserted)
}

/// Finds the unique index on exactly the key's fields in a response to `listIndexes`, and returns its collation.
fn find_unique_index_collation(response: &Document, key: &UpsertKey) -> Option<Document> {
    let index = cursor_first_batch(response).find(|index| {
        let is_on_key = index.get_document("key").is_ok_and(|fields| {
            fields.len() == key.columns.len() && fields.keys().all(|name| key.has_column(name))
        });
        is_on_key
            && index.get_bool("unique").unwrap_or_default()
            && !index.contains_key("partialFilterExpression")
    })?;
    Some(
        index
            .get_document("collation")
            .cloned()
            .unwrap_or_else(|_| simple_collation()),
    )
}

fn cursor_first_batch(response: &Document) -> impl Iterator<Item = &Document> {
    let cursor = response.get_document("cursor").ok();
    let documents = cursor.and_then(|cursor| cursor.get_array("firstBatch").ok());
    documents.into_iter().flatten().filter_map(Bson::as_document)
}

fn simple_collation() -> Document {
    doc! { "locale": "simple" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requires_full_unique_index_on_key() {
        let key = UpsertKey {
            columns: vec!["a".to_owned(), "b".to_owned()],
            id_column: DOCUMENT_EVENT_ID.to_owned(),
        };
        let danish = doc! { "locale": "da" };

        for (index, expected) in [
            (
                doc! { "key": { "b": -1, "a": 1 }, "unique": true },
                Some(simple_collation()),
            ),
            (
                doc! { "key": { "a": 1, "b": 1 }, "unique": true, "collation": danish.clone() },
                Some(danish.clone()),
            ),
            (doc! { "key": { "a": 1, "b": 1 } }, None),
            (doc! { "key": { "a": 1 }, "unique": true }, None),
            (doc! { "key": { "a": 1, "b": 1, "c": 1 }, "unique": true }, None),
            (
                doc! { "key": { "a": 1, "b": 1 }, "unique": true, "partialFilterExpression": {} },
                None,
            ),
        ] {
            let response = doc! { "cursor": { "firstBatch": [index] } };

            assert_eq!(
                find_unique_index_collation(&response, &key),
                expected,
                "{response}"
            );
        }
    }
}
