//! Decides whether a node without a lease has caught up and may request one. The logic is pure: commit indexes and
//! times are passed as arguments.
//!
//! The node catches up in rounds. Each round applies the entries that were committed during the previous round. If the
//! rounds stop getting shorter, the cluster is committing as fast as the node can apply. More rounds would not help
//! then, so the node counts as caught up.

use std::time::{Duration, Instant};

use pushrail_model::ids::LogIndex;

/// A node has caught up if a catch-up round took at most this long. So few entries are committed in that time that the
/// node can apply them almost immediately.
const CAUGHT_UP_ROUND_MAX: Duration = Duration::from_secs(1);

/// A node's progress in catching up.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CatchUpProgress {
    round: Option<CatchUpRound>,
    // How long the last round took.
    before: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
struct CatchUpRound {
    goal: LogIndex,
    since: Instant,
}

impl CatchUpProgress {
    /// Starts a catch-up round whose goal is to apply the leader's commit index. Does nothing if a round is in
    /// progress.
    pub(crate) fn start_round_if_idle(&mut self, committed: LogIndex, now: Instant) {
        self.round.get_or_insert(CatchUpRound {
            goal: committed,
            since: now,
        });
    }

    /// Whether a node that has applied up to `applied` has caught up.
    pub(crate) fn is_done(&mut self, applied: LogIndex, now: Instant) -> bool {
        let Some(round) = self.round.filter(|round| round.goal <= applied) else {
            return false;
        };
        let elapsed = now.saturating_duration_since(round.since);
        if elapsed <= CAUGHT_UP_ROUND_MAX || self.before.is_some_and(|before| elapsed >= before) {
            return true;
        }
        *self = Self {
            round: None,
            before: Some(elapsed),
        };
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many seconds a node needs to catch up. It starts `behind` entries behind and applies `applies`
    /// entries per second, while the cluster commits `committed` entries per second.
    fn seconds_to_catch_up(mut behind: u64, applies: u64, committed: u64) -> Option<u64> {
        let start = Instant::now();
        let mut progress = CatchUpProgress::default();
        let mut applied = 0;
        for second in 0..10_000 {
            let now = start + Duration::from_secs(second);
            if progress.is_done(LogIndex(applied), now) {
                return Some(second);
            }
            progress.start_round_if_idle(LogIndex(applied + behind), now);
            let step = applies.min(behind + committed);
            applied += step;
            behind = behind + committed - step;
        }
        None
    }

    #[test]
    fn not_caught_up_before_first_response() {
        let mut progress = CatchUpProgress::default();
        let now = Instant::now();

        assert!(!progress.is_done(LogIndex(9), now));
        progress.start_round_if_idle(LogIndex(9), now);
        assert!(!progress.is_done(LogIndex(8), now));
        assert!(progress.is_done(LogIndex(9), now));
    }

    #[test]
    fn long_catch_up_round_starts_another() {
        // The backlog shrinks by 50 entries per second, so the node needs 200 seconds.
        let lasted = seconds_to_catch_up(10_000, 100, 50).unwrap();

        assert!((190..=205).contains(&lasted), "{lasted}");
    }

    #[test]
    fn catch_up_ends_when_lag_stops_shrinking() {
        // The node stays 50 seconds behind forever.
        let lasted = seconds_to_catch_up(5_000, 100, 100).unwrap();

        assert!(lasted <= 110, "{lasted}");
    }
}
