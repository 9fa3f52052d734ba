//! Golden tests for settings. They cover the commands that update or remove objects or rotate credentials, their
//! responses, and the rows that they write.

use std::ops::ControlFlow;

use bytes::{Buf, BufMut, Bytes};

use pushrail_machine::codec::{decode_batch, decode_responses, encode_batch, encode_responses};
use pushrail_machine::command::{
    Command, DesiredState, RemoveDestination, RemoveRoute, RemoveTenant, RewrapCredentials,
    RewrappedCredential, RotateCredential, SetDestinationState, StartReplay, UpdateDestination, UpdateRoute,
    UpdateTenant,
};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{KeyRange, StoreReader, Table, WriteOp, WriteSet};
use pushrail_machine::{BatchResponses, invariants, query};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::{Destination, PreviousCredential};
use pushrail_model::ids::{LogIndex, RouteNo};
use pushrail_model::outcome::{Cause, FailureClass};
use pushrail_model::response::{Rejection, Response};
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::golden::{assert_golden, command_name, single_command_batch};
use crate::samples;
use crate::test_machine::TestMachine;
use crate::upkeep::run_upkeep;

/// The tables that this file's test state must fill, because the golden tests in `golden.rs` may leave them empty.
pub(super) const TABLES: [Table; 5] = [
    Table::FormerRoutes,
    Table::FormerDestinations,
    Table::Removals,
    Table::Changes,
    Table::ChangesByTime,
];

fn acme_tenant(machine: &TestMachine) -> Tenant {
    query::config::tenant(&machine.store, &"acme".parse().unwrap())
        .unwrap()
        .unwrap()
}

fn destination(machine: &TestMachine, name: &str) -> Destination {
    query::config::destination(&machine.store, &acme_tenant(machine), &name.parse().unwrap())
        .unwrap()
        .unwrap()
}

fn publish(machine: &mut TestMachine) -> DeliveryKey {
    let tenant = acme_tenant(machine);
    let event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    machine.run(samples::accept_events(&tenant, vec![event]));
    let (tenant, id) = *machine.events.last().unwrap();
    let explained = query::event::load_with_delivery_history(&machine.store, tenant, id, usize::MAX)
        .unwrap()
        .unwrap();
    explained.deliveries[0].key
}

/// Returns a test state in which every settings command has been applied.
fn machine_with_settings_changes() -> TestMachine {
    let mut machine = TestMachine::new();
    let run = |machine: &mut TestMachine, command| {
        let response = machine.run(samples::with_actor(command, "ann"));
        assert!(!matches!(response, Response::Rejected(_)), "{response:?}");
    };
    run(&mut machine, samples::tenant("acme", "r1"));
    run(&mut machine, samples::tenant("globex", "r1"));
    for name in ["hook", "bill"] {
        run(&mut machine, samples::destination("acme", name, "r1"));
        run(&mut machine, samples::route("acme", name, "**", name, "r1"));
    }
    run(
        &mut machine,
        Command::UpdateTenant(UpdateTenant {
            id: "acme".parse().unwrap(),
            description: "ours".to_owned(),
            retention: Retention {
                events: Some(Span(7 * Span::DAY.0)),
                ..Retention::default()
            },
            quota: Default::default(),
            version: 1,
            request_id: "u1".to_owned(),
            content_hash: 1,
            actor: None,
            recipients: Vec::new(),
            profile: Default::default(),
        }),
    );
    let mut spec = destination(&machine, "hook").spec;
    spec.concurrency = 2;
    run(
        &mut machine,
        Command::UpdateDestination(UpdateDestination {
            tenant: "acme".parse().unwrap(),
            id: "hook".parse().unwrap(),
            spec,
            version: 1,
            request_id: "u2".to_owned(),
            content_hash: 2,
            actor: None,
        }),
    );
    run(
        &mut machine,
        Command::UpdateRoute(UpdateRoute {
            tenant: "acme".parse().unwrap(),
            id: "bill".parse().unwrap(),
            patterns: "order.*".parse().unwrap(),
            disabled: false,
            destination: "bill".parse().unwrap(),
            version: 1,
            request_id: "u3".to_owned(),
            content_hash: u128::MAX,
            actor: None,
            filter: String::new(),
        }),
    );
    for desired in [DesiredState::Paused, DesiredState::Active] {
        run(
            &mut machine,
            Command::SetDestinationState(SetDestinationState {
                tenant: "acme".parse().unwrap(),
                destination: "hook".parse().unwrap(),
                desired,
                request_id: "p1".to_owned(),
                actor: None,
            }),
        );
    }
    machine.time = machine.time.plus(Span::HOUR);
    rotate_and_rewrap(&mut machine, run);
    remove_objects(&mut machine, run);
    // Advance by a day, so that the stored results of the first hour's requests expire.
    machine.time = machine.time.plus(Span::DAY);
    run_upkeep(&mut machine);
    machine
}

fn rotate_and_rewrap(machine: &mut TestMachine, run: impl Fn(&mut TestMachine, Command)) {
    for name in ["second", "third"] {
        run(
            machine,
            Command::RotateCredential(RotateCredential {
                tenant: "acme".parse().unwrap(),
                id: "hook".parse().unwrap(),
                credential: Bytes::copy_from_slice(name.as_bytes()),
                certificate_expires: None,
                keeps_secret: false,
                overlap: Span::DAY,
                version: 0,
                request_id: name.to_owned(),
                actor: None,
            }),
        );
    }
    let hook = destination(machine, "hook");
    run(
        machine,
        Command::RewrapCredentials(RewrapCredentials {
            credentials: vec![RewrappedCredential {
                partition: Partition::for_tenant(&acme_tenant(machine).id),
                tenant: acme_tenant(machine).number,
                destination: hook.number,
                revision: hook.credential_revision,
                credential: Bytes::from_static(b"sealed"),
                previous: vec![PreviousCredential {
                    credential: Bytes::from_static(b"sealed too"),
                    until: hook.previous[0].until,
                }],
            }],
        }),
    );
}

