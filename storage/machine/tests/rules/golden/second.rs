//! Builds a state for the golden tests that starts in data format 2.

use pushrail_machine::command::{Command, InitCluster};
use pushrail_model::format;

use crate::golden::asking_world::dead;
use crate::samples;
use crate::world::World;

/// Returns a test state with failed attempts, and with a tenant, destination and route whose creation is in the change
/// log.
pub(super) fn second_world() -> World {
    let mut world = World::new();
    world.run(Command::InitCluster(InitCluster {
        cluster: 7,
        hash_key: 8,
        format: format::FORMAT_V2,
    }));
    for command in [
        samples::tenant("acme", "r1"),
        samples::destination("acme", "hook", "r1"),
        samples::route("acme", "all", "**", "hook", "r1"),
    ] {
        world.run(samples::by(command, "ann"));
    }
    for number in 0..2 {
        dead(&mut world, number);
    }
    world
}
