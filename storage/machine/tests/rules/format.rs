//! Tests what changes when a cluster's data format is raised.

use pushrail_machine::command::{Command, InitCluster, RaiseFormat};
use pushrail_machine::query;
use pushrail_model::format;
use pushrail_model::ids::EventId;
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::time::Span;

use crate::samples;
use crate::test_machine::TestMachine;

fn publish(machine: &mut TestMachine) -> EventId {
    let tenant = query::config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    let event = samples::event(&machine.store, &tenant, &"a.b".parse().unwrap(), "{}", None);
    let accepted = machine.run(samples::accept_events(&tenant, vec![event]));
    let Response::Events(responses) = &accepted else {
        panic!("{accepted:?}");
    };
    match responses.as_slice() {
        [AcceptResult::Accepted { event, .. }] => *event,
        other => panic!("{other:?}"),
    }
}

fn raise_to_v2(machine: &mut TestMachine) {
    let raised = machine.run(Command::RaiseFormat(RaiseFormat {
        format: format::FORMAT_V2,
    }));
    assert_eq!(raised, Response::Done);
}

#[test]
fn ids_match_log_index_until_format_upgrade() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));

    let first = publish(&mut machine);
    assert_eq!(first.seq.index, 2);
    assert_eq!(query::data_format(&machine.store).unwrap(), format::FORMAT_V1);

    raise_to_v2(&mut machine);
    let second = publish(&mut machine);
    assert_eq!(query::data_format(&machine.store).unwrap(), format::FORMAT_V2);
    assert!(second > first);

    raise_to_v2(&mut machine);
    let third = publish(&mut machine);
    assert_eq!(third.seq.index, second.seq.index + 2, "a repeat changes nothing");
}

#[test]
fn restored_cluster_never_reuses_ids() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    raise_to_v2(&mut machine);
    let copy = (machine.store.clone(), machine.entries.clone());
    let lost: Vec<EventId> = (0..50).map(|_| publish(&mut machine)).collect();

    // Simulate a cluster that restarts a little later from the saved copy of its state, with a new leader.
    (machine.store, machine.entries) = copy;
    machine.time = machine.time.plus(Span::from_secs(1));
    machine.term += 1;
    let issued = publish(&mut machine);

    assert!(issued > *lost.last().unwrap(), "{issued} after {lost:?}");
}

#[test]
fn ids_increase_despite_slow_leader_clock() {
    let mut machine = TestMachine::new();
    machine.run(samples::tenant("acme", "r1"));
    raise_to_v2(&mut machine);
    let before = publish(&mut machine);

    machine.time = machine.time.minus(Span::from_secs(3600));
    machine.term += 1;

    assert!(publish(&mut machine) > before);
}

#[test]
fn new_cluster_starts_in_requested_format() {
    let mut machine = TestMachine::new();

    machine.run(Command::InitCluster(InitCluster {
        cluster: 7,
        hash_key: 8,
        format: format::NEWEST,
    }));

    assert_eq!(query::data_format(&machine.store).unwrap(), format::NEWEST);
}
