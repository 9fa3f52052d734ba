//! Reads and changes the catalogue of event types, and finds the types that a tenant can subscribe to.

mod definition;
mod document;
mod example;
mod import;
mod names;
mod openapi;
mod references;
mod schema_parts;

use std::collections::BTreeSet;

use bytes::Bytes;
use pushrail_api::v1::{CreateEventTypeRequest, DeleteEventTypeRequest, UpdateEventTypeRequest};
use pushrail_machine::command::{Command, PutEventType, RemoveEventType};
use pushrail_machine::query::event_types;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::change::Actor;
use pushrail_model::event::EventType;
use pushrail_model::event_types::{RegisteredType, TypeDocuments};
use pushrail_model::response::Response;
use pushrail_model::tenant::Tenant;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::settings::validator::FieldValidator;

/// A registered event type with its schema and example.
pub(crate) type TypeWithSchemaAndExample = (RegisteredType, TypeDocuments);

/// Returns the names of the registered event types, and of the types of a tenant's newest events.
pub(crate) fn known_types(
    view: &dyn StoreReader,
    tenant: &Tenant,
) -> Result<BTreeSet<EventType>, StoreError> {
    let mut names = event_types::recently_published_types(view, tenant)?;
    names.extend(event_types::list_all(view)?.into_keys());
    Ok(names)
}

/// Returns a registered event type with its schema and example.
pub(crate) fn read_type_with_schema_and_example(
    view: &dyn StoreReader,
    name: &EventType,
) -> Result<Option<TypeWithSchemaAndExample>, StoreError> {
    match event_types::find(view, name)? {
        Some(registered) => Ok(Some((registered, event_types::schema_and_example(view, name)?))),
        None => Ok(None),
    }
}

impl ApiOperations {
    /// Returns the payload of a test event that asks for the example of `event_type`.
    ///
    /// Invariant: examples come only from the catalogue. A published payload is never used as an example.
    pub(crate) async fn example_payload(
        &self,
        freshness: Freshness,
        event_type: Option<&EventType>,
    ) -> Result<Bytes, ApiError> {
        let Some(name) = event_type else {
            return Err(ApiError::invalid(
                "event_type",
                "required in order to send an example event",
            ));
        };
        let type_name = name.clone();
        let found = self
            .query(freshness, move |view| {
                read_type_with_schema_and_example(view, &type_name)
            })
            .await?;
        let reason = match found.value {
            Some((_, documents)) if !documents.example.is_empty() => return Ok(documents.example.into()),
            Some(_) => format!("`{name}` has no example"),
            None => format!("`{name}` has no example, because it is not a registered event type"),
        };
        Err(ApiError::invalid("event_type", reason))
    }

    /// Registers an event type.
    pub(crate) async fn create_event_type(
        &self,
        request: CreateEventTypeRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(TypeWithSchemaAndExample, ConsistencyToken), ApiError> {
        let request = UpdateEventTypeRequest {
            event_type: request.event_type,
            version: 0,
            description: Some(request.description),
            schema: Some(request.schema),
            example: Some(request.example),
            deprecated: Some(request.deprecated),
            request_id: request.request_id,
        };
        self.put_event_type(FieldValidator::default(), request, actor, deadline)
            .await
    }

    /// Changes a registered event type.
    pub(crate) async fn update_event_type(
        &self,
        request: UpdateEventTypeRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(TypeWithSchemaAndExample, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        validator.require_version(request.version);
        let has_text = request.description.is_some() || request.schema.is_some() || request.example.is_some();
        if !has_text && request.deprecated.is_none() {
            validator.add_error("description", "nothing to update: specify at least one field");
        }
        self.put_event_type(validator, request, actor, deadline).await
    }

    /// Removes an event type from the catalogue.
    pub(crate) async fn delete_event_type(
        &self,
        request: DeleteEventTypeRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let name: Option<EventType> = validator.parse_id("event_type", &request.event_type);
        let command = Command::RemoveEventType(RemoveEventType {
            name: validator.into_result(name)?,
            version: request.version,
            request_id,
            actor: Some(actor),
        });
        self.propose_catalogue_change(command, deadline).await
    }

    /// Registers the event type if the request's version is 0, and otherwise updates it.
    async fn put_event_type(
        &self,
        mut validator: FieldValidator,
        request: UpdateEventTypeRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(TypeWithSchemaAndExample, ConsistencyToken), ApiError> {
        let request_id = validator.request_id_or_new(request.request_id);
        let name: Option<EventType> = validator.parse_id("event_type", &request.event_type);
        let mut checked = |field: &str, result: Option<Result<String, String>>| {
            result?.map_err(|reason| validator.add_error(field, reason)).ok()
        };
        let description = checked(
            "description",
            request.description.map(definition::validate_description),
        );
        let schema = request
            .schema
            .map(|text| definition::encode_schema(&definition::parse_json(&text)?));
        let schema = checked("schema", schema);
        let example = request
            .example
            .map(|text| definition::encode_example(&definition::parse_json(&text)?));
        let example = checked("example", example);
        let name = validator.into_result(name)?;
        let command = Command::PutEventType(PutEventType {
            name: name.clone(),
            description,
            schema,
            example,
            deprecated: request.deprecated,
            version: Some(request.version),
            request_id,
            actor: Some(actor),
        });
        let token = self.propose_catalogue_change(command, deadline).await?;
        let read = self.query_until(Freshness::AtLeast(token), deadline, move |view| {
            read_type_with_schema_and_example(view, &name)
        });
        let current = read.await.map_err(read_back_error)?.value;
        Ok((
            current.ok_or(ApiError::Removed {
                resource: "event type",
            })?,
            token,
        ))
    }

    async fn propose_catalogue_change(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let proposed = self.propose(command, deadline).await?;
        let Response::Done = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok(proposed.token)
    }
}
