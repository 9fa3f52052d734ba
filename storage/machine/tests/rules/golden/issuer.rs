//! Golden tests for the issuer's commands and rows.

use std::ops::ControlFlow;

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::store::{KeyRange, Read, Table};
use pushrail_model::format;
use pushrail_model::time::Span;

use super::{batch_of, golden, name_of};
use crate::issuer::{assign, rewrap, rotate, set};
use crate::samples;
use crate::world::World;

#[test]
fn the_commands_and_rows_of_the_issuer_are_written_as_they_were() {
    let mut world = World::new();
    world.run(samples::tenant("acme", ""));

    for (index, command) in [
        set("https://events.example.com", Some("a"), "r1"),
        rotate("b", None, "r2"),
        rotate("c", Some(Span::DAY), "r3"),
        rewrap(&["b"]),
        assign("sub_1"),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(command.format(), format::FORMAT_V3);
        let name = format!("issuer-{index}-{}.bin", name_of(&command));
        world.run(command.clone());
        let batch = batch_of(command);
        assert_eq!(decode_batch(golden(&name, &encode_batch(&batch))).unwrap(), batch);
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
        world.store.scan(table, KeyRange::prefix(tag), &mut add).unwrap();
    }
    assert_eq!(rows.len(), 5);
    golden("issuer-rows.bin", &rows.concat());
}
