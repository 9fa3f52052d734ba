//! Tests how the requested cluster membership is stored.

use std::collections::BTreeMap;

use pushrail_machine::command::{ChangeMembers, Command, MemberChange};
use pushrail_machine::query::{changes, members};
use pushrail_machine::store::Direction;
use pushrail_model::change::{Action, Actor};
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_model::member::{DesiredMember, DesiredStatus, NodeAddresses};
use pushrail_model::response::{Rejection, Response};
use pushrail_model::time::Timestamp;

use crate::test_machine::TestMachine;

fn host_addresses(host: u64) -> NodeAddresses {
    NodeAddresses {
        peer: format!("10.0.0.{host}:7401"),
        client: format!("10.0.0.{host}:7400"),
        http: format!("10.0.0.{host}:7402"),
    }
}

fn add_member(node: u64) -> MemberChange {
    MemberChange::Add {
        node: NodeId(node),
        addresses: host_addresses(node),
    }
}

fn replace_member(node: u64, successor: u64) -> MemberChange {
    MemberChange::Replace {
        node: NodeId(node),
        successor: NodeId(successor),
        addresses: host_addresses(successor),
    }
}

fn change_members(machine: &mut TestMachine, change: MemberChange, seen: u64) -> Response {
    machine.run(Command::ChangeMembers(ChangeMembers {
        change,
        seen: LogIndex(seen),
        actor: Some(Actor::default()),
    }))
}

fn desired_members(machine: &TestMachine) -> BTreeMap<NodeId, DesiredMember> {
    members::desired_members(&machine.store).unwrap()
}

#[test]
fn removed_node_cannot_rejoin() {
    let mut machine = TestMachine::new();
    assert_eq!(change_members(&mut machine, add_member(4), 0), Response::Done);
    assert_eq!(
        change_members(&mut machine, MemberChange::Remove { node: NodeId(4) }, 9),
        Response::Done
    );

    let again = change_members(&mut machine, add_member(4), 9);
    let in_place = change_members(&mut machine, replace_member(1, 4), 9);

    let gone = Response::Rejected(Rejection::RemovedSince {
        kind: "node".to_owned(),
        id: "4".to_owned(),
    });
    assert_eq!((again, in_place), (gone.clone(), gone));
    assert!(desired_members(&machine)[&NodeId(4)].is_retired());
    assert!(!desired_members(&machine).contains_key(&NodeId(1)));
}

#[test]
fn rejects_stale_change_but_accepts_repeat() {
    let mut machine = TestMachine::new();
    assert_eq!(
        change_members(&mut machine, replace_member(2, 4), 0),
        Response::Done
    );

    let moved = change_members(&mut machine, MemberChange::Remove { node: NodeId(3) }, 0);
    let repeated = change_members(&mut machine, replace_member(2, 4), 0);

    let current = desired_members(&machine)[&NodeId(4)].changed.0;
    assert_eq!(moved, Response::Rejected(Rejection::VersionMoved { current }));
    assert_eq!(repeated, Response::Done);
    let status = desired_members(&machine)[&NodeId(2)].status;
    assert_eq!(
        status,
        DesiredStatus::Retired {
            successor: Some(NodeId(4))
        }
    );
}

#[test]
fn member_changes_are_logged_without_tenant() {
    let mut machine = TestMachine::new();
    change_members(&mut machine, replace_member(2, 4), 0);
    change_members(&mut machine, replace_member(2, 4), 0);

    let query = changes::ChangeQuery {
        tenant: None,
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        direction: Direction::Ascending,
    };
    let page = changes::list(&machine.store, &query, None, |_| true, |_| false).unwrap();

    let found = page.rows.iter().map(|(_, change)| {
        let details = &change.details;
        (details.tenant.as_str(), details.object.as_str(), details.action)
    });
    assert_eq!(
        found.collect::<Vec<_>>(),
        [("", "4", Action::MemberAdded), ("", "2", Action::MemberRemoved)]
    );
}
