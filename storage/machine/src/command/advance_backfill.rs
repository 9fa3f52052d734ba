//! `AdvanceBackfill` runs one step of a backfill. It appends the job's destination to each selected event's list of
//! destinations, so the ids of the events and of their other deliveries stay the same. The step has no effect if the
//! job's cursor has moved, or if the routes have changed since the leader selected the events.

use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::event::Event;
use pushrail_model::ids::{EventId, EventSeq, JobId, JobNo, LogIndex, RouteNo, TenantNo};
use pushrail_model::job::{Job, JobKind, JobState, SkipCounts, SkipReason};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::route::{DecisionReason, RoutingDecision};
use pushrail_model::shard::Partition;

use crate::backfill::BackfillRules;
use crate::codec::wire::message;
use crate::context::{ApplyContext, DestinationContext};
use crate::keys::{BackfillWatermarkKey, JobKey};
use crate::store::StoreError;
use crate::tables::retained::BackfillWatermark;
use crate::tables::{self, events};
use crate::{event_index, job_outcome, jobs, lifecycle, ordering, reject};

/// Advances a backfill by one bounded step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceBackfill {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The job.
    pub job: JobNo,
    /// The expected position of the job's cursor.
    pub from: EventSeq,
    /// The position at which the next step starts.
    pub to: EventSeq,
    /// Whether the step reaches the end of the time range.
    pub last: bool,
    /// The revision of the tenant's routes that selected the events.
    pub routing_revision: LogIndex,
    /// The events to send, oldest first. There are at most [`pushrail_model::limits::JOB_STEP_TAKEN_MAX`].
    pub events: Vec<SelectedEvent>,
    /// The other events between `from` and `to`.
    pub skipped: SkipCounts,
}

/// An event that a route selects for a backfill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedEvent {
    /// The event.
    pub seq: EventSeq,
    /// The route.
    pub route: RouteNo,
    /// The error, if the route's filter failed and no other route matched. The delivery then becomes a dead letter.
    pub filter_error: Option<String>,
}

message!(
    SelectedEvent = SelectedEvent {
        seq: (index, position),
        route,
        filter_error
    }
);
message!(
    AdvanceBackfill = AdvanceBackfill {
        partition,
        tenant,
        job,
        from: (from_index, from_position),
        to: (to_index, to_position),
        last,
        routing_revision,
        events,
        skipped
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AdvanceBackfill,
) -> Result<Response, StoreError> {
    if command.events.len() > limits::JOB_STEP_TAKEN_MAX {
        let limit = u64::try_from(limits::JOB_STEP_TAKEN_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("events in a step", limit));
    }
    let partition = command.partition;
    let tenant = command.tenant;
    let key = JobKey {
        partition,
        tenant,
        job: command.job,
    };
    let Some(mut job) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("job", JobId(command.job)));
    };
    let routing = context.tenant_context(partition, tenant)?;
    let is_current = (job.kind, job.state) == (JobKind::Backfill, JobState::Running)
        && job.cursor.seq == command.from
        && routing.is_some_and(|routing| routing.routing_revision == command.routing_revision);
    let target = context.destination_context(partition, tenant, job.destination)?;
    let Some(target) = target.filter(|target| is_current && !target.removed) else {
        return Ok(jobs::job_response(&job));
    };

    let retention = context.tenant_retention(partition, tenant)?;
    let rules = BackfillRules::read(context.txn, (partition, tenant), retention, context.now)?;
    let mut skipped = job.skipped.unwrap_or_default().merge(command.skipped);
    let mut newest = None;
    for selected in &command.events {
        let id = EventId {
            partition,
            seq: selected.seq,
        };
        let Some(event) = events::get(context.txn, tenant, id)? else {
            skipped.increment(SkipReason::Expired);
            continue;
        };
        if let Some(reason) = rules.skip_reason(&event, job.destination) {
            skipped.increment(reason);
            continue;
        }
        add_destination_and_schedule(context, target, &job, event, selected)?;
        job.taken += 1;
        newest = newest.max(Some(selected.seq));
    }
    if let Some(newest) = newest {
        update_backfill_watermark(context, &BackfillWatermarkKey { partition, tenant }, newest)?;
    }
    (job.skipped, job.passed) = (Some(skipped), skipped.total());
    job.cursor.seq = command.to;
    if command.last {
        jobs::mark_ended(&mut job, JobState::Done, context.now, "");
        jobs::record_start_or_end(context, &key, &job, job.audit_actor.as_ref(), &job.request_id)?;
    }
    jobs::put(context, &key, &job)?;
    Ok(jobs::job_response(&job))
}

/// Adds the job's destination and the routing decision to an event, and schedules the delivery.
fn add_destination_and_schedule(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    job: &Job,
    mut event: Event,
    selected: &SelectedEvent,
) -> Result<(), StoreError> {
    let new = &mut event.new;
    if new.destinations.is_empty() {
        event_index::remove_from_unrouted_index(context, event.id, new.tenant);
    }
    let index = u16::try_from(new.destinations.len()).unwrap_or(u16::MAX);
    new.destinations.push(job.destination);
    new.decisions.push(RoutingDecision {
        route: selected.route,
        destination: job.destination,
        reason: match selected.filter_error {
            Some(_) => DecisionReason::FilterFailed,
            None => DecisionReason::Matched,
        },
        backfill: Some(job.number),
    });
    new.filter_errors.extend(selected.filter_error.clone());
    events::put(context.txn, event.id, new, event.accepted);

    let key = DeliveryKey {
        partition: event.id.partition,
        tenant: new.tenant,
        destination: job.destination,
        seq: event.id.seq,
    };
    let due = new
        .details
        .deliver_at
        .map_or(context.now, |at| at.max(context.now));
    let group = ordering::group_id(&new.details.ordering_key);
    lifecycle::create_delivery(context, target, &key, index, due, group, PayloadState::Plain)?;
    if let Some(mut delivery) = tables::get(context.txn, &key)? {
        job_outcome::track_delivery(context, &key, &mut delivery, job)?;
        lifecycle::put_delivery(context, &key, &delivery);
    }
    Ok(())
}

/// Records that a backfill may have added a destination to the events up to `newest`. A `DropEvents` command that is
/// already in flight may not list that destination.
fn update_backfill_watermark(
    context: &mut ApplyContext<'_, '_>,
    key: &BackfillWatermarkKey,
    newest: EventSeq,
) -> Result<(), StoreError> {
    let BackfillWatermark(before) = tables::get(context.txn, key)?.unwrap_or_default();
    let after = EventSeq {
        position: newest.position + 1,
        ..newest
    };
    tables::put(context.txn, key, &BackfillWatermark(before.max(after)));
    Ok(())
}
