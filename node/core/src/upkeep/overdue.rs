//! Reports how late retention is. A run is due at the start of each hour, and must be complete by the end of that hour.

use std::convert::Infallible;

use metrics::gauge;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;

use crate::metrics::RETENTION_OVERDUE_SECONDS;
use crate::upkeep::CHECK_INTERVAL;

/// The time on the state's clock by which this node must complete its next run. Only the leader has a deadline.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RetentionDeadline(Option<Timestamp>);

impl RetentionDeadline {
    /// Gives a new leader an hour for its first run. Repeating an interrupted run does not extend the deadline.
    pub(super) fn start_run(&mut self, now: Timestamp) {
        self.0.get_or_insert(now.plus(Span::HOUR));
    }

    /// Sets the deadline of the next run, which is due in the hour after the completed run started.
    pub(super) fn complete_run(&mut self, started_at: Timestamp) {
        self.0 = Some(Timestamp((u64::from(started_at.hour()) + 2) * Span::HOUR.0));
    }

    /// Updates the metric until the future is dropped.
    pub(super) async fn keep_reporting(self, replica: &Replica) -> Infallible {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.report(replica.lease().state_time_now());
        }
    }

    /// Updates the metric.
    pub(super) fn report(self, now: Timestamp) {
        gauge!(RETENTION_OVERDUE_SECONDS).set(self.overdue_by(now).as_duration());
    }

    fn overdue_by(self, now: Timestamp) -> Span {
        self.0.map_or(Span::ZERO, |deadline| now.since(deadline))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_completed_run_moves_deadline() {
        let minute = |minute: u64| Timestamp(Span::from_secs(minute * 60).0);
        let mut interrupted = RetentionDeadline::default();

        interrupted.start_run(minute(50));
        interrupted.start_run(minute(100));
        let mut completed = interrupted;
        completed.complete_run(minute(100));

        assert_eq!(interrupted.overdue_by(minute(111)), Span::from_secs(60));
        assert_eq!(completed.overdue_by(minute(111)), Span::ZERO);
        assert_eq!(completed.overdue_by(minute(181)), Span::from_secs(60));
    }
}
