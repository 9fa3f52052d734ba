//! Golden tests for the issuer's commands and rows.

use std::ops::ControlFlow;

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::store::{KeyRange, StoreReader, Table};
use pushrail_model::format;
use pushrail_model::time::Span;

use super::{assert_golden, command_name, single_command_batch};
use crate::issuer::{assign_subject_command, rewrap_command, rotate_command, set_issuer_command};
use crate::samples;
use crate::test_machine::TestMachine;

#[test]
fn issuer_encoding_is_stable() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", ""));

    for (index, command) in [
        set_issuer_command("https://events.example.com", Some("a"), "r1"),
        rotate_command("b", None, "r2"),
        rotate_command("c", Some(Span::DAY), "r3"),
        rewrap_command(&["b"]),
        assign_subject_command("sub_1"),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(command.required_format(), format::FORMAT_V3);
        let name = format!("issuer-{index}-{}.bin", command_name(&command));
        machine.run(command.clone());
        let batch = single_command_batch(command);
        assert_eq!(
            decode_batch(assert_golden(&name, &encode_batch(&batch))).unwrap(),
            batch
        );
    }

    let mut rows = Vec::new();
    for (table, tag) in [
        (Table::Tenants, [].as_slice()),
        (Table::Meta, &[140]),
        (Table::Changes, &[]),
    ] {
        let mut add = |key: &[u8], value: &[u8]| {
            rows.push([key, value].concat());
            Ok(ControlFlow::Continue(()))
        };
        machine
            .store
            .scan(table, KeyRange::prefix(tag), &mut add)
            .unwrap();
    }
    assert_eq!(rows.len(), 5);
    assert_golden("issuer-rows.bin", &rows.concat());
}
