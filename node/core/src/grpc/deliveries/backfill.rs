//! Counts and starts backfills. A backfill sends stored events to a destination to which they were not routed.

use std::time::Duration;

use pushrail_api::v1::{
    BackfillDeliveriesRequest, BackfillDeliveriesResponse, CountBackfillRequest, CountBackfillResponse,
};
use pushrail_machine::command::StartJob;
use pushrail_machine::query::config;
use pushrail_machine::query::replays::{self, ReplaySelection};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::ids::{DestinationId, DestinationNo, EventSeq, TenantId};
use pushrail_model::job::{JobKind, JobWindow};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::view::Freshness;
use tokio::time::{Instant, timeout};

use crate::convert;
use crate::grpc::dead_letters::jobs::{job_to_proto, skipped_counts_to_proto, validate_rate_limit};
use crate::grpc::deliveries::replays::{destination_not_found, validate_time_range};
use crate::grpc::page::PageRequest;
use crate::operations::ApiOperations;
use crate::operations::backfill::BackfillSearch;
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;

/// How long one call counts events.
const COUNT_TIME_LIMIT: Duration = Duration::from_millis(500);

/// Counts the events that a backfill would send and skip.
pub(super) async fn count(
    operations: &ApiOperations,
    request: CountBackfillRequest,
) -> Result<CountBackfillResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.parse_id("destination", &request.destination);
    let now = operations.replica().lease().state_time_now();
    let span = validate_time_range(
        &mut validator,
        request.since.as_ref(),
        request.until.as_ref(),
        now,
    );
    let ((tenant, id), (since, until)) = validator.into_result(tenant.zip(destination).zip(span))?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let filter = CountBackfillRequest {
        page_token: String::new(),
        consistency: None,
        ..request.clone()
    };
    let page = PageRequest::parse_for_list_request(0, &request.page_token, "backfill", &filter)?;
    // The page token carries the end of the time range, so that all pages of one count use the same end.
    let (until, from) = match &page.after {
        Some(token) => decode_cursor(token).ok_or(ApiError::PageToken)?,
        None => (until.min(now), EventSeq::ZERO),
    };
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        time_range_to_log_positions(view, tenant, &id, (since, until))
    };
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    let (number, window) = queried
        .value
        .ok_or_else(|| destination_not_found(&request.destination))?;
    let search = BackfillSearch::for_count(number, (window.first.max(from), window.end), COUNT_TIME_LIMIT);
    let found = operations.count_backfill_events(&tenant, search).await?;
    let failed = found
        .events
        .iter()
        .filter(|event| event.filter_error.is_some())
        .count();
    let next = (!found.last).then(|| encode_cursor(until, found.next));
    Ok(CountBackfillResponse {
        to_send: (found.events.len() - failed) as u64,
        filter_failed: failed as u64,
        skipped: Some(skipped_counts_to_proto(found.skipped)),
        next_page_token: page.next_token(next.as_deref()),
        applied: queried.token.to_string(),
        age: queried.age.and_then(convert::length),
    })
}

/// Starts a backfill.
pub(super) async fn start(
    operations: &ApiOperations,
    request: BackfillDeliveriesRequest,
    actor: Actor,
    deadline: Instant,
) -> Result<BackfillDeliveriesResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let request_id = validator.request_id_or_new(request.request_id);
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.parse_id("destination", &request.destination);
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
    let ((tenant, id), span) = validator.into_result(tenant.zip(destination).zip(span))?;
    let destination_id = id.clone();
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        time_range_to_log_positions(view, tenant, &destination_id, span)
    };
    // Read linearizably, so that the backfill includes every event that was acknowledged before this call.
    let found = operations.query_tenant_until(Freshness::Linearizable, deadline, &tenant, query);
    let (number, window) = found
        .await?
        .value
        .ok_or_else(|| destination_not_found(id.as_str()))?;
    // The total is only for showing progress, so the job starts without it if counting takes too long.
    let search = BackfillSearch::for_count(number, (window.first, window.end), COUNT_TIME_LIMIT);
    let counted = timeout(
        2 * COUNT_TIME_LIMIT,
        Box::pin(operations.count_backfill_events(&tenant, search)),
    )
    .await;
    let counted = counted.ok().and_then(Result::ok).filter(|found| found.last);
    let command = StartJob {
        tenant: tenant.clone(),
        kind: JobKind::Backfill,
        destination: Some(id),
        cause: None,
        legacy_actor: String::new(),
        request_id,
        actor: Some(actor),
        window: Some(window),
        rate,
        total: counted.map(|found| found.events.len() as u64),
        retransform: false,
        refilter: false,
        follow: true,
        private_skipped: 0,
        event_type: None,
    };
    let (job, token) = operations.start_job(command, deadline).await?;
    Ok(BackfillDeliveriesResponse {
        job: Some(job_to_proto(&tenant, &job)),
        token: token.to_string(),
    })
}

/// Returns a destination's number and the log positions of a time range, or `None` if there is no such destination.
fn time_range_to_log_positions(
    view: &dyn StoreReader,
    tenant: &Tenant,
    id: &DestinationId,
    (since, until): (Timestamp, Timestamp),
) -> Result<Option<(DestinationNo, JobWindow)>, StoreError> {
    let Some(destination) = config::destination(view, tenant, id)? else {
        return Ok(None);
    };
    let filter = ReplaySelection {
        since,
        until,
        failed_only: false,
        include_cancelled: false,
        include_excluded: false,
        event_type: None,
    };
    let window = replays::resolve_window(view, (Partition::for_tenant(&tenant.id), tenant.number), &filter)?;
    Ok(Some((destination.number, window)))
}

fn encode_cursor(until: Timestamp, next: EventSeq) -> Vec<u8> {
    [
        until.0.to_be_bytes().as_slice(),
        &next.index.to_be_bytes(),
        &next.position.to_be_bytes(),
    ]
    .concat()
}

fn decode_cursor(token: &[u8]) -> Option<(Timestamp, EventSeq)> {
    let (until, rest) = token.split_first_chunk::<8>()?;
    let (index, position) = rest.split_first_chunk::<8>()?;
    let next = EventSeq {
        index: u64::from_be_bytes(*index),
        position: u32::from_be_bytes(position.try_into().ok()?),
    };
    Some((Timestamp(u64::from_be_bytes(*until)), next))
}
