//! Handles the members' requests to the leader: leases, read indexes, fences and cluster status.
//!
//! Invariant: a response relies on this node's leadership only if a majority confirmed it after the request arrived.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use pushrail_machine::query;
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_model::member::MemberWish;
use pushrail_model::shard::{Ownership, ShardId};
use pushrail_model::time::Timestamp;
use tokio::time::{timeout, timeout_at};

use crate::config::{LEASE, REACHED_WITHIN};
use crate::directory::disk;
use crate::error::ReadError;
use crate::lease::table::LeaseTable;
use crate::lease::{Grant, LeaseKeeper};
use crate::membership;
use crate::peer::connections::Peers;
use crate::state::own::OwnState;
use crate::status::{ClusterStatus, MemberReport, MemberStatus};
use crate::time::clock::Clock;
use crate::time::timekeeper::Timekeeper;

/// How long a majority may take to confirm the leader.
const CONFIRM: Duration = Duration::from_millis(1_200);
/// How often someone who waits for a fence looks whether a lease is over.
const LOOK: Duration = Duration::from_millis(50);

/// The leader's service; every node has one, and turns callers away while it does not lead.
pub(crate) struct LeaderService {
    state: OwnState,
    lease_table: Arc<LeaseTable>,
    time: Arc<Timekeeper>,
    // What this node itself was told, by the leader before.
    told: Arc<LeaseKeeper>,
    clock: Arc<dyn Clock>,
    peers: Arc<Peers>,
}

/// Why a question has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaderError {
    /// This node does not lead, or cannot show that it does.
    NotLeading {
        /// Why.
        why: String,
    },
    /// The node that asks was removed from the cluster.
    Removed,
    /// Something else went wrong here.
    Failed(ReadError),
}

impl From<ReadError> for LeaderError {
    fn from(error: ReadError) -> Self {
        Self::Failed(error)
    }
}

impl LeaderError {
    /// As the one who asked learns it.
    pub(crate) fn into_read_error(self) -> ReadError {
        match self {
            Self::NotLeading { why } => ReadError::NoLeader { why },
            Self::Removed => ReadError::Removed,
            Self::Failed(error) => error,
        }
    }
}

/// How a wait for a fence ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fenced {
    /// Nothing starts on older terms any more.
    Yes,
    /// This owner has not said so in time.
    SilentOwner(NodeId),
}

impl LeaderService {
    pub(crate) fn new(
        state: OwnState,
        lease_table: Arc<LeaseTable>,
        time: Arc<Timekeeper>,
        told: Arc<LeaseKeeper>,
        clock: Arc<dyn Clock>,
        peers: Arc<Peers>,
    ) -> Self {
        Self {
            state,
            lease_table,
            time,
            told,
            clock,
            peers,
        }
    }

    /// The term of this leadership and the index that a read must have applied, once a majority has confirmed it.
    pub(crate) async fn confirm(&self) -> Result<(u64, LogIndex), LeaderError> {
        let confirming = self.state.raft().get_read_linearizer(ReadPolicy::ReadIndex);
        let linearizer = match timeout(CONFIRM, confirming).await {
            Ok(Ok(linearizer)) => linearizer,
            Ok(Err(error)) => return Err(not_leading(error)),
            Err(_) => {
                return Err(LeaderError::NotLeading {
                    why: "no majority confirmed the leader in time".to_owned(),
                });
            }
        };
        let id = linearizer.read_log_id().log_id();
        Ok((id.leader_id.term, LogIndex(id.index)))
    }

