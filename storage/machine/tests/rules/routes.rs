//! Tests routes with several patterns, routes that are switched off, and destinations that are created with a route.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::Command;
use pushrail_machine::query::config;
use pushrail_model::format::{FORMAT_V1, FORMAT_V3};
use pushrail_model::limits::ROUTES_PER_TENANT_MAX;
use pushrail_model::response::Response;

use crate::samples;
use crate::world::World;

/// Returns the tenant's numbers of destinations and routes.
fn counts(world: &World) -> (u32, usize) {
    let tenant = config::tenant(&world.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    (
        tenant.destinations,
        config::routes(&world.store, &tenant).unwrap().len(),
    )
}

fn disabled_route() -> Command {
    let mut command = samples::route("acme", "off", "a.b", "hook", "r1");
    if let Command::PutRoute(put) = &mut command {
        put.disabled = true;
    }
    command
}

#[test]
fn a_destination_and_its_route_are_created_together_or_not_at_all() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    let create = || samples::by(samples::subscribed("acme", "hook", "own", "a.b,c.*", "r1"), "ann");

    let first = world.run(create());

    assert!(matches!(first, Response::Destination { .. }), "{first:?}");
    assert_eq!(world.run(create()), first);
    for rejected in [
        samples::subscribed("acme", "hook", "own", "other", "r1"),
        samples::subscribed("acme", "hook", "second", "a.b", "r2"),
        samples::subscribed("acme", "second", "own", "a.b", "r3"),
    ] {
        assert!(matches!(world.run(rejected), Response::Rejected(_)));
        assert_eq!(counts(&world), (1, 1));
    }
}

#[test]
fn a_tenant_at_its_limit_of_routes_gets_no_destination_with_a_subscription() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    world.run(samples::destination("acme", "hook", "r1"));
    for number in 0..ROUTES_PER_TENANT_MAX {
        world.run(samples::route("acme", &format!("r-{number}"), "**", "hook", "r1"));
    }

    let answer = world.run(samples::subscribed("acme", "second", "own", "**", "r2"));

    assert!(matches!(answer, Response::Rejected(_)), "{answer:?}");
    assert_eq!(counts(&world), (1, ROUTES_PER_TENANT_MAX));
}

#[test]
fn lists_switches_and_subscriptions_need_the_third_format_and_survive_encoding() {
    assert_eq!(
        samples::route("acme", "one", "a.b", "hook", "r1").format(),
        FORMAT_V1
    );
    for command in [
        samples::route("acme", "two", "a.b,c.*", "hook", "r1"),
        disabled_route(),
        samples::subscribed("acme", "hook", "own", "a.b", "r1"),
    ] {
        assert_eq!(command.format(), FORMAT_V3);
        let batch = World::new().batch(vec![command]);
        assert_eq!(decode_batch(encode_batch(&batch)).unwrap(), batch);
    }
}
