//! Tests the catalogue of event types: versions, repeated requests, and imports that change nothing.

use pushrail_machine::command::{Command, InitCluster, PutEventType, RemoveEventType};
use pushrail_machine::query::event_types;
use pushrail_model::response::{Rejection, Response};
use pushrail_model::{format, limits};

use crate::samples;
use crate::test_machine::TestMachine;

pub(crate) fn format_v3_machine() -> TestMachine {
    let mut machine = TestMachine::new();
    machine.run(Command::InitCluster(InitCluster {
        cluster: 7,
        hash_key: 8,
        format: format::FORMAT_V3,
    }));
    machine
}

pub(crate) fn put_command(name: &str, example: &str, version: Option<u64>, request_id: &str) -> Command {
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
    samples::with_actor(command, "ann")
}

pub(crate) fn remove_command(name: &str, version: u64, request_id: &str) -> Command {
    let command = Command::RemoveEventType(RemoveEventType {
        name: name.parse().unwrap(),
        version,
        request_id: request_id.to_owned(),
        actor: None,
    });
    samples::with_actor(command, "ann")
}

/// Returns the version, the schema and the example of a type.
fn stored_type(machine: &TestMachine, name: &str) -> Option<(u64, String, String)> {
    let name = name.parse().unwrap();
    let version = event_types::find(&machine.store, &name).unwrap()?.version;
    let documents = event_types::schema_and_example(&machine.store, &name).unwrap();
    Some((version, documents.schema, documents.example))
}

#[test]
fn update_checks_version_and_keeps_omitted_fields() {
    let mut machine = format_v3_machine();
    machine.run(put_command("a", "1", Some(0), "r1"));

    let twice = machine.run(put_command("a", "1", Some(0), "r2"));
    let updated = machine.run(put_command("a", "2", Some(1), "r3"));
    let stale = machine.run(put_command("a", "3", Some(1), "r4"));
    let unknown = machine.run(put_command("b", "3", Some(1), "r5"));

    assert!(matches!(
        twice,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    assert_eq!(updated, Response::Done);
    assert_eq!(stale, Response::Rejected(Rejection::VersionMoved { current: 2 }));
    assert!(matches!(unknown, Response::Rejected(Rejection::NotFound { .. })));
    assert_eq!(
        stored_type(&machine, "a"),
        Some((2, "{}".to_owned(), "2".to_owned()))
    );
}

#[test]
fn identical_import_keeps_version() {
    let mut machine = format_v3_machine();
    machine.run(put_command("a", "1", None, "r1"));

    let again = machine.run(put_command("a", "1", None, "r2"));

    assert_eq!(again, Response::Done);
    assert_eq!(
        stored_type(&machine, "a"),
        Some((1, String::new(), "1".to_owned()))
    );
}

#[test]
fn repeated_request_spares_recreated_type() {
    let mut machine = format_v3_machine();
    machine.run(put_command("a", "1", Some(0), "r1"));
    machine.run(remove_command("a", 0, "r2"));
    machine.run(put_command("a", "2", Some(0), "r3"));

    let created = machine.run(put_command("a", "1", Some(0), "r1"));
    let removed = machine.run(remove_command("a", 0, "r2"));

    assert!(matches!(
        created,
        Response::Rejected(Rejection::RemovedSince { .. })
    ));
    assert_eq!(removed, Response::Done);
    assert_eq!(
        stored_type(&machine, "a"),
        Some((2, "{}".to_owned(), "2".to_owned()))
    );
}

#[test]
fn full_catalogue_accepts_only_updates() {
    let mut machine = format_v3_machine();
    let all = (0..limits::EVENT_TYPES_MAX).map(|index| put_command(&format!("t{index}"), "1", None, "r1"));
    let batch = machine.batch(all.collect());
    machine.apply(vec![batch]);

    let added = machine.run(put_command("more", "1", None, "r2"));
    let changed = machine.run(put_command("t0", "2", None, "r3"));
    machine.run(remove_command("t1", 0, "r4"));
    let added_after_removal = machine.run(put_command("more", "1", None, "r5"));

    assert!(matches!(
        added,
        Response::Rejected(Rejection::LimitReached { .. })
    ));
    assert_eq!((changed, added_after_removal), (Response::Done, Response::Done));
}
