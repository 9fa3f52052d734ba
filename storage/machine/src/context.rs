//! The context that the handlers of one entry share: pending writes, the entry's index and time, hints and cached rows.
//! A tenant or destination is read once per entry, however many events refer to it.
//!
//! Invariant: tenants, destinations and shard assignments are written only through the context, so its cache is never
//! stale.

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

use crate::change_chain::ChangeLogWriter;
use crate::command::Entry;
use crate::keys::{
    AssignmentKey, CauseCountingKey, ClockKey, DestinationKey, OrderingGroupKey, TableKey, TenantKey,
};
use crate::record_order::AttemptOrderIndexWriter;
use crate::store::StoreError;
use crate::tables::cluster::ClockRow;
use crate::tables::counts::CauseCountProgress;
use crate::tables::{self, corrupt_row_error};
use crate::tally::PendingCounters;
use crate::txn::Txn;

/// The fields of a destination that are needed to update its deliveries. They are cached while one log entry is
/// applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DestinationContext {
    /// The destination's queue.
    pub(crate) queue: QueueKey,
    /// The total time that the destination has been paused or disabled.
    pub(crate) held: Span,
    /// Whether the destination has been removed. Its open deliveries are then being cancelled, and no new ones start.
    pub(crate) removed: bool,
    /// Whether a dead letter blocks the later deliveries that have the same ordering key.
    pub(crate) holds_behind_dead: bool,
}

/// The fields of a tenant that are needed to accept or delete its events. They are cached while one log entry is
/// applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TenantContext {
    /// The log index of the last change that affects routing. A new event is accepted only if it was routed at this
    /// revision.
    pub(crate) routing_revision: LogIndex,
    /// How long the tenant's data is kept.
    pub(crate) retention: Retention,
    /// The tenant's publishing limits.
    pub(crate) quota: Quota,
    /// Whether the tenant has been removed or is being removed. Such a tenant accepts no events, but its retention
    /// periods still apply to its stored data.
    pub(crate) removed: bool,
}

impl TenantContext {
    fn from_tenant(tenant: &Tenant) -> Self {
        Self {
            routing_revision: tenant.routing_revision,
            retention: tenant.retention,
            quota: tenant.quota,
            removed: tenant.removed.is_some() || tenant.deleting,
        }
    }
}

/// The context that the handlers of one entry share.
pub(crate) struct ApplyContext<'t, 'b> {
    /// The pending writes.
    pub(crate) txn: &'t mut Txn<'b>,
    /// The entry's index in the log.
    pub(crate) index: LogIndex,
    /// The term of the leader that proposed the entry.
    pub(crate) term: u64,
    /// The offset that is added to the log index to form the ids of events and change log entries.
    pub(crate) id_offset: u64,
    /// The cluster time.
    pub(crate) now: Timestamp,
    /// The current data format.
    pub(crate) format: u32,
    /// The entry's changes to counters. Only `lifecycle` changes the counts of deliveries.
    pub(crate) tally: PendingCounters,
    /// The attempts that this log entry records. Only the `attempts` module adds attempts here.
    pub(crate) record_order: AttemptOrderIndexWriter,
    /// The change log entries that this log entry produces. Only the `changes` module adds entries here.
    pub(crate) change_chain: ChangeLogWriter,
    /// For each ordering group that this log entry has read, the position at which the next scan of the group can
    /// start. The group has no delivery before that position. The `ordering` module fills this map.
    pub(crate) group_starts: BTreeMap<OrderingGroupKey, EventSeq>,
    /// The cluster time at the start of this log entry, before any of its commands advanced the clock.
    started_at: Timestamp,
    events: u32,
    counting: Option<CauseCountProgress>,
    tenant_context: BTreeMap<(Partition, TenantNo), Option<TenantContext>>,
    changes: u32,
    targets: BTreeMap<(Partition, TenantNo, DestinationNo), Option<DestinationContext>>,
    epochs: BTreeMap<ShardId, Epoch>,
    due: BTreeMap<QueueKey, (Timestamp, Option<EventSeq>)>,
    changed: BTreeSet<QueueKey>,
    moved: BTreeSet<ShardId>,
}

