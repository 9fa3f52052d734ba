//! The `pushrail.v1.Events` service, which lists, retrieves and replays events, explains their deliveries, and erases
//! their payloads.

pub(super) mod explain;
mod list;

use pushrail_api::v1::events_server;
use pushrail_api::v1::{
    ExplainEventRequest, ExplainEventResponse, ExpungeEventRequest, ExpungeEventResponse, GetEventRequest,
    GetEventResponse, ListEventsRequest, ListEventsResponse, ReplayEventRequest, ReplayEventResponse,
};
use pushrail_machine::query::events::find::{self, TenantLookup};
use pushrail_machine::query::{self, assignment, config, counts, event};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination::Destination;
use pushrail_model::ids::{EventId, TenantId};
use pushrail_model::route::Route;
use pushrail_model::search;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::view::Freshness;
use tonic::Request;

use crate::convert;
use crate::delivery::waits::{self, ATTEMPTS_READ_MAX, Wait};
use crate::grpc::deliveries::selected;
use crate::grpc::events::explain::{DestinationContext, ExplainInput};
use crate::grpc::request_heads::RequestReconstructor;
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::{caller, deadline, filter, service};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::status;
use crate::operations::{ApiOperations, parse};

service!(
    /// Lists, reads, explains and replays events.
    EventsService
);

#[tonic::async_trait]
impl events_server::Events for EventsService {
    async fn list(&self, request: Request<ListEventsRequest>) -> RpcResult<ListEventsResponse> {
        let wait = list::parse_long_poll_timeout(request.get_ref()).map_err(status::from_read_error)?;
        let until = deadline::call_deadline_with_timeout(&request, wait);
        read_result_to_response(
            list::list_or_wait_for_events(&self.operations, request.get_ref(), until).await,
        )
    }

    async fn expunge(&self, request: Request<ExpungeEventRequest>) -> RpcResult<ExpungeEventResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(ApiOperations::expunge_event).await
    }

    async fn get(&self, request: Request<GetEventRequest>) -> RpcResult<GetEventResponse> {
        let own_tenant = caller::tenant_scope(&request);
        read_result_to_response(self.find_event(request.into_inner(), own_tenant).await)
    }

    async fn explain(&self, request: Request<ExplainEventRequest>) -> RpcResult<ExplainEventResponse> {
        let own_tenant = caller::tenant_scope(&request);
        read_result_to_response(self.explain_event(request.into_inner(), own_tenant).await)
    }

    async fn replay(&self, request: Request<ReplayEventRequest>) -> RpcResult<ReplayEventResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(selected::replay_event).await
    }
}

impl EventsService {
    /// Returns the tenant and the event that a request names. If the request has no tenant, the event is looked up in
    /// `own_tenant`, the tenant to which the caller is limited. If `own_tenant` is `None`, all tenants are searched.
    ///
    /// Invariant: if the caller is limited to one tenant, no other tenant is searched. Neither the response nor its
    /// timing can therefore reveal whether another tenant has the event.
    async fn resolve_event(
        &self,
        (tenant, event): (&str, &str),
        own_tenant: Option<TenantId>,
        freshness: Freshness,
    ) -> Result<(TenantId, EventId), ApiError> {
        let named: Option<TenantId> = filter::parse_optional_id("tenant", tenant)?;
        let id: EventId = search::extract_event_id(event).map_or_else(|| parse::id("event", event), Ok)?;
        if let Some(tenant) = named.or(own_tenant) {
            return Ok((tenant, id));
        }
        let probe = move |view: &dyn StoreReader| find::find_tenant(view, id);
        match self.operations.query(freshness, probe).await?.value {
            TenantLookup::Tenant(tenant) => Ok((tenant, id)),
            TenantLookup::Missing => Err(not_found_error(id)),
            TenantLookup::TooManyTenants => Err(ApiError::invalid(
                "tenant",
                "required, because this cluster has too many tenants to search them all",
            )),
        }
    }

