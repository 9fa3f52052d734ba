//! A pool of idle connections for the drivers of non-HTTP protocols. Connections are kept only briefly, because each
//! one uses memory or a process on its server.

use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::limits;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::http::pool_lifetime::LIFETIMES;
use crate::net::open_files;

/// How long an unused connection is kept.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// The maximum number of idle connections for one destination, which equals the highest allowed concurrency. Without
/// this limit, a Kafka cluster could cause more and more idle connections by announcing new brokers.
const IDLE_CONNECTIONS_MAX: usize = limits::DESTINATION_CONCURRENCY_MAX as usize;

/// Limits the idle connections of all destinations together.
static SLOTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(open_files::idle_non_http_connections_max()));

/// When a connection is due for replacement. Only a new connection resolves the host name, so a busy destination would
/// otherwise never follow a DNS change.
#[derive(Clone, Copy)]
pub(crate) struct ConnectionExpiry(Instant);

impl ConnectionExpiry {
    /// Draws the expiry of a connection that has just opened.
    pub(crate) fn from_now() -> Self {
        Self(Instant::now() + rand::random_range(LIFETIMES))
    }

    pub(crate) fn has_passed(self) -> bool {
        Instant::now() >= self.0
    }
}

/// The idle connections of one destination.
pub(crate) struct IdleConnectionPool<T>(Mutex<Vec<(T, Instant, SemaphorePermit<'static>)>>);

impl<T> Default for IdleConnectionPool<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + 'static> IdleConnectionPool<T> {
    /// Takes the most recently used connection for which `is_usable` returns true.
    pub(crate) fn take(&self, is_usable: impl Fn(&T) -> bool) -> Option<T> {
        let mut connections = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|(_, since, _)| since.elapsed() < IDLE_TIME_MAX);
        let index = connections
            .iter()
            .rposition(|(connection, ..)| is_usable(connection))?;
        Some(connections.remove(index).0)
    }

    /// Keeps a connection for a while, or closes it if it has expired or the process keeps too many already.
    pub(crate) fn put(self: &Arc<Self>, expiry: ConnectionExpiry, connection: T) {
        if expiry.has_passed() {
            return;
        }
        let Ok(slot) = SLOTS.try_acquire() else { return };
        let mut connections = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if connections.len() >= IDLE_CONNECTIONS_MAX {
            drop(connections.remove(0));
        }
        connections.push((connection, Instant::now(), slot));
        let this = Arc::downgrade(self);
        tokio::spawn(async move {
            tokio::time::sleep(IDLE_TIME_MAX).await;
            if let Some(idle) = this.upgrade() {
                let mut connections = idle.0.lock().unwrap_or_else(PoisonError::into_inner);
                connections.retain(|(_, since, _)| since.elapsed() < IDLE_TIME_MAX);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn expired_connection_is_not_kept() {
        let idle = Arc::<IdleConnectionPool<&str>>::default();

        idle.put(ConnectionExpiry::from_now(), "new");
        idle.put(ConnectionExpiry(Instant::now()), "old");

        assert_eq!([idle.take(|_| true), idle.take(|_| true)], [Some("new"), None]);
    }

    #[tokio::test]
    async fn full_pool_closes_oldest_connection() {
        let idle = Arc::<IdleConnectionPool<usize>>::default();

        (0..=IDLE_CONNECTIONS_MAX).for_each(|connection| idle.put(ConnectionExpiry::from_now(), connection));

        assert_eq!(idle.take(|connection| *connection == 0), None);
        assert_eq!(idle.take(|connection| *connection == 1), Some(1));
    }
}
