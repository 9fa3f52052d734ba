//! Passes hints from applied entries to the delivery loop and to background tasks. The channels are bounded, and drop
//! hints instead of blocking.
//!
//! Invariant: a listener that missed a hint is notified, so that it can check the state itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pushrail_model::hint::Hint;
use pushrail_model::shard::{SHARDS, ShardId};
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::{Notify, broadcast};

/// The number of hints buffered for a slow listener.
const CHANNEL_CAPACITY: usize = 8192;

/// The sending side of the hint channels, used by the applier.
#[derive(Clone, Debug)]
pub struct HintSender {
    delivery: broadcast::Sender<Hint>,
    waker: Arc<DeliveryWaker>,
    /// The channel for periodic tasks. A `None` message means that the whole state was replaced.
    changes: broadcast::Sender<Option<Hint>>,
}

/// Wakes the delivery loop. For a hint that a delivery is due, it wakes the loop only if `shards` has the flag for that
/// delivery's shard set. This avoids needless wakeups: every node applies every entry, so most such hints concern other
/// nodes' shards.
#[derive(Debug)]
struct DeliveryWaker {
    shards: [AtomicBool; SHARDS as usize],
    wake: Notify,
}

impl Default for HintSender {
    fn default() -> Self {
        let waker = DeliveryWaker {
            shards: std::array::from_fn(|_| AtomicBool::new(false)),
            wake: Notify::new(),
        };
        Self {
            delivery: broadcast::channel(CHANNEL_CAPACITY).0,
            waker: Arc::new(waker),
            changes: broadcast::channel(CHANNEL_CAPACITY).0,
        }
    }
}

impl HintSender {
    /// Sends hints to every listener without blocking.
    pub fn send(&self, hints: impl IntoIterator<Item = Hint>) {
        let mut wakes = false;
        // Ignore send errors, which only mean that there is no listener.
        for hint in hints {
            match hint {
                Hint::Due { queue, .. } => {
                    self.delivery.send(hint).ok();
                    wakes |= self.waker.shards[usize::from(queue.shard.number())].load(Ordering::SeqCst);
                }
                Hint::Destination { .. } | Hint::Shard(_) => {
                    self.delivery.send(hint).ok();
                    self.changes.send(Some(hint)).ok();
                    wakes = true;
                }
                Hint::Health { .. } => drop(self.changes.send(Some(hint))),
            }
        }
        if wakes || self.delivery.len() > CHANNEL_CAPACITY / 8 {
            self.waker.wake.notify_one();
        }
    }

    /// Tells periodic tasks that a snapshot has replaced the state. Installing a snapshot produces no other hints.
    pub(crate) fn notify_state_replaced(&self) {
        self.changes.send(None).ok();
    }

    /// Subscribes the delivery loop to the hints that are sent from now on.
    pub fn subscribe(&self) -> HintStream {
        HintStream {
            channel: self.delivery.subscribe(),
            waker: Arc::clone(&self.waker),
        }
    }

    /// Subscribes to the hints about changes to destinations, to their health, and to shards.
    pub fn subscribe_changes(&self) -> ChangeSubscription {
        ChangeSubscription {
            channel: self.changes.subscribe(),
            is_complete: false,
        }
    }
}

/// A notification that the delivery loop receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HintEvent {
    /// A hint that there may be work to do.
    Hint(Hint),
    /// Some hints were dropped, so the listener must check everything.
    Missed,
}

/// The delivery loop's subscription to hints. A node has only one.
#[derive(Debug)]
pub struct HintStream {
    channel: broadcast::Receiver<Hint>,
    waker: Arc<DeliveryWaker>,
}

impl HintStream {
    /// Sets whether a due delivery in `shard` wakes a caller of [`HintStream::wait`]. The stream receives the shard's
    /// hints either way.
    pub fn set_wake_for_shard(&self, shard: ShardId, wakes: bool) {
        self.waker.shards[usize::from(shard.number())].store(wakes, Ordering::SeqCst);
    }