    /// Grants `node` a lease, if a majority confirms this leader now, and the clocks of a majority agree.
    ///
    /// Without a time nothing can be recorded, so nothing may be sent either. A node that is behind is told the time and
    /// what is committed, and granted nothing: whoever holds a lease is given shards, and waited for.
    pub(crate) async fn lease(&self, node: NodeId, report: MemberReport) -> Result<Grant, LeaderError> {
        // Whether this node leads or not: what is committed stays true.
        if self.has_removed(node)? {
            return Err(LeaderError::Removed);
        }
        // Order: heard before anything is waited for, which would make the clock look slow.
        self.time.hear(node, report.clock, self.clock.monotonic());
        let taken = self.lease_table.take_up();
        let (term, commit) = self.confirm().await?;
        // Order: known whatever becomes of the question. Who could lead in this node's place is found among these.
        self.lease_table
            .note(term, node, report.clone(), self.clock.monotonic());
        self.begin_time(term, commit).await?;
        let stamp = self
            .time
            .stamp_within(Some(term), CONFIRM)
            .await
            .map_err(|why| LeaderError::NotLeading { why: why.to_string() })?;
        let told = Grant {
            term,
            state_time: stamp.time,
            time_of_day: stamp.time_of_day,
            commit,
            length: Duration::ZERO,
            disk_reserve_reached: self.disk_reserve_reached(),
        };
        if report.behind || !self.reaches(node) {
            return Ok(told);
        }
        if !self
            .lease_table
            .grant(term, node, report, taken, self.clock.monotonic())
        {
            return Err(LeaderError::NotLeading {
                why: format!(
                    "the leadership of term {term} has just begun or ended, or the node's shards are being given away"
                ),
            });
        }
        Ok(Grant {
            length: LEASE,
            ..told
        })
    }

    fn disk_reserve_reached(&self) -> Option<bool> {
        let (known, now) = (self.lease_table.members(), self.clock.monotonic());
        let led = age(now, self.lease_table.leading().map_or(now, |(_, since)| since));
        let (mut reports, mut awaited) = (Vec::new(), 0);
        for voter in membership::present(self.state.raft()).voter_ids() {
            match known.get(&NodeId(voter)) {
                Some(known) => reports.push((known.report.disk, age(now, known.at))),
                None if led < disk::COUNTS_FOR => awaited += 1,
                None => reports.push((None, led)),
            }
        }
        disk::reserve_reached(&reports, awaited)
    }

    /// Whether `node` was a member, and has left for good.
    fn has_removed(&self, node: NodeId) -> Result<bool, LeaderError> {
        let membership = membership::present(self.state.raft());
        let is_member = membership.get_node(&node.0).is_some();
        let applied = membership.log_id().map_or(0, |id| id.index) <= self.state.applied().0;
        if is_member || !applied {
            return Ok(false);
        }
        let wishes = query::members::wishes(&self.state.view()).map_err(unreadable)?;
        Ok(wishes.get(&node).is_some_and(MemberWish::is_retired))
    }

    /// Whether `node` has answered this leader lately. One that asks, but that nothing comes to, would hold its shards and
    /// never hear of what is due there.
    fn reaches(&self, node: NodeId) -> bool {
        let answered = self.peers.since_answer(node);
        // This leadership may have begun a moment ago.
        let led = self
            .lease_table
            .leading()
            .map(|(_, since)| age(self.clock.monotonic(), since));
        node == self.peers.me()
            || [answered, led]
                .into_iter()
                .flatten()
                .any(|ago| ago < REACHED_WITHIN)
    }

    /// Once a term: no time is said that lies before the state's, or before what the last leader said.
    async fn begin_time(&self, term: u64, commit: LogIndex) -> Result<(), LeaderError> {
        if self.time.has_begun(term) {
            return Ok(());
        }
        self.state.await_applied(commit, CONFIRM).await?;
        let state_clock = query::clock(&self.state.view()).map_err(unreadable)?;
        let followed = self.told.view(self.state.applied(), self.state.generation());
        let followed = Some(followed.state_now()).filter(|time| *time > Timestamp::ZERO);
        self.time.begin(term, state_clock, followed);
        Ok(())
    }

    /// Waits until the owner of `shard` starts nothing on terms older than `index`, or may start nothing at all.
    pub(crate) async fn await_fence(
        &self,
        shard: ShardId,
        index: LogIndex,
        within: Duration,
    ) -> Result<Fenced, LeaderError> {
        let deadline = tokio::time::Instant::now() + within;
        self.confirm().await?;
        self.state.await_applied(index, within).await?;
        let mut changes = self.lease_table.changes();
        let Some(first) = self.owner(shard)? else {
            return Ok(Fenced::Yes);
        };
        loop {
            // Whoever may start anything is asked, not the owner alone: a lease that was renewed while its shards
            // were being given away belongs to a node that still takes itself for their owner.
            if !self.may_start_before(index, first.owner).await? {
                return Ok(Fenced::Yes);
            }
            if tokio::time::Instant::now() >= deadline {
                return Ok(Fenced::SilentOwner(first.owner));
            }
            // Time alone may end a lease, so this looks again by itself; a closed channel only means the same.
            let look = (tokio::time::Instant::now() + LOOK).min(deadline);
            timeout_at(look, changes.changed()).await.ok();
        }
    }

