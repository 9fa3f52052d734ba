//! Evaluates route filters for events that are being published. A tenant's events are evaluated together, and each
//! event is evaluated once for all of its routes.

use std::collections::HashMap;
use std::sync::Arc;

use futures::future::join_all;
use pushrail_model::time::Timestamp;
use pushrail_scripts::{ScriptError, ScriptEvent, ScriptRunner};
use tokio::time::{Instant, timeout_at};

use crate::convert;
use crate::operations::error::ApiError;
use crate::operations::log::Log;
use crate::operations::prepare::Prepared;
use crate::operations::routing::{Filtered, Routing};

/// One tenant's events: their positions in the caller's list, and each event with its filters.
type Group = (Vec<usize>, Vec<(ScriptEvent, Vec<Arc<str>>)>);

/// Returns the filter results for each event, in order. An error means that this node could not run them.
pub(super) async fn evaluate(
    scripts: &ScriptRunner,
    log: &impl Log,
    events: &[(&Prepared, &Routing)],
    are_notices: bool,
    until: Instant,
) -> Vec<Result<Filtered, ApiError>> {
    let now = log.now();
    let mut results = vec![Ok(Filtered::new()); events.len()];
    let mut groups: HashMap<&str, Group> = HashMap::new();
    for (place, (prepared, routing)) in events.iter().enumerate() {
        let filters = routing.filters(&prepared.event_type, are_notices);
        if !filters.is_empty() {
            let (places, group) = groups.entry(prepared.tenant.as_str()).or_default();
            places.push(place);
            group.push((script_event(prepared, now), filters));
            results[place] = Err(ApiError::Busy {
                with: "filters to evaluate",
            });
        }
    }
    let calls = groups.into_iter().map(|(tenant, (places, group))| async move {
        // Tell the replica that proposals are coming, so that it waits to combine them. The script process returns
        // results a few at a time, so the events would otherwise be proposed in many small batches.
        let _announcement = log.announce();
        let answers = timeout_at(until, scripts.run_filters(tenant, group)).await;
        places.into_iter().zip(answers.unwrap_or_default())
    });
    for (place, answers) in join_all(calls).await.into_iter().flatten() {
        let is_private = !events[place].1.recipients.is_empty();
        let answers = answers.into_iter().map(|answer| match answer {
            Ok(passes) => Ok(Ok(passes)),
            Err(ScriptError::Unavailable(why)) => Err(ApiError::ScriptsUnavailable { why }),
            // For a private event, keep only the summary of the error, because the full message may quote the payload.
            Err(ScriptError::Failed { summary: what, .. }) if is_private => Ok(Err(what)),
            Err(error) => Ok(Err(error.to_string())),
        });
        results[place] = answers.collect();
    }
    results
}

/// Converts an event that is not stored yet to the form that scripts receive.
pub(super) fn script_event(prepared: &Prepared, now: Timestamp) -> ScriptEvent {
    ScriptEvent {
        id: String::new(),
        event_type: prepared.event_type.to_string(),
        content_type: prepared.content_type.clone(),
        payload: prepared.plain.clone(),
        attributes: prepared.details.attributes.clone(),
        time: convert::rfc3339(prepared.details.time.unwrap_or(now)),
    }
}
