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

use crate::error::{Cause, Failure, REMOVED, StartError, in_full};
use crate::lease::LeaseKeeper;
use crate::lease::table::LeaseTable;
use crate::local::{DataDir, mark_outdated};
use crate::log::store::LogStore;
use crate::metrics;
use crate::peer::connections::Peers;
use crate::propose::transport::LeaderSeen;
use crate::state::own::OwnState;
use crate::supervisor::tell_first;
use crate::time::clock::Clock;
use crate::time::timekeeper::Timekeeper;
use crate::types::TypeConfig;

/// The interval at which metrics are sampled and the Raft core's health is checked.
const SAMPLE: Duration = Duration::from_millis(200);

/// The cluster's ID, its data format or the right to vote could not be recorded in the data directory.
#[derive(Debug, thiserror::Error)]
enum JoinError {
    #[error(transparent)]
    State(#[from] StoreError),
    #[error(transparent)]
    Directory(#[from] StartError),
}

/// The components that the monitoring tasks observe and notify.
#[derive(Clone)]
pub(crate) struct Watcher {
    pub(crate) state: OwnState,
    pub(crate) log: LogStore,
    pub(crate) lease_table: Arc<LeaseTable>,
    pub(crate) time: Arc<Timekeeper>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) lease: Arc<LeaseKeeper>,
    pub(crate) dir: Arc<Mutex<Option<DataDir>>>,
    pub(crate) failed: watch::Sender<Option<Failure>>,
    pub(crate) stop: CancellationToken,
}

impl Watcher {
    /// Tracks leadership changes until the Raft core stops.
    pub(crate) async fn leadership(self, seen: watch::Sender<Option<LeaderSeen>>) {
        let mut server = self.state.raft().server_metrics();
        loop {
            let present = server.borrow_watched().clone();
            if present.state == ServerState::Leader {
                self.lease_table
                    .lead(present.vote.leader_id.term, self.clock.monotonic());
                let voters = present.membership_config.voter_ids().map(NodeId);
                self.time.lead(present.vote.leader_id.term, voters.collect());
            } else {
                self.lease_table.resign();
                self.time.resign();
            }
            let members = present.membership_config.nodes();
            let places = members.map(|(node, addresses)| (NodeId(*node), addresses.peer.clone()));
            self.peers.locate(places.collect());
            let leader = leader_of(&present);
            seen.send_if_modified(|before| {
                let moved = *before != leader;
                if moved {
                    if leader.is_some() {
                        ::metrics::counter!(metrics::RAFT_LEADER_CHANGES_TOTAL).increment(1);
                    }
                    tracing::info!(
                        leader = ?leader.as_ref().map(|leader| leader.node.0),
                        term = present.vote.leader_id.term,
                        "leader changed"
                    );
                    before.clone_from(&leader);
                }
                moved
            });
            if server.changed().await.is_err() {
                self.lease_table.resign();
                self.time.resign();
                self.fail(Failure::internal("the consensus core has stopped"));
                return;
            }
        }
    }

    /// Reports a fatal error, unless one was already reported. A failure of the log or the state takes precedence over
    /// the Raft core's error.
    fn fail(&self, failure: Failure) {
        if self.stop.is_cancelled() {
            return;
        }
        let deeper = self.log.failure().borrow().clone();
        let deeper = deeper.or_else(|| self.state.failure().borrow().clone());
        let failure = deeper.unwrap_or(failure);
        tell_first(&self.failed, failure);
    }