impl<'t, 'b> ApplyContext<'t, 'b> {
    /// Creates the context for `entry` at the cluster time `now`.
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
            tally: PendingCounters::default(),
            record_order: AttemptOrderIndexWriter::default(),
            change_chain: ChangeLogWriter::default(),
            group_starts: BTreeMap::new(),
            started_at: now,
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

    /// Advances cluster time by one microsecond, so that rows written after this call have a later timestamp than rows
    /// written before it.
    pub(crate) fn advance_clock(&mut self) {
        self.now = self.now.plus(Span(1));
        tables::put(self.txn, &ClockKey {}, &ClockRow(self.now));
    }

    /// Returns the progress of counting dead letters by cause.
    pub(crate) fn cause_count_progress(&mut self) -> Result<&CauseCountProgress, StoreError> {
        let cached = match self.counting.take() {
            Some(cached) => cached,
            None => tables::get(self.txn, &CauseCountingKey {})?.unwrap_or_default(),
        };
        Ok(self.counting.insert(cached))
    }

    /// Writes the progress of counting dead letters by cause.
    pub(crate) fn put_cause_count_progress(&mut self, counting: CauseCountProgress) {
        tables::put(self.txn, &CauseCountingKey {}, &counting);
        self.counting = Some(counting);
    }

    /// Allocates the position of this entry's next event.
    pub(crate) fn allocate_event_seq(&mut self) -> EventSeq {
        let seq = EventSeq {
            index: self.index.0 + self.id_offset,
            position: self.events,
        };
        self.events += 1;
        seq
    }

    /// Allocates the position of this entry's next change log entry.
    pub(crate) fn allocate_change_seq(&mut self) -> EventSeq {
        let seq = EventSeq {
            index: self.index.0 + self.id_offset,
            position: self.changes,
        };
        self.changes += 1;
        seq
    }

    /// Returns a tenant's cached fields, or `None` if there is no such tenant.
    pub(crate) fn tenant_context(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
    ) -> Result<Option<TenantContext>, StoreError> {
        if let Some(cached) = self.tenant_context.get(&(partition, tenant)) {
            return Ok(*cached);
        }
        let row = tables::get(self.txn, &TenantKey { partition, tenant })?;
        let tenant_context = row.as_ref().map(TenantContext::from_tenant);
        self.tenant_context.insert((partition, tenant), tenant_context);
        Ok(tenant_context)
    }

    /// Returns a tenant's retention, or the default if there is no such tenant.
    pub(crate) fn tenant_retention(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
    ) -> Result<Retention, StoreError> {
        let tenant_context = self.tenant_context(partition, tenant)?;
        Ok(tenant_context
            .map(|tenant_context| tenant_context.retention)
            .unwrap_or_default())
    }

    /// Returns a destination's cached fields, or `None` if there is no such destination.
    pub(crate) fn destination_context(
        &mut self,
        partition: Partition,
        tenant: TenantNo,
        destination: DestinationNo,
    ) -> Result<Option<DestinationContext>, StoreError> {
        if let Some(cached) = self.targets.get(&(partition, tenant, destination)) {
            return Ok(*cached);
        }
        let key = DestinationKey {
            partition,
            tenant,
            destination,
        };
        let row = tables::get(self.txn, &key)?;
        let target = row.map(|destination| self.build_destination_context(tenant, &destination));
        self.targets.insert((partition, tenant, destination), target);
        Ok(target)
    }

