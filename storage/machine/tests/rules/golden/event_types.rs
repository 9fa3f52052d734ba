//! Golden files for the commands and rows of the catalogue of event types.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::digest::digest;
use pushrail_model::format;

use crate::event_types::{format_v3_machine, put_command, remove_command};
use crate::golden::{assert_golden, single_command_batch};

#[test]
fn event_type_encoding_is_stable() {
    let mut machine = format_v3_machine();
    for (name, command) in [
        ("put_event_type-0", put_command("order.paid", "1", Some(0), "r1")),
        ("put_event_type-1", put_command("order.sent", "2", None, "r2")),
        ("remove_event_type-0", remove_command("order.paid", 1, "r3")),
    ] {
        assert_eq!(command.required_format(), format::FORMAT_V3);
        machine.run(command.clone());
        let batch = single_command_batch(command);

        let kept = assert_golden(&format!("command-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    assert_golden(
        "event-types-digest.bin",
        &digest(&machine.store).unwrap().0.to_be_bytes(),
    );
}
