//! Rejects events from tenants that have used up their quota, before the events enter the log. Usage is counted in the
//! replicated state, so all nodes reach the same decision. Events that are still being published are not counted yet,
//! so a tenant can exceed its quota by the number of such events.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use pushrail_machine::query::quota;
use pushrail_machine::store::StoreReader;
use pushrail_model::ids::TenantId;
use pushrail_model::quota::Quota;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::operations::error::ApiError;

/// The size of the burst that a tenant may publish on top of its quota. The burst is the amount that the quota allows
/// in this length of time.
const BURST: Span = Span::from_secs(1);
/// How long a tenant's count of waiting deliveries is cached.
const WAITING_COUNT_TTL: Span = Span::from_secs(1);
/// The maximum number of cached counts. The cache is cleared when it is full.
const TENANTS_MAX: usize = 4096;

/// Checks quotas. For each tenant whose quota limits its waiting deliveries, it caches the number of those deliveries.
#[derive(Default)]
pub(crate) struct QuotaChecker {
    waiting: Mutex<HashMap<TenantId, (u64, Timestamp)>>,
}

impl QuotaChecker {
    /// Fails if the tenant has used up its quota at `now`.
    pub(crate) fn check(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        now: Timestamp,
    ) -> Result<(), ApiError> {
        if tenant.quota == Quota::default() {
            return Ok(());
        }
        let used = quota::recent_usage(view, tenant)?;
        for (until, limit, resource) in [
            (
                used.events_until,
                tenant.quota.events_per_second.into(),
                "events per second",
            ),
            (
                used.bytes_until,
                tenant.quota.bytes_per_second,
                "bytes per second",
            ),
        ] {
            let excess = until.since(now.plus(BURST));
            if limit > 0 && excess > Span::ZERO {
                let wait = excess.as_duration();
                return Err(ApiError::OverQuota {
                    resource,
                    limit,
                    wait,
                });
            }
        }
        let limit = tenant.quota.deliveries_waiting;
        if limit > 0 {
            let cached = self.lock().get(&tenant.id).copied();
            let waiting = match cached.filter(|(_, at)| now.since(*at) < WAITING_COUNT_TTL) {
                Some((waiting, _)) => waiting,
                None => self.refresh_waiting_count(view, tenant, now)?,
            };
            if waiting >= limit {
                return Err(ApiError::OverQuota {
                    resource: "waiting deliveries",
                    limit,
                    wait: Duration::from_secs(1),
                });
            }
        }
        Ok(())
    }

    fn refresh_waiting_count(
        &self,
        view: &dyn StoreReader,
        tenant: &Tenant,
        now: Timestamp,
    ) -> Result<u64, ApiError> {
        let waiting = quota::count_scheduled_deliveries(view, tenant)?;
        let mut cached = self.lock();
        if cached.len() >= TENANTS_MAX {
            cached.clear();
        }
        cached.insert(tenant.id.clone(), (waiting, now));
        Ok(waiting)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<TenantId, (u64, Timestamp)>> {
        // Ignore a poisoned lock. Each entry is either complete or absent, so the map stays valid after a panic.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
