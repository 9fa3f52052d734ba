//! Lists a tenant's attempts in the order in which they were recorded, and waits for new ones.
//!
//! Invariant: if the caller asks to wait for new attempts, every response includes a page token that points past the
//! attempts that were read. Any node can continue the list from that token.

use std::time::Duration;

use pushrail_api::v1::{ListAttemptsRequest, ListAttemptsResponse, Order};
use pushrail_machine::query::recorded::{self, AttemptsEnd};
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
use crate::grpc::attempts::{Filter, Found, messages, page_request, size};
use crate::grpc::page::read_page;
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::{Operations, follow};

/// Returns how long a request may wait for new attempts.
pub(super) fn wait(request: &ListAttemptsRequest) -> Result<Duration, ApiError> {
    if request.order() == Order::NewestFirst {
        let why = "must be oldest first or omitted when `by_record` is set";
        return Err(ApiError::invalid("order", why));
    }
    let Some(wait) = &request.wait else {
        return Ok(Duration::ZERO);
    };
    let wait = convert::span_of(wait).ok_or_else(|| ApiError::invalid("wait", "must not be negative"))?;
    if request.until.is_some() && !wait.as_duration().is_zero() {
        let why = "cannot be combined with `wait`";
        return Err(ApiError::invalid("until", why));
    }
    Ok(wait.min(limits::LIST_WAIT_MAX).as_duration())
}

/// Returns a page. If it would be empty and the request sets `wait`, waits for new attempts until `until`.
pub(super) async fn list(
    operations: &Operations,
    request: &ListAttemptsRequest,
    until: Instant,
) -> Result<ListAttemptsResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let mut freshness = parse::freshness(request.consistency.as_ref())?;
    let filter = Filter::read(request)?;
    let page_request = page_request(request)?;
    let follower = match wait(request)? {
        Duration::ZERO => None,
        _ => Some(operations.follower(&tenant)?),
    };
    let rows = page_request.rows;
    let mut after = page_request.after.clone();
    let mut from_now = follower.is_some() && request.since.is_none() && after.is_none();
    let mut has_waited = false;
    loop {
        let looked = Instant::now();
        let query = {
            let (filter, after) = (filter.clone(), after.clone());
            move |view: &dyn StoreReader, tenant: &Tenant| {
                let end = AttemptsEnd::from_view(view, (Partition::for_tenant(&tenant.id), tenant.number))?;
                let after = match from_now {
                    true => Some(end.cursor(LogIndex(u64::MAX))),
                    false => after.clone(),
                };
                let found = find(&filter, view, tenant, rows, after.as_deref())?;
                Ok((query::format(view)?, end, found))
            }
        };
        let answered = operations.query_tenant(freshness, &tenant, query).await?;
        let (format, end, found) = answered.value;
        if follower.is_some() && format < FORMAT_V2 {
            return Err(ApiError::FormatNeeded {
                needed: FORMAT_V2,
                present: format,
            });
        }
        let (attempts, next, _) = found.page(request)?;
        let is_at_end = next.is_none();
        // Computes the position after all attempts in this view of the state. Attempts that are recorded later sort
        // after this position on every node.
        let end = || follower.is_some().then(|| end.cursor(answered.token.index));
        let next = next.or_else(end);
        if !attempts.is_empty() || follower.is_none() || Instant::now() >= until {
            return Ok(ListAttemptsResponse {
                attempts,
                searched_to: None,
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
        (after, freshness, from_now) = (next, Freshness::Local, false);
    }
}

fn find(
    asked: &Filter,
    view: &dyn StoreReader,
    tenant: &Tenant,
    rows: usize,
    after: Option<&[u8]>,
) -> Result<Found, StoreError> {
    let mut filter = asked.filter.clone();
    if let Some(id) = &asked.destination {
        let Some(destination) = config::last_destination(view, tenant, id)? else {
            return Ok(Found::NoDestination);
        };
        filter.destination = Some(destination.number);
    }
    if let Some(id) = asked.event {
        let is_own = id.partition == Partition::for_tenant(&tenant.id);
        let is_known = is_own
            && (event::event(view, tenant.number, id)?.is_some()
                || event::may_have_expired(view, tenant.number, id)?);
        if !is_known {
            return Ok(Found::NoEvent);
        }
        filter.event = Some(id.seq);
    }
    let of = (Partition::for_tenant(&tenant.id), tenant.number);
    let page = read_page(rows, after, size, |from, budget| {
        recorded::list(view, of, &filter, from, budget)
    })?;
    Ok(Found::Page {
        attempts: messages(view, &page.rows)?,
        reached: None,
        next: page.next,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_without_an_end_can_be_waited_for_and_never_for_long() {
        let second = Some(prost_types::Duration { seconds: 1, nanos: 0 });
        let right = ListAttemptsRequest {
            by_record: true,
            wait: second,
            ..ListAttemptsRequest::default()
        };
        let long = ListAttemptsRequest {
            wait: convert::length(Duration::from_secs(3600)),
            ..right.clone()
        };
        let mut wrong = vec![right.clone(); 3];
        wrong[0].order = Order::NewestFirst.into();
        wrong[1].until = Some(prost_types::Timestamp::default());
        wrong[2].wait = Some(prost_types::Duration {
            seconds: -1,
            nanos: 0,
        });

        assert_eq!(wait(&right), Ok(Duration::from_secs(1)));
        assert_eq!(wait(&long), Ok(Duration::from_secs(30)));
        for (wrong, field) in wrong.iter().zip(["order", "until", "wait"]) {
            let refused = wait(wrong).unwrap_err();
            assert!(
                matches!(&refused, ApiError::Invalid(errors) if errors[0].field == field),
                "{refused:?}"
            );
        }
    }
}
