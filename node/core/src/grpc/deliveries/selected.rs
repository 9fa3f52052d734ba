//! Resends selected deliveries: either an event's deliveries, whatever their state, or deliveries that are waiting for
//! a retry.

use std::collections::HashMap;

use pushrail_api::v1::delivery_result::Outcome;
use pushrail_api::v1::{
    DeliveryResult, ReplayEventRequest, ReplayEventResponse, RetryDeliveriesRequest, RetryDeliveriesResponse,
};
use pushrail_machine::command::StartReplay;
use pushrail_machine::query::{config, event};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{DeliveryId, DestinationId, DestinationNo, EventId, TenantId};
use pushrail_model::replay::{ReplayOutcome, ReplayScope};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::grpc::{dead_letters, filter};
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::settings::validator::FieldValidator;

/// A delivery to send again.
#[derive(Clone, Debug)]
struct SelectedDelivery {
    key: DeliveryKey,
    id: DeliveryId,
    /// The destination's id, or an empty string if it is not known.
    destination: String,
}

/// Sends an event to its destinations again, or to one of them.
pub(in crate::grpc) async fn replay_event(
    operations: &ApiOperations,
    request: ReplayEventRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<ReplayEventResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id.clone());
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let event: Option<EventId> = validator.parse_id("event", &request.event);
    let (tenant, event) = validator.into_result(tenant.zip(event))?;
    let destination: Option<DestinationId> = filter::parse_optional_id("destination", &request.destination)?;

    let mut selected = find_event_deliveries(operations, &tenant, event, deadline).await?;
    if let Some(destination) = destination {
        selected.retain(|delivery| delivery.destination == destination.as_str());
        if selected.is_empty() {
            let reason = format!("{event} was not routed to {destination}");
            return Err(ApiError::invalid("destination", reason));
        }
    }
    let replay = StartReplay {
        working_key: operations
            .verify_and_seal_event_key(&tenant, event, &request.event_key)
            .await?,
        retransform: request.retransform,
        refilter: request.refilter,
        tenant,
        request_id,
        deliveries: selected.iter().map(|delivery| delivery.key).collect(),
        content_hash: convert::request_content_hash(&ReplayEventRequest {
            request_id: String::new(),
            event_key: Default::default(),
            ..request
        }),
        actor: Some(actor),
        by_destination: true,
        scope: ReplayScope::Ended,
    };
    let (responses, token) = operations.start_replay(replay, deadline).await?;
    Ok(ReplayEventResponse {
        results: results_to_proto(selected, responses),
        token: token.to_string(),
    })
}

/// Immediately retries deliveries that are waiting for a retry.
pub(in crate::grpc) async fn retry(
    operations: &ApiOperations,
    request: RetryDeliveriesRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<RetryDeliveriesResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id.clone());
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let ids = dead_letters::parse_delivery_ids(&request.deliveries).map_err(|errors| {
        errors
            .into_iter()
            .for_each(|error| validator.add_error(&error.field, error.reason));
    });
    let (tenant, ids) = validator.into_result(tenant.zip(ids.ok()))?;
    let keys = operations
        .look_up_delivery_keys(&tenant, ids.clone(), deadline)
        .await?;
    let selected = ids.into_iter().zip(keys).map(|(id, key)| (key, id)).collect();
    let selected = query_destination_ids(operations, &tenant, selected, deadline).await?;

    let replay = StartReplay {
        tenant,
        request_id,
        deliveries: selected.iter().map(|error| error.key).collect(),
        content_hash: convert::request_content_hash(&RetryDeliveriesRequest {
            request_id: String::new(),
            ..request
        }),
        actor: Some(actor),
        by_destination: true,
        scope: ReplayScope::Waiting,
        retransform: false,
        refilter: false,
        working_key: None,
    };
    let (responses, token) = operations.start_replay(replay, deadline).await?;
    Ok(RetryDeliveriesResponse {
        results: results_to_proto(selected, responses),
        token: token.to_string(),
    })
}

