//! Tests removing a tenant and all its contents.

use pushrail_machine::command::{Command, PutApiKey, StartTenantRemoval};
use pushrail_machine::query::{self, api_keys, changes, config, expunges, removals};
use pushrail_machine::store::Direction;
use pushrail_model::api_key::{ApiKey, Role};
use pushrail_model::change::{Action, Actor};
use pushrail_model::limits;
use pushrail_model::response::{AcceptResult, Rejection, Response};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;

use crate::samples;
use crate::test_machine::TestMachine;

fn api_key_command(id: &str, tenant: &str) -> Command {
    Command::PutApiKey(PutApiKey {
        key: ApiKey {
            id: id.parse().unwrap(),
            secret_hash: 7,
            role: Role::Tenant,
            tenant: Some(tenant.parse().unwrap()),
            description: String::new(),
            created: Timestamp::ZERO,
            expires: None,
        },
        actor: None,
    })
}

fn start_removal_command(request_id: &str, erase_payloads: bool) -> Command {
    Command::StartTenantRemoval(StartTenantRemoval {
        id: "acme".parse().unwrap(),
        version: 0,
        erase_payloads,
        request_id: request_id.to_owned(),
        actor: Actor::default(),
    })
}

fn find_tenant(machine: &TestMachine, id: &str) -> Option<Tenant> {
    config::tenant(&machine.store, &id.parse().unwrap()).unwrap()
}

fn publish(machine: &mut TestMachine, id: &str) -> Response {
    let tenant = find_tenant(machine, id).unwrap();
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    machine.run(samples::accept_events(&tenant, vec![event]))
}

/// Returns a state in which `acme` and `globex` each have an API key, a destination and a route.
fn machine_with_two_tenants() -> TestMachine {
    let mut machine = TestMachine::new();
    for id in ["acme", "globex"] {
        machine.run(samples::tenant(id, "r1"));
        machine.run(samples::destination(id, "hook", "r1"));
        machine.run(samples::route(id, "all", "**", "hook", "r1"));
        machine.run(api_key_command(id, id));
    }
    machine
}

/// Runs the steps that the leader would propose, each of them twice, until none is left.
fn finish_removal(machine: &mut TestMachine) {
    loop {
        let cancel = removals::next_destination_steps(&machine.store, 1).unwrap().pop();
        let step = (removals::next_tenant_step(&machine.store).unwrap())
            .map(Command::AdvanceTenantRemoval)
            .or(cancel.map(Command::CancelDeliveries))
            .or(expunges::next_step(&machine.store)
                .unwrap()
                .map(Command::AdvanceExpunge));
        let Some(step) = step else { return };
        machine.run(step.clone());
        machine.run(step);
    }
}

fn logged_actions(machine: &TestMachine) -> Vec<Action> {
    let query = changes::ChangeQuery {
        tenant: Some("acme".parse().unwrap()),
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        direction: Direction::Ascending,
    };
    let page = changes::list(&machine.store, &query, None, |_| true, |_| false).unwrap();
    page.rows
        .iter()
        .map(|(_, change)| change.details.action)
        .collect()
}

#[test]
fn small_tenant_removal_is_immediate_and_idempotent() {
    let mut machine = machine_with_two_tenants();
    let globex = find_tenant(&machine, "globex");

    let first = machine.run(start_removal_command("r2", false));
    assert_eq!(find_tenant(&machine, "acme"), None);
    machine.run(samples::tenant("acme", "r3"));
    let repeat = machine.run(start_removal_command("r2", false));
    let with_erasure = machine.run(start_removal_command("r2", true));

    assert_eq!(repeat, first);
    assert!(matches!(
        with_erasure,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    assert!(!find_tenant(&machine, "acme").unwrap().deleting);
    assert_eq!(find_tenant(&machine, "globex"), globex);
    let keys = api_keys::list_all(&machine.store).unwrap();
    assert_eq!(
        keys.iter().map(|key| key.id.as_str()).collect::<Vec<_>>(),
        ["globex"]
    );
}

#[test]
fn large_tenant_rejects_writes_during_removal() {
    let mut machine = machine_with_two_tenants();
    let destinations = (0..2 * limits::REMOVAL_STEP_DESTINATIONS_MAX)
        .map(|number| samples::destination("acme", &format!("hook-{number}"), ""));
    let keys =
        (0..limits::REMOVAL_STEP_KEYS_MAX).map(|number| api_key_command(&format!("key-{number}"), "acme"));
    let batch = machine.batch(destinations.chain(keys).collect());
    machine.apply(vec![batch]);

    machine.run(start_removal_command("r2", false));

    let acme = find_tenant(&machine, "acme").unwrap();
    assert_eq!(
        (acme.deleting, acme.routes, acme.destinations),
        (true, 0, limits::REMOVAL_STEP_DESTINATIONS_MAX + 1)
    );
    assert_eq!(api_keys::list_all(&machine.store).unwrap().len(), 2);
    assert_eq!(
        publish(&mut machine, "acme"),
        Response::Events(vec![AcceptResult::UnknownTenant])
    );
    for command in [
        samples::tenant("acme", "r3"),
        samples::destination("acme", "late", "r3"),
        api_key_command("late", "acme"),
    ] {
        let id = "acme".to_owned();
        assert_eq!(
            machine.run(command),
            Response::Rejected(Rejection::TenantDeleting { id })
        );
    }
    finish_removal(&mut machine);
    assert_eq!(find_tenant(&machine, "acme"), None);
    assert_eq!(api_keys::list_all(&machine.store).unwrap().len(), 1);
}

#[test]
fn requested_erasure_ends_before_id_is_freed() {
    for erases in [false, true] {
        let mut machine = machine_with_two_tenants();
        publish(&mut machine, "acme");
        publish(&mut machine, "globex");

        machine.run(start_removal_command("r2", false));
        // A second request joins the first.
        machine.run(start_removal_command("r3", erases));
        finish_removal(&mut machine);

        let is_erased = |(tenant, id): &(_, _)| {
            let event = query::event::event(&machine.store, *tenant, *id).unwrap();
            event.unwrap().stripped.is_some()
        };
        assert_eq!(
            machine.events.iter().map(is_erased).collect::<Vec<_>>(),
            [erases, false]
        );
        let mut expected = vec![
            Action::TenantRemovalStarted,
            Action::RouteRemoved,
            Action::DestinationRemoved,
        ];
        expected.extend(erases.then_some(Action::TenantRemovalStarted));
        expected.push(Action::DeliveriesCancelled);
        if erases {
            expected.extend([Action::ExpungeStarted, Action::ExpungeDone]);
        }
        expected.push(Action::TenantRemoved);
        assert_eq!(logged_actions(&machine), expected);
    }
}
