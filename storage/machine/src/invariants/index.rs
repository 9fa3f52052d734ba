//! Checks the search indexes of events and failed attempts.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::event_index::terms;
use crate::invariants::{Check, all, marks};
use crate::keys::{AttemptKey, EventIndexKey, EventKey, FailedAttemptKey, IndexReachKey, Key};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, events};

/// Checks that each index row matches an event, and that each event in the indexed range has all of its rows.
pub(super) fn events(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let reach = tables::get(read, &IndexReachKey {})?;
    let from = reach.map_or(u64::MAX, |reach| reach.events_from);
    let mut wanted = BTreeSet::new();
    read.scan(EventKey::TABLE, KeyRange::prefix(&[]), &mut |key, value| {
        let key: EventKey = tables::key_of(key)?;
        let event = events::of_row(&key, value)?;
        wanted.extend(terms(&event.new).map(|term| EventIndexKey {
            partition: key.partition,
            tenant: key.tenant,
            hash: term.hash(),
            seq: key.seq,
        }));
        Ok(ControlFlow::Continue(()))
    })?;
    let found = marks::<EventIndexKey>(read)?;
    for key in found.difference(&wanted) {
        check
            .wrong
            .push(format!("the search index row {key:?} matches no stored event"));
    }
    for key in wanted.difference(&found).filter(|key| key.seq.index >= from) {
        check.wrong.push(format!(
            "the search index lacks the row {key:?} of a stored event"
        ));
    }
    Ok(())
}

/// Checks that each index row matches an attempt, and that each failed attempt in the indexed range has a row.
pub(super) fn attempts(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let reach = tables::get(read, &IndexReachKey {})?.unwrap_or_default();
    let mut found = marks::<FailedAttemptKey>(read)?;
    for (key, record) in all::<AttemptKey>(read)? {
        let Some(failed) = FailedAttemptKey::of(&record.attempt) else {
            continue;
        };
        let stands = found.remove(&failed);
        let is_reached = reach.holds_attempts(&key.encode());
        check.expect(stands || !is_reached, || {
            format!("the index of failed attempts lacks {key:?}")
        });
    }
    for key in found {
        check.wrong.push(format!(
            "the row {key:?} in the index of failed attempts matches no stored failed attempt"
        ));
    }
    Ok(())
}
