//! Looks up host names with the system resolver, which can block a thread for ten seconds or more if the name servers
//! do not respond.
//!
//! Invariant: each name has at most one lookup in progress, and the total number of lookups is limited. Neither a DNS
//! zone with many names nor names that resolve slowly can delay the lookups of other names.

use std::collections::HashMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore, watch};

/// The limits for concurrent DNS lookups. Names whose last lookup was slow use the smaller limit, and all other names
/// use the larger one. The total is only 64, because each lookup occupies one of the runtime's few hundred blocking
/// threads, which the node also needs to read its stored state.
const FAST_LOOKUPS_MAX: usize = 48;
const SLOW_LOOKUPS_MAX: usize = 16;
/// The maximum number of concurrent lookups in one zone, which here means the last two labels of a name. Without this
/// limit, a zone's owner could use up `FAST_LOOKUPS_MAX` with new names that are not yet known to be slow. Unrelated
/// domains under a suffix such as `co.uk` share this limit, but a name that is known to be slow does not count against
/// it.
const ZONE_LOOKUPS_MAX: usize = 12;
/// A lookup that takes longer than this is slow. A working resolver responds faster, even for names that do not exist.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// How long a slow name is remembered. This is short, because name servers recover and one slow lookup may be an
/// outlier.
const SLOW_NAME_TTL: Duration = Duration::from_secs(120);
/// The maximum number of slow names that are remembered. They use at most a megabyte, because a name has up to 255
/// bytes. A name that is forgotten no longer counts as slow.
const SLOW_NAMES_MAX: usize = 4096;

/// The addresses of a name, or the error.
pub(crate) type LookupResult = Result<Arc<[IpAddr]>, Arc<str>>;

/// Looks names up. Clones share the limits.
#[derive(Clone)]
pub(crate) struct LimitedDnsResolver(Arc<ResolverInner>);

struct ResolverInner {
    resolve: Box<dyn Fn(&str) -> LookupResult + Send + Sync>,
    slow_after: Duration,
    fast: Arc<Semaphore>,
    slow: Arc<Semaphore>,
    state: Mutex<LookupState>,
}

#[derive(Default)]
struct LookupState {
    in_flight: HashMap<String, watch::Sender<Option<LookupResult>>>,
    /// The semaphore that limits the lookups in each DNS zone. It exists only while the zone has a lookup in progress.
    zones: HashMap<String, Weak<Semaphore>>,
    /// Until when each name counts as slow.
    slow_names: HashMap<String, Instant>,
}

/// The global permit and the zone's permit of one lookup. They are held until the lookup's thread finishes, even if no
/// caller is waiting any more.
type LookupPermits = (
    Result<OwnedSemaphorePermit, AcquireError>,
    Option<Result<OwnedSemaphorePermit, AcquireError>>,
);

impl LimitedDnsResolver {
    /// Uses the system's resolver.
    pub(crate) fn with_system_resolver() -> Self {
        Self::new(system_lookup, SLOW_AFTER)
    }

    fn new(resolve: impl Fn(&str) -> LookupResult + Send + Sync + 'static, slow_after: Duration) -> Self {
        Self(Arc::new(ResolverInner {
            resolve: Box::new(resolve),
            slow_after,
            fast: Arc::new(Semaphore::new(FAST_LOOKUPS_MAX)),
            slow: Arc::new(Semaphore::new(SLOW_LOOKUPS_MAX)),
            state: Mutex::default(),
        }))
    }

    /// Looks a name up.
    pub(crate) async fn resolve(&self, host: &str) -> LookupResult {
        let mut waiting = self.join_or_start_lookup(host);
        let found = waiting.wait_for(Option::is_some).await;
        let found = found.ok().and_then(|found| found.clone());
        found.unwrap_or_else(|| Err("the DNS lookup ended without a result".into()))
    }

    fn join_or_start_lookup(&self, host: &str) -> watch::Receiver<Option<LookupResult>> {
        let mut state = self.0.lock_state();
        if let Some(in_flight) = state.in_flight.get(host) {
            return in_flight.subscribe();
        }
        let (sender, waiting) = watch::channel(None);
        state.in_flight.insert(host.to_owned(), sender.clone());
        // Run the lookup in its own task, so that it completes and removes its entry even if all callers have given up.
        tokio::spawn(Arc::clone(&self.0).run_lookup(host.to_owned(), sender));
        waiting
    }
}

