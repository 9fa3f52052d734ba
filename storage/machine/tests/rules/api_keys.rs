//! Tests how API keys and denied requests are stored.

use pushrail_machine::command::{Command, PutApiKey, RecordDenied, RemoveApiKey, RemoveTenant};
use pushrail_machine::query::api_keys;
use pushrail_model::api_key::{ApiKey, DenialSummary, Role};
use pushrail_model::change::Actor;
use pushrail_model::ids::NodeId;
use pushrail_model::limits;
use pushrail_model::response::{Rejection, Response};
use pushrail_model::time::{Span, Timestamp};

use crate::samples::tenant;
use crate::world::World;

fn put(world: &mut World, id: &str, tenant: Option<&str>) -> Response {
    world.run(Command::PutApiKey(PutApiKey {
        key: ApiKey {
            id: id.parse().unwrap(),
            secret_hash: 7,
            role: if tenant.is_some() {
                Role::Tenant
            } else {
                Role::Admin
            },
            tenant: tenant.map(|tenant| tenant.parse().unwrap()),
            description: String::new(),
            created: Timestamp::ZERO,
            expires: None,
        },
        actor: Some(Actor::default()),
    }))
}

fn remove(world: &mut World, id: &str) -> Response {
    world.run(Command::RemoveApiKey(RemoveApiKey {
        id: id.parse().unwrap(),
        actor: Some(Actor::default()),
    }))
}

#[test]
fn a_key_stands_until_it_is_revoked_and_keeps_its_tenant() {
    let mut world = World::new();
    world.run(tenant("acme", "r1"));
    assert_eq!(put(&mut world, "all", None), Response::Done);
    assert_eq!(put(&mut world, "shop", Some("acme")), Response::Done);

    let again = put(&mut world, "shop", None);
    let nobodys = put(&mut world, "other", Some("globex"));
    let removal = || {
        Command::RemoveTenant(RemoveTenant {
            id: "acme".parse().unwrap(),
            version: 0,
            request_id: String::new(),
            actor: None,
        })
    };
    let still_used = world.run(removal());

    assert!(matches!(
        again,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    assert!(matches!(nobodys, Response::Rejected(Rejection::NotFound { .. })));
    assert!(
        matches!(still_used, Response::Rejected(Rejection::NotEmpty { .. })),
        "another tenant may get its name"
    );
    assert_eq!(remove(&mut world, "shop"), Response::Done);
    assert!(matches!(
        remove(&mut world, "shop"),
        Response::Rejected(Rejection::NotFound { .. })
    ));
    let left: Vec<String> = api_keys::all(&world.store)
        .unwrap()
        .iter()
        .map(|key| key.id.to_string())
        .collect();
    assert_eq!(left, ["all"]);
    assert!(!matches!(world.run(removal()), Response::Rejected(_)));
}

#[test]
fn refused_requests_are_counted_by_minute_and_go_after_ninety_days() {
    let mut world = World::new();
    let refuse = |world: &mut World, denied: Vec<DenialSummary>| {
        let minute = api_keys::minute(world.time);
        let node = NodeId(2);
        world.run(Command::RecordDenied(RecordDenied { node, minute, denied }))
    };
    let stranger = DenialSummary {
        key: None,
        count: 3,
        method: "pushrail.v1.Events/Get".to_owned(),
        address: "192.0.2.7:40000".to_owned(),
        reason: "no key".to_owned(),
    };
    refuse(&mut world, vec![stranger.clone()]);
    refuse(&mut world, vec![stranger.clone()]);
    let found = api_keys::denied(&world.store, world.time, None, 10).unwrap();
    assert_eq!((found.len(), found[0].1.denied.count), (1, 6));

    world.time = world
        .time
        .plus(limits::DENIAL_RETENTION)
        .plus(Span::from_secs(120));

    assert_eq!(api_keys::denied(&world.store, world.time, None, 10).unwrap(), []);
    assert!(api_keys::has_old_denied(&world.store, world.time).unwrap());
    refuse(&mut world, vec![]);
    assert!(!api_keys::has_old_denied(&world.store, world.time).unwrap());
}
