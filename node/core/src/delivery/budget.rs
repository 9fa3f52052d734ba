//! Divides the node's memory for deliveries among tenants. A request reserves the bytes of its payloads, transform
//! results and encoded form before it produces them.
//!
//! Invariant: a request waits for memory only until its first event fits, and only briefly, so requests cannot
//! deadlock. An event of any size can be sent, because one request at a time may exceed the budget (the *overdraft*).

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_model::hint::QueueKey;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use crate::delivery::round_robin::{TenantKey, tenant_key};

/// The size of the budget. It keeps a node below 1 GiB, and is less than the memory limit of a spare driver process.
const BUDGET_BYTES: usize = 320 * 1024 * 1024;
/// One batch takes at most the free bytes divided by this number, so large requests leave room for small ones.
const REQUEST_DIVISOR: usize = 4;
/// No request starts while less than this is free, so that those that have started can get room for a transform.
const FREE_BYTES_MIN: usize = 2 * 1024 * 1024;
/// How long a request waits for memory before it is requeued. Handovers and shutdowns wait for it meanwhile.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How often a waiting request checks for free memory.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The memory for deliveries. Clones refer to the same budget.
#[derive(Clone, Debug)]
pub(crate) struct MemoryBudget {
    usage: Arc<Mutex<MemoryUsage>>,
    overdraft: Arc<Semaphore>,
}

/// The reserved bytes: in total, by tenant and by destination.
#[derive(Debug, Default)]
pub(crate) struct MemoryUsage {
    total: usize,
    tenants: HashMap<TenantKey, usize>,
    destinations: HashMap<QueueKey, usize>,
    /// The tenants that have the overdraft or wait for it. Each has one place in line, so that they take turns.
    in_line: HashSet<TenantKey>,
}

/// The bytes of one request, which are released when this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: MemoryBudget,
    queue: QueueKey,
    bytes: usize,
    is_in_line: bool,
    overdraft: Option<OwnedSemaphorePermit>,
}

impl MemoryBudget {
    pub(crate) fn new() -> Self {
        Self {
            usage: Arc::default(),
            overdraft: Arc::new(Semaphore::new(1)),
        }
    }

    /// Reserves bytes for a request that the queue has admitted.
    pub(crate) fn reserve(&self, queue: QueueKey, bytes: usize) -> Reservation {
        self.usage().replace(queue, 0, bytes);
        Reservation {
            budget: self.clone(),
            queue,
            bytes,
            is_in_line: false,
            overdraft: None,
        }
    }

    /// Locks the counts.
    pub(crate) fn usage(&self) -> MutexGuard<'_, MemoryUsage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl MemoryUsage {
    pub(crate) fn free_bytes(&self) -> usize {
        BUDGET_BYTES.saturating_sub(self.total)
    }

    /// Whether no tenant may start a request.
    pub(crate) fn is_full(&self) -> bool {
        self.free_bytes() < FREE_BYTES_MIN
    }

    /// Returns the most that a new request may reserve.
    pub(crate) fn request_bytes_max(&self) -> usize {
        self.free_bytes() / REQUEST_DIVISOR
    }

    /// Whether a tenant may start a request: it must hold fewer bytes than are free.
    pub(crate) fn admits_tenant(&self, tenant: TenantKey) -> bool {
        self.used_by_tenant(tenant) < self.free_bytes()
    }

    /// Whether a destination may start a request: it must hold fewer bytes than its tenant has left.
    pub(crate) fn admits_destination(&self, queue: QueueKey) -> bool {
        let used = self.destinations.get(&queue).copied().unwrap_or(0);
        used + self.used_by_tenant(tenant_key(queue)) < self.free_bytes()
    }

    /// Lets a tenant wait for the overdraft, unless it already does or has used its share.
    fn try_join_line(&mut self, tenant: TenantKey) -> bool {
        self.admits_tenant(tenant) && self.in_line.insert(tenant)
    }

    fn used_by_tenant(&self, tenant: TenantKey) -> usize {
        self.tenants.get(&tenant).copied().unwrap_or(0)
    }

    fn replace(&mut self, queue: QueueKey, old: usize, new: usize) {
        self.total = self.total - old + new;
        replace_count(&mut self.tenants, tenant_key(queue), old, new);
        replace_count(&mut self.destinations, queue, old, new);
    }
}

fn replace_count<K: Copy + Eq + Hash>(counts: &mut HashMap<K, usize>, key: K, old: usize, new: usize) {
    let count = counts.entry(key).or_default();
    *count = *count - old + new;
    if *count == 0 {
        counts.remove(&key);
    }
}

impl Reservation {
    /// Grows to at least `bytes`, if the tenant could start a request of that size in place of this one.
    pub(crate) fn try_grow_to(&mut self, bytes: usize) -> bool {
        self.grow_if(bytes, |others, free| {
            others < free && bytes <= free / REQUEST_DIVISOR
        })
    }

