//! What the handlers of one entry share: the pending writes, the entry's place and time, the hints it gives, and what
//! they have read already. A tenant's or destination's row is read once for an entry, however many events name it.
//! Invariant: whoever writes a tenant, destination or ownership does it here, so that nothing remembered is stale.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::destination::Destination;
use pushrail_model::hint::{Hint, QueueKey};
use pushrail_model::ids::{DestinationNo, Epoch, EventSeq, LogIndex, TenantNo};
use pushrail_model::quota::Quota;
use pushrail_model::retention::Retention;
use pushrail_model::shard::{Ownership, Partition, ShardId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::change_chain::ChangeChain;
use crate::command::Entry;
use crate::keys::{AssignmentKey, CauseCountingKey, ClockKey, DestinationKey, Key, OrderedKey, TenantKey};
use crate::record_order::RecordOrder;
use crate::store::StoreError;
use crate::tables::cluster::Clock;
use crate::tables::counts::CauseCounting;
use crate::tables::{self, damaged};
use crate::tally::Tally;
use crate::txn::Txn;

/// What a delivery needs to know of its destination.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DestinationContext {
    /// Where it is queued.
    pub(crate) queue: QueueKey,
    /// How long the destination has been held up to now.
    pub(crate) held: Span,
    /// Whether the destination has been removed: what is open is being ended, and nothing begins.
    pub(crate) removed: bool,
    /// Whether deliveries wait behind a dead one with their ordering key.
    pub(crate) holds_behind_dead: bool,
}

/// What events need to know of their tenant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TenantContext {
    /// Under which routes were chosen, or must be.
    pub(crate) routing_revision: LogIndex,
    /// How long its rows are kept.
    pub(crate) retention: Retention,
    /// How much it may publish.
    pub(crate) quota: Quota,
    /// Whether it has been removed: nothing more is accepted, what there is is kept as it said.
    pub(crate) removed: bool,
}

impl TenantContext {
    fn of(tenant: &Tenant) -> Self {
        Self {
            routing_revision: tenant.routing_revision,
            retention: tenant.retention,
            quota: tenant.quota,
            removed: tenant.removed.is_some(),
        }
    }
}

/// What the handlers of one entry share.
pub(crate) struct Context<'t, 'b> {
    /// The pending writes.
    pub(crate) txn: &'t mut Txn<'b>,
    /// The entry's place in the log.
    pub(crate) index: LogIndex,
    /// The term of the leader that proposed it.
    pub(crate) term: u64,
    /// What is added to the index in ids.
    pub(crate) id_offset: u64,
    /// The state's time.
    pub(crate) now: Timestamp,
    /// The format of the data.
    pub(crate) format: u32,
    /// What the entry adds to the counters: of deliveries by `lifecycle` alone.
    pub(crate) tally: Tally,
    /// The attempts that the entry records; filled by `attempts` alone.
    pub(crate) record_order: RecordOrder,
    /// The changes that the entry puts on record; filled by `changes` alone.
    pub(crate) change_chain: ChangeChain,
    /// For each order group that the entry has read, an event below which it has no delivery; filled by `ordering`.
    pub(crate) group_starts: BTreeMap<OrderedKey, EventSeq>,
    events: u32,
    counting: Option<CauseCounting>,
    tenant_context: BTreeMap<(Partition, TenantNo), Option<TenantContext>>,
    changes: u32,
    targets: BTreeMap<(Partition, TenantNo, DestinationNo), Option<DestinationContext>>,
    epochs: BTreeMap<ShardId, Epoch>,
    due: BTreeMap<QueueKey, Timestamp>,
    changed: BTreeSet<QueueKey>,
    moved: BTreeSet<ShardId>,
}

impl<'t, 'b> Context<'t, 'b> {
    /// For `entry`, at the state's time `now`.
    pub(crate) fn new(
        txn: &'t mut Txn<'b>,
        entry: &Entry,
        now: Timestamp,
        id_offset: u64,
        format: u32,
    ) -> Self {
        Self {
            txn,
            index: entry.index,
            term: entry.term,
            id_offset,
            format,
            now,
            tally: Tally::default(),
            record_order: RecordOrder::default(),
            change_chain: ChangeChain::default(),
            group_starts: BTreeMap::new(),
            events: 0,
            counting: None,
            tenant_context: BTreeMap::new(),
            changes: 0,
            targets: BTreeMap::new(),
            epochs: BTreeMap::new(),
            due: BTreeMap::new(),
            changed: BTreeSet::new(),
            moved: BTreeSet::new(),
        }
    }

    /// Lets the state's clock move on by its smallest step: what happens from now on happened later than all before.
    pub(crate) fn tick(&mut self) {
        self.now = self.now.plus(Span(1));
        tables::put(self.txn, &ClockKey {}, &Clock(self.now));
    }

    /// How far the dead letters have been counted by their causes.
    pub(crate) fn counting(&mut self) -> Result<&CauseCounting, StoreError> {
        let known = match self.counting.take() {
            Some(known) => known,
            None => tables::get(self.txn, &CauseCountingKey {})?.unwrap_or_default(),
        };
        Ok(self.counting.insert(known))
    }

    /// Writes how far the dead letters have been counted.
    pub(crate) fn put_counting(&mut self, counting: CauseCounting) {
        tables::put(self.txn, &CauseCountingKey {}, &counting);
        self.counting = Some(counting);
    }

    /// The place of the next event of this entry.
    pub(crate) fn next_seq(&mut self) -> EventSeq {
        let seq = EventSeq {
            index: self.index.0 + self.id_offset,
            position: self.events,
        };
        self.events += 1;
        seq
    }

