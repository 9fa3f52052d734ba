//! Tests the encoding of the commands that raise alerts and clear faults, and of the row that they write.

use std::ops::ControlFlow;

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::store::{KeyRange, StoreReader, Table};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::outcome::Cause;

use super::{assert_golden, command_name, single_command_batch};
use crate::alerts::{alerts_after, lose_one, passed_test};
use crate::health::{machine_in_format, publish_with};
use crate::test_machine::TestMachine;

pub(super) fn machine_with_waiting_event() -> TestMachine {
    let mut machine = machine_in_format(FORMAT_V4);
    for _ in 0..2 {
        publish_with(&mut machine, |event| event.details.ordering_key = "a".into());
    }
    machine
}

#[test]
fn alert_encoding_is_stable() {
    let mut machine = machine_in_format(FORMAT_V4);
    lose_one(&mut machine, Cause::Auth);
    alerts_after(&mut machine, 12 * 86_400);
    let warning = machine.entries[machine.entries.len() - 2].batches[0].commands[0].clone();
    machine.run(passed_test(&machine));

    for command in [warning, passed_test(&machine)] {
        assert_eq!(command.required_format(), FORMAT_V4);
        let name = format!("command-{}.bin", command_name(&command));
        let batch = single_command_batch(command);
        let stored = assert_golden(&name, &encode_batch(&batch));
        assert_eq!(decode_batch(stored).unwrap(), batch);
    }
    let mut row = Vec::new();
    let scanned = machine.store.scan(
        Table::DestinationCounts,
        KeyRange::prefix(&[]),
        &mut |_, value| {
            row.extend_from_slice(value);
            Ok(ControlFlow::Continue(()))
        },
    );
    scanned.unwrap();
    assert_golden("alert-row.bin", &row);
}
