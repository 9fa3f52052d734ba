//! Remembers which of the node's limits held deliveries back in the last few seconds, for the cluster's status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_raft::status::DeliveryLimit;

/// A shorter wait is not reported, because every burst of events causes one.
pub(crate) const WAIT_MIN: Duration = Duration::from_secs(1);
/// How long a limit is reported after it last applied.
const REPORTED_FOR: Duration = Duration::from_secs(5);

/// When each limit last held a delivery back.
#[derive(Debug, Default)]
pub(crate) struct RecentLimits(Mutex<BTreeMap<DeliveryLimit, Instant>>);

impl RecentLimits {
    /// Notes that a delivery is waiting for this limit.
    pub(crate) fn record(&self, limit: DeliveryLimit) {
        self.lock().insert(limit, Instant::now());
    }

    /// Returns the limits that applied recently.
    pub(crate) fn current(&self) -> BTreeSet<DeliveryLimit> {
        let mut limits = self.lock();
        limits.retain(|_, at| at.elapsed() < REPORTED_FOR);
        limits.keys().copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<DeliveryLimit, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
