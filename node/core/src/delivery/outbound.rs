//! Judges this node's outbound network, and reports the result to the replica, which withdraws a node that is failing.
//!
//! Failed connections alone prove nothing: healthy receivers reuse their connections, so on a healthy node most new
//! connections go to dead receivers. A failure therefore only starts a *check*, in which the node connects to a sample
//! of the hosts that it knows. Checks need no shards, so they also tell a withdrawn node when it has recovered.

pub(crate) mod endpoints;
mod retry;
pub(crate) mod sample;
mod status;
pub(crate) mod vote;

use std::time::{Duration, Instant};

use futures::future::join_all;
use pushrail_adapters::net::OutboundNetwork;
use pushrail_machine::query::assignment;
use pushrail_machine::query::outbound::OutboundOutage;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::health::OutboundStatus;
use tokio::sync::watch;
use tracing::{error, info};

use crate::delivery::outbound::endpoints::EndpointTable;
use crate::delivery::outbound::sample::FailureScope;
use crate::delivery::outbound::status::{CheckReason, StatusTracker};
use crate::delivery::outbound::vote::{CheckResult, Vote};
use crate::state_reader::read_state;

/// How often the node reports its status and decides whether to run a check.
const TICK: Duration = Duration::from_millis(500);

/// Monitors the outbound network until the future is dropped. Returns only if the node cannot read its state, with the
/// reason.
pub(crate) async fn run(replica: Replica, net: OutboundNetwork, endpoints: EndpointTable) -> String {
    let (retries, outages) = watch::channel(None);
    let mut monitor = OutboundMonitor {
        replica: replica.clone(),
        net,
        endpoints,
        tracker: StatusTracker::default(),
        scope: FailureScope::default(),
        retries,
    };
    let monitoring = async {
        loop {
            tokio::time::sleep(TICK).await;
            if let Err(reason) = monitor.tick().await {
                return reason;
            }
        }
    };
    tokio::select! {
        reason = monitoring => reason,
        Err(reason) = retry::run(&replica, outages) => reason,
    }
}

struct OutboundMonitor {
    replica: Replica,
    net: OutboundNetwork,
    endpoints: EndpointTable,
    tracker: StatusTracker,
    scope: FailureScope,
    /// The latest outage whose deliveries should be retried.
    retries: watch::Sender<Option<OutboundOutage>>,
}

impl OutboundMonitor {
    async fn tick(&mut self) -> Result<(), String> {
        let peers = self.replica.cluster_health().peers;
        let failing = peers
            .values()
            .filter(|peer| peer.outbound == OutboundStatus::Failing);
        self.tracker.set_failing_peers(failing.count(), Instant::now());
        if let Some(reason) = self
            .tracker
            .due_check(self.endpoints.has_new_failure(), Instant::now())
        {
            let result = self.check(reason).await?;
            self.apply_result(result);
        }
        let status = self
            .tracker
            .status(self.endpoints.last_connected(), Instant::now());
        self.replica.report_outbound_connectivity(status);
        if self.tracker.is_failing() {
            self.track_shards().await?;
        }
        Ok(())
    }

    async fn check(&mut self, reason: CheckReason) -> Result<CheckResult, String> {
        let now = self.now();
        // The scope stays fixed during an outage. Otherwise every receiver would eventually count as long dead.
        if reason != CheckReason::FollowUp {
            self.scope.since =
                read_state(&self.replica, move |view| sample::earliest_onset(view, now)).await?;
        }
        let (known, scope) = (self.endpoints.start_check(), self.scope);
        let sample = read_state(&self.replica, move |view| {
            sample::choose(known, scope, reason, |endpoint| {
                sample::read_history(view, endpoint)
            })
        })
        .await?;
        let (net, endpoints) = (&self.net, &self.endpoints);
        let votes = sample.into_iter().map(|endpoint| async move {
            let result = net.check_reachability(&endpoint.host, endpoint.port).await?;
            endpoints.record_check(&endpoint, result, now);
            Some(Vote { endpoint, result })
        });
        let votes: Vec<Vote> = join_all(votes).await.into_iter().flatten().collect();
        Ok(vote::count(&votes))
    }

    fn apply_result(&mut self, result: CheckResult) {
        let was_failing = self.tracker.is_failing();
        self.tracker.record_check(result, Instant::now());
        if !was_failing && self.tracker.is_failing() {
            error!(
                lookups_fail = result == CheckResult::LookupsFail,
                "this node cannot connect to the destinations of several tenants; check its DNS, routes, firewall \
                 and egress proxy"
            );
        } else if was_failing && !self.tracker.is_failing() {
            if result == CheckResult::Connected {
                info!("this node can connect to destinations again");
                if self.scope.moved_at.is_none() {
                    self.retry_failed_deliveries();
                }
            } else {
                info!(
                    "the destinations that this node cannot reach have changed, or fail on other nodes too"
                );
            }
            self.scope.moved_at = None;
            self.scope.last_outage_end = self.now();
        }
    }

    /// Notices when the last shard has moved. An owner records its attempts before it releases a shard, so the state
    /// then contains all of this node's failures.
    async fn track_shards(&mut self) -> Result<(), String> {
        let shards = read_state(&self.replica, |view| assignment::list_all(view)).await?;
        if shards
            .iter()
            .any(|(_, shard)| shard.owner == self.replica.node_id())
        {
            self.scope.moved_at = None;
        } else if self.scope.moved_at.is_none() {
            self.scope.moved_at = Some(self.now());
            self.retry_failed_deliveries();
        }
        Ok(())
    }

    fn retry_failed_deliveries(&self) {
        self.retries.send_replace(Some(OutboundOutage {
            node: self.replica.node_id(),
            since: self.scope.since,
            until: self.now(),
        }));
    }

    fn now(&self) -> Timestamp {
        self.replica.lease().state_time_now()
    }
}
