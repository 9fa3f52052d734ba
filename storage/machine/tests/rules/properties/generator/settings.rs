//! Generates random commands that change settings: updates, removals and credential rotations, as users or the leader
//! would issue them. Their versions and request ids are sometimes valid and sometimes stale.

use bytes::Bytes;

use pushrail_machine::command::{
    Command, RemoveDestination, RemoveRoute, RemoveTenant, RewrapCredentials, RewrappedCredential,
    RotateCredential, StartTenantRemoval, UpdateDestination, UpdatePortal, UpdateRoute, UpdateTenant,
};
use pushrail_machine::query;
use pushrail_model::destination::Destination;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;

use crate::event_types;
use crate::properties::generator::{CommandGenerator, DESTINATIONS, PATTERNS, RandomOp, TENANTS, pick};
use crate::samples;

impl CommandGenerator {
    pub(super) fn change_settings(&mut self, op: RandomOp) {
        match op.kind % 12 {
            0 | 1 => self.update_object(op),
            2..=4 => self.remove_object(op),
            5..=7 => self.rotate_credential(op),
            8 if op.b.is_multiple_of(3) => self.update_portal(op),
            8 => self.rewrap_credentials(op),
            9 if op.a.is_multiple_of(2) => self.change_event_type(op),
            _ => self.advance_removals(op),
        }
    }

    /// Picks the expected version for a command: usually the object's current version, and sometimes an outdated one.
    fn pick_version(current: Option<u64>, op: RandomOp) -> u64 {
        let current = current.unwrap_or(1);
        if op.d > 200 {
            current.saturating_sub(1)
        } else {
            current
        }
    }

    fn push_settings_command(&mut self, command: Command, op: RandomOp) {
        let command = if op.c.is_multiple_of(3) {
            command
        } else {
            samples::with_actor(command, pick(&["ann", "bob"], op.c))
        };
        self.gathered.push(command);
    }

    fn pick_request_id(op: RandomOp) -> String {
        format!("u{}", op.d % 12)
    }

    fn update_portal(&mut self, op: RandomOp) {
        let update = if op.a.is_multiple_of(2) {
            crate::portal::full_portal_update()
        } else {
            UpdatePortal {
                logo_reset: true,
                ..UpdatePortal::default()
            }
        };
        let current = query::portal::settings(&self.machine.store).unwrap();
        let update = UpdatePortal {
            version: Self::pick_version(Some(current.version), op),
            request_id: Self::pick_request_id(op),
            ..update
        };
        self.push_settings_command(Command::UpdatePortal(update), op);
    }

    fn update_object(&mut self, op: RandomOp) {
        let id = pick(&TENANTS, op.a).parse().unwrap();
        let command = match op.c % 3 {
            0 => Command::UpdateTenant(UpdateTenant {
                version: Self::pick_version(self.pick_tenant(op.a).map(|tenant| tenant.version), op),
                id,
                description: format!("words {}", op.d % 4),
                retention: self
                    .pick_tenant(op.a)
                    .map(|tenant| tenant.retention)
                    .unwrap_or_default(),
                quota: Default::default(),
                request_id: Self::pick_request_id(op),
                content_hash: u128::from(op.d % 4),
                actor: None,
                recipients: Vec::new(),
                profile: Default::default(),
            }),
            1 => {
                let current = self.pick_destination(op.a, op.b);
                let Some(mut spec) = current.as_ref().map(|current| current.spec.clone()) else {
                    return;
                };
                spec.concurrency = u32::from(op.d % 4) + 1;
                Command::UpdateDestination(UpdateDestination {
                    version: Self::pick_version(current.map(|current| current.version), op),
                    tenant: id,
                    id: pick(&DESTINATIONS, op.b).parse().unwrap(),
                    spec,
                    request_id: Self::pick_request_id(op),
                    content_hash: u128::from(op.d % 4),
                    actor: None,
                })
            }
            _ => {
                let route = pick(&["hook", "bill", "route-1", "route-2"], op.b)
                    .parse()
                    .unwrap();
                let current = self
                    .pick_tenant(op.a)
                    .and_then(|tenant| query::config::route(&self.machine.store, &tenant, &route).unwrap());
                Command::UpdateRoute(UpdateRoute {
                    version: Self::pick_version(current.map(|current| current.version), op),
                    tenant: id,
                    id: route,
                    patterns: pick(&PATTERNS, op.d).parse().unwrap(),
                    disabled: op.d % 4 == 1,
                    destination: pick(&DESTINATIONS, op.d).parse().unwrap(),
                    request_id: Self::pick_request_id(op),
                    content_hash: u128::from(op.d % 4),
                    actor: None,
                    filter: String::new(),
                })
            }
        };
        self.push_settings_command(command, op);
    }