    /// Waits until there may be a hint that concerns this node, or until hints may have been missed. This method is
    /// cancel safe.
    pub async fn wait(&self) {
        if self.channel.is_empty() {
            self.waker.wake.notified().await;
        }
    }

    /// Returns the next `HintEvent` if one is ready.
    pub fn try_next(&mut self) -> Option<HintEvent> {
        match self.channel.try_recv() {
            Ok(hint) => Some(HintEvent::Hint(hint)),
            Err(TryRecvError::Lagged(_)) => Some(HintEvent::Missed),
            Err(TryRecvError::Empty | TryRecvError::Closed) => None,
        }
    }
}

/// A subscription to hints that lets a periodic task read only the parts of the state that changed. It receives all
/// hints except those for due deliveries.
#[derive(Debug)]
pub struct ChangeSubscription {
    channel: broadcast::Receiver<Option<Hint>>,
    is_complete: bool,
}

impl ChangeSubscription {
    /// Returns the hints since the last call. Returns `None` if anything may have changed: on the first call, after
    /// hints were dropped, and after a snapshot was installed.
    ///
    /// Order: call this before creating the view from which the changed rows are read.
    pub fn take_hints(&mut self) -> Option<Vec<Hint>> {
        let mut hints = Vec::new();
        loop {
            match self.channel.try_recv() {
                Ok(Some(hint)) => hints.push(hint),
                Ok(None) | Err(TryRecvError::Lagged(_)) => self.is_complete = false,
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        std::mem::replace(&mut self.is_complete, true).then_some(hints)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use pushrail_model::hint::QueueKey;
    use pushrail_model::ids::{DestinationNo, TenantNo};
    use pushrail_model::time::Timestamp;

    use super::*;

    fn shard_hint(shard: u16) -> Hint {
        Hint::Shard(ShardId::new(shard).unwrap())
    }

    fn due_hint(shard: u16) -> Hint {
        let queue = QueueKey {
            shard: ShardId::new(shard).unwrap(),
            tenant: TenantNo(1),
            destination: DestinationNo(1),
        };
        Hint::Due {
            queue,
            due: Timestamp::ZERO,
            only: None,
        }
    }

    #[test]
    fn delivery_loop_wakes_only_for_own_shards() {
        let sender = HintSender::default();
        sender.send([due_hint(1)]);
        let mut stream = sender.subscribe();
        stream.set_wake_for_shard(ShardId::new(3).unwrap(), true);
        let mut waiting = Box::pin(stream.wait());
        assert_eq!((&mut waiting).now_or_never(), None);

        sender.send([due_hint(2)]);
        assert_eq!((&mut waiting).now_or_never(), None);
        sender.send([due_hint(3)]);
        assert_eq!(waiting.now_or_never(), Some(()));

        let notices: Vec<HintEvent> = std::iter::from_fn(|| stream.try_next()).collect();
        assert_eq!(notices, [due_hint(2), due_hint(3)].map(HintEvent::Hint));
    }

    #[test]
    fn slow_listener_detects_missed_hints() {
        let sender = HintSender::default();
        let mut stream = sender.subscribe();

        sender.send((0..=CHANNEL_CAPACITY).map(|_| shard_hint(1)));

        assert_eq!(stream.try_next(), Some(HintEvent::Missed));
        assert_eq!(stream.try_next(), Some(HintEvent::Hint(shard_hint(1))));
    }

    #[test]
    fn subscriber_detects_incomplete_changes() {
        let sender = HintSender::default();
        let mut changes = sender.subscribe_changes();
        assert_eq!(changes.take_hints(), None);

        sender.send((0..=CHANNEL_CAPACITY).map(|_| due_hint(1)).chain([shard_hint(2)]));
        assert_eq!(changes.take_hints(), Some(vec![shard_hint(2)]));
        sender.send((0..=CHANNEL_CAPACITY).map(|_| shard_hint(1)));
        assert_eq!(changes.take_hints(), None);
        sender.notify_state_replaced();
        assert_eq!(changes.take_hints(), None);
        assert_eq!(changes.take_hints(), Some(Vec::new()));
    }
}
