//! Tests the disabling of destinations that fail for days, and what happens to their waiting deliveries.

use pushrail_machine::command::{Command, DisableDestination, MoveKind, SetDestinationState, WantedState};
use pushrail_machine::query::upkeep::{failing, held, keepers};
use pushrail_machine::query::{self, quota};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::NodeId;
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{attempt, publish, tenant, world};
use crate::samples;
use crate::world::World;

fn fail(world: &mut World, key: DeliveryKey) {
    let failed = samples::failed(FailureClass::Transient, Cause::Server);
    let retry = Verdict::Retry {
        after: Span::HOUR,
        window: Span(100 * Span::DAY.0),
        retries_max: 100,
    };
    attempt(world, key, failed, retry);
}

fn hook(world: &World) -> Destination {
    let hook = query::config::destination(&world.store, &tenant(world), &"hook".parse().unwrap());
    hook.unwrap().unwrap()
}

/// Returns a test state whose destination has failed every six hours for `days` days.
fn failing_for(days: u64) -> (World, DeliveryKey) {
    let mut world = world(pushrail_model::format::FORMAT_V2);
    let key = publish(&mut world);
    for _ in 0..days * 4 {
        fail(&mut world, key);
        world.time = world.time.plus(Span(6 * Span::HOUR.0));
    }
    // Advance the clock, so that the next entry has a distinct time.
    world.time = world.time.plus(Span::from_secs(1));
    (world, key)
}

fn disable(world: &mut World) {
    let found = failing::too_long(&world.store, world.time).unwrap();
    assert_eq!(found.len(), 1);
    let command = DisableDestination {
        partition: found[0].partition,
        tenant: found[0].tenant,
        destination: found[0].destination,
        failing_since: found[0].since,
        why: "nothing arrived".to_owned(),
        actor: None,
    };
    world.run(samples::by(Command::DisableDestination(command), "pushrail"));
}

#[test]
fn a_destination_is_disabled_once_all_attempts_of_days_have_failed() {
    let (four, _) = failing_for(4);
    let (mut five, _) = failing_for(5);

    assert_eq!(failing::too_long(&four.store, four.time).unwrap(), []);
    disable(&mut five);

    let state = hook(&five).state;
    assert!(
        matches!(&state, DestinationState::Disabled { why } if why == "nothing arrived"),
        "{state:?}"
    );
    assert_eq!(quota::waiting(&five.store, &tenant(&five)).unwrap(), 0);
}

#[test]
fn who_resumes_it_has_the_whole_time_again() {
    let (mut world, key) = failing_for(5);
    disable(&mut world);
    world.run(Command::SetDestinationState(SetDestinationState {
        tenant: "acme".parse().unwrap(),
        destination: "hook".parse().unwrap(),
        wanted: WantedState::Active,
        request_id: "r9".to_owned(),
        actor: None,
    }));
    fail(&mut world, key);
    world.time = world.time.plus(Span::HOUR);

    let found = failing::too_long(&world.store, world.time).unwrap();

    assert_eq!(found, []);
    assert_eq!(quota::waiting(&world.store, &tenant(&world)).unwrap(), 1);
}

#[test]
fn two_outages_a_month_apart_disable_nothing() {
    let (mut world, key) = failing_for(3);
    world.time = world.time.plus(Span(30 * Span::DAY.0));
    fail(&mut world, key);

    assert_eq!(failing::too_long(&world.store, world.time).unwrap(), []);
}

#[test]
fn what_a_disabled_destination_holds_becomes_a_dead_letter_when_one_would_expire() {
    let (mut world, key) = failing_for(5);
    let shard = hook(&world).shard;
    world.run(samples::shard_move(shard, 0, 1, MoveKind::Give));
    disable(&mut world);
    let over = |world: &World| {
        let keepers = keepers(&world.store).unwrap();
        held::over(&world.store, &keepers, world.time, NodeId(1)).unwrap()
    };
    world.time = world.time.plus(Span(limits::DEAD_LETTER_RETENTION.0 - 1));
    assert_eq!(over(&world), []);

    world.time = world.time.plus(Span::HOUR);
    for command in over(&world) {
        world.run(Command::RecordAttempts(command));
    }

    let delivery = query::delivery::delivery(&world.store, &key).unwrap().unwrap();
    let dead = DeliveryState::Dead {
        at: world.time,
        reason: DeathReason::WindowExhausted,
    };
    assert_eq!(delivery.state, dead);
    assert_eq!(over(&world), []);
}
