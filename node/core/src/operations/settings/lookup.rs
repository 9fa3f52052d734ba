//! Reads an object before a change, to fill in the fields that the caller omitted. It also recognizes a retried request
//! whose object has since been deleted, so that the retry does not fail with *not found*.

use pushrail_machine::query::config;
use pushrail_machine::query::requests::{
    self, AppliedRequest, RequestIdentity, RequestOperation, RequestTarget,
};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::ids::{DestinationId, RouteId, TenantId};
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};

/// The object to change, within its tenant.
#[derive(Clone, Debug)]
pub(super) enum ObjectRef {
    Tenant,
    Destination(DestinationId),
    Route(RouteId),
}

/// The request for a change.
#[derive(Clone, Debug)]
pub(super) struct ObjectChangeRequest {
    pub(super) tenant: TenantId,
    pub(super) object: ObjectRef,
    pub(super) act: RequestOperation,
    pub(super) request_id: String,
}

impl ObjectChangeRequest {
    fn request_identity(&self) -> RequestIdentity<'_> {
        RequestIdentity {
            tenant: &self.tenant,
            object: match &self.object {
                ObjectRef::Tenant => RequestTarget::Tenant,
                ObjectRef::Destination(id) => RequestTarget::Destination(id),
                ObjectRef::Route(id) => RequestTarget::Route(id),
            },
            operation: self.act,
            id: &self.request_id,
        }
    }

    pub(super) fn object_type(&self) -> ObjectType {
        match self.object {
            ObjectRef::Tenant => ObjectType::Tenant,
            ObjectRef::Destination(_) => ObjectType::Destination,
            ObjectRef::Route(_) => ObjectType::Route,
        }
    }

    fn not_found_error(&self, object_type: ObjectType) -> ApiError {
        let id = match (&self.object, object_type) {
            (ObjectRef::Destination(id), ObjectType::Destination) => id.to_string(),
            (ObjectRef::Route(id), ObjectType::Route) => id.to_string(),
            (ObjectRef::Tenant | ObjectRef::Destination(_) | ObjectRef::Route(_), _) => {
                self.tenant.to_string()
            }
        };
        ApiError::NotFound { object_type, id }
    }
}

/// The result of a lookup.
enum LookupResult<T> {
    Found(T),
    /// The object was removed after this request had changed it.
    Removed,
    /// There is no such object.
    Missing(ObjectType),
}

impl ApiOperations {
    /// Returns the state's record of an earlier request with the same request id, if there is one.
    pub(super) async fn find_earlier_request(
        &self,
        change: &ObjectChangeRequest,
        deadline: Instant,
    ) -> Result<Option<AppliedRequest>, ApiError> {
        let change = change.clone();
        let find = move |view: &dyn StoreReader| requests::find_applied(view, &change.request_identity());
        let found = self.query_until(Freshness::Linearizable, deadline, find).await?;
        Ok(found.value)
    }

    /// Reads the current object.
    pub(super) async fn read_current_object<T: Send + 'static>(
        &self,
        change: &ObjectChangeRequest,
        deadline: Instant,
        query: impl Fn(&dyn StoreReader, &Tenant) -> Result<Option<T>, StoreError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let find = {
            let change = change.clone();
            move |view: &dyn StoreReader| {
                let remembered = requests::find_applied(view, &change.request_identity())?;
                if remembered.is_some_and(|request| !request.object_exists) {
                    return Ok(LookupResult::Removed);
                }
                let Some(tenant) = config::tenant(view, &change.tenant)? else {
                    return Ok(LookupResult::Missing(ObjectType::Tenant));
                };
                let found = query(view, &tenant)?;
                Ok(found.map_or(LookupResult::Missing(change.object_type()), LookupResult::Found))
            }
        };
        match self
            .query_until(Freshness::Linearizable, deadline, find)
            .await?
            .value
        {
            LookupResult::Found(object) => Ok(object),
            LookupResult::Removed => Err(ApiError::Removed {
                resource: change.object_type().name(),
            }),
            LookupResult::Missing(object_type) => Err(change.not_found_error(object_type)),
        }
    }
}
