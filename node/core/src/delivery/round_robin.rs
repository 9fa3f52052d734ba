//! Schedules tenants round-robin, and likewise each tenant's destinations. This module is part of the queue and is
//! pure.
//!
//! One tenant's unresponsive destinations must not occupy all of the node's concurrency slots. A tenant therefore
//! starts an attempt only while it uses fewer slots than are free. Likewise, a destination must use fewer slots than
//! its tenant has left. One tenant gets at most half of the slots, so another tenant always finds free ones.

use std::collections::{BTreeMap, HashMap};

use pushrail_model::hint::QueueKey;
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;

/// Identifies a tenant by its partition and number, as the keys in the store do.
pub(crate) type TenantKey = (Partition, TenantNo);

pub(crate) fn tenant_key(queue: QueueKey) -> TenantKey {
    (queue.shard.partition(), queue.tenant)
}

/// The node's concurrency slots that are in use: in total, by tenant and by destination.
#[derive(Debug, Default)]
pub(crate) struct InFlightSlots {
    total: usize,
    tenants: HashMap<TenantKey, usize>,
    destinations: HashMap<QueueKey, DestinationSlots>,
}

#[derive(Clone, Copy, Debug)]
struct DestinationSlots {
    in_flight: usize,
    concurrency: usize,
}

impl InFlightSlots {
    /// Counts a new request. Its destination allows `concurrency` requests at a time.
    pub(crate) fn add(&mut self, queue: QueueKey, concurrency: usize) {
        self.total += 1;
        *self.tenants.entry(tenant_key(queue)).or_default() += 1;
        let destination = self.destinations.entry(queue).or_insert(DestinationSlots {
            in_flight: 0,
            concurrency,
        });
        destination.in_flight += 1;
        destination.concurrency = concurrency;
    }

    /// Frees the slot of a request that has ended.
    pub(crate) fn remove(&mut self, queue: QueueKey) {
        let tenant = tenant_key(queue);
        self.total -= 1;
        if let Some(in_flight) = self.tenants.get_mut(&tenant) {
            *in_flight -= 1;
            if *in_flight == 0 {
                self.tenants.remove(&tenant);
            }
        }
        if let Some(destination) = self.destinations.get_mut(&queue) {
            destination.in_flight -= 1;
            if destination.in_flight == 0 {
                self.destinations.remove(&queue);
            }
        }
    }

    /// The total number of concurrency slots in use.
    pub(crate) fn total(&self) -> usize {
        self.total
    }

    /// Whether a destination has reached its concurrency limit. The limit is stored only while the destination has a
    /// request in flight. That is enough, because an idle destination can always start one request.
    pub(crate) fn is_destination_at_limit(&self, queue: QueueKey) -> bool {
        self.destinations
            .get(&queue)
            .is_some_and(|destination| destination.in_flight >= destination.concurrency)
    }

    /// The number of a destination's requests in flight.
    pub(crate) fn used_by_destination(&self, queue: QueueKey) -> usize {
        self.destinations
            .get(&queue)
            .map_or(0, |destination| destination.in_flight)
    }

    /// Whether a destination uses fewer of the node's `slots` than its tenant has left.
    pub(crate) fn admits_destination(&self, queue: QueueKey, slots: usize) -> bool {
        self.used_by_destination(queue) + self.used_by_tenant(tenant_key(queue)) + self.total < slots
    }

    fn used_by_tenant(&self, tenant: TenantKey) -> usize {
        self.tenants.get(&tenant).copied().unwrap_or(0)
    }
}

/// The ready destinations, in round-robin order.
#[derive(Debug, Default)]
pub(crate) struct RoundRobin {
    order: InsertionOrderSet<TenantKey>,
    tenants: HashMap<TenantKey, InsertionOrderSet<QueueKey>>,
}

impl RoundRobin {
    /// Adds a destination that has a delivery to start. If the destination is already present, it keeps its position.
    pub(crate) fn insert(&mut self, queue: QueueKey) {
        let tenant = tenant_key(queue);
        self.order.insert(tenant);
        self.tenants.entry(tenant).or_default().insert(queue);
    }

    /// Removes a destination.
    pub(crate) fn remove(&mut self, queue: QueueKey) {
        let tenant = tenant_key(queue);
        if let Some(destinations) = self.tenants.get_mut(&tenant) {
            destinations.remove(&queue);
            if destinations.is_empty() {
                self.tenants.remove(&tenant);
                self.order.remove(&tenant);
            }
        }
    }

    /// Returns the next destination in round-robin order that may start a request. `slots` is the node's concurrency
    /// limit, and the two functions apply the shares of other resources.
    pub(crate) fn next_eligible(
        &self,
        in_flight: &InFlightSlots,
        slots: usize,
        admits_tenant: impl Fn(TenantKey) -> bool,
        admits_destination: impl Fn(QueueKey) -> bool,
    ) -> Option<QueueKey> {
        let free = slots.saturating_sub(in_flight.total());
        // This search is short. A tenant is skipped only if it uses at least as much as the node has free, and
        // only a few tenants can be using that much at the same time.
        self.order
            .iter()
            .filter(|tenant| in_flight.used_by_tenant(**tenant) < free && admits_tenant(**tenant))
            .find_map(|tenant| {
                let mut destinations = self.tenants.get(tenant)?.iter();
                destinations
                    .find(|queue| in_flight.admits_destination(**queue, slots) && admits_destination(**queue))
                    .copied()
            })
    }

    /// Returns the destination whose turn is next, whether or not it may start a request.
    pub(crate) fn first(&self) -> Option<QueueKey> {
        self.tenants
            .get(self.order.iter().next()?)?
            .iter()
            .next()
            .copied()
    }

    /// Whether no destination is ready.
    pub(crate) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// Moves a destination and its tenant to the end of the round-robin order.
    pub(crate) fn mark_served(&mut self, queue: QueueKey) {
        let tenant = tenant_key(queue);
        self.order.move_to_back(tenant);
        if let Some(destinations) = self.tenants.get_mut(&tenant) {
            destinations.move_to_back(queue);
        }
    }
}

/// A set that iterates over its members in insertion order.
#[derive(Debug)]
struct InsertionOrderSet<T> {
    by_number: BTreeMap<u64, T>,
    numbers: HashMap<T, u64>,
    last_number: u64,
}

impl<T> Default for InsertionOrderSet<T> {
    fn default() -> Self {
        Self {
            by_number: BTreeMap::new(),
            numbers: HashMap::new(),
            last_number: 0,
        }
    }
}

impl<T: Copy + Eq + std::hash::Hash> InsertionOrderSet<T> {
    fn insert(&mut self, member: T) {
        if !self.numbers.contains_key(&member) {
            self.last_number += 1;
            self.numbers.insert(member, self.last_number);
            self.by_number.insert(self.last_number, member);
        }
    }

    fn remove(&mut self, member: &T) -> bool {
        self.numbers
            .remove(member)
            .is_some_and(|number| self.by_number.remove(&number).is_some())
    }

    fn move_to_back(&mut self, member: T) {
        if self.remove(&member) {
            self.insert(member);
        }
    }

    fn iter(&self) -> impl Iterator<Item = &T> {
        self.by_number.values()
    }

    fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }
}
