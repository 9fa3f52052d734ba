//! A pool of idle connections for the drivers of non-HTTP protocols. Connections are kept only briefly, because each
//! one uses memory or a process on its server.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long an unused connection is kept.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// Connections of one destination.
pub(crate) struct Idle<T>(Mutex<Vec<(T, Instant)>>);

impl<T> Default for Idle<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + 'static> Idle<T> {
    /// One that fits, the last used first.
    pub(crate) fn take(&self, fits: impl Fn(&T) -> bool) -> Option<T> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|(_, since)| since.elapsed() < IDLE_TIME_MAX);
        let place = kept.iter().rposition(|(one, _)| fits(one))?;
        Some(kept.remove(place).0)
    }

    /// Keeps it for a while.
    pub(crate) fn put(self: &Arc<Self>, connection: T) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.push((connection, Instant::now()));
        let this = Arc::downgrade(self);
        tokio::spawn(async move {
            tokio::time::sleep(IDLE_TIME_MAX).await;
            if let Some(idle) = this.upgrade() {
                let mut kept = idle.0.lock().unwrap_or_else(PoisonError::into_inner);
                kept.retain(|(_, since)| since.elapsed() < IDLE_TIME_MAX);
            }
        });
    }
}
