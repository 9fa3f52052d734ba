//! Returns the details of individual dead letters, and counts dead letters by cause.

use std::collections::HashMap;

use pushrail_api::v1::{
    DeadLetter, DeadLetterCause, GetDeadLetterRequest, GetDeadLetterResponse, ListDeadLetterCausesRequest,
    ListDeadLetterCausesResponse,
};
use pushrail_machine::query::event::ExplainedDelivery;
use pushrail_machine::query::{attempts, config, dead_letters, delivery, event};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::dead_letter;
use pushrail_model::ids::{DeliveryId, DestinationId, DestinationNo, EventId, TenantId, TenantNo};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::convert;
use crate::grpc::events::{destination_context, explain};
use crate::grpc::filter;
use crate::grpc::page::PageRequest;
use crate::grpc::request_heads::RequestReconstructor;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;

/// The maximum number of attempts shown for one dead letter. A delivery's record refers to at most this many attempts.
const ATTEMPTS_MAX: usize = limits::ATTEMPT_MARKS_MAX;

/// Explains one dead letter.
pub(in crate::grpc) async fn get_dead_letter(
    operations: &ApiOperations,
    request: GetDeadLetterRequest,
) -> Result<GetDeadLetterResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let id: DeliveryId = parse::id("delivery", &request.delivery)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let query = move |view: &dyn StoreReader, tenant: &Tenant| read_details(view, tenant, id);
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    let mut details = queried.value.ok_or(ApiError::NotFound {
        object_type: ObjectType::DeadLetter,
        id: request.delivery,
    })?;
    details.applied = queried.token.to_string();
    details.age = queried.age.and_then(convert::length);
    Ok(details)
}

/// Counts dead letters by cause.
pub(in crate::grpc) async fn count_by_cause(
    operations: &ApiOperations,
    request: ListDeadLetterCausesRequest,
) -> Result<ListDeadLetterCausesResponse, ApiError> {
    let tenant: TenantId = parse::id("tenant", &request.tenant)?;
    let destination: Option<DestinationId> = filter::parse_optional_id("destination", &request.destination)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let parts = ["causes", &request.tenant, &request.destination];
    let page_request = PageRequest::parse(request.page_size, &request.page_token, &parts)?;
    let rows = page_request.rows;
    let after = page_request.after.clone();
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        let number = match &destination {
            Some(id) => match config::destination(view, tenant, id)? {
                Some(destination) => Some(destination.number),
                None => return Ok(None),
            },
            None => None,
        };
        let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
        let page = dead_letters::count_by_cause(view, tenant_key, number, after.as_deref(), rows)?;
        let counting = dead_letters::cause_count_backfill_cursor(view)?.is_some();
        Ok(Some((
            cause_groups_to_proto(view, tenant_key, &page.rows)?,
            page.next,
            counting,
        )))
    };
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    let (causes, next, counting) = queried.value.ok_or(ApiError::NotFound {
        object_type: ObjectType::Destination,
        id: request.destination,
    })?;
    Ok(ListDeadLetterCausesResponse {
        causes,
        counting,
        next_page_token: page_request.next_token(next.as_deref()),
        applied: queried.token.to_string(),
        age: queried.age.and_then(convert::length),
    })
}

fn read_details(
    view: &dyn StoreReader,
    tenant: &Tenant,
    id: DeliveryId,
) -> Result<Option<GetDeadLetterResponse>, StoreError> {
    if id.event.partition != Partition::for_tenant(&tenant.id) {
        return Ok(None);
    }
    let Some(key) = delivery::resolve_key(view, tenant.number, id)? else {
        return Ok(None);
    };
    let parts = (
        dead_letters::for_delivery(view, &key)?,
        delivery::delivery(view, &key)?,
        event::event(view, tenant.number, id.event)?,
        config::destination_by_number(view, key.partition, key.tenant, key.destination)?,
    );
    let (Some(dead_letter), Some(delivery), Some(event), Some(destination)) = parts else {
        return Ok(None);
    };
    let attempts = attempts::list_for_delivery(view, &key, &delivery, ATTEMPTS_MAX)?;
    let requests = RequestReconstructor::new(view).for_delivery(&attempts, &event)?;
    let mut context = destination_context(view, tenant, &destination, requests)?;
    context.dead_letter = Some(dead_letter.clone());
    let explained = ExplainedDelivery {
        key,
        attempts,
        blocked_by: None,
        destination,
        delivery,
    };
    Ok(Some(GetDeadLetterResponse {
        dead_letter: Some(self::dead_letter_to_proto(view, &dead_letter)?),
        event: Some(convert::event_to_proto(&tenant.id, &event, bytes::Bytes::new())),
        payload_bytes: event.new.payload.plain_bytes,
        story: Some(explain::explain_delivery(
            &tenant.id,
            id.event,
            &explained,
            &context,
            explained.attempts.len(),
        )),
        kept_until: convert::moment(dead_letter.died.plus(tenant.retention.dead_letters())),
        applied: String::new(),
        age: None,
    }))
}

