//! The `Events.List` method, which returns a page of a tenant's events and can wait for new ones.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use pushrail_api::v1;
use pushrail_api::v1::{ListEventsRequest, ListEventsResponse};
use pushrail_machine::query::events::{self, CombinedOutcome, EventsEnd, find};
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
use crate::grpc::page::{PAGE_BYTES_WANTED, PageRequest};
use crate::operations::error::{ApiError, FieldError};
use crate::operations::parse;
use crate::operations::settings::validator::check_texts;
use crate::operations::{Operations, follow};

/// The filter, order and size of a page of events, and whether it includes payloads.
#[derive(Clone)]
struct Selection {
    filter: events::EventFilter,
    direction: Direction,
    payloads: bool,
    rows: usize,
}

/// Returns a page. If it would be empty and the request sets `wait`, waits for new events until `until`.
pub(super) async fn list(
    operations: &Operations,
    request: &ListEventsRequest,
    until: Instant,
) -> Result<ListEventsResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let mut freshness = parse::freshness(request.consistency.as_ref())?;
    let page_request = page_request(request)?;
    let selection = selection(&tenant, request, page_request.rows)?;
    let follower = match wait(request)? {
        Duration::ZERO => None,
        _ => Some(operations.follower(&tenant)?),
    };
    let mut after = page_request.after.clone();
    let mut has_waited = false;
    loop {
        let looked = Instant::now();
        let query = {
            let (selection, after) = (selection.clone(), after.clone());
            move |view: &dyn StoreReader, tenant: &Tenant| page(view, tenant, &selection, after.as_deref())
        };
        let answered = operations.query_tenant(freshness, &tenant, query).await?;
        let Found {
            page,
            end: state_end,
            reached,
            indexed_queries,
        } = answered.value;
        let is_at_end = page.next.is_none();
        // Computes the position after all events in this view of the state. Events that are accepted later sort after
        // this position on every node.
        let end = || follower.is_some().then(|| state_end.cursor(answered.token.index));
        let next = page.next.or_else(end);
        if !page.rows.is_empty() || follower.is_none() || Instant::now() >= until {
            return Ok(ListEventsResponse {
                events: page.rows.into_iter().collect::<Result<_, _>>()?,
                searched_to: reached.and_then(convert::moment),
                indexed_queries,
                supports_query: true,
                next_page_token: page_request.next(next.as_deref()),
                applied: answered.token.to_string(),
                age: answered.age.and_then(convert::length),
            });
        }
        if is_at_end {
            if has_waited {
                follow::check_age(answered.age)?;
            }
            operations.await_more(answered.token.index, looked, until).await?;
            has_waited = true;
        }
        (after, freshness) = (next, Freshness::Local);
    }
}

