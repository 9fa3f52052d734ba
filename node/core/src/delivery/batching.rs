//! Chooses the deliveries for one batch, and decides whether the batch waits for more.
//!
//! When several deliveries have the same ordering key, only the first is due. The later ones are its *followers*. They
//! can be sent in the same batch as the first if the destination preserves the order within a batch. `order.rs` decides
//! which of their attempts are recorded.

use pushrail_adapters::spec::BatchLimits;
use pushrail_machine::query;
use pushrail_machine::query::due::DueDelivery;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::delivery::{DeliveryState, NEVER};
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventSeq, NodeId};
use pushrail_model::time::{Span, Timestamp};

use crate::delivery::backlog::{PartialBatch, ScheduleRow};
use crate::delivery::inspect::{DueRowStatus, inspect_due_row};
use crate::delivery::queue::DeliveryQueue;
use crate::delivery::sizing::{self, SizeForecast};
use crate::delivery::verdict;

/// How often the delivery loop checks whether a waiting batch has become full.
const RECHECK_INTERVAL: Span = Span::from_secs(1);

/// After this many failed attempts, a delivery is no longer batched with later deliveries that have the same ordering
/// key. This keeps a problem with one of the later deliveries from using up the first delivery's retries.
const ATTEMPTS_WITH_FOLLOWERS: u32 = 2;

/// The deliveries of one batch.
pub(crate) struct DueBatch {
    /// The rows of the deliveries that are due.
    pub(crate) rows: Vec<ScheduleRow>,
    /// The deliveries that are not due yet, but are sent in this batch after a due delivery with the same ordering key.
    pub(crate) followers: Vec<EventSeq>,
    /// All deliveries. Those with the same ordering key are in order.
    pub(crate) due: Vec<DueDelivery>,
    /// The first row that was skipped because its event type differs from that of the batch.
    pub(crate) skipped: Option<ScheduleRow>,
    /// The memory to reserve for the batch.
    pub(crate) memory_bytes: usize,
    bytes: usize,
}

/// Collects one batch of a destination.
pub(crate) struct BatchCollector<'a> {
    pub(crate) view: &'a dyn StoreReader,
    pub(crate) queue: &'a mut DeliveryQueue,
    pub(crate) node: NodeId,
    pub(crate) key: QueueKey,
    pub(crate) limits: BatchLimits,
    pub(crate) forecast: &'a SizeForecast,
    /// The most memory that the batch may reserve.
    pub(crate) memory_bytes_max: usize,
    pub(crate) now: Timestamp,
}

