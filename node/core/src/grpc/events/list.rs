//! The `Events.List` method, which returns a page of a tenant's events and can wait for new ones.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use pushrail_api::v1;
use pushrail_api::v1::{ListEventsRequest, ListEventsResponse};
use pushrail_machine::query::events::{self, CombinedOutcome, EventsEndPosition, find};
use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::store::{Direction, StoreError, StoreReader};
use pushrail_model::event::Event;
use pushrail_model::ids::{EventId, EventSeq, TenantId};
use pushrail_model::limits;
use pushrail_model::route::Pattern;
use pushrail_model::search::SearchQuery;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::grpc::filter;
use crate::grpc::page::{PAGE_BYTES_TARGET, PageRequest};
use crate::operations::error::{ApiError, FieldError};
use crate::operations::parse;
use crate::operations::settings::validator::validate_string_map;
use crate::operations::{ApiOperations, long_poll};

/// The filter, order and size of a page of events, and whether it includes payloads.
#[derive(Clone)]
struct EventsQuery {
    filter: events::EventFilter,
    direction: Direction,
    include_payloads: bool,
    rows: usize,
}

/// Returns a page. If it would be empty and the request sets `wait`, waits for new events until `until`.
pub(super) async fn list_or_wait_for_events(
    operations: &ApiOperations,
    request: &ListEventsRequest,
    until: Instant,
) -> Result<ListEventsResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let mut freshness = parse::freshness(request.consistency.as_ref())?;
    let page_request = parse_page_request(request)?;
    let selection = parse_events_query(&tenant, request, page_request.rows)?;
    let follower = match parse_long_poll_timeout(request)? {
        Duration::ZERO => None,
        _ => Some(operations.reserve_long_poll(&tenant)?),
    };
    let mut after = page_request.after.clone();
    let mut has_waited = false;
    loop {
        let polled_at = Instant::now();
        let query = {
            let selection = selection.clone();
            let after = after.clone();
            move |view: &dyn StoreReader, tenant: &Tenant| {
                read_events_page(view, tenant, &selection, after.as_deref())
            }
        };
        let queried = operations.query_tenant(freshness, &tenant, query).await?;
        let EventsQueryResult {
            page,
            end: state_end,
            reached,
            indexed_queries,
        } = queried.value;
        let is_at_end = page.next.is_none();
        // Computes the position after all events in this view of the state. Events that are accepted later sort after
        // this position on every node.
        let end = || {
            follower
                .is_some()
                .then(|| state_end.cursor_for_later_events(queried.token.index))
        };
        let next = page.next.or_else(end);
        if !page.rows.is_empty() || follower.is_none() || Instant::now() >= until {
            return Ok(ListEventsResponse {
                events: page.rows.into_iter().collect::<Result<_, _>>()?,
                searched_to: reached.and_then(convert::moment),
                indexed_queries,
                supports_query: true,
                next_page_token: page_request.next_token(next.as_deref()),
                applied: queried.token.to_string(),
                age: queried.age.and_then(convert::length),
            });
        }
        if is_at_end {
            if has_waited {
                long_poll::check_staleness(queried.age)?;
            }
            operations
                .await_new_entries(queried.token.index, polled_at, until)
                .await?;
            has_waited = true;
        }
        (after, freshness) = (next, Freshness::Local);
    }
}

/// Returns how long a request may wait for new events.
pub(super) fn parse_long_poll_timeout(request: &ListEventsRequest) -> Result<Duration, ApiError> {
    let Some(wait) = &request.wait else {
        return Ok(Duration::ZERO);
    };
    let wait = convert::span_of(wait).ok_or_else(|| ApiError::invalid("wait", "must not be negative"))?;
    if wait.as_duration().is_zero() {
        return Ok(Duration::ZERO);
    }
    if filter::parse_direction(request.order)? != Direction::Ascending {
        return Err(ApiError::invalid(
            "order",
            "must be oldest first when `wait` is set",
        ));
    }
    if request.until.is_some() {
        return Err(ApiError::invalid("until", "cannot be combined with `wait`"));
    }
    if request.outcome() != v1::EventOutcome::Unspecified {
        return Err(ApiError::invalid("outcome", "cannot be combined with `wait`"));
    }
    Ok(wait.min(limits::LIST_WAIT_MAX).as_duration())
}

fn parse_events_query(
    tenant: &TenantId,
    request: &ListEventsRequest,
    rows: usize,
) -> Result<EventsQuery, ApiError> {
    let (since, until) = filter::parse_time_range(request.since.as_ref(), request.until.as_ref());
    Ok(EventsQuery {
        filter: events::EventFilter {
            patterns: parse_patterns(&request.event_types)?,
            attributes: parse_attributes(request)?,
            idempotency_key: parse_idempotency_key(&request.idempotency_key)?,
            unrouted: request.unrouted || request.outcome() == v1::EventOutcome::Unrouted,
            after: parse_after_event_id(tenant, &request.after)?,
            since,
            until,
            query: parse_search_query(&request.query)?,
            outcome: parse_outcome(request.outcome)?,
        },
        direction: filter::parse_direction(request.order)?,
        include_payloads: request.payloads,
        rows,
    })
}

fn parse_search_query(input: &str) -> Result<Option<SearchQuery>, ApiError> {
    let max = limits::SEARCH_QUERY_BYTES_MAX;
    if input.len() > max {
        let reason = format!("must be at most {max} bytes, got {}", input.len());
        return Err(ApiError::invalid("query", reason));
    }
    Ok(SearchQuery::parse(input))
}

