//! Tests behaviour at the limits: deliveries with many attempts, tenants with the maximum number of routes, and
//! oversized commands.

use pushrail_machine::command::{Command, StartReplay};
use pushrail_machine::query;
use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::replay::ReplayOutcome;
use pushrail_model::response::{AcceptResult, RecordResult, Rejection, Response};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::test_machine::TestMachine;

/// Returns a test state with a tenant, a destination and a route to it.
fn machine_with_route() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    machine.run(samples::destination("acme", "hook", "r1"));
    machine.run(samples::route("acme", "all", "**", "hook", "r1"));
    machine
}

fn acme_tenant(machine: &TestMachine) -> Tenant {
    query::config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

fn publish(machine: &mut TestMachine) -> DeliveryKey {
    let tenant = acme_tenant(machine);
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    let destination = event.destinations[0];
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (tenant, id) = *machine.events.last().unwrap();
    DeliveryKey {
        partition: id.partition,
        tenant,
        destination,
        seq: id.seq,
    }
}

fn fail_permanently(machine: &mut TestMachine, key: DeliveryKey) -> Attempt {
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    let response = machine.run(samples::record_attempts(vec![attempt.clone()]));
    assert_eq!(response, Response::Attempts(vec![RecordResult::Effective]));
    attempt
}

fn replay(machine: &mut TestMachine, deliveries: Vec<DeliveryKey>, request_id: String) -> Response {
    machine.run(Command::StartReplay(StartReplay {
        tenant: "acme".parse().unwrap(),
        request_id,
        deliveries,
        content_hash: 0,
        actor: None,
        by_destination: false,
        scope: Default::default(),
        retransform: false,
        refilter: false,
        working_key: None,
    }))
}

#[test]
fn attempt_dedup_survives_trimmed_history() {
    let mut machine = machine_with_route();
    let key = publish(&mut machine);
    let first = fail_permanently(&mut machine, key);
    for run in 0..limits::ATTEMPT_MARKS_MAX {
        machine.time = machine.time.plus(Span::from_secs(1));
        let response = replay(&mut machine, vec![key], format!("again-{run}"));
        assert_eq!(response, Response::Replay(vec![ReplayOutcome::Started]));
        fail_permanently(&mut machine, key);
    }
    let delivery = query::delivery::delivery(&machine.store, &key).unwrap().unwrap();
    assert_eq!(delivery.marks.len(), limits::ATTEMPT_MARKS_MAX);
    assert!(
        delivery.marks.iter().all(|mark| mark.run > first.run),
        "the first is forgotten"
    );

    let response = machine.run(samples::record_attempts(vec![first]));

    assert_eq!(response, Response::Attempts(vec![RecordResult::Repeated]));
}

#[test]
fn enforces_route_limit_per_tenant() {
    let mut machine = machine_with_route();
    for number in 1..limits::ROUTES_PER_TENANT_MAX {
        let response = machine.run(samples::route("acme", &format!("r-{number}"), "**", "hook", "r1"));
        assert!(matches!(response, Response::Route { .. }), "{response:?}");
    }

    let response = machine.run(samples::route("acme", "one-more", "**", "hook", "r1"));

    assert!(
        matches!(
            response,
            Response::Rejected(Rejection::LimitReached { limit: 256, .. })
        ),
        "{response:?}"
    );
}

#[test]
fn rejects_oversized_commands_entirely() {
    let mut machine = machine_with_route();
    let key = publish(&mut machine);
    let tenant = acme_tenant(&machine);
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let attempt = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    let rejected =
        |response: Response| matches!(response, Response::Rejected(Rejection::LimitReached { .. }));

    let events = machine.run(samples::accept_events(
        &tenant,
        vec![event; limits::COMMAND_EVENTS_MAX + 1],
    ));
    let attempts = machine.run(samples::record_attempts(vec![
        attempt;
        limits::COMMAND_ATTEMPTS_MAX + 1
    ]));
    let replays = replay(
        &mut machine,
        vec![key; limits::COMMAND_REPLAYS_MAX + 1],
        "again".to_owned(),
    );

    assert!(rejected(events) && rejected(attempts) && rejected(replays));
    let delivery = query::delivery::delivery(&machine.store, &key).unwrap().unwrap();
    assert!(matches!(delivery.state, DeliveryState::Scheduled { .. }));
}

#[test]
fn invalid_destinations_force_rerouting() {
    let mut machine = machine_with_route();
    let tenant = acme_tenant(&machine);
    let chosen = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    let mut twice = chosen.clone();
    twice.destinations.push(twice.destinations[0]);
    let mut foreign = chosen;
    foreign.destinations[0].0 = 99;

    let response = machine.run(samples::accept_events(&tenant, vec![twice, foreign]));

    let moved = AcceptResult::RoutingChanged(tenant.routing_revision);
    assert_eq!(response, Response::Events(vec![moved.clone(), moved]));
    assert_eq!(machine.events, []);
}

#[test]
fn attempt_from_other_partition_is_unknown() {
    let mut machine = machine_with_route();
    let key = publish(&mut machine);
    let outcome = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let own = samples::attempt(&machine.store, key, machine.time, outcome, verdict);
    let mut foreign = own.clone();
    foreign.delivery.partition = pushrail_model::shard::Partition::new(0).unwrap();

    let response = machine.run(samples::record_attempts(vec![own, foreign]));

    assert_eq!(
        response,
        Response::Attempts(vec![RecordResult::Effective, RecordResult::Unknown])
    );
}
