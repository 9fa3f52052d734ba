//! Queries for a node whose outbound network has failed: when the cluster last delivered, and which deliveries are
//! waiting for a retry only because that node could not reach their destinations.

use pushrail_model::delivery::{DeliveryKey, NEVER};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::LastFailure;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventSeq, NodeId};
use pushrail_model::limits::COMMAND_REPLAYS_MAX;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::replay::ReplayScope;
use pushrail_model::time::{Span, Timestamp};

use crate::command::StartReplay;
use crate::keys::DestinationCountsKey;
use crate::query::{attempts, config, counts, due};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// A fault of one node's outbound network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutboundOutage {
    /// The node.
    pub node: NodeId,
    /// The earliest time at which the fault may have begun.
    pub since: Timestamp,
    /// When the fault ended, or when the node had given up its shards.
    pub until: Timestamp,
}

/// One step of retrying a destination's deliveries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetryStep {
    /// The command that makes the step's deliveries due, if there are any.
    pub command: Option<StartReplay>,
    /// The position in the queue at which the next step starts, if there is one.
    pub next: Option<(Timestamp, EventSeq)>,
}

/// Examines up to [`COMMAND_REPLAYS_MAX`] scheduled deliveries, starting at the position `from`, and selects those whose
/// last attempt failed because of the outage. A destination that has been failing since before the outage is skipped.
pub fn next_retry_step(
    read: &dyn StoreReader,
    outage: OutboundOutage,
    queue: QueueKey,
    from: (Timestamp, EventSeq),
) -> Result<RetryStep, StoreError> {
    let (partition, tenant, number) = queue.destination_ref();
    let latest = counts::for_destination(read, partition, tenant, number)?.latest;
    let is_affected = latest.last_failed_at() >= Some(outage.since)
        && latest.failing_since.is_none_or(|since| since >= outage.since)
        && config::destination_by_number(read, partition, tenant, number)?
            .is_some_and(|destination| !matches!(destination.state, DestinationState::Removed { .. }));
    if !is_affected {
        return Ok(RetryStep::default());
    }
    let rows = due::list_after(read, queue, from, NEVER.minus(Span(1)), COMMAND_REPLAYS_MAX + 1)?;
    let mut deliveries = Vec::new();
    for &(_, seq) in rows.iter().take(COMMAND_REPLAYS_MAX) {
        let key = due::delivery_key(queue, seq);
        if has_failed_in_outage(read, outage, &key)? {
            deliveries.push(key);
        }
    }
    let tenant = config::tenant_by_number(read, partition, tenant)?.filter(|_| !deliveries.is_empty());
    Ok(RetryStep {
        command: tenant.map(|tenant| StartReplay {
            tenant: tenant.id,
            request_id: String::new(),
            deliveries,
            content_hash: 0,
            actor: None,
            by_destination: false,
            scope: ReplayScope::Waiting,
            retransform: false,
            refilter: false,
            working_key: None,
        }),
        next: rows.get(COMMAND_REPLAYS_MAX).copied(),
    })
}

/// Returns when the cluster last delivered an event. The scan ends at the first success that is later than `enough`.
pub fn last_delivery(read: &dyn StoreReader, enough: Timestamp) -> Result<Option<Timestamp>, StoreError> {
    let mut last = None;
    tables::scan(read, KeyRange::prefix(&[]), |_: DestinationCountsKey, counts| {
        last = counts.latest.delivered.max(last);
        Ok(tables::continue_if(last <= Some(enough)))
    })?;
    Ok(last)
}

/// Whether an attempt failed without a response, so that the sender's network may have been the cause.
pub fn had_no_response(failure: &LastFailure) -> bool {
    failure.status.is_none() && matches!(failure.cause, Cause::Network | Cause::Timeout)
}

fn has_failed_in_outage(
    read: &dyn StoreReader,
    outage: OutboundOutage,
    key: &DeliveryKey,
) -> Result<bool, StoreError> {
    let Some(delivery) = tables::get(read, key)? else {
        return Ok(false);
    };
    let Some(record) = attempts::list_for_delivery(read, key, &delivery, 1)?.pop() else {
        return Ok(false);
    };
    let attempt = &record.attempt;
    let Outcome::Failed(failure) = &attempt.outcome else {
        return Ok(false);
    };
    let failure = LastFailure {
        cause: failure.cause,
        status: attempt.observed.status,
        at: record.recorded,
    };
    Ok(record.effective
        && (attempt.node, attempt.run) == (outage.node, delivery.run)
        && (outage.since..=outage.until).contains(&attempt.start)
        && had_no_response(&failure)
        && attempt.observed.retry_after.is_none())
}
