//! Tests the comparison in slices: its commands, its rows and its digest.

use bytes::Bytes;
use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{Command, RecordVerification, VerifySlice, VerifyState};
use pushrail_machine::digest::{StateDigest, slice_digest};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::query;
use pushrail_machine::store::{StoreReader, Table, WriteOp, WriteSet};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::LogIndex;

use super::{assert_golden, command_name, single_command_batch};
use crate::health::machine_in_format;
use crate::test_machine::TestMachine;

#[test]
fn slice_command_encoding_is_stable() {
    for command in [slice(LogIndex(7)), record(LogIndex(8), "next")] {
        assert_eq!(command.required_format(), FORMAT_V4);
        let name = format!("command-{}.bin", command_name(&command));
        let batch = single_command_batch(command);

        let stored = assert_golden(&name, &encode_batch(&batch));

        assert_eq!(decode_batch(stored).unwrap(), batch);
    }
}

#[test]
fn only_the_latest_comparison_advances_the_round() {
    let mut machine = machine_in_format(FORMAT_V4);
    let round = |machine: &TestMachine| {
        let round = query::state_comparison_round(&machine.store).unwrap().unwrap();
        (round.position, round.bytes, round.previous_bytes)
    };
    let replaced = start(&mut machine, slice(LogIndex(0)));
    let mut latest = start(&mut machine, slice(replaced));

    for (index, next) in [(replaced, "a"), (latest, "b"), (latest, "c")] {
        machine.run(record(index, next));
    }
    assert_eq!(round(&machine), ("b".into(), 100, 0));

    for next in ["", "d"] {
        latest = start(&mut machine, slice(latest));
        machine.run(record(latest, next));
    }
    assert_eq!(round(&machine), ("d".into(), 100, 100));
    let rows = [81, 82].map(|tag| machine.store.get(Table::Meta, &[tag]).unwrap().unwrap());
    assert_golden("verification-rows.bin", &rows.concat());

    let whole = start(&mut machine, Command::VerifyState(VerifyState));
    assert_eq!(start(&mut machine, slice(latest)), whole);
    machine.run(record(whole, ""));
    assert_eq!(round(&machine), (Bytes::new(), 0, 100));
}

#[test]
fn slices_cover_every_row_once_and_the_settings_always() {
    let rows = || {
        Table::ALL
            .into_iter()
            .take(40)
            .flat_map(|table| [(table, 0), (table, 1)])
    };
    let digests = |changed| {
        let mut store = MemoryStore::default();
        for row in rows() {
            put(&mut store, row, u8::from(changed == Some(row)));
        }
        run_round(&mut store, |_| {})
    };
    let intact = digests(None);
    let stored: Vec<u8> = intact.iter().flat_map(|digest| digest.0.to_be_bytes()).collect();
    assert_golden("slice-digests.bin", &stored);
    assert_eq!(intact.len(), 6);

    for row in rows() {
        let changed = digests(Some(row));

        let differing = changed.iter().zip(&intact).filter(|(one, other)| one != other);
        let expected = if row.0 <= Table::Assignment { 6 } else { 1 };
        assert_eq!(differing.count(), expected, "{row:?}");
    }
}

#[test]
fn round_ends_although_a_table_grows_faster_than_it_is_read() {
    let mut keys = 0..200;
    let mut grow = |store: &mut MemoryStore| {
        for key in keys.by_ref().take(40) {
            put(store, (Table::Events, key), 0);
        }
    };
    let mut store = MemoryStore::default();
    grow(&mut store);

    assert_eq!(run_round(&mut store, grow).len(), 3);
}

/// Returns the digests of a round whose slices have 15 rows each.
fn run_round(store: &mut MemoryStore, mut between_slices: impl FnMut(&mut MemoryStore)) -> Vec<StateDigest> {
    let mut digests = Vec::new();
    let mut position = Bytes::new();
    while digests.is_empty() || !position.is_empty() {
        let (digest, next) = slice_digest(store, &position, 30).unwrap();
        digests.push(digest);
        position = next;
        between_slices(store);
    }
    digests
}

fn put(store: &mut MemoryStore, (table, key): (Table, u8), value: u8) {
    store.commit(&WriteSet(vec![WriteOp::Put {
        table,
        key: vec![key],
        value: vec![value].into(),
    }]));
}

/// Runs `command`, and returns the index of the latest comparison.
fn start(machine: &mut TestMachine, command: Command) -> LogIndex {
    machine.run(command);
    query::last_state_comparison_point(&machine.store)
        .unwrap()
        .unwrap()
        .index
}

fn slice(previous: LogIndex) -> Command {
    Command::VerifySlice(VerifySlice { previous, bytes: 100 })
}

fn record(index: LogIndex, next: &'static str) -> Command {
    Command::RecordVerification(RecordVerification {
        index,
        next: next.into(),
    })
}
