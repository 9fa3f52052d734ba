//! Tests how the issuer's URL and keys change, and how tenants get their subjects.

use bytes::Bytes;

use pushrail_machine::command::{
    AssignSubject, Command, RemoveTenant, RewrapIssuerKeys, RotateIssuerKey, SetIssuer,
};
use pushrail_machine::query::{self, config};
use pushrail_model::issuer::{KEYS_MAX, RETIRED_FOR, SigningKey};
use pushrail_model::response::{Rejection, Response};
use pushrail_model::time::Span;

use crate::samples;
use crate::test_machine::TestMachine;

const URL: &str = "https://events.example.com";

fn signing_key(id: &str, sealed: &'static str) -> SigningKey {
    SigningKey {
        id: id.to_owned(),
        modulus: Bytes::from_static(b"modulus"),
        sealed: Bytes::from_static(sealed.as_bytes()),
        ..SigningKey::default()
    }
}

pub(crate) fn set_issuer_command(url: &str, key_id: Option<&str>, request_id: &str) -> Command {
    let command = SetIssuer {
        url: url.to_owned(),
        key: key_id.map(|id| signing_key(id, "sealed")),
        request_id: request_id.to_owned(),
        actor: None,
    };
    samples::with_actor(Command::SetIssuer(command), "ann")
}

/// Returns a rotation with this overlap, or a revocation if there is none.
pub(crate) fn rotate_command(key_id: &str, overlap: Option<Span>, request_id: &str) -> Command {
    let command = RotateIssuerKey {
        key: signing_key(key_id, "sealed"),
        overlap: overlap.unwrap_or_default(),
        revoke: overlap.is_none(),
        request_id: request_id.to_owned(),
        actor: None,
    };
    samples::with_actor(Command::RotateIssuerKey(command), "ann")
}

pub(crate) fn rewrap_command(key_ids: &[&str]) -> Command {
    let keys = key_ids.iter().map(|id| signing_key(id, "rewrapped")).collect();
    Command::RewrapIssuerKeys(RewrapIssuerKeys { keys })
}

pub(crate) fn assign_subject_command(subject: &str) -> Command {
    Command::AssignSubject(AssignSubject {
        tenant: "acme".parse().unwrap(),
        subject: subject.to_owned(),
    })
}

/// Returns the ids of the stored keys. The key that signs is marked with a star.
fn stored_key_ids(machine: &TestMachine) -> String {
    let issuer = query::issuer(&machine.store).unwrap();
    let signing = issuer.signing_key(query::cluster_time(&machine.store).unwrap());
    let mark = |key: &SigningKey| format!("{}{}", key.id, if Some(key) == signing { "*" } else { "" });
    issuer.keys.iter().map(mark).collect::<Vec<_>>().join(" ")
}

fn machine_with_issuer() -> TestMachine {
    let mut machine = TestMachine::new();
    assert_eq!(
        machine.run(set_issuer_command(URL, Some("a"), "r1")),
        Response::Done
    );
    machine
}

#[test]
fn url_change_keeps_keys_and_disable_deletes_them() {
    let mut machine = machine_with_issuer();

    machine.run(set_issuer_command("https://other.example.com", Some("b"), ""));
    let moved = stored_key_ids(&machine);
    machine.run(set_issuer_command("", None, ""));
    let late = [
        machine.run(set_issuer_command(URL, None, "")),
        machine.run(rotate_command("c", None, "")),
    ];

    assert_eq!((moved.as_str(), stored_key_ids(&machine).as_str()), ("a*", ""));
    for response in late {
        assert_eq!(
            response,
            Response::Rejected(Rejection::VersionMoved { current: 3 })
        );
    }
}

#[test]
fn rotation_replaces_unused_key_and_expires_old() {
    let mut machine = machine_with_issuer();
    machine.run(rotate_command("b", Some(Span::DAY), ""));

    machine.run(rotate_command("c", Some(Span::HOUR), ""));
    let mut stages = vec![stored_key_ids(&machine)];
    for wait in [Span::HOUR, RETIRED_FOR] {
        machine.time = query::cluster_time(&machine.store).unwrap().plus(wait);
        machine.run(rewrap_command(&[]));
        stages.push(stored_key_ids(&machine));
    }

    assert_eq!(stages, ["a* c", "a c*", "c*"]);
}

#[test]
fn revocation_ignores_key_limit_and_late_commands() {
    let mut machine = machine_with_issuer();
    for number in 1..KEYS_MAX {
        let id = format!("k{number}");
        assert_eq!(
            machine.run(rotate_command(&id, Some(Span::ZERO), &id)),
            Response::Done
        );
    }
    let over = machine.run(rotate_command("over", Some(Span::ZERO), ""));

    machine.run(rotate_command("safe", None, ""));
    machine.run(rewrap_command(&["a", "safe"]));
    let repeated = [
        machine.run(rotate_command("retried", Some(Span::ZERO), "k1")),
        machine.run(set_issuer_command(URL, Some("retried"), "r1")),
    ];

    assert!(matches!(over, Response::Rejected(Rejection::LimitReached { .. })));
    assert_eq!(repeated, [Response::Done, Response::Done]);
    assert_eq!(stored_key_ids(&machine), "safe*");
    assert_eq!(query::issuer(&machine.store).unwrap().keys[0].sealed, "rewrapped");
}

#[test]
fn subject_is_immutable_and_not_inherited() {
    let mut machine = TestMachine::new();
    let id = "acme".parse().unwrap();
    let subject = |machine: &TestMachine| config::tenant(&machine.store, &id).unwrap().unwrap().subject;
    machine.run(samples::tenant("acme", ""));

    machine.run(assign_subject_command("first"));
    machine.run(assign_subject_command("second"));
    let kept = subject(&machine);
    machine.run(Command::RemoveTenant(RemoveTenant {
        id: id.clone(),
        version: 0,
        request_id: String::new(),
        actor: None,
    }));
    machine.run(samples::tenant("acme", ""));

    assert_eq!((kept.as_str(), subject(&machine).as_str()), ("first", ""));
}