    fn remove_object(&mut self, op: RandomOp) {
        let tenant = pick(&TENANTS, op.a).parse().unwrap();
        let version = u64::from(op.d % 5).saturating_sub(3);
        let request_id = Self::pick_request_id(op);
        let command = match op.c % 5 {
            0 if op.b.is_multiple_of(3) => Command::StartTenantRemoval(StartTenantRemoval {
                id: tenant,
                version,
                erase_payloads: false,
                request_id,
                actor: Default::default(),
            }),
            0 => Command::RemoveTenant(RemoveTenant {
                id: tenant,
                version,
                request_id,
                actor: None,
            }),
            1..=3 => Command::RemoveDestination(RemoveDestination {
                tenant,
                id: pick(&DESTINATIONS, op.b).parse().unwrap(),
                version,
                request_id,
                actor: None,
            }),
            _ => Command::RemoveRoute(RemoveRoute {
                tenant,
                id: pick(&["hook", "bill", "route-1", "route-2"], op.b)
                    .parse()
                    .unwrap(),
                version,
                request_id,
                actor: None,
            }),
        };
        self.push_settings_command(command, op);
    }

    fn rotate_credential(&mut self, op: RandomOp) {
        let command = Command::RotateCredential(RotateCredential {
            tenant: pick(&TENANTS, op.a).parse().unwrap(),
            id: pick(&DESTINATIONS, op.b).parse().unwrap(),
            credential: Bytes::from(format!("secret {}", op.d)),
            certificate_expires: None,
            keeps_secret: false,
            overlap: pick(&[Span::ZERO, Span::HOUR, Span::DAY, Span::DAY, Span::DAY], op.d),
            version: u64::from(op.c % 7).saturating_sub(5),
            request_id: Self::pick_request_id(op),
            actor: None,
        });
        self.push_settings_command(command, op);
    }

    fn change_event_type(&mut self, op: RandomOp) {
        let name = pick(&["order.paid", "order"], op.b);
        let request_id = Self::pick_request_id(op);
        let version = pick(&[None, Some(0), Some(0), Some(1), Some(2)], op.c);
        self.gathered.push(match op.a % 3 {
            0 => event_types::remove_command(name, version.unwrap_or_default(), &request_id),
            _ => event_types::put_command(name, pick(&["", "1", "2"], op.d), version, &request_id),
        });
    }

    fn rewrap_credentials(&mut self, op: RandomOp) {
        let Some(destination) = self.pick_destination(op.a, op.b) else {
            return;
        };
        let tenant = self.pick_tenant(op.a).unwrap();
        let Destination {
            number,
            credential_revision,
            mut previous,
            ..
        } = destination;
        previous.truncate(1);
        self.gathered.push(Command::RewrapCredentials(RewrapCredentials {
            credentials: vec![RewrappedCredential {
                partition: Partition::for_tenant(&tenant.id),
                tenant: tenant.number,
                destination: number,
                revision: credential_revision.saturating_sub(u64::from(op.d > 200)),
                credential: Bytes::from(format!("sealed {}", op.d)),
                previous,
            }],
        }));
    }

    /// Continues the removal of a tenant and cancels the next deliveries of a removed destination, as the leader does.
    fn advance_removals(&mut self, op: RandomOp) {
        let removal = query::removals::next_tenant_step(&self.machine.store).unwrap();
        self.gathered.extend(removal.map(Command::AdvanceTenantRemoval));
        let steps = query::removals::next_destination_steps(&self.machine.store, 8).unwrap();
        if steps.is_empty() {
            return;
        }
        let step = steps[usize::from(op.a) % steps.len()].clone();
        self.gathered.push(Command::CancelDeliveries(step));
    }
}
