//! Tests routes with several patterns, routes that are switched off, and destinations that are created with a route.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::Command;
use pushrail_machine::query::config;
use pushrail_model::format::{FORMAT_V1, FORMAT_V3};
use pushrail_model::limits::ROUTES_PER_TENANT_MAX;
use pushrail_model::response::Response;

use crate::samples;
use crate::test_machine::TestMachine;

/// Returns the tenant's numbers of destinations and routes.
fn count_destinations_and_routes(machine: &TestMachine) -> (u32, usize) {
    let tenant = config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    (
        tenant.destinations,
        config::routes(&machine.store, &tenant).unwrap().len(),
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
fn destination_and_route_are_created_atomically() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    let create = || {
        samples::with_actor(
            samples::destination_with_route("acme", "hook", "own", "a.b,c.*", "r1"),
            "ann",
        )
    };

    let first = machine.run(create());

    assert!(matches!(first, Response::Destination { .. }), "{first:?}");
    assert_eq!(machine.run(create()), first);
    for rejected in [
        samples::destination_with_route("acme", "hook", "own", "other", "r1"),
        samples::destination_with_route("acme", "hook", "second", "a.b", "r2"),
        samples::destination_with_route("acme", "second", "own", "a.b", "r3"),
    ] {
        assert!(matches!(machine.run(rejected), Response::Rejected(_)));
        assert_eq!(count_destinations_and_routes(&machine), (1, 1));
    }
}

#[test]
fn route_limit_rejects_subscribed_destination() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r1"));
    for number in 0..ROUTES_PER_TENANT_MAX {
        machine.run(samples::route("acme", &format!("r-{number}"), "**", "hook", "r1"));
    }

    let response = machine.run(samples::destination_with_route(
        "acme", "second", "own", "**", "r2",
    ));

    assert!(matches!(response, Response::Rejected(_)), "{response:?}");
    assert_eq!(
        count_destinations_and_routes(&machine),
        (1, ROUTES_PER_TENANT_MAX)
    );
}

#[test]
fn route_features_need_format_v3_and_round_trip() {
    assert_eq!(
        samples::route("acme", "one", "a.b", "hook", "r1").required_format(),
        FORMAT_V1
    );
    for command in [
        samples::route("acme", "two", "a.b,c.*", "hook", "r1"),
        disabled_route(),
        samples::destination_with_route("acme", "hook", "own", "a.b", "r1"),
    ] {
        assert_eq!(command.required_format(), FORMAT_V3);
        let batch = TestMachine::new().batch(vec![command]);
        assert_eq!(decode_batch(encode_batch(&batch)).unwrap(), batch);
    }
}
