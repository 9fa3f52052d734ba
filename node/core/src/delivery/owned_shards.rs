//! Tracks this node's shards for the delivery loop: which shards the node has gained or lost, which it must still load,
//! and which it may release. To find out, it compares the shard assignment in the loop's view of the state with the
//! shards in the queue.
//!
//! Invariant: a released shard has no unrecorded deliveries, and this node starts no further deliveries for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use pushrail_machine::command::{Command, ReleaseShards};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::shard::ShardId;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::StateView;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tracing::{debug, info, warn};

use crate::delivery::message::LoopMessage;
use crate::delivery::queue::DeliveryQueue;
use crate::shards::ownership::{NodeShards, OwnershipChange};

/// The time budget for loading shards in one round.
const LOAD_TIME: Duration = Duration::from_millis(2);
/// All shards are reread from the beginning within this period, in case hints were lost.
const SWEEP_TIME: Duration = Duration::from_secs(300);
/// The maximum number of shards that one command releases.
const RELEASE_MAX: usize = 256;
/// The pause between two proposals to release shards. `RELEASE_APPLY_WAIT` limits the wait for this node to apply such
/// a proposal.
const RELEASE_PAUSE: Duration = Duration::from_millis(100);
const RELEASE_APPLY_WAIT: Duration = Duration::from_secs(1);

/// While a shard's handover waits for one destination's long-running attempt, the node keeps delivering to the shard's
/// other destinations for at most this long. This is longer than the default attempt timeout. Without a limit, new
/// long-running attempts could delay the handover forever.
const SERVE_LEAVING_MAX: Duration = Duration::from_secs(30);

/// The handles needed to release shards: the runtime, the replica, and the channel to the delivery loop.
type ReleaseContext<'a> = (&'a Handle, &'a Replica, &'a UnboundedSender<LoopMessage>);

/// This node's shards, and which of them must be loaded or released.
pub(crate) struct OwnedShards {
    node: NodeId,
    shards: NodeShards,
    // Shards whose assignment may have changed.
    changed: BTreeSet<ShardId>,
    reload: bool,
    to_load: VecDeque<ShardId>,
    generation: Option<u64>,
    releasing: bool,
    release_at: Instant,
    // Shards that the leader wants released.
    requested: BTreeMap<ShardId, ReleaseRequest>,
    // Whether the node is stopping and accepts no more shards.
    stopping: bool,
    swept: Option<ShardId>,
    sweep_at: Instant,
}

#[derive(Clone, Copy, Debug)]
struct ReleaseRequest {
    since: Instant,
    served: bool,
}

impl OwnedShards {
    pub(crate) fn new(node: NodeId) -> Self {
        let now = Instant::now();
        Self {
            node,
            shards: NodeShards::new(node),
            changed: BTreeSet::new(),
            reload: true,
            to_load: VecDeque::new(),
            generation: None,
            releasing: false,
            release_at: now,
            requested: BTreeMap::new(),
            stopping: false,
            swept: None,
            sweep_at: now,
        }
    }

    /// Notes that a shard's assignment may have changed.
    pub(crate) fn mark_changed(&mut self, shard: ShardId) {
        self.changed.insert(shard);
    }

    /// Notes that the owner of any shard and the backlog of any destination may have changed.
    pub(crate) fn mark_all_for_reload(&mut self) {
        self.reload = true;
    }

    /// Notes that a proposal to release shards has succeeded or failed.
    pub(crate) fn on_release_finished(&mut self) {
        self.releasing = false;
        // Pause before the next proposal, even if this one failed.
        self.release_at = Instant::now() + RELEASE_PAUSE;
        self.changed
            .extend(self.shards.shards_to_release().map(|(shard, _)| shard));
    }

    /// Drops a shard that turned out to belong to another node, and schedules its assignment to be read again.
    pub(crate) fn drop_unowned(&mut self, queue: &mut DeliveryQueue, shard: ShardId) {
        queue.drop_shard(shard);
        self.shards.remove(shard);
        self.requested.remove(&shard);
        self.changed.insert(shard);
    }

