//! The `pushrail.v1.Routes` service, which manages routes.

use pushrail_api::v1::routes_server;
use pushrail_api::v1::{
    CreateRouteRequest, CreateRouteResponse, DeleteRouteRequest, DeleteRouteResponse, GetRouteRequest,
    GetRouteResponse, ListRoutesRequest, ListRoutesResponse, Route, TestRouteRequest, TestRouteResponse,
    UpdateRouteRequest, UpdateRouteResponse,
};
use pushrail_machine::query::config;
use pushrail_machine::store::StoreReader;
use pushrail_model::ids::{DestinationId, RouteId, TenantId};
use pushrail_model::route;
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;
use tonic::Request;

use crate::convert;
use crate::grpc::page::{PageRequest, truncate_page};
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::service;
use crate::operations::error::{ApiError, ObjectType, read_back_error};
use crate::operations::patterns::PatternChecker;
use crate::operations::settings::DeleteRequest;
use crate::operations::settings::destinations::DestinationWithCredential;
use crate::operations::{ApiOperations, parse};

service!(
    /// Manages routes.
    RoutesService
);

#[tonic::async_trait]
impl routes_server::Routes for RoutesService {
    async fn create(&self, request: Request<CreateRouteRequest>) -> RpcResult<CreateRouteResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        let call = call.with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let tenant = request.tenant.clone();
            let (created, token) = operations.create_route(request, actor, deadline).await?;
            Ok(CreateRouteResponse {
                route: Some(to_proto_with_warnings(operations, &tenant, &created).await),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn test(&self, request: Request<TestRouteRequest>) -> RpcResult<TestRouteResponse> {
        read_result_to_response(self.operations.test_route(request.into_inner()).await)
    }

    async fn get(&self, request: Request<GetRouteRequest>) -> RpcResult<GetRouteResponse> {
        read_result_to_response(self.find_route(request.into_inner()).await)
    }

    async fn list(&self, request: Request<ListRoutesRequest>) -> RpcResult<ListRoutesResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn update(&self, request: Request<UpdateRouteRequest>) -> RpcResult<UpdateRouteResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let tenant = request.tenant.clone();
            let (current, token) = operations.update_route(request, actor, deadline).await?;
            Ok(UpdateRouteResponse {
                route: Some(to_proto_with_warnings(operations, &tenant, &current).await),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn delete(&self, request: Request<DeleteRouteRequest>) -> RpcResult<DeleteRouteResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let removal = DeleteRequest {
                tenant: request.tenant,
                object: request.route,
                version: request.version,
                request_id: request.request_id,
                actor,
            };
            let token = operations.delete_route(removal, deadline).await?;
            Ok(DeleteRouteResponse {
                token: token.to_string(),
            })
        })
        .await
    }
}

impl RoutesService {
    async fn find_route(&self, request: GetRouteRequest) -> Result<GetRouteResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let id: RouteId = parse::id("route", &request.route)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let queried = self
            .operations
            .query_tenant(freshness, &tenant, move |view, tenant| {
                config::route(view, tenant, &id)
            })
            .await?;
        let route = queried.value.ok_or(ApiError::NotFound {
            object_type: ObjectType::Route,
            id: request.route,
        })?;
        Ok(GetRouteResponse {
            route: Some(to_proto_with_warnings(&self.operations, &request.tenant, &route).await),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_page(&self, request: ListRoutesRequest) -> Result<ListRoutesResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let mut scope = vec!["routes", request.tenant.as_str()];
        if !request.destination.is_empty() {
            scope.push(&request.destination);
            parse::id::<DestinationId>("destination", &request.destination)?;
        }
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &scope)?;
        let queried = self
            .operations
            .query_tenant(freshness, &tenant, config::routes)
            .await?;
        // A tenant has few routes, so all of them are read and then paginated in memory.
        let after = page_request.cursor_as_str()?.unwrap_or_default();
        let rest: Vec<route::Route> = queried
            .value
            .into_iter()
            .filter(|route| route.id.as_str() > after)
            .filter(|route| {
                request.destination.is_empty() || route.destination_id.as_str() == request.destination
            })
            .collect();
        // Count each pattern three times: once for the route, and twice for a warning, which quotes the pattern and a
        // similar event type.
        let size = |route: &route::Route| 2048 + route.filter.len() + 3 * route.patterns.to_string().len();
        let (routes, more) = truncate_page(rest, page_request.rows, size);
        let mut check = self.operations.pattern_checker(&tenant).await;
        let last = routes
            .last()
            .filter(|_| more)
            .map(|route| route.id.as_str().as_bytes());
        Ok(ListRoutesResponse {
            next_page_token: page_request.next_token(last),
            routes: routes
                .iter()
                .map(|route| route_to_proto(&request.tenant, route, &mut check))
                .collect(),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

/// Reads the route that was created with a destination. Returns `None` if it no longer leads to that destination.
pub(super) async fn read_initial_route(
    operations: &ApiOperations,
    tenant: &str,
    id: RouteId,
    created: &DestinationWithCredential,
    deadline: Instant,
) -> Result<Option<Route>, ApiError> {
    let tenant_id: TenantId = parse::id("tenant", tenant)?;
    let query = move |view: &dyn StoreReader, tenant: &Tenant| config::route(view, tenant, &id);
    let read = operations.query_tenant_until(Freshness::AtLeast(created.token), deadline, &tenant_id, query);
    let route = read.await.map_err(read_back_error)?.value;
    Ok(
        match route.filter(|route| route.destination == created.destination.number) {
            Some(route) => Some(to_proto_with_warnings(operations, tenant, &route).await),
            None => None,
        },
    )
}

/// Converts a route to the API's message type, and adds any warnings about its patterns.
async fn to_proto_with_warnings(operations: &ApiOperations, tenant: &str, route: &route::Route) -> Route {
    let mut check = match tenant.parse() {
        Ok(tenant) => operations.pattern_checker(&tenant).await,
        Err(_) => PatternChecker::new([]),
    };
    route_to_proto(tenant, route, &mut check)
}

fn route_to_proto(tenant: &str, route: &route::Route, check: &mut PatternChecker) -> Route {
    Route {
        tenant: tenant.to_owned(),
        route: route.id.to_string(),
        filter: route.filter.clone(),
        pattern: route.patterns.first().to_string(),
        patterns: route.patterns.to_strings(),
        disabled: route.disabled,
        warnings: check.warnings(&route.patterns),
        destination: route.destination_id.to_string(),
        version: route.version,
        created: convert::moment(route.created),
    }
}
