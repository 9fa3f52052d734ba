//! Creates, updates and deletes routes.

use pushrail_api::v1::{self, CreateRouteRequest, UpdateRouteRequest};
use pushrail_machine::command::{Command, PutRoute, RemoveRoute, Subscription, UpdateRoute};
use pushrail_machine::query::config;
use pushrail_machine::query::requests::RequestOperation;
use pushrail_machine::store::StoreReader;
use pushrail_model::change::Actor;
use pushrail_model::ids::{DestinationId, RouteId, TenantId};
use pushrail_model::response::Response;
use pushrail_model::route::Route;
use pushrail_model::tenant::Tenant;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use pushrail_scripts::ScriptKind;
use tokio::time::Instant;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::patterns;
use crate::operations::settings::lookup::{ObjectChangeRequest, ObjectRef};
use crate::operations::settings::validator::FieldValidator;
use crate::operations::settings::{DeleteRequest, map_read_back_error};

impl ApiOperations {
    /// Creates a route.
    pub(crate) async fn create_route(
        &self,
        request: CreateRouteRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Route, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let id =
            validator.parse_or_derive_id("route", &request.route, &["route", &request.tenant, &request_id]);
        let patterns = patterns::from_request(&mut validator, Some(request.pattern), &request.patterns, None);
        let destination = validator.parse_id("destination", &request.destination);
        let all = tenant.zip(id).zip(patterns.zip(destination));
        let ((tenant, id), (patterns, destination)) = validator.into_result(all)?;
        self.check_script(&tenant, ScriptKind::Filter, &request.filter)
            .await?;
        let command = Command::PutRoute(PutRoute {
            filter: request.filter,
            tenant: tenant.clone(),
            id: RouteId::clone(&id),
            patterns,
            disabled: request.disabled,
            destination,
            request_id,
            actor: Some(actor),
        });
        self.propose_and_read_route(command, &tenant, id, deadline).await
    }

    /// Changes a route.
    pub(crate) async fn update_route(
        &self,
        request: UpdateRouteRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Route, ConsistencyToken), ApiError> {
        let content_hash = convert::request_content_hash(&UpdateRouteRequest {
            version: 0,
            request_id: String::new(),
            ..request.clone()
        });
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let id: Option<RouteId> = validator.parse_id("route", &request.route);
        validator.require_version(request.version);
        let destination: Option<DestinationId> = request
            .destination
            .and_then(|destination| validator.parse_id("destination", &destination));
        let (tenant, id) = validator.into_result(tenant.zip(id))?;
        let has_patterns = request.pattern.is_some() || !request.patterns.is_empty();
        if !has_patterns && destination.is_none() && request.filter.is_none() && request.disabled.is_none() {
            return Err(ApiError::invalid(
                "pattern",
                "nothing to update: specify at least one field",
            ));
        }
        let change = ObjectChangeRequest {
            tenant: tenant.clone(),
            object: ObjectRef::Route(id.clone()),
            act: RequestOperation::Update,
            request_id,
        };
        let query = {
            let id = id.clone();
            move |view: &dyn StoreReader, tenant: &Tenant| config::route(view, tenant, &id)
        };
        let mut route = self.read_current_object(&change, deadline, query).await?;
        // A request for an older version is either a repeat or a conflict, and the state machine ignores the new values
        // in both cases. So do not validate those values against the current route, which the caller has not seen.
        if request.version >= route.version {
            if has_patterns {
                let mut validator = FieldValidator::default();
                let current = Some(&route.patterns);
                let patterns =
                    patterns::from_request(&mut validator, request.pattern, &request.patterns, current);
                route.patterns = validator.into_result(patterns)?;
            }
            if let Some(filter) = request.filter {
                self.check_changed_filter(&tenant, &filter, &route.filter).await?;
                route.filter = filter;
            }
        }
        let command = Command::UpdateRoute(UpdateRoute {
            tenant: tenant.clone(),
            id: id.clone(),
            patterns: route.patterns,
            disabled: request.disabled.unwrap_or(route.disabled),
            filter: route.filter,
            destination: destination.unwrap_or(route.destination_id),
            version: request.version,
            request_id: change.request_id,
            content_hash,
            actor: Some(actor),
        });
        self.propose_and_read_route(command, &tenant, id, deadline).await
    }

    /// Removes a route.
    pub(crate) async fn delete_route(
        &self,
        removal: DeleteRequest,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(removal.request_id);
        let tenant: Option<TenantId> = validator.parse_id("tenant", &removal.tenant);
        let id: Option<RouteId> = validator.parse_id("route", &removal.object);
        let (tenant, id) = validator.into_result(tenant.zip(id))?;
        let command = Command::RemoveRoute(RemoveRoute {
            tenant,
            id,
            version: removal.version,
            request_id,
            actor: Some(removal.actor),
        });
        let proposed = self.propose(command, deadline).await?;
        let Response::Route { .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok(proposed.token)
    }

    async fn propose_and_read_route(
        &self,
        command: Command,
        tenant: &TenantId,
        id: RouteId,
        deadline: Instant,
    ) -> Result<(Route, ConsistencyToken), ApiError> {
        let proposed = self.propose(command, deadline).await?;
        let Response::Route { number, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        let query = move |view: &dyn StoreReader, tenant: &Tenant| config::route(view, tenant, &id);
        let read = self.query_tenant_until(Freshness::AtLeast(proposed.token), deadline, tenant, query);
        let read = read
            .await
            .map_err(|error| map_read_back_error(error, "route"))?
            .value;
        // If the route's internal number differs, the route was deleted in the meantime and its id was reused.
        let current = read.filter(|route| route.first == number);
        Ok((
            current.ok_or(ApiError::Removed { resource: "route" })?,
            proposed.token,
        ))
    }
}

/// Validates the subscription of a new destination, except for its filter. A generated route id is derived from
/// `parts`, which identify the request.
pub(super) fn validate_subscription(
    validator: &mut FieldValidator,
    input: v1::Subscription,
    parts: &[&str],
) -> Option<Subscription> {
    let route = match input.route.as_str() {
        "" => validator.parse_or_derive_id("route", "", parts),
        id => validator.parse_id("subscription.route", id),
    };
    let patterns = patterns::parse(validator, "subscription.patterns", &input.patterns);
    Some(Subscription {
        route: route?,
        patterns: patterns?,
        filter: input.filter,
    })
}
