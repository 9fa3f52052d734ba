//! The `pushrail.v1.Deliveries` service, which lists deliveries and resends them, either individually (`selected`) or
//! in bulk (`replays`, `recover` and `backfill`).

mod backfill;
mod recover;
mod replays;
pub(super) mod selected;

use std::collections::HashMap;

use pushrail_api::v1;
use pushrail_api::v1::deliveries_server;
use pushrail_api::v1::{
    CountReplayRequest, CountReplayResponse, ListDeliveriesRequest, ListDeliveriesResponse,
    ReplayDeliveriesRequest, ReplayDeliveriesResponse, RetryAllDeliveriesRequest, RetryAllDeliveriesResponse,
    RetryDeliveriesRequest, RetryDeliveriesResponse,
};
use pushrail_machine::query::config;
use pushrail_machine::query::deliveries::{self, DeliveryStatus, ListedDelivery};
use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::store::{Direction, StoreError, StoreReader};
use pushrail_model::ids::{DeliveryId, DestinationId, DestinationNo, EventId, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use tonic::Request;

use crate::convert;
use crate::grpc::page::PageRequest;
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::{filter, service};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;

service!(
    /// Lists deliveries and sends them again.
    DeliveriesService
);

#[tonic::async_trait]
impl deliveries_server::Deliveries for DeliveriesService {
    async fn list(&self, request: Request<ListDeliveriesRequest>) -> RpcResult<ListDeliveriesResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn retry(&self, request: Request<RetryDeliveriesRequest>) -> RpcResult<RetryDeliveriesResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(selected::retry).await
    }

    async fn retry_all(
        &self,
        request: Request<RetryAllDeliveriesRequest>,
    ) -> RpcResult<RetryAllDeliveriesResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(replays::start_retry_all_job).await
    }

    async fn count_replay(&self, request: Request<CountReplayRequest>) -> RpcResult<CountReplayResponse> {
        read_result_to_response(replays::count(&self.operations, request.into_inner()).await)
    }

    async fn replay(&self, request: Request<ReplayDeliveriesRequest>) -> RpcResult<ReplayDeliveriesResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(replays::start).await
    }

    async fn recover(
        &self,
        request: Request<v1::RecoverDeliveriesRequest>,
    ) -> RpcResult<v1::RecoverDeliveriesResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(recover::start).await
    }

    async fn count_backfill(
        &self,
        request: Request<v1::CountBackfillRequest>,
    ) -> RpcResult<v1::CountBackfillResponse> {
        read_result_to_response(backfill::count(&self.operations, request.into_inner()).await)
    }

    async fn backfill(
        &self,
        request: Request<v1::BackfillDeliveriesRequest>,
    ) -> RpcResult<v1::BackfillDeliveriesResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(backfill::start).await
    }
}

impl DeliveriesService {
    async fn list_page(&self, request: ListDeliveriesRequest) -> Result<ListDeliveriesResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let destination: Option<DestinationId> =
            filter::parse_optional_id("destination", &request.destination)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let direction = filter::parse_direction(request.order)?;
        let (since, until) = filter::parse_time_range(request.since.as_ref(), request.until.as_ref());
        let filter = deliveries::DeliveryFilter {
            destination: None,
            state: parse_state_filter(request.state)?,
            event_type: filter::parse_event_type(&request.event_type)?,
            since,
            until,
        };
        let page_request = parse_page_request(&request)?;
        let rows = page_request.rows;
        let after = page_request.after.clone();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let mut filter = filter.clone();
            if let Some(id) = &destination {
                let Some(destination) = config::current_or_removed_destination(view, tenant, id)? else {
                    return Ok(None);
                };
                filter.destination = Some(destination.number);
            }
            let page = read_deliveries_page(view, tenant, &filter, direction, rows, after.as_deref())?;
            page_to_proto(view, page).map(Some)
        };
        let queried = self.operations.query_tenant(freshness, &tenant, query).await?;
        let (deliveries, next) = queried.value.ok_or(ApiError::NotFound {
            object_type: ObjectType::Destination,
            id: request.destination,
        })?;
        Ok(ListDeliveriesResponse {
            deliveries,
            next_page_token: page_request.next_token(next.as_deref()),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

fn parse_page_request(request: &ListDeliveriesRequest) -> Result<PageRequest, ApiError> {
    let filter = ListDeliveriesRequest {
        page_size: 0,
        page_token: String::new(),
        order: filter::order_or_default(request.order),
        consistency: None,
        ..request.clone()
    };
    PageRequest::parse_for_list_request(request.page_size, &request.page_token, "deliveries", &filter)
}

fn parse_state_filter(number: i32) -> Result<Option<DeliveryStatus>, ApiError> {
    let Ok(state) = v1::DeliveryState::try_from(number) else {
        return Err(ApiError::invalid(
            "state",
            format!("{number} is not a valid state"),
        ));
    };
    Ok(match state {
        v1::DeliveryState::Unspecified => None,
        v1::DeliveryState::Scheduled => Some(DeliveryStatus::Scheduled),
        v1::DeliveryState::Delivered => Some(DeliveryStatus::Delivered),
        v1::DeliveryState::Dead => Some(DeliveryStatus::Dead),
        v1::DeliveryState::Expired => Some(DeliveryStatus::Expired),
        v1::DeliveryState::Discarded => Some(DeliveryStatus::Discarded),
        v1::DeliveryState::Cancelled => Some(DeliveryStatus::Cancelled),
    })
}

/// Reads a whole page of deliveries with a single query, because each additional query would have to search for the
/// bounds of the time range again. The page's size in bytes needs no check, because even a thousand deliveries are far
/// smaller than the largest allowed response.
fn read_deliveries_page(
    view: &dyn StoreReader,
    tenant: &Tenant,
    filter: &deliveries::DeliveryFilter,
    direction: Direction,
    rows: usize,
    after: Option<&[u8]>,
) -> Result<Page<ListedDelivery>, StoreError> {
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let mut budget = PageBudget {
        rows,
        reads: limits::LIST_READS_MAX,
    };
    deliveries::list(view, tenant_key, filter, direction, after, &mut budget)
}

type DeliveriesPage = (Vec<v1::Delivery>, Option<Vec<u8>>);

/// Converts deliveries to API messages with public ids. Each destination is looked up only once.
fn page_to_proto(view: &dyn StoreReader, page: Page<ListedDelivery>) -> Result<DeliveriesPage, StoreError> {
    let mut names: HashMap<DestinationNo, String> = HashMap::new();
    let mut messages = Vec::with_capacity(page.rows.len());
    for found in page.rows {
        let key = found.key;
        if let std::collections::hash_map::Entry::Vacant(vacant) = names.entry(key.destination) {
            let named = config::destination_by_number(view, key.partition, key.tenant, key.destination)?;
            vacant.insert(named.map(|named| named.id.to_string()).unwrap_or_default());
        }
        let id = DeliveryId {
            event: EventId {
                partition: key.partition,
                seq: key.seq,
            },
            destination_index: found.delivery.destination_index,
        };
        let name = names
            .get(&key.destination)
            .map(String::as_str)
            .unwrap_or_default();
        let mut message = convert::delivery_to_proto(id, name, &found.delivery);
        if let Some((event_type, accepted)) = found.event {
            message.event_type = event_type.to_string();
            message.accepted = convert::moment(accepted);
        }
        messages.push(message);
    }
    Ok((messages, page.next))
}

#[cfg(test)]
mod tests;
