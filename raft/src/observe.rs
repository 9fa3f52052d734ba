//! Monitors the Raft core: tracks the leader, detects fatal errors and updates the metrics.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::NodeId;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::error::{FailureCause, FatalError, REMOVED_ADVICE, StartError, format_error_chain};
use crate::lease::LeaseTracker;
use crate::lease::table::LeaseTable;
use crate::local::{DataDir, mark_as_outdated_copy};
use crate::log::store::LogStore;
use crate::metrics;
use crate::peer::connections::PeerRegistry;
use crate::propose::transport::KnownLeader;
use crate::state::local::LocalState;
use crate::supervisor::report_first_failure;
use crate::time::clock::Clock;
use crate::time::leader_clock::LeaderClock;
use crate::types::TypeConfig;

/// The interval at which metrics are sampled and the Raft core's health is checked.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// The cluster's ID, its data format or the right to vote could not be recorded in the data directory.
#[derive(Debug, thiserror::Error)]
enum RecordMembershipError {
    #[error(transparent)]
    State(#[from] StoreError),
    #[error(transparent)]
    Directory(#[from] StartError),
}

/// The components that the monitoring tasks observe and notify.
#[derive(Clone)]
pub(crate) struct RaftMonitor {
    pub(crate) state: LocalState,
    pub(crate) log: LogStore,
    pub(crate) lease_table: Arc<LeaseTable>,
    pub(crate) time: Arc<LeaderClock>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) peers: Arc<PeerRegistry>,
    pub(crate) lease: Arc<LeaseTracker>,
    pub(crate) dir: Arc<Mutex<Option<DataDir>>>,
    pub(crate) failed: watch::Sender<Option<FatalError>>,
    pub(crate) stop: CancellationToken,
}

impl RaftMonitor {
    /// Tracks leadership changes until the Raft core stops.
    pub(crate) async fn track_leadership(self, seen: watch::Sender<Option<KnownLeader>>) {
        let mut server = self.state.raft().server_metrics();
        loop {
            let current = server.borrow_watched().clone();
            if current.state == ServerState::Leader {
                self.lease_table
                    .become_leader(current.vote.leader_id.term, self.clock.monotonic());
                let voters = current.membership_config.voter_ids().map(NodeId);
                self.time
                    .become_leader(current.vote.leader_id.term, voters.collect());
            } else {
                self.lease_table.resign();
                self.time.resign();
            }
            let members = current.membership_config.nodes();
            let peer_addresses = members.map(|(node, addresses)| (NodeId(*node), addresses.peer.clone()));
            self.peers.set_addresses(peer_addresses.collect());
            let leader = leader_from_metrics(&current);
            seen.send_if_modified(|before| {
                let moved = *before != leader;
                if moved {
                    if leader.is_some() {
                        ::metrics::counter!(metrics::RAFT_LEADER_CHANGES_TOTAL).increment(1);
                    }
                    tracing::info!(
                        leader = ?leader.as_ref().map(|leader| leader.node.0),
                        term = current.vote.leader_id.term,
                        "leader changed"
                    );
                    before.clone_from(&leader);
                }
                moved
            });
            if server.changed().await.is_err() {
                self.lease_table.resign();
                self.time.resign();
                self.report_failure(FatalError::internal("the consensus core has stopped"));
                return;
            }
        }
    }

    /// Reports a fatal error, unless one was already reported. A failure of the log or the state takes precedence over
    /// the Raft core's error.
    fn report_failure(&self, failure: FatalError) {
        if self.stop.is_cancelled() {
            return;
        }
        let root_cause = self.log.watch_failure().borrow().clone();
        let root_cause = root_cause.or_else(|| self.state.watch_failure().borrow().clone());
        let failure = root_cause.unwrap_or(failure);
        report_first_failure(&self.failed, failure);
    }

    /// Periodically updates the metrics, records the cluster ID once the state has it, and reports fatal errors.
    pub(crate) async fn run_health_loop(self) {
        let mut tick = tokio::time::interval(SAMPLE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failure = self.state.watch_failure();
        let mut log_failure = self.log.watch_failure();
        let mut progress = self.state.watch_progress();
        let mut cluster_recorded = false;
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                Ok(()) = failure.changed() => {}
                Ok(()) = log_failure.changed() => {}
                // Until the cluster ID is known, look for it after each applied entry. One of the log's first entries
                // sets it.
                Ok(()) = progress.changed(), if !cluster_recorded => {}
                () = self.stop.cancelled() => return,
            }
            let core = self.state.raft().metrics().borrow_watched().clone();
            let known = log_failure.borrow_and_update().clone();
            if let Some(failure) = known.or_else(|| failure.borrow_and_update().clone()) {
                self.report_failure(failure);
                return;
            }
            if let Err(fatal) = &core.running_state {
                self.report_failure(FatalError::internal(fatal.to_string()));
                return;
            }
            if self.peers.is_removed() {
                self.report_failure(self.record_removal());
                return;
            }
            if let Some(reason) = self.peers.outdated_data_dir_reason() {
                self.report_failure(FatalError {
                    cause: FailureCause::Outdated,
                    reason: mark_as_outdated_copy(&self.dir, reason),
                });
                return;
            }
            if let Some(reason) = self.detect_wrong_cluster(&core) {
                self.report_failure(FatalError::other(reason));
                return;
            }
            match self.record_cluster_membership() {
                Ok(joined) => cluster_recorded = joined,
                Err(error) => {
                    self.report_failure(FatalError::other(error.to_string()));
                    return;
                }
            }
            self.record_metrics(&core);
        }
    }

