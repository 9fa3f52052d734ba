//! Golden files for the commands and rows of the catalogue of event types.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::digest::digest;
use pushrail_model::format;

use crate::event_types::{put, remove, third_world};
use crate::golden::{batch_of, golden};

#[test]
fn the_commands_and_rows_of_event_types_keep_their_encoding() {
    let mut world = third_world();
    for (name, command) in [
        ("put_event_type-0", put("order.paid", "1", Some(0), "r1")),
        ("put_event_type-1", put("order.sent", "2", None, "r2")),
        ("remove_event_type-0", remove("order.paid", 1, "r3")),
    ] {
        assert_eq!(command.format(), format::FORMAT_V3);
        world.run(command.clone());
        let batch = batch_of(command);

        let kept = golden(&format!("command-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    golden(
        "event-types-digest.bin",
        &digest(&world.store).unwrap().0.to_be_bytes(),
    );
}
