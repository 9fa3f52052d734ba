//! A pool of idle connections for the drivers of non-HTTP protocols. Connections are kept only briefly, because each
//! one uses memory or a process on its server.

use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::limits;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::net::open_files;

/// How long an unused connection is kept.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// The maximum number of idle connections for one destination, which equals the highest allowed concurrency. Without
/// this limit, a Kafka cluster could cause more and more idle connections by announcing new brokers.
const KEPT_MAX: usize = limits::DESTINATION_CONCURRENCY_MAX as usize;

/// Limits the idle connections of all destinations together.
static SLOTS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(open_files::idle_streams_max()));

/// The idle connections of one destination.
pub(crate) struct Idle<T>(Mutex<Vec<(T, Instant, SemaphorePermit<'static>)>>);

impl<T> Default for Idle<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + 'static> Idle<T> {
    /// Takes the most recently used connection for which `fits` returns true.
    pub(crate) fn take(&self, fits: impl Fn(&T) -> bool) -> Option<T> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|(_, since, _)| since.elapsed() < IDLE_TIME_MAX);
        let place = kept.iter().rposition(|(one, ..)| fits(one))?;
        Some(kept.remove(place).0)
    }

    /// Keeps a connection for a while, or closes it if the process keeps too many already.
    pub(crate) fn put(self: &Arc<Self>, connection: T) {
        let Ok(slot) = SLOTS.try_acquire() else { return };
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() >= KEPT_MAX {
            drop(kept.remove(0));
        }
        kept.push((connection, Instant::now(), slot));
        let this = Arc::downgrade(self);
        tokio::spawn(async move {
            tokio::time::sleep(IDLE_TIME_MAX).await;
            if let Some(idle) = this.upgrade() {
                let mut kept = idle.0.lock().unwrap_or_else(PoisonError::into_inner);
                kept.retain(|(_, since, _)| since.elapsed() < IDLE_TIME_MAX);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_full_pool_closes_its_oldest_connection() {
        let idle = Arc::<Idle<usize>>::default();

        (0..=KEPT_MAX).for_each(|connection| idle.put(connection));

        assert_eq!(idle.take(|connection| *connection == 0), None);
        assert_eq!(idle.take(|connection| *connection == 1), Some(1));
    }
}