    /// Returns the cached fields of a stored delivery's destination. A missing destination means that the state is
    /// corrupt.
    pub(crate) fn require_destination_context(
        &mut self,
        key: &DeliveryKey,
    ) -> Result<DestinationContext, StoreError> {
        let target = self.destination_context(key.partition, key.tenant, key.destination)?;
        target.ok_or_else(|| {
            let destination_key = DestinationKey {
                partition: key.partition,
                tenant: key.tenant,
                destination: key.destination,
            };
            let detail = "the destination of a delivery is missing";
            corrupt_row_error(DestinationKey::TABLE, &destination_key.encode(), detail)
        })
    }

    /// Returns a shard's current epoch, or 0 if it never had an owner.
    pub(crate) fn shard_epoch(&mut self, shard: ShardId) -> Result<Epoch, StoreError> {
        if let Some(cached) = self.epochs.get(&shard) {
            return Ok(*cached);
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
        self.tenant_context.insert(
            (partition, tenant.number),
            Some(TenantContext::from_tenant(tenant)),
        );
    }

    /// Writes a destination, and adds a hint for its shard's owner.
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
        let target = self.build_destination_context(tenant, destination);
        self.targets
            .insert((partition, tenant, destination.number), Some(target));
        self.changed.insert(target.queue);
    }

    /// Writes a shard's assignment, and adds a hint for the nodes.
    pub(crate) fn put_shard_ownership(&mut self, shard: ShardId, ownership: &Ownership) {
        tables::put(self.txn, &AssignmentKey { shard }, ownership);
        self.epochs.insert(shard, ownership.epoch);
        self.moved.insert(shard);
    }

    /// Adds a hint for the shard's owner that the delivery of the event `seq` in `queue` is due at `due`.
    pub(crate) fn hint_delivery_due(&mut self, queue: QueueKey, due: Timestamp, seq: EventSeq) {
        let hint = self.due.entry(queue);
        hint.and_modify(|hint| *hint = (due.min(hint.0), None))
            .or_insert((due, (due <= self.now).then_some(seq)));
    }

    /// Adds a hint for the shard's owner that any number of deliveries in `queue` may be due from `due` on.
    pub(crate) fn hint_queue_due(&mut self, queue: QueueKey, due: Timestamp) {
        let hint = self.due.entry(queue).or_insert((due, None));
        *hint = (due.min(hint.0), None);
    }

    /// Adds a hint that the destination of `queue` has changed. If the shard's owner has backed off after failures, the
    /// hint makes it try the destination again.
    pub(crate) fn hint_destination_changed(&mut self, queue: QueueKey) {
        self.changed.insert(queue);
    }

    /// Writes the rows that were collected while the entry was applied: the counters, the change log entries, and the
    /// index that lists attempts in the order in which they were recorded. Returns the hints, which include the
    /// earliest due time for each queue.
    pub(crate) fn write_deferred_rows(self) -> Result<Vec<Hint>, StoreError> {
        let health = self.tally.write(self.txn)?;
        let health = health.into_iter().map(|destination| Hint::Health {
            destination,
            at: self.started_at,
        });
        self.change_chain.write_queued_changes(self.txn, self.format)?;
        let index = self.index.0 + self.id_offset;
        self.record_order.write_index_rows(self.txn, self.now, index);
        let changed = self.changed.into_iter().map(|queue| Hint::Destination { queue });
        let moved = self.moved.into_iter().map(Hint::Shard);
        let due = self
            .due
            .into_iter()
            .map(|(queue, (due, only))| Hint::Due { queue, due, only });
        Ok(moved.chain(changed).chain(due).chain(health).collect())
    }

    fn build_destination_context(&self, tenant: TenantNo, destination: &Destination) -> DestinationContext {
        DestinationContext {
            queue: QueueKey {
                shard: destination.shard,
                tenant,
                destination: destination.number,
            },
            held: destination.total_paused_or_disabled_time(self.now),
            removed: destination.is_removed(),
            holds_behind_dead: destination.spec.hold_behind_dead,
        }
    }
}
