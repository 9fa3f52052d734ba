//! Selects the sample events on which a filter or transform is previewed.
//!
//! Invariant: private payloads are never decrypted here, because a script could reveal them to the caller.

use pushrail_adapters::payload;
use pushrail_api::v1::{NewEvent, RecentEvents, SampleEvent};
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::{event, events};
use pushrail_machine::store::{Direction, StoreError, StoreReader};
use pushrail_model::event::Event;
use pushrail_model::ids::{EventId, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_scripts::ScriptEvent;

use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::prepare::prepare_event;
use crate::operations::{ApiOperations, filters};
use crate::transform;

/// The maximum total size of the recent payloads that a preview uses.
const RECENT_BYTES_MAX: u32 = 8 * 1024 * 1024;

/// Returns the sample event that the caller provided or selected by id.
pub(super) async fn from_request(
    operations: &ApiOperations,
    tenant: &TenantId,
    sample: SampleEvent,
) -> Result<ScriptEvent, ApiError> {
    if sample.event.is_empty() {
        let sample = NewEvent {
            tenant: tenant.to_string(),
            event_type: sample.event_type,
            content_type: sample.content_type,
            payload: sample.payload,
            attributes: sample.attributes,
            ..NewEvent::default()
        };
        let now = operations.replica().lease().state_time_now();
        let prepared = prepare_event(sample, operations.inner.limits.payload_bytes_max, 0, now)
            .map_err(ApiError::Invalid)?;
        return Ok(filters::to_script_event(&prepared, now));
    }
    let id: EventId = parse::id("sample.event", &sample.event)?;
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        if Partition::for_tenant(&tenant.id) == id.partition {
            event::event(view, tenant.number, id)
        } else {
            Ok(None)
        }
    };
    let found = operations.find_in_tenant(tenant, query).await?;
    let found = found.ok_or(ApiError::NotFound {
        object_type: ObjectType::Event,
        id: sample.event,
    })?;
    to_script_event(&found).ok_or_else(|| {
        ApiError::invalid(
            "sample.event",
            format!("the payload of {id} is encrypted or has been deleted: provide a sample payload instead"),
        )
    })
}

/// Returns the tenant's recent events whose payloads are readable, newest first. Also returns how many recent events
/// there are in total, and how many of them have unreadable payloads.
pub(super) fn read_recent(
    view: &dyn StoreReader,
    tenant: &Tenant,
) -> Result<(Vec<ScriptEvent>, RecentEvents), StoreError> {
    let mut budget = PageBudget {
        rows: limits::PREVIEW_EVENTS,
        reads: usize::MAX,
    };
    let mut counted = RecentEvents::default();
    let mut bytes = 0;
    let show = |event: Event| {
        bytes += event.new.payload.plain_bytes;
        (bytes <= RECENT_BYTES_MAX).then(|| to_script_event(&event))
    };
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let page = events::list(
        view,
        tenant_key,
        &events::EventFilter::default(),
        Direction::Descending,
        None,
        &mut budget,
        show,
    )?;
    for row in &page.rows {
        counted.events += 1;
        counted.unreadable += u32::from(row.is_none());
    }
    Ok((page.rows.into_iter().flatten().collect(), counted))
}

fn to_script_event(event: &Event) -> Option<ScriptEvent> {
    let payload = payload::decompress(&event.new.payload).ok()?;
    Some(transform::to_script_event(event, payload))
}
