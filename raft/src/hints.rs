//! Passes hints from applied entries to the delivery loops. The channel is bounded, and drops hints instead of
//! blocking.
//!
//! Invariant: a listener that missed a hint is notified, so that it can check the state itself.

use pushrail_model::hint::Hint;

use tokio::sync::broadcast;

/// The number of hints buffered for a slow listener.
const KEPT: usize = 8192;

/// The sending side of the hint channel, used by the applier.
#[derive(Clone, Debug)]
pub struct HintSender {
    channel: broadcast::Sender<Hint>,
}

impl Default for HintSender {
    fn default() -> Self {
        Self {
            channel: broadcast::channel(KEPT).0,
        }
    }
}

impl HintSender {
    /// Sends hints to every listener without blocking.
    pub fn send(&self, hints: impl IntoIterator<Item = Hint>) {
        if self.channel.receiver_count() == 0 {
            return;
        }
        for hint in hints {
            // An error only means that the last listener has just been dropped.
            self.channel.send(hint).ok();
        }
    }

    /// Subscribes to all hints that are sent from now on.
    pub fn listen(&self) -> HintStream {
        HintStream {
            channel: self.channel.subscribe(),
        }
    }
}

/// A notification that a listener receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A hint that there may be work to do.
    Hint(Hint),
    /// Some hints were dropped, so the listener must check everything.
    Missed,
}

/// A subscription to hints.
#[derive(Debug)]
pub struct HintStream {
    channel: broadcast::Receiver<Hint>,
}

impl HintStream {
    /// Waits for the next notice. Returns `None` once the replica has stopped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Notice> {
        match self.channel.recv().await {
            Ok(hint) => Some(Notice::Hint(hint)),
            Err(broadcast::error::RecvError::Lagged(_)) => Some(Notice::Missed),
            Err(broadcast::error::RecvError::Closed) => None,
        }
    }

    /// Returns the next notice if one is ready.
    pub fn try_next(&mut self) -> Option<Notice> {
        match self.channel.try_recv() {
            Ok(hint) => Some(Notice::Hint(hint)),
            Err(broadcast::error::TryRecvError::Lagged(_)) => Some(Notice::Missed),
            Err(broadcast::error::TryRecvError::Empty | broadcast::error::TryRecvError::Closed) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::shard::ShardId;

    use super::*;

    fn hint(shard: u16) -> Hint {
        Hint::Shard(ShardId::new(shard).unwrap())
    }

    #[tokio::test]
    async fn a_listener_hears_what_was_sent_since_it_listens() {
        let sender = HintSender::default();
        sender.send([hint(1)]);
        let mut stream = sender.listen();

        sender.send([hint(2), hint(3)]);

        assert_eq!(stream.next().await, Some(Notice::Hint(hint(2))));
        assert_eq!(stream.next().await, Some(Notice::Hint(hint(3))));
        assert_eq!(stream.try_next(), None);
    }

    #[tokio::test]
    async fn a_slow_listener_is_told_that_it_missed_some() {
        let sender = HintSender::default();
        let mut stream = sender.listen();

        sender.send((0..=KEPT).map(|_| hint(1)));

        assert_eq!(stream.next().await, Some(Notice::Missed));
        assert_eq!(stream.next().await, Some(Notice::Hint(hint(1))));
    }
}
