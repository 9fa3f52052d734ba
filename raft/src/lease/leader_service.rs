//! Handles the members' requests to the leader: leases, read indexes, fences and cluster status.
//!
//! Invariant: before this node responds as the leader, a majority must confirm that it still is the leader. The
//! confirmation must happen after the request arrived.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use pushrail_machine::query;
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_model::member::DesiredMember;
use pushrail_model::shard::ShardId;
use pushrail_model::time::Timestamp;
use tokio::time::{timeout, timeout_at};

use crate::config::{LEASE_DURATION, REACHABILITY_TIMEOUT};
use crate::disk;
use crate::error::ReadError;
use crate::lease::log_positions::LogPositions;
use crate::lease::table::LeaseTable;
use crate::lease::{LeaseGrant, LeaseTracker};
use crate::membership;
use crate::peer::connections::PeerRegistry;
use crate::state::local::LocalState;
use crate::status::{ClusterStatus, MemberReport, MemberStatus};
use crate::time::clock::Clock;
use crate::time::leader_clock::LeaderClock;

/// How long a majority may take to confirm the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(1_200);
/// While the leader waits for a fence, this is how often it checks whether a lease has expired.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Serves the members' requests to the leader. Every node has this service, but it rejects requests while the node is
/// not the leader.
pub(crate) struct LeaderService {
    state: LocalState,
    lease_table: Arc<LeaseTable>,
    time: Arc<LeaderClock>,
    // This node's own lease. It provides the state's time that the previous leader last announced.
    own_lease: Arc<LeaseTracker>,
    clock: Arc<dyn Clock>,
    peers: Arc<PeerRegistry>,
}

/// The reason that a request to the leader failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaderError {
    /// This node is not the leader, or cannot confirm that it is.
    NotLeading {
        /// The reason.
        reason: String,
    },
    /// The requesting node was removed from the cluster.
    Removed,
    /// Another error occurred on this node.
    Failed(ReadError),
}

impl From<ReadError> for LeaderError {
    fn from(error: ReadError) -> Self {
        Self::Failed(error)
    }
}

impl LeaderError {
    /// Converts this error into the one that the caller receives.
    pub(crate) fn into_read_error(self) -> ReadError {
        match self {
            Self::NotLeading { reason } => ReadError::NoLeader { reason },
            Self::Removed => ReadError::Removed,
            Self::Failed(error) => error,
        }
    }
}

/// The result of waiting for a fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FenceResult {
    /// The fence is in place: no attempt can start any more on a state older than the requested index.
    Confirmed,
    /// This node did not report the fence in time.
    Late(NodeId),
}

impl LeaderService {
    pub(crate) fn new(
        state: LocalState,
        lease_table: Arc<LeaseTable>,
        time: Arc<LeaderClock>,
        own_lease: Arc<LeaseTracker>,
        clock: Arc<dyn Clock>,
        peers: Arc<PeerRegistry>,
    ) -> Self {
        Self {
            state,
            lease_table,
            time,
            own_lease,
            clock,
            peers,
        }
    }

    /// Confirms leadership with a majority. Returns the term and the index that must be applied before a read.
    pub(crate) async fn confirm_leadership(&self) -> Result<(u64, LogIndex), LeaderError> {
        let confirming = self.state.raft().get_read_linearizer(ReadPolicy::ReadIndex);
        let linearizer = match timeout(CONFIRM_TIMEOUT, confirming).await {
            Ok(Ok(linearizer)) => linearizer,
            Ok(Err(error)) => return Err(not_leading_error(error)),
            Err(_) => {
                return Err(LeaderError::NotLeading {
                    reason: "the leader could not reach a majority of the nodes in time".to_owned(),
                });
            }
        };
        let id = *linearizer.read_log_id().log_id();
        Ok((id.leader_id.term, LogIndex(id.index)))
    }