    /// Whether this node delivers for a shard.
    pub(crate) fn is_delivering(&self, shard: ShardId) -> bool {
        self.shards.is_delivering(shard)
    }

    /// The number of shards that this node delivers for.
    pub(crate) fn count(&self) -> usize {
        self.shards.delivering_count()
    }

    /// Whether this node has no shard to deliver for or to release.
    pub(crate) fn is_empty(&self) -> bool {
        self.shards.is_empty()
    }

    /// Whether the leader wants any shard released.
    pub(crate) fn has_shards_to_release(&self) -> bool {
        !self.requested.is_empty()
    }

    /// Whether the leader wants this shard released.
    pub(crate) fn is_release_requested(&self, shard: ShardId) -> bool {
        self.shards.must_release(shard)
    }

    /// Stops all deliveries, except in shards whose handover is waiting for a long-running attempt.
    pub(crate) fn stop_delivering(&mut self, queue: &mut DeliveryQueue) {
        if self.stopping {
            return;
        }
        self.stopping = true;
        self.to_load.clear();
        for shard in self
            .shards
            .owned_shards()
            .filter(|shard| self.shards.is_delivering(*shard))
        {
            queue.drop_shard(shard);
        }
    }

    /// Keeps delivering for shards whose handover is waiting for a long-running attempt. Such a shard cannot be
    /// released until the attempt ends, so its other destinations would otherwise stall. If `quiet` is true, these
    /// shards stop delivering too.
    pub(crate) fn deliver_during_slow_handover(
        &mut self,
        queue: &mut DeliveryQueue,
        now: Timestamp,
        quiet: bool,
    ) {
        for (shard, _) in self.shards.shards_to_release() {
            let Some(requested) = self.requested.get_mut(&shard) else {
                continue;
            };
            let should_serve = !quiet
                && requested.since.elapsed() < SERVE_LEAVING_MAX
                && queue.shard_has_slow_attempt(shard, now);
            if should_serve == requested.served {
                continue;
            }
            requested.served = should_serve;
            if should_serve {
                queue.add_shard(shard);
                self.to_load.push_back(shard);
            } else {
                queue.drop_shard(shard);
            }
        }
    }

    fn may_start_deliveries(&self, shard: ShardId) -> bool {
        if self.shards.must_release(shard) {
            return self
                .requested
                .get(&shard)
                .is_some_and(|requested| requested.served);
        }
        self.shards.is_delivering(shard) && !self.stopping
    }

    /// Whether shards are still to be loaded.
    pub(crate) fn is_loading(&self) -> bool {
        !self.to_load.is_empty()
    }

    /// Reads the current shard assignment. Returns each shard whose assignment was read, and whether this node owns it.
    pub(crate) fn refresh_assignment(
        &mut self,
        queue: &mut DeliveryQueue,
        view: &StateView,
        generation: u64,
    ) -> Result<Vec<(ShardId, bool)>, StoreError> {
        let mut read = Vec::new();
        if self.generation != Some(generation) {
            if self.generation.is_some() {
                info!(
                    generation,
                    "this node's copy of the state was replaced; rebuilding all delivery queues from the new \
                     copy"
                );
            }
            self.generation = Some(generation);
            self.reload = true;
            let all: Vec<ShardId> = self.shards.owned_shards().collect();
            for shard in all {
                queue.drop_shard(shard);
                self.shards.remove(shard);
                self.requested.remove(&shard);
            }
        }
        if self.reload {
            self.reload = false;
            self.changed.clear();
            let mut lost: BTreeSet<ShardId> = self.shards.owned_shards().collect();
            for (shard, ownership) in query::assignment::list_all(view)? {
                lost.remove(&shard);
                read.push((shard, ownership.owner == self.node));
                let change = self.shards.observe_owner(shard, Some(ownership));
                self.apply_change(queue, shard, change);
            }
            for shard in lost {
                let change = self.shards.observe_owner(shard, None);
                self.apply_change(queue, shard, change);
            }
            self.to_load = self
                .shards
                .owned_shards()
                .filter(|shard| self.may_start_deliveries(*shard))
                .collect();
        }
        while let Some(shard) = self.changed.pop_first() {
            let ownership = query::assignment::for_shard(view, shard)?;
            read.push((
                shard,
                ownership.is_some_and(|ownership| ownership.owner == self.node),
            ));
            let change = self.shards.observe_owner(shard, ownership);
            self.apply_change(queue, shard, change);
        }
        Ok(read)
    }

