//! Reports this node's status to the leader and renews its lease.
//!
//! A request does not wait for the previous one. Each takes up to three round trips, so on a slow network the lease
//! would otherwise expire between two responses. Responses are processed in the order of their requests.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use pushrail_model::format;
use pushrail_model::ids::BootId;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::config::LEASE_INTERVAL;
use crate::error::ReadError;
use crate::lease::LeaseTracker;
use crate::lease::leader_client::LeaderClient;
use crate::propose::transport::KnownLeader;
use crate::state::local::LocalState;
use crate::status::{BuildInfo, MemberReport};
use crate::time::clock::Clock;

/// After this long without a response, a node asks the other members whether it has been removed.
const REMOVAL_CHECK_AFTER: Duration = Duration::from_secs(3);
/// The maximum number of requests in flight. They span nearly the length of a lease.
const REQUESTS_MAX: usize = 6;

/// The task that renews this node's lease.
pub(crate) struct LeaseRenewer {
    pub(crate) client: Arc<LeaderClient>,
    pub(crate) tracker: Arc<LeaseTracker>,
    pub(crate) state: LocalState,
    pub(crate) boot: BootId,
    pub(crate) build: Option<BuildInfo>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl LeaseRenewer {
    /// Periodically requests a lease from the current leader until `stop` is cancelled.
    pub(crate) async fn run(self, mut leader: watch::Receiver<Option<KnownLeader>>, stop: CancellationToken) {
        let mut tick = tokio::time::interval(LEASE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let client = &self.client;
        let mut requests = FuturesOrdered::new();
        let request = |report: MemberReport| {
            // Order: read the clock before sending the request. The lease is measured from this time, so a later
            // reading could make it last longer here than on the leader.
            let sent = self.clock.monotonic();
            async move { (client.request_lease(&report).await, report, sent) }
        };
        requests.push_back(request(self.report()));
        tick.reset();
        let mut failing_since = None;
        // The commit index that this node must apply before it can get a lease, if it is behind.
        let mut goal = None;
        loop {
            let has_room = requests.len() < REQUESTS_MAX;
            let catching_up = self.state.await_applied(goal.unwrap_or_default(), LEASE_INTERVAL);
            let finished = tokio::select! {
                Some(finished) = requests.next() => Some(finished),
                _ = tick.tick(), if has_room => None,
                () = self.tracker.urgent.notified(), if has_room => None,
                Ok(()) = catching_up, if goal.is_some() && requests.is_empty() => None,
                // Abandon the requests to the previous leader, and ask the new one immediately.
                Ok(()) = leader.changed() => {
                    requests = FuturesOrdered::new();
                    None
                }
                () = stop.cancelled() => return,
            };
            goal = None;
            match finished {
                None => requests.push_back(request(self.report())),
                Some((Ok(grant), report, sent)) => {
                    failing_since = None;
                    self.tracker.apply_grant(&grant, sent);
                    // An early request helps only if the lease was withheld because this node is catching up.
                    let is_catching_up = report.behind && !self.tracker.local_status().declines_lease();
                    goal = (is_catching_up && grant.length.is_zero()).then_some(grant.commit);
                }
                Some((Err(ReadError::Removed), ..)) => client.signal_removed(),
                Some((Err(error), _, sent)) => {
                    tracing::debug!(%error, "failed to obtain a lease from the leader");
                    let since = *failing_since.get_or_insert(sent);
                    if sent.saturating_duration_since(since) >= REMOVAL_CHECK_AFTER {
                        failing_since = None;
                        // Responses that waited for the check would carry an outdated time.
                        requests = FuturesOrdered::new();
                        if client.ask_peers_if_removed(&self.report()).await {
                            client.signal_removed();
                        }
                    }
                }
            }
        }
    }

    fn report(&self) -> MemberReport {
        let local = self.tracker.local_status();
        let applied = self.state.applied_index();
        MemberReport {
            boot: self.boot,
            applied,
            fence: local.fence,
            clock: self.clock.wall(),
            format: format::NEWEST,
            leaving: local.leaving || local.is_out_of_service(),
            // A node without shards has recorded all its attempts, because a shard is released only after its attempts
            // are recorded. A stalled node may never record them, so a stopping node must not wait for it.
            attempts_recorded: local.attempts_recorded
                || local.declines_lease()
                || (local.is_out_of_service() && local.work.shards == 0),
            behind: local.declines_lease() || self.tracker.is_behind(applied),
            drained: local.drained,
            disk: local.disk,
            build: self.build.clone(),
            certificates: local.certificates,
            locked_destinations: local.locked_destinations,
            work: local.work,
        }
    }
}
