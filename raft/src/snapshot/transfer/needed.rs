//! Tracks the snapshot that this node needs, and the disk space that it lacks for it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::ids::LogIndex;

use crate::metrics::SNAPSHOT_MISSING_BYTES;

/// What this node has learned from the offers since it started. The lock is never held during disk I/O.
#[derive(Debug, Default)]
pub(crate) struct NeededSnapshot(Mutex<LatestOffer>);

#[derive(Debug, Default)]
struct LatestOffer {
    index: u64,
    missing_bytes: u64,
    missing_since: Option<Instant>,
}

impl NeededSnapshot {
    /// Returns the last index of the latest snapshot that this node needed, or 0.
    pub(crate) fn index(&self) -> LogIndex {
        LogIndex(self.lock().index)
    }

    /// Returns the space that is missing for the snapshot, or 0 if the node has caught up without it.
    pub(crate) fn missing_bytes(&self, applied: LogIndex) -> u64 {
        let offer = self.lock();
        if applied.0 < offer.index {
            offer.missing_bytes
        } else {
            0
        }
    }

    pub(super) fn record_offer(&self, last: LogIndex) {
        self.lock().index = last.0;
    }

    /// Records how much space is missing now. Returns how long space has been missing.
    pub(super) fn record_missing_bytes(&self, bytes: u64, now: Instant) -> Duration {
        #[allow(clippy::cast_precision_loss, reason = "metric values may be rounded")]
        metrics::gauge!(SNAPSHOT_MISSING_BYTES).set(bytes as f64);
        let mut offer = self.lock();
        offer.missing_bytes = bytes;
        offer.missing_since = offer.missing_since.or(Some(now)).filter(|_| bytes > 0);
        now.saturating_duration_since(offer.missing_since.unwrap_or(now))
    }

    fn lock(&self) -> MutexGuard<'_, LatestOffer> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
