//! `UpdateDestination` replaces a destination's configuration, provided that the destination still has the version that
//! the command expects. The destination type and the credential do not change.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::{DeadLetterKey, DestinationKey, prefix};
use crate::requests::{self, Act, Asked, Object};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::requests::Led;
use crate::tables::{self, former_settings, names};
use crate::{lifecycle, reject};

/// Changes a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateDestination {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id.
    pub id: DestinationId,
    /// The new configuration. Its `kind`, `credential` and `certificate_expires` are ignored.
    pub spec: DestinationSpec,
    /// The expected version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The hash of the caller's request, which a repeated request must match. It is computed before the fields that the
    /// caller omitted are filled in with their current values.
    pub content_hash: u128,
    /// The caller.
    pub actor: Option<Actor>,
}

/// The maximum number of dead letters that a destination may have when an update turns off `hold_behind_dead`. Such an
/// update unblocks the deliveries that wait behind every dead letter, all in one command. At this limit, applying the
/// command takes a few hundred milliseconds.
const LETTERS_MAX: usize = 10_000;

message!(
    UpdateDestination = UpdateDestination {
        tenant,
        id,
        spec,
        version,
        request_id,
        content_hash: (content_hash_high, content_hash_low),
        actor
    }
);

pub(super) fn handle(
    context: &mut Context<'_, '_>,
    command: &UpdateDestination,
) -> Result<Response, StoreError> {
    let asked = Asked {
        tenant: &command.tenant,
        object: Object::Destination(&command.id),
        act: Act::Update,
        id: &command.request_id,
    };
    if let Some(answer) = requests::answer(context.txn, &asked, command.content_hash)? {
        return Ok(answer);
    }
    let Some(tenant) = names::tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let named = names::destination(context.txn, partition, tenant.number, &command.id)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.id));
    };
    if command.version != destination.version {
        return Ok(reject::version_moved(destination.version));
    }

    let lets_go = destination.spec.hold_behind_dead && !command.spec.hold_behind_dead;
    let place = DestinationKey {
        partition,
        tenant: tenant.number,
        destination: destination.number,
    };
    let dead = match lets_go {
        true => held_behind(context.txn, &place)?,
        false => Vec::new(),
    };
    if dead.len() > LETTERS_MAX {
        let limit = u64::try_from(LETTERS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached(
            "dead letters that events may wait behind",
            limit,
        ));
    }

    if context.format >= FORMAT_V3 && destination.spec.settings != command.spec.settings {
        former_settings::keep(context.txn, &place, &destination);
    }
    let before = changes::destination(&destination);
    destination.spec = DestinationSpec {
        kind: destination.spec.kind,
        credential: destination.spec.credential,
        certificate_expires: destination.spec.certificate_expires,
        ..command.spec.clone()
    };
    destination.version += 1;
    context.put_destination(partition, tenant.number, &destination);
    for key in &dead {
        let target = context.target_of_delivery(key)?;
        if let Some(delivery) = tables::get(context.txn, key)? {
            lifecycle::pass_turn(context, target, key, &delivery)?;
        }
    }
    let details = ChangeDetails {
        version: destination.version,
        before,
        after: changes::destination(&destination),
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), Action::DestinationUpdated)
    };
    changes::record(context, command.actor.as_ref(), &command.request_id, details);
    let led = Led {
        tenant: tenant.number,
        object: destination.number.0,
        version: destination.version,
    };
    Ok(requests::carried_out(context, &asked, command.content_hash, led))
}

/// Returns the keys of a destination's dead letters. It returns at most `LETTERS_MAX + 1`, so that the caller can tell
/// whether the limit is exceeded.
fn held_behind(read: &dyn Read, place: &DestinationKey) -> Result<Vec<DeliveryKey>, StoreError> {
    let of_destination = prefix(&[&place.partition, &place.tenant, &place.destination]);
    let mut dead = Vec::new();
    tables::scan_keys(
        read,
        KeyRange::prefix(&of_destination),
        |letter: DeadLetterKey| {
            dead.push(DeliveryKey {
                partition: letter.partition,
                tenant: letter.tenant,
                destination: letter.destination,
                seq: letter.seq,
            });
            Ok(tables::more(dead.len() <= LETTERS_MAX))
        },
    )?;
    Ok(dead)
}
