//! Retrieves and lists destinations, including their counters, owner and health.

use pushrail_api::v1::{
    Destination, GetDestinationRequest, GetDestinationResponse, ListDestinationsRequest,
    ListDestinationsResponse,
};
use pushrail_machine::query::{assignment, cluster_time, config, counts, health};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination;
use pushrail_model::ids::{DestinationId, TenantId, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::view::QueryResult;

use crate::convert;
use crate::delivery::waits::{self, ATTEMPTS_READ_MAX};
use crate::grpc::destinations::DestinationsService;
use crate::grpc::kinds;
use crate::grpc::page::{PageRequest, truncate_page};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;

/// The matching destinations and, if there may be more, the position of the last one that was read.
type DestinationsPage = (Vec<(Vec<u8>, Destination)>, Option<Vec<u8>>);

/// A destination with its tenant's partition and number.
type TenantDestination<'d> = (Partition, TenantNo, &'d destination::Destination);

impl DestinationsService {
    pub(super) async fn find_destination(
        &self,
        request: GetDestinationRequest,
    ) -> Result<GetDestinationResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let id: DestinationId = parse::id("destination", &request.destination)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let now = self.operations.replica().lease().state_time_now();
        let query =
            move |view: &dyn StoreReader, tenant: &Tenant| match config::destination(view, tenant, &id)? {
                Some(destination) => {
                    let found = destination_to_proto(view, tenant, &destination, now)?;
                    let pacer =
                        waits::estimate_pacer(view, tenant.number, &destination, ATTEMPTS_READ_MAX, now)?;
                    let probing = pacer.is_probing();
                    Ok(Some(Destination { probing, ..found }))
                }
                None => Ok(None),
            };
        let queried = self
            .operations
            .metadata_only()
            .query_tenant(freshness, &tenant, query)
            .await?;
        let destination = queried.value.ok_or(ApiError::NotFound {
            object_type: ObjectType::Destination,
            id: request.destination,
        })?;
        Ok(GetDestinationResponse {
            rules: kinds::response_rules(&destination),
            destination: Some(destination),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    pub(super) async fn list_page(
        &self,
        request: ListDestinationsRequest,
    ) -> Result<ListDestinationsResponse, ApiError> {
        let filter = ListDestinationsRequest {
            page_size: 0,
            page_token: String::new(),
            consistency: None,
            ..request.clone()
        };
        let page_request = PageRequest::parse_for_list_request(
            request.page_size,
            &request.page_token,
            "destinations",
            &filter,
        )?;
        let queried = match request.tenant.as_str() {
            "" => {
                self.list_for_all_tenants(&request, &filter, &page_request)
                    .await?
            }
            _ => self.list_for_tenant(&request, &filter, &page_request).await?,
        };
        let (found, end) = queried.value;
        let (rows, more) = truncate_page(found, page_request.rows, |(_, row)| {
            prost::Message::encoded_len(row)
        });
        let last = rows.last().map(|(cursor, _)| cursor.clone()).filter(|_| more);
        Ok(ListDestinationsResponse {
            next_page_token: page_request.next_token(last.or(end).as_deref()),
            destinations: rows.into_iter().map(|(_, row)| row).collect(),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_for_tenant(
        &self,
        request: &ListDestinationsRequest,
        filter: &ListDestinationsRequest,
        page_request: &PageRequest,
    ) -> Result<QueryResult<DestinationsPage>, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let after: Option<DestinationId> = match page_request.cursor_as_str()? {
            Some(text) => Some(text.parse().map_err(|_| ApiError::PageToken)?),
            None => None,
        };
        let rows = page_request.rows;
        let filter = filter.clone();
        let now = self.operations.replica().lease().state_time_now();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            // Limit the number of destinations that are read. If few of them match the filter, the page ends early.
            let reads = limits::LIST_READS_MAX.max(rows + 1);
            let now = now.max(cluster_time(view)?);
            let read = config::destinations(view, tenant, after.as_ref(), reads)?;
            let end = read.last().filter(|_| read.len() == reads);
            let end = end.map(|last| last.id.as_str().as_bytes().to_vec());
            let partition = Partition::for_tenant(&tenant.id);
            let read = read
                .iter()
                .map(|destination| (partition, tenant.number, destination));
            let mut found = Vec::new();
            for (_, _, destination) in apply_filter(view, &filter, read, now)?.into_iter().take(rows + 1) {
                let row = destination_to_proto(view, tenant, destination, now)?;
                found.push((destination.id.as_str().as_bytes().to_vec(), row));
            }
            Ok((found, end))
        };
        self.operations
            .metadata_only()
            .query_tenant(freshness, &tenant, query)
            .await
    }

    async fn list_for_all_tenants(
        &self,
        request: &ListDestinationsRequest,
        filter: &ListDestinationsRequest,
        page_request: &PageRequest,
    ) -> Result<QueryResult<DestinationsPage>, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let rows = page_request.rows;
        let filter = filter.clone();
        let after = page_request.after.clone();
        let now = self.operations.replica().lease().state_time_now();
        let query = move |view: &dyn StoreReader| {
            let reads = limits::LIST_READS_MAX.max(rows + 1);
            let now = now.max(cluster_time(view)?);
            let (read, end) = config::all_destinations(view, after.as_deref(), reads)?;
            let mut found = Vec::new();
            let mut owner: Option<(Partition, Tenant)> = None;
            let read = read
                .iter()
                .map(|(partition, number, destination)| (*partition, *number, destination));
            for (partition, number, destination) in apply_filter(view, &filter, read, now)? {
                // Destinations are sorted by tenant, so the previous destination's tenant can usually be reused.
                let same = owner
                    .take()
                    .filter(|(at, tenant)| (*at, tenant.number) == (partition, number));
                let tenant = match same {
                    Some((_, tenant)) => tenant,
                    None => match config::tenant_by_number(view, partition, number)? {
                        Some(tenant) => tenant,
                        None => continue,
                    },
                };
                let row = destination_to_proto(view, &tenant, destination, now)?;
                owner = Some((partition, tenant));
                found.push((config::destination_cursor(partition, number, destination), row));
                if found.len() > rows {
                    break;
                }
            }
            Ok((found, end))
        };
        self.operations.metadata_only().query(freshness, query).await
    }
}

/// Returns the destinations that match the filter. Filtering by health is cheap, because most destinations are healthy,
/// and for those only the counters are read.
fn apply_filter<'d>(
    view: &dyn StoreReader,
    filter: &ListDestinationsRequest,
    destinations: impl Iterator<Item = TenantDestination<'d>>,
    now: Timestamp,
) -> Result<Vec<TenantDestination<'d>>, StoreError> {
    let matching =
        destinations.filter(|(_, _, destination)| convert::destination::matches_filter(filter, destination));
    let matching: Vec<_> = matching.collect();
    if filter.health.is_empty() {
        return Ok(matching);
    }
    let health = health::evaluate_all(view, &matching, now)?;
    let selected = matching.into_iter().zip(health).filter(|(_, health)| {
        filter
            .health
            .contains(&convert::health::status_to_proto(*health).into())
    });
    Ok(selected.map(|(destination, _)| destination).collect())
}

/// Converts a destination to its API message, adding its counters, owner and health. `now` must be the current time as
/// estimated from the lease, because the state's clock advances only with writes.
pub(super) fn destination_to_proto(
    view: &dyn StoreReader,
    tenant: &Tenant,
    destination: &destination::Destination,
    now: Timestamp,
) -> Result<Destination, StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    let counts = counts::for_destination(view, partition, tenant.number, destination.number)?;
    let owner = assignment::for_shard(view, destination.shard)?.map(|ownership| ownership.owner);
    let health_inputs = health::read_inputs(
        view,
        partition,
        tenant.number,
        destination,
        now.max(cluster_time(view)?),
    )?;
    Ok(convert::destination::to_proto(
        &tenant.id,
        destination,
        counts,
        owner,
        Some(convert::health::to_proto(&health_inputs, &destination.state)),
    ))
}
