//! Checks the catalogue of event types.

use pushrail_model::event::EventType;

use crate::invariants::Check;
use crate::keys::{TypeCountsKey, TypeDocumentsKey};
use crate::query::event_types::{all, hash};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;
use crate::tables::event_types::DOCUMENTS_TAG;

/// Checks that the count of event types is correct, and that each type's stored schema and example match its recorded
/// hashes.
pub(super) fn check(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let types = all(read)?;
    let counts = tables::get(read, &TypeCountsKey {})?.unwrap_or_default();
    check.expect(usize::try_from(counts.registered) == Ok(types.len()), || {
        format!(
            "there are {} event types, but the stored counters are {counts:?}",
            types.len()
        )
    });
    let mut wanted: Vec<(EventType, String, String)> = Vec::new();
    for (name, registered) in types {
        let highest_first = registered.version.min(counts.spent_version + 1);
        check.expect((1..=highest_first).contains(&registered.first_version), || {
            format!(
                "event type {name} has a `first_version` that is 0, above its current version, or above \
                 `spent_version` + 1: {registered:?}"
            )
        });
        wanted.push((name, registered.schema_hash, registered.example_hash));
    }
    let found = tables::rows::<TypeDocumentsKey>(read, KeyRange::prefix(&[DOCUMENTS_TAG]), usize::MAX)?;
    let found = found
        .into_iter()
        .map(|(key, documents)| (key.name, hash(&documents.schema), hash(&documents.example)));
    check.same(
        "documents of event types",
        &wanted.into_iter().collect(),
        &found.collect(),
    );
    Ok(())
}
