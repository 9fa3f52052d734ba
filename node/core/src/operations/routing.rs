//! Routes events on the node that accepts them, using the version of the routes that this node has applied. Every
//! routing decision is stored with the event. The functions are pure, except that each tenant's routes are cached by
//! their revision.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use pushrail_machine::query::config;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::event::EventType;
use pushrail_model::ids::{DestinationNo, LogIndex, TenantId, TenantNo};
use pushrail_model::route::{DecisionReason, NOTICE_PREFIX, Pattern, Route, RoutingDecision};
use pushrail_model::tenant::Tenant;

use crate::operations::fan_out::NARROW_DESTINATIONS_MAX;

/// The maximum number of tenants whose routes are cached. A tenant with a few routes uses about half a kilobyte.
const TENANTS_MAX: usize = 32_768;

/// The result of each of an event's filters, or the reason why it could not be evaluated.
pub(crate) type FilterResults = Vec<Result<bool, String>>;

/// The routing of one event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoutingResult {
    /// One decision for each route, in the order of the routes. Routes that do not match the event also get a decision.
    pub(crate) decisions: Vec<RoutingDecision>,
    /// The chosen destinations, each once, in the order of their routes.
    pub(crate) destinations: Vec<DestinationNo>,
    /// The error message of each filter that could not be evaluated, in the same order as `decisions`.
    pub(crate) filter_errors: Vec<String>,
}

/// A tenant's routes at one revision.
#[derive(Debug)]
pub(crate) struct TenantRouting {
    pub(crate) tenant: TenantNo,
    pub(crate) revision: LogIndex,
    /// The public keys to which private payloads are encrypted.
    pub(crate) recipients: Vec<String>,
    routes: Vec<Route>,
    /// For each enabled route that has a filter, the route's index and the filter's source code.
    filters: Vec<(usize, Arc<str>)>,
}

impl TenantRouting {
    /// Routes an event of this type. A notice matches only patterns that start with [`NOTICE_PREFIX`].
    pub(crate) fn route_event(
        &self,
        event_type: &EventType,
        is_notice: bool,
        filtered: FilterResults,
    ) -> RoutingResult {
        route_event(&self.routes, event_type, is_notice, filtered)
    }

    /// Returns the filters to evaluate for an event of this type, in the order in which [`TenantRouting::route_event`]
    /// expects their results.
    pub(crate) fn filters_for_type(&self, event_type: &EventType, is_notice: bool) -> Vec<Arc<str>> {
        let matching = self
            .filters
            .iter()
            .filter(|(index, _)| type_matches(&self.routes[*index], event_type, is_notice));
        matching.map(|(_, source)| Arc::clone(source)).collect()
    }

    /// Returns only the routes to one destination.
    pub(crate) fn for_destination(&self, destination: DestinationNo) -> Self {
        let mut routes = self.routes.clone();
        routes.retain(|route| route.destination == destination && !route.disabled);
        let filtered = routes
            .iter()
            .enumerate()
            .filter(|(_, route)| !route.filter.is_empty());
        Self {
            tenant: self.tenant,
            revision: self.revision,
            recipients: self.recipients.clone(),
            filters: filtered
                .map(|(index, route)| (index, route.filter.as_str().into()))
                .collect(),
            routes,
        }
    }

    /// Whether the tenant's events may have to wait before they are proposed, for filters or because they have many
    /// destinations.
    pub(crate) fn may_delay_events(&self) -> bool {
        !self.filters.is_empty() || self.routes.len() > NARROW_DESTINATIONS_MAX
    }

    /// Whether any route matches this type.
    pub(crate) fn matches_type(&self, event_type: &EventType, is_notice: bool) -> bool {
        self.routes
            .iter()
            .any(|route| type_matches(route, event_type, is_notice))
    }

    /// Whether any route subscribes to notices.
    pub(crate) fn subscribes_to_notices(&self) -> bool {
        let active = self.routes.iter().filter(|route| !route.disabled);
        active
            .flat_map(|route| route.patterns.as_slice())
            .any(is_notice_pattern)
    }
}

/// Whether a pattern subscribes to notices, which are Pushrail's own events. A pattern that matches all events does not
/// subscribe to them, because its route may have been created before notices existed.
pub(crate) fn is_notice_pattern(pattern: &Pattern) -> bool {
    pattern.as_str().starts_with(NOTICE_PREFIX)
}

fn type_matches(route: &Route, event_type: &EventType, is_notice: bool) -> bool {
    let matches =
        |pattern: &Pattern| (!is_notice || is_notice_pattern(pattern)) && pattern.matches(event_type);
    route.patterns.as_slice().iter().any(matches)
}

