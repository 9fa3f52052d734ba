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

use crate::codec::{Wire, encode};
use crate::context::Context;
use crate::keys::{Ended, EventTypeKey, RequestKey, RouteKey};
use crate::reject;
use crate::store::{Read, StoreError};
use crate::tables::requests::{KnownRequest, Led};
use crate::tables::{self, names};

/// What a request does to its object. The discriminants are stored in keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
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
}

/// What a request acts on: the tenant itself, or one of its destinations or routes.
#[derive(Clone, Copy, Debug)]
pub enum Object<'a> {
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
pub struct Asked<'a> {
    /// The tenant.
    pub tenant: &'a TenantId,
    /// The object.
    pub object: Object<'a>,
    /// The action.
    pub act: Act,
    /// The request id. If it is empty, the request is not remembered.
    pub id: &'a str,
}

/// The content hash for requests that have no content besides their action and object, such as a removal or a pause.
/// The expected version is not hashed, so a repeated removal may name a different version, or none.
pub(crate) const NOTHING_MORE: u128 = 0;

/// Returns the response to a repeated request, or a rejection if its id was used with different content. Returns `None`
/// if the request is new and must be executed.
pub(crate) fn answer(
    read: &dyn Read,
    asked: &Asked<'_>,
    content_hash: u128,
) -> Result<Option<Response>, StoreError> {
    let Some(known) = known(read, asked)? else {
        return Ok(None);
    };
    if known.content_hash != content_hash {
        return Ok(Some(reject::already_exists("request", asked.id)));
    }
    // A repeated removal always succeeds. Any other repeat is rejected once its object has been removed.
    if asked.act != Act::Remove && !exists(read, asked, &known.led)? {
        let (kind, id) = asked.object.words(asked.tenant);
        return Ok(Some(Response::Rejected(Rejection::RemovedSince {
            kind: kind.to_owned(),
            id: id.to_owned(),
        })));
    }
    Ok(Some(response(asked, &known.led)))
}

/// Stores a request's result so that repeats get the same response, and returns that response.
pub(crate) fn carried_out(
    context: &mut Context<'_, '_>,
    asked: &Asked<'_>,
    content_hash: u128,
    led: Led,
) -> Response {
    if !asked.id.is_empty() {
        let key = key_of(asked);
        let known = KnownRequest {
            content_hash,
            led,
            at: context.now,
        };
        tables::mark(context.txn, &key.expiry(context.now));
        tables::put(context.txn, &key, &known);
    }
    response(asked, &led)
}

/// Hashes a command's content. The caller must first clear its request id, actor and credential.
pub(crate) fn content_hash<T: Wire<Message: Message>>(bare: &T) -> u128 {
    xxh3_128(&encode(bare))
}

/// Returns the stored result of a request, if there is one.
pub(crate) fn known(read: &dyn Read, asked: &Asked<'_>) -> Result<Option<KnownRequest>, StoreError> {
    match asked.id {
        "" => Ok(None),
        _ => tables::get(read, &key_of(asked)),
    }
}

/// Whether the tenant, destination or route that the request applied to still exists. A newer object with the same id
/// does not count.
pub(crate) fn exists(read: &dyn Read, asked: &Asked<'_>, led: &Led) -> Result<bool, StoreError> {
    if let Object::EventType(name) = asked.object {
        let present = tables::get(read, &EventTypeKey { name: name.clone() })?;
        return Ok(present.is_some_and(|present| present.first_version <= led.version));
    }
    if let Object::Portal | Object::Issuer = asked.object {
        return Ok(true);
    }
    let tenant = names::tenant(read, asked.tenant)?;
    let Some(tenant) = tenant.filter(|tenant| tenant.number == led.tenant) else {
        return Ok(false);
    };
    let partition = Partition::for_tenant(&tenant.id);
    Ok(match asked.object {
        Object::EventType(_) => false,
        Object::Portal | Object::Issuer | Object::Tenant => true,
        Object::Destination(id) => names::destination(read, partition, tenant.number, id)?
            .is_some_and(|destination| destination.number == DestinationNo(led.object)),
        Object::Route(id) => {
            let key = RouteKey {
                partition,
                tenant: tenant.number,
                id: id.clone(),
            };
            tables::get(read, &key)?.is_some_and(|route| route.first == RouteNo(led.object))
        }
    })
}

fn response(asked: &Asked<'_>, led: &Led) -> Response {
    let version = led.version;
    match asked.object {
        Object::Portal | Object::Issuer => Response::Done,
        Object::Tenant => Response::Tenant {
            number: led.tenant,
            version,
        },
        Object::EventType(_) => Response::Done,
        Object::Destination(id) => Response::Destination {
            number: DestinationNo(led.object),
            version,
            shard: ShardId::for_destination(Partition::for_tenant(asked.tenant), id),
        },
        Object::Route(_) => Response::Route {
            number: RouteNo(led.object),
            version,
        },
    }
}

fn key_of(asked: &Asked<'_>) -> RequestKey {
    let (sort, object) = match asked.object {
        Object::Portal => (110, String::new()),
        Object::Issuer => (140, String::new()),
        Object::Tenant => (1, String::new()),
        Object::EventType(name) => (100, name.to_string()),
        Object::Destination(id) => (2, id.to_string()),
        Object::Route(id) => (3, id.to_string()),
    };
    RequestKey {
        partition: Partition::for_tenant(asked.tenant),
        tenant: Ended(asked.tenant.clone()),
        sort,
        object: Ended(object),
        act: asked.act as u8,
        id: asked.id.to_owned(),
    }
}

impl<'a> Object<'a> {
    fn words(&self, tenant: &'a TenantId) -> (&'static str, &'a str) {
        match self {
            Self::Portal | Self::Issuer => ("", ""),
            Self::Tenant => ("tenant", tenant.as_str()),
            Self::EventType(name) => ("event type", name.as_str()),
            Self::Destination(id) => ("destination", id.as_str()),
            Self::Route(id) => ("route", id.as_str()),
        }
    }
}
