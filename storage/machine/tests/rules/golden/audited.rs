//! Builds a state for the golden tests. Its change log records operations on dead letters, and its replay results and
//! jobs have expired.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{Command, RemoveRoute, StartReplay};
use pushrail_model::time::Span;

use crate::golden::jobs_fixture::{acme_tenant, build_jobs_machine, create_dead_letter};
use crate::golden::{assert_golden, command_name, single_command_batch};
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep_as;

/// Builds the state of `jobs_fixture` with an actor on every user command, so that the commands are in the change log.
/// It then replays one dead letter and removes a route. A month later, the other dead letters and the request results
/// expire.
pub(crate) fn machine_with_audited_jobs() -> TestMachine {
    let mut machine = build_jobs_machine(|command| samples::with_actor(command, "eve"));
    let acme = acme_tenant(&machine);
    let key = create_dead_letter(&mut machine, 8);
    let replay = Command::StartReplay(StartReplay {
        tenant: acme.id,
        request_id: "again".to_owned(),
        deliveries: vec![key],
        content_hash: 0,
        actor: None,
        by_destination: true,
        scope: Default::default(),
        retransform: false,
        refilter: false,
        working_key: None,
    });
    machine.run(samples::with_actor(replay, "eve"));
    let route = Command::RemoveRoute(RemoveRoute {
        tenant: "acme".parse().unwrap(),
        id: "all".parse().unwrap(),
        version: 0,
        request_id: "gone".to_owned(),
        actor: None,
    });
    machine.run(route);
    machine.time = machine.time.plus(Span(31 * Span::DAY.0));
    run_upkeep_as(&mut machine, Some("retention"));
    machine
}

#[test]
fn audited_command_encoding_is_stable() {
    let machine = machine_with_audited_jobs();
    let mut kinds = Vec::new();
    let commands = machine
        .entries
        .iter()
        .flat_map(|entry| &entry.batches)
        .flat_map(|batch| &batch.commands);
    for command in commands.filter(|command| is_audited_command(command)) {
        let name = command_name(command);
        let index = kinds.iter().filter(|kind| **kind == name).count();
        kinds.push(name);
        let batch = single_command_batch(command.clone());

        let kept = assert_golden(&format!("recorded-{name}-{index}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    kinds.dedup();
    assert_eq!(
        kinds,
        [
            "discard_dead_letters",
            "start_job",
            "cancel_job",
            "start_replay",
            "expire_dead_letters",
            "drop_requests"
        ]
    );
}

fn is_audited_command(command: &Command) -> bool {
    matches!(
        command,
        Command::DiscardDeadLetters(_)
            | Command::StartJob(_)
            | Command::CancelJob(_)
            | Command::StartReplay(_)
            | Command::ExpireDeadLetters(_)
            | Command::DropRequests(_)
    )
}
