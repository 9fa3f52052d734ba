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

use crate::world::World;

fn at(host: u64) -> NodeAddresses {
    NodeAddresses {
        peer: format!("10.0.0.{host}:7401"),
        client: format!("10.0.0.{host}:7400"),
        http: format!("10.0.0.{host}:7402"),
    }
}

fn add(node: u64) -> MemberChange {
    MemberChange::Add {
        node: NodeId(node),
        addresses: at(node),
    }
}

fn replace(node: u64, successor: u64) -> MemberChange {
    MemberChange::Replace {
        node: NodeId(node),
        successor: NodeId(successor),
        addresses: at(successor),
    }
}

fn change(world: &mut World, change: MemberChange, seen: u64) -> Response {
    world.run(Command::ChangeMembers(ChangeMembers {
        change,
        seen: LogIndex(seen),
        actor: Some(Actor::default()),
    }))
}

fn wishes(world: &World) -> BTreeMap<NodeId, DesiredMember> {
    members::wishes(&world.store).unwrap()
}

#[test]
fn a_node_that_left_never_comes_back() {
    let mut world = World::new();
    assert_eq!(change(&mut world, add(4), 0), Response::Done);
    assert_eq!(
        change(&mut world, MemberChange::Remove { node: NodeId(4) }, 9),
        Response::Done
    );

    let again = change(&mut world, add(4), 9);
    let in_place = change(&mut world, replace(1, 4), 9);

    let gone = Response::Rejected(Rejection::RemovedSince {
        kind: "node".to_owned(),
        id: "4".to_owned(),
    });
    assert_eq!((again, in_place), (gone.clone(), gone));
    assert!(wishes(&world)[&NodeId(4)].is_retired());
    assert!(!wishes(&world).contains_key(&NodeId(1)));
}

#[test]
fn a_change_that_was_checked_on_an_older_state_is_refused_and_a_repeat_is_none() {
    let mut world = World::new();
    assert_eq!(change(&mut world, replace(2, 4), 0), Response::Done);

    let moved = change(&mut world, MemberChange::Remove { node: NodeId(3) }, 0);
    let repeated = change(&mut world, replace(2, 4), 0);

    let present = wishes(&world)[&NodeId(4)].changed.0;
    assert_eq!(
        moved,
        Response::Rejected(Rejection::VersionMoved { current: present })
    );
    assert_eq!(repeated, Response::Done);
    let standing = wishes(&world)[&NodeId(2)].status;
    assert_eq!(
        standing,
        DesiredStatus::Retired {
            successor: Some(NodeId(4))
        }
    );
}

#[test]
fn changes_of_the_members_are_on_record_under_no_tenant() {
    let mut world = World::new();
    change(&mut world, replace(2, 4), 0);
    change(&mut world, replace(2, 4), 0);

    let wanted = changes::Wanted {
        tenant: None,
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        direction: Direction::Ascending,
    };
    let page = changes::list(&world.store, &wanted, None, |_| true, |_| false).unwrap();

    let found = page.rows.iter().map(|(_, change)| {
        let details = &change.details;
        (details.tenant.as_str(), details.object.as_str(), details.action)
    });
    assert_eq!(
        found.collect::<Vec<_>>(),
        [("", "4", Action::MemberAdded), ("", "2", Action::MemberRemoved)]
    );
}
