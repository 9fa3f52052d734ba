//! Decides when a check is due, and derives the status that this node reports from the results. This module is pure.

use std::time::{Duration, Instant};

use pushrail_raft::status::health::OutboundStatus;

use crate::delivery::outbound::vote::CheckResult;

/// The minimum pause between two checks of a healthy node, which limits the connections that receivers see.
const CHECK_PAUSE: Duration = Duration::from_secs(15);
/// The pause after a check that failed or was skipped. A shorter fault moves no shards.
const FOLLOW_UP_PAUSE: Duration = Duration::from_secs(5);
/// The number of consecutive failed checks after which the node is failing.
const FAILED_CHECKS_MIN: u32 = 2;
/// How long a connection shows that the network works.
/// Invariant: this is below [`FOLLOW_UP_PAUSE`]. If all nodes lose the network at once, none therefore still reports
/// that it works when the first one reports a failure.
const WORKING_FOR: Duration = Duration::from_secs(3);
/// How long a node that has recovered waits before it reports that it works. After an outage of all nodes, the node that
/// is the last to run its next check would otherwise withdraw.
const RECOVERY_DELAY: Duration = Duration::from_secs(20);

/// Why a check is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckReason {
    /// An attempt failed without a response.
    NewFailure,
    /// Another node is failing. It withdraws only if this node can connect, which pooled connections do not show.
    FailingPeer,
    /// The last check failed.
    FollowUp,
}

/// The results of this node's checks so far.
#[derive(Debug, Default)]
pub(super) struct StatusTracker {
    failed_checks: u32,
    next_check_at: Option<Instant>,
    passed_at: Option<Instant>,
    failed_at: Option<Instant>,
    recovering_until: Option<Instant>,
    failing_peers: usize,
    /// Since when another node has been failing.
    peer_failing_since: Option<Instant>,
    /// Whether a peer has started to fail since the last check.
    has_new_failing_peer: bool,
}

impl StatusTracker {
    pub(super) fn set_failing_peers(&mut self, count: usize, now: Instant) {
        self.has_new_failing_peer |= count > self.failing_peers;
        self.failing_peers = count;
        self.peer_failing_since = (count > 0).then(|| self.peer_failing_since.unwrap_or(now));
    }

    pub(super) fn due_check(&self, has_new_failure: bool, now: Instant) -> Option<CheckReason> {
        let has_paused = self.next_check_at <= Some(now);
        let is_unproven = self.passed_at < self.peer_failing_since.max(self.failed_at);
        if self.failed_checks > 0 {
            has_paused.then_some(CheckReason::FollowUp)
        } else if self.has_new_failing_peer || (has_paused && self.failing_peers > 0 && is_unproven) {
            Some(CheckReason::FailingPeer)
        } else {
            (has_paused && has_new_failure).then_some(CheckReason::NewFailure)
        }
    }

    pub(super) fn record_check(&mut self, result: CheckResult, now: Instant) {
        let (failed_checks, pause) = match result {
            CheckResult::Skipped => (0, FOLLOW_UP_PAUSE),
            CheckResult::Connected | CheckResult::Inconclusive => (0, CHECK_PAUSE),
            CheckResult::LookupsFail | CheckResult::ConnectionsFail => {
                (self.failed_checks.saturating_add(1), FOLLOW_UP_PAUSE)
            }
        };
        if self.is_failing() {
            self.recovering_until = Some(now + RECOVERY_DELAY);
        }
        (self.failed_checks, self.next_check_at) = (failed_checks, Some(now + pause));
        self.has_new_failing_peer = false;
        if result == CheckResult::Connected {
            self.passed_at = Some(now);
        } else if result != CheckResult::Skipped {
            self.failed_at = Some(now);
        }
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failed_checks >= FAILED_CHECKS_MIN
    }

    /// Returns the status, given when an attempt last opened a connection. A success does not expire while a peer is
    /// failing, so that the peer stays withdrawn without further checks.
    pub(super) fn status(&self, last_connected: Option<Instant>, now: Instant) -> OutboundStatus {
        let success = last_connected
            .max(self.passed_at)
            .filter(|at| Some(*at) > self.failed_at);
        let is_current = success.is_some_and(|at| at + WORKING_FOR > self.peer_failing_since.unwrap_or(now));
        if self.is_failing() {
            OutboundStatus::Failing
        } else if is_current && self.failed_checks == 0 && self.recovering_until <= Some(now) {
            OutboundStatus::Working
        } else {
            OutboundStatus::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CheckResult::{Connected, Inconclusive, LookupsFail};
    use super::OutboundStatus::{Failing, Unknown, Working};
    use super::*;

    #[test]
    fn fails_after_two_consecutive_checks() {
        let (mut tracker, mut now) = (StatusTracker::default(), Instant::now());

        let statuses = [LookupsFail, Connected, LookupsFail, LookupsFail, Connected].map(|result| {
            now += CHECK_PAUSE;
            tracker.record_check(result, now);
            tracker.status(None, now)
        });

        assert_eq!(statuses, [Unknown, Working, Unknown, Failing, Unknown]);
        now += RECOVERY_DELAY;
        assert_eq!(tracker.status(Some(now), now), Working);
    }

    #[test]
    fn only_failed_check_is_repeated_without_new_failure() {
        let (mut tracker, now) = (StatusTracker::default(), Instant::now());

        tracker.record_check(Connected, now);
        assert_eq!(tracker.due_check(true, now + FOLLOW_UP_PAUSE), None);
        assert_eq!(tracker.due_check(false, now + CHECK_PAUSE), None);
        assert_eq!(
            tracker.due_check(true, now + CHECK_PAUSE),
            Some(CheckReason::NewFailure)
        );

        tracker.record_check(LookupsFail, now);
        assert_eq!(tracker.due_check(true, now), None);
        assert_eq!(
            tracker.due_check(false, now + FOLLOW_UP_PAUSE),
            Some(CheckReason::FollowUp)
        );
    }

    #[test]
    fn failing_peer_needs_one_fresh_success() {
        let (mut tracker, connected) = (StatusTracker::default(), Instant::now());
        let (now, later) = (connected + FOLLOW_UP_PAUSE, connected + 100 * CHECK_PAUSE);

        tracker.set_failing_peers(1, now);
        assert_eq!(tracker.status(Some(connected), now), Unknown);
        assert_eq!(tracker.due_check(false, now), Some(CheckReason::FailingPeer));

        tracker.record_check(Connected, now);
        tracker.set_failing_peers(1, later);
        assert_eq!(tracker.status(Some(connected), later), Working);
        assert_eq!(tracker.due_check(false, later), None);

        tracker.record_check(Inconclusive, later);
        assert_eq!(tracker.status(Some(connected), later), Unknown);
    }
}
