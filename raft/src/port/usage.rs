//! Tracks the open calls and unsent bytes of each connection of a port, and detects missed deadlines. It also chooses
//! the connection to close when the port has too many connections or too many unsent bytes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::metrics::CONNECTIONS_CLOSED_TOTAL;

/// The timeout for receiving a request's headers. It starts when the client connects, or at the first byte of a later
/// request. For HTTP/2, it applies only until the connection preface has arrived.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// An idle HTTP/1.1 connection is closed after this time. Common load balancers have a shorter idle timeout.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// A client gets this long to read a response, plus the time needed to transfer its unsent bytes at
/// `READ_BYTES_PER_SECOND_MIN`.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
const READ_BYTES_PER_SECOND_MIN: usize = 64 * 1024;
/// The memory limit for all open calls and unsent responses of a port.
const BYTES_MAX: usize = 256 * 1024 * 1024;
/// The memory that an open call is assumed to use.
const CALL_BYTES: usize = 16 * 1024;
/// A port that exceeds a limit first closes the connections of unidentified clients, but only until those clients
/// together use at most `limit / ANONYMOUS_SHARE_DIVISOR`. Every connection starts unidentified, so this leaves room
/// for new connections.
const ANONYMOUS_SHARE_DIVISOR: usize = 8;

/// The connections of a port.
pub(super) struct ConnectionTracker {
    port: &'static str,
    clients: Mutex<HashMap<u64, ClientConnection>>,
    last_id: AtomicU64,
    bytes: AtomicUsize,
}

/// A guard that keeps a connection in its port's list of connections until it is dropped.
pub(super) struct ConnectionGuard {
    pub(super) client: ClientConnection,
}

/// The client of one connection. It is attached as an extension to each request on the gRPC and HTTP ports.
#[derive(Clone)]
pub struct ClientConnection(Arc<ConnectionInner>);

struct ConnectionInner {
    usage: Arc<ConnectionTracker>,
    id: u64,
    address: SocketAddr,
    evicted: CancellationToken,
    state: Mutex<ConnectionState>,
}

struct ConnectionState {
    /// The client's name, which is its IP address until it is identified.
    holder: Arc<str>,
    is_identified: bool,
    calls: usize,
    /// The deadline of each unsent piece of a response.
    unsent: BTreeMap<u64, Instant>,
    unsent_bytes: usize,
    head_deadline: Option<Instant>,
    uses_pings: bool,
    last_active: Instant,
}

/// A call in progress.
pub(super) struct CallGuard(ClientConnection);

/// A piece of a response that is not written yet.
pub(super) struct UnsentBytesGuard {
    client: ClientConnection,
    id: u64,
    bytes: usize,
}

impl ConnectionTracker {
    pub(super) fn new(port: &'static str) -> Arc<Self> {
        for reason in ["limit", "timeout"] {
            metrics::counter!(CONNECTIONS_CLOSED_TOTAL, "kind" => port, "reason" => reason).increment(0);
        }
        Arc::new(Self {
            port,
            clients: Mutex::default(),
            last_id: AtomicU64::new(0),
            bytes: AtomicUsize::new(0),
        })
    }

    /// Adds a connection. If the port would then have more than `connections_max` connections, closes existing ones to
    /// make room.
    pub(super) fn register(self: &Arc<Self>, address: SocketAddr, connections_max: usize) -> ConnectionGuard {
        if lock(&self.clients).len() >= connections_max {
            self.evict_until_within_limit(connections_max - 1, |_| 1);
        }
        let client = ClientConnection(Arc::new(ConnectionInner {
            usage: Arc::clone(self),
            id: self.next_id(),
            address,
            evicted: CancellationToken::new(),
            state: Mutex::new(ConnectionState {
                holder: address.ip().to_string().into(),
                is_identified: false,
                calls: 0,
                unsent: BTreeMap::new(),
                unsent_bytes: 0,
                head_deadline: Some(Instant::now() + HEAD_TIMEOUT),
                uses_pings: false,
                last_active: Instant::now(),
            }),
        }));
        lock(&self.clients).insert(client.0.id, client.clone());
        ConnectionGuard { client }
    }

    fn add_bytes_and_enforce_limit(&self, bytes: usize) {
        if self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > BYTES_MAX {
            self.evict_until_within_limit(BYTES_MAX, |state| state.calls * CALL_BYTES + state.unsent_bytes);
        }
    }

    /// Closes connections until the sum of `weight` over the remaining connections is at most `limit`.
    fn evict_until_within_limit(&self, limit: usize, weight: fn(&ConnectionState) -> usize) {
        let mut clients = lock(&self.clients);
        let candidates = clients.values().map(|client| {
            let state = client.lock_state();
            EvictionCandidate {
                id: client.0.id,
                holder: (state.is_identified, Arc::clone(&state.holder)),
                weight: weight(&state),
                is_idle: state.is_idle(),
                last_active: state.last_active,
            }
        });
        let mut candidates: Vec<_> = candidates.collect();
        while let Some(position) = choose_eviction_victim(&candidates, limit) {
            if let Some(client) = clients.remove(&candidates.swap_remove(position).id) {
                client.0.evicted.cancel();
                client.record_close_metric("limit");
            }
        }
    }

    fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed)
    }
}

struct EvictionCandidate {
    id: u64,
    /// Whether the client is identified, and its name.
    holder: (bool, Arc<str>),
    weight: usize,
    is_idle: bool,
    last_active: Instant,
}

/// Returns the position of the connection to close, or `None` if all fit within the limit.
fn choose_eviction_victim(candidates: &[EvictionCandidate], limit: usize) -> Option<usize> {
    let mut weight_by_holder = HashMap::<_, usize>::new();
    for candidate in candidates {
        *weight_by_holder.entry(&candidate.holder).or_default() += candidate.weight;
    }
    if weight_by_holder.values().sum::<usize>() <= limit {
        return None;
    }
    let anonymous = weight_by_holder.iter().filter(|(holder, _)| !holder.0);
    if anonymous.map(|(_, weight)| weight).sum::<usize>() > limit / ANONYMOUS_SHARE_DIVISOR {
        weight_by_holder.retain(|holder, _| !holder.0);
    }
    let ranked = candidates.iter().enumerate().filter_map(|(position, candidate)| {
        let rank = (
            weight_by_holder.get(&candidate.holder)?,
            candidate.weight,
            candidate.is_idle,
            Reverse(candidate.last_active),
        );
        Some((rank, position))
    });
    ranked.max().map(|(_, position)| position)
}

impl ClientConnection {
    /// Records the tenant or API key that this connection belongs to. Call this after a call was authorized.
    pub fn set_authorized_identity(&self, holder: &str) {
        let mut state = self.lock_state();
        state.is_identified = true;
        if *state.holder != *holder {
            state.holder = holder.into();
        }
    }

    /// Marks this connection as belonging to a legitimate client, which is identified only by its IP address.
    pub fn identify_by_address(&self) {
        let mut state = self.lock_state();
        state.is_identified = true;
        state.last_active = Instant::now();
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Disables the header and idle deadlines, because pings check this connection from now on.
    pub(super) fn replace_deadlines_with_pings(&self) {
        let mut state = self.lock_state();
        (state.uses_pings, state.head_deadline) = (true, None);
    }

    /// Records that bytes arrived on an HTTP/1.1 connection. If they begin a new request, this starts the timeout for
    /// its headers.
    pub(super) fn record_http1_bytes_received(&self) {
        let mut state = self.lock_state();
        if state.calls == 0 {
            state
                .head_deadline
                .get_or_insert_with(|| Instant::now() + HEAD_TIMEOUT);
        }
    }

    pub(super) fn begin_call(&self) -> CallGuard {
        {
            let mut state = self.lock_state();
            state.calls += 1;
            (state.head_deadline, state.last_active) = (None, Instant::now());
        }
        self.0.usage.add_bytes_and_enforce_limit(CALL_BYTES);
        CallGuard(self.clone())
    }

    pub(super) fn has_missed_deadline(&self) -> bool {
        let state = self.lock_state();
        let now = Instant::now();
        let idle = (state.is_idle() && !state.uses_pings).then(|| state.last_active + IDLE_TIMEOUT);
        let mut deadlines = state.unsent.values().copied().chain(state.head_deadline.or(idle));
        deadlines.any(|deadline| deadline <= now)
    }

    /// Resolves when the connection is evicted.
    pub(super) async fn wait_for_eviction(&self) {
        self.0.evicted.cancelled().await;
    }

    pub(super) fn record_close_metric(&self, reason: &'static str) {
        metrics::counter!(CONNECTIONS_CLOSED_TOTAL, "kind" => self.0.usage.port, "reason" => reason)
            .increment(1);
    }

    fn lock_state(&self) -> MutexGuard<'_, ConnectionState> {
        lock(&self.0.state)
    }
}

impl ConnectionState {
    fn is_idle(&self) -> bool {
        self.calls == 0 && self.unsent.is_empty()
    }
}

impl CallGuard {
    pub(super) fn track_unsent(&self, bytes: usize) -> UnsentBytesGuard {
        let client = self.0.clone();
        let id = client.0.usage.next_id();
        {
            let mut state = client.lock_state();
            state.unsent_bytes += bytes;
            let transfer = Duration::from_secs((state.unsent_bytes / READ_BYTES_PER_SECOND_MIN) as u64);
            state.unsent.insert(id, Instant::now() + READ_TIMEOUT + transfer);
        }
        client.0.usage.add_bytes_and_enforce_limit(bytes);
        UnsentBytesGuard { client, id, bytes }
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        lock(&self.client.0.usage.clients).remove(&self.client.0.id);
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        let mut state = self.0.lock_state();
        state.calls -= 1;
        state.last_active = Instant::now();
        self.0.0.usage.bytes.fetch_sub(CALL_BYTES, Ordering::Relaxed);
    }
}

impl Drop for UnsentBytesGuard {
    fn drop(&mut self) {
        let mut state = self.client.lock_state();
        state.unsent.remove(&self.id);
        state.unsent_bytes -= self.bytes;
        state.last_active = Instant::now();
        self.client.0.usage.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