/// Returns the deliveries of an event. If this node does not have the event, it may not have applied it yet, so the
/// read is repeated as a linearizable read.
async fn find_event_deliveries(
    operations: &ApiOperations,
    tenant: &TenantId,
    event: EventId,
    deadline: Instant,
) -> Result<Vec<SelectedDelivery>, ApiError> {
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        if Partition::for_tenant(&tenant.id) != event.partition {
            return Ok(None);
        }
        let Some(keys) = event::find_delivery_keys(view, tenant.number, event)? else {
            return Ok(None);
        };
        let selected = (0..).zip(keys).map(|(index, key)| {
            (
                key,
                DeliveryId {
                    event,
                    destination_index: index,
                },
            )
        });
        add_destination_ids(view, selected.collect()).map(Some)
    };
    let local = operations.query_tenant_until(Freshness::Local, deadline, tenant, query);
    let mut found = local.await?.value;
    if found.is_none() {
        let linearizable = operations.query_tenant_until(Freshness::Linearizable, deadline, tenant, query);
        found = linearizable.await?.value;
    }
    found.ok_or_else(|| ApiError::NotFound {
        object_type: ObjectType::Event,
        id: event.to_string(),
    })
}

async fn query_destination_ids(
    operations: &ApiOperations,
    tenant: &TenantId,
    selected: Vec<(DeliveryKey, DeliveryId)>,
    deadline: Instant,
) -> Result<Vec<SelectedDelivery>, ApiError> {
    let query = move |view: &dyn StoreReader, _: &Tenant| add_destination_ids(view, selected.clone());
    let found = operations.query_tenant_until(Freshness::Local, deadline, tenant, query);
    Ok(found.await?.value)
}

/// Adds the destination's id to each delivery. Each destination is looked up only once.
fn add_destination_ids(
    view: &dyn StoreReader,
    selected: Vec<(DeliveryKey, DeliveryId)>,
) -> Result<Vec<SelectedDelivery>, StoreError> {
    let mut names: HashMap<DestinationNo, String> = HashMap::new();
    let mut with_names = Vec::with_capacity(selected.len());
    for (key, id) in selected {
        let destination = match names.get(&key.destination) {
            Some(name) => name.clone(),
            None => {
                let found = config::destination_by_number(view, key.partition, key.tenant, key.destination)?;
                let name = found.map(|found| found.id.to_string()).unwrap_or_default();
                names.insert(key.destination, name.clone());
                name
            }
        };
        with_names.push(SelectedDelivery { key, id, destination });
    }
    Ok(with_names)
}

fn results_to_proto(selected: Vec<SelectedDelivery>, responses: Vec<ReplayOutcome>) -> Vec<DeliveryResult> {
    let results = selected
        .into_iter()
        .zip(responses)
        .map(|(delivery, response)| DeliveryResult {
            delivery: delivery.id.to_string(),
            destination: delivery.destination,
            outcome: i32::from(outcome_to_proto(response)),
        });
    results.collect()
}

fn outcome_to_proto(response: ReplayOutcome) -> Outcome {
    match response {
        ReplayOutcome::Started => Outcome::Started,
        ReplayOutcome::Underway => Outcome::Underway,
        // Only a replay of dead letters returns `NotDead`.
        ReplayOutcome::NotDead | ReplayOutcome::NotWaiting => Outcome::NotWaiting,
        ReplayOutcome::Discarded => Outcome::Discarded,
        ReplayOutcome::DestinationRemoved => Outcome::DestinationRemoved,
        ReplayOutcome::PayloadGone => Outcome::PayloadGone,
        ReplayOutcome::KeyNeeded => Outcome::KeyNeeded,
        ReplayOutcome::Cancelled => Outcome::Cancelled,
        ReplayOutcome::Excluded => Outcome::Excluded,
        ReplayOutcome::Unknown => Outcome::Unknown,
    }
}