impl BatchCollector<'_> {
    /// Returns the batch that starts with the due delivery `first`, or `None` if the batch must wait for more
    /// deliveries.
    pub(crate) fn collect(
        mut self,
        row: ScheduleRow,
        first: DueDelivery,
    ) -> Result<Option<DueBatch>, StoreError> {
        let loaded_bytes = sizing::REQUEST_BYTES + sizing::loaded_bytes(&first);
        let expected_bytes =
            loaded_bytes + self.forecast.sending_bytes(&first) + sizing::transform_bytes(&first);
        // An event that does not fit starts alone, and its attempt waits for the rest of its memory.
        let fits = expected_bytes <= self.memory_bytes_max;
        let mut batch = DueBatch {
            memory_bytes: if fits { expected_bytes } else { loaded_bytes },
            rows: vec![row],
            followers: Vec::new(),
            bytes: sizing::body_bytes(&first),
            due: vec![first],
            skipped: None,
        };
        // Leave half of the remaining unrecorded deliveries to other requests.
        let mut events_max = self
            .events_max(row.1)
            .min(self.queue.unrecorded_capacity().div_ceil(2));
        if events_max <= 1 || !fits {
            return Ok(Some(batch));
        }
        let rows = query::due::list_after(self.view, self.key, row, self.now, events_max)?;
        if rows.len() < events_max
            && self.events_max(row.1) == self.limits.events_max
            && self.delay_if_not_full(row, &rows)?
        {
            return Ok(None);
        }
        for row in rows.into_iter().skip(1) {
            events_max = events_max.min(self.events_max(row.1));
            if batch.due.len() >= events_max {
                return Ok(Some(batch));
            }
            if self.queue.mark_for_reread_if_started(self.key, row) {
                continue;
            }
            let DueRowStatus::Due(due, _) = inspect_due_row(self.view, self.node, self.key, row, self.now)?
            else {
                continue;
            };
            if self.has_different_event_type(&batch, &due) {
                batch.skipped.get_or_insert(row);
            } else if self.try_add(&mut batch, *due) {
                batch.rows.push(row);
            } else {
                return Ok(Some(batch));
            }
        }
        let groups: Vec<_> = batch
            .due
            .iter()
            .filter_map(|due| self.ordering_group(due))
            .collect();
        for (group, head) in groups {
            self.add_same_key_followers(&mut batch, group, head, &mut events_max)?;
        }
        Ok(Some(batch))
    }

    /// Adds the deliveries that wait behind `head` with the same ordering key. Stops at the first one that does not fit
    /// in the batch or cannot be sent yet.
    fn add_same_key_followers(
        &self,
        batch: &mut DueBatch,
        group: u64,
        head: EventSeq,
        events_max: &mut usize,
    ) -> Result<(), StoreError> {
        if batch.due.len() >= *events_max {
            return Ok(());
        }
        // Read all deliveries with this ordering key from the start, because a replayed delivery can sort before `head`
        // and must then be sent next.
        let members = query::due::ordering_group_members(
            self.view,
            self.key,
            group,
            None,
            *events_max - batch.due.len() + 1,
        )?;
        for seq in members.into_iter().filter(|seq| *seq != head) {
            let narrowed = (*events_max).min(self.events_max(seq));
            if batch.due.len() >= narrowed || self.queue.is_unrecorded(self.key, seq) {
                break;
            }
            let Some(mut due) = query::due::load_for_dispatch(self.view, self.key, seq)? else {
                break;
            };
            let is_waiting = due.delivery.state == DeliveryState::Scheduled { due: NEVER };
            if !is_waiting || due.delivery.first_due > self.now || self.has_different_event_type(batch, &due)
            {
                break;
            }
            // This delivery is sent before it is due, so its retry window has not started. Set the window's start here,
            // in the same way that the state machine does when a delivery becomes due.
            due.delivery.first_due = self.now;
            due.delivery.held_before = due.destination.total_paused_or_disabled_time(self.now);
            if !self.try_add(batch, due) {
                break;
            }
            batch.followers.push(seq);
            *events_max = narrowed;
        }
        Ok(())
    }

    /// Adds a delivery, unless that would exceed the batch's size limit or its memory.
    fn try_add(&self, batch: &mut DueBatch, due: DueDelivery) -> bool {
        let bytes = batch.bytes.saturating_add(sizing::body_bytes(&due));
        let memory_bytes =
            batch.memory_bytes + sizing::loaded_bytes(&due) + self.forecast.sending_bytes(&due);
        let fits = bytes <= self.limits.bytes_max && memory_bytes <= self.memory_bytes_max;
        if fits {
            (batch.bytes, batch.memory_bytes) = (bytes, memory_bytes);
            batch.due.push(due);
        }
        fits
    }

    /// Delays the batch so that more deliveries can join it, unless the batch is full or one of its events has waited
    /// long enough. Returns whether the batch was delayed.
    fn delay_if_not_full(&mut self, first: ScheduleRow, rows: &[ScheduleRow]) -> Result<bool, StoreError> {
        let until = first.0.plus(Span::from_duration(self.limits.wait));
        if until <= self.now {
            return Ok(false);
        }
        let before = self.queue.take_partial_batch(self.key, first);
        let partial_batch =
            self.add_new_arrivals(before.unwrap_or_else(|| PartialBatch::new(first, until)), rows)?;
        let is_full = rows.len() + partial_batch.followers >= self.limits.events_max
            || partial_batch.bytes >= self.limits.bytes_max;
        if is_full || partial_batch.until <= self.now {
            return Ok(false);
        }
        let until = partial_batch.until.min(self.now.plus(RECHECK_INTERVAL));
        self.queue
            .wait_for_batch(self.key, partial_batch, until, self.now);
        Ok(true)
    }

    /// Adds the deliveries that arrived since the last check, so that each event is read only once while its batch
    /// waits.
    fn add_new_arrivals(
        &self,
        mut partial_batch: PartialBatch,
        rows: &[ScheduleRow],
    ) -> Result<PartialBatch, StoreError> {
        for row in rows {
            if partial_batch.last >= Some(*row) {
                continue;
            }
            partial_batch.last = Some(*row);
            let Some(due) = query::due::load_for_dispatch(self.view, self.key, row.1)? else {
                continue;
            };
            self.add_event_to_partial_batch(&mut partial_batch, &due);
            partial_batch.groups.extend(self.ordering_group(&due));
        }
        let mut groups = std::mem::take(&mut partial_batch.groups);
        for (group, last) in &mut groups {
            if partial_batch.until <= self.now {
                break;
            }
            let capacity = self.limits.events_max.saturating_sub(partial_batch.followers);
            for seq in query::due::ordering_group_members(self.view, self.key, *group, Some(*last), capacity)?
            {
                if let Some(due) = query::due::load_for_dispatch(self.view, self.key, seq)? {
                    self.add_event_to_partial_batch(&mut partial_batch, &due);
                }
                partial_batch.followers += 1;
                *last = seq;
            }
        }
        Ok(PartialBatch {
            groups,
            ..partial_batch
        })
    }

    /// Adds an event's size to a waiting batch. If the event must be sent before the batch's deadline, moves the
    /// deadline earlier.
    fn add_event_to_partial_batch(&self, partial_batch: &mut PartialBatch, due: &DueDelivery) {
        partial_batch.bytes = partial_batch.bytes.saturating_add(sizing::body_bytes(due));
        let accepted = due.event.accepted;
        let details = &due.event.new.details;
        // A delivery with an ordering key becomes due only after its predecessor. Its wait for a batch is nevertheless
        // measured from when the event was accepted, or from its `deliver_at`.
        if due.delivery.order_group.is_some() {
            let since = details.deliver_at.unwrap_or(accepted).max(accepted);
            let until = since.plus(Span::from_duration(self.limits.wait));
            partial_batch.until = partial_batch.until.min(until);
        }
        // Wait at most half of the time until the event expires, so that the other half remains for attempts.
        if let Some(expiry) = verdict::event_expiry(due) {
            let half = Span(expiry.since(self.now).0 / 2);
            partial_batch.until = partial_batch.until.min(self.now.plus(half));
        }
    }

    /// Returns the ordering group and the event's sequence number for a due delivery. Returns `None` unless later
    /// deliveries with the same ordering key may share its batch.
    fn ordering_group(&self, due: &DueDelivery) -> Option<(u64, EventSeq)> {
        let allows_followers =
            self.limits.keeps_order && due.delivery.attempts_made < ATTEMPTS_WITH_FOLLOWERS;
        let group = due.delivery.order_group.filter(|_| allows_followers)?;
        Some((group, due.event.id.seq))
    }

    fn has_different_event_type(&self, batch: &DueBatch, due: &DueDelivery) -> bool {
        let differs = |first: &DueDelivery| first.event.new.event_type != due.event.new.event_type;
        self.limits.by_type && batch.due.first().is_some_and(differs)
    }

    fn events_max(&self, seq: EventSeq) -> usize {
        self.queue.batch_size_max(self.key, seq, self.limits.events_max)
    }
}
