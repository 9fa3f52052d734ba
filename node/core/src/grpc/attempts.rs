//! The `pushrail.v1.Attempts` service, which lists attempts by start time. The `recorded` module lists and follows them
//! in the order in which they were recorded.

mod recorded;

use std::collections::HashMap;

use pushrail_api::v1::attempts_server;
use pushrail_api::v1::{Attempt, AttemptOutcome, ListAttemptsRequest, ListAttemptsResponse};
use pushrail_machine::query::attempts::{self, OutcomeKind};
use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::query::{config, delivery, event};
use pushrail_machine::store::{Direction, StoreError, StoreReader};
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{DeliveryId, DestinationId, DestinationNo, EventId, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;
use tonic::Request;

use crate::convert;
use crate::grpc::page::{PageRequest, read_page};
use crate::grpc::request_heads::RequestReconstructor;
use crate::grpc::rpc::{RpcResult, read_result_to_response};
use crate::grpc::{deadline, filter, service};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::status;

service!(
    /// Finds attempts.
    AttemptsService
);

#[tonic::async_trait]
impl attempts_server::Attempts for AttemptsService {
    async fn list(&self, request: Request<ListAttemptsRequest>) -> RpcResult<ListAttemptsResponse> {
        let listed = if request.get_ref().by_record {
            let wait =
                recorded::parse_long_poll_timeout(request.get_ref()).map_err(status::from_read_error)?;
            let until = deadline::call_deadline_with_timeout(&request, wait);
            recorded::list_or_wait_for_attempts(&self.operations, request.get_ref(), until).await
        } else {
            self.list_page(request.into_inner()).await
        };
        read_result_to_response(listed)
    }
}

/// A validated list filter.
#[derive(Clone, Debug)]
struct AttemptsQuery {
    event: Option<EventId>,
    destination: Option<DestinationId>,
    filter: attempts::AttemptFilter,
    direction: Direction,
    include_payloads: bool,
}

/// The result of a query.
enum AttemptsQueryResult {
    Page {
        attempts: Vec<Attempt>,
        next: Option<Vec<u8>>,
        reached: Option<Timestamp>,
    },
    NoDestination,
    NoEvent,
}

impl AttemptsService {
    async fn list_page(&self, request: ListAttemptsRequest) -> Result<ListAttemptsResponse, ApiError> {
        if request.wait.is_some() {
            return Err(ApiError::invalid("wait", "requires `by_record`"));
        }
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let filter = AttemptsQuery::from_request(&request)?;
        let page_request = parse_page_request(&request)?;
        let rows = page_request.rows;
        let after = page_request.after.clone();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            filter.find_page(view, tenant, rows, after.as_deref())
        };
        let queried = self.operations.query_tenant(freshness, &tenant, query).await?;
        let (attempts, next, reached) = queried.value.into_page(&request)?;
        Ok(ListAttemptsResponse {
            attempts,
            supports_payloads: true,
            searched_to: reached.and_then(convert::moment),
            next_page_token: page_request.next_token(next.as_deref()),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

/// One page of results: the attempts, the position at which the next page starts, and the timestamp that the search has
/// reached.
type AttemptsPage = (Vec<Attempt>, Option<Vec<u8>>, Option<Timestamp>);

impl AttemptsQueryResult {
    /// Returns the page, or a not-found error if the requested destination or event does not exist.
    fn into_page(self, request: &ListAttemptsRequest) -> Result<AttemptsPage, ApiError> {
        match self {
            Self::Page {
                attempts,
                next,
                reached,
            } => Ok((attempts, next, reached)),
            Self::NoDestination => Err(ApiError::NotFound {
                object_type: ObjectType::Destination,
                id: request.destination.clone(),
            }),
            Self::NoEvent => Err(ApiError::NotFound {
                object_type: ObjectType::Event,
                id: request.event.clone(),
            }),
        }
    }
}

fn parse_page_request(request: &ListAttemptsRequest) -> Result<PageRequest, ApiError> {
    let filter = ListAttemptsRequest {
        page_size: 0,
        page_token: String::new(),
        order: filter::order_or_default(request.order),
        consistency: None,
        wait: None,
        ..request.clone()
    };
    PageRequest::parse_for_list_request(request.page_size, &request.page_token, "attempts", &filter)
}

fn parse_outcome(number: i32) -> Result<Option<OutcomeKind>, ApiError> {
    match AttemptOutcome::try_from(number) {
        Ok(AttemptOutcome::Unspecified) => Ok(None),
        Ok(AttemptOutcome::Delivered) => Ok(Some(OutcomeKind::Delivered)),
        Ok(AttemptOutcome::Failed) => Ok(Some(OutcomeKind::Failed)),
        Err(_) => Err(ApiError::invalid(
            "outcome",
            format!("{number} is not a valid outcome"),
        )),
    }
}

impl AttemptsQuery {
    fn from_request(request: &ListAttemptsRequest) -> Result<Self, ApiError> {
        let (since, until) = filter::parse_time_range(request.since.as_ref(), request.until.as_ref());
        Ok(Self {
            event: filter::parse_optional_id("event", &request.event)?,
            destination: filter::parse_optional_id("destination", &request.destination)?,
            filter: attempts::AttemptFilter {
                event: None,
                destination: None,
                outcome: parse_outcome(request.outcome)?,
                cause: filter::parse_cause(request.cause)?,
                status: filter::parse_status(request.status)?,
                event_type: filter::parse_event_type(&request.event_type)?,
                since,
                until,
            },
            direction: filter::parse_direction(request.order)?,
            include_payloads: request.payloads,
        })
    }

    fn find_page(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        rows: usize,
        after: Option<&[u8]>,
    ) -> Result<AttemptsQueryResult, StoreError> {
        let mut filter = self.filter.clone();
        if let Some(id) = &self.destination {
            let Some(destination) = config::current_or_removed_destination(view, tenant, id)? else {
                return Ok(AttemptsQueryResult::NoDestination);
            };
            filter.destination = Some(destination.number);
        }
        match self.event {
            Some(event) => self.find_for_event(view, tenant, event, &filter, rows, after),
            None => self.find_for_tenant(view, tenant, &filter, rows, after),
        }
    }

    fn find_for_event(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        id: EventId,
        filter: &attempts::AttemptFilter,
        rows: usize,
        after: Option<&[u8]>,
    ) -> Result<AttemptsQueryResult, StoreError> {
        if id.partition != Partition::for_tenant(&tenant.id) {
            return Ok(AttemptsQueryResult::NoEvent);
        }
        let Some(event) = event::event(view, tenant.number, id)? else {
            if !event::may_have_expired(view, tenant.number, id)? {
                return Ok(AttemptsQueryResult::NoEvent);
            }
            // The event may have been deleted. Its attempts can outlive it, so search all of the tenant's attempts.
            let filter = attempts::AttemptFilter {
                event: Some(id.seq),
                ..filter.clone()
            };
            return self.find_for_tenant(view, tenant, &filter, rows, after);
        };
        let page = self.read_records(view, rows, after, |from, budget| {
            attempts::list_for_event(view, &event, filter, self.direction, from, budget)
        })?;
        Ok(AttemptsQueryResult::Page {
            attempts: records_to_proto(view, &page.rows)?,
            reached: page.next.as_deref().and_then(attempts::event_cursor_time),
            next: page.next,
        })
    }

    fn find_for_tenant(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        filter: &attempts::AttemptFilter,
        rows: usize,
        after: Option<&[u8]>,
    ) -> Result<AttemptsQueryResult, StoreError> {
        let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
        let page = self.read_records(view, rows, after, |from, budget| {
            attempts::list(view, tenant_key, filter, self.direction, from, budget)
        })?;
        Ok(AttemptsQueryResult::Page {
            attempts: records_to_proto(view, &page.rows)?,
            reached: page
                .next
                .as_deref()
                .and_then(|next| attempts::cursor_time(filter, next)),
            next: page.next,
        })
    }

    /// Reads a page of attempts, with the results of their transforms if the request asks for them.
    fn read_records(
        &self,
        view: &dyn StoreReader,
        rows: usize,
        after: Option<&[u8]>,
        mut read_chunk: impl FnMut(Option<&[u8]>, &mut PageBudget) -> Result<Page<AttemptRecord>, StoreError>,
    ) -> Result<Page<AttemptRecord>, StoreError> {
        if !self.include_payloads {
            return read_page(rows, after, estimate_size, read_chunk);
        }
        read_page(rows, after, estimate_size, |from, budget| {
            // A few payloads can fill a page, so its size is checked after each attempt.
            budget.rows = 1;
            let mut chunk = read_chunk(from, budget)?;
            for AttemptRecord { attempt, .. } in &mut chunk.rows {
                if let Some(by) = &attempt.transformed_by {
                    attempt.transformed = delivery::transform_result(view, &attempt.delivery, by)?;
                }
            }
            Ok(chunk)
        })
    }
}

fn estimate_size(record: &AttemptRecord) -> usize {
    let sent = record
        .attempt
        .transformed
        .iter()
        .flat_map(|sent| [&sent.body, &sent.request]);
    let sent_bytes: usize = sent
        .map(|part| part.bytes.len().max(part.plain_bytes as usize))
        .sum();
    sent_bytes + record.attempt.observed.excerpt.len() + record.attempt.observed.detail.len() + 512
}

/// Converts attempt records to API messages with public ids. Each delivery and destination is looked up only once.
fn records_to_proto(view: &dyn StoreReader, records: &[AttemptRecord]) -> Result<Vec<Attempt>, StoreError> {
    let mut indexes: HashMap<DeliveryKey, u16> = HashMap::new();
    let mut names: HashMap<DestinationNo, String> = HashMap::new();
    let mut heads = RequestReconstructor::new(view);
    let mut messages = Vec::with_capacity(records.len());
    for record in records {
        let key = record.attempt.delivery;
        if let std::collections::hash_map::Entry::Vacant(vacant) = indexes.entry(key) {
            // Take the destination's position in the event's list (`index`) from the attempt's record, because an
            // attempt can outlive its delivery. Old records lack the field, so for them it is read from the delivery.
            let index = match record.attempt.destination_index {
                Some(index) => index,
                None => delivery::delivery(view, &key)?.map_or(0, |delivery| delivery.destination_index),
            };
            vacant.insert(index);
        }
        if let std::collections::hash_map::Entry::Vacant(vacant) = names.entry(key.destination) {
            let found = config::destination_by_number(view, key.partition, key.tenant, key.destination)?;
            vacant.insert(
                found
                    .map(|destination| destination.id.to_string())
                    .unwrap_or_default(),
            );
        }
        let id = DeliveryId {
            event: EventId {
                partition: key.partition,
                seq: key.seq,
            },
            destination_index: indexes.get(&key).copied().unwrap_or_default(),
        };
        let name = names
            .get(&key.destination)
            .map(String::as_str)
            .unwrap_or_default();
        messages.push(Attempt {
            request: heads.for_attempt(&record.attempt, None)?,
            ..convert::attempt_to_proto(record, id, name, limits::EXCERPT_FAILED_BYTES_MAX)
        });
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Cause, Order};
    use pushrail_machine::command::Command;
    use pushrail_machine::command::RemoveDestination;
    use pushrail_machine::query::upkeep;
    use pushrail_model::time::Span;

    use super::*;
    use crate::grpc::test_state::TestState;

    /// How many attempts are found; `None` if the event or destination does not exist.
    fn count_matches(state: &TestState, change: impl Fn(&mut ListAttemptsRequest)) -> Option<usize> {
        let mut request = ListAttemptsRequest::default();
        change(&mut request);
        let filter = AttemptsQuery::from_request(&request).unwrap();
        match filter.find_page(&state.store, &state.tenant(), 50, None).unwrap() {
            AttemptsQueryResult::Page { attempts, next, .. } => {
                assert_eq!(next, None);
                Some(attempts.len())
            }
            AttemptsQueryResult::NoDestination | AttemptsQueryResult::NoEvent => None,
        }
    }

    #[test]
    fn attempts_outlive_event_and_destination() {
        let mut state = TestState::new();
        let mut events = Vec::new();
        for name in ["order.paid", "order.lost", "order.paid"] {
            let event = state.publish(name);
            state.deliver(event, &name.parse().unwrap());
            events.push(event);
        }

        state.time = state.time.plus(limits::EVENT_RETENTION).plus(Span::DAY);
        let retentions = upkeep::tenant_retentions(&state.store).unwrap();
        let expired = upkeep::events::ExpiredEventSearch::new(state.time)
            .next_step(&state.store, &retentions[0])
            .unwrap()
            .map(|step| step.command);
        state.apply_command(Command::DropEvents(expired.unwrap()));
        state.apply_command(Command::RemoveDestination(RemoveDestination {
            tenant: "acme".parse().unwrap(),
            id: "hook".parse().unwrap(),
            version: 0,
            request_id: "x".to_owned(),
            actor: None,
        }));

        let count_for_event =
            |event: EventId| count_matches(&state, |request| request.event = event.to_string());
        let count_for_type =
            |name: &str| count_matches(&state, |request| request.event_type = name.to_owned());
        let at = |name: &str| count_matches(&state, |request| request.destination = name.to_owned());
        let gone = event::event(&state.store, state.tenant().number, events[0]);
        assert!(gone.unwrap().is_none());
        assert_eq!(
            (count_for_event(events[0]), count_for_event(events[1])),
            (Some(1), Some(1))
        );
        assert_eq!(
            (count_for_type("order.paid"), count_for_type("order.lost")),
            (Some(2), Some(1))
        );
        assert_eq!((at("hook"), at("hood")), (Some(3), None));
        let mut unknown_event = events[2];
        unknown_event.seq.index += 100;
        assert_eq!(count_for_event(unknown_event), None);
    }

    #[test]
    fn lists_newest_first_by_default() {
        let mut request = ListAttemptsRequest::default();
        let newest = AttemptsQuery::from_request(&request).unwrap();
        request.order = Order::OldestFirst.into();
        let oldest = AttemptsQuery::from_request(&request).unwrap();

        assert_eq!(
            (newest.direction, oldest.direction),
            (Direction::Descending, Direction::Ascending)
        );
    }

    #[test]
    fn page_token_is_bound_to_filters() {
        let mut request = ListAttemptsRequest {
            tenant: "acme".to_owned(),
            ..ListAttemptsRequest::default()
        };
        request.page_token = parse_page_request(&request).unwrap().next_token(Some(b"here"));
        let mut others = vec![request.clone(); 4];
        others[0].outcome = AttemptOutcome::Failed.into();
        others[1].cause = Cause::Auth.into();
        others[2].status = 503;
        others[3].destination = "hook".to_owned();

        assert!(parse_page_request(&request).is_ok());
        for other in others {
            assert_eq!(parse_page_request(&other), Err(ApiError::PageToken));
        }
    }
}
