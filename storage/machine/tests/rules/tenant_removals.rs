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
use crate::world::World;

fn key(id: &str, tenant: &str) -> Command {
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

fn start(request_id: &str, erase_payloads: bool) -> Command {
    Command::StartTenantRemoval(StartTenantRemoval {
        id: "acme".parse().unwrap(),
        version: 0,
        erase_payloads,
        request_id: request_id.to_owned(),
        actor: Actor::default(),
    })
}

fn find(world: &World, id: &str) -> Option<Tenant> {
    config::tenant(&world.store, &id.parse().unwrap()).unwrap()
}

fn publish(world: &mut World, id: &str) -> Response {
    let tenant = find(world, id).unwrap();
    let event = samples::event(&world.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    world.run(samples::accept(&tenant, vec![event]))
}

/// Returns a state in which `acme` and `globex` each have an API key, a destination and a route.
fn two_tenants() -> World {
    let mut world = World::new();
    for id in ["acme", "globex"] {
        world.run(samples::tenant(id, "r1"));
        world.run(samples::destination(id, "hook", "r1"));
        world.run(samples::route(id, "all", "**", "hook", "r1"));
        world.run(key(id, id));
    }
    world
}

/// Runs the steps that the leader would propose, each of them twice, until none is left.
fn finish(world: &mut World) {
    loop {
        let cancel = removals::steps(&world.store, 1).unwrap().pop();
        let step = (removals::tenant_step(&world.store).unwrap())
            .map(Command::AdvanceTenantRemoval)
            .or(cancel.map(Command::CancelDeliveries))
            .or(expunges::next_step(&world.store)
                .unwrap()
                .map(Command::AdvanceExpunge));
        let Some(step) = step else { return };
        world.run(step.clone());
        world.run(step);
    }
}

fn actions(world: &World) -> Vec<Action> {
    let wanted = changes::Wanted {
        tenant: Some("acme".parse().unwrap()),
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        direction: Direction::Ascending,
    };
    let page = changes::list(&world.store, &wanted, None, |_| true, |_| false).unwrap();
    page.rows
        .iter()
        .map(|(_, change)| change.details.action)
        .collect()
}

#[test]
fn a_small_tenant_is_removed_at_once_and_a_repeat_spares_its_successor() {
    let mut world = two_tenants();
    let globex = find(&world, "globex");

    let first = world.run(start("r2", false));
    assert_eq!(find(&world, "acme"), None);
    world.run(samples::tenant("acme", "r3"));
    let repeat = world.run(start("r2", false));
    let with_erasure = world.run(start("r2", true));

    assert_eq!(repeat, first);
    assert!(matches!(
        with_erasure,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    assert!(!find(&world, "acme").unwrap().deleting);
    assert_eq!(find(&world, "globex"), globex);
    let keys = api_keys::all(&world.store).unwrap();
    assert_eq!(
        keys.iter().map(|key| key.id.as_str()).collect::<Vec<_>>(),
        ["globex"]
    );
}

#[test]
fn a_large_tenant_is_removed_in_steps_and_accepts_nothing_meanwhile() {
    let mut world = two_tenants();
    let destinations = (0..2 * limits::REMOVAL_STEP_DESTINATIONS_MAX)
        .map(|number| samples::destination("acme", &format!("hook-{number}"), ""));
    let keys = (0..limits::REMOVAL_STEP_KEYS_MAX).map(|number| key(&format!("key-{number}"), "acme"));
    let batch = world.batch(destinations.chain(keys).collect());
    world.apply(vec![batch]);

    world.run(start("r2", false));

    let acme = find(&world, "acme").unwrap();
    assert_eq!(
        (acme.deleting, acme.routes, acme.destinations),
        (true, 0, limits::REMOVAL_STEP_DESTINATIONS_MAX + 1)
    );
    assert_eq!(api_keys::all(&world.store).unwrap().len(), 2);
    assert_eq!(
        publish(&mut world, "acme"),
        Response::Events(vec![AcceptResult::UnknownTenant])
    );
    for command in [
        samples::tenant("acme", "r3"),
        samples::destination("acme", "late", "r3"),
        key("late", "acme"),
    ] {
        let id = "acme".to_owned();
        assert_eq!(
            world.run(command),
            Response::Rejected(Rejection::TenantDeleting { id })
        );
    }
    finish(&mut world);
    assert_eq!(find(&world, "acme"), None);
    assert_eq!(api_keys::all(&world.store).unwrap().len(), 1);
}

#[test]
fn payloads_are_erased_only_on_request_and_before_the_id_is_freed() {
    for erases in [false, true] {
        let mut world = two_tenants();
        publish(&mut world, "acme");
        publish(&mut world, "globex");

        world.run(start("r2", false));
        // A second request joins the first.
        world.run(start("r3", erases));
        finish(&mut world);

        let is_erased = |(tenant, id): &(_, _)| {
            let event = query::event::event(&world.store, *tenant, *id).unwrap();
            event.unwrap().stripped.is_some()
        };
        assert_eq!(
            world.events.iter().map(is_erased).collect::<Vec<_>>(),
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
        assert_eq!(actions(&world), expected);
    }
}
