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
use crate::command::clear_fault::clear_script_fault;
use crate::context::ApplyContext;
use crate::keys::{DeadLetterKey, DestinationKey, prefix};
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::requests::RequestResult;
use crate::tables::{self, names, previous_settings};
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
const DEAD_LETTERS_MAX: usize = 10_000;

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
    context: &mut ApplyContext<'_, '_>,
    command: &UpdateDestination,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Destination(&command.id),
        operation: RequestOperation::Update,
        id: &command.request_id,
    };
    if let Some(response) = requests::response_if_repeated(context.txn, &request, command.content_hash)? {
        return Ok(response);
    }
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let named = names::find_destination(context.txn, partition, tenant.number, &command.id)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.id));
    };
    if command.version != destination.version {
        return Ok(reject::version_conflict(destination.version));
    }

    let releases_held = destination.spec.hold_behind_dead && !command.spec.hold_behind_dead;
    let destination_key = DestinationKey {
        partition,
        tenant: tenant.number,
        destination: destination.number,
    };
    let dead = if releases_held {
        dead_letter_keys(context.txn, &destination_key)?
    } else {
        Vec::new()
    };
    if dead.len() > DEAD_LETTERS_MAX {
        let limit = u64::try_from(DEAD_LETTERS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached(
            "dead letters that events may wait behind",
            limit,
        ));
    }

    if context.format >= FORMAT_V3 && destination.spec.settings != command.spec.settings {
        previous_settings::archive_current(context.txn, &destination_key, &destination);
    }
    if destination.spec.transform != command.spec.transform {
        clear_script_fault(context, (partition, tenant.number, destination.number))?;
    }
    let before = changes::destination_snapshot(&destination);
    destination.spec = DestinationSpec {
        kind: destination.spec.kind,
        credential: destination.spec.credential,
        certificate_expires: destination.spec.certificate_expires,
        ..command.spec.clone()
    };
    destination.version += 1;
    context.put_destination(partition, tenant.number, &destination);
    for key in &dead {
        let target = context.require_destination_context(key)?;
        if let Some(delivery) = tables::get(context.txn, key)? {
            lifecycle::advance_ordering_group(context, target, key, &delivery)?;
        }
    }
    let details = ChangeDetails {
        version: destination.version,
        before,
        after: changes::destination_snapshot(&destination),
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), Action::DestinationUpdated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: tenant.number,
        object: destination.number.0,
        version: destination.version,
    };
    Ok(requests::store_result(
        context,
        &request,
        command.content_hash,
        result,
    ))
}

/// Returns the keys of a destination's dead letters. It returns at most `DEAD_LETTERS_MAX + 1`, so that the caller can
/// tell whether the limit is exceeded.
fn dead_letter_keys(
    read: &dyn StoreReader,
    destination_key: &DestinationKey,
) -> Result<Vec<DeliveryKey>, StoreError> {
    let destination_prefix = prefix(&[
        &destination_key.partition,
        &destination_key.tenant,
        &destination_key.destination,
    ]);
    let mut dead = Vec::new();
    tables::scan_keys(
        read,
        KeyRange::prefix(&destination_prefix),
        |letter: DeadLetterKey| {
            dead.push(DeliveryKey {
                partition: letter.partition,
                tenant: letter.tenant,
                destination: letter.destination,
                seq: letter.seq,
            });
            Ok(tables::continue_if(dead.len() <= DEAD_LETTERS_MAX))
        },
    )?;
    Ok(dead)
}
