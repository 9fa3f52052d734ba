//! Remembers which of the node's limits held deliveries back in the last few seconds, for the cluster's status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_raft::status::DeliveryLimit;

/// A shorter wait is not reported, because every burst of events causes one.
pub(crate) const WAIT_MIN: Duration = Duration::from_secs(1);
/// A destination whose transforms take this long is held back by them, if its deliveries are late.
const TRANSFORM_WAIT_MIN: Duration = Duration::from_millis(250);
/// How long a limit is reported after it last applied.
const REPORTED_FOR: Duration = Duration::from_secs(5);
/// Each request that waits for a transform holds a megabyte. If this many do, they are why memory is short.
const TRANSFORMS_QUEUED: usize = 64;

/// The limits that applied recently.
#[derive(Debug, Default)]
pub(crate) struct RecentLimits {
    applied_at: Mutex<BTreeMap<DeliveryLimit, Instant>>,
    /// Each request that waits for a transform holds a clone.
    transforms: Arc<()>,
}

impl RecentLimits {
    /// Notes that a delivery is waiting for this limit.
    pub(crate) fn record(&self, limit: DeliveryLimit) {
        let is_caused_by_scripts =
            limit == DeliveryLimit::Memory && Arc::strong_count(&self.transforms) > TRANSFORMS_QUEUED;
        let limit = if is_caused_by_scripts {
            DeliveryLimit::Scripts
        } else {
            limit
        };
        self.lock().insert(limit, Instant::now());
    }

    /// Notes that a request waited this long for its transforms, and is now this late.
    pub(crate) fn record_transform(&self, waited: Duration, late: Duration) {
        if waited >= TRANSFORM_WAIT_MIN && late >= WAIT_MIN {
            self.record(DeliveryLimit::Scripts);
        }
    }

    /// Counts a request as waiting for a transform, until the result is dropped.
    pub(crate) fn count_transform(&self) -> Arc<()> {
        Arc::clone(&self.transforms)
    }

    /// Returns the limits that applied recently.
    pub(crate) fn current(&self) -> BTreeSet<DeliveryLimit> {
        let mut limits = self.lock();
        limits.retain(|_, at| at.elapsed() < REPORTED_FOR);
        limits.keys().copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<DeliveryLimit, Instant>> {
        self.applied_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
