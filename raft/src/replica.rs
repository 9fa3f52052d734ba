//! Defines `Replica`, the handle through which the rest of the process uses replication. It is cheap to clone.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use pushrail_machine::command::{Command, InitCluster};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::{BootId, LogIndex, NodeId};
use pushrail_model::response::{Rejection, Response};
use pushrail_model::shard::ShardId;
pub use pushrail_rocks::RocksProperties;
use tokio::time::Instant;

use crate::config::{PROPOSE_DEADLINE, ReplicaConfig};
use crate::directory::backup::BackupCheckpoint;
use crate::error::{FatalError, IneligibleMember, InitError, ProposeError, ReadError, StartError};
use crate::hints::{ChangeSubscription, HintStream};
use crate::lease::LeaseView;
pub use crate::lease::table::ReassignmentGuard;
use crate::membership;
use crate::membership::reconciler;
use crate::propose::announcements::UpcomingProposalGuard;
pub use crate::propose::{AppliedProposal, AppliedProposals, ProposalUrgency};
use crate::start::ReplicaComponents;
use crate::state::verification::StateComparison;
use crate::state::view::{Freshness, QueryResult, StateView};
use crate::status::{BuildInfo, ClusterStatus, LeaderView, MemberView, RaftRole, ReplicaStatus};
use crate::time::clock::Clock;
use crate::types::NodeAddresses;

mod reports;

/// How long a read may wait for the leader and for the state.
const READ_DEADLINE: Duration = Duration::from_secs(4);
/// How long a cluster status request waits for a leader. It is just long enough for one election, so that the caller
/// learns quickly if there is no leader.
const STATUS_DEADLINE: Duration = Duration::from_millis(1_500);

/// A handle to this node's replica of the log and the state.
#[derive(Clone)]
pub struct Replica {
    parts: Arc<ReplicaComponents>,
}

impl Replica {
    /// Opens the log and the state, listens for peers, and rejoins the cluster if this node belongs to one.
    pub fn start(
        config: ReplicaConfig,
        clock: Arc<dyn Clock>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        // Return a boxed future, because the body of an `async fn` is compiled in each crate that awaits it. This body
        // would include all of openraft.
        Box::pin(async move {
            let parts = ReplicaComponents::start(config, clock).await?;
            Ok(Self {
                parts: Arc::new(parts),
            })
        })
    }

    /// Forms a cluster of these members, which must include this node. It is safe to call again if that cluster exists.
    ///
    /// No cluster is formed unless every member responds at its address and agrees. The call succeeds once this node's
    /// state has the cluster ID, and takes at most five seconds.
    pub async fn init_cluster(&self, members: BTreeMap<NodeId, NodeAddresses>) -> Result<(), InitError> {
        let deadline = Instant::now() + PROPOSE_DEADLINE;
        membership::validate_members(&members)?;
        self.parts.bootstrapper.collect_agreements(&members).await?;
        membership::initialize_cluster(self.parts.state.raft(), &members).await?;
        let command = Command::InitCluster(InitCluster {
            cluster: rand::random(),
            hash_key: rand::random(),
            format: self.parts.bootstrapper.newest_common_data_format(&members).await,
        });
        let proposed = self
            .propose_with_deadline(command, deadline)
            .await
            .map_err(|error| InitError::Unfinished(error.to_string()))?;
        if !matches!(
            proposed.response,
            Response::Done | Response::Rejected(Rejection::AlreadyInitialised)
        ) {
            return Err(InitError::Unfinished(format!(
                "unexpected response {:?}",
                proposed.response
            )));
        }
        let remaining = deadline.saturating_duration_since(Instant::now());
        self.await_applied(proposed.index, remaining)
            .await
            .map_err(|error| InitError::Unfinished(error.to_string()))?;
        // Load the cluster ID, so that nodes of other clusters are rejected from now on.
        self.parts.cluster_id();
        Ok(())
    }

    /// Checks that `node` responds at this peer address and can join this cluster, which uses data format `format`.
    pub async fn check_can_join(
        &self,
        node: NodeId,
        peer: &str,
        format: u32,
    ) -> Result<(), IneligibleMember> {
        self.parts.bootstrapper.check_can_join(node, peer, format).await
    }

    /// Announces that a command will be proposed right after the returned guard is dropped. While the guard exists and
    /// an earlier batch is in flight, other commands wait so that they can share a batch with the announced command.
    pub fn announce_upcoming_proposal(&self) -> UpcomingProposalGuard {
        self.parts.batcher.announce_upcoming_proposal()
    }

