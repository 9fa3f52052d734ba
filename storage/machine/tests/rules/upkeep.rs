//! Runs the maintenance commands that a leader would propose, such as deleting expired rows, on a test state.

use pushrail_machine::command::{Bucketed, Command};
use pushrail_machine::query::upkeep;
use pushrail_model::response::Response;

use crate::samples;
use crate::world::World;

/// Runs the leader's maintenance queries once, and returns the commands that they suggest for deleting expired rows.
pub(crate) fn proposals(world: &World) -> Vec<Command> {
    let (read, now) = (&world.store, world.time.max(world.clock()));
    let keepers = upkeep::keepers(read).unwrap();
    let mut found = Vec::new();
    let letters = upkeep::letters::over(read, &keepers, now).unwrap();
    found.extend(letters.into_iter().map(Command::ExpireDeadLetters));
    for rows in [
        Bucketed::IdempotencyKeys,
        Bucketed::Attempts,
        Bucketed::Requests,
        Bucketed::Minutes,
    ] {
        let buckets = upkeep::buckets::over(read, rows, &keepers, now, 16).unwrap();
        found.extend(buckets.into_iter().map(Command::DropBuckets));
    }
    for keeper in &keepers {
        let events = upkeep::events::over(read, keeper, now).unwrap();
        found.extend(events.map(Command::DropEvents));
        let retained = upkeep::retained::look(read, keeper, None, usize::MAX, now).unwrap();
        found.extend(retained.command.map(Command::DropRetained));
    }
    let mut place = Some(upkeep::requests::Place::default());
    while let Some(from) = place {
        let looked = upkeep::requests::look(read, &from, 3, now).unwrap();
        found.extend(looked.command.map(Command::DropRequests));
        place = looked.next;
    }
    found
}

/// Runs maintenance until no expired rows are left. Returns each command with its response.
pub(crate) fn run_upkeep(world: &mut World) -> Vec<(Command, Response)> {
    run_upkeep_of(world, None, |_| true)
}

/// Like `run_upkeep`, with `by` as the actor.
pub(crate) fn run_upkeep_by(world: &mut World, by: Option<&str>) -> Vec<(Command, Response)> {
    run_upkeep_of(world, by, |_| true)
}

/// Like `run_upkeep_by`, but runs only the commands that satisfy `wanted`.
pub(crate) fn run_upkeep_of(
    world: &mut World,
    by: Option<&str>,
    wanted: impl Fn(&Command) -> bool,
) -> Vec<(Command, Response)> {
    let mut done = Vec::new();
    loop {
        let mut found = proposals(world);
        found.retain(&wanted);
        if found.is_empty() {
            return done;
        }
        for command in found {
            let command = match by {
                Some(name) => samples::by(command, name),
                None => command,
            };
            let response = world.run(command.clone());
            done.push((command, response));
            assert!(done.len() < 10_000, "upkeep comes to no end: {:?}", done.last());
        }
    }
}
