//! The one handle through which the rest of the process speaks to replication. Cheap to clone.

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
use pushrail_model::token::Token;
pub use pushrail_rocks::Properties;
use tokio::time::Instant;

use crate::config::{PROPOSE_DEADLINE, ReplicaConfig};
use crate::directory::backup::BackupSource;
use crate::error::{Failure, InitError, ProposeError, ReadError, StartError, Unfit};
use crate::hints::HintStream;
use crate::lease::LeaseView;
pub use crate::lease::table::GivingAway;
use crate::membership;
use crate::membership::steward;
use crate::propose::announcements::Announcement;
use crate::start::Parts;
use crate::state::verification::Comparison;
use crate::state::view::{Answered, Freshness, View};
use crate::status::{Build, ClusterStatus, Leadership, MemberView, Role, Status, Work};
use crate::time::clock::Clock;
use crate::types::NodeAddresses;

/// How long a read may wait for the leader and for the state.
const READ_DEADLINE: Duration = Duration::from_secs(4);
/// How long a leader is looked for that can say how the cluster stands: an election, but no longer. Whoever asks wants to
/// see soon that there is none.
const STATUS_DEADLINE: Duration = Duration::from_millis(1_500);

/// What the state answered to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed {
    /// The answer.
    pub response: Response,
    /// The entry that brought it about; an earlier one where the command was a repeat.
    pub index: LogIndex,
    /// A receipt: whoever reads at least this sees what the command did.
    pub token: Token,
}

/// This node's part of the cluster.
#[derive(Clone)]
pub struct Replica {
    parts: Arc<Parts>,
}

impl Replica {
    /// Opens log and state, listens for peers, and takes its place in the cluster where it has one.
    pub fn start(
        config: ReplicaConfig,
        clock: Arc<dyn Clock>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        // The body of an `async fn` is compiled in each crate that awaits it. Here that would be all of openraft.
        Box::pin(async move {
            let parts = Parts::start(config, clock).await?;
            Ok(Self {
                parts: Arc::new(parts),
            })
        })
    }

    /// Forms the cluster of these members, of whom this node is one; harmless where it stands already. Nothing is
    /// formed unless each of them answers at its address and agrees. Returns once this node's state carries the
    /// cluster's name, all within five seconds.
    pub async fn init(&self, members: BTreeMap<NodeId, NodeAddresses>) -> Result<(), InitError> {
        let deadline = Instant::now() + PROPOSE_DEADLINE;
        membership::check(&members)?;
        self.parts.bootstrapper.gather(&members).await?;
        membership::form(self.parts.state.raft(), &members).await?;
        let command = Command::InitCluster(InitCluster {
            cluster: rand::random(),
            hash_key: rand::random(),
            format: self.parts.bootstrapper.common_format(&members).await,
        });
        let proposed = self
            .propose_by(command, deadline)
            .await
            .map_err(|error| InitError::Unfinished(error.to_string()))?;
        if !matches!(
            proposed.response,
            Response::Done | Response::Rejected(Rejection::AlreadyInitialised)
        ) {
            return Err(InitError::Unfinished(format!(
                "it was answered {:?}",
                proposed.response
            )));
        }
        let left = deadline.saturating_duration_since(Instant::now());
        self.await_applied(proposed.index, left)
            .await
            .map_err(|error| InitError::Unfinished(error.to_string()))?;
        // From now on strangers are refused.
        self.parts.cluster();
        Ok(())
    }

    /// Whether `node` answers its peers at this address, and can be a member of this cluster, whose data have `format`.
    pub async fn fits(&self, node: NodeId, peer: &str, format: u32) -> Result<(), Unfit> {
        self.parts.bootstrapper.fits(node, peer, format).await
    }

    /// Says that a command will be proposed in a moment, right after the result is dropped. Until then others wait to
    /// share its batch, but no longer than for the batch that is on its way.
    pub fn announce(&self) -> Announcement {
        self.parts.batcher.announce()
    }

    /// Has the cluster carry out a command, through whichever node leads. An answer comes within five seconds.
    ///
    /// A command larger than [`pushrail_model::limits::ENTRY_BYTES_MAX`] is refused.
    pub async fn propose(&self, command: Command) -> Result<Proposed, ProposeError> {
        self.propose_by(command, Instant::now() + PROPOSE_DEADLINE).await
    }

    /// As [`Replica::propose`], with an answer by `deadline`, where that comes earlier.
    pub async fn propose_by(&self, command: Command, deadline: Instant) -> Result<Proposed, ProposeError> {
        let deadline = deadline.min(Instant::now() + PROPOSE_DEADLINE);
        self.parts.batcher.propose(command, None, deadline).await
    }

    /// As [`Replica::propose_by`], with further commands in the same entry, so that no reader sees a state between
    /// them. They are applied even if `command` is rejected, and their responses are dropped.
    pub async fn propose_together(
        &self,
        command: Command,
        followers: Vec<Command>,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        let deadline = deadline.min(Instant::now() + PROPOSE_DEADLINE);
        self.parts
            .batcher
            .propose_together(command, followers, None, deadline)
            .await
    }