    /// The place of the next change of this entry.
    pub(crate) fn next_change(&mut self) -> EventSeq {
        let seq = EventSeq {
            index: self.index.0 + self.id_offset,
            position: self.changes,
        };
        self.changes += 1;
        seq
    }

    /// What events need to know of their tenant; `None` where there is no such tenant.
    pub(crate) fn tenant_context(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
    ) -> Result<Option<TenantContext>, StoreError> {
        if let Some(known) = self.tenant_context.get(&(partition, tenant)) {
            return Ok(*known);
        }
        let row = tables::get(self.txn, &TenantKey { partition, tenant })?;
        let tenant_context = row.as_ref().map(TenantContext::of);
        self.tenant_context.insert((partition, tenant), tenant_context);
        Ok(tenant_context)
    }

    /// How long a tenant's rows are kept; as by default where there is no such tenant any more.
    pub(crate) fn retention(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
    ) -> Result<Retention, StoreError> {
        let tenant_context = self.tenant_context(partition, tenant)?;
        Ok(tenant_context
            .map(|tenant_context| tenant_context.retention)
            .unwrap_or_default())
    }

    /// What deliveries need to know of a destination; `None` where there is no such destination.
    pub(crate) fn target(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
    ) -> Result<Option<DestinationContext>, StoreError> {
        if let Some(known) = self.targets.get(&(partition, tenant, destination)) {
            return Ok(*known);
        }
        let key = DestinationKey {
            partition,
            tenant,
            destination,
        };
        let row = tables::get(self.txn, &key)?;
        let target = row.map(|destination| self.target_of(tenant, &destination));
        self.targets.insert((partition, tenant, destination), target);
        Ok(target)
    }

    /// The context of a delivery that stands: its destination must be there.
    pub(crate) fn target_of_delivery(&mut self, key: &DeliveryKey) -> Result<DestinationContext, StoreError> {
        let target = self.target(key.partition, key.tenant, key.destination)?;
        target.ok_or_else(|| {
            let place = DestinationKey {
                partition: key.partition,
                tenant: key.tenant,
                destination: key.destination,
            };
            let what = "a delivery stands without its destination";
            damaged(DestinationKey::TABLE, &place.encode(), what)
        })
    }

    /// The present epoch of a shard; 0 where it never had an owner.
    pub(crate) fn epoch(&mut self, shard: ShardId) -> Result<Epoch, StoreError> {
        if let Some(known) = self.epochs.get(&shard) {
            return Ok(*known);
        }
        let row = tables::get(self.txn, &AssignmentKey { shard })?;
        let epoch = row.map_or(Epoch(0), |ownership| ownership.epoch);
        self.epochs.insert(shard, epoch);
        Ok(epoch)
    }

    /// Writes a tenant.
    pub(crate) fn put_tenant(&mut self, partition: Partition, tenant: &Tenant) {
        let key = TenantKey {
            partition,
            tenant: tenant.number,
        };
        tables::put(self.txn, &key, tenant);
        self.tenant_context
            .insert((partition, tenant.number), Some(TenantContext::of(tenant)));
    }

    /// Writes a destination, and tells those who deliver to it.
    pub(crate) fn put_destination(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
        destination: &Destination,
    ) {
        let key = DestinationKey {
            partition,
            tenant,
            destination: destination.number,
        };
        tables::put(self.txn, &key, destination);
        let target = self.target_of(tenant, destination);
        self.targets
            .insert((partition, tenant, destination.number), Some(target));
        self.changed.insert(target.queue);
    }

    /// Writes who owns a shard, and tells the nodes.
    pub(crate) fn put_ownership(&mut self, shard: ShardId, ownership: &Ownership) {
        tables::put(self.txn, &AssignmentKey { shard }, ownership);
        self.epochs.insert(shard, ownership.epoch);
        self.moved.insert(shard);
    }

    /// Tells the owner that something of `queue` is due at `due`.
    pub(crate) fn hint_due(&mut self, queue: QueueKey, due: Timestamp) {
        let earliest = self.due.entry(queue).or_insert(due);
        *earliest = due.min(*earliest);
    }

    /// Tells the owner to try `queue` anew, as after a change of its destination: it may have slowed down for one that
    /// failed.
    pub(crate) fn hint_again(&mut self, queue: QueueKey) {
        self.changed.insert(queue);
    }

    /// Writes the counters, the order of the attempts and the changes, and gives the hints: one for each queue, with its earliest due time.
    pub(crate) fn finish(self) -> Result<Vec<Hint>, StoreError> {
        self.tally.write(self.txn)?;
        self.change_chain.write(self.txn, self.format)?;
        let index = self.index.0 + self.id_offset;
        self.record_order.write(self.txn, self.now, index);
        let changed = self.changed.into_iter().map(|queue| Hint::Destination { queue });
        let moved = self.moved.into_iter().map(Hint::Shard);
        let due = self.due.into_iter().map(|(queue, due)| Hint::Due { queue, due });
        Ok(moved.chain(changed).chain(due).collect())
    }

    fn target_of(&self, tenant: TenantNo, destination: &Destination) -> DestinationContext {
        DestinationContext {
            queue: QueueKey {
                shard: destination.shard,
                tenant,
                destination: destination.number,
            },
            held: destination.held_until(self.now),
            removed: destination.is_removed(),
            holds_behind_dead: destination.spec.hold_behind_dead,
        }
    }
}
