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
use crate::operations::Operations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::settings::validator::Validator;

/// A delivery to send again.
#[derive(Clone, Debug)]
struct Chosen {
    key: DeliveryKey,
    id: DeliveryId,
    /// The destination's id, or an empty string if it is not known.
    destination: String,
}

/// Sends an event to its destinations again, or to one of them.
pub(in crate::grpc) async fn replay_event(
    operations: &Operations,
    request: ReplayEventRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<ReplayEventResponse, ApiError> {
    let mut validator = Validator::default();
    let request_id = validator.request_id(request.request_id.clone());
    let tenant: Option<TenantId> = validator.id("tenant", &request.tenant);
    let event: Option<EventId> = validator.id("event", &request.event);
    let (tenant, event) = validator.finish(tenant.zip(event))?;
    let destination: Option<DestinationId> = filter::named("destination", &request.destination)?;

    let mut chosen = of_event(operations, &tenant, event, deadline).await?;
    if let Some(destination) = destination {
        chosen.retain(|one| one.destination == destination.as_str());
        if chosen.is_empty() {
            let why = format!("{event} was not routed to {destination}");
            return Err(ApiError::invalid("destination", why));
        }
    }
    let replay = StartReplay {
        working_key: operations.brought_key(&tenant, event, &request.event_key).await?,
        retransform: request.retransform,
        refilter: request.refilter,
        tenant,
        request_id,
        deliveries: chosen.iter().map(|one| one.key).collect(),
        content_hash: convert::content_hash(&ReplayEventRequest {
            request_id: String::new(),
            event_key: Default::default(),
            ..request
        }),
        actor: Some(actor),
        by_destination: true,
        scope: ReplayScope::Ended,
    };
    let (answers, token) = operations.start_replay(replay, deadline).await?;
    Ok(ReplayEventResponse {
        results: results(chosen, answers),
        token: token.to_string(),
    })
}

/// Immediately retries deliveries that are waiting for a retry.
pub(in crate::grpc) async fn retry(
    operations: &Operations,
    request: RetryDeliveriesRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<RetryDeliveriesResponse, ApiError> {
    let mut validator = Validator::default();
    let request_id = validator.request_id(request.request_id.clone());
    let tenant: Option<TenantId> = validator.id("tenant", &request.tenant);
    let ids = dead_letters::deliveries(&request.deliveries).map_err(|errors| {
        errors
            .into_iter()
            .for_each(|one| validator.reject(&one.field, one.why));
    });
    let (tenant, ids) = validator.finish(tenant.zip(ids.ok()))?;
    let keys = operations.delivery_keys(&tenant, ids.clone(), deadline).await?;
    let chosen = ids.into_iter().zip(keys).map(|(id, key)| (key, id)).collect();
    let chosen = with_names(operations, &tenant, chosen, deadline).await?;

    let replay = StartReplay {
        tenant,
        request_id,
        deliveries: chosen.iter().map(|one| one.key).collect(),
        content_hash: convert::content_hash(&RetryDeliveriesRequest {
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
    let (answers, token) = operations.start_replay(replay, deadline).await?;
    Ok(RetryDeliveriesResponse {
        results: results(chosen, answers),
        token: token.to_string(),
    })
}

/// Returns the deliveries of an event. If this node does not have the event, it may not have applied it yet, so the
/// read is repeated as a linearizable read.
async fn of_event(
    operations: &Operations,
    tenant: &TenantId,
    event: EventId,
    deadline: Instant,
) -> Result<Vec<Chosen>, ApiError> {
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        if Partition::for_tenant(&tenant.id) != event.partition {
            return Ok(None);
        }
        let Some(keys) = event::find_delivery_keys(view, tenant.number, event)? else {
            return Ok(None);
        };
        let chosen = (0..).zip(keys).map(|(place, key)| {
            (
                key,
                DeliveryId {
                    event,
                    destination_index: place,
                },
            )
        });
        named(view, chosen.collect()).map(Some)
    };
    let local = operations.query_tenant_by(Freshness::Local, deadline, tenant, query);
    let mut found = local.await?.value;
    if found.is_none() {
        let linearizable = operations.query_tenant_by(Freshness::Linearizable, deadline, tenant, query);
        found = linearizable.await?.value;
    }
    found.ok_or_else(|| ApiError::NotFound {
        object_type: ObjectType::Event,
        id: event.to_string(),
    })
}

async fn with_names(
    operations: &Operations,
    tenant: &TenantId,
    chosen: Vec<(DeliveryKey, DeliveryId)>,
    deadline: Instant,
) -> Result<Vec<Chosen>, ApiError> {
    let query = move |view: &dyn StoreReader, _: &Tenant| named(view, chosen.clone());
    let found = operations.query_tenant_by(Freshness::Local, deadline, tenant, query);
    Ok(found.await?.value)
}

/// Adds the destination's id to each delivery. Each destination is looked up only once.
fn named(view: &dyn StoreReader, chosen: Vec<(DeliveryKey, DeliveryId)>) -> Result<Vec<Chosen>, StoreError> {
    let mut names: HashMap<DestinationNo, String> = HashMap::new();
    let mut with_names = Vec::with_capacity(chosen.len());
    for (key, id) in chosen {
        let destination = match names.get(&key.destination) {
            Some(name) => name.clone(),
            None => {
                let found = config::destination_by_number(view, key.partition, key.tenant, key.destination)?;
                let name = found.map(|found| found.id.to_string()).unwrap_or_default();
                names.insert(key.destination, name.clone());
                name
            }
        };
        with_names.push(Chosen { key, id, destination });
    }
    Ok(with_names)
}

fn results(chosen: Vec<Chosen>, answers: Vec<ReplayOutcome>) -> Vec<DeliveryResult> {
    let results = chosen
        .into_iter()
        .zip(answers)
        .map(|(one, answer)| DeliveryResult {
            delivery: one.id.to_string(),
            destination: one.destination,
            outcome: i32::from(outcome(answer)),
        });
    results.collect()
}

fn outcome(answer: ReplayOutcome) -> Outcome {
    match answer {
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
