//! Makes requests that change settings idempotent. A request's result is stored under the request id. A repeated
//! request is answered from the stored result and is never executed again, whatever has happened since. Only this
//! module writes stored results.
//!
//! Invariant: a stored result exists exactly as long as its row in the expiry index. `DropBuckets` deletes both, no
//! earlier than [`limits::REQUEST_WINDOW`](pushrail_model::limits::REQUEST_WINDOW) after the request was applied.

use prost::Message;
use xxhash_rust::xxh3::xxh3_128;

use pushrail_model::event::EventType;
use pushrail_model::ids::{DestinationId, DestinationNo, RouteId, RouteNo, TenantId};
use pushrail_model::response::{Rejection, Response};
use pushrail_model::shard::{Partition, ShardId};

use crate::codec::{WireMessage, encode};
use crate::context::ApplyContext;
use crate::keys::{EventTypeKey, RequestKey, RouteKey, TerminatedString};
use crate::reject;
use crate::store::{StoreError, StoreReader};
use crate::tables::requests::{RequestResult, StoredRequest};
use crate::tables::{self, names};

/// What a request does to its object. The discriminants are stored in keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestOperation {
    /// Creates the object.
    Create = 1,
    /// Updates the object's configuration.
    Update = 2,
    /// Removes the object.
    Remove = 3,
    /// Pauses a destination.
    Pause = 4,
    /// Resumes a destination.
    Resume = 5,
    /// Rotates a destination's credential, or the issuer's key.
    Rotate = 6,
    /// Replaces a tenant's contacts.
    SetContacts = 7,
}

