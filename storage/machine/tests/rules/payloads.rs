//! Tests transform results, keys of private events, and erasures.

use std::ops::ControlFlow;

use pushrail_machine::command::{Command, ExpungeEvent, ExpungeTenant, RewrapKeys, SealedKey, StartReplay};
use pushrail_machine::query::{self, expunges, working_keys};
use pushrail_machine::store::{KeyRange, Read, Table};
use pushrail_model::attempt::{Attempt, BatchExchange};
use pushrail_model::change::Actor;
use pushrail_model::delivery::{Delivery, DeliveryKey};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::EventId;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::payload::{Encoding, Payload, TransformResult, WorkingKey};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::health::{attempt, publish, tenant, world};
use crate::samples;
use crate::upkeep::run_upkeep;
use crate::world::World;

fn working_key() -> WorkingKey {
    WorkingKey {
        sealed: "THE-KEY".into(),
        recipients: vec!["age1x".to_owned()],
    }
}

/// Publishes a private event, and returns its deliveries.
fn publish_private(world: &mut World) -> Vec<DeliveryKey> {
    let tenant = tenant(world);
    let mut event = samples::event(
        &world.store,
        &tenant,
        &"order.paid".parse().unwrap(),
        "SECRET",
        None,
    );
    event.payload.encoding = Encoding::Age;
    event.working_key = Some(working_key());
    world.run(samples::accept(&tenant, vec![event]));
    let (tenant, id) = *world.events.last().unwrap();
    query::event::owed(&world.store, tenant, id).unwrap().unwrap()
}

