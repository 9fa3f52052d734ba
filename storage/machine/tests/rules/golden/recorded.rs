//! Builds a state for the golden tests. Its change log records operations on dead letters, and its replay results and
//! jobs have expired.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{Command, RemoveRoute, StartReplay};
use pushrail_model::time::Span;

use crate::golden::asking_world::{acme, dead, world_of};
use crate::golden::{batch_of, golden, name_of};
use crate::samples;
use crate::upkeep::run_upkeep_by;
use crate::world::World;

/// Builds the state of `asking_world` with an actor on every user command, so that the commands are in the change log.
/// It then replays one dead letter and removes a route. A month later, the other dead letters and the request results
/// expire.
pub(crate) fn recorded_world() -> World {
    let mut world = world_of(|command| samples::by(command, "eve"));
    let acme = acme(&world);
    let key = dead(&mut world, 8);
    let replay = Command::StartReplay(StartReplay {
        tenant: acme.id,
        request_id: "again".to_owned(),
        deliveries: vec![key],
        content_hash: 0,
        actor: None,
        by_destination: true,
        of: Default::default(),
        retransform: false,
        refilter: false,
        working_key: None,
    });
    world.run(samples::by(replay, "eve"));
    let route = Command::RemoveRoute(RemoveRoute {
        tenant: "acme".parse().unwrap(),
        id: "all".parse().unwrap(),
        version: 0,
        request_id: "gone".to_owned(),
        actor: None,
    });
    world.run(route);
    world.time = world.time.plus(Span(31 * Span::DAY.0));
    run_upkeep_by(&mut world, Some("retention"));
    world
}

#[test]
fn what_is_put_on_record_of_dead_letters_is_asked_for_as_it_was() {
    let world = recorded_world();
    let mut kinds = Vec::new();
    let commands = world
        .entries
        .iter()
        .flat_map(|entry| &entry.batches)
        .flat_map(|batch| &batch.commands);
    for command in commands.filter(|command| is_on_record(command)) {
        let name = name_of(command);
        let place = kinds.iter().filter(|kind| **kind == name).count();
        kinds.push(name);
        let batch = batch_of(command.clone());

        let kept = golden(&format!("recorded-{name}-{place}.bin"), &encode_batch(&batch));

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

fn is_on_record(command: &Command) -> bool {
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
