//! Looks up host names with the system resolver, which can block a thread for ten seconds or more if the name servers
//! do not respond.
//!
//! Invariant: each name has at most one lookup in progress, the total number of lookups is limited, and neither the
//! names in one zone nor slow names delay other lookups.

use std::collections::HashMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore, watch};

/// Limits for concurrent lookups, 64 together: the runtime has some hundreds of blocking threads, and reads of the
/// state use them, too. Names that were slow last time use the small limit, all others the large one.
const PROMPT_LOOKUPS_MAX: usize = 48;
const SLOW_LOOKUPS_MAX: usize = 16;
/// The limit for fast lookups in one zone, because a zone's owner can create any number of new names. A zone is the
/// last two labels. Unrelated domains under a suffix such as `co.uk` share this limit, but slow names stop using it
/// after their first lookup.
const ZONE_LOOKUPS_MAX: usize = 12;
/// A lookup that takes longer than this is slow. A working resolver responds faster, even for names that do not exist.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// How long a slow name is remembered. This is short, because name servers recover and one slow lookup may be an
/// outlier.
const SLOW_FOR: Duration = Duration::from_secs(120);
/// Largest number of remembered slow names: a megabyte at most, because names have up to 255 bytes. A forgotten
/// name counts as unknown again.
const SLOW_NAMES_MAX: usize = 4096;

/// The addresses of a name, or the error.
pub(crate) type LookupResult = Result<Arc<[IpAddr]>, Arc<str>>;

/// Looks names up. Clones share the limits.
#[derive(Clone)]
pub(crate) struct Lookups(Arc<Inner>);

struct Inner {
    how: Box<dyn Fn(&str) -> LookupResult + Send + Sync>,
    slow_after: Duration,
    prompt: Arc<Semaphore>,
    slow: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    under_way: HashMap<String, watch::Sender<Option<LookupResult>>>,
    /// Only zones with a lookup in progress.
    zones: HashMap<String, Weak<Semaphore>>,
    /// Until when each name counts as slow.
    slow_names: HashMap<String, Instant>,
}

/// Permits that are held while the lookup's thread works, even if no caller waits any more.
type Permits = (
    Result<OwnedSemaphorePermit, AcquireError>,
    Option<Result<OwnedSemaphorePermit, AcquireError>>,
);

impl Lookups {
    /// Uses the system's resolver.
    pub(crate) fn of_the_system() -> Self {
        Self::of(system_lookup, SLOW_AFTER)
    }

    fn of(how: impl Fn(&str) -> LookupResult + Send + Sync + 'static, slow_after: Duration) -> Self {
        Self(Arc::new(Inner {
            how: Box::new(how),
            slow_after,
            prompt: Arc::new(Semaphore::new(PROMPT_LOOKUPS_MAX)),
            slow: Arc::new(Semaphore::new(SLOW_LOOKUPS_MAX)),
            state: Mutex::default(),
        }))
    }

    /// Looks a name up.
    pub(crate) async fn find(&self, host: &str) -> LookupResult {
        let mut waiting = self.join(host);
        let found = waiting.wait_for(Option::is_some).await;
        let found = found.ok().and_then(|found| found.clone());
        found.unwrap_or_else(|| Err("the lookup ended without a result".into()))
    }

    fn join(&self, host: &str) -> watch::Receiver<Option<LookupResult>> {
        let mut state = self.0.state();
        if let Some(under_way) = state.under_way.get(host) {
            return under_way.subscribe();
        }
        let (sender, waiting) = watch::channel(None);
        state.under_way.insert(host.to_owned(), sender.clone());
        // A separate task: it completes and clears its entry even if all callers have given up.
        tokio::spawn(Arc::clone(&self.0).look_up(host.to_owned(), sender));
        waiting
    }
}

impl Inner {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn look_up(self: Arc<Self>, host: String, sender: watch::Sender<Option<LookupResult>>) {
        let permits = tokio::select! {
            permits = self.permits(&host) => permits,
            // Frees its permits for other lookups.
            () = self.abandoned(&host, &sender) => return,
        };
        let (this, name) = (Arc::clone(&self), host.clone());
        let looked = tokio::task::spawn_blocking(move || {
            let _permits = permits;
            let began = Instant::now();
            ((this.how)(&name), began.elapsed())
        });
        let (found, took) = looked
            .await
            .unwrap_or_else(|error| (Err(error.to_string().into()), Duration::ZERO));
        let mut state = self.state();
        state.note(&host, took > self.slow_after, Instant::now());
        state.under_way.remove(&host);
        sender.send_replace(Some(found));
    }

    async fn permits(&self, host: &str) -> Permits {
        if self.state().is_slow(host, Instant::now()) {
            return (Arc::clone(&self.slow).acquire_owned().await, None);
        }
        let zone = self.state().zone(host);
        // Order: a lookup that waits for its zone's permit holds no global one.
        let in_zone = zone.acquire_owned().await;
        (Arc::clone(&self.prompt).acquire_owned().await, Some(in_zone))
    }

    /// Resolves when no caller waits for this lookup any more, and removes it.
    async fn abandoned(&self, host: &str, sender: &watch::Sender<Option<LookupResult>>) {
        loop {
            sender.closed().await;
            // Another caller may have joined meanwhile, under this lock.
            let mut state = self.state();
            if sender.receiver_count() == 0 {
                state.under_way.remove(host);
                return;
            }
        }
    }
}

impl State {
    fn is_slow(&self, host: &str, now: Instant) -> bool {
        self.slow_names.get(host).is_some_and(|until| now < *until)
    }

    fn note(&mut self, host: &str, slow: bool, now: Instant) {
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
        self.slow_names.insert(host.to_owned(), now + SLOW_FOR);
    }

    fn zone(&mut self, host: &str) -> Arc<Semaphore> {
        let zone = zone_of(host);
        if let Some(permits) = self.zones.get(zone).and_then(Weak::upgrade) {
            return permits;
        }
        self.zones.retain(|_, permits| permits.strong_count() > 0);
        let permits = Arc::new(Semaphore::new(ZONE_LOOKUPS_MAX));
        self.zones.insert(zone.to_owned(), Arc::downgrade(&permits));
        permits
    }
}

fn zone_of(host: &str) -> &str {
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