    /// Proposes a command through the current leader and returns its result within five seconds.
    ///
    /// A command larger than [`pushrail_model::limits::ENTRY_BYTES_MAX`] is rejected.
    pub async fn propose(&self, command: Command) -> Result<AppliedProposal, ProposeError> {
        self.propose_with_deadline(command, Instant::now() + PROPOSE_DEADLINE)
            .await
    }

    /// Like [`Replica::propose`], but returns by `deadline` if that is earlier.
    pub async fn propose_with_deadline(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<AppliedProposal, ProposeError> {
        let deadline = deadline.min(Instant::now() + PROPOSE_DEADLINE);
        self.parts.batcher.propose(command, None, deadline).await
    }

    /// Like [`Replica::propose_with_deadline`], but adds the commands in `followers` to the same entry, so that no
    /// reader sees a state between the commands. The additional commands are applied even if `command` is rejected, and
    /// their responses are discarded.
    pub async fn propose_in_same_entry(
        &self,
        command: Command,
        followers: Vec<Command>,
        deadline: Instant,
    ) -> Result<AppliedProposal, ProposeError> {
        let deadline = deadline.min(Instant::now() + PROPOSE_DEADLINE);
        self.parts
            .batcher
            .propose_with_extra_commands(command, followers, None, deadline)
            .await
    }

    /// Like [`Replica::propose`], but for any number of commands, which share one entry. An urgent proposal without
    /// commands makes the leader stop delaying this node's earlier non-urgent proposals.
    pub async fn propose_all(
        &self,
        commands: Vec<Command>,
        urgency: ProposalUrgency,
    ) -> Result<AppliedProposals, ProposeError> {
        let deadline = Instant::now() + PROPOSE_DEADLINE;
        self.parts
            .batcher
            .propose_all(commands, urgency, None, deadline)
            .await
    }

    /// Like [`Replica::propose`], but only while this node leads in `term`, so that a leader's decision cannot outlive
    /// its term.
    pub async fn propose_as_leader(
        &self,
        term: u64,
        command: Command,
    ) -> Result<AppliedProposal, ProposeError> {
        let deadline = Instant::now() + PROPOSE_DEADLINE;
        self.parts.batcher.propose(command, Some(term), deadline).await
    }

    /// Runs a query on a blocking thread, against a consistent view with the requested freshness.
    pub async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl FnOnce(&StateView) -> T + Send + 'static,
    ) -> Result<QueryResult<T>, ReadError> {
        self.read_with_deadline(freshness, Instant::now() + READ_DEADLINE, query)
            .await
    }

