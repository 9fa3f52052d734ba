//! Runs a destination's current routes and filters on replayed deliveries whose filter failed when the event was
//! published.
//!
//! The result is the same as if the event were published now. The event is sent if any route to the destination selects
//! it. Otherwise, the delivery becomes a dead letter if a filter fails or a route for its type is switched off, and the
//! event is excluded in all other cases.

use std::sync::Arc;

use pushrail_machine::query::config;
use pushrail_machine::query::due::DueDelivery;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::delivery::FilteringState;
use pushrail_model::event::NewEvent;
use pushrail_model::hint::QueueKey;
use pushrail_model::route::{NOTICE_PREFIX, Pattern, Route};
use pushrail_raft::replica::Replica;
use pushrail_scripts::{ScriptError, ScriptEvent, ScriptRunner};

use crate::delivery::encryption::EventEncryption;
use crate::delivery::outgoing::{WithholdReason, unreadable_payload_error};
use crate::keyring::Keyring;
use crate::transform;

/// Whether an attempt of this delivery runs the filters.
pub(super) fn needs_refilter(due: &DueDelivery) -> bool {
    due.delivery.filtering == FilteringState::Pending
        && due.event.new.filter_error(due.destination.number).is_some()
}

/// Returns the deliveries that must not be sent, each with its index in `batch` and the reason.
pub(super) async fn find_deliveries_to_withhold(
    (replica, scripts, keyring): (&Replica, &ScriptRunner, &Keyring),
    tenant: &str,
    queue: QueueKey,
    batch: &[DueDelivery],
) -> Vec<(usize, WithholdReason)> {
    let view = replica.view();
    let routes = tokio::task::spawn_blocking(move || destination_routes(&view, queue)).await;
    let mut withheld = Vec::new();
    let mut indexes = Vec::new();
    let mut events = Vec::new();
    for (index, due) in batch.iter().enumerate().filter(|(_, due)| needs_refilter(due)) {
        let Ok(Ok(routes)) = &routes else {
            withheld.push((
                index,
                WithholdReason::Unavailable(
                    "the routes cannot be read, so the event cannot be checked against their filters"
                        .to_owned(),
                ),
            ));
            continue;
        };
        let matching = || {
            let active = routes.iter().filter(|route| !route.disabled);
            active.filter(|route| matches_event_type(route, &due.event.new))
        };
        if matching().any(|route| route.filter.is_empty()) {
            continue;
        }
        let filters: Vec<Arc<str>> = matching().map(|route| route.filter.as_str().into()).collect();
        if filters.is_empty() {
            withheld.push((index, WithholdReason::Excluded));
            continue;
        }
        match to_script_event(keyring, due) {
            Ok(event) => {
                indexes.push((index, due.event.new.payload.is_encrypted()));
                events.push((event, filters));
            }
            Err(reason) => withheld.push((index, reason)),
        }
    }
    if !events.is_empty() {
        for ((index, is_private), results) in
            indexes.into_iter().zip(scripts.run_filters(tenant, events).await)
        {
            withheld.extend(combine_filter_results(results, is_private).map(|reason| (index, reason)));
        }
    }
    // A route that is switched off may select the event once it is switched on again, so keep the dead letter.
    let routes = routes.ok().and_then(Result::ok).unwrap_or_default();
    for (index, reason) in &mut withheld {
        let is_off = |route: &&Route| route.disabled && matches_event_type(route, &batch[*index].event.new);
        if matches!(reason, WithholdReason::Excluded)
            && let Some(route) = routes.iter().find(is_off)
        {
            *reason = WithholdReason::FilterFailed(format!(
                "route {} is switched off; switch it on, and then replay the event",
                route.id
            ));
        }
    }
    withheld
}

/// Returns a destination's routes, including those that are switched off.
fn destination_routes(view: &dyn StoreReader, queue: QueueKey) -> Result<Vec<Route>, StoreError> {
    let Some(tenant) = config::tenant_by_number(view, queue.shard.partition(), queue.tenant)? else {
        return Ok(Vec::new());
    };
    let mut routes = config::routes(view, &tenant)?;
    routes.retain(|route| route.destination == queue.destination);
    Ok(routes)
}

/// Whether a route matches an event's type. A notice (one of Pushrail's own events) matches only patterns that
/// subscribe to notices explicitly, just as when it is published.
fn matches_event_type(route: &Route, event: &NewEvent) -> bool {
    let is_notice = event.is_notice();
    let matches = |pattern: &Pattern| {
        (!is_notice || pattern.as_str().starts_with(NOTICE_PREFIX)) && pattern.matches(&event.event_type)
    };
    route.patterns.as_slice().iter().any(matches)
}

/// Returns the event as filters receive it: with its published payload, and without an id.
fn to_script_event(keyring: &Keyring, due: &DueDelivery) -> Result<ScriptEvent, WithholdReason> {
    let sealing = EventEncryption::for_delivery(keyring, due)
        .map_err(|locked| WithholdReason::Unavailable(locked.to_string()))?;
    let payload = sealing
        .decode_payload(&due.event.new.payload)
        .ok_or_else(unreadable_payload_error)?;
    Ok(ScriptEvent {
        id: String::new(),
        ..transform::to_script_event(&due.event, payload)
    })
}

/// Combines the results of an event's filters. Returns `None` if the event is to be sent.
fn combine_filter_results(
    results: Vec<Result<bool, ScriptError>>,
    is_private: bool,
) -> Option<WithholdReason> {
    let mut failed = None;
    let mut unavailable = None;
    for result in results {
        match result {
            Ok(true) => return None,
            Ok(false) => {}
            Err(ScriptError::Unavailable(reason)) => unavailable = Some(WithholdReason::Unavailable(reason)),
            // For a private event, keep only the summary of the error, because the full message may quote the payload.
            Err(ScriptError::Failed { summary, .. }) if is_private => failed = failed.or(Some(summary)),
            Err(error) => failed = failed.or(Some(error.to_string())),
        }
    }
    let failed = failed.map(WithholdReason::FilterFailed);
    Some(unavailable.or(failed).unwrap_or(WithholdReason::Excluded))
}
