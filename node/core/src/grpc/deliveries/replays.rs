//! Starts jobs that resend deliveries in bulk. A job either replays the deliveries in a time range, or retries all of a
//! destination's deliveries that are waiting for a retry. The deliveries in a time range can also be counted
//! beforehand.

use pushrail_api::v1::{
    CountReplayRequest, CountReplayResponse, ReplayDeliveriesRequest, ReplayDeliveriesResponse, ReplayPart,
    RetryAllDeliveriesRequest, RetryAllDeliveriesResponse,
};
use pushrail_machine::command::StartJob;
use pushrail_machine::query::replays::{self, IntervalCounts, ReplaySelection};
use pushrail_machine::query::{self, config};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationId, DestinationNo, TenantId};
use pushrail_model::job::{JobKind, JobWindow};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::grpc::dead_letters::count::validate_interval_count;
use crate::grpc::dead_letters::jobs::{job_to_proto, validate_rate_limit};
use crate::grpc::filter;
use crate::grpc::page::PageRequest;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;

/// Counts the deliveries that a replay would send.
pub(super) async fn count(
    operations: &ApiOperations,
    request: CountReplayRequest,
) -> Result<CountReplayResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let now = operations.replica().lease().state_time_now();
    let span = validate_time_range(
        &mut validator,
        request.since.as_ref(),
        request.until.as_ref(),
        now,
    );
    let parts = validate_interval_count(&mut validator, request.parts);
    let (tenant, (since, until)) = validator.into_result(tenant.zip(span))?;
    let destination: Option<DestinationId> = filter::parse_optional_id("destination", &request.destination)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let page_request = PageRequest::parse_for_list_request(
        0,
        &request.page_token,
        "replay",
        &CountReplayRequest {
            page_token: String::new(),
            consistency: None,
            ..request.clone()
        },
    )?;
    // The page token carries the end of the time range, so that all pages of one count use the same end.
    let (until, after) = match page_request.after.as_deref().map(<[u8]>::split_first_chunk::<8>) {
        Some(Some((until, after))) => (Timestamp(u64::from_be_bytes(*until)), Some(after.to_vec())),
        Some(None) => return Err(ApiError::PageToken),
        None => (until.min(now), None),
    };
    let filter = ReplaySelection {
        since,
        until,
        failed_only: request.failed_only,
        include_cancelled: request.retransform && !request.failed_only,
        include_excluded: request.refilter && !request.failed_only,
        event_type: filter::parse_event_type(&request.event_type)?,
    };
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
        let Some(number) = find_destination_number(view, tenant, destination.as_ref())? else {
            return Ok(None);
        };
        let reads = limits::COUNT_READS_MAX;
        replays::count_deliveries(view, tenant_key, number, &filter, parts, after.as_deref(), reads).map(Some)
    };
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    let counted = queried
        .value
        .ok_or_else(|| destination_not_found(&request.destination))?;
    let next = counted
        .next
        .map(|after| [until.0.to_be_bytes().as_slice(), &after].concat());
    Ok(CountReplayResponse {
        parts: counted.parts.iter().map(interval_counts_to_proto).collect(),
        until: convert::moment(until),
        next_page_token: page_request.next_token(next.as_deref()),
        applied: queried.token.to_string(),
        age: queried.age.and_then(convert::length),
    })
}

/// Starts a job that replays a time range.
pub(super) async fn start(
    operations: &ApiOperations,
    request: ReplayDeliveriesRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<ReplayDeliveriesResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id);
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let now = operations.replica().lease().state_time_now();
    let span = validate_time_range(
        &mut validator,
        request.since.as_ref(),
        request.until.as_ref(),
        now,
    );
    let rate = match validate_rate_limit(&mut validator, request.rate_limit) {
        0 => limits::REPLAY_RATE_DEFAULT,
        rate => rate,
    };
    let (tenant, (since, until)) = validator.into_result(tenant.zip(span))?;
    let destination: Option<DestinationId> = filter::parse_optional_id("destination", &request.destination)?;
    let filter = ReplaySelection {
        since,
        until,
        failed_only: request.failed_only,
        include_cancelled: request.retransform && !request.failed_only,
        include_excluded: request.refilter && !request.failed_only,
        event_type: filter::parse_event_type(&request.event_type)?,
    };
    let event_type = filter.event_type.clone();
    let CountedWindow {
        window,
        total,
        private_skipped,
    } = {
        let destination = destination.clone();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            time_range_to_log_positions(view, tenant, destination.as_ref(), &filter)
        };
        // Read linearizably, so that the replay includes every event that was acknowledged before this call.
        let found = operations.query_tenant_until(Freshness::Linearizable, deadline, &tenant, query);
        let found = found.await?.value;
        found.ok_or_else(|| destination_not_found(&request.destination))?
    };
    let command = StartJob {
        tenant: tenant.clone(),
        kind: JobKind::Replay,
        destination,
        cause: None,
        legacy_actor: String::new(),
        request_id,
        actor: Some(actor),
        window: Some(window),
        retransform: request.retransform,
        refilter: request.refilter,
        rate,
        total,
        follow: false,
        private_skipped,
        event_type,
    };
    let (job, token) = operations.start_job(command, deadline).await?;
    Ok(ReplayDeliveriesResponse {
        job: Some(job_to_proto(&tenant, &job)),
        token: token.to_string(),
    })
}