    /// Like [`Self::try_grow_to`], but a tenant that holds little may take most of the free bytes. One event cannot be
    /// split, so it would otherwise starve while a few other tenants are busy.
    fn try_grow_for_first_event(&mut self, bytes: usize) -> bool {
        self.try_grow_to(bytes)
            || self.grow_if(bytes, |others, free| {
                others + bytes <= free - free / REQUEST_DIVISOR
            })
    }

    /// `allows` gets the bytes of the tenant's other requests, and the bytes that would be free without this request.
    fn grow_if(&mut self, bytes: usize, allows: impl Fn(usize, usize) -> bool) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        let mut usage = self.budget.usage();
        let free = BUDGET_BYTES.saturating_sub(usage.total - self.bytes);
        let others = usage.used_by_tenant(tenant_key(self.queue)) - self.bytes;
        let fits = allows(others, free);
        if fits {
            usage.replace(self.queue, self.bytes, bytes);
            self.bytes = bytes;
        }
        fits
    }

    /// Waits until `bytes` are reserved or the request has the overdraft. Returns `false` if that takes too long.
    pub(crate) async fn wait_for(&mut self, bytes: usize) -> bool {
        // Box the future, so that it does not increase the task size of attempts that never wait.
        self.try_grow_for_first_event(bytes)
            || self.overdraft.is_some()
            || Box::pin(self.wait_in_line(bytes)).await
    }

    /// Releases all but `bytes`, and also the overdraft if the request no longer needs it.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        if self.try_grow_to(bytes) {
            self.budget.usage().replace(self.queue, self.bytes, bytes);
            self.bytes = bytes;
            self.leave_line();
        }
    }

    async fn wait_in_line(&mut self, bytes: usize) -> bool {
        let until = Instant::now() + WAIT_MAX;
        let mut turn = pin!(Arc::clone(&self.budget.overdraft).acquire_owned());
        loop {
            self.is_in_line = self.is_in_line || self.budget.usage().try_join_line(tenant_key(self.queue));
            tokio::select! {
                permit = &mut turn, if self.is_in_line => {
                    self.overdraft = Some(permit.expect("the semaphore is never closed"));
                    return true;
                }
                () = sleep(POLL_INTERVAL) => {}
            }
            let fits = self.try_grow_for_first_event(bytes);
            if fits || Instant::now() >= until {
                self.leave_line();
                return fits;
            }
        }
    }

    fn leave_line(&mut self) {
        self.overdraft = None;
        if std::mem::take(&mut self.is_in_line) {
            self.budget.usage().in_line.remove(&tenant_key(self.queue));
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use pushrail_model::ids::{DestinationNo, TenantNo};
    use pushrail_model::shard::ShardId;

    use super::*;

    fn queue(tenant: u32) -> QueueKey {
        QueueKey {
            shard: ShardId::default(),
            tenant: TenantNo(tenant),
            destination: DestinationNo(1),
        }
    }

    #[test]
    fn growing_requests_leave_room_for_others() {
        let budget = MemoryBudget::new();
        let grow = |tenant, bytes| {
            let mut reservation = budget.reserve(queue(tenant), 0);
            reservation.try_grow_to(bytes).then_some(reservation)
        };

        let of_one: Vec<_> = (0..100).filter_map(|_| grow(0, BUDGET_BYTES / 32)).collect();
        let of_many: Vec<_> = (1..100)
            .filter_map(|tenant| grow(tenant, BUDGET_BYTES / 32))
            .collect();

        assert_eq!((of_one.len(), of_many.len()), (16, 13));
        assert!(grow(100, 1024 * 1024).is_some());
        assert!(
            budget
                .reserve(queue(100), 0)
                .try_grow_for_first_event(BUDGET_BYTES / 16)
        );
        drop((of_one, of_many));
        let usage = budget.usage();
        assert_eq!(
            (usage.total, usage.tenants.len(), usage.destinations.len()),
            (0, 0, 0)
        );
    }

    #[tokio::test]
    async fn tenants_take_turns_at_the_overdraft() {
        let budget = MemoryBudget::new();
        let [mut first, mut second, mut other] = [1, 1, 2].map(|tenant| budget.reserve(queue(tenant), 1));
        assert!(first.wait_for(2 * BUDGET_BYTES).await);
        let mut second = pin!(second.wait_for(BUDGET_BYTES));
        let mut other = pin!(other.wait_for(BUDGET_BYTES));
        assert_eq!(
            (second.as_mut().now_or_never(), other.as_mut().now_or_never()),
            (None, None)
        );

        drop(first);

        assert!(other.await);
        assert!(!second.await);
    }
}