/// Routes an event. Each matching route selects its destination, and each destination gets only one delivery. A route
/// whose filter failed also selects its destination, so that the failure can be recorded as a dead letter.
fn route_event(
    routes: &[Route],
    event_type: &EventType,
    is_notice: bool,
    filtered: FilterResults,
) -> RoutingResult {
    let mut routed = RoutingResult::default();
    let mut matched = BTreeSet::new();
    let mut chosen = BTreeSet::new();
    let mut filtered = filtered.into_iter();
    for route in routes {
        let has_type = type_matches(route, event_type, is_notice);
        let passes = (has_type && !route.disabled).then(|| {
            if route.filter.is_empty() {
                Ok(true)
            } else {
                filtered.next().expect("each filter has a result")
            }
        });
        if matches!(passes, Some(Ok(true) | Err(_))) && chosen.insert(route.destination) {
            routed.destinations.push(route.destination);
        }
        let reason = match passes {
            None if has_type => DecisionReason::RouteDisabled,
            None => DecisionReason::TypeDiffers,
            Some(Ok(false)) => DecisionReason::FilterFalse,
            Some(Ok(true)) if matched.insert(route.destination) => DecisionReason::Matched,
            Some(Ok(true)) => DecisionReason::AlreadyChosen,
            Some(Err(reason)) => {
                routed.filter_errors.push(reason);
                DecisionReason::FilterFailed
            }
        };
        routed.decisions.push(RoutingDecision {
            route: route.number,
            destination: route.destination,
            reason,
            backfill: None,
        });
    }
    routed
}

/// Caches the routes of the tenants that publish on this node. Each lookup reads the tenant's row, but rereads the
/// routes only if they have changed.
#[derive(Default)]
pub(crate) struct RoutingCache {
    tenants: Mutex<HashMap<TenantId, Arc<TenantRouting>>>,
}

impl RoutingCache {
    /// Returns the tenant's routes in `view`; `None` if there is no such tenant.
    pub(crate) fn get(
        &self,
        view: &dyn StoreReader,
        id: &TenantId,
    ) -> Result<Option<Arc<TenantRouting>>, StoreError> {
        config::tenant(view, id)?
            .map(|tenant| self.get_for_tenant(view, &tenant))
            .transpose()
    }

    /// Like [`RoutingCache::get`], but for a tenant whose row has already been read from `view`.
    pub(crate) fn get_for_tenant(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
    ) -> Result<Arc<TenantRouting>, StoreError> {
        let id = &tenant.id;
        let cached = self.lock().get(id).map(Arc::clone);
        if let Some(cached) = cached
            && cached.tenant == tenant.number
            && cached.revision == tenant.routing_revision
        {
            return Ok(cached);
        }
        let routes = config::routes(view, tenant)?;
        let filtered = routes
            .iter()
            .enumerate()
            .filter(|(_, route)| !route.filter.is_empty() && !route.disabled);
        let routing = Arc::new(TenantRouting {
            tenant: tenant.number,
            revision: tenant.routing_revision,
            filters: filtered
                .map(|(index, route)| (index, route.filter.as_str().into()))
                .collect(),
            routes,
            recipients: tenant.recipients.clone(),
        });
        let mut tenants = self.lock();
        if tenants.len() >= TENANTS_MAX && !tenants.contains_key(id) {
            // A hash map iterates in random order, so this evicts a random eighth of the entries.
            let mut position = 0_usize;
            tenants.retain(|_, _| {
                position += 1;
                !position.is_multiple_of(8)
            });
        }
        tenants.insert(id.clone(), Arc::clone(&routing));
        Ok(routing)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<TenantId, Arc<TenantRouting>>> {
        // Ignore a poisoned lock. Each entry is either complete or absent, so the map stays valid after a panic.
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::RouteNo;
    use pushrail_model::time::Timestamp;

    use super::*;

    fn route(number: u32, pattern: &str, destination: u32) -> Route {
        Route {
            id: format!("route-{number}").parse().unwrap(),
            number: RouteNo(number),
            patterns: pattern.parse().unwrap(),
            disabled: false,
            destination: DestinationNo(destination),
            destination_id: format!("destination-{destination}").parse().unwrap(),
            version: 1,
            created: Timestamp::ZERO,
            first: RouteNo(number),
            filter: String::new(),
        }
    }

    #[test]
    fn evaluates_all_routes_and_dedups_destinations() {
        let routes = [
            route(1, "order.*", 7),
            route(2, "**", 7),
            route(3, "invoice.*", 8),
            route(4, "order.paid", 9),
        ];

        let routed = route_event(&routes, &"order.paid".parse().unwrap(), false, Vec::new());

        let reasons: Vec<DecisionReason> = routed.decisions.iter().map(|decision| decision.reason).collect();
        assert_eq!(
            reasons,
            [
                DecisionReason::Matched,
                DecisionReason::AlreadyChosen,
                DecisionReason::TypeDiffers,
                DecisionReason::Matched,
            ]
        );
        assert_eq!(routed.destinations, [DestinationNo(7), DestinationNo(9)]);
    }

    #[test]
    fn notices_need_explicit_route_pattern() {
        let routes = [
            route(1, "**,pushrail.other", 7),
            route(2, "order.*,pushrail.destination.*", 8),
        ];
        let event_type = "pushrail.destination.failing".parse().unwrap();

        assert_eq!(
            route_event(&routes, &event_type, true, Vec::new()).destinations,
            [DestinationNo(8)]
        );
        assert_eq!(
            route_event(&routes, &event_type, false, Vec::new()).destinations,
            [DestinationNo(7), DestinationNo(8)]
        );
    }

    #[test]
    fn unmatched_event_has_no_destinations() {
        let routed = route_event(
            &[route(1, "order.*", 7)],
            &"invoice.sent".parse().unwrap(),
            false,
            Vec::new(),
        );

        assert_eq!(routed.destinations, []);
        assert_eq!(routed.decisions.len(), 1);
    }
}