/// Starts a job that immediately retries all of a destination's deliveries that are waiting for a retry.
pub(super) async fn start_retry_all_job(
    operations: &ApiOperations,
    request: RetryAllDeliveriesRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<RetryAllDeliveriesResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id);
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.parse_id("destination", &request.destination);
    let rate = validate_rate_limit(&mut validator, request.rate_limit);
    let (tenant, destination) = validator.into_result(tenant.zip(destination))?;
    let total = {
        let destination = destination.clone();
        let query =
            move |view: &dyn StoreReader, tenant: &Tenant| count_awaiting_retry(view, tenant, &destination);
        let found = operations.query_tenant_until(Freshness::Local, deadline, &tenant, query);
        found.await?.value
    };
    let command = StartJob {
        tenant: tenant.clone(),
        kind: JobKind::Retry,
        destination: Some(destination),
        cause: None,
        legacy_actor: String::new(),
        request_id,
        actor: Some(actor),
        window: None,
        rate,
        total,
        retransform: false,
        refilter: false,
        follow: false,
        private_skipped: 0,
        event_type: None,
    };
    let (job, token) = operations.start_job(command, deadline).await?;
    Ok(RetryAllDeliveriesResponse {
        job: Some(job_to_proto(&tenant, &job)),
        token: token.to_string(),
    })
}

/// Validates a time range. Its start is required, and its end is optional.
pub(super) fn validate_time_range(
    validator: &mut FieldValidator,
    since: Option<&prost_types::Timestamp>,
    until: Option<&prost_types::Timestamp>,
    now: Timestamp,
) -> Option<(Timestamp, Timestamp)> {
    let Some(requested_since) = since else {
        validator.add_error("since", "required: specify the start of the time range");
        return None;
    };
    let (since, until) = filter::parse_time_range(Some(requested_since), until);
    if since >= until {
        validator.add_error("until", "must be later than `since`");
        return None;
    }
    if since >= now {
        validator.add_error("since", "must be in the past");
        return None;
    }
    Some((since, until))
}

/// Looks up a destination's number. Returns `None` if the destination does not exist, and `Some(None)` if no
/// destination was specified.
#[expect(
    clippy::option_option,
    reason = "an unspecified destination differs from one that does not exist"
)]
fn find_destination_number(
    view: &dyn StoreReader,
    tenant: &Tenant,
    destination: Option<&DestinationId>,
) -> Result<Option<Option<DestinationNo>>, StoreError> {
    let Some(id) = destination else {
        return Ok(Some(None));
    };
    let found = config::destination(view, tenant, id)?;
    Ok(found.map(|found| Some(found.number)))
}

pub(super) fn destination_not_found(id: &str) -> ApiError {
    ApiError::NotFound {
        object_type: ObjectType::Destination,
        id: id.to_owned(),
    }
}

struct CountedWindow {
    window: JobWindow,
    total: Option<u64>,
    private_skipped: u64,
}

/// Returns the log positions at which a time range starts and ends. Also returns the number of deliveries in the range,
/// unless there are too many to count at once.
fn time_range_to_log_positions(
    view: &dyn StoreReader,
    tenant: &Tenant,
    destination: Option<&DestinationId>,
    filter: &ReplaySelection,
) -> Result<Option<CountedWindow>, StoreError> {
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let Some(number) = find_destination_number(view, tenant, destination)? else {
        return Ok(None);
    };
    let window = replays::resolve_window(view, tenant_key, filter)?;
    let counted =
        replays::count_deliveries(view, tenant_key, number, filter, 1, None, limits::COUNT_READS_MAX)?;
    let total = counted.parts.iter().map(|part| part.counts.to_replay).sum();
    Ok(Some(CountedWindow {
        window,
        total: counted.next.is_none().then_some(total),
        private_skipped: counted.parts.iter().map(|part| part.counts.private_skipped).sum(),
    }))
}

/// Counts the deliveries that are waiting for a retry. Returns `None` if this node does not know the destination, or if
/// there are too many to count.
fn count_awaiting_retry(
    view: &dyn StoreReader,
    tenant: &Tenant,
    id: &DestinationId,
) -> Result<Option<u64>, StoreError> {
    let Some(destination) = config::destination(view, tenant, id)? else {
        return Ok(None);
    };
    let queue = QueueKey {
        shard: destination.shard,
        tenant: tenant.number,
        destination: destination.number,
    };
    replays::count_awaiting_retry(view, queue, query::cluster_time(view)?, limits::COUNT_READS_MAX)
}

fn interval_counts_to_proto(part: &IntervalCounts) -> ReplayPart {
    let counts = part.counts;
    ReplayPart {
        start: convert::moment(part.start),
        to_replay: counts.to_replay,
        delivered: counts.delivered,
        dead: counts.dead,
        expired: counts.expired,
        scheduled: counts.scheduled,
        discarded: counts.discarded,
        private_skipped: counts.private_skipped,
    }
}
