//! Looks up host names with the system resolver, which blocks a thread for ten seconds or more if the name servers do
//! not respond, and cannot be cancelled.
//!
//! Invariant: each name has at most one lookup in progress, which any tenant can join. It counts towards the share of
//! the tenant that started it until the system resolver returns, even if no caller is waiting any more.

use std::collections::HashMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::net::guard::BlockedAddress;
use crate::net::shortage::Shortage;

/// The maximum number of concurrent lookups. Each has its own thread and a few sockets. The runtime's blocking threads
/// are not used, because the node needs them to read its stored state.
const LOOKUPS_MAX: usize = 256;
/// A tenant can start a lookup while it has less than this fraction of the free capacity, so shares shrink as more
/// tenants' lookups hang. A tenant that is alone gets 29 lookups.
const SHARE_DIVISOR: usize = 8;
/// A lookup that takes longer than this is slow. A working resolver responds faster, even for names that do not exist.
const SLOW_AFTER: Duration = Duration::from_secs(1);
/// How long a slow lookup is remembered. RFC 2308, section 7, allows at most five minutes for failed name servers.
const SLOW_NAME_TTL: Duration = Duration::from_secs(300);
/// The maximum number of slow names that are remembered. They use about a megabyte, because a name has up to 255
/// bytes. A name that is forgotten no longer counts as slow.
const SLOW_NAMES_MAX: usize = 4096;

/// The addresses of a name, or the error.
pub(crate) type LookupResult = Result<Arc<[IpAddr]>, ResolveError>;

/// No allowed address was found for a host.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum ResolveError {
    /// The guard refused all addresses.
    #[error(transparent)]
    Blocked(#[from] BlockedAddress),
    /// The name could not be resolved.
    #[error("{0}")]
    Unresolved(Arc<str>),
    /// The name was not looked up.
    #[error(transparent)]
    Busy(Shortage),
}

/// Looks names up. Clones share the limits.
#[derive(Clone)]
pub(crate) struct LimitedDnsResolver {
    inner: Arc<ResolverInner>,
    /// The tenant whose share applies. Without a tenant, only the total is limited.
    pub(super) tenant: Option<(Partition, TenantNo)>,
}

struct ResolverInner {
    resolve: Box<dyn Fn(&str) -> LookupResult + Send + Sync>,
    slow_after: Duration,
    lookup_ended: Notify,
    state: Mutex<LookupState>,
}

#[derive(Default)]
struct LookupState {
    in_flight: HashMap<String, RunningLookup>,
    slow_names: HashMap<String, SlowLookup>,
}

struct RunningLookup {
    tenant: Option<(Partition, TenantNo)>,
    result: watch::Receiver<Option<LookupResult>>,
}

struct SlowLookup {
    remembered_until: Instant,
    error: Option<ResolveError>,
}

impl LimitedDnsResolver {
    /// Uses the system's resolver.
    pub(crate) fn with_system_resolver() -> Self {
        Self::new(system_lookup, SLOW_AFTER)
    }

    fn new(resolve: impl Fn(&str) -> LookupResult + Send + Sync + 'static, slow_after: Duration) -> Self {
        let inner = Arc::new(ResolverInner {
            resolve: Box::new(resolve),
            slow_after,
            lookup_ended: Notify::new(),
            state: Mutex::default(),
        });
        Self { inner, tenant: None }
    }

    /// Looks a name up. Fails with [`ResolveError::Busy`] if the lookup cannot start within `wait`.
    pub(crate) async fn resolve(&self, host: &str, wait: Duration) -> LookupResult {
        let deadline = Instant::now() + wait;
        let mut result = loop {
            // Order: subscribe first, so that a lookup that ends during the check is not missed.
            let lookup_ended = self.inner.lookup_ended.notified();
            if let Some(result) = self.join_or_start_lookup(host)? {
                break result;
            }
            if timeout_at(deadline, lookup_ended).await.is_err() {
                // A name whose last lookup hung and failed gets that error again. Otherwise a destination with more
                // such names than its tenant's share would wait forever.
                let state = self.inner.lock_state();
                let error = state
                    .slow_lookup(host, Instant::now())
                    .and_then(|slow| slow.error.clone());
                return Err(error.unwrap_or(ResolveError::Busy(Shortage::Lookups)));
            }
        };
        let found = result.wait_for(Option::is_some).await;
        let found = found.ok().and_then(|found| found.clone());
        found.unwrap_or_else(|| {
            Err(ResolveError::Unresolved(
                "the DNS lookup ended without a result".into(),
            ))
        })
    }

