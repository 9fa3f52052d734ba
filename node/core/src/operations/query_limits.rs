//! Limits the queries that run for one tenant at a time, so that no tenant can occupy all threads that read the state.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use pushrail_model::ids::TenantId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::operations::error::ApiError;

/// The maximum number of concurrent queries for one tenant. Further queries wait.
const QUERIES_MAX: usize = 16;
/// How long a query waits if its tenant is at the limit on concurrent queries.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The tenants that have queries in progress.
#[derive(Default)]
pub(super) struct TenantQueryLimiter(Mutex<HashMap<TenantId, Weak<Semaphore>>>);

impl TenantQueryLimiter {
    /// Waits until the tenant may run another query. The query counts toward the limit until the permit is dropped.
    pub(super) async fn acquire(&self, tenant: &TenantId) -> Result<OwnedSemaphorePermit, ApiError> {
        let permit = timeout(WAIT_MAX, self.semaphore_for(tenant).acquire_owned()).await;
        permit.ok().and_then(Result::ok).ok_or(ApiError::Busy {
            resource: "concurrent queries for this tenant",
        })
    }

    fn semaphore_for(&self, tenant: &TenantId) -> Arc<Semaphore> {
        let mut tenants = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(semaphore) = tenants.get(tenant).and_then(Weak::upgrade) {
            return semaphore;
        }
        tenants.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(QUERIES_MAX));
        tenants.insert(tenant.clone(), Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn query_limit_is_per_tenant() {
        let limiter = TenantQueryLimiter::default();
        let take = |tenant: &str| {
            limiter
                .acquire(&tenant.parse().unwrap())
                .now_or_never()
                .map(Result::unwrap)
        };

        let mut running: Vec<_> = std::iter::from_fn(|| take("acme")).collect();

        assert_eq!(running.len(), QUERIES_MAX);
        assert!(take("globex").is_some());
        running.pop();
        assert!(take("acme").is_some());
    }
}