    /// Whether the owner, or any node that holds a lease, may still start something on terms older than `index`.
    async fn may_start_before(&self, index: LogIndex, owner: NodeId) -> Result<bool, LeaderError> {
        let mut nodes: BTreeSet<NodeId> = self.lease_table.members().into_keys().collect();
        nodes.insert(owner);
        for node in nodes {
            let fenced = self.lease_table.fence(node).is_some_and(|fence| fence >= index);
            if !fenced && !self.is_silenced(node).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether `node` certainly may start nothing. A majority must confirm that this node still leads: an earlier
    /// leader hears from nobody, and would believe every lease to be over.
    async fn is_silenced(&self, node: NodeId) -> Result<bool, LeaderError> {
        // Order: the term, then the lease, then the confirmation. Where both terms are the same, nobody else led in
        // between who could have granted another lease.
        let led = self.lease_table.leading().map(|(term, _)| term);
        if !self.lease_table.is_over(node, self.clock.monotonic()) {
            return Ok(false);
        }
        let (term, _) = self.confirm().await?;
        Ok(led == Some(term))
    }

    fn owner(&self, shard: ShardId) -> Result<Option<Owned>, LeaderError> {
        let ownership = query::assignment::of(&self.state.view(), shard).map_err(unreadable)?;
        Ok(ownership.map(|Ownership { owner, epoch, .. }| Owned {
            owner,
            epoch: epoch.0,
        }))
    }

    /// The leader's view of all members.
    pub(crate) async fn cluster_status(&self) -> Result<ClusterStatus, LeaderError> {
        // Order: the time, then the confirmation. An earlier leader that was suspended would believe all leases to be over.
        let led = self.lease_table.leading().map(|(term, _)| term);
        let now = self.clock.monotonic();
        let (term, _) = self.confirm().await?;
        let metrics = self.state.raft().metrics().borrow_watched().clone();
        let granted = self.lease_table.members();
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        let replication = metrics.replication.unwrap_or_default();
        let last_log = LogIndex(metrics.last_log_index.unwrap_or(0));
        let clocks = self.time.sight();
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
                lease_over: led == Some(term) && self.lease_table.is_over(node, now),
                matched,
                clock_ahead: clocks
                    .as_ref()
                    .and_then(|clocks| clocks.ahead.get(&node).copied()),
                copying: self.peers.transfers().to(node),
            }
        });
        Ok(ClusterStatus {
            leader: NodeId(metrics.id),
            term,
            applied: self.state.applied(),
            committed: LogIndex(metrics.cluster_committed.map_or(0, |id| id.index)),
            last_log,
            members: members
                .map(|member| (member.node, member))
                .collect::<BTreeMap<_, _>>()
                .into_values()
                .collect(),
            time_ahead: clocks.as_ref().and_then(|clocks| clocks.time_ahead),
            clocks_apart: clocks.and_then(|clocks| clocks.apart),
        })
    }
}

/// An ownership; a shard that is only asked to move has the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Owned {
    owner: NodeId,
    epoch: u64,
}

fn age(now: Instant, earlier: Instant) -> Duration {
    now.saturating_duration_since(earlier)
}

fn unreadable(error: pushrail_machine::store::StoreError) -> LeaderError {
    LeaderError::Failed(ReadError::State(error.to_string()))
}

fn not_leading(
    error: RaftError<crate::types::TypeConfig, LinearizableReadError<crate::types::TypeConfig>>,
) -> LeaderError {
    match error {
        RaftError::APIError(error) => LeaderError::NotLeading {
            why: error.to_string(),
        },
        RaftError::Fatal(_) => LeaderError::Failed(ReadError::Stopped),
    }
}
