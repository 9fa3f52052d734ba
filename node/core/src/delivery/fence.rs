//! Computes the fence, a log index such that no attempt can start on a state older than that index.
//!
//! Invariant: an attempt is sent only if the node holds the lease at that instant. Each attempt has a guard. Until the
//! attempt starts, the guard keeps the fence at the index of the view from which the attempt was scheduled. So once the
//! fence has passed an index, no attempt starts on an older state, however long its task waited for a thread.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use pushrail_model::ids::LogIndex;

/// Tracks the attempts that are scheduled but have not started.
#[derive(Clone, Debug, Default)]
pub(crate) struct FenceTracker {
    pending: Arc<Mutex<BTreeMap<LogIndex, usize>>>,
}

impl FenceTracker {
    /// Returns the guard for an attempt that was scheduled on the view at `index`.
    pub(crate) fn acquire_guard(&self, index: LogIndex) -> FenceGuard {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        *pending.entry(index).or_default() += 1;
        FenceGuard {
            index,
            pending: Arc::clone(&self.pending),
        }
    }

    /// Returns the fence, which is `current` or the oldest index that a guard holds, whichever is lower. From now on,
    /// the caller must schedule attempts only from views whose index is at least `current`.
    pub(crate) fn current_fence(&self, current: LogIndex) -> LogIndex {
        let pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending
            .first_key_value()
            .map_or(current, |(oldest, _)| current.min(*oldest))
    }
}

/// A guard that prevents the fence from advancing past a log index. The guard is dropped when its attempt starts or is
/// abandoned.
#[derive(Debug)]
pub(crate) struct FenceGuard {
    index: LogIndex,
    pending: Arc<Mutex<BTreeMap<LogIndex, usize>>>,
}

impl FenceGuard {
    /// Lets the fence advance while a slow operation runs. Afterwards, the caller must check on a new view that the
    /// attempt may still start.
    pub(crate) async fn release_while_awaiting<T>(self, slow: impl Future<Output = T>) -> (Self, T) {
        let tracker = FenceTracker {
            pending: Arc::clone(&self.pending),
        };
        let index = self.index;
        drop(self);
        let result = slow.await;
        (tracker.acquire_guard(index), result)
    }

    /// The log index of the view of the state from which the attempt was scheduled.
    pub(crate) fn index(&self) -> LogIndex {
        self.index
    }
}

impl Drop for FenceGuard {
    fn drop(&mut self) {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = pending.get_mut(&self.index) {
            *count -= 1;
            if *count == 0 {
                pending.remove(&self.index);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fence_waits_for_unstarted_attempts() {
        let tracker = FenceTracker::default();
        let first = tracker.acquire_guard(LogIndex(5));
        let second = tracker.acquire_guard(LogIndex(7));
        let same = tracker.acquire_guard(LogIndex(7));

        assert_eq!(tracker.current_fence(LogIndex(9)), LogIndex(5));
        drop(first);
        assert_eq!(tracker.current_fence(LogIndex(9)), LogIndex(7));
        drop(second);
        assert_eq!(tracker.current_fence(LogIndex(9)), LogIndex(7));
        drop(same);
        assert_eq!(tracker.current_fence(LogIndex(9)), LogIndex(9));
    }
}