    /// Grants `node` a lease if a majority confirms this leader and a majority of the clocks agree.
    ///
    /// While the clocks disagree, attempts cannot be recorded, so none may be started. A node that is behind receives
    /// the time and the commit index but no lease. With a lease it would be assigned shards, and callers of
    /// `await_fence` would have to wait for it to catch up.
    pub(crate) async fn grant_lease(
        &self,
        node: NodeId,
        report: MemberReport,
    ) -> Result<LeaseGrant, LeaderError> {
        // This check is valid even if this node is not the leader, because a committed removal is final.
        if self.is_node_removed(node)? {
            return Err(LeaderError::Removed);
        }
        // Order: record the member's clock reading before waiting for anything. A reading that is recorded late would
        // make the member's clock appear slow.
        self.time
            .record_member_wall_time(node, report.clock, self.clock.monotonic());
        let reassignments = self.lease_table.reassignment_count();
        let (term, commit) = self.confirm_leadership().await?;
        // Order: record the report even if the request fails below, because a leadership transfer uses these reports to
        // choose the next leader.
        self.lease_table
            .record_report(term, node, report.clone(), self.clock.monotonic());
        self.start_state_clock(term, commit).await?;
        let stamp = self
            .time
            .wait_for_timestamp(Some(term), CONFIRM_TIMEOUT)
            .await
            .map_err(|reason| LeaderError::NotLeading {
                reason: reason.to_string(),
            })?;
        let base_grant = LeaseGrant {
            term,
            state_time: stamp.time,
            time_of_day: stamp.time_of_day,
            commit,
            length: Duration::ZERO,
            disk_reserve_reached: self.disk_reserve_reached(),
            delivery_lag: self.delivery_lag(),
            log_positions: Some(self.log_positions(commit)),
        };
        if report.behind || !self.is_reachable(node) {
            return Ok(base_grant);
        }
        if !self
            .lease_table
            .grant(term, node, report, reassignments, self.clock.monotonic())
        {
            return Err(LeaderError::NotLeading {
                reason: format!(
                    "no lease was granted, because the leader of term {term} is new or has stepped down, or the \
                     node's shards are being reassigned"
                ),
            });
        }
        Ok(LeaseGrant {
            length: LEASE_DURATION,
            ..base_grant
        })
    }

    /// Returns the members' positions in the log, including those that only earlier leaders have seen.
    fn log_positions(&self, commit: LogIndex) -> LogPositions {
        let mut positions = self.own_lease.log_positions().unwrap_or_default();
        let replication = self.state.raft().metrics().borrow_watched().replication.clone();
        let transfers = self.peers.snapshot_transfers();
        for (node, matched) in replication.unwrap_or_default() {
            let node = NodeId(node);
            // Uncommitted entries do not count, because another leader may replace them.
            let matched = matched.map(|id| commit.min(LogIndex(id.index)));
            let copied = transfers
                .progress_for(node)
                .and(transfers.log_needed_after_index());
            if let Some(last) = matched.max(copied) {
                positions.advance(node, last.0 + 1);
            }
        }
        positions
    }

    /// Returns the highest delivery lag that any live member reports.
    fn delivery_lag(&self) -> Duration {
        let known = self.lease_table.members();
        let now = self.clock.monotonic();
        let live = known.values().filter(|known| age(now, known.at) < LEASE_DURATION);
        let lags = live.filter_map(|known| Some(known.report.work.load.as_ref()?.lag));
        lags.max().unwrap_or_default()
    }

    fn disk_reserve_reached(&self) -> Option<bool> {
        let known = self.lease_table.members();
        let now = self.clock.monotonic();
        let leader_age = age(
            now,
            self.lease_table
                .current_leadership()
                .map_or(now, |(_, since)| since),
        );
        let mut reports = Vec::new();
        let mut unreported = 0;
        for voter in membership::effective_membership(self.state.raft()).voter_ids() {
            match known.get(&NodeId(voter)) {
                Some(known) => reports.push((known.report.disk, age(now, known.at))),
                None if leader_age < disk::REPORT_TTL => unreported += 1,
                None => reports.push((None, leader_age)),
            }
        }
        disk::is_cluster_out_of_space(&reports, unreported)
    }

