//! Checks the search indexes of events and failed attempts.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::event_index::search_terms;
use crate::invariants::{InvariantChecker, all_keys, all_rows};
use crate::keys::{AttemptKey, EventIndexKey, EventKey, FailedAttemptKey, IndexCoverageKey, TableKey};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, events};

/// Checks that each index row matches an event, and that each event in the indexed range has all of its rows.
pub(super) fn check_event_index(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let coverage = tables::get(read, &IndexCoverageKey {})?;
    let from = coverage.map_or(u64::MAX, |coverage| coverage.events_from);
    let mut expected = BTreeSet::new();
    read.scan(EventKey::TABLE, KeyRange::prefix(&[]), &mut |key, value| {
        let key: EventKey = tables::decode_key(key)?;
        let event = events::decode_row(&key, value)?;
        expected.extend(search_terms(&event.new).map(|term| EventIndexKey {
            partition: key.partition,
            tenant: key.tenant,
            hash: term.hash(),
            seq: key.seq,
        }));
        Ok(ControlFlow::Continue(()))
    })?;
    let found = all_keys::<EventIndexKey>(read)?;
    for key in found.difference(&expected) {
        check
            .violations
            .push(format!("the search index row {key:?} matches no stored event"));
    }
    for key in expected.difference(&found).filter(|key| key.seq.index >= from) {
        check.violations.push(format!(
            "the search index lacks the row {key:?} of a stored event"
        ));
    }
    Ok(())
}

/// Checks that each index row matches an attempt, and that each failed attempt in the indexed range has a row.
pub(super) fn check_attempt_index(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let coverage = tables::get(read, &IndexCoverageKey {})?.unwrap_or_default();
    let mut found = all_keys::<FailedAttemptKey>(read)?;
    for (key, record) in all_rows::<AttemptKey>(read)? {
        let Some(failed) = FailedAttemptKey::for_attempt(&record.attempt) else {
            continue;
        };
        let is_indexed = found.remove(&failed);
        let is_reached = coverage.covers_attempts(&key.encode());
        check.record_violation_unless(is_indexed || !is_reached, || {
            format!("the index of failed attempts lacks {key:?}")
        });
    }
    for key in found {
        check.violations.push(format!(
            "the row {key:?} in the index of failed attempts matches no stored failed attempt"
        ));
    }
    Ok(())
}