/// What a request acts on: the tenant itself, or one of its destinations or routes.
#[derive(Clone, Copy, Debug)]
pub enum RequestTarget<'a> {
    /// The portal's settings, which belong to no tenant and always exist.
    Portal,
    /// The issuer, which belongs to no tenant and always exists.
    Issuer,
    /// The tenant itself.
    Tenant,
    /// An event type in the catalogue, which belongs to no tenant.
    EventType(&'a EventType),
    /// A destination.
    Destination(&'a DestinationId),
    /// A route.
    Route(&'a RouteId),
}

/// Identifies a request. The same id with a different object or action is a different request.
#[derive(Clone, Copy, Debug)]
pub struct RequestIdentity<'a> {
    /// The tenant.
    pub tenant: &'a TenantId,
    /// The object.
    pub object: RequestTarget<'a>,
    /// The action.
    pub operation: RequestOperation,
    /// The request id. If it is empty, the request is not remembered.
    pub id: &'a str,
}

/// The content hash for requests that have no content besides their action and object, such as a removal or a pause.
/// The expected version is not hashed, so a repeated removal may name a different version, or none.
pub(crate) const EMPTY_CONTENT_HASH: u128 = 0;

/// Returns the response to a repeated request, or a rejection if its id was used with different content. Returns `None`
/// if the request is new and must be executed.
pub(crate) fn response_if_repeated(
    read: &dyn StoreReader,
    request: &RequestIdentity<'_>,
    content_hash: u128,
) -> Result<Option<Response>, StoreError> {
    let Some(known) = find_stored_result(read, request)? else {
        return Ok(None);
    };
    if known.content_hash != content_hash {
        return Ok(Some(reject::already_exists("request", request.id)));
    }
    // A repeated removal always succeeds. Any other repeat is rejected once its object has been removed.
    if request.operation != RequestOperation::Remove && !object_exists(read, request, &known.result)? {
        let (kind, id) = request.object.kind_and_id(request.tenant);
        return Ok(Some(Response::Rejected(Rejection::RemovedSince {
            kind: kind.to_owned(),
            id: id.to_owned(),
        })));
    }
    Ok(Some(build_response(request, &known.result)))
}

/// Stores a request's result so that repeats get the same response, and returns that response.
pub(crate) fn store_result(
    context: &mut ApplyContext<'_, '_>,
    request: &RequestIdentity<'_>,
    content_hash: u128,
    result: RequestResult,
) -> Response {
    if !request.id.is_empty() {
        let key = request_key(request);
        let known = StoredRequest {
            content_hash,
            result,
            at: context.now,
        };
        tables::put_empty_row(context.txn, &key.expiry_key(context.now));
        tables::put(context.txn, &key, &known);
    }
    build_response(request, &result)
}

/// Hashes a command's content. The caller must first clear its request id, actor and credential.
pub(crate) fn content_hash<T: WireMessage<Message: Message>>(bare: &T) -> u128 {
    xxh3_128(&encode(bare))
}

/// Returns the stored result of a request, if there is one.
pub(crate) fn find_stored_result(
    read: &dyn StoreReader,
    request: &RequestIdentity<'_>,
) -> Result<Option<StoredRequest>, StoreError> {
    match request.id {
        "" => Ok(None),
        _ => tables::get(read, &request_key(request)),
    }
}

/// Whether the tenant, destination or route that the request applied to still exists. A newer object with the same id
/// does not count.
pub(crate) fn object_exists(
    read: &dyn StoreReader,
    request: &RequestIdentity<'_>,
    result: &RequestResult,
) -> Result<bool, StoreError> {
    if let RequestTarget::EventType(name) = request.object {
        let current = tables::get(read, &EventTypeKey { name: name.clone() })?;
        return Ok(current.is_some_and(|current| current.first_version <= result.version));
    }
    if let RequestTarget::Portal | RequestTarget::Issuer = request.object {
        return Ok(true);
    }
    let tenant = names::find_tenant(read, request.tenant)?;
    let Some(tenant) = tenant.filter(|tenant| tenant.number == result.tenant) else {
        return Ok(false);
    };
    let partition = Partition::for_tenant(&tenant.id);
    Ok(match request.object {
        RequestTarget::EventType(_) => false,
        RequestTarget::Portal | RequestTarget::Issuer | RequestTarget::Tenant => true,
        RequestTarget::Destination(id) => names::find_destination(read, partition, tenant.number, id)?
            .is_some_and(|destination| destination.number == DestinationNo(result.object)),
        RequestTarget::Route(id) => {
            let key = RouteKey {
                partition,
                tenant: tenant.number,
                id: id.clone(),
            };
            tables::get(read, &key)?.is_some_and(|route| route.first == RouteNo(result.object))
        }
    })
}

fn build_response(request: &RequestIdentity<'_>, result: &RequestResult) -> Response {
    let version = result.version;
    match request.object {
        RequestTarget::Portal | RequestTarget::Issuer => Response::Done,
        RequestTarget::Tenant => Response::Tenant {
            number: result.tenant,
            version,
        },
        RequestTarget::EventType(_) => Response::Done,
        RequestTarget::Destination(id) => Response::Destination {
            number: DestinationNo(result.object),
            version,
            shard: ShardId::for_destination(Partition::for_tenant(request.tenant), id),
        },
        RequestTarget::Route(_) => Response::Route {
            number: RouteNo(result.object),
            version,
        },
    }
}

fn request_key(request: &RequestIdentity<'_>) -> RequestKey {
    let (object_kind, object) = match request.object {
        RequestTarget::Portal => (110, String::new()),
        RequestTarget::Issuer => (140, String::new()),
        RequestTarget::Tenant => (1, String::new()),
        RequestTarget::EventType(name) => (100, name.to_string()),
        RequestTarget::Destination(id) => (2, id.to_string()),
        RequestTarget::Route(id) => (3, id.to_string()),
    };
    RequestKey {
        partition: Partition::for_tenant(request.tenant),
        tenant: TerminatedString(request.tenant.clone()),
        sort: object_kind,
        object: TerminatedString(object),
        act: request.operation as u8,
        id: request.id.to_owned(),
    }
}

impl<'a> RequestTarget<'a> {
    fn kind_and_id(&self, tenant: &'a TenantId) -> (&'static str, &'a str) {
        match self {
            Self::Portal | Self::Issuer => ("", ""),
            Self::Tenant => ("tenant", tenant.as_str()),
            Self::EventType(name) => ("event type", name.as_str()),
            Self::Destination(id) => ("destination", id.as_str()),
            Self::Route(id) => ("route", id.as_str()),
        }
    }
}
