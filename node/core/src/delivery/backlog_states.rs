//! Tracks whether each destination's backlog is waiting, ready, full or idle. This module is part of the queue and is
//! pure.

use std::collections::{BTreeSet, HashMap};

use pushrail_model::hint::QueueKey;
use pushrail_model::time::Timestamp;

use crate::delivery::round_robin::RoundRobin;

/// The state of one backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BacklogState {
    /// The backlog's first delivery is not due yet, or is delayed by the rate limit or by the interval between probes
    /// of a failing destination.
    Waiting,
    /// The backlog has a delivery that can start now.
    Ready,
    /// The destination has reached its concurrency limit.
    Full,
    /// The backlog is empty, or its destination is held, for example because it is paused.
    Idle,
}

/// The state of one backlog, with its due time and wake-up time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BacklogEntry {
    state: BacklogState,
    /// When the backlog's first delivery is due.
    head: Option<Timestamp>,
    /// When a waiting backlog is checked again.
    wake_at: Option<Timestamp>,
}

/// The states of all backlogs, indexed for the scheduler.
#[derive(Debug, Default)]
pub(crate) struct BacklogStates {
    all: HashMap<QueueKey, BacklogEntry>,
    waiting: BTreeSet<(Timestamp, QueueKey)>,
    // The earliest due time of each backlog whose destination is not held (for example, paused). The oldest of these
    // times determines the queue's age.
    heads: BTreeSet<(Timestamp, QueueKey)>,
    round_robin: RoundRobin,
}

impl BacklogStates {
    /// Whether a backlog is ready.
    pub(crate) fn is_ready(&self, queue: QueueKey) -> bool {
        self.all
            .get(&queue)
            .is_some_and(|entry| entry.state == BacklogState::Ready)
    }

    /// Sets a backlog's state. Its first delivery is due at `head`, and a waiting backlog is checked again at
    /// `wake_at`. A backlog that was already ready keeps its position in the round-robin order.
    pub(crate) fn set_state(
        &mut self,
        queue: QueueKey,
        state: BacklogState,
        head: Option<Timestamp>,
        wake_at: Option<Timestamp>,
    ) {
        let entry = BacklogEntry { state, head, wake_at };
        let before = self.all.insert(queue, entry);
        if before == Some(entry) {
            return;
        }
        if let Some(before) = before {
            self.unindex(queue, before, state == BacklogState::Ready);
        }
        if let Some(due) = head {
            self.heads.insert((due, queue));
            match state {
                BacklogState::Waiting => {
                    self.waiting.insert((wake_at.unwrap_or(due), queue));
                }
                BacklogState::Ready => self.round_robin.insert(queue),
                BacklogState::Full | BacklogState::Idle => {}
            }
        }
    }

    /// Removes a backlog.
    pub(crate) fn remove(&mut self, queue: QueueKey) {
        if let Some(before) = self.all.remove(&queue) {
            self.unindex(queue, before, false);
        }
    }

    fn unindex(&mut self, queue: QueueKey, entry: BacklogEntry, stays_ready: bool) {
        let BacklogEntry { state, head, wake_at } = entry;
        if let Some(due) = head {
            self.heads.remove(&(due, queue));
            if state == BacklogState::Waiting {
                self.waiting.remove(&(wake_at.unwrap_or(due), queue));
            }
        }
        if state == BacklogState::Ready && !stays_ready {
            self.round_robin.remove(queue);
        }
    }

    /// The backlog that becomes due first.
    pub(crate) fn earliest_waiting_backlog(&self) -> Option<(Timestamp, QueueKey)> {
        self.waiting.first().copied()
    }

    /// Returns the earliest due time of all backlogs, ignoring destinations that are held (for example, paused).
    pub(crate) fn earliest_due_time(&self) -> Option<Timestamp> {
        self.heads.first().map(|(due, _)| *due)
    }

    /// Returns the destinations that are ready.
    pub(crate) fn ready(&self) -> &RoundRobin {
        &self.round_robin
    }

    /// Moves a destination that has just started a request to the end of the round-robin order.
    pub(crate) fn mark_served(&mut self, queue: QueueKey) {
        self.round_robin.mark_served(queue);
    }

    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.waiting.is_empty() && self.heads.is_empty()
    }
}