    /// Whether `node` has been permanently removed from the cluster.
    fn is_node_removed(&self, node: NodeId) -> Result<bool, LeaderError> {
        let membership = membership::effective_membership(self.state.raft());
        let is_member = membership.get_node(&node.0).is_some();
        let applied = membership.log_id().map_or(0, |id| id.index) <= self.state.applied_index().0;
        if is_member || !applied {
            return Ok(false);
        }
        let desired = query::members::desired_members(&self.state.view()).map_err(state_read_error)?;
        Ok(desired.get(&node).is_some_and(DesiredMember::is_retired))
    }

    /// Whether `node` has recently responded to this leader. A node that can send messages but not receive them must
    /// get no lease, because it would own shards without ever learning of their due deliveries.
    fn is_reachable(&self, node: NodeId) -> bool {
        let since_response = self.peers.time_since_response(node);
        // A leader that was only just elected may have no responses yet, so treat the election as a response from the
        // node.
        let leader_age = self
            .lease_table
            .current_leadership()
            .map(|(_, since)| age(self.clock.monotonic(), since));
        node == self.peers.local_id()
            || [since_response, leader_age]
                .into_iter()
                .flatten()
                .any(|ago| ago < REACHABILITY_TIMEOUT)
    }

    /// Starts the state's clock, once per term. The clock never starts behind the time stored in the state, nor behind
    /// the time that the previous leader announced.
    async fn start_state_clock(&self, term: u64, commit: LogIndex) -> Result<(), LeaderError> {
        if self.time.is_term_started(term) {
            return Ok(());
        }
        self.state.await_applied(commit, CONFIRM_TIMEOUT).await?;
        let state_clock = query::cluster_time(&self.state.view()).map_err(state_read_error)?;
        let follower_time = self
            .own_lease
            .view(self.state.applied_index(), self.state.database_generation());
        let follower_time = Some(follower_time.state_time_now()).filter(|time| *time > Timestamp::ZERO);
        self.time.start_term(term, state_clock, follower_time);
        Ok(())
    }

    /// Waits until the owner of `shard` either has no lease, or can no longer start attempts based on a state older
    /// than `index`.
    pub(crate) async fn await_fence(
        &self,
        shard: ShardId,
        index: LogIndex,
        within: Duration,
    ) -> Result<FenceResult, LeaderError> {
        let deadline = tokio::time::Instant::now() + within;
        self.confirm_leadership().await?;
        self.state.await_applied(index, within).await?;
        let mut changes = self.lease_table.subscribe();
        let Some(owner) = self.shard_owner(shard)? else {
            return Ok(FenceResult::Confirmed);
        };
        loop {
            // Check every lease holder, not only the current owner. If a previous owner's lease was renewed while its
            // shards were being reassigned, that node still believes that it owns them.
            let Some(late) = self.find_node_behind_fence(index, owner).await? else {
                return Ok(FenceResult::Confirmed);
            };
            if tokio::time::Instant::now() >= deadline {
                return Ok(FenceResult::Late(late));
            }
            // Wake up periodically as well as on changes, because a lease expires without any notification. The result
            // is ignored, because the loop checks again in any case.
            let next_poll = (tokio::time::Instant::now() + POLL_INTERVAL).min(deadline);
            timeout_at(next_poll, changes.changed()).await.ok();
        }
    }

    /// Returns a node, the owner or any other lease holder, that may still start an attempt on a state older than `index`.
    async fn find_node_behind_fence(
        &self,
        index: LogIndex,
        owner: NodeId,
    ) -> Result<Option<NodeId>, LeaderError> {
        let mut nodes: BTreeSet<NodeId> = self.lease_table.members().into_keys().collect();
        nodes.insert(owner);
        for node in nodes {
            let fenced = self
                .lease_table
                .last_reported_fence(node)
                .is_some_and(|fence| fence >= index);
            if !fenced && !self.holds_no_lease(node).await? {
                return Ok(Some(node));
            }
        }
        Ok(None)
    }

