//! Decides how long a new leader tries to hand leadership back to the node whose snapshot transfer an election has
//! interrupted. Each node has different files, so only that node can resume the transfer.

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_model::ids::NodeId;
use tokio::time::Instant;

/// A download that can be repeated in less than this time is not worth an election.
const WORK_MIN: Duration = Duration::from_secs(2);
/// The leader waits for the previous sender as long as repeating its work would take, within these limits. The lower
/// one allows for an election, and the upper one for a reboot.
const WAIT_MIN: Duration = Duration::from_secs(15);
const WAIT_MAX: Duration = Duration::from_secs(5 * 60);
/// The most terms in which a node waits for one receiver's sender, until [`RESET_AFTER`] passes without a wait.
/// Otherwise an unstable sender, or two receivers with different senders, could cause endless elections.
const TERMS_MAX: u32 = 3;
const RESET_AFTER: Duration = Duration::from_secs(60 * 60);

/// The last request of each receiver for its previous sender.
#[derive(Debug, Default)]
pub(super) struct HandBackRequests {
    by_receiver: BTreeMap<NodeId, Request>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    sender: NodeId,
    term: u64,
    until: Instant,
    term_count: u32,
}

impl HandBackRequests {
    /// Whether `receiver` may decline an offer that this node makes in `term`.
    pub(super) fn is_allowed(&self, receiver: NodeId, term: u64, now: Instant) -> bool {
        self.recent(receiver, now).is_none_or(|last| {
            if last.term == term {
                now < last.until
            } else {
                last.term_count < TERMS_MAX
            }
        })
    }

    /// Records a request, and returns the time until which the leader waits. Repeating the download would take `work`.
    pub(super) fn record(
        &mut self,
        receiver: NodeId,
        sender: NodeId,
        term: u64,
        work: Duration,
        now: Instant,
    ) -> Instant {
        let last = self.recent(receiver, now);
        if let Some(last) = last.filter(|last| last.term == term) {
            return last.until;
        }
        let is_worthwhile = work >= WORK_MIN;
        let until = if is_worthwhile {
            now + work.clamp(WAIT_MIN, WAIT_MAX)
        } else {
            now
        };
        let term_count = last.map_or(0, |last| last.term_count) + u32::from(is_worthwhile);
        self.by_receiver.insert(
            receiver,
            Request {
                sender,
                term,
                until,
                term_count,
            },
        );
        until
    }

    /// Returns the senders for which the leader of `term` is waiting.
    pub(super) fn awaited_senders(&self, term: u64, now: Instant) -> Vec<NodeId> {
        let waiting = self
            .by_receiver
            .values()
            .filter(|request| request.term == term && now < request.until);
        waiting.map(|request| request.sender).collect()
    }

    fn recent(&self, receiver: NodeId, now: Instant) -> Option<Request> {
        self.by_receiver
            .get(&receiver)
            .copied()
            .filter(|last| now < last.until + RESET_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_are_limited_in_time_and_number() {
        let mut requests = HandBackRequests::default();
        let (receiver, sender, now) = (NodeId(3), NodeId(1), Instant::now());
        let until = now + WAIT_MAX;

        assert_eq!(requests.record(receiver, sender, 1, WORK_MIN / 2, now), now);
        assert!(!requests.is_allowed(receiver, 1, now));
        for term in 2..5 {
            assert!(requests.is_allowed(receiver, term, now));
            assert_eq!(requests.awaited_senders(term, now), []);
            assert_eq!(requests.record(receiver, sender, term, RESET_AFTER, now), until);
            assert_eq!(
                requests.record(receiver, sender, term, RESET_AFTER, now + WAIT_MIN),
                until
            );
            assert_eq!(requests.awaited_senders(term, now), [sender]);
            assert_eq!(requests.awaited_senders(term, until), []);
            assert!(!requests.is_allowed(receiver, term, until));
        }

        assert!(!requests.is_allowed(receiver, 5, until));
        assert!(requests.is_allowed(receiver, 5, until + RESET_AFTER));
    }
}
