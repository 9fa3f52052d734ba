//! The `pushrail.v1.EventTypes` service, which manages the catalogue of event types.

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_api::v1::{
    self, CreateEventTypeRequest, CreateEventTypeResponse, DeleteEventTypeRequest, DeleteEventTypeResponse,
    GetEventTypeRequest, GetEventTypeResponse, ImportEventTypesRequest, ImportEventTypesResponse,
    ListEventTypesRequest, ListEventTypesResponse, UpdateEventTypeRequest, UpdateEventTypeResponse,
    event_types_server,
};
use pushrail_machine::query::event_types;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::event::EventType;
use pushrail_model::event_types::{RegisteredType, TypeDocuments};
use pushrail_model::ids::TenantId;
use pushrail_model::tenant::Tenant;
use tonic::Request;

use crate::convert;
use crate::grpc::page::{PAGE_BYTES_TARGET, PageRequest};
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::service;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::event_types::read_type_with_schema_and_example;
use crate::operations::{ApiOperations, parse};

/// The time limit of an import, which parses a large document and then proposes up to thousands of commands.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(110);

service!(
    /// Manages the catalogue of event types.
    EventTypesService
);

#[tonic::async_trait]
impl event_types_server::EventTypes for EventTypesService {
    async fn create(&self, request: Request<CreateEventTypeRequest>) -> RpcResult<CreateEventTypeResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(|operations, request, actor, deadline| async move {
            let name = request.event_type.clone();
            let created = operations.create_event_type(request, actor, deadline);
            let ((registered, documents), token) = created.await?;
            Ok(CreateEventTypeResponse {
                event_type: Some(event_type_to_proto(name, registered, documents)),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn get(&self, request: Request<GetEventTypeRequest>) -> RpcResult<GetEventTypeResponse> {
        read_result_to_response(self.find_event_type(request.into_inner()).await)
    }

    async fn list(&self, request: Request<ListEventTypesRequest>) -> RpcResult<ListEventTypesResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn update(&self, request: Request<UpdateEventTypeRequest>) -> RpcResult<UpdateEventTypeResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|operations, request, actor, deadline| async move {
            let name = request.event_type.clone();
            let updated = operations.update_event_type(request, actor, deadline);
            let ((registered, documents), token) = updated.await?;
            Ok(UpdateEventTypeResponse {
                event_type: Some(event_type_to_proto(name, registered, documents)),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn delete(&self, request: Request<DeleteEventTypeRequest>) -> RpcResult<DeleteEventTypeResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|operations, request, actor, deadline| async move {
            let token = operations.delete_event_type(request, actor, deadline).await?;
            Ok(DeleteEventTypeResponse {
                token: token.to_string(),
            })
        })
        .await
    }

    async fn import(&self, request: Request<ImportEventTypesRequest>) -> RpcResult<ImportEventTypesResponse> {
        let call = WriteCall::new(&self.operations, request)?.with_timeout(IMPORT_TIMEOUT);
        call.run(ApiOperations::import_event_types).await
    }
}

impl EventTypesService {
    async fn find_event_type(&self, request: GetEventTypeRequest) -> Result<GetEventTypeResponse, ApiError> {
        let name: EventType = parse::id("event_type", &request.event_type)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let queried = self
            .operations
            .query(freshness, move |view| {
                read_type_with_schema_and_example(view, &name)
            })
            .await?;
        let (registered, documents) = queried.value.ok_or_else(|| ApiError::NotFound {
            object_type: ObjectType::EventType,
            id: request.event_type.clone(),
        })?;
        Ok(GetEventTypeResponse {
            event_type: Some(event_type_to_proto(request.event_type, registered, documents)),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_page(&self, request: ListEventTypesRequest) -> Result<ListEventTypesResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let filter = ["event types", request.tenant.as_str()];
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &filter)?;
        let page = EventTypePageQuery {
            after: page_request.cursor_as_str()?.unwrap_or_default().to_owned(),
            rows: page_request.rows,
            is_brief: request.brief,
        };
        let queried = if request.tenant.is_empty() {
            self.operations
                .query(freshness, move |view| page.read(view, None))
                .await?
        } else {
            let tenant: TenantId = parse::id("tenant", &request.tenant)?;
            let query = move |view: &dyn StoreReader, tenant: &Tenant| page.read(view, Some(tenant));
            self.operations.query_tenant(freshness, &tenant, query).await?
        };
        let (event_types, more) = queried.value;
        let last = event_types.last().filter(|_| more);
        Ok(ListEventTypesResponse {
            next_page_token: page_request.next_token(last.map(|last| last.event_type.as_bytes())),
            event_types,
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

/// The requested part of the list of event types.
#[derive(Clone)]
struct EventTypePageQuery {
    /// The last name of the previous page, or empty.
    after: String,
    rows: usize,
    is_brief: bool,
}

impl EventTypePageQuery {
    /// Returns the page's event types, and whether more follow.
    fn read(
        &self,
        view: &dyn StoreReader,
        tenant: Option<&Tenant>,
    ) -> Result<(Vec<v1::EventType>, bool), StoreError> {
        let mut known = BTreeMap::new();
        if let Some(tenant) = tenant {
            let recent = event_types::recently_published_types(view, tenant)?.into_iter();
            known.extend(recent.map(|name| (name, RegisteredType::default())));
        }
        known.extend(event_types::list_all(view)?);
        let mut rows = Vec::new();
        let mut bytes = 0;
        for (name, registered) in known
            .into_iter()
            .filter(|(name, _)| name.as_str() > self.after.as_str())
        {
            if rows.len() >= self.rows || bytes >= PAGE_BYTES_TARGET {
                return Ok((rows, true));
            }
            let documents = if self.is_brief || registered.version == 0 {
                TypeDocuments::default()
            } else {
                event_types::schema_and_example(view, &name)?
            };
            bytes += 512 + registered.description.len() + documents.schema.len() + documents.example.len();
            rows.push(event_type_to_proto(name.to_string(), registered, documents));
        }
        Ok((rows, false))
    }
}

/// Converts an event type to the API's message type. An unregistered event type has version 0.
fn event_type_to_proto(name: String, registered: RegisteredType, documents: TypeDocuments) -> v1::EventType {
    let is_registered = registered.version > 0;
    v1::EventType {
        event_type: name,
        description: registered.description,
        schema: Some(documents.schema).filter(|schema| !schema.is_empty()),
        example: Some(documents.example).filter(|example| !example.is_empty()),
        deprecated: registered.deprecated,
        registered: is_registered,
        has_schema: !registered.schema_hash.is_empty(),
        has_example: !registered.example_hash.is_empty(),
        version: registered.version,
        created: convert::moment(registered.created).filter(|_| is_registered),
    }
}