fn cause_groups_to_proto(
    view: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    groups: &[dead_letters::DeadLetterCountByCause],
) -> Result<Vec<DeadLetterCause>, StoreError> {
    let mut names: HashMap<DestinationNo, String> = HashMap::new();
    let mut causes = Vec::with_capacity(groups.len());
    for group in groups {
        if let std::collections::hash_map::Entry::Vacant(vacant) = names.entry(group.destination) {
            let destination = config::destination_by_number(view, partition, tenant, group.destination)?;
            vacant.insert(
                destination
                    .map(|destination| destination.id.to_string())
                    .unwrap_or_default(),
            );
        }
        causes.push(DeadLetterCause {
            destination: names.get(&group.destination).cloned().unwrap_or_default(),
            cause: i32::from(convert::cause(group.cause)),
            dead: group.dead,
        });
    }
    Ok(causes)
}

/// Converts a dead letter to a message with public ids.
pub(in crate::grpc) fn dead_letter_to_proto(
    view: &dyn StoreReader,
    dead_letter: &dead_letter::DeadLetter,
) -> Result<DeadLetter, StoreError> {
    let key = dead_letter.delivery;
    let event_id = EventId {
        partition: key.partition,
        seq: key.seq,
    };
    let id = DeliveryId {
        event: event_id,
        destination_index: dead_letter.destination_index,
    };
    let event_type = match &dead_letter.event_type {
        Some(details) => Some(details.clone()),
        // Old dead letters do not record the event type, so read it from the event.
        None => event::event(view, key.tenant, event_id)?.map(|event| event.new.event_type),
    };
    let destination = config::destination_by_number(view, key.partition, key.tenant, key.destination)?;
    Ok(DeadLetter {
        delivery: id.to_string(),
        event: event_id.to_string(),
        event_type: event_type.map(|details| details.to_string()).unwrap_or_default(),
        destination: destination
            .map(|destination| destination.id.to_string())
            .unwrap_or_default(),
        died: convert::moment(dead_letter.died),
        run: dead_letter.run.0,
        reason: i32::from(convert::dead_letter_reason_to_proto(dead_letter.reason)),
        cause: i32::from(convert::cause(dead_letter.cause)),
        status: dead_letter.status.map(u32::from),
        detail: dead_letter.detail.clone(),
        attempts_made: dead_letter.attempts_made,
        not_sent: is_unsent(view, dead_letter)?,
    })
}

/// Whether a dead letter's run is known to have made no request. Its attempts are read only if necessary.
fn is_unsent(view: &dyn StoreReader, dead_letter: &dead_letter::DeadLetter) -> Result<bool, StoreError> {
    // Running a script that fails counts as an attempt.
    if dead_letter.attempts_made <= u32::from(dead_letter.cause == Cause::Script) {
        return Ok(true);
    }
    if dead_letter.status.is_some() || matches!(dead_letter.cause, Cause::Network | Cause::Timeout) {
        return Ok(false);
    }
    let Some(mut delivery) = delivery::delivery(view, &dead_letter.delivery)? else {
        return Ok(false);
    };
    delivery.marks.retain(|mark| mark.run == dead_letter.run);
    let is_complete = delivery.marks.iter().any(|mark| mark.number.0 == 1);
    while is_complete && !delivery.marks.is_empty() {
        let newest = attempts::list_for_delivery(view, &dead_letter.delivery, &delivery, 1)?.pop();
        if newest.is_none_or(|record| record.attempt.was_sent() || !record.attempt.rejections.is_empty()) {
            return Ok(false);
        }
        delivery.marks.pop();
    }
    Ok(is_complete)
}