    /// Records this node's removal in the data directory, and then returns the failure to report.
    fn record_removal(&self) -> FatalError {
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        match dir.as_mut().map(DataDir::mark_removed).transpose() {
            Ok(_) => FatalError {
                cause: FailureCause::Removed,
                reason: REMOVED_ADVICE.to_owned(),
            },
            Err(error) => FatalError::other(format_error_chain(&error)),
        }
    }

    /// Returns an error message if nodes of a different cluster respond at the addresses of all other members. This
    /// node can then never reach its own cluster.
    fn detect_wrong_cluster(&self, core: &RaftMetrics<TypeConfig>) -> Option<String> {
        let members = core.membership_config.membership().nodes();
        let others: Vec<NodeId> = members
            .map(|(node, _)| NodeId(*node))
            .filter(|node| *node != self.peers.local_id())
            .collect();
        let theirs = self.peers.detect_foreign_cluster(&others)?;
        let ours = self.peers.cluster_id().unwrap_or_default();
        Some(format!(
            "the data directory belongs to cluster {ours:032x}, but the nodes at all its peer addresses belong to \
             cluster {theirs:032x}; start this node with the correct directory, or with the addresses of its own \
             cluster"
        ))
    }

    /// Records the cluster's ID and data format once the state has them, and enables voting once this node has caught
    /// up. Returns whether the cluster ID is on disk.
    fn record_cluster_membership(&self) -> Result<bool, RecordMembershipError> {
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(dir) = dir.as_mut() else { return Ok(true) };
        if dir.cluster_id().is_none() {
            let row = query::cluster_identity(&self.state.view())?;
            let Some(row) = row else { return Ok(false) };
            dir.set_cluster_id(row.cluster)?;
            self.peers.set_cluster_id(row.cluster);
        }
        let format = query::data_format(&self.state.view())?;
        dir.raise_data_format(format)?;
        // A usable lease proves that this node has caught up, because it must first have applied everything that was
        // committed when the lease was granted.
        let lease = self
            .lease
            .view(self.state.applied_index(), self.state.database_generation());
        if !dir.can_vote() && lease.valid_until.is_some() {
            dir.allow_voting()?;
            self.peers.allow_voting();
            tracing::info!("this node has caught up and can now vote");
        }
        Ok(true)
    }

    fn record_metrics(&self, core: &RaftMetrics<TypeConfig>) {
        let applied = self.state.applied_index();
        // The Raft core publishes a later vote only once it is synced, which a hung disk prevents.
        let is_deposed = self.log.vote() > Some(core.vote);
        set_gauge(
            metrics::RAFT_IS_LEADER,
            u64::from(core.state == ServerState::Leader && !is_deposed),
        );
        set_gauge(metrics::RAFT_TERM, core.current_term);
        let (log_bytes, log_entries) = self.log.bytes_and_entry_count();
        set_gauge(metrics::RAFT_LOG_BYTES, log_bytes);
        set_gauge(metrics::RAFT_LOG_ENTRIES, log_entries);
        let snapshot = core.snapshot.map_or(0, |id| id.index);
        set_gauge(metrics::RAFT_SNAPSHOT_INDEX, snapshot);
        let remaining = self
            .lease
            .view(applied, self.state.database_generation())
            .remaining();
        ::metrics::gauge!(metrics::LEASE_REMAINING_SECONDS).set(remaining.as_secs_f64());
        set_gauge(metrics::DRAINED, u64::from(self.lease.local_status().drained));
    }
}

fn leader_from_metrics(server: &RaftServerMetrics<TypeConfig>) -> Option<KnownLeader> {
    let node = server.current_leader?;
    let addresses = server.membership_config.get_node(&node)?;
    Some(KnownLeader {
        node: NodeId(node),
        peer: addresses.peer.clone(),
        term: server.vote.leader_id.term,
    })
}

#[allow(clippy::cast_precision_loss, reason = "metric values may be rounded")]
fn set_gauge(name: &'static str, value: u64) {
    ::metrics::gauge!(name).set(value as f64);
}
