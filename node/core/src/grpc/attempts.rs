//! The `pushrail.v1.Attempts` service, which lists attempts by start time. The `recorded` module lists and follows them
//! in the order in which they were recorded.

mod recorded;

use std::collections::HashMap;

use pushrail_api::v1::attempts_server;
use pushrail_api::v1::{Attempt, AttemptOutcome, ListAttemptsRequest, ListAttemptsResponse};
use pushrail_machine::query::attempts::{self, OutcomeKind};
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
use crate::grpc::request_heads::RequestHeads;
use crate::grpc::rpc::{RpcResult, read_response};
use crate::grpc::{deadline, filter, service};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::status;

service!(
    /// Finds attempts.
    Attempts
);

#[tonic::async_trait]
impl attempts_server::Attempts for Attempts {
    async fn list(&self, request: Request<ListAttemptsRequest>) -> RpcResult<ListAttemptsResponse> {
        let listed = match request.get_ref().by_record {
            true => {
                let wait = recorded::wait(request.get_ref()).map_err(status::read)?;
                let until = deadline::deadline(&request, wait);
                recorded::list(&self.operations, request.get_ref(), until).await
            }
            false => self.list_page(request.into_inner()).await,
        };
        read_response(listed)
    }
}

/// A validated list filter.
#[derive(Clone, Debug)]
struct Filter {
    event: Option<EventId>,
    destination: Option<DestinationId>,
    filter: attempts::AttemptFilter,
    direction: Direction,
}

/// The result of a query.
enum Found {
    Page {
        attempts: Vec<Attempt>,
        next: Option<Vec<u8>>,
        reached: Option<Timestamp>,
    },
    NoDestination,
    NoEvent,
}

impl Attempts {
    async fn list_page(&self, request: ListAttemptsRequest) -> Result<ListAttemptsResponse, ApiError> {
        if request.wait.is_some() {
            return Err(ApiError::invalid("wait", "requires `by_record`"));
        }
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let filter = Filter::read(&request)?;
        let page_request = page_request(&request)?;
        let (rows, after) = (page_request.rows, page_request.after.clone());
        let query =
            move |view: &dyn StoreReader, tenant: &Tenant| filter.find(view, tenant, rows, after.as_deref());
        let answered = self.operations.query_tenant(freshness, &tenant, query).await?;
        let (attempts, next, reached) = answered.value.page(&request)?;
        Ok(ListAttemptsResponse {
            attempts,
            searched_to: reached.and_then(convert::moment),
            next_page_token: page_request.next(next.as_deref()),
            applied: answered.token.to_string(),
            age: answered.age.and_then(convert::length),
        })
    }
}

/// One page of results: the attempts, the position at which the next page starts, and the timestamp that the search has
/// reached.
type AttemptsPage = (Vec<Attempt>, Option<Vec<u8>>, Option<Timestamp>);

