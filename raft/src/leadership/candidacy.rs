//! Decides when this node may stand for election. It may always vote.
//!
//! A drained or withdrawn node stands only if no leader has responded for a few seconds, because the others may then
//! lack an entry that only it has. It transfers leadership once another node has caught up (see `handover`).
//! Any node also waits for a running election, which on slow disks takes far longer than the election timeout.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::health::HealthTable;
use crate::lease::LeaseTracker;
use crate::log::store::LogStore;
use crate::state::machine::Raft;
use crate::types::Vote;

/// How often a node checks whether it may stand for election. This is well below the election timeout.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After this long without a leader, a node that is out of service stands for election. The other nodes have held
/// several elections by then.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(4);
/// The most syncs that an election needs in turn. First the candidate and then each voter waits for a running sync, and
/// syncs the log and the watermark.
const ELECTION_SYNCS: u32 = 6;
/// The longest wait for the syncs of one election.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(30);
/// The extra wait for each election in a row that has failed. It covers delays that this node cannot measure.
const BACKOFF_STEP: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(3);

/// Enables or disables this node's candidacy as needed, until `stop` is cancelled.
pub(crate) async fn run_candidacy_loop(
    raft: Raft,
    log: LogStore,
    lease: Arc<LeaseTracker>,
    health: Arc<HealthTable>,
    stop: CancellationToken,
) {
    let mut tick = tokio::time::interval(CHECK_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut backoff = ElectionBackoff::default();
    let mut was_eligible = true;
    while stop.run_until_cancelled(tick.tick()).await.is_some() {
        // A stopping leader must not stand against its successor when a slow transfer expires.
        let status = lease.local_status();
        let out_of_service = status.is_out_of_service() || status.leaving;
        let is_eligible = should_campaign(out_of_service, lease.time_since_leader_response());
        if out_of_service && is_eligible && !was_eligible {
            tracing::warn!(
                "no leader is responding, so this node is taking part in leader elections again even though it is \
                 drained, withdrawn or stopping"
            );
        }
        was_eligible = is_eligible;
        // Read the vote from the log, because the Raft core publishes it only after the sync.
        let must_wait = backoff.must_wait(log.vote(), health.election_sync_delay(), Instant::now());
        raft.runtime_config().elect(is_eligible && !must_wait);
    }
}

fn should_campaign(out_of_service: bool, since_response: Option<Duration>) -> bool {
    !out_of_service || since_response.is_none_or(|since_response| since_response >= LEADERLESS_TIMEOUT)
}

/// Tracks the elections since this node last knew a leader.
#[derive(Debug, Default)]
struct ElectionBackoff {
    // This node's vote in the running election, and when it was cast.
    running: Option<(Vote, Instant)>,
    failures: u32,
    // A random fraction by which the wait is longer, so that the nodes do not all stand at once.
    jitter: f64,
}

impl ElectionBackoff {
    /// Whether the election in which this node cast `vote` may still succeed.
    fn must_wait(&mut self, vote: Option<Vote>, sync_delay: Duration, now: Instant) -> bool {
        let Some(vote) = vote.filter(|vote| !vote.committed) else {
            *self = Self::default();
            return false;
        };
        if let Some((before, _)) = self.running.take_if(|(before, _)| *before != vote) {
            self.failures += u32::from(before.leader_id.term < vote.leader_id.term);
            self.jitter = rand::random::<f64>() / 4.0;
        }
        let (_, since) = *self.running.get_or_insert((vote, now));
        let syncs = sync_delay.saturating_mul(ELECTION_SYNCS).min(SYNC_WAIT_MAX);
        let wait = syncs + (BACKOFF_STEP * self.failures).min(BACKOFF_MAX);
        now - since < wait.mul_f64(1.0 + self.jitter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drained_node_campaigns_only_without_leader() {
        assert!(should_campaign(false, Some(Duration::ZERO)));
        assert!(!should_campaign(true, Some(Duration::ZERO)));
        assert!(!should_campaign(true, Some(Duration::from_secs(3))));
        assert!(should_campaign(true, Some(LEADERLESS_TIMEOUT)));
        assert!(should_campaign(true, None));
    }

    #[test]
    fn wait_grows_with_slow_syncs_and_failed_elections() {
        let mut backoff = ElectionBackoff::default();
        let mut now = Instant::now();
        let mut wait_millis = |vote, sync_millis| {
            let since = now;
            while backoff.must_wait(Some(vote), Duration::from_millis(sync_millis), now) {
                now += Duration::from_millis(1);
            }
            (now - since).as_millis()
        };

        assert_eq!(wait_millis(Vote::new(1, 1), 1_000), 6_000);
        assert!((500..=625).contains(&wait_millis(Vote::new(2, 1), 0)));
        assert!((1_000..=1_250).contains(&wait_millis(Vote::new(3, 2), 0)));
        assert_eq!(wait_millis(Vote::new_committed(3, 2), 1_000), 0);
        assert_eq!(wait_millis(Vote::new(4, 1), 0), 0);
    }
}
