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

use crate::delivery::outgoing::{Withheld, unreadable};
use crate::delivery::sealing::Sealing;
use crate::keyring::Keyring;
use crate::transform;

/// Whether an attempt of this delivery runs the filters.
pub(super) fn applies(due: &DueDelivery) -> bool {
    due.delivery.filtering == FilteringState::Pending
        && due.event.new.filter_error(due.destination.number).is_some()
}

/// Returns the deliveries that must not be sent, each with its index in `batch` and the reason.
pub(super) async fn withheld(
    (replica, scripts, keyring): (&Replica, &ScriptRunner, &Keyring),
    tenant: &str,
    queue: QueueKey,
    batch: &[DueDelivery],
) -> Vec<(usize, Withheld)> {
    let view = replica.view();
    let routes = tokio::task::spawn_blocking(move || destination_routes(&view, queue)).await;
    let (mut withheld, mut places, mut events) = (Vec::new(), Vec::new(), Vec::new());
    for (place, due) in batch.iter().enumerate().filter(|(_, due)| applies(due)) {
        let Ok(Ok(routes)) = &routes else {
            withheld.push((
                place,
                Withheld::Unavailable(
                    "the routes cannot be read, so the event cannot be checked against their filters"
                        .to_owned(),
                ),
            ));
            continue;
        };
        let matching = || {
            let active = routes.iter().filter(|route| !route.disabled);
            active.filter(|route| has_type(route, &due.event.new))
        };
        if matching().any(|route| route.filter.is_empty()) {
            continue;
        }
        let filters: Vec<Arc<str>> = matching().map(|route| route.filter.as_str().into()).collect();
        if filters.is_empty() {
            withheld.push((place, Withheld::Excluded));
            continue;
        }
        match script_event(keyring, due) {
            Ok(event) => {
                places.push((place, due.event.new.payload.is_sealed()));
                events.push((event, filters));
            }
            Err(why) => withheld.push((place, why)),
        }
    }
    if !events.is_empty() {
        for ((place, is_private), results) in
            places.into_iter().zip(scripts.run_filters(tenant, events).await)
        {
            withheld.extend(conclude(results, is_private).map(|why| (place, why)));
        }
    }
    // A route that is switched off may select the event once it is switched on again, so keep the dead letter.
    let routes = routes.ok().and_then(Result::ok).unwrap_or_default();
    for (place, why) in &mut withheld {
        let is_off = |route: &&Route| route.disabled && has_type(route, &batch[*place].event.new);
        if matches!(why, Withheld::Excluded)
            && let Some(route) = routes.iter().find(is_off)
        {
            *why = Withheld::FilterFailed(format!(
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
fn has_type(route: &Route, event: &NewEvent) -> bool {
    let is_notice = event.is_notice();
    let matches = |pattern: &Pattern| {
        (!is_notice || pattern.as_str().starts_with(NOTICE_PREFIX)) && pattern.matches(&event.event_type)
    };
    route.patterns.as_slice().iter().any(matches)
}

/// Returns the event as filters receive it: with its published payload, and without an id.
fn script_event(keyring: &Keyring, due: &DueDelivery) -> Result<ScriptEvent, Withheld> {
    let sealing = Sealing::of(keyring, due).map_err(|locked| Withheld::Unavailable(locked.to_string()))?;
    let payload = sealing.open(&due.event.new.payload).ok_or_else(unreadable)?;
    Ok(ScriptEvent {
        id: String::new(),
        ..transform::script_event(&due.event, payload)
    })
}

/// Combines the results of an event's filters. Returns `None` if the event is to be sent.
fn conclude(results: Vec<Result<bool, ScriptError>>, is_private: bool) -> Option<Withheld> {
    let mut failed = None;
    let mut unavailable = None;
    for result in results {
        match result {
            Ok(true) => return None,
            Ok(false) => {}
            Err(ScriptError::Unavailable(why)) => unavailable = Some(Withheld::Unavailable(why)),
            // For a private event, keep only the summary of the error, because the full message may quote the payload.
            Err(ScriptError::Failed { summary: what, .. }) if is_private => failed = failed.or(Some(what)),
            Err(error) => failed = failed.or(Some(error.to_string())),
        }
    }
    let failed = failed.map(Withheld::FilterFailed);
    Some(unavailable.or(failed).unwrap_or(Withheld::Excluded))
}
