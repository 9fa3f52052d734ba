//! Tests that events with the same ordering key are delivered one at a time.

use pushrail_machine::command::{
    Command, DiscardDeadLetters, PutDestination, StartReplay, UpdateDestination,
};
use pushrail_machine::query;
use pushrail_model::delivery::{DeliveryKey, DeliveryState, NEVER};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::replay::ReplayScope;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::samples;
use crate::world::World;

fn world(hold_behind_dead: bool) -> World {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    let mut destination = samples::destination("acme", "hook", "r2");
    if let Command::PutDestination(PutDestination { spec, .. }) = &mut destination {
        spec.hold_behind_dead = hold_behind_dead;
    }
    world.run(destination);
    world.run(samples::route("acme", "all", "**", "hook", "r3"));
    world
}

fn tenant(world: &World) -> Tenant {
    let tenant = query::config::tenant(&world.store, &"acme".parse().unwrap());
    tenant.unwrap().unwrap()
}

/// Publishes one event for each ordering key in `keys`, in a single command.
fn publish(world: &mut World, keys: &[&str]) -> Vec<DeliveryKey> {
    let tenant = tenant(world);
    let known = world.events.len();
    let events: Vec<_> = keys
        .iter()
        .map(|key| {
            let mut event = samples::event(&world.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
            event.details.ordering_key = (*key).to_owned();
            event
        })
        .collect();
    let destination = events[0].destinations[0];
    world.run(samples::accept(&tenant, events));
    let published = world.events[known..].iter();
    let published = published.map(|(tenant, id)| DeliveryKey {
        partition: id.partition,
        tenant: *tenant,
        destination,
        seq: id.seq,
    });
    published.collect()
}

fn state(world: &World, key: &DeliveryKey) -> DeliveryState {
    let delivery = query::delivery::delivery(&world.store, key).unwrap();
    delivery.unwrap().state
}

fn waits(world: &World, key: &DeliveryKey) -> bool {
    state(world, key) == DeliveryState::Scheduled { due: NEVER }
}

fn deliver(world: &mut World, key: &DeliveryKey) {
    let attempt = samples::attempt(
        &world.store,
        *key,
        world.time,
        Outcome::Delivered,
        Verdict::Settle,
    );
    world.run(samples::record(vec![attempt]));
}

fn die(world: &mut World, key: &DeliveryKey) {
    let refused = samples::failed(FailureClass::Permanent, Cause::Rejected);
    let verdict = Verdict::DeadLetter(DeathReason::Permanent);
    let attempt = samples::attempt(&world.store, *key, world.time, refused, verdict);
    world.run(samples::record(vec![attempt]));
}

/// Returns a test state in which an event waits behind another with the same ordering key.
pub(crate) fn ordered_world() -> World {
    let mut world = world(true);
    publish(&mut world, &["a", "a"]);
    world
}

#[test]
fn events_of_one_key_go_one_at_a_time_and_others_beside_them() {
    let mut world = world(false);
    let keys = publish(&mut world, &["a", "b", "a", "", "a", ""]);
    let waiting: Vec<bool> = keys.iter().map(|key| waits(&world, key)).collect();
    assert_eq!(waiting, [false, false, true, false, true, false]);
    let explained = query::event::explain(&world.store, keys[4].tenant, world.events[4].1, 10);
    assert_eq!(
        explained.unwrap().unwrap().deliveries[0].behind,
        Some(world.events[0].1)
    );

    // A delivery that is waiting for a retry stays first in its ordering group, so the next delivery keeps waiting.
    let failed = samples::failed(FailureClass::Transient, Cause::Server);
    let retry = Verdict::Retry {
        after: Span::from_secs(60),
        window: Span::DAY,
        retries_max: 10,
    };
    let attempt = samples::attempt(&world.store, keys[0], world.time, failed, retry);
    world.run(samples::record(vec![attempt]));
    assert!(waits(&world, &keys[2]));

    world.time = world.time.plus(Span::from_secs(60));
    deliver(&mut world, &keys[0]);
    assert_eq!(
        state(&world, &keys[2]),
        DeliveryState::Scheduled { due: world.clock() }
    );
    assert!(waits(&world, &keys[4]));
    deliver(&mut world, &keys[2]);
    deliver(&mut world, &keys[4]);
    let last = publish(&mut world, &["a"]);
    assert!(!waits(&world, &last[0]));
}

#[test]
fn a_dead_letter_lets_the_next_go_unless_its_destination_holds_them() {
    let mut world = world(false);
    let keys = publish(&mut world, &["a", "a"]);
    die(&mut world, &keys[0]);
    assert!(!waits(&world, &keys[1]));

    let mut world = self::world(true);
    let keys = publish(&mut world, &["a", "a", "a"]);
    die(&mut world, &keys[0]);
    assert!(waits(&world, &keys[1]));
    let tenant = tenant(&world);
    world.run(Command::StartReplay(StartReplay {
        tenant: tenant.id.clone(),
        request_id: "again".to_owned(),
        deliveries: vec![keys[0]],
        content_hash: 0,
        actor: None,
        by_destination: true,
        of: ReplayScope::DeadLetters,
        retransform: false,
        refilter: false,
        working_key: None,
    }));
    assert!(!waits(&world, &keys[0]) && waits(&world, &keys[1]));
    deliver(&mut world, &keys[0]);
    assert!(!waits(&world, &keys[1]));

    die(&mut world, &keys[1]);
    assert!(waits(&world, &keys[2]));
    world.run(Command::DiscardDeadLetters(DiscardDeadLetters {
        tenant: tenant.id,
        deliveries: vec![keys[1]],
        former_actor: String::new(),
        request_id: String::new(),
        actor: None,
    }));
    assert!(!waits(&world, &keys[2]));
}

#[test]
fn what_is_replayed_waits_for_its_turn_again() {
    let mut world = world(false);
    let keys = publish(&mut world, &["a", "a", "a"]);
    for key in &keys {
        deliver(&mut world, key);
    }
    let new = publish(&mut world, &["a"]);
    let tenant = tenant(&world);
    world.run(Command::StartReplay(StartReplay {
        tenant: tenant.id,
        request_id: "again".to_owned(),
        deliveries: keys.clone(),
        content_hash: 0,
        actor: None,
        by_destination: true,
        of: ReplayScope::Ended,
        retransform: false,
        refilter: false,
        working_key: None,
    }));
    let waiting: Vec<bool> = keys.iter().chain(&new).map(|key| waits(&world, key)).collect();
    assert_eq!(waiting, [true, true, true, false]);

    for key in new.iter().chain(&keys) {
        assert!(!waits(&world, key), "{key:?}");
        deliver(&mut world, key);
    }
}

#[test]
fn a_destination_that_holds_no_more_lets_all_go() {
    let mut world = world(true);
    let keys = publish(&mut world, &["a", "a", "b", "b"]);
    die(&mut world, &keys[0]);
    die(&mut world, &keys[2]);
    let tenant = tenant(&world);
    let hook = query::config::destination(&world.store, &tenant, &"hook".parse().unwrap());
    let hook = hook.unwrap().unwrap();

    world.run(Command::UpdateDestination(UpdateDestination {
        tenant: tenant.id,
        id: hook.id,
        spec: DestinationSpec {
            hold_behind_dead: false,
            ..hook.spec
        },
        version: hook.version,
        request_id: "let-go".to_owned(),
        content_hash: 0,
        actor: None,
    }));

    assert!(!waits(&world, &keys[1]) && !waits(&world, &keys[3]));
}
