//! `PutEventType` registers an event type or changes a registered one. A command that would change nothing leaves the
//! version and the change log as they are.

use pushrail_model::change::{Action, Actor, ChangeDetails, ObjectState};
use pushrail_model::event::EventType;
use pushrail_model::event_types::{RegisteredType, TypeDocuments};
use pushrail_model::ids::{TenantId, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{EventTypeKey, TypeCountsKey, TypeDocumentsKey};
use crate::query::event_types::document_hash;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables;
use crate::tables::requests::RequestResult;

/// Registers or changes an event type. A field that is `None` keeps its value, or is empty in a new type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutEventType {
    /// The type's name.
    pub name: EventType,
    /// The description.
    pub description: Option<String>,
    /// The JSON Schema. An empty string removes it.
    pub schema: Option<String>,
    /// The example. An empty string removes it.
    pub example: Option<String>,
    /// Whether the type is deprecated.
    pub deprecated: Option<bool>,
    /// The expected version, where 0 means that the type must not exist. An import passes `None`, which accepts any
    /// state.
    pub version: Option<u64>,
    /// The request id. It makes the command idempotent if `version` is set.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    PutEventType = PutEventType {
        name,
        description,
        schema,
        example,
        deprecated,
        version,
        request_id,
        actor
    }
);

impl PutEventType {
    /// Returns `current` with this command's changes applied. The version is not incremented.
    pub fn apply_to(&self, current: &RegisteredType) -> RegisteredType {
        let hashed = |input: Option<&str>, kept: &str| input.map_or_else(|| kept.to_owned(), document_hash);
        RegisteredType {
            description: self.description.as_ref().unwrap_or(&current.description).clone(),
            deprecated: self.deprecated.unwrap_or(current.deprecated),
            schema_hash: hashed(self.schema.as_deref(), &current.schema_hash),
            example_hash: hashed(self.example.as_deref(), &current.example_hash),
            ..*current
        }
    }
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &PutEventType,
) -> Result<Response, StoreError> {
    let cluster = TenantId::cluster_scope();
    let (operation, id) = match command.version {
        Some(0) => (RequestOperation::Create, command.request_id.as_str()),
        Some(_) => (RequestOperation::Update, command.request_id.as_str()),
        // Repeating an import changes nothing, so its result does not need to be stored under a request id.
        None => (RequestOperation::Update, ""),
    };
    let request = RequestIdentity {
        tenant: &cluster,
        object: RequestTarget::EventType(&command.name),
        operation,
        id,
    };
    let content_hash = requests::content_hash(&PutEventType {
        version: None,
        request_id: String::new(),
        actor: None,
        ..command.clone()
    });
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let key = EventTypeKey {
        name: command.name.clone(),
    };
    let before = tables::get(context.txn, &key)?;
    match (command.version, &before) {
        (Some(0), Some(_)) => return Ok(reject::already_exists("event type", &command.name)),
        (Some(1..), None) => return Ok(reject::not_found("event type", &command.name)),
        (Some(expected), Some(current)) if expected != current.version => {
            return Ok(reject::version_conflict(current.version));
        }
        _ => {}
    }
    let mut counts = tables::get(context.txn, &TypeCountsKey {})?.unwrap_or_default();
    let limit = u64::try_from(limits::EVENT_TYPES_MAX).unwrap_or(u64::MAX);
    if before.is_none() && counts.registered >= limit {
        return Ok(reject::limit_reached("event types", limit));
    }

    let blank = RegisteredType {
        version: counts.spent_version,
        first_version: counts.spent_version + 1,
        created: context.now,
        ..RegisteredType::default()
    };
    let mut after = command.apply_to(before.as_ref().unwrap_or(&blank));
    if before.as_ref() != Some(&after) {
        after.version += 1;
        tables::put(context.txn, &key, &after);
        put_schema_and_example(context, command)?;
        let mut action = Action::EventTypeUpdated;
        if before.is_none() {
            action = Action::EventTypeCreated;
            counts.registered += 1;
            tables::put(context.txn, &TypeCountsKey {}, &counts);
        }
        let details = ChangeDetails {
            version: after.version,
            before: before.map(ObjectState::EventType),
            after: Some(ObjectState::EventType(after.clone())),
            ..ChangeDetails::new(&cluster, command.name.as_str(), action)
        };
        changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    }
    let result = RequestResult {
        tenant: TenantNo(0),
        object: 0,
        version: after.version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}

fn put_schema_and_example(
    context: &mut ApplyContext<'_, '_>,
    command: &PutEventType,
) -> Result<(), StoreError> {
    let key = TypeDocumentsKey {
        name: command.name.clone(),
    };
    let current = tables::get(context.txn, &key)?.unwrap_or_default();
    let documents = TypeDocuments {
        schema: command.schema.clone().unwrap_or(current.schema),
        example: command.example.clone().unwrap_or(current.example),
    };
    tables::put(context.txn, &key, &documents);
    Ok(())
}
