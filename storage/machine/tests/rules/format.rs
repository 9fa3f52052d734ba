//! Tests what changes when a cluster's data format is raised.

use pushrail_machine::command::{Command, InitCluster, RaiseFormat};
use pushrail_machine::query;
use pushrail_model::format;
use pushrail_model::ids::EventId;
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::time::Span;

use crate::samples;
use crate::world::World;

fn publish(world: &mut World) -> EventId {
    let tenant = query::config::tenant(&world.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    let event = samples::event(&world.store, &tenant, &"a.b".parse().unwrap(), "{}", None);
    let accepted = world.run(samples::accept(&tenant, vec![event]));
    let Response::Events(answers) = &accepted else {
        panic!("{accepted:?}");
    };
    match answers.as_slice() {
        [AcceptResult::Accepted { event, .. }] => *event,
        other => panic!("{other:?}"),
    }
}

fn raise(world: &mut World) {
    let raised = world.run(Command::RaiseFormat(RaiseFormat {
        format: format::FORMAT_V2,
    }));
    assert_eq!(raised, Response::Done);
}

#[test]
fn ids_follow_the_log_until_the_format_is_raised() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));

    let first = publish(&mut world);
    assert_eq!(first.seq.index, 2);
    assert_eq!(query::format(&world.store).unwrap(), format::FORMAT_V1);

    raise(&mut world);
    let second = publish(&mut world);
    assert_eq!(query::format(&world.store).unwrap(), format::FORMAT_V2);
    assert!(second > first);

    raise(&mut world);
    let third = publish(&mut world);
    assert_eq!(third.seq.index, second.seq.index + 2, "a repeat changes nothing");
}

#[test]
fn no_id_is_given_twice_by_a_cluster_that_was_restored() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    raise(&mut world);
    let copy = (world.store.clone(), world.entries.clone());
    let lost: Vec<EventId> = (0..50).map(|_| publish(&mut world)).collect();

    // Simulate a cluster that restarts a little later from the saved copy of its state, with a new leader.
    (world.store, world.entries) = copy;
    world.time = world.time.plus(Span::from_secs(1));
    world.term += 1;
    let given = publish(&mut world);

    assert!(given > *lost.last().unwrap(), "{given} after {lost:?}");
}

#[test]
fn a_new_leader_with_an_older_clock_lowers_no_id() {
    let mut world = World::new();
    world.run(samples::tenant("acme", "r1"));
    raise(&mut world);
    let before = publish(&mut world);

    world.time = world.time.minus(Span::from_secs(3600));
    world.term += 1;

    assert!(publish(&mut world) > before);
}

#[test]
fn a_new_cluster_begins_with_the_format_that_its_members_read() {
    let mut world = World::new();

    world.run(Command::InitCluster(InitCluster {
        cluster: 7,
        hash_key: 8,
        format: format::NEWEST,
    }));

    assert_eq!(query::format(&world.store).unwrap(), format::NEWEST);
}
