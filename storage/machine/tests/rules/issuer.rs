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
use crate::world::World;

const URL: &str = "https://events.example.com";

fn key(id: &str, sealed: &'static str) -> SigningKey {
    SigningKey {
        id: id.to_owned(),
        modulus: Bytes::from_static(b"modulus"),
        sealed: Bytes::from_static(sealed.as_bytes()),
        ..SigningKey::default()
    }
}

pub(crate) fn set(url: &str, key_id: Option<&str>, request_id: &str) -> Command {
    let command = SetIssuer {
        url: url.to_owned(),
        key: key_id.map(|id| key(id, "sealed")),
        request_id: request_id.to_owned(),
        actor: None,
    };
    samples::by(Command::SetIssuer(command), "ann")
}

/// Returns a rotation with this overlap, or a revocation if there is none.
pub(crate) fn rotate(key_id: &str, overlap: Option<Span>, request_id: &str) -> Command {
    let command = RotateIssuerKey {
        key: key(key_id, "sealed"),
        overlap: overlap.unwrap_or_default(),
        revoke: overlap.is_none(),
        request_id: request_id.to_owned(),
        actor: None,
    };
    samples::by(Command::RotateIssuerKey(command), "ann")
}

pub(crate) fn rewrap(key_ids: &[&str]) -> Command {
    let keys = key_ids.iter().map(|id| key(id, "rewrapped")).collect();
    Command::RewrapIssuerKeys(RewrapIssuerKeys { keys })
}

pub(crate) fn assign(subject: &str) -> Command {
    Command::AssignSubject(AssignSubject {
        tenant: "acme".parse().unwrap(),
        subject: subject.to_owned(),
    })
}

/// Returns the ids of the stored keys. The key that signs is marked with a star.
fn keys(world: &World) -> String {
    let issuer = query::issuer(&world.store).unwrap();
    let signing = issuer.signing_key(query::clock(&world.store).unwrap());
    let mark = |key: &SigningKey| format!("{}{}", key.id, if Some(key) == signing { "*" } else { "" });
    issuer.keys.iter().map(mark).collect::<Vec<_>>().join(" ")
}

fn with_issuer() -> World {
    let mut world = World::new();
    assert_eq!(world.run(set(URL, Some("a"), "r1")), Response::Done);
    world
}

#[test]
fn a_new_url_keeps_the_keys_and_turning_off_deletes_them() {
    let mut world = with_issuer();

    world.run(set("https://other.example.com", Some("b"), ""));
    let moved = keys(&world);
    world.run(set("", None, ""));
    let late = [world.run(set(URL, None, "")), world.run(rotate("c", None, ""))];

    assert_eq!((moved.as_str(), keys(&world).as_str()), ("a*", ""));
    for response in late {
        assert_eq!(
            response,
            Response::Rejected(Rejection::VersionMoved { current: 3 })
        );
    }
}

#[test]
fn a_rotation_replaces_a_key_that_has_not_signed_and_the_old_key_is_deleted_later() {
    let mut world = with_issuer();
    world.run(rotate("b", Some(Span::DAY), ""));

    world.run(rotate("c", Some(Span::HOUR), ""));
    let mut stages = vec![keys(&world)];
    for wait in [Span::HOUR, RETIRED_FOR] {
        world.time = query::clock(&world.store).unwrap().plus(wait);
        world.run(rewrap(&[]));
        stages.push(keys(&world));
    }

    assert_eq!(stages, ["a* c", "a c*", "c*"]);
}

#[test]
fn a_revocation_works_at_the_limit_of_keys_and_is_not_undone_by_late_commands() {
    let mut world = with_issuer();
    for number in 1..KEYS_MAX {
        let id = format!("k{number}");
        assert_eq!(world.run(rotate(&id, Some(Span::ZERO), &id)), Response::Done);
    }
    let over = world.run(rotate("over", Some(Span::ZERO), ""));

    world.run(rotate("safe", None, ""));
    world.run(rewrap(&["a", "safe"]));
    let repeated = [
        world.run(rotate("retried", Some(Span::ZERO), "k1")),
        world.run(set(URL, Some("retried"), "r1")),
    ];

    assert!(matches!(over, Response::Rejected(Rejection::LimitReached { .. })));
    assert_eq!(repeated, [Response::Done, Response::Done]);
    assert_eq!(keys(&world), "safe*");
    assert_eq!(query::issuer(&world.store).unwrap().keys[0].sealed, "rewrapped");
}

#[test]
fn a_subject_never_changes_and_is_not_inherited_by_a_new_tenant_with_the_same_id() {
    let mut world = World::new();
    let id = "acme".parse().unwrap();
    let subject = |world: &World| config::tenant(&world.store, &id).unwrap().unwrap().subject;
    world.run(samples::tenant("acme", ""));

    world.run(assign("first"));
    world.run(assign("second"));
    let kept = subject(&world);
    world.run(Command::RemoveTenant(RemoveTenant {
        id: id.clone(),
        version: 0,
        request_id: String::new(),
        actor: None,
    }));
    world.run(samples::tenant("acme", ""));

    assert_eq!((kept.as_str(), subject(&world).as_str()), ("first", ""));
}
