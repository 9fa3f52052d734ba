//! Generates random commands that change settings: updates, removals and credential rotations, as users or the leader
//! would issue them. Their versions and request ids are sometimes valid and sometimes stale.

use bytes::Bytes;

use pushrail_machine::command::{
    Command, RemoveDestination, RemoveRoute, RemoveTenant, Rewrap, RewrapCredentials, RotateCredential,
    StartTenantRemoval, UpdateDestination, UpdatePortal, UpdateRoute, UpdateTenant,
};
use pushrail_machine::query;
use pushrail_model::destination::Destination;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;

use crate::event_types;
use crate::properties::chance::{DESTINATIONS, Game, Op, PATTERNS, TENANTS, of};
use crate::samples;

impl Game {
    pub(super) fn settings(&mut self, op: Op) {
        match op.what % 12 {
            0 | 1 => self.update(op),
            2..=4 => self.remove(op),
            5..=7 => self.rotate(op),
            8 if op.b.is_multiple_of(3) => self.update_portal(op),
            8 => self.rewrap(op),
            9 if op.a.is_multiple_of(2) => self.change_event_type(op),
            _ => self.cancel(op),
        }
    }

    /// Picks the expected version for a command: usually the object's current version, and sometimes an outdated one.
    fn version(present: Option<u64>, op: Op) -> u64 {
        let present = present.unwrap_or(1);
        if op.d > 200 {
            present.saturating_sub(1)
        } else {
            present
        }
    }

    fn by(&mut self, command: Command, op: Op) {
        let command = match op.c.is_multiple_of(3) {
            true => command,
            false => samples::by(command, of(&["ann", "bob"], op.c)),
        };
        self.gathered.push(command);
    }

    fn request(op: Op) -> String {
        format!("u{}", op.d % 12)
    }

    fn update_portal(&mut self, op: Op) {
        let update = match op.a.is_multiple_of(2) {
            true => crate::portal::branding(),
            false => UpdatePortal {
                logo_reset: true,
                ..UpdatePortal::default()
            },
        };
        let current = query::portal::settings(&self.world.store).unwrap();
        let update = UpdatePortal {
            version: Self::version(Some(current.version), op),
            request_id: Self::request(op),
            ..update
        };
        self.by(Command::UpdatePortal(update), op);
    }

    fn update(&mut self, op: Op) {
        let id = of(&TENANTS, op.a).parse().unwrap();
        let command = match op.c % 3 {
            0 => Command::UpdateTenant(UpdateTenant {
                version: Self::version(self.tenant(op.a).map(|tenant| tenant.version), op),
                id,
                description: format!("words {}", op.d % 4),
                retention: self
                    .tenant(op.a)
                    .map(|tenant| tenant.retention)
                    .unwrap_or_default(),
                quota: Default::default(),
                request_id: Self::request(op),
                content_hash: u128::from(op.d % 4),
                actor: None,
                recipients: Vec::new(),
                profile: Default::default(),
            }),
            1 => {
                let present = self.destination(op.a, op.b);
                let Some(mut spec) = present.as_ref().map(|present| present.spec.clone()) else {
                    return;
                };
                spec.concurrency = u32::from(op.d % 4) + 1;
                Command::UpdateDestination(UpdateDestination {
                    version: Self::version(present.map(|present| present.version), op),
                    tenant: id,
                    id: of(&DESTINATIONS, op.b).parse().unwrap(),
                    spec,
                    request_id: Self::request(op),
                    content_hash: u128::from(op.d % 4),
                    actor: None,
                })
            }
            _ => {
                let route = of(&["hook", "bill", "route-1", "route-2"], op.b).parse().unwrap();
                let present = self
                    .tenant(op.a)
                    .and_then(|tenant| query::config::route(&self.world.store, &tenant, &route).unwrap());
                Command::UpdateRoute(UpdateRoute {
                    version: Self::version(present.map(|present| present.version), op),
                    tenant: id,
                    id: route,
                    patterns: of(&PATTERNS, op.d).parse().unwrap(),
                    disabled: op.d % 4 == 1,
                    destination: of(&DESTINATIONS, op.d).parse().unwrap(),
                    request_id: Self::request(op),
                    content_hash: u128::from(op.d % 4),
                    actor: None,
                    filter: String::new(),
                })
            }
        };
        self.by(command, op);
    }

    fn remove(&mut self, op: Op) {
        let tenant = of(&TENANTS, op.a).parse().unwrap();
        let version = u64::from(op.d % 5).saturating_sub(3);
        let request_id = Self::request(op);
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
                id: of(&DESTINATIONS, op.b).parse().unwrap(),
                version,
                request_id,
                actor: None,
            }),
            _ => Command::RemoveRoute(RemoveRoute {
                tenant,
                id: of(&["hook", "bill", "route-1", "route-2"], op.b).parse().unwrap(),
                version,
                request_id,
                actor: None,
            }),
        };
        self.by(command, op);
    }

    fn rotate(&mut self, op: Op) {
        let command = Command::RotateCredential(RotateCredential {
            tenant: of(&TENANTS, op.a).parse().unwrap(),
            id: of(&DESTINATIONS, op.b).parse().unwrap(),
            credential: Bytes::from(format!("secret {}", op.d)),
            certificate_expires: None,
            overlap: of(&[Span::ZERO, Span::HOUR, Span::DAY, Span::DAY, Span::DAY], op.d),
            version: u64::from(op.c % 7).saturating_sub(5),
            request_id: Self::request(op),
            actor: None,
        });
        self.by(command, op);
    }

    fn change_event_type(&mut self, op: Op) {
        let (name, request_id) = (of(&["order.paid", "order"], op.b), Self::request(op));
        let version = of(&[None, Some(0), Some(0), Some(1), Some(2)], op.c);
        self.gathered.push(match op.a % 3 {
            0 => event_types::remove(name, version.unwrap_or_default(), &request_id),
            _ => event_types::put(name, of(&["", "1", "2"], op.d), version, &request_id),
        });
    }

    fn rewrap(&mut self, op: Op) {
        let Some(destination) = self.destination(op.a, op.b) else {
            return;
        };
        let tenant = self.tenant(op.a).unwrap();
        let Destination {
            number,
            credential_revision,
            mut previous,
            ..
        } = destination;
        previous.truncate(1);
        self.gathered.push(Command::RewrapCredentials(RewrapCredentials {
            credentials: vec![Rewrap {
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
    fn cancel(&mut self, op: Op) {
        let removal = query::removals::tenant_step(&self.world.store).unwrap();
        self.gathered.extend(removal.map(Command::AdvanceTenantRemoval));
        let steps = query::removals::steps(&self.world.store, 8).unwrap();
        if steps.is_empty() {
            return;
        }
        let step = steps[usize::from(op.a) % steps.len()].clone();
        self.gathered.push(Command::CancelDeliveries(step));
    }
}