    async fn find_event(
        &self,
        request: GetEventRequest,
        own_tenant: Option<TenantId>,
    ) -> Result<GetEventResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let named = (request.tenant.as_str(), request.event.as_str());
        let (tenant, id) = self.resolve_event(named, own_tenant, freshness).await?;
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            if may_belong_to_tenant(tenant, id) {
                event::event(view, tenant.number, id)
            } else {
                Ok(None)
            }
        };
        let queried = self.operations.query_tenant(freshness, &tenant, query).await?;
        let found = queried.value.ok_or_else(|| not_found_error(id))?;
        let payload =
            convert::payload_for_response(&found.new.payload).ok_or_else(|| unreadable_event_error(id))?;
        Ok(GetEventResponse {
            event: Some(convert::event_to_proto(&tenant, &found, payload)),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn explain_event(
        &self,
        request: ExplainEventRequest,
        own_tenant: Option<TenantId>,
    ) -> Result<ExplainEventResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let named = (request.tenant.as_str(), request.event.as_str());
        let (tenant, id) = self.resolve_event(named, own_tenant, freshness).await?;
        // Take the current time from the lease, because the time stored in the state advances only with writes.
        let state_now = self.operations.replica().lease().state_time_now();
        let query =
            move |view: &dyn StoreReader, tenant: &Tenant| read_explain_input(view, tenant, id, state_now);
        let queried = self.operations.query_tenant(freshness, &tenant, query).await?;
        let mut input = queried.value.ok_or_else(|| not_found_error(id))?;
        for (delivery, context) in input.explained.deliveries.iter().zip(&mut input.contexts) {
            context.locked = self
                .operations
                .decryption_error(&tenant, &delivery.destination)
                .unwrap_or_default();
        }
        let mut explanation = explain::explain(&tenant, &input);
        explanation.applied = queried.token.to_string();
        explanation.age = queried.age.and_then(convert::length);
        Ok(explanation)
    }
}

/// Whether an event id can belong to this tenant. That is possible only if the id encodes the tenant's partition.
fn may_belong_to_tenant(tenant: &Tenant, id: EventId) -> bool {
    Partition::for_tenant(&tenant.id) == id.partition
}

fn unreadable_event_error(id: EventId) -> ApiError {
    ApiError::Unreadable {
        reason: format!("the payload of {id} cannot be decompressed"),
    }
}

fn not_found_error(id: EventId) -> ApiError {
    ApiError::NotFound {
        object_type: ObjectType::Event,
        id: id.to_string(),
    }
}

/// Returns the tenant's routes, plus the earlier versions of any routes that have changed or been deleted since the
/// event was routed.
fn read_route_versions(
    view: &dyn StoreReader,
    tenant: &Tenant,
    event: &pushrail_model::event::Event,
) -> Result<Vec<Route>, StoreError> {
    let mut routes = config::routes(view, tenant)?;
    for decision in &event.new.decisions {
        if !routes.iter().any(|route| route.number == decision.route) {
            routes.extend(config::previous_route_version(view, tenant, decision.route)?);
        }
    }
    Ok(routes)
}

/// Reads the data for an event's explanation from a single view of the state.
fn read_explain_input(
    view: &dyn StoreReader,
    tenant: &Tenant,
    id: EventId,
    state_now: Timestamp,
) -> Result<Option<ExplainInput>, StoreError> {
    if !may_belong_to_tenant(tenant, id) {
        return Ok(None);
    }
    let Some(explained) = event::load_with_delivery_history(view, tenant.number, id, explain::ATTEMPTS_MAX)?
    else {
        return Ok(None);
    };
    let now = query::cluster_time(view)?.max(state_now);
    let attempts_max = ATTEMPTS_READ_MAX.div_ceil(explained.deliveries.len().max(1));
    let mut heads = RequestReconstructor::new(view);
    let contexts = explained
        .deliveries
        .iter()
        .map(|delivery| {
            let requests = heads.for_delivery(&delivery.attempts, &explained.event)?;
            Ok(DestinationContext {
                wait: waits::for_delivery(view, delivery, attempts_max, now)?,
                dead_letter: query::dead_letters::for_delivery(view, &delivery.key)?,
                ..destination_context(view, tenant, &delivery.destination, requests)?
            })
        })
        .collect::<Result<Vec<_>, StoreError>>()?;
    Ok(Some(ExplainInput {
        routes: read_route_versions(view, tenant, &explained.event)?,
        now,
        explained,
        contexts,
    }))
}

/// Reads the details of a destination that an explanation includes.
pub(super) fn destination_context(
    view: &dyn StoreReader,
    tenant: &Tenant,
    destination: &Destination,
    requests: Vec<Option<pushrail_api::v1::RequestHead>>,
) -> Result<DestinationContext, StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    Ok(DestinationContext {
        counts: counts::for_destination(view, partition, tenant.number, destination.number)?,
        ownership: assignment::for_shard(view, destination.shard)?,
        retention: tenant.retention,
        locked: String::new(),
        wait: Wait::default(),
        dead_letter: None,
        requests,
    })
}
