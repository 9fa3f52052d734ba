//! Evaluates route filters for events that are being published. A tenant's events are evaluated together, and each
//! event is evaluated once for all of its routes.
//!
//! Invariant: once an event could not be filtered, its tenant's later events fail too. Otherwise, publishing the failed
//! events again would change their order.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use pushrail_model::time::Timestamp;
use pushrail_scripts::{ScriptError, ScriptEvent, ScriptPriority, ScriptRunner};
use tokio::time::{Instant, timeout};

use crate::convert;
use crate::operations::error::ApiError;
use crate::operations::log::ReplicatedLog;
use crate::operations::prepare::PreparedEvent;
use crate::operations::routing::{FilterResults, TenantRouting};

/// How long a proposal stays announced. An announcement slows down other proposals, so slow filters must not keep one.
const ANNOUNCEMENT_TIME_MAX: Duration = Duration::from_millis(50);

/// One tenant's events: their positions in the caller's list, and each event with its filters.
type TenantEvents = (Vec<usize>, Vec<(ScriptEvent, Vec<Arc<str>>)>);

/// Returns the filter results for each event, in order. An error means that this node could not run them by `until`.
pub(super) async fn evaluate(
    scripts: &ScriptRunner,
    log: &impl ReplicatedLog,
    events: &[(&PreparedEvent, &TenantRouting)],
    are_notices: bool,
    until: Instant,
) -> Vec<Result<FilterResults, ApiError>> {
    let now = log.now();
    let mut results = vec![Ok(FilterResults::new()); events.len()];
    let mut groups: HashMap<&str, TenantEvents> = HashMap::new();
    for (index, (prepared, routing)) in events.iter().enumerate() {
        let filters = routing.filters_for_type(&prepared.event_type, are_notices);
        if !filters.is_empty() {
            let (indexes, group) = groups.entry(prepared.tenant.as_str()).or_default();
            indexes.push(index);
            group.push((to_script_event(prepared, now), filters));
            results[index] = Err(ApiError::Busy {
                resource: "filters to evaluate in one call; publish the remaining events again",
            });
        }
    }
    let calls = groups.into_iter().map(|(tenant, (indexes, group))| async move {
        // Tell the replica that proposals are coming, so that it waits to combine them. The script process returns
        // results a few at a time, so the events would otherwise be proposed in many small batches.
        let announcement = log.announce_proposal();
        let mut call = pin!(scripts.run_filters_until(tenant, group, ScriptPriority::Normal, until));
        let early = timeout(ANNOUNCEMENT_TIME_MAX, &mut call).await;
        drop(announcement);
        let filter_results = match early {
            Ok(filter_results) => filter_results,
            Err(_) => call.await,
        };
        indexes.into_iter().zip(filter_results)
    });
    for (index, filter_results) in join_all(calls).await.into_iter().flatten() {
        let is_private = !events[index].1.recipients.is_empty();
        let filter_results = filter_results.into_iter().map(|response| match response {
            Ok(passes) => Ok(Ok(passes)),
            Err(ScriptError::Unavailable(reason)) => Err(ApiError::ScriptsUnavailable { reason }),
            // For a private event, keep only the summary of the error, because the full message may quote the payload.
            Err(ScriptError::Failed { summary, .. }) if is_private => Ok(Err(summary)),
            Err(error) => Ok(Err(error.to_string())),
        });
        results[index] = filter_results.collect();
    }
    let mut first_errors = HashMap::<_, ApiError>::new();
    for ((prepared, _), result) in events.iter().zip(&mut results) {
        if let Some(error) = first_errors.get(&prepared.tenant) {
            *result = Err(error.clone());
        } else if let Err(error) = result {
            first_errors.insert(&prepared.tenant, error.clone());
        }
    }
    results
}

/// Converts an event that is not stored yet to the form that scripts receive.
pub(super) fn to_script_event(prepared: &PreparedEvent, now: Timestamp) -> ScriptEvent {
    ScriptEvent {
        id: String::new(),
        event_type: prepared.event_type.to_string(),
        content_type: prepared.content_type.clone(),
        payload: prepared.plain.clone(),
        attributes: prepared.details.attributes.clone(),
        time: convert::rfc3339(prepared.details.time.unwrap_or(now)),
    }
}