    /// Periodically updates the metrics, records the cluster ID once the state has it, and reports fatal errors.
    pub(crate) async fn pulse(self) {
        let mut tick = tokio::time::interval(SAMPLE);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failure = self.state.failure();
        let mut log_failure = self.log.failure();
        let mut progress = self.state.progress();
        let mut named = false;
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                Ok(()) = failure.changed() => {}
                Ok(()) = log_failure.changed() => {}
                // Until the cluster ID is known, look for it after each applied entry. One of the log's first entries
                // sets it.
                Ok(()) = progress.changed(), if !named => {}
                () = self.stop.cancelled() => return,
            }
            let core = self.state.raft().metrics().borrow_watched().clone();
            let known = log_failure.borrow_and_update().clone();
            if let Some(failure) = known.or_else(|| failure.borrow_and_update().clone()) {
                self.fail(failure);
                return;
            }
            if let Err(fatal) = &core.running_state {
                self.fail(Failure::internal(fatal.to_string()));
                return;
            }
            if self.peers.is_removed() {
                self.fail(self.removed());
                return;
            }
            if let Some(why) = self.peers.superseded() {
                self.fail(Failure {
                    cause: Cause::Outdated,
                    why: mark_outdated(&self.dir, why),
                });
                return;
            }
            if let Some(why) = self.misplaced(&core) {
                self.fail(Failure::other(why));
                return;
            }
            match self.join() {
                Ok(joined) => named = joined,
                Err(error) => {
                    self.fail(Failure::other(error.to_string()));
                    return;
                }
            }
            self.record_metrics(&core);
        }
    }

    /// Records this node's removal in the data directory, and then returns the failure to report.
    fn removed(&self) -> Failure {
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        match dir.as_mut().map(DataDir::retire).transpose() {
            Ok(_) => Failure {
                cause: Cause::Removed,
                why: REMOVED.to_owned(),
            },
            Err(error) => Failure::other(in_full(&error)),
        }
    }

    /// Returns an error message if nodes of a different cluster respond at the addresses of all other members. This
    /// node can then never reach its own cluster.
    fn misplaced(&self, core: &RaftMetrics<TypeConfig>) -> Option<String> {
        let members = core.membership_config.membership().nodes();
        let others: Vec<NodeId> = members
            .map(|(node, _)| NodeId(*node))
            .filter(|node| *node != self.peers.me())
            .collect();
        let theirs = self.peers.stranger_to(&others)?;
        let ours = self.peers.cluster().unwrap_or_default();
        Some(format!(
            "the data directory belongs to cluster {ours:032x}, but the nodes at all its peer addresses belong to \
             cluster {theirs:032x}; start this node with the correct directory, or with the addresses of its own \
             cluster"
        ))
    }

    /// Records the cluster's ID and data format once the state has them, and enables voting once this node has caught
    /// up. Returns whether the cluster ID is on disk.
    fn join(&self) -> Result<bool, JoinError> {
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(dir) = dir.as_mut() else { return Ok(true) };
        if dir.cluster().is_none() {
            let row = query::cluster(&self.state.view())?;
            let Some(row) = row else { return Ok(false) };
            dir.join(row.cluster)?;
            self.peers.name_cluster(row.cluster);
        }
        let format = query::format(&self.state.view())?;
        dir.raise(format)?;
        // A usable lease proves that this node has caught up, because it must first have applied everything that was
        // committed when the lease was granted.
        let lease = self.lease.view(self.state.applied(), self.state.generation());
        if !dir.votes() && lease.valid_until.is_some() {
            dir.allow_voting()?;
            self.peers.allow_voting();
            tracing::info!("this node has caught up and can now vote");
        }
        Ok(true)
    }

    fn record_metrics(&self, core: &RaftMetrics<TypeConfig>) {
        let applied = self.state.applied();
        let committed = core.local_committed.map_or(0, |id| id.index);
        gauge(
            metrics::RAFT_IS_LEADER,
            u64::from(core.state == ServerState::Leader),
        );
        gauge(metrics::RAFT_TERM, core.current_term);
        gauge(
            metrics::RAFT_APPLIED_LAG_ENTRIES,
            committed.saturating_sub(applied.0),
        );
        gauge(metrics::RAFT_LOG_BYTES, self.log.bytes());
        gauge(metrics::RAFT_LOG_ENTRIES, self.log.count());
        let snapshot = core.snapshot.map_or(0, |id| id.index);
        gauge(metrics::RAFT_SNAPSHOT_INDEX, snapshot);
        let remaining = self.lease.view(applied, self.state.generation()).remaining();
        ::metrics::gauge!(metrics::LEASE_REMAINING_SECONDS).set(remaining.as_secs_f64());
        gauge(metrics::DRAINED, u64::from(self.lease.reported().drained));
    }
}

fn leader_of(server: &RaftServerMetrics<TypeConfig>) -> Option<LeaderSeen> {
    let node = server.current_leader?;
    let addresses = server.membership_config.get_node(&node)?;
    Some(LeaderSeen {
        node: NodeId(node),
        peer: addresses.peer.clone(),
        term: server.vote.leader_id.term,
    })
}

#[allow(clippy::cast_precision_loss, reason = "metric values may be rounded")]
fn gauge(name: &'static str, value: u64) {
    ::metrics::gauge!(name).set(value as f64);
}
