//! Slows a destination that responds with 429 or a similar error. Each such response pauses the destination and halves
//! its rate, and every other response raises the rate. This module is pure.

use pushrail_model::time::{Span, Timestamp};

use crate::delivery::request_result::RequestResult;

/// The first pause if the receiver requests none. It doubles while every request is throttled.
const PAUSE_MIN: Span = Span::from_millis(500);
/// The longest pause. A longer `Retry-After` may concern only one event, so another event is tried after this time.
const PAUSE_MAX: Span = Span::from_secs(30);
/// The rate after the first pause, which even chat services sustain for a while.
const INITIAL_PER_MINUTE: u64 = 120;
/// The lowest rate. The pauses slow a destination that accepts even less.
const PER_MINUTE_MIN: u64 = 60;
/// How much a response raises the rate. With a backlog, the rate doubles about every three seconds.
const STEP_PER_MINUTE: u64 = 15;
/// How long the rate stays limited after the last pause. A backlog has reached full speed by then.
const DURATION: Span = Span::from_secs(60);
/// How late a request may start without delaying the next. Otherwise the timer's resolution would limit the rate.
const TIMER_SLACK: Span = Span::from_millis(10);

/// The reduced rate of one destination.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slowdown {
    requests_per_minute: u64,
    /// The number of consecutive pauses.
    pub(super) pauses: u32,
    paused_at: Timestamp,
    resumes_at: Timestamp,
    last_sent: Timestamp,
}

impl Slowdown {
    /// Creates a slowdown, to which the first throttled request must be reported next.
    pub(super) fn new() -> Self {
        Self {
            requests_per_minute: 2 * INITIAL_PER_MINUTE,
            pauses: 0,
            paused_at: Timestamp::ZERO,
            resumes_at: Timestamp::ZERO,
            last_sent: Timestamp::ZERO,
        }
    }

    pub(super) fn next_allowed_at(&self) -> Timestamp {
        let interval = Span(Span::from_secs(60).0 / self.requests_per_minute);
        self.resumes_at.max(self.last_sent.plus(interval))
    }

    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        now >= self.resumes_at.plus(DURATION)
    }

    /// Whether a request was in flight when the last pause began, and so says nothing about the reduced rate.
    pub(super) fn was_in_flight(&self, result: &RequestResult) -> bool {
        result.started < self.paused_at
    }

    pub(super) fn record_sent(&mut self, now: Timestamp) {
        self.last_sent = self.next_allowed_at().clamp(now.minus(TIMER_SLACK), now);
    }

    /// Lets the next request take the turn of one that was not sent after all.
    pub(super) fn record_unsent(&mut self) {
        self.last_sent = Timestamp::ZERO;
    }

    /// Counts a throttled request. Unless the receiver asks for more, the pause does not exceed `longest_delay`.
    pub(super) fn slow_down(
        &mut self,
        result: &RequestResult,
        retry_after: Option<Span>,
        longest_delay: Span,
    ) {
        let mut pause = retry_after.unwrap_or_default();
        if !self.was_in_flight(result) {
            pause = pause.max(Span(PAUSE_MIN.0 << self.pauses.min(6)).min(longest_delay));
            self.requests_per_minute = (self.requests_per_minute / 2).max(PER_MINUTE_MIN);
            self.pauses = self.pauses.saturating_add(1);
            self.paused_at = result.ended;
        }
        self.resumes_at = self.resumes_at.max(self.paused_at.plus(pause.min(PAUSE_MAX)));
    }

    pub(super) fn speed_up(&mut self) {
        self.pauses = 0;
        self.requests_per_minute += STEP_PER_MINUTE;
    }
}
