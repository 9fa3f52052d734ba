//! Tests that the hints from `apply` are enough to find the notices about a destination, without reading the rows of
//! other destinations.

use std::cell::Cell;

use bytes::Bytes;
use pushrail_machine::query::notices::{Candidates, Happened, find};
use pushrail_machine::store::{KeyRange, Read, StoreError, Table, Visit};
use pushrail_model::format;
use pushrail_model::hint::Hint;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{attempt, publish, world};
use crate::samples;

const MINUTE: Span = Span::from_secs(60);

/// Wraps a store and counts the rows that are read from it.
pub(crate) struct Counting<'a>(pub(crate) &'a dyn Read, pub(crate) Cell<usize>);

impl Read for Counting<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.1.set(self.1.get() + 1);
        self.0.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        self.0.scan(table, range, &mut |key, value| {
            self.1.set(self.1.get() + 1);
            visit(key, value)
        })
    }
}

#[test]
fn hints_find_the_same_notices_as_a_scan_and_an_hour_of_counters_is_not_read() {
    let mut world = world(format::FORMAT_V2);
    let start = world.time;
    for _ in 0..60 {
        world.time = world.time.plus(MINUTE);
        let key = publish(&mut world);
        attempt(&mut world, key, Outcome::Delivered, Verdict::Settle);
    }
    let quiet = Counting(&world.store, Cell::new(0));
    let notices = find(&quiet, &Candidates::default(), world.time, world.time).unwrap();
    assert_eq!((notices, quiet.1.get()), (Vec::new(), 0));

    let key = publish(&mut world);
    let outcome = samples::failed(FailureClass::Permanent, Cause::Auth);
    let failed = samples::attempt(
        &world.store,
        key,
        world.time,
        outcome,
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    let batch = world.batch(vec![samples::record(vec![failed])]);
    let hints = world.apply(vec![batch]).hints;
    let (mut hinted, mut scanned) = (Candidates::default(), Candidates::default());
    for hint in hints {
        if let Hint::Health { destination: of, at } = hint {
            hinted.add(of, at);
        }
    }
    scanned.add_all(&world.store, start).unwrap();

    let found = |candidates: &Candidates, until: Timestamp| {
        find(&world.store, candidates, world.time, until).unwrap()
    };
    let later = world.time.plus(MINUTE);
    assert_eq!(found(&hinted, later), found(&scanned, later));
    let first = found(&hinted, world.time);
    assert!(
        matches!(&first[..], [one] if matches!(one.happened, Happened::Failing { .. })),
        "{first:?}"
    );
    hinted.remove_found(world.time);
    let second = found(&hinted, later);
    assert!(
        matches!(&second[..], [one] if matches!(one.happened, Happened::DeadLetters { count: 1, .. })),
        "{second:?}"
    );
}
