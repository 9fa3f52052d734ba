//! Tests that decoding an entry copies no payload, and never panics on any input.

use super::*;

#[test]
fn decoding_does_not_copy_payload() {
    let machine = machine_with_basic_rows();
    let entry = machine
        .entries
        .iter()
        .find(|entry| matches!(entry.batches[0].commands[0], Command::AcceptEvents(_)))
        .unwrap();
    let bytes = encode_entry_payload(entry.time, &[encode_batch(&entry.batches[0])]);

    let read = decode_entry(entry.term, entry.index, &bytes).unwrap();

    let Command::AcceptEvents(accept) = &read.batches[0].commands[0] else {
        panic!("an event was accepted");
    };
    let payload = &accept.events[0].payload;
    assert_eq!(
        (payload.encoding, payload.bytes.as_ref()),
        (Encoding::Identity, b"one".as_ref())
    );
    assert!(
        bytes.as_ptr_range().contains(&payload.bytes.as_ptr()),
        "no copy was made"
    );
}

#[test]
fn damaged_entries_fail_without_panic() {
    let machine = machine_with_basic_rows();
    for entry in &machine.entries {
        let bytes = encode_entry_payload(entry.time, &[encode_batch(&entry.batches[0])]);
        for length in 0..bytes.len() {
            assert!(
                decode_entry(entry.term, entry.index, &bytes.slice(..length)).is_err(),
                "cut at {length}"
            );
        }
        for offset in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[offset] ^= 0x41;
            if let Ok(read) = decode_entry(entry.term, entry.index, &flipped.into()) {
                assert_eq!(read.index, entry.index);
            }
        }
    }
}

#[test]
fn unknown_command_stops_node() {
    let mut batch = encode_batch(&Batch {
        commands: Vec::new(),
        ..single_command_batch(samples::tenant("acme", "r1"))
    })
    .to_vec();
    // Append a command (field 5 of the batch) whose `oneof` has the unknown variant 99, as a newer version might write.
    batch.extend_from_slice(&[0x2a, 3, 0x9a, 0x06, 0]);

    let error = decode_entry(
        1,
        LogIndex(12),
        &encode_entry_payload(START_TIME, &[batch.into()]),
    )
    .unwrap_err();

    let text = error.to_string();
    assert!(
        text.contains("log entry 12") && text.contains("a later version"),
        "{text}"
    );
}