fn remove_objects(machine: &mut TestMachine, run: impl Fn(&mut TestMachine, Command)) {
    let key = publish(machine);
    let failed = samples::failed_outcome(FailureClass::Permanent, Cause::Auth);
    let attempt = samples::attempt(
        &machine.store,
        key,
        machine.time,
        failed,
        Verdict::DeadLetter(DeathReason::Permanent),
    );
    run(machine, samples::record_attempts(vec![attempt]));
    run(
        machine,
        Command::StartReplay(StartReplay {
            tenant: "acme".parse().unwrap(),
            request_id: "again".to_owned(),
            deliveries: vec![key],
            content_hash: 4,
            actor: None,
            by_destination: false,
            scope: Default::default(),
            retransform: false,
            refilter: false,
            working_key: None,
        }),
    );
    run(
        machine,
        Command::RemoveRoute(RemoveRoute {
            tenant: "acme".parse().unwrap(),
            id: "bill".parse().unwrap(),
            version: 2,
            request_id: "x1".to_owned(),
            actor: None,
        }),
    );
    for (index, name) in ["bill", "hook"].into_iter().enumerate() {
        run(
            machine,
            Command::RemoveDestination(RemoveDestination {
                tenant: "acme".parse().unwrap(),
                id: name.parse().unwrap(),
                version: 0,
                request_id: format!("x{}", index + 2),
                actor: None,
            }),
        );
        // Cancel the deliveries of only the first removed destination, so that the second one keeps its open
        // deliveries.
        if let (0, Some(step)) = (
            index,
            query::removals::next_destination_steps(&machine.store, 1)
                .unwrap()
                .pop(),
        ) {
            run(machine, Command::CancelDeliveries(step));
        }
    }
    run(
        machine,
        Command::RemoveTenant(RemoveTenant {
            id: "globex".parse().unwrap(),
            version: 1,
            request_id: "x4".to_owned(),
            actor: None,
        }),
    );
}

#[test]
fn settings_command_encoding_is_stable() {
    let machine = machine_with_settings_changes();
    let mut kinds = Vec::new();
    let commands = machine
        .entries
        .iter()
        .flat_map(|entry| &entry.batches)
        .flat_map(|batch| &batch.commands);
    for command in commands {
        let name = command_name(command);
        let index = kinds.iter().filter(|kind| **kind == name).count();
        kinds.push(name);
        let batch = single_command_batch(command.clone());

        let kept = assert_golden(&format!("settings-{name}-{index}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
    kinds.sort_unstable();
    kinds.dedup();
    assert_eq!(kinds.len(), 17, "{kinds:?}");
}

#[test]
fn settings_response_encoding_is_stable() {
    let kind = "tenant".to_owned();
    let id = "acme".to_owned();
    let responses = BatchResponses {
        index: LogIndex(9),
        responses: vec![
            Response::Advanced {
                rows: 256,
                done: false,
            },
            Response::Advanced { rows: 0, done: true },
            Response::Rejected(Rejection::NotEmpty {
                kind,
                id,
                contents: "2 destinations and 1 routes".to_owned(),
            }),
            Response::Rejected(Rejection::RemovedSince {
                kind: "route".to_owned(),
                id: "all".to_owned(),
            }),
            Response::Route {
                number: RouteNo(7),
                version: 3,
            },
        ],
    };

    let kept = assert_golden("settings-answers.bin", &encode_responses(&responses));

    assert_eq!(decode_responses(kept).unwrap(), responses);
}

#[test]
fn settings_rows_are_stable_and_round_trip() {
    let machine = machine_with_settings_changes();
    let mut actual = Vec::new();
    for (number, table) in (0u8..).zip(Table::ALL) {
        let mut rows = 0;
        machine
            .store
            .scan(table, KeyRange::prefix(&[]), &mut |key, value| {
                actual.put_u8(number);
                actual.put_u32(u32::try_from(key.len()).unwrap());
                actual.put_slice(key);
                actual.put_u32(u32::try_from(value.len()).unwrap());
                actual.put_slice(value);
                rows += 1;
                Ok(ControlFlow::Continue(()))
            })
            .unwrap();
        assert!(rows > 0 || !TABLES.contains(&table), "{table:?} has a row");
    }

    let mut kept = assert_golden("settings-state.bin", &actual);

    let mut changes = Vec::new();
    while kept.has_remaining() {
        let table = Table::ALL[usize::from(kept.get_u8())];
        let length = usize::try_from(kept.get_u32()).unwrap();
        let key = kept.split_to(length).to_vec();
        let length = usize::try_from(kept.get_u32()).unwrap();
        let value = kept.split_to(length);
        changes.push(WriteOp::Put { table, key, value });
    }
    let mut read_back = MemoryStore::default();
    read_back.commit(&WriteSet(changes));
    assert_eq!(invariants::check(&read_back), Ok(()));
    assert_eq!(digest(&read_back).unwrap(), digest(&machine.store).unwrap());
}
