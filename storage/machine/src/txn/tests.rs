//! Tests that reads through a transaction return the same rows as reads from the store after the transaction is
//! committed. Scans are tested in both directions.

use std::ops::ControlFlow;

use bytes::Bytes;
use proptest::prelude::*;

use crate::memory::MemoryStore;
use crate::store::{Direction, KeyRange, StoreReader, Table};
use crate::txn::Txn;

const TABLE: Table = Table::Routes;

#[derive(Clone, Debug)]
enum TestWrite {
    Put(u8, u8),
    Delete(u8),
    DeleteRange(u8, u8),
}

fn arb_write() -> impl Strategy<Value = TestWrite> {
    prop_oneof![
        4 => (0..32u8, any::<u8>()).prop_map(|(key, value)| TestWrite::Put(key, value)),
        2 => (0..32u8).prop_map(TestWrite::Delete),
        1 => (0..32u8, 0..34u8).prop_map(|(start, end)| TestWrite::DeleteRange(start, end)),
    ]
}

fn apply_write(txn: &mut Txn<'_>, write: &TestWrite) {
    match *write {
        TestWrite::Put(key, value) => txn.put(TABLE, vec![key], Bytes::copy_from_slice(&[value])),
        TestWrite::Delete(key) => txn.delete(TABLE, vec![key]),
        TestWrite::DeleteRange(start, end) => txn.delete_range(TABLE, vec![start], vec![end]),
    }
}

fn scan_rows(read: &dyn StoreReader, range: KeyRange, limit: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut rows = Vec::new();
    read.scan(TABLE, range, &mut |key, value| {
        rows.push((key.to_vec(), value.to_vec()));
        Ok(if rows.len() >= limit {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    })
    .unwrap();
    rows
}

proptest! {
    #[test]
    fn txn_reads_match_committed_store(
        before in prop::collection::vec(arb_write(), 0..40),
        pending in prop::collection::vec(arb_write(), 0..40),
        start in 0..34u8,
        end in prop::option::of(0..34u8),
        descending: bool,
        limit in 1..20usize,
    ) {
        let mut store = MemoryStore::default();
        let mut txn = Txn::new(&store);
        before.iter().for_each(|write| apply_write(&mut txn, write));
        let changes = txn.into_changes();
        store.commit(&changes);

        let mut txn = Txn::new(&store);
        pending.iter().for_each(|write| apply_write(&mut txn, write));
        let direction = if descending { Direction::Descending } else { Direction::Ascending };
        let range = KeyRange { start: vec![start], end: end.map(|end| vec![end]), direction };
        let seen = scan_rows(&txn, range.clone(), limit);
        let got: Vec<_> = (0..34).map(|key| txn.get(TABLE, &[key]).unwrap()).collect();
        let changes = txn.into_changes();
        let mut after = store.clone();
        after.commit(&changes);

        prop_assert_eq!(seen, scan_rows(&after, range, limit));
        let held: Vec<_> = (0..34).map(|key| after.get(TABLE, &[key]).unwrap()).collect();
        prop_assert_eq!(got, held);
    }
}

#[test]
fn put_after_range_delete_survives() {
    let mut store = MemoryStore::default();
    let mut txn = Txn::new(&store);

    txn.put(TABLE, vec![3], Bytes::from_static(b"old"));
    txn.delete_range(TABLE, vec![0], vec![9]);
    txn.put(TABLE, vec![4], Bytes::from_static(b"new"));
    let changes = txn.into_changes();
    store.commit(&changes);

    let all = scan_rows(&store, KeyRange::prefix(&[]), usize::MAX);
    assert_eq!(all, [(vec![4], b"new".to_vec())]);
}