    /// As [`Replica::propose`], but only while this node leads in `term`: a leader's decision dies with its term.
    pub async fn propose_leading(&self, term: u64, command: Command) -> Result<Proposed, ProposeError> {
        let deadline = Instant::now() + PROPOSE_DEADLINE;
        self.parts.batcher.propose(command, Some(term), deadline).await
    }

    /// Runs a query, on a thread that may block, over one view that is as fresh as asked.
    pub async fn read<T: Send + 'static>(
        &self,
        freshness: Freshness,
        query: impl FnOnce(&View) -> T + Send + 'static,
    ) -> Result<Answered<T>, ReadError> {
        self.read_by(freshness, Instant::now() + READ_DEADLINE, query)
            .await
    }

    /// As [`Replica::read`], waiting no longer than until `deadline`.
    pub async fn read_by<T: Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        query: impl FnOnce(&View) -> T + Send + 'static,
    ) -> Result<Answered<T>, ReadError> {
        self.read_prepared(freshness, deadline, async { query }).await
    }

    /// As [`Replica::read_by`], but awaits `prepare` for the query once the state is fresh enough.
    pub async fn read_prepared<T: Send + 'static, Q: FnOnce(&View) -> T + Send + 'static>(
        &self,
        freshness: Freshness,
        deadline: Instant,
        prepare: impl Future<Output = Q>,
    ) -> Result<Answered<T>, ReadError> {
        let begun = self.parts.clock.monotonic();
        let confirmed = self.catch_up(freshness, deadline).await?;
        let query = prepare.await;
        let parts = Arc::clone(&self.parts);
        tokio::task::spawn_blocking(move || {
            let view = parts.state.view();
            let age = if confirmed {
                Some(parts.clock.monotonic().saturating_duration_since(begun))
            } else {
                parts.lease.age(view.applied())
            };
            Answered {
                value: query(&view),
                token: view.token(),
                age,
            }
        })
        .await
        .map_err(|error| ReadError::State(error.to_string()))
    }

    /// Waits until this node's state is as fresh as asked. `true`: the leader has confirmed it.
    async fn catch_up(&self, freshness: Freshness, deadline: Instant) -> Result<bool, ReadError> {
        match freshness {
            Freshness::Local => Ok(false),
            Freshness::AtLeast(token) if token.group != 0 => Err(ReadError::ForeignToken),
            Freshness::AtLeast(token) => {
                let left = deadline.saturating_duration_since(Instant::now());
                self.await_applied(token.index, left).await?;
                Ok(false)
            }
            Freshness::Linearizable => {
                let (_, index) = self.parts.questions.read_index(deadline).await?;
                let left = deadline.saturating_duration_since(Instant::now());
                self.await_applied(index, left).await?;
                Ok(true)
            }
        }
    }

    /// This node's present state, at once.
    pub fn view(&self) -> View {
        self.parts.state.view()
    }

    /// Waits until this node has applied `index`.
    pub async fn await_applied(&self, index: LogIndex, within: Duration) -> Result<(), ReadError> {
        self.parts.state.await_applied(index, within).await
    }

    /// Whether this node may start attempts, and what time it is in the state.
    pub fn lease(&self) -> LeaseView {
        let state = &self.parts.state;
        self.parts.lease.view(state.applied(), state.generation())
    }

    /// Whether an attempt may be started that was decided upon a view of `index`. A lease that was let in again asks
    /// for what was committed by then, and it is the view that must hold it: this node may have applied more since.
    pub fn lease_at(&self, index: LogIndex) -> LeaseView {
        self.parts.lease.view(index, self.parts.state.generation())
    }

    /// The delivery loops say: from now on nothing starts on terms older than `index`. Until they first do, nobody
    /// who waits for a fence of this node is let go.
    pub fn report_fence(&self, index: LogIndex) {
        self.parts.lease.report_fence(index);
    }

    /// The delivery loops say what is before them.
    pub fn report_work(&self, work: Work) {
        self.parts.lease.report_work(work);
    }

    /// Waits until the owner of `shard` starts nothing on terms older than `index`, or may start nothing at all.
    pub async fn await_fence(
        &self,
        shard: ShardId,
        index: LogIndex,
        within: Duration,
    ) -> Result<(), ReadError> {
        self.parts
            .questions
            .await_fence(shard, index, Instant::now() + within)
            .await
    }

    /// Hints from now on.
    pub fn hints(&self) -> HintStream {
        self.parts.hints.listen()
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.parts.node
    }

    /// Returns the binary that this node runs.
    pub fn build(&self) -> Option<&Build> {
        self.parts.build.as_ref()
    }

    /// Its present start.
    pub fn boot(&self) -> BootId {
        self.parts.boot
    }

    /// What this node knows by itself.
    pub fn status(&self) -> Status {
        let core = self.parts.state.raft().metrics().borrow_watched().clone();
        let index = |id: Option<crate::types::LogId>| LogIndex(id.map_or(0, |id| id.index));
        let failed = self.parts.failed.borrow().clone().map(|failure| failure.why);
        let (log_bytes, log_entries) = self.parts.log_size();
        Status {
            node: self.parts.node,
            boot: self.parts.boot,
            cluster: self.parts.cluster(),
            initialised: core.membership_config.nodes().next().is_some(),
            votes: self.parts.peers.votes(),
            role: if failed.is_some() {
                Role::Stopped
            } else {
                role(core.state)
            },
            term: core.current_term,
            leader: core.current_leader.map(NodeId),
            applied: self.parts.state.applied(),
            committed: index(core.local_committed),
            last_log: LogIndex(core.last_log_index.unwrap_or(0)),
            log_bytes,
            log_entries,
            snapshot: core.snapshot.map(|id| LogIndex(id.index)),
            members: membership::members(self.parts.state.raft()),
            failed,
        }
    }

    /// The leader's view of the cluster, asked of it wherever it is.
    pub async fn cluster_status(&self) -> Result<ClusterStatus, ReadError> {
        self.parts
            .questions
            .cluster_status(Instant::now() + STATUS_DEADLINE)
            .await
    }

    /// Whom this node sees, if it leads. Decide upon it, then use [`Replica::propose_leading`].
    pub fn leadership(&self) -> Option<Leadership> {
        let (term, since) = self.parts.lease_table.leading()?;
        let now = self.parts.clock.monotonic();
        let known = self.parts.lease_table.members();
        let membership = membership::present(self.parts.state.raft());
        let voters: Vec<u64> = membership.voter_ids().collect();
        // Of a state that cannot be read everybody else hears, too.
        let wishes = query::members::wishes(&self.parts.state.view()).unwrap_or_default();
        let retiring = steward::retiring(&wishes, &known, now);
        let members = membership.nodes().map(|(&id, _)| {
            let node = NodeId(id);
            let granted = known.get(&node);
            MemberView {
                retiring: retiring.contains(&node),
                node,
                voter: voters.contains(&id),
                last_seen: granted.map(|granted| granted.at),
                lease_over: self.parts.lease_table.is_over(node, now),
                report: granted.map(|granted| granted.report.clone()),
            }
        });
        Some(Leadership {
            term,
            since,
            settled: self.parts.lease_table.is_settled(now),
            members: members.collect(),
        })
    }

    /// Keeps these nodes, whose leases are over, from being granted new ones while their shards are given away in
    /// `term`, until what is returned is dropped; drop it when that is applied here. `None`: decide anew.
    pub fn give_away(&self, term: u64, owners: &BTreeSet<NodeId>) -> Option<GivingAway> {
        let now = self.parts.clock.monotonic();
        self.parts.lease_table.give_away(term, owners, now)
    }

    /// This node is about to stop: the leader, which learns it at once, has its shards moved to the others.
    pub fn leave(&self) {
        self.parts.lease.leave();
    }

    /// Whether it is about to stop: who waits for something here had better ask another node.
    pub fn is_leaving(&self) -> bool {
        self.parts.lease.reported().leaving
    }

    /// Takes this node out of service: its shards and its leadership go to others, and it is given neither again before
    /// [`Replica::resume`] or a restart. It goes on answering, voting and keeping its copy.
    pub fn drain(&self) {
        self.parts.lease.drain(true);
    }

    /// Takes this node back into service.
    pub fn resume(&self) {
        self.parts.lease.drain(false);
    }

    /// Whether this node is out of service.
    pub fn is_drained(&self) -> bool {
        self.parts.lease.reported().drained
    }

    /// This node is about to stop, and all that its attempts brought back is on record.
    pub fn recorded(&self) {
        self.parts.lease.recorded();
    }

    /// Whether the cluster was restored and is not resumed yet: nothing may reach a destination.
    pub fn awaits_resume(&self) -> bool {
        self.parts.awaits_resume()
    }

    /// Whether the voters above their disk reserve are no majority, as the leader last said. Until a leader has
    /// decided, whether this node is below its own reserve.
    pub fn disk_reserve_reached(&self) -> bool {
        self.parts.lease.disk_reserve_reached()
    }

    /// The latest comparison of the nodes' states since this node's start.
    pub fn comparison(&self) -> Option<Comparison> {
        self.parts.verifier.latest()
    }

    /// Makes files of this node's present state, for a backup. It waits for the disk.
    pub fn backup_source(&self) -> Result<BackupSource, StoreError> {
        BackupSource::new(self.parts.snapshots.checkpoint()?)
    }

    /// Figures of the state's database, for metrics. Whoever samples them now and then has a replica that ends soon after a
    /// write in the background has failed, however little is applied meanwhile.
    pub fn store_properties(&self) -> Result<Properties, StoreError> {
        self.parts.state.properties()
    }

    /// Resolves when the replica cannot go on, with the reason: the process must end, non-zero. Never, where the
    /// replica is stopped in order.
    pub fn failed(&self) -> impl Future<Output = Failure> + Send + 'static {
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

    /// Stops in order: no more commands, peers are let go, the core ends, the state is flushed.
    pub async fn stop(self) {
        self.parts.stop().await;
    }
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Shutdown => Role::Stopped,
    }
}