    fn apply_change(&mut self, queue: &mut DeliveryQueue, shard: ShardId, change: OwnershipChange) {
        match change {
            OwnershipChange::Gained => {
                self.requested.remove(&shard);
                queue.drop_shard(shard);
                if !self.stopping {
                    queue.add_shard(shard);
                    self.to_load.push_back(shard);
                }
            }
            OwnershipChange::Leaving => {
                queue.drop_shard(shard);
                let since = Instant::now();
                self.requested
                    .insert(shard, ReleaseRequest { since, served: false });
            }
            OwnershipChange::Lost => {
                queue.drop_shard(shard);
                self.requested.remove(&shard);
            }
            OwnershipChange::Unchanged => {}
        }
    }

    /// Loads each destination's first due row into the queue, for shards that are newly owned or are being reread.
    pub(crate) fn load_pending_shards(
        &mut self,
        queue: &mut DeliveryQueue,
        view: &StateView,
    ) -> Result<(), StoreError> {
        let until = Instant::now() + LOAD_TIME;
        while let Some(shard) = self.to_load.pop_front() {
            if self.may_start_deliveries(shard) {
                queue.resume_shard(shard);
                for (head, due, _) in query::due::queue_heads(view, shard)? {
                    queue.mark_due(head, due);
                }
            }
            if Instant::now() >= until {
                break;
            }
        }
        Ok(())
    }

    /// Schedules the next shard to be reread from the state. All shards are reread periodically, in case a hint was
    /// lost.
    pub(crate) fn schedule_reread(&mut self) {
        let now = Instant::now();
        if now < self.sweep_at || !self.to_load.is_empty() || self.stopping {
            return;
        }
        let shards = u32::try_from(self.shards.delivering_count()).unwrap_or(u32::MAX);
        self.sweep_at = now + SWEEP_TIME / shards.max(1);
        self.swept = self.shards.next_delivering_after(self.swept);
        self.to_load.extend(self.swept);
    }

    /// Proposes to release the shards that are being handed over and whose attempts are all recorded.
    pub(crate) fn propose_release(
        &mut self,
        queue: &DeliveryQueue,
        (tasks, replica, messages): ReleaseContext<'_>,
    ) {
        if self.releasing || Instant::now() < self.release_at {
            return;
        }
        let shards: Vec<(ShardId, Epoch)> = self
            .shards
            .shards_to_release()
            .filter(|(shard, _)| queue.unrecorded_in_shard(*shard) == 0)
            .take(RELEASE_MAX)
            .collect();
        if shards.is_empty() {
            return;
        }
        self.releasing = true;
        let node = self.node;
        let replica = replica.clone();
        let release_guard = ReleaseGuard(messages.clone());
        tasks.spawn(async move {
            let count = shards.len();
            match replica
                .propose(Command::ReleaseShards(ReleaseShards { node, shards }))
                .await
            {
                Ok(proposed) => {
                    debug!(shards = count, index = %proposed.index, "shards released");
                    // Wait until this node has applied the release. Otherwise the next round would propose it again.
                    replica
                        .await_applied(proposed.index, RELEASE_APPLY_WAIT)
                        .await
                        .ok();
                }
                Err(error) => warn!(shards = count, %error, "failed to release shards; retrying"),
            }
            drop(release_guard);
        });
    }
}

/// Notifies the delivery loop that a release has ended, even after a panic. Any shards that were not released are
/// included in the next proposal.
struct ReleaseGuard(UnboundedSender<LoopMessage>);

impl Drop for ReleaseGuard {
    fn drop(&mut self) {
        // Ignore a send error. It only means that the delivery loop has exited.
        self.0.send(LoopMessage::ShardsReleased).ok();
    }
}