    /// Like [`Replica::read`], but waits only until `deadline`.
    pub async fn read_with_deadline<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        query: impl FnOnce(&StateView) -> T + Send + 'static,
    ) -> Result<QueryResult<T>, ReadError> {
        self.read_with_deferred_query(freshness, deadline, async { query })
            .await
    }

    /// Like [`Replica::read_with_deadline`], but awaits `prepare` to get the query once the state is fresh enough.
    pub async fn read_with_deferred_query<T: Send + 'static, Q: FnOnce(&StateView) -> T + Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        prepare: impl Future<Output = Q>,
    ) -> Result<QueryResult<T>, ReadError> {
        let started_at = self.parts.clock.monotonic();
        let confirmed = self.wait_for_freshness(freshness, deadline).await?;
        let query = prepare.await;
        let parts = Arc::clone(&self.parts);
        tokio::task::spawn_blocking(move || {
            let view = parts.state.view();
            let age = if confirmed {
                Some(parts.clock.monotonic().saturating_duration_since(started_at))
            } else {
                parts.lease.max_staleness(view.applied_index())
            };
            QueryResult {
                value: query(&view),
                token: view.consistency_token(),
                age,
            }
        })
        .await
        .map_err(|error| ReadError::State(error.to_string()))
    }

    /// Waits until this node's state has the requested freshness. Returns whether the leader confirmed it.
    async fn wait_for_freshness(&self, freshness: Freshness, deadline: Instant) -> Result<bool, ReadError> {
        match freshness {
            Freshness::Local => Ok(false),
            Freshness::AtLeast(token) if token.group != 0 => Err(ReadError::ForeignToken),
            Freshness::AtLeast(token) => {
                let remaining = deadline.saturating_duration_since(Instant::now());
                self.await_applied(token.index, remaining).await?;
                Ok(false)
            }
            Freshness::Linearizable => {
                let (_, index) = self.parts.leader_client.read_index(deadline).await?;
                let remaining = deadline.saturating_duration_since(Instant::now());
                self.await_applied(index, remaining).await?;
                Ok(true)
            }
        }
    }

    /// Returns a view of this node's current state without waiting.
    pub fn view(&self) -> StateView {
        self.parts.state.view()
    }

    /// Returns the last index of the latest snapshot that this node needed, or 0. An older state is far behind.
    pub fn needed_snapshot_index(&self) -> LogIndex {
        self.parts.peers.snapshot_transfers().needed.index()
    }

    /// Waits until this node has applied `index`.
    pub async fn await_applied(&self, index: LogIndex, within: Duration) -> Result<(), ReadError> {
        self.parts.state.await_applied(index, within).await
    }

    /// Returns a `LeaseView` of this node's lease. It tells whether attempts may start, and also gives the state's
    /// time.
    pub fn lease(&self) -> LeaseView {
        let state = &self.parts.state;
        self.parts
            .lease
            .view(state.applied_index(), state.database_generation())
    }

    /// Returns the lease for an attempt that was selected from a view at `index`.
    ///
    /// If the lease expired and was granted again, it is valid for the attempt only if that view includes everything
    /// that was committed at the time of the new grant. It is not enough for this node to have applied those entries
    /// after the view was created.
    pub fn lease_for_view_index(&self, index: LogIndex) -> LeaseView {
        self.parts
            .lease
            .view(index, self.parts.state.database_generation())
    }

    /// Waits until the owner of `shard` can no longer start attempts on a state older than `index`, or has no lease.
    pub async fn await_fence(
        &self,
        shard: ShardId,
        index: LogIndex,
        within: Duration,
    ) -> Result<(), ReadError> {
        self.parts
            .leader_client
            .await_fence(shard, index, Instant::now() + within)
            .await
    }

    /// Subscribes to future changes of destinations, destination health and shards. This is meant for periodic tasks.
    pub fn subscribe_change_hints(&self) -> ChangeSubscription {
        self.parts.hints.subscribe_changes()
    }

    /// Returns the longest delivery lag that any member reports. The lag is how late a node starts deliveries because
    /// it is short of CPU.
    pub fn max_member_delivery_lag(&self) -> Duration {
        self.parts.lease.delivery_lag()
    }

    /// Subscribes the delivery loop to the hints that are sent from now on.
    pub fn subscribe_hints(&self) -> HintStream {
        self.parts.hints.subscribe()
    }

    /// Returns this node's ID.
    pub fn node_id(&self) -> NodeId {
        self.parts.node
    }

    /// Returns the binary that this node runs.
    pub fn build_info(&self) -> Option<&BuildInfo> {
        self.parts.build.as_ref()
    }

    /// Returns the boot number of this start.
    pub fn boot_id(&self) -> BootId {
        self.parts.boot
    }

    /// Returns this node's local status, without contacting other nodes.
    pub fn status(&self) -> ReplicaStatus {
        let core = self.parts.state.raft().metrics().borrow_watched().clone();
        let index = |id: Option<crate::types::LogId>| LogIndex(id.map_or(0, |id| id.index));
        let failed = self.parts.failed.borrow().clone().map(|failure| failure.reason);
        let (log_bytes, log_entries) = self.parts.log_size();
        ReplicaStatus {
            node: self.parts.node,
            boot: self.parts.boot,
            cluster: self.parts.cluster_id(),
            initialised: core.membership_config.nodes().next().is_some(),
            contacted: self.parts.peers.was_contacted_as_member(),
            can_vote: self.parts.peers.can_vote(),
            role: if failed.is_some() {
                RaftRole::Stopped
            } else {
                role_from_server_state(core.state)
            },
            term: core.current_term,
            leader: core.current_leader.map(NodeId),
            applied: self.parts.state.applied_index(),
            committed: index(core.local_committed),
            last_log: LogIndex(core.last_log_index.unwrap_or(0)),
            log_bytes,
            log_entries,
            snapshot: core.snapshot.map(|id| LogIndex(id.index)),
            members: membership::members(self.parts.state.raft()),
            failed,
        }
    }

    /// Requests the cluster status from the current leader.
    pub async fn cluster_status(&self) -> Result<ClusterStatus, ReadError> {
        self.parts
            .leader_client
            .cluster_status(Instant::now() + STATUS_DEADLINE)
            .await
    }

    /// Returns what the leader knows about the members, or `None` if this node is not the leader. Use
    /// [`Replica::propose_as_leader`] to propose commands that are based on this information.
    pub fn leader_view(&self) -> Option<LeaderView> {
        let (term, since) = self.parts.lease_table.current_leadership()?;
        let now = self.parts.clock.monotonic();
        let known = self.parts.lease_table.members();
        let membership = membership::effective_membership(self.parts.state.raft());
        let voters: Vec<u64> = membership.voter_ids().collect();
        // If the state is unreadable, the error is reported elsewhere.
        let desired = query::members::desired_members(&self.parts.state.view()).unwrap_or_default();
        let retiring = reconciler::retiring_nodes(&desired, &known, now);
        let members = membership.nodes().map(|(&id, _)| {
            let node = NodeId(id);
            let granted = known.get(&node);
            MemberView {
                retiring: retiring.contains(&node),
                node,
                voter: voters.contains(&id),
                last_seen: granted.map(|granted| granted.at),
                lease_expired: self.parts.lease_table.is_expired(node, now),
                report: granted.map(|granted| granted.report.clone()),
            }
        });
        Some(LeaderView {
            term,
            since,
            previous_leases_expired: self.parts.lease_table.previous_leases_expired(now),
            members: members.collect(),
        })
    }

    /// Blocks new leases for `owners`, whose leases have expired, while their shards are reassigned in `term`.
    ///
    /// Drop the guard once the reassignment is applied on this node. Returns `None` if an owner may hold a lease again
    /// or this node no longer leads in `term`. The caller must then plan the reassignment again.
    pub fn block_leases_for_reassignment(
        &self,
        term: u64,
        owners: &BTreeSet<NodeId>,
    ) -> Option<ReassignmentGuard> {
        let now = self.parts.clock.monotonic();
        self.parts.lease_table.begin_reassignment(term, owners, now)
    }

    /// Immediately tells the leader that this node is about to stop, so that it moves the shards to other nodes.
    pub fn report_leaving(&self) {
        self.parts.lease.report_leaving();
    }

    /// Whether this node is about to stop. Clients with long-running calls should then use another node instead.
    pub fn is_leaving(&self) -> bool {
        self.parts.lease.local_status().leaving
    }

    /// Takes this node out of service. Its shards and leadership move to other nodes, and stay away until
    /// [`Replica::return_to_service`] is called or the node restarts. The node keeps serving requests, voting and replicating.
    pub fn drain(&self) {
        self.parts.lease.set_drained(true);
    }

    /// Returns this node to service. A withdrawn node returns as soon as its fault has ended.
    pub fn return_to_service(&self) {
        self.parts.health.end_probation();
        self.parts.lease.set_drained(false);
    }

    /// Whether an operator has taken this node out of service.
    pub fn is_drained(&self) -> bool {
        self.parts.lease.local_status().drained
    }

    /// Reports that this stopping node has recorded all its attempts.
    pub fn report_attempts_recorded(&self) {
        self.parts.lease.report_attempts_recorded();
    }

    /// Whether the cluster was restored and has not been resumed yet. Nothing may be delivered until then.
    pub fn is_paused_after_restore(&self) -> bool {
        self.parts.is_paused_after_restore()
    }

    /// Whether the leader has found that fewer than a majority of voters have more free disk space than their reserve.
    /// Until a leader has reported on this, returns whether this node's free space is below its own reserve.
    pub fn disk_reserve_reached(&self) -> bool {
        self.parts.lease.disk_reserve_reached()
    }

    /// Returns the latest comparison of the nodes' states since this node started.
    pub fn last_state_comparison(&self) -> Option<StateComparison> {
        self.parts.verifier.latest_comparison()
    }

    /// Creates a checkpoint of this node's current state for a backup. This blocks on disk I/O.
    pub fn create_backup_checkpoint(&self) -> Result<BackupCheckpoint, StoreError> {
        BackupCheckpoint::new(self.parts.snapshots.create_checkpoint()?)
    }

    /// Returns the database's metrics. This also detects failed background writes, and then stops the replica. Call it
    /// periodically, so that even an idle replica notices such a failure.
    pub fn poll_store_metrics(&self) -> Result<RocksProperties, StoreError> {
        self.parts.state.poll_store_metrics()
    }

    /// Resolves with the reason if the replica fails. The process must then exit with a non-zero status. Never resolves
    /// after a graceful stop.
    pub fn wait_for_failure(&self) -> impl Future<Output = FatalError> + Send + 'static {
        let mut failed = self.parts.failed.subscribe();
        async move {
            loop {
                if let Some(failure) = failed.borrow_and_update().clone() {
                    return failure;
                }
                if failed.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Stops gracefully: rejects new commands, disconnects peers, shuts down the Raft core and flushes the state.
    pub async fn stop(self) {
        self.parts.stop().await;
    }
}

fn role_from_server_state(state: ServerState) -> RaftRole {
    match state {
        ServerState::Leader => RaftRole::Leader,
        ServerState::Follower => RaftRole::Follower,
        ServerState::Candidate => RaftRole::Candidate,
        ServerState::Learner => RaftRole::Learner,
        ServerState::Shutdown => RaftRole::Stopped,
    }
}