/// Parses the filter for the outcome of an event's deliveries. The outcome "unrouted" is handled by a separate filter,
/// because an unrouted event has no deliveries.
fn parse_outcome(number: i32) -> Result<Option<CombinedOutcome>, ApiError> {
    match v1::EventOutcome::try_from(number) {
        Ok(v1::EventOutcome::Unspecified | v1::EventOutcome::Unrouted) => Ok(None),
        Ok(v1::EventOutcome::Delivered) => Ok(Some(CombinedOutcome::Delivered)),
        Ok(v1::EventOutcome::Waiting) => Ok(Some(CombinedOutcome::Waiting)),
        Ok(v1::EventOutcome::Failed) => Ok(Some(CombinedOutcome::Failed)),
        Ok(v1::EventOutcome::Cancelled) => Ok(Some(CombinedOutcome::Cancelled)),
        Err(_) => Err(ApiError::invalid(
            "outcome",
            format!("{number} is not a valid outcome"),
        )),
    }
}

fn parse_patterns(input: &[String]) -> Result<Vec<Pattern>, ApiError> {
    if input.len() > limits::LIST_PATTERNS_MAX {
        let reason = format!(
            "must have at most {} patterns, got {}",
            limits::LIST_PATTERNS_MAX,
            input.len()
        );
        return Err(ApiError::invalid("event_types", reason));
    }
    let invalid = |invalid| ApiError::Invalid(vec![FieldError::invalid_id("event_types", &invalid)]);
    input.iter().map(|text| text.parse().map_err(invalid)).collect()
}

fn parse_attributes(request: &ListEventsRequest) -> Result<BTreeMap<String, String>, ApiError> {
    let mut errors = Vec::new();
    validate_string_map("attributes", &request.attributes, &mut errors);
    if errors.is_empty() {
        Ok(request.attributes.clone())
    } else {
        Err(ApiError::Invalid(errors))
    }
}

fn parse_idempotency_key(key: &str) -> Result<Option<String>, ApiError> {
    if key.len() > limits::IDEMPOTENCY_KEY_BYTES_MAX {
        let reason = format!(
            "must be at most {} bytes, got {}",
            limits::IDEMPOTENCY_KEY_BYTES_MAX,
            key.len()
        );
        return Err(ApiError::invalid("idempotency_key", reason));
    }
    Ok((!key.is_empty()).then(|| key.to_owned()))
}

fn parse_after_event_id(tenant: &TenantId, id: &str) -> Result<Option<EventSeq>, ApiError> {
    let after: Option<EventId> = filter::parse_optional_id("after", id)?;
    match after {
        Some(id) if id.partition != Partition::for_tenant(tenant) => Err(ApiError::invalid(
            "after",
            "must be the ID of an event of this tenant",
        )),
        Some(id) => Ok(Some(id.seq)),
        None => Ok(None),
    }
}

/// Parses the paging fields. A page token stays valid if `payloads` or `wait` changes.
fn parse_page_request(request: &ListEventsRequest) -> Result<PageRequest, ApiError> {
    let filter = ListEventsRequest {
        payloads: false,
        order: filter::order_or_default(request.order),
        wait: None,
        page_size: 0,
        page_token: String::new(),
        consistency: None,
        ..request.clone()
    };
    PageRequest::parse_for_list_request(request.page_size, &request.page_token, "events", &filter)
}

type ConvertedEvent = Result<v1::Event, ApiError>;

/// The result of one read of the state.
struct EventsQueryResult {
    page: Page<ConvertedEvent>,
    /// The position after the tenant's last event.
    end: EventsEndPosition,
    /// The time at which the last event that this read examined was accepted. `None` if the read examined all events.
    reached: Option<Timestamp>,
    /// The indexed searches that have matches for the search text. They are set only if the text names no field and the
    /// scan needs more pages.
    indexed_queries: Vec<String>,
}

/// Reads a page of events. The page ends early if it would exceed `PAGE_BYTES_TARGET`.
fn read_events_page(
    view: &dyn StoreReader,
    tenant: &Tenant,
    selection: &EventsQuery,
    after: Option<&[u8]>,
) -> Result<EventsQueryResult, StoreError> {
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let mut budget = PageBudget {
        rows: selection.rows,
        reads: limits::LIST_READS_MAX,
    };
    let mut bytes = 0;
    let show = |event: Event| {
        let converted = convert_event(&tenant.id, &event, selection.include_payloads);
        let is_first = bytes == 0;
        bytes += converted.as_ref().map_or(1, v1::Event::encoded_len);
        (is_first || bytes <= PAGE_BYTES_TARGET).then_some(converted)
    };
    let filter = &selection.filter;
    let direction = selection.direction;
    let page = events::list(view, tenant_key, filter, direction, after, &mut budget, show)?;
    let reached = match &page.next {
        Some(next) => events::cursor_time(view, tenant_key, next)?,
        None => None,
    };
    let is_slow = after.is_none() && page.next.is_some() && page.rows.len() < selection.rows;
    let indexed_queries = match &filter.query {
        Some(SearchQuery::Text { text, .. }) if is_slow => {
            find::attribute_queries_for_value(view, tenant_key, text)?
        }
        Some(_) | None => Vec::new(),
    };
    Ok(EventsQueryResult {
        page,
        indexed_queries,
        end: EventsEndPosition::from_view(view, tenant_key)?,
        reached,
    })
}

fn convert_event(tenant: &TenantId, event: &Event, include_payloads: bool) -> ConvertedEvent {
    let payload = if include_payloads {
        convert::payload_for_response(&event.new.payload)
            .ok_or_else(|| super::unreadable_event_error(event.id))?
    } else {
        Bytes::new()
    };
    Ok(convert::event_to_proto(tenant, event, payload))
}

#[cfg(test)]
mod tests;