/// Returns a permanently failed attempt whose transformed payload, error and response all contain the text `words`.
fn refused(world: &World, key: DeliveryKey, words: &'static str) -> Attempt {
    let failed = samples::failed(FailureClass::Permanent, Cause::Rejected);
    let mut attempt = samples::attempt(
        &world.store,
        key,
        world.time,
        failed,
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    (attempt.observed.excerpt, attempt.observed.detail) = (words.into(), words.to_owned());
    attempt.transformed_by = Some(attempt.to_mark());
    attempt.transformed = Some(TransformResult {
        body: Payload {
            bytes: words.into(),
            ..Payload::default()
        },
        request: Payload::default(),
    });
    attempt
}

fn refuse(world: &mut World, key: DeliveryKey, words: &'static str) {
    world.run(samples::record(vec![refused(world, key, words)]));
}

fn replay(
    world: &mut World,
    key: DeliveryKey,
    retransform: bool,
    working_key: Option<WorkingKey>,
) -> ReplayOutcome {
    let response = world.run(Command::StartReplay(StartReplay {
        tenant: tenant(world).id,
        request_id: String::new(),
        deliveries: vec![key],
        content_hash: 0,
        actor: Some(Actor::default()),
        by_destination: true,
        of: ReplayScope::Ended,
        retransform,
        refilter: false,
        working_key,
    }));
    let Response::Replay(answers) = response else {
        panic!("{response:?}")
    };
    answers[0]
}

fn expunge(world: &mut World, key: DeliveryKey) {
    let event = EventId {
        partition: key.partition,
        seq: key.seq,
    };
    world.run(Command::ExpungeEvent(ExpungeEvent {
        tenant: tenant(world).id,
        event,
        actor: Actor::default(),
    }));
}

fn begin_expunge(world: &mut World) {
    world.run(Command::ExpungeTenant(ExpungeTenant {
        tenant: tenant(world).id,
        request_id: "erase".to_owned(),
        actor: Actor::default(),
    }));
}

fn finish_expunge(world: &mut World) {
    while let Some(step) = expunges::next_step(&world.store).unwrap() {
        world.run(Command::AdvanceExpunge(step));
    }
}

fn delivery(world: &World, key: DeliveryKey) -> Delivery {
    query::delivery::delivery(&world.store, &key).unwrap().unwrap()
}

/// Searches the whole state for rows whose value contains `words`, and returns the table of each such row.
fn rows_with(world: &World, words: &str) -> Vec<Table> {
    let mut found = Vec::new();
    for table in Table::ALL {
        let mut look = |_: &[u8], value: &[u8]| {
            found.extend(String::from_utf8_lossy(value).contains(words).then_some(table));
            Ok(ControlFlow::Continue(()))
        };
        world.store.scan(table, KeyRange::prefix(&[]), &mut look).unwrap();
    }
    found
}

/// Returns a test state built with every command that this file tests.
pub(crate) fn private_world() -> World {
    let mut world = world(FORMAT_V2);
    let erased = publish(&mut world);
    expunge(&mut world, erased);
    begin_expunge(&mut world);
    finish_expunge(&mut world);
    let key = publish_private(&mut world)[0];
    attempt(&mut world, key, Outcome::Delivered, Verdict::Cancel);
    replay(&mut world, key, true, Some(working_key()));
    refuse(&mut world, key, "no");
    let keys = working_keys::list(&world.store, None, 9).unwrap();
    world.run(Command::RewrapKeys(RewrapKeys { keys }));
    world
}

#[test]
fn the_key_to_a_private_event_goes_with_its_last_open_delivery() {
    let mut world = world(FORMAT_V2);
    world.run(samples::destination("acme", "other", "r4"));
    world.run(samples::route("acme", "other", "**", "other", "r5"));
    let keys = publish_private(&mut world);
    attempt(&mut world, keys[0], Outcome::Delivered, Verdict::Settle);
    refuse(&mut world, keys[1], "no");
    assert_eq!(rows_with(&world, "THE-KEY"), [Table::WorkingKeys]);
    let late: Vec<SealedKey> = working_keys::list(&world.store, None, 9).unwrap();

    world.time = world.time.plus(Span(20 * Span::DAY.0));
    run_upkeep(&mut world);
    world.run(Command::RewrapKeys(RewrapKeys { keys: late }));

    assert_eq!(rows_with(&world, "THE-KEY"), []);
    assert_eq!(replay(&mut world, keys[0], false, None), ReplayOutcome::KeyNeeded);
    assert_eq!(
        replay(&mut world, keys[0], false, Some(working_key())),
        ReplayOutcome::Started
    );
}

#[test]
fn what_a_transform_returned_stays_until_a_replay_asks_for_the_present_one() {
    let mut world = world(FORMAT_V2);
    let key = publish(&mut world);
    refuse(&mut world, key, "first");
    let first = delivery(&world, key).marks[0];

    replay(&mut world, key, false, None);
    attempt(&mut world, key, Outcome::Delivered, Verdict::Settle);
    assert_eq!(delivery(&world, key).transformed_by, Some(first));
    replay(&mut world, key, true, None);

    assert_eq!(delivery(&world, key).transformed_by, None);
    assert!(rows_with(&world, "first").contains(&Table::Transformed));
}

#[test]
fn an_erasure_reaches_the_answer_to_its_batch_and_an_attempt_that_was_under_way() {
    let mut world = world(FORMAT_V2);
    let (neighbour, key) = (publish(&mut world), publish_private(&mut world)[0]);
    let mut first = refused(&world, neighbour, "other");
    first.observed.excerpt = "SECRET".into();
    let exchange = BatchExchange {
        first: neighbour.seq,
        destination_index: 0,
        run: first.run,
        number: first.number,
        events: 2,
        bytes: 7,
    };
    let own = Attempt {
        exchange: Some(exchange),
        ..refused(&world, key, "SECRET")
    };
    world.run(samples::record(vec![first, own]));
    replay(&mut world, key, true, None);
    let under_way = refused(&world, key, "SECRET");

    expunge(&mut world, key);
    world.run(samples::record(vec![under_way]));

    assert_eq!(rows_with(&world, "SECRET"), []);
    assert_eq!(delivery(&world, key).marks.len(), 2);
    assert_eq!(replay(&mut world, key, true, None), ReplayOutcome::PayloadGone);
}

#[test]
fn a_tenants_erasure_takes_answers_that_outlived_their_events_and_leaves_what_came_later() {
    let mut world = world(FORMAT_V2);
    let old = publish(&mut world);
    refuse(&mut world, old, "SECRET");
    replay(&mut world, old, false, None);
    attempt(&mut world, old, Outcome::Delivered, Verdict::Settle);
    world.time = world.time.plus(Span(40 * Span::DAY.0));
    run_upkeep(&mut world);
    assert_eq!(rows_with(&world, "SECRET"), [Table::Attempts]);
    let dead = publish_private(&mut world)[0];
    refuse(&mut world, dead, "SECRET");

    begin_expunge(&mut world);
    let later = publish(&mut world);
    refuse(&mut world, later, "LATER");
    begin_expunge(&mut world);
    finish_expunge(&mut world);

    assert_eq!(rows_with(&world, "SECRET"), []);
    assert_eq!(
        rows_with(&world, "LATER"),
        [Table::DeadLetters, Table::Attempts, Table::Transformed]
    );
}
