//! Golden files for the commands and rows of backfills and recoveries.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::Command;
use pushrail_machine::digest::digest;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::job::JobKind;

use crate::backfill::{start_backfill, start_job_command};
use crate::golden::{assert_golden, single_command_batch};
use crate::health::{machine_in_format, publish};

#[test]
fn backfill_and_recovery_encoding_is_stable() {
    let mut machine = machine_in_format(FORMAT_V3);
    publish(&mut machine);
    publish(&mut machine);
    let mut step = start_backfill(&mut machine, 9);
    step.events[1].filter_error = Some("it failed".to_owned());
    step.skipped.filtered = 3;
    let recovery = start_job_command("acme", JobKind::Recover, "lake");
    for (name, command) in [
        ("advance_backfill-0", Command::AdvanceBackfill(step)),
        ("start_recovery-0", Command::StartJob(recovery)),
    ] {
        assert_eq!(command.required_format(), FORMAT_V3);
        machine.run(command.clone());
        let batch = single_command_batch(command);

        let kept = assert_golden(&format!("command-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    assert_golden(
        "backfill-digest.bin",
        &digest(&machine.store).unwrap().0.to_be_bytes(),
    );
}