    /// Returns `None` if the tenant's share is used up.
    fn join_or_start_lookup(
        &self,
        host: &str,
    ) -> Result<Option<watch::Receiver<Option<LookupResult>>>, ResolveError> {
        let mut state = self.inner.lock_state();
        if let Some(running) = state.in_flight.get(host) {
            return Ok(Some(running.result.clone()));
        }
        if !state.can_start(self.tenant, host) {
            return Ok(None);
        }
        let (sender, result) = watch::channel(None);
        let (inner, name) = (Arc::clone(&self.inner), host.to_owned());
        std::thread::Builder::new()
            .name("dns-lookup".to_owned())
            .spawn(move || drop(sender.send_replace(Some(inner.run_lookup(&name)))))
            .map_err(|_| ResolveError::Busy(Shortage::System))?;
        // The thread cannot remove this entry too early, because the lock is still held.
        let running = RunningLookup {
            tenant: self.tenant,
            result: result.clone(),
        };
        state.in_flight.insert(host.to_owned(), running);
        Ok(Some(result))
    }
}

impl ResolverInner {
    fn run_lookup(&self, host: &str) -> LookupResult {
        let started_at = Instant::now();
        let found = (self.resolve)(host);
        let is_slow = started_at.elapsed() >= self.slow_after;
        let mut state = self.lock_state();
        state.in_flight.remove(host);
        state.slow_names.remove(host);
        if is_slow {
            state.record_slow_lookup(host, found.clone().err(), Instant::now());
        }
        drop(state);
        self.lookup_ended.notify_waiters();
        found
    }

    fn lock_state(&self) -> MutexGuard<'_, LookupState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LookupState {
    fn can_start(&self, tenant: Option<(Partition, TenantNo)>, host: &str) -> bool {
        // Names that are known to be slow leave half of the capacity free, however many tenants have them.
        let capacity = match self.slow_lookup(host, Instant::now()) {
            Some(_) => LOOKUPS_MAX / 2,
            None => LOOKUPS_MAX,
        };
        // Lookups in the same zone count twice, so that one dead zone leaves room for the tenant's other names.
        let zone = dns_zone(host);
        let used: usize = self
            .in_flight
            .iter()
            .filter(|(_, running)| tenant.is_some() && running.tenant == tenant)
            .map(|(name, _)| 1 + usize::from(dns_zone(name) == zone))
            .sum();
        used * SHARE_DIVISOR < capacity.saturating_sub(self.in_flight.len())
    }

    fn slow_lookup(&self, host: &str, now: Instant) -> Option<&SlowLookup> {
        self.slow_names
            .get(host)
            .filter(|slow| now < slow.remembered_until)
    }

    fn record_slow_lookup(&mut self, host: &str, error: Option<ResolveError>, now: Instant) {
        if self.slow_names.len() >= SLOW_NAMES_MAX {
            let oldest = self
                .slow_names
                .iter()
                .min_by_key(|(_, slow)| slow.remembered_until);
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.slow_names.remove(&oldest);
            }
        }
        let slow = SlowLookup {
            remembered_until: now + SLOW_NAME_TTL,
            error,
        };
        self.slow_names.insert(host.to_owned(), slow);
    }
}

/// Returns the last two labels of a name. Under a suffix such as `co.uk`, this groups unrelated domains, but only those
/// of one tenant.
fn dns_zone(host: &str) -> &str {
    let host = host.trim_end_matches('.');
    let mut dots = host.rmatch_indices('.').map(|(at, _)| at);
    dots.nth(1).and_then(|at| host.get(at + 1..)).unwrap_or(host)
}

fn system_lookup(host: &str) -> LookupResult {
    let addresses = (host, 0).to_socket_addrs().map_err(|error| {
        // Without a free file descriptor, glibc may report that the name does not exist.
        let shortage = Shortage::from_io_error(&error)
            .or_else(|| Shortage::from_io_error(&std::os::unix::net::UnixDatagram::unbound().err()?));
        shortage.map_or_else(
            || ResolveError::Unresolved(error.to_string().into()),
            ResolveError::Busy,
        )
    })?;
    Ok(addresses.map(|address| address.ip()).collect())
}

#[cfg(test)]
mod tests;