    /// Whether `node` definitely holds no lease, and so cannot start attempts. This needs a majority to confirm this
    /// leader, because a deposed leader gets no lease requests and would consider every lease expired.
    async fn holds_no_lease(&self, node: NodeId) -> Result<bool, LeaderError> {
        // Order: read the term, check the lease, then confirm leadership. If both terms match, no other leader can have
        // granted a lease in between.
        let leader_term = self.lease_table.current_leadership().map(|(term, _)| term);
        if !self.lease_table.is_expired(node, self.clock.monotonic()) {
            return Ok(false);
        }
        let (term, _) = self.confirm_leadership().await?;
        Ok(leader_term == Some(term))
    }

    fn shard_owner(&self, shard: ShardId) -> Result<Option<NodeId>, LeaderError> {
        let ownership = query::assignment::for_shard(&self.state.view(), shard).map_err(state_read_error)?;
        Ok(ownership.map(|ownership| ownership.owner))
    }

    /// Returns the leader's view of all members.
    pub(crate) async fn cluster_status(&self) -> Result<ClusterStatus, LeaderError> {
        // Order: read the time, then confirm leadership. Otherwise a leader that is suspended and deposed between the
        // two steps would wake up and consider all leases expired.
        let leader_term = self.lease_table.current_leadership().map(|(term, _)| term);
        let now = self.clock.monotonic();
        let (term, _) = self.confirm_leadership().await?;
        let metrics = self.state.raft().metrics().borrow_watched().clone();
        let granted = self.lease_table.members();
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        let replication = metrics.replication.unwrap_or_default();
        let last_log = LogIndex(metrics.last_log_index.unwrap_or(0));
        let clocks = self.time.observe_clocks();
        let members = metrics.membership_config.nodes().map(|(&id, addresses)| {
            let node = NodeId(id);
            let known = granted.get(&node);
            let matched = if id == metrics.id {
                Some(last_log)
            } else {
                replication
                    .get(&id)
                    .and_then(|matched| matched.map(|id| LogIndex(id.index)))
            };
            MemberStatus {
                node,
                addresses: addresses.clone(),
                voter: voters.contains(&id),
                report: known.map(|known| (known.report.clone(), age(now, known.at))),
                lease_expired: leader_term == Some(term) && self.lease_table.is_expired(node, now),
                matched,
                clock_ahead: clocks
                    .as_ref()
                    .and_then(|clocks| clocks.ahead.get(&node).copied()),
                snapshot_progress: self.peers.snapshot_transfers().progress_for(node),
            }
        });
        Ok(ClusterStatus {
            leader: NodeId(metrics.id),
            term,
            applied: self.state.applied_index(),
            committed: LogIndex(metrics.cluster_committed.map_or(0, |id| id.index)),
            last_log,
            members: members
                .map(|member| (member.node, member))
                .collect::<BTreeMap<_, _>>()
                .into_values()
                .collect(),
            time_ahead: clocks.as_ref().and_then(|clocks| clocks.time_ahead),
            clock_skew: clocks.and_then(|clocks| clocks.skew_message),
        })
    }
}

fn age(now: Instant, earlier: Instant) -> Duration {
    now.saturating_duration_since(earlier)
}

fn state_read_error(error: pushrail_machine::store::StoreError) -> LeaderError {
    LeaderError::Failed(ReadError::State(error.to_string()))
}

fn not_leading_error(
    error: RaftError<crate::types::TypeConfig, LinearizableReadError<crate::types::TypeConfig>>,
) -> LeaderError {
    match error {
        RaftError::APIError(error) => LeaderError::NotLeading {
            reason: error.to_string(),
        },
        RaftError::Fatal(_) => LeaderError::Failed(ReadError::Stopped),
    }
}