/// Returns how long a request may wait for new events.
pub(super) fn wait(request: &ListEventsRequest) -> Result<Duration, ApiError> {
    let Some(wait) = &request.wait else {
        return Ok(Duration::ZERO);
    };
    let wait = convert::span_of(wait).ok_or_else(|| ApiError::invalid("wait", "must not be negative"))?;
    if wait.as_duration().is_zero() {
        return Ok(Duration::ZERO);
    }
    if filter::direction(request.order)? != Direction::Ascending {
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

fn selection(tenant: &TenantId, request: &ListEventsRequest, rows: usize) -> Result<Selection, ApiError> {
    let (since, until) = filter::span(request.since.as_ref(), request.until.as_ref());
    Ok(Selection {
        filter: events::EventFilter {
            patterns: patterns(&request.event_types)?,
            attributes: attributes(request)?,
            idempotency_key: idempotency_key(&request.idempotency_key)?,
            unrouted: request.unrouted || request.outcome() == v1::EventOutcome::Unrouted,
            after: after(tenant, &request.after)?,
            since,
            until,
            query: query(&request.query)?,
            outcome: outcome(request.outcome)?,
        },
        direction: filter::direction(request.order)?,
        payloads: request.payloads,
        rows,
    })
}

fn query(typed: &str) -> Result<Option<SearchQuery>, ApiError> {
    let max = limits::SEARCH_QUERY_BYTES_MAX;
    if typed.len() > max {
        let why = format!("must be at most {max} bytes, got {}", typed.len());
        return Err(ApiError::invalid("query", why));
    }
    Ok(SearchQuery::parse(typed))
}

/// Parses the filter for the outcome of an event's deliveries. The outcome "unrouted" is handled by a separate filter,
/// because an unrouted event has no deliveries.
fn outcome(number: i32) -> Result<Option<CombinedOutcome>, ApiError> {
    match v1::EventOutcome::try_from(number) {
        Ok(v1::EventOutcome::Unspecified | v1::EventOutcome::Unrouted) => Ok(None),
        Ok(v1::EventOutcome::Delivered) => Ok(Some(CombinedOutcome::Delivered)),
        Ok(v1::EventOutcome::Waiting) => Ok(Some(CombinedOutcome::Waiting)),
        Ok(v1::EventOutcome::Failed) => Ok(Some(CombinedOutcome::Failed)),
        Err(_) => Err(ApiError::invalid(
            "outcome",
            format!("{number} is not a valid outcome"),
        )),
    }
}

fn patterns(given: &[String]) -> Result<Vec<Pattern>, ApiError> {
    if given.len() > limits::LIST_PATTERNS_MAX {
        let why = format!(
            "must have at most {} patterns, got {}",
            limits::LIST_PATTERNS_MAX,
            given.len()
        );
        return Err(ApiError::invalid("event_types", why));
    }
    let invalid = |invalid| ApiError::Invalid(vec![FieldError::id("event_types", &invalid)]);
    given.iter().map(|text| text.parse().map_err(invalid)).collect()
}

fn attributes(request: &ListEventsRequest) -> Result<BTreeMap<String, String>, ApiError> {
    let mut errors = Vec::new();
    check_texts("attributes", &request.attributes, &mut errors);
    match errors.is_empty() {
        true => Ok(request.attributes.clone()),
        false => Err(ApiError::Invalid(errors)),
    }
}

fn idempotency_key(key: &str) -> Result<Option<String>, ApiError> {
    if key.len() > limits::IDEMPOTENCY_KEY_BYTES_MAX {
        let why = format!(
            "must be at most {} bytes, got {}",
            limits::IDEMPOTENCY_KEY_BYTES_MAX,
            key.len()
        );
        return Err(ApiError::invalid("idempotency_key", why));
    }
    Ok((!key.is_empty()).then(|| key.to_owned()))
}

fn after(tenant: &TenantId, id: &str) -> Result<Option<EventSeq>, ApiError> {
    let after: Option<EventId> = filter::named("after", id)?;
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
fn page_request(request: &ListEventsRequest) -> Result<PageRequest, ApiError> {
    let filter = ListEventsRequest {
        payloads: false,
        order: filter::order(request.order),
        wait: None,
        page_size: 0,
        page_token: String::new(),
        consistency: None,
        ..request.clone()
    };
    PageRequest::of(request.page_size, &request.page_token, "events", &filter)
}

type Shown = Result<v1::Event, ApiError>;

/// The result of one read of the state.
struct Found {
    page: Page<Shown>,
    /// The position after the tenant's last event.
    end: EventsEnd,
    /// The time at which the last event that this read examined was accepted. `None` if the read examined all events.
    reached: Option<Timestamp>,
    /// The indexed searches that have matches for the search text. They are set only if the text names no field and the
    /// scan needs more pages.
    indexed_queries: Vec<String>,
}

/// Reads a page of events. The page ends early if it would exceed `PAGE_BYTES_WANTED`.
fn page(
    view: &dyn StoreReader,
    tenant: &Tenant,
    selection: &Selection,
    after: Option<&[u8]>,
) -> Result<Found, StoreError> {
    let of = (Partition::for_tenant(&tenant.id), tenant.number);
    let mut budget = PageBudget {
        rows: selection.rows,
        reads: limits::LIST_READS_MAX,
    };
    let mut bytes = 0;
    let show = |event: Event| {
        let shown = shown(&tenant.id, &event, selection.payloads);
        let is_first = bytes == 0;
        bytes += shown.as_ref().map_or(1, v1::Event::encoded_len);
        (is_first || bytes <= PAGE_BYTES_WANTED).then_some(shown)
    };
    let (filter, direction) = (&selection.filter, selection.direction);
    let page = events::list(view, of, filter, direction, after, &mut budget, show)?;
    let reached = match &page.next {
        Some(next) => events::cursor_time(view, of, next)?,
        None => None,
    };
    let is_slow = after.is_none() && page.next.is_some() && page.rows.len() < selection.rows;
    let indexed_queries = match &filter.query {
        Some(SearchQuery::Text { text, .. }) if is_slow => find::indexed_queries(view, of, text)?,
        Some(_) | None => Vec::new(),
    };
    Ok(Found {
        page,
        indexed_queries,
        end: EventsEnd::from_view(view, of)?,
        reached,
    })
}

fn shown(tenant: &TenantId, event: &Event, payloads: bool) -> Shown {
    let payload = match payloads {
        true => convert::payload(&event.new.payload).ok_or_else(|| super::unreadable(event.id))?,
        false => Bytes::new(),
    };
    Ok(convert::event(tenant, event, payload))
}

#[cfg(test)]
mod tests;
