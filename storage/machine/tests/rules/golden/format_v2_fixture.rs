//! Builds a state for the golden tests that starts in data format 2.

use pushrail_machine::command::{Command, InitCluster};
use pushrail_model::format;

use crate::golden::jobs_fixture::create_dead_letter;
use crate::samples;
use crate::test_machine::TestMachine;

/// Returns a test state with failed attempts, and with a tenant, destination and route whose creation is in the change
/// log.
pub(super) fn format_v2_machine() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(Command::InitCluster(InitCluster {
        cluster: 7,
        hash_key: 8,
        format: format::FORMAT_V2,
    }));
    for command in [
        samples::tenant("acme", "r1"),
        samples::destination("acme", "hook", "r1"),
        samples::route("acme", "all", "**", "hook", "r1"),
    ] {
        machine.run(samples::with_actor(command, "ann"));
    }
    for number in 0..2 {
        create_dead_letter(&mut machine, number);
    }
    machine
}
