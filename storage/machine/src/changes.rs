//! The only writer of the change log. A command is not recorded if it has no actor (who made the change). Commands from
//! older versions, for example, have none.

use std::collections::BTreeMap;

use pushrail_model::api_key::ApiKey;
use pushrail_model::change::{Action, Actor, Change, ChangeDetails, ObjectState};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::ids::{DeliveryId, DestinationNo, EventId, TenantId, TenantNo};
use pushrail_model::route::Route;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::context::ApplyContext;
use crate::keys::{ChangeKey, TerminatedString};
use crate::store::StoreError;
use crate::tables::names;

/// Records a change in the change log. Does nothing if the command has no actor.
pub(crate) fn record_change(
    context: &mut ApplyContext<'_, '_>,
    actor: Option<&Actor>,
    request_id: &str,
    details: ChangeDetails,
) {
    let Some(actor) = actor else {
        return;
    };
    let key = ChangeKey {
        partition: Partition::for_tenant(&details.tenant),
        tenant: TerminatedString(details.tenant.clone()),
        at: context.now,
        seq: context.allocate_change_seq(),
    };
    let change = Change {
        at: context.now,
        actor: actor.clone(),
        request_id: request_id.to_owned(),
        details,
        link: None,
    };
    context.change_chain.queue_change(key, change);
}

/// A delivery that the caller selected for a replay, retry or discard.
pub(crate) struct SelectedDelivery {
    /// The storage key.
    pub(crate) key: DeliveryKey,
    /// The public id.
    pub(crate) id: DeliveryId,
}

impl SelectedDelivery {
    /// Derives the public id of the delivery at `key`. `index` is the delivery's index in its event's list of
    /// destinations.
    pub(crate) fn from_key(key: &DeliveryKey, index: u16) -> Self {
        let event = EventId {
            partition: key.partition,
            seq: key.seq,
        };
        Self {
            key: *key,
            id: DeliveryId {
                event,
                destination_index: index,
            },
        }
    }
}

/// Records a replay, retry or discard of selected deliveries in the change log. Each destination gets its own entry, so
/// that the action is found when the change log is filtered by destination.
pub(crate) fn record_change_per_destination(
    context: &mut ApplyContext<'_, '_>,
    actor: Option<&Actor>,
    request_id: &str,
    (tenant, action): (&TenantId, Action),
    selected: &[SelectedDelivery],
    refilter: bool,
) -> Result<(), StoreError> {
    let mut groups: BTreeMap<(TenantNo, DestinationNo), Vec<DeliveryId>> = BTreeMap::new();
    for SelectedDelivery { key, id } in selected {
        groups.entry((key.tenant, key.destination)).or_default().push(*id);
    }
    for ((number, destination), deliveries) in groups {
        let partition = Partition::for_tenant(tenant);
        let object = names::destination_id(context.txn, partition, number, destination)?;
        let details = ChangeDetails {
            count: u64::try_from(deliveries.len()).unwrap_or(u64::MAX),
            deliveries,
            refilter,
            ..ChangeDetails::new(tenant, object.as_str(), action)
        };
        record_change(context, actor, request_id, details);
    }
    Ok(())
}

/// Returns the actor's name, or `fallback` if there is no actor. Commands from older versions carry only a name instead
/// of an actor, and the caller passes that name as `fallback`.
pub(crate) fn actor_name_or<'c>(actor: Option<&'c Actor>, fallback: &'c str) -> &'c str {
    actor.map_or(fallback, |actor| actor.name.as_str())
}

/// Returns a snapshot of a tenant for the change log.
pub(crate) fn tenant_snapshot(tenant: &Tenant) -> Option<ObjectState> {
    Some(ObjectState::Tenant {
        description: tenant.description.clone(),
        retention: tenant.retention,
        quota: tenant.quota,
        recipients: tenant.recipients.clone(),
        profile: tenant.profile.clone(),
    })
}

/// Returns a snapshot of a destination, without its credential.
pub(crate) fn destination_snapshot(destination: &Destination) -> Option<ObjectState> {
    Some(ObjectState::Destination {
        spec: Box::new(DestinationSpec {
            credential: bytes::Bytes::new(),
            certificate_expires: None,
            ..destination.spec.clone()
        }),
        state: destination.state.clone(),
    })
}

/// Returns a snapshot of an API key, without the hash of its secret.
pub(crate) fn api_key_snapshot(key: &ApiKey) -> Option<ObjectState> {
    Some(ObjectState::ApiKey(Box::new(ApiKey {
        secret_hash: 0,
        ..key.clone()
    })))
}

/// Returns a snapshot of a route for the change log.
pub(crate) fn route_snapshot(route: &Route) -> Option<ObjectState> {
    Some(ObjectState::Route {
        patterns: route.patterns.clone(),
        disabled: route.disabled,
        filter: route.filter.clone(),
        destination: route.destination_id.clone(),
    })
}
