//! The scenario commands for settings: `update tenant acme description=new events=2d version=1`,
//! `update destination acme/hook concurrency=2 version=1`, `update route acme all pattern=order.* to=hook version=1`,
//! `remove tenant acme`, `remove destination acme/hook`, `remove route acme all`,
//! `rotate acme/hook credential=new overlap=24h`, `rewrap acme/hook from=0 credential=sealed` and
//! `cancel acme destination=1`. Each accepts `request=` and `by=`.

use bytes::Bytes;

use pushrail_machine::command::{
    CancelDeliveries, Command, RemoveDestination, RemoveRoute, RemoveTenant, RewrapCredentials,
    RewrappedCredential, RotateCredential, UpdateDestination, UpdateRoute, UpdateTenant,
};
use pushrail_machine::query;
use pushrail_model::destination::Destination;
use pushrail_model::ids::DestinationNo;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;

use crate::samples;
use crate::script::LineArgs;
use crate::test_machine::TestMachine;

pub(super) fn parse_command(machine: &TestMachine, args: &LineArgs<'_>) -> Command {
    match (args.positional(0), args.positional(1)) {
        ("update", object_kind) => update_command(object_kind, args),
        ("remove", object_kind) => remove_command(object_kind, args),
        ("rotate", name) => {
            let (tenant, id) = name.split_once('/').unwrap();
            Command::RotateCredential(RotateCredential {
                tenant: tenant.parse().unwrap(),
                id: id.parse().unwrap(),
                credential: Bytes::copy_from_slice(args.named["credential"].as_bytes()),
                certificate_expires: None,
                keeps_secret: false,
                overlap: args.span("overlap").unwrap_or(Span::ZERO),
                version: args.number("version").unwrap_or(0),
                request_id: args.request_id().to_owned(),
                actor: None,
            })
        }
        ("rewrap", name) => {
            let (tenant, destination) = resolve_destination(machine, name);
            Command::RewrapCredentials(RewrapCredentials {
                credentials: vec![RewrappedCredential {
                    partition: Partition::for_tenant(&tenant.id),
                    tenant: tenant.number,
                    destination: destination.number,
                    revision: args.required_u64("from"),
                    credential: Bytes::copy_from_slice(args.named["credential"].as_bytes()),
                    previous: Vec::new(),
                }],
            })
        }
        ("cancel", tenant) => {
            let tenant = query::config::tenant(&machine.store, &tenant.parse().unwrap())
                .unwrap()
                .unwrap();
            Command::CancelDeliveries(CancelDeliveries {
                partition: Partition::for_tenant(&tenant.id),
                tenant: tenant.number,
                destination: DestinationNo(u32::try_from(args.required_u64("destination")).unwrap()),
            })
        }
        (other, _) => panic!("no such command: {other}"),
    }
}

fn update_command(object_kind: &str, args: &LineArgs<'_>) -> Command {
    let version = args.required_u64("version");
    let request_id = args.request_id().to_owned();
    match object_kind {
        "tenant" => Command::UpdateTenant(UpdateTenant {
            id: args.positional(2).parse().unwrap(),
            description: args.text("description"),
            retention: args.retention(),
            quota: Default::default(),
            version,
            request_id,
            content_hash: hash_arguments(args),
            actor: None,
            recipients: Vec::new(),
            profile: Default::default(),
        }),
        "destination" => {
            let (tenant, id) = args.positional(2).split_once('/').unwrap();
            let Command::PutDestination(put) = samples::destination(tenant, id, "") else {
                panic!("a destination is put");
            };
            let mut spec = put.spec;
            spec.credential = Bytes::from_static(b"not looked at");
            spec.concurrency = u32::try_from(args.required_u64("concurrency")).unwrap();
            Command::UpdateDestination(UpdateDestination {
                tenant: put.tenant,
                id: put.id,
                spec,
                version,
                request_id,
                content_hash: hash_arguments(args),
                actor: None,
            })
        }
        "route" => Command::UpdateRoute(UpdateRoute {
            tenant: args.positional(2).parse().unwrap(),
            id: args.positional(3).parse().unwrap(),
            patterns: args.named["pattern"].parse().unwrap(),
            disabled: false,
            destination: args.named["to"].parse().unwrap(),
            version,
            request_id,
            content_hash: hash_arguments(args),
            actor: None,
            filter: String::new(),
        }),
        other => panic!("update {other}"),
    }
}

/// Hashes a line's named arguments as the request's content. `version`, `request` and `by` are left out, because they
/// are not part of the content.
fn hash_arguments(args: &LineArgs<'_>) -> u128 {
    let other = |name: &&str| !["version", "request", "by"].contains(name);
    let content = args.named.iter().filter(|(name, _)| other(name));
    let content: Vec<&str> = content.flat_map(|(name, value)| [*name, *value]).collect();
    samples::content_hash(&content)
}

fn remove_command(object_kind: &str, args: &LineArgs<'_>) -> Command {
    let version = args.number("version").unwrap_or(0);
    let request_id = args.request_id().to_owned();
    match object_kind {
        "tenant" => Command::RemoveTenant(RemoveTenant {
            id: args.positional(2).parse().unwrap(),
            version,
            request_id,
            actor: None,
        }),
        "destination" => {
            let (tenant, id) = args.positional(2).split_once('/').unwrap();
            Command::RemoveDestination(RemoveDestination {
                tenant: tenant.parse().unwrap(),
                id: id.parse().unwrap(),
                version,
                request_id,
                actor: None,
            })
        }
        "route" => Command::RemoveRoute(RemoveRoute {
            tenant: args.positional(2).parse().unwrap(),
            id: args.positional(3).parse().unwrap(),
            version,
            request_id,
            actor: None,
        }),
        other => panic!("remove {other}"),
    }
}

fn resolve_destination(machine: &TestMachine, name: &str) -> (Tenant, Destination) {
    let (tenant, destination) = name.split_once('/').unwrap();
    let tenant = query::config::tenant(&machine.store, &tenant.parse().unwrap())
        .unwrap()
        .unwrap();
    let destination = query::config::destination(&machine.store, &tenant, &destination.parse().unwrap());
    (tenant, destination.unwrap().unwrap())
}
