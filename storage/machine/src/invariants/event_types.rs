//! Checks the catalogue of event types.

use pushrail_model::event::EventType;

use crate::invariants::InvariantChecker;
use crate::keys::{TypeCountsKey, TypeDocumentsKey};
use crate::query::event_types::{document_hash, list_all};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
use crate::tables::event_types::DOCUMENTS_TAG;

/// Checks that the count of event types is correct, and that each type's stored schema and example match its recorded
/// hashes.
pub(super) fn check(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let types = list_all(read)?;
    let counts = tables::get(read, &TypeCountsKey {})?.unwrap_or_default();
    check.record_violation_unless(usize::try_from(counts.registered) == Ok(types.len()), || {
        format!(
            "there are {} event types, but the stored counters are {counts:?}",
            types.len()
        )
    });
    let mut expected: Vec<(EventType, String, String)> = Vec::new();
    for (name, registered) in types {
        let highest_first = registered.version.min(counts.spent_version + 1);
        check.record_violation_unless((1..=highest_first).contains(&registered.first_version), || {
            format!(
                "event type {name} has a `first_version` that is 0, above its current version, or above \
                 `spent_version` + 1: {registered:?}"
            )
        });
        expected.push((name, registered.schema_hash, registered.example_hash));
    }
    let found = tables::read_rows::<TypeDocumentsKey>(read, KeyRange::prefix(&[DOCUMENTS_TAG]), usize::MAX)?;
    let found = found.into_iter().map(|(key, documents)| {
        (
            key.name,
            document_hash(&documents.schema),
            document_hash(&documents.example),
        )
    });
    check.expect_same_keys(
        "documents of event types",
        &expected.into_iter().collect(),
        &found.collect(),
    );
    Ok(())
}
