//! Tests that decoding an entry copies no payload, and never panics on any input.

use super::*;

#[test]
fn a_payload_is_a_slice_of_its_entry() {
    let world = full_world();
    let entry = world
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
fn damaged_or_unknown_entries_are_errors_and_never_panics() {
    let world = full_world();
    for entry in &world.entries {
        let bytes = encode_entry_payload(entry.time, &[encode_batch(&entry.batches[0])]);
        for length in 0..bytes.len() {
            assert!(
                decode_entry(entry.term, entry.index, &bytes.slice(..length)).is_err(),
                "cut at {length}"
            );
        }
        for place in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[place] ^= 0x41;
            if let Ok(read) = decode_entry(entry.term, entry.index, &flipped.into()) {
                assert_eq!(read.index, entry.index);
            }
        }
    }
}

#[test]
fn a_command_of_tomorrow_stops_the_node() {
    let mut batch = encode_batch(&Batch {
        commands: Vec::new(),
        ..batch_of(samples::tenant("acme", "r1"))
    })
    .to_vec();
    // Append a command (field 5 of the batch) whose `oneof` has the unknown variant 99, as a newer version might write.
    batch.extend_from_slice(&[0x2a, 3, 0x9a, 0x06, 0]);

    let error = decode_entry(1, LogIndex(12), &encode_entry_payload(BEGINNING, &[batch.into()])).unwrap_err();

    let text = error.to_string();
    assert!(
        text.contains("log entry 12") && text.contains("a later version"),
        "{text}"
    );
}
