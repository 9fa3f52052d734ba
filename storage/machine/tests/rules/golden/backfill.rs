//! Golden files for the commands and rows of backfills and recoveries.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::Command;
use pushrail_machine::digest::digest;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::job::JobKind;

use crate::backfill::{begin, start};
use crate::golden::{batch_of, golden};
use crate::health::{publish, world};

#[test]
fn the_commands_and_rows_of_backfills_and_recoveries_keep_their_encoding() {
    let mut world = world(FORMAT_V3);
    publish(&mut world);
    publish(&mut world);
    let mut step = begin(&mut world, 9);
    step.events[1].filter_error = Some("it failed".to_owned());
    step.skipped.filtered = 3;
    let recovery = start("acme", JobKind::Recover, "lake");
    for (name, command) in [
        ("advance_backfill-0", Command::AdvanceBackfill(step)),
        ("start_recovery-0", Command::StartJob(recovery)),
    ] {
        assert_eq!(command.format(), FORMAT_V3);
        world.run(command.clone());
        let batch = batch_of(command);

        let kept = golden(&format!("command-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    golden(
        "backfill-digest.bin",
        &digest(&world.store).unwrap().0.to_be_bytes(),
    );
}
