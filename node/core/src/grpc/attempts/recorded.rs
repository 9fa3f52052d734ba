//! Lists a tenant's attempts in the order in which they were recorded, and waits for new ones.
//!
//! Invariant: if the caller asks to wait for new attempts, every response includes a page token that points past the
//! attempts that were read. Any node can continue the list from that token.

use std::time::Duration;

use pushrail_api::v1::{ListAttemptsRequest, ListAttemptsResponse, Order};
use pushrail_machine::query::recorded::{self, AttemptsEndPosition};
use pushrail_machine::query::{self, config, event};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{LogIndex, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::grpc::attempts::{AttemptsQuery, AttemptsQueryResult, parse_page_request, records_to_proto};
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::{ApiOperations, long_poll};

/// Returns how long a request may wait for new attempts.
pub(super) fn parse_long_poll_timeout(request: &ListAttemptsRequest) -> Result<Duration, ApiError> {
    if request.order() == Order::NewestFirst {
        let reason = "must be oldest first or omitted when `by_record` is set";
        return Err(ApiError::invalid("order", reason));
    }
    let Some(wait) = &request.wait else {
        return Ok(Duration::ZERO);
    };
    let wait = convert::span_of(wait).ok_or_else(|| ApiError::invalid("wait", "must not be negative"))?;
    if request.until.is_some() && !wait.as_duration().is_zero() {
        let reason = "cannot be combined with `wait`";
        return Err(ApiError::invalid("until", reason));
    }
    Ok(wait.min(limits::LIST_WAIT_MAX).as_duration())
}

/// Returns a page. If it would be empty and the request sets `wait`, waits for new attempts until `until`.
pub(super) async fn list_or_wait_for_attempts(
    operations: &ApiOperations,
    request: &ListAttemptsRequest,
    until: Instant,
) -> Result<ListAttemptsResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let mut freshness = parse::freshness(request.consistency.as_ref())?;
    let filter = AttemptsQuery::from_request(request)?;
    let page_request = parse_page_request(request)?;
    let follower = match parse_long_poll_timeout(request)? {
        Duration::ZERO => None,
        _ => Some(operations.reserve_long_poll(&tenant)?),
    };
    let rows = page_request.rows;
    let mut after = page_request.after.clone();
    let mut from_now = follower.is_some() && request.since.is_none() && after.is_none();
    let mut has_waited = false;
    loop {
        let polled_at = Instant::now();
        let query = {
            let filter = filter.clone();
            let after = after.clone();
            move |view: &dyn StoreReader, tenant: &Tenant| {
                let end =
                    AttemptsEndPosition::from_view(view, (Partition::for_tenant(&tenant.id), tenant.number))?;
                let after = if from_now {
                    Some(end.cursor_for_later_attempts(LogIndex(u64::MAX)))
                } else {
                    after.clone()
                };
                let found = find_page(&filter, view, tenant, rows, after.as_deref())?;
                Ok((query::data_format(view)?, end, found))
            }
        };
        let queried = operations.query_tenant(freshness, &tenant, query).await?;
        let (format, end, found) = queried.value;
        if follower.is_some() && format < FORMAT_V2 {
            return Err(ApiError::FormatNeeded {
                needed: FORMAT_V2,
                current: format,
            });
        }
        let (attempts, next, _) = found.into_page(request)?;
        let is_at_end = next.is_none();
        // Computes the position after all attempts in this view of the state. Attempts that are recorded later sort
        // after this position on every node.
        let end = || {
            follower
                .is_some()
                .then(|| end.cursor_for_later_attempts(queried.token.index))
        };
        let next = next.or_else(end);
        if !attempts.is_empty() || follower.is_none() || Instant::now() >= until {
            return Ok(ListAttemptsResponse {
                attempts,
                searched_to: None,
                supports_payloads: true,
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
        (after, freshness, from_now) = (next, Freshness::Local, false);
    }
}

fn find_page(
    query: &AttemptsQuery,
    view: &dyn StoreReader,
    tenant: &Tenant,
    rows: usize,
    after: Option<&[u8]>,
) -> Result<AttemptsQueryResult, StoreError> {
    let mut filter = query.filter.clone();
    if let Some(id) = &query.destination {
        let Some(destination) = config::current_or_removed_destination(view, tenant, id)? else {
            return Ok(AttemptsQueryResult::NoDestination);
        };
        filter.destination = Some(destination.number);
    }
    if let Some(id) = query.event {
        let is_own = id.partition == Partition::for_tenant(&tenant.id);
        let is_known = is_own
            && (event::event(view, tenant.number, id)?.is_some()
                || event::may_have_expired(view, tenant.number, id)?);
        if !is_known {
            return Ok(AttemptsQueryResult::NoEvent);
        }
        filter.event = Some(id.seq);
    }
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let page = query.read_records(view, rows, after, |from, budget| {
        recorded::list_attempts_in_recording_order(view, tenant_key, &filter, from, budget)
    })?;
    Ok(AttemptsQueryResult::Page {
        attempts: records_to_proto(view, &page.rows)?,
        reached: None,
        next: page.next,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_is_capped_and_needs_open_range() {
        let second = Some(prost_types::Duration { seconds: 1, nanos: 0 });
        let valid = ListAttemptsRequest {
            by_record: true,
            wait: second,
            ..ListAttemptsRequest::default()
        };
        let long = ListAttemptsRequest {
            wait: convert::length(Duration::from_secs(3600)),
            ..valid.clone()
        };
        let mut invalid = vec![valid.clone(); 3];
        invalid[0].order = Order::NewestFirst.into();
        invalid[1].until = Some(prost_types::Timestamp::default());
        invalid[2].wait = Some(prost_types::Duration {
            seconds: -1,
            nanos: 0,
        });

        assert_eq!(parse_long_poll_timeout(&valid), Ok(Duration::from_secs(1)));
        assert_eq!(parse_long_poll_timeout(&long), Ok(Duration::from_secs(30)));
        for (invalid, field) in invalid.iter().zip(["order", "until", "wait"]) {
            let rejected = parse_long_poll_timeout(invalid).unwrap_err();
            assert!(
                matches!(&rejected, ApiError::Invalid(errors) if errors[0].field == field),
                "{rejected:?}"
            );
        }
    }
}
