//! Tests the catalogue of event types: versions, repeated requests, and imports that change nothing.

use pushrail_machine::command::{Command, InitCluster, PutEventType, RemoveEventType};
use pushrail_machine::query::event_types;
use pushrail_model::response::{Rejection, Response};
use pushrail_model::{format, limits};

use crate::samples;
use crate::world::World;

pub(crate) fn third_world() -> World {
    let mut world = World::new();
    world.run(Command::InitCluster(InitCluster {
        cluster: 7,
        hash_key: 8,
        format: format::FORMAT_V3,
    }));
    world
}

pub(crate) fn put(name: &str, example: &str, version: Option<u64>, request_id: &str) -> Command {
    let command = Command::PutEventType(PutEventType {
        name: name.parse().unwrap(),
        description: Some("Sent after a payment.".to_owned()),
        schema: (version == Some(0)).then(|| "{}".to_owned()),
        example: Some(example.to_owned()),
        deprecated: Some(false),
        version,
        request_id: request_id.to_owned(),
        actor: None,
    });
    samples::by(command, "ann")
}

pub(crate) fn remove(name: &str, version: u64, request_id: &str) -> Command {
    let command = Command::RemoveEventType(RemoveEventType {
        name: name.parse().unwrap(),
        version,
        request_id: request_id.to_owned(),
        actor: None,
    });
    samples::by(command, "ann")
}

/// Returns the version, the schema and the example of a type.
fn stored(world: &World, name: &str) -> Option<(u64, String, String)> {
    let name = name.parse().unwrap();
    let version = event_types::find(&world.store, &name).unwrap()?.version;
    let documents = event_types::documents(&world.store, &name).unwrap();
    Some((version, documents.schema, documents.example))
}

#[test]
fn an_update_keeps_omitted_fields_and_needs_the_current_version() {
    let mut world = third_world();
    world.run(put("a", "1", Some(0), "r1"));

    let twice = world.run(put("a", "1", Some(0), "r2"));
    let updated = world.run(put("a", "2", Some(1), "r3"));
    let stale = world.run(put("a", "3", Some(1), "r4"));
    let unknown = world.run(put("b", "3", Some(1), "r5"));

    assert!(matches!(
        twice,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    assert_eq!(updated, Response::Done);
    assert_eq!(stale, Response::Rejected(Rejection::VersionMoved { current: 2 }));
    assert!(matches!(unknown, Response::Rejected(Rejection::NotFound { .. })));
    assert_eq!(stored(&world, "a"), Some((2, "{}".to_owned(), "2".to_owned())));
}

#[test]
fn importing_the_same_content_again_keeps_the_version() {
    let mut world = third_world();
    world.run(put("a", "1", None, "r1"));

    let again = world.run(put("a", "1", None, "r2"));

    assert_eq!(again, Response::Done);
    assert_eq!(stored(&world, "a"), Some((1, String::new(), "1".to_owned())));
}

#[test]
fn a_repeated_request_does_not_affect_a_new_type_with_the_same_name() {
    let mut world = third_world();
    world.run(put("a", "1", Some(0), "r1"));
    world.run(remove("a", 0, "r2"));
    world.run(put("a", "2", Some(0), "r3"));

    let created = world.run(put("a", "1", Some(0), "r1"));
    let removed = world.run(remove("a", 0, "r2"));

    assert!(matches!(
        created,
        Response::Rejected(Rejection::RemovedSince { .. })
    ));
    assert_eq!(removed, Response::Done);
    assert_eq!(stored(&world, "a"), Some((2, "{}".to_owned(), "2".to_owned())));
}

#[test]
fn a_full_catalogue_rejects_new_types_and_still_accepts_changes() {
    let mut world = third_world();
    let all = (0..limits::EVENT_TYPES_MAX).map(|index| put(&format!("t{index}"), "1", None, "r1"));
    let batch = world.batch(all.collect());
    world.apply(vec![batch]);

    let added = world.run(put("more", "1", None, "r2"));
    let changed = world.run(put("t0", "2", None, "r3"));
    world.run(remove("t1", 0, "r4"));
    let added_after_removal = world.run(put("more", "1", None, "r5"));

    assert!(matches!(
        added,
        Response::Rejected(Rejection::LimitReached { .. })
    ));
    assert_eq!((changed, added_after_removal), (Response::Done, Response::Done));
}
