//! Queries the state with the requested freshness, and converts store errors to API errors.

use std::time::Duration;

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_machine::query::{cluster_identity, config};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::format::FORMAT_V1;
use pushrail_model::ids::TenantId;
use pushrail_model::tenant::Tenant;
use pushrail_raft::error::ReadError;
use pushrail_raft::state::view::{Freshness, QueryResult, StateView};
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::outdated_state::query_without_payloads;

/// How long a read may wait for the leader and for this node's state.
const READ_TIMEOUT: Duration = Duration::from_secs(4);

impl ApiOperations {
    /// Runs a query with the requested freshness. Fails if this node has no cluster data yet, because results from its
    /// empty state would be misleading.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        self.query_until(freshness, Instant::now() + READ_TIMEOUT, query)
            .await
    }

    /// Like [`ApiOperations::query`], but waits only until `deadline`.
    pub(crate) async fn query_until<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        self.query_with_tenant_limit(freshness, deadline, None, query)
            .await
    }

    /// Like [`ApiOperations::query_until`], but if `tenant` is given, the query first waits until that tenant is below
    /// its limit on concurrent queries.
    async fn query_with_tenant_limit<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        tenant: Option<&TenantId>,
        query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        let checked_query = move |view: &dyn StoreReader| match cluster_identity(view)? {
            Some(_) => query(view).map(Some),
            None => Ok(None),
        };
        let queried = self
            .query_replica(freshness, deadline, tenant, checked_query)
            .await?;
        let value = queried.value.ok_or_else(|| self.no_cluster_state_error())?;
        Ok(QueryResult {
            value,
            token: queried.token,
            age: queried.age,
        })
    }

    /// Returns a handle for queries that return only times and counts of the events and dead letters that they read.
    /// They also work on a node that needs a snapshot.
    pub(crate) fn metadata_only(&self) -> Self {
        Self {
            may_return_payloads: false,
            ..self.clone()
        }
    }

    fn no_cluster_state_error(&self) -> ApiError {
        if self.replica().status().initialised {
            return ApiError::Behind {
                reason: "this node has not received any data from its cluster yet".to_owned(),
            };
        }
        ApiError::NotFormed
    }

    /// Runs a query with the requested freshness, even if the cluster has not been formed yet.
    pub(crate) async fn query_allow_uninitialized<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        self.query_replica(freshness, deadline, None, query).await
    }

    async fn query_replica<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        tenant: Option<&TenantId>,
        query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        let prepare = async {
            let permit = match tenant {
                Some(tenant) => self.inner.query_limits.acquire(tenant).await.map(Some),
                None => Ok(None),
            };
            let may_return_payloads = self.may_return_payloads;
            let needed_snapshot = self.replica().needed_snapshot_index();
            // Move the tenant's query permit into the closure, so that it is held until the query ends. The query keeps
            // running even if its caller is cancelled.
            move |view: &StateView| {
                let _turn = permit?;
                if may_return_payloads && view.applied_index() < needed_snapshot {
                    return query_without_payloads(view, query);
                }
                query(view).map_err(ApiError::from)
            }
        };
        let reading = self
            .replica()
            .read_with_deferred_query(freshness, deadline, prepare);
        let queried = Box::pin(reading).await;
        let queried = queried.map_err(|error| match error {
            // A cluster that has not been formed has no leader. Report that cause instead of the missing leader.
            ReadError::NoLeader { .. } if !self.replica().status().initialised => ApiError::NotFormed,
            ReadError::NoLeader { .. }
            | ReadError::Behind { .. }
            | ReadError::Fence { .. }
            | ReadError::ForeignToken
            | ReadError::State(_)
            | ReadError::Removed
            | ReadError::Stopped => error.into(),
        })?;
        Ok(QueryResult {
            value: queried.value?,
            token: queried.token,
            age: queried.age,
        })
    }

    /// Runs a query about one tenant. If this node does not know the tenant, it asks the leader once, because the
    /// tenant may be new.
    pub(crate) async fn query_tenant<T: Send + 'static>(
        &self,
        freshness: Freshness,
        id: &TenantId,
        query: impl Fn(&dyn StoreReader, &Tenant) -> Result<T, StoreError> + Clone + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        self.query_tenant_until(freshness, deadline, id, query).await
    }

    /// Looks up one of a tenant's objects. If this node does not have it, the node catches up with the leader and looks
    /// again, because the object may be new.
    pub(crate) async fn find_in_tenant<T: Send + 'static>(
        &self,
        id: &TenantId,
        find: impl Fn(&dyn StoreReader, &Tenant) -> Result<Option<T>, StoreError> + Clone + Send + 'static,
    ) -> Result<Option<T>, ApiError> {
        let deadline = Instant::now() + READ_TIMEOUT;
        for freshness in [Freshness::Local, Freshness::Linearizable] {
            let queried = self.query_tenant_until(freshness, deadline, id, find.clone());
            if let Some(found) = queried.await?.value {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Like [`ApiOperations::query_tenant`], but waits only until `deadline`.
    pub(crate) async fn query_tenant_until<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        id: &TenantId,
        query: impl Fn(&dyn StoreReader, &Tenant) -> Result<T, StoreError> + Clone + Send + 'static,
    ) -> Result<QueryResult<T>, ApiError> {
        let find = {
            let id = id.clone();
            move |view: &dyn StoreReader| match config::tenant(view, &id)? {
                Some(tenant) => query(view, &tenant).map(Some),
                None => Ok(None),
            }
        };
        let mut queried = self
            .query_with_tenant_limit(freshness, deadline, Some(id), find.clone())
            .await?;
        if queried.value.is_none() && freshness == Freshness::Local {
            queried = self
                .query_with_tenant_limit(Freshness::Linearizable, deadline, Some(id), find)
                .await?;
        }
        let Some(value) = queried.value else {
            return Err(ApiError::NotFound {
                object_type: ObjectType::Tenant,
                id: id.to_string(),
            });
        };
        Ok(QueryResult {
            value,
            token: queried.token,
            age: queried.age,
        })
    }
}

/// Checks that the cluster's data format supports a command.
/// Order: call this before proposing the command. The data format never decreases, so the check still holds when the
/// command is applied.
pub(super) fn check_format_supports_command(
    command: &Command,
    view: &dyn StoreReader,
) -> Result<(), ApiError> {
    let needed = command.required_format();
    // Every cluster supports the first data format, so there is no need to read the state.
    if needed == FORMAT_V1 {
        return Ok(());
    }
    let current = query::data_format(view)?;
    if needed > current {
        return Err(ApiError::FormatNeeded { needed, current });
    }
    Ok(())
}