impl Found {
    /// Returns the page, or a not-found error if the requested destination or event does not exist.
    fn page(self, request: &ListAttemptsRequest) -> Result<AttemptsPage, ApiError> {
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

fn page_request(request: &ListAttemptsRequest) -> Result<PageRequest, ApiError> {
    let filter = ListAttemptsRequest {
        page_size: 0,
        page_token: String::new(),
        order: filter::order(request.order),
        consistency: None,
        wait: None,
        ..request.clone()
    };
    PageRequest::of(request.page_size, &request.page_token, "attempts", &filter)
}

fn outcome(number: i32) -> Result<Option<OutcomeKind>, ApiError> {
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

impl Filter {
    fn read(request: &ListAttemptsRequest) -> Result<Self, ApiError> {
        let (since, until) = filter::span(request.since.as_ref(), request.until.as_ref());
        Ok(Self {
            event: filter::named("event", &request.event)?,
            destination: filter::named("destination", &request.destination)?,
            filter: attempts::AttemptFilter {
                event: None,
                destination: None,
                outcome: outcome(request.outcome)?,
                cause: filter::cause(request.cause)?,
                status: filter::status(request.status)?,
                event_type: filter::event_type(&request.event_type)?,
                since,
                until,
            },
            direction: filter::direction(request.order)?,
        })
    }

    fn find(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        rows: usize,
        after: Option<&[u8]>,
    ) -> Result<Found, StoreError> {
        let mut filter = self.filter.clone();
        if let Some(id) = &self.destination {
            let Some(destination) = config::last_destination(view, tenant, id)? else {
                return Ok(Found::NoDestination);
            };
            filter.destination = Some(destination.number);
        }
        match self.event {
            Some(event) => self.of_event(view, tenant, event, &filter, rows, after),
            None => self.of_tenant(view, tenant, &filter, rows, after),
        }
    }

    fn of_event(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        id: EventId,
        filter: &attempts::AttemptFilter,
        rows: usize,
        after: Option<&[u8]>,
    ) -> Result<Found, StoreError> {
        if id.partition != Partition::for_tenant(&tenant.id) {
            return Ok(Found::NoEvent);
        }
        let Some(event) = event::event(view, tenant.number, id)? else {
            if !event::may_have_expired(view, tenant.number, id)? {
                return Ok(Found::NoEvent);
            }
            // The event may have been deleted. Its attempts can outlive it, so search all of the tenant's attempts.
            let filter = attempts::AttemptFilter {
                event: Some(id.seq),
                ..filter.clone()
            };
            return self.of_tenant(view, tenant, &filter, rows, after);
        };
        let page = read_page(rows, after, size, |from, budget| {
            attempts::list_for_event(view, &event, filter, self.direction, from, budget)
        })?;
        Ok(Found::Page {
            attempts: messages(view, &page.rows)?,
            reached: page.next.as_deref().and_then(attempts::event_cursor_time),
            next: page.next,
        })
    }

    fn of_tenant(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        filter: &attempts::AttemptFilter,
        rows: usize,
        after: Option<&[u8]>,
    ) -> Result<Found, StoreError> {
        let of = (Partition::for_tenant(&tenant.id), tenant.number);
        let page = read_page(rows, after, size, |from, budget| {
            attempts::list(view, of, filter, self.direction, from, budget)
        })?;
        Ok(Found::Page {
            attempts: messages(view, &page.rows)?,
            reached: page
                .next
                .as_deref()
                .and_then(|next| attempts::cursor_time(filter, next)),
            next: page.next,
        })
    }
}

fn size(record: &AttemptRecord) -> usize {
    record.attempt.observed.excerpt.len() + record.attempt.observed.detail.len() + 512
}

/// Converts attempt records to API messages with public ids. Each delivery and destination is looked up only once.
fn messages(view: &dyn StoreReader, records: &[AttemptRecord]) -> Result<Vec<Attempt>, StoreError> {
    let mut places: HashMap<DeliveryKey, u16> = HashMap::new();
    let mut names: HashMap<DestinationNo, String> = HashMap::new();
    let mut heads = RequestHeads::new(view);
    let mut messages = Vec::with_capacity(records.len());
    for record in records {
        let key = record.attempt.delivery;
        if let std::collections::hash_map::Entry::Vacant(vacant) = places.entry(key) {
            // Take the destination's position in the event's list (`place`) from the attempt's record, because an
            // attempt can outlive its delivery. Old records lack the field, so for them it is read from the delivery.
            let place = match record.attempt.destination_index {
                Some(place) => place,
                None => delivery::delivery(view, &key)?.map_or(0, |delivery| delivery.destination_index),
            };
            vacant.insert(place);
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
            destination_index: places.get(&key).copied().unwrap_or_default(),
        };
        let name = names
            .get(&key.destination)
            .map(String::as_str)
            .unwrap_or_default();
        messages.push(Attempt {
            request: heads.of(&record.attempt, None)?,
            ..convert::attempt(record, id, name, limits::EXCERPT_FAILED_BYTES_MAX)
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
    use crate::grpc::test_state::State;

    /// How many attempts are found; `None` if the event or destination does not exist.
    fn found(state: &State, change: impl Fn(&mut ListAttemptsRequest)) -> Option<usize> {
        let mut request = ListAttemptsRequest::default();
        change(&mut request);
        let filter = Filter::read(&request).unwrap();
        match filter.find(&state.store, &state.tenant(), 50, None).unwrap() {
            Found::Page { attempts, next, .. } => {
                assert_eq!(next, None);
                Some(attempts.len())
            }
            Found::NoDestination | Found::NoEvent => None,
        }
    }

    #[test]
    fn attempts_outlive_their_event_and_their_destinations_name() {
        let mut state = State::new();
        let mut events = Vec::new();
        for name in ["order.paid", "order.lost", "order.paid"] {
            let event = state.publish(name);
            state.deliver(event, &name.parse().unwrap());
            events.push(event);
        }

        state.time = state.time.plus(limits::EVENT_RETENTION).plus(Span::DAY);
        let keepers = upkeep::tenant_retentions(&state.store).unwrap();
        let over = upkeep::events::find_expired(&state.store, &keepers[0], state.time).unwrap();
        state.run(Command::DropEvents(over.unwrap()));
        state.run(Command::RemoveDestination(RemoveDestination {
            tenant: "acme".parse().unwrap(),
            id: "hook".parse().unwrap(),
            version: 0,
            request_id: "x".to_owned(),
            actor: None,
        }));

        let of_event = |event: EventId| found(&state, |request| request.event = event.to_string());
        let of_type = |name: &str| found(&state, |request| request.event_type = name.to_owned());
        let at = |name: &str| found(&state, |request| request.destination = name.to_owned());
        let gone = event::event(&state.store, state.tenant().number, events[0]);
        assert!(gone.unwrap().is_none());
        assert_eq!((of_event(events[0]), of_event(events[1])), (Some(1), Some(1)));
        assert_eq!((of_type("order.paid"), of_type("order.lost")), (Some(2), Some(1)));
        assert_eq!((at("hook"), at("hood")), (Some(3), None));
        let mut never = events[2];
        never.seq.index += 100;
        assert_eq!(of_event(never), None);
    }

    #[test]
    fn newest_first_unless_asked() {
        let mut request = ListAttemptsRequest::default();
        let newest = Filter::read(&request).unwrap();
        request.order = Order::OldestFirst.into();
        let oldest = Filter::read(&request).unwrap();

        assert_eq!(
            (newest.direction, oldest.direction),
            (Direction::Descending, Direction::Ascending)
        );
    }

    #[test]
    fn a_token_is_bound_to_every_filter() {
        let mut request = ListAttemptsRequest {
            tenant: "acme".to_owned(),
            ..ListAttemptsRequest::default()
        };
        request.page_token = page_request(&request).unwrap().next(Some(b"here"));
        let mut others = vec![request.clone(); 4];
        others[0].outcome = AttemptOutcome::Failed.into();
        others[1].cause = Cause::Auth.into();
        others[2].status = 503;
        others[3].destination = "hook".to_owned();

        assert!(page_request(&request).is_ok());
        for other in others {
            assert_eq!(page_request(&other), Err(ApiError::PageToken));
        }
    }
}
