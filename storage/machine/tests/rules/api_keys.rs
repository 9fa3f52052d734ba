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
use crate::test_machine::TestMachine;

fn put_api_key(machine: &mut TestMachine, id: &str, tenant: Option<&str>) -> Response {
    machine.run(Command::PutApiKey(PutApiKey {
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

fn remove_api_key(machine: &mut TestMachine, id: &str) -> Response {
    machine.run(Command::RemoveApiKey(RemoveApiKey {
        id: id.parse().unwrap(),
        actor: Some(Actor::default()),
    }))
}

#[test]
fn api_key_blocks_tenant_removal_until_revoked() {
    let mut machine = TestMachine::new();
    machine.run(tenant("acme", "r1"));
    assert_eq!(put_api_key(&mut machine, "all", None), Response::Done);
    assert_eq!(put_api_key(&mut machine, "shop", Some("acme")), Response::Done);

    let again = put_api_key(&mut machine, "shop", None);
    let unknown_tenant = put_api_key(&mut machine, "other", Some("globex"));
    let removal = || {
        Command::RemoveTenant(RemoveTenant {
            id: "acme".parse().unwrap(),
            version: 0,
            request_id: String::new(),
            actor: None,
        })
    };
    let still_used = machine.run(removal());

    assert!(matches!(
        again,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    assert!(matches!(
        unknown_tenant,
        Response::Rejected(Rejection::NotFound { .. })
    ));
    assert!(
        matches!(still_used, Response::Rejected(Rejection::NotEmpty { .. })),
        "another tenant may get its name"
    );
    assert_eq!(remove_api_key(&mut machine, "shop"), Response::Done);
    assert!(matches!(
        remove_api_key(&mut machine, "shop"),
        Response::Rejected(Rejection::NotFound { .. })
    ));
    let left: Vec<String> = api_keys::list_all(&machine.store)
        .unwrap()
        .iter()
        .map(|key| key.id.to_string())
        .collect();
    assert_eq!(left, ["all"]);
    assert!(!matches!(machine.run(removal()), Response::Rejected(_)));
}

#[test]
fn denials_count_per_minute_and_expire() {
    let mut machine = TestMachine::new();
    let record_denied = |machine: &mut TestMachine, denied: Vec<DenialSummary>| {
        let minute = api_keys::epoch_minute(machine.time);
        let node = NodeId(2);
        machine.run(Command::RecordDenied(RecordDenied { node, minute, denied }))
    };
    let anonymous = DenialSummary {
        key: None,
        count: 3,
        method: "pushrail.v1.Events/Get".to_owned(),
        address: "192.0.2.7:40000".to_owned(),
        reason: "no key".to_owned(),
    };
    record_denied(&mut machine, vec![anonymous.clone()]);
    record_denied(&mut machine, vec![anonymous.clone()]);
    let found = api_keys::list_denied_requests(&machine.store, machine.time, None, 10).unwrap();
    assert_eq!((found.len(), found[0].1.denied.count), (1, 6));

    machine.time = machine
        .time
        .plus(limits::DENIAL_RETENTION)
        .plus(Span::from_secs(120));

    assert_eq!(
        api_keys::list_denied_requests(&machine.store, machine.time, None, 10).unwrap(),
        []
    );
    assert!(api_keys::has_expired_denials(&machine.store, machine.time).unwrap());
    record_denied(&mut machine, vec![]);
    assert!(!api_keys::has_expired_denials(&machine.store, machine.time).unwrap());
}