impl ResolverInner {
    fn lock_state(&self) -> MutexGuard<'_, LookupState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn run_lookup(self: Arc<Self>, host: String, sender: watch::Sender<Option<LookupResult>>) {
        let permits = tokio::select! {
            permits = self.acquire_permits(&host) => permits,
            // No caller is waiting any more. Stop here, so that other lookups can have the permits.
            () = self.wait_until_abandoned(&host, &sender) => return,
        };
        let this = Arc::clone(&self);
        let name = host.clone();
        let lookup = tokio::task::spawn_blocking(move || {
            let _permits = permits;
            let started_at = Instant::now();
            ((this.resolve)(&name), started_at.elapsed())
        });
        let (found, elapsed) = lookup
            .await
            .unwrap_or_else(|error| (Err(error.to_string().into()), Duration::ZERO));
        let mut state = self.lock_state();
        state.record_lookup_speed(&host, elapsed > self.slow_after, Instant::now());
        state.in_flight.remove(&host);
        sender.send_replace(Some(found));
    }

    async fn acquire_permits(&self, host: &str) -> LookupPermits {
        if self.lock_state().is_slow(host, Instant::now()) {
            return (Arc::clone(&self.slow).acquire_owned().await, None);
        }
        let zone = self.lock_state().zone_semaphore(host);
        // Order: acquire the zone's permit first, so that a lookup does not hold a global permit while it waits for its
        // zone.
        let in_zone = zone.acquire_owned().await;
        (Arc::clone(&self.fast).acquire_owned().await, Some(in_zone))
    }

    /// Completes when no caller is waiting for this lookup any more, and removes the lookup from those in progress.
    async fn wait_until_abandoned(&self, host: &str, sender: &watch::Sender<Option<LookupResult>>) {
        loop {
            sender.closed().await;
            // Check again while holding the lock, because another caller may have joined this lookup in the meantime.
            let mut state = self.lock_state();
            if sender.receiver_count() == 0 {
                state.in_flight.remove(host);
                return;
            }
        }
    }
}

impl LookupState {
    fn is_slow(&self, host: &str, now: Instant) -> bool {
        self.slow_names.get(host).is_some_and(|until| now < *until)
    }

    fn record_lookup_speed(&mut self, host: &str, slow: bool, now: Instant) {
        if !slow {
            self.slow_names.remove(host);
            return;
        }
        if self.slow_names.len() >= SLOW_NAMES_MAX {
            self.slow_names.retain(|_, until| now < *until);
        }
        if self.slow_names.len() >= SLOW_NAMES_MAX {
            let oldest = self.slow_names.iter().min_by_key(|(_, until)| **until);
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.slow_names.remove(&oldest);
            }
        }
        self.slow_names.insert(host.to_owned(), now + SLOW_NAME_TTL);
    }

    fn zone_semaphore(&mut self, host: &str) -> Arc<Semaphore> {
        let zone = dns_zone(host);
        if let Some(permits) = self.zones.get(zone).and_then(Weak::upgrade) {
            return permits;
        }
        self.zones.retain(|_, permits| permits.strong_count() > 0);
        let permits = Arc::new(Semaphore::new(ZONE_LOOKUPS_MAX));
        self.zones.insert(zone.to_owned(), Arc::downgrade(&permits));
        permits
    }
}

fn dns_zone(host: &str) -> &str {
    let host = host.trim_end_matches('.');
    let mut dots = host.rmatch_indices('.').map(|(at, _)| at);
    dots.nth(1).and_then(|at| host.get(at + 1..)).unwrap_or(host)
}

fn system_lookup(host: &str) -> LookupResult {
    match (host, 0).to_socket_addrs() {
        Ok(addresses) => Ok(addresses.map(|address| address.ip()).collect()),
        Err(error) => Err(error.to_string().into()),
    }
}

#[cfg(test)]
mod tests;
