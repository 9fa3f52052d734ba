//! What a customer can know about a destination from their own steps and their receiver's log. It uses none of the
//! node's code. The node decides when a delivery becomes a dead letter, and `rules` checks that decision.
//!
//! A *round* is a step or a jump of the clock, with all that the node does until it comes to rest. The node may see the
//! responses of one second in another order than the receiver, so only the rule of order relies on their sequence.

use crate::steps::{Action, EventKind, Settings};

/// The retry schedule of every destination.
pub(crate) const RETRY_WAITS: [u64; 5] = [8, 8, 8, 60, RETRY_WAIT_MAX];
pub(crate) const RETRY_WAIT_MAX: u64 = 600;
/// The lifetime of an expiring event.
pub(crate) const EXPIRES_AFTER: u64 = 30;

#[derive(Default)]
pub(crate) struct Model {
    pub(crate) now: u64,
    pub(crate) round: usize,
    /// The step of this round, or `None` if time has passed instead.
    pub(crate) action: Option<Action>,
    pub(crate) settings: Settings,
    pub(crate) is_paused: bool,
    /// The events in the order of acceptance.
    pub(crate) events: Vec<Event>,
    pub(crate) requests: Vec<Request>,
    /// The last round whose step may have ended a slowdown or closed the circuit breaker.
    pub(crate) reset_round: Option<usize>,
    pub(crate) test_passed_at: Option<u64>,
    pub(crate) last_death_at: Option<u64>,
    pub(crate) rate_limited_at: Option<u64>,
    pub(crate) previous_round_at: u64,
    /// The consecutive failures that the node showed after the previous round.
    pub(crate) previous_failures: u64,
}

#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) number: usize,
    pub(crate) id: String,
    pub(crate) key: &'static str,
    pub(crate) kind: EventKind,
    pub(crate) accepted_at: u64,
    pub(crate) state: State,
    /// When the event entered its state, or was last recovered.
    pub(crate) since: u64,
    /// The round in which the event last began to wait.
    pub(crate) queued_round: usize,
    pub(crate) next_attempt: AttemptKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Unrouted,
    Waiting,
    Delivered,
    Dead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptKind {
    First,
    Retry,
    /// A retry during whose wait a recovery ran. It starts a new run, unless it was already due.
    Recovered,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) event: usize,
    pub(crate) status: u32,
    pub(crate) kind: AttemptKind,
    pub(crate) at: u64,
    pub(crate) round: usize,
}

impl Model {
    pub(crate) fn accept(&mut self, id: String, key: &'static str, kind: EventKind) {
        self.events.push(Event {
            number: self.events.len(),
            id,
            key,
            kind,
            accepted_at: self.now,
            state: if kind == EventKind::Unrouted {
                State::Unrouted
            } else {
                State::Waiting
            },
            since: self.now,
            queued_round: self.round,
            next_attempt: AttemptKind::First,
        });
    }

    pub(crate) fn queue(&mut self, is_selected: impl Fn(&Event) -> bool) {
        for event in self.events.iter_mut().filter(|event| is_selected(event)) {
            (event.state, event.since) = (State::Waiting, self.now);
            (event.queued_round, event.next_attempt) = (self.round, AttemptKind::First);
        }
    }

    pub(crate) fn recover(&mut self) {
        self.set_paused(false);
        self.queue(|event| event.state == State::Dead);
        for event in &mut self.events {
            if event.state == State::Waiting && event.next_attempt != AttemptKind::First {
                (event.since, event.next_attempt) = (self.now, AttemptKind::Recovered);
            }
        }
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        (self.is_paused, self.reset_round) = (is_paused, Some(self.round));
    }

    pub(crate) fn record_request(&mut self, number: usize, status: u32) {
        let event = &mut self.events[number];
        let kind = std::mem::replace(&mut event.next_attempt, AttemptKind::Retry);
        if status == 200 {
            (event.state, event.since) = (State::Delivered, self.now);
        }
        self.requests.push(Request {
            event: number,
            status,
            kind,
            at: self.now,
            round: self.round,
        });
    }

    pub(crate) fn record_death(&mut self, number: usize) {
        let event = &mut self.events[number];
        (event.state, event.since, self.last_death_at) = (State::Dead, self.now, Some(self.now));
    }

    pub(crate) fn end_round(&mut self, failures: u64) {
        (self.round, self.action) = (self.round + 1, None);
        (self.previous_round_at, self.previous_failures) = (self.now, failures);
    }

    pub(crate) fn events_in(&self, state: State) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(move |event| event.state == state)
    }

    /// Returns the routed events that have neither arrived nor expired.
    pub(crate) fn undelivered(&self) -> Vec<&Event> {
        let dead = self
            .events_in(State::Dead)
            .filter(|event| !self.has_expired(event));
        dead.chain(self.events_in(State::Waiting)).collect()
    }

    pub(crate) fn has_expired(&self, event: &Event) -> bool {
        event.kind == EventKind::Expiring && self.now >= event.accepted_at + EXPIRES_AFTER
    }

    /// Returns the first event that must be sent before this one.
    pub(crate) fn blocker(&self, event: &Event) -> Option<&Event> {
        self.events_in(State::Waiting)
            .find(|earlier| earlier.precedes(event))
    }

    /// Returns the events for which only the pace of the destination can be a reason to wait.
    pub(crate) fn due_events(&self) -> Vec<usize> {
        let is_due = |event: &&Event| match event.next_attempt {
            AttemptKind::First => true,
            AttemptKind::Recovered => self.now > event.since,
            AttemptKind::Retry => !self.is_recent(
                self.last_at(|request| request.event == event.number),
                RETRY_WAIT_MAX + 1,
            ),
        };
        let unblocked = self
            .events_in(State::Waiting)
            .filter(|event| !self.is_paused && self.blocker(event).is_none());
        unblocked.filter(is_due).map(|event| event.number).collect()
    }

    /// Returns the requests of this round.
    pub(crate) fn new_requests(&self) -> &[Request] {
        &self.requests[self
            .requests
            .partition_point(|request| request.round < self.round)..]
    }

    pub(crate) fn requests_since(&self, time: u64) -> &[Request] {
        &self.requests[self.requests.partition_point(|request| request.at < time)..]
    }

    pub(crate) fn last_at(&self, matches: impl Fn(&Request) -> bool) -> Option<u64> {
        self.requests
            .iter()
            .rfind(|request| matches(request))
            .map(|request| request.at)
    }

    pub(crate) fn last_status_at(&self, status: u32) -> Option<u64> {
        self.last_at(|request| request.status == status)
    }

    /// Returns when an event or a test event last arrived.
    pub(crate) fn last_success_at(&self) -> Option<u64> {
        self.last_status_at(200).max(self.test_passed_at)
    }

    pub(crate) fn is_recent(&self, time: Option<u64>, period: u64) -> bool {
        time.is_some_and(|time| self.now < time + period)
    }

    /// Whether a rate limit has applied during the current second.
    pub(crate) fn is_rate_limited(&self) -> bool {
        self.rate_limited_at == Some(self.now)
    }
}

impl Event {
    pub(crate) fn precedes(&self, other: &Self) -> bool {
        !self.key.is_empty() && self.key == other.key && self.number < other.number
    }
}
