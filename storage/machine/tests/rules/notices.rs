//! Tests that the hints from `apply` are enough to find the notices about a destination, without reading the rows of
//! other destinations.

use std::cell::Cell;

use bytes::Bytes;
use pushrail_machine::query::notices::{Notice, NoticeCandidates, NoticeDetails, find};
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::alert::AlertKind::Failing;
use pushrail_model::format;
use pushrail_model::hint::Hint;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{machine_in_format, publish, record_attempt};
use crate::samples;

const MINUTE: Span = Span::from_secs(60);

/// Wraps a store and counts the rows that are read from it.
pub(crate) struct CountingStore<'a>(pub(crate) &'a dyn StoreReader, pub(crate) Cell<usize>);

impl StoreReader for CountingStore<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.1.set(self.1.get() + 1);
        self.0.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.0.scan(table, range, &mut |key, value| {
            self.1.set(self.1.get() + 1);
            visitor(key, value)
        })
    }
}

#[test]
fn hints_find_same_notices_without_full_scan() {
    let mut machine = machine_in_format(format::FORMAT_V2);
    let start = machine.time;
    for _ in 0..60 {
        machine.time = machine.time.plus(MINUTE);
        let key = publish(&mut machine);
        record_attempt(&mut machine, key, Outcome::Delivered, Verdict::Settle);
    }
    let quiet = CountingStore(&machine.store, Cell::new(0));
    let notices = find(&quiet, &NoticeCandidates::default(), machine.time, machine.time).unwrap();
    assert_eq!((notices, quiet.1.get()), (Vec::new(), 0));

    let key = publish(&mut machine);
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let failed = samples::attempt(
        &machine.store,
        key,
        machine.time,
        outcome,
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    let batch = machine.batch(vec![samples::record_attempts(vec![failed])]);
    let hints = machine.apply(vec![batch]).hints;
    let mut hinted = NoticeCandidates::default();
    let mut scanned = NoticeCandidates::default();
    for hint in hints {
        if let Hint::Health {
            destination: destination_ref,
            at,
        } = hint
        {
            hinted.add(destination_ref, at);
        }
    }
    scanned
        .add_all_with_attempts_since(&machine.store, start)
        .unwrap();

    let found = |candidates: &NoticeCandidates, until: Timestamp| {
        find(&machine.store, candidates, machine.time, until).unwrap()
    };
    let later = machine.time.plus(MINUTE);
    assert_eq!(found(&hinted, later), found(&scanned, later));
    let first = found(&hinted, machine.time);
    assert!(
        matches!(&first[..], [Notice { details: NoticeDetails::Alert(one), .. }] if one.kind == Failing),
        "{first:?}"
    );
    hinted.remove_checked(machine.time);
    let second = found(&hinted, later);
    assert!(
        matches!(&second[..], [one] if matches!(one.details, NoticeDetails::DeadLetters { count: 1, .. })),
        "{second:?}"
    );
}
