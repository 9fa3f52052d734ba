//! Defines the status of a replica, and the leader's view of the other members.

pub mod health;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use pushrail_model::ids::{BootId, LogIndex, NodeId};
use pushrail_model::shard::ShardId;
use pushrail_model::time::Timestamp;

use crate::disk::DiskSpace;
use crate::types::NodeAddresses;

/// This node's local status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// This node's ID.
    pub node: NodeId,
    /// The boot number of the current start.
    pub boot: BootId,
    /// The cluster ID, once it is known.
    pub cluster: Option<u128>,
    /// Whether this node belongs to a cluster.
    pub initialised: bool,
    /// Whether a node of an existing cluster has addressed this process as a member. If this node is not `initialised`,
    /// it is then joining that cluster, or has lost its data.
    pub contacted: bool,
    /// Whether this node takes part in elections. It does if it was one of the members that formed the cluster, or if
    /// it has ever caught up with a leader.
    pub can_vote: bool,
    /// This node's Raft role.
    pub role: RaftRole,
    /// The current term.
    pub term: u64,
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    /// The applied index.
    pub applied: LogIndex,
    /// The commit index, as known to this node.
    pub committed: LogIndex,
    /// The index of the last log entry.
    pub last_log: LogIndex,
    /// The size of the log on disk.
    pub log_bytes: u64,
    /// The number of entries in the log.
    pub log_entries: u64,
    /// The last index of the newest snapshot. A node takes a snapshot when it needs to purge its log.
    pub snapshot: Option<LogIndex>,
    /// All members and their addresses.
    pub members: Vec<(NodeId, NodeAddresses)>,
    /// The fatal error that stopped the replica, if any.
    pub failed: Option<String>,
}

/// A node's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftRole {
    /// The node orders the log's entries and replicates them.
    Leader,
    /// The node replicates the log and votes.
    Follower,
    /// The node is requesting votes.
    Candidate,
    /// The node replicates the log but does not vote.
    Learner,
    /// The node has stopped.
    Stopped,
}

/// The leader's view of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The leader's node ID.
    pub leader: NodeId,
    /// The leader's term.
    pub term: u64,
    /// The leader's applied index.
    pub applied: LogIndex,
    /// The commit index.
    pub committed: LogIndex,
    /// The index of the leader's last log entry.
    pub last_log: LogIndex,
    /// All members, sorted by ID.
    pub members: Vec<MemberStatus>,
    /// How far the state's time is ahead of the median of a majority's clocks, in microseconds.
    pub time_ahead: Option<i64>,
    /// If clock skew is blocking writes, a description of which nodes differ and by how much.
    pub clock_skew: Option<String>,
}

/// A member as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's node ID.
    pub node: NodeId,
    /// The member's addresses.
    pub addresses: NodeAddresses,
    /// Whether the member is a voter.
    pub voter: bool,
    /// The member's last report to this leader, and its age.
    pub report: Option<(MemberReport, Duration)>,
    /// Whether the member definitely holds no lease, and so cannot start attempts.
    pub lease_expired: bool,
    /// The last index of the leader's log that the member has stored, if known.
    pub matched: Option<LogIndex>,
    /// How far the member's wall clock is ahead of the median of a majority's clocks, in microseconds, if known.
    pub clock_ahead: Option<i64>,
    /// The progress of a snapshot transfer to the member, if one is running.
    pub snapshot_progress: Option<SnapshotProgress>,
}

/// The progress of a snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotProgress {
    /// The number of bytes that the member has received.
    pub sent: u64,
    /// The total size of the snapshot.
    pub bytes: u64,
}

/// The status that a member sends with each lease request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberReport {
    /// The boot number of the member's current process. It increases each time that the member starts.
    pub boot: BootId,
    /// The member's applied index.
    pub applied: LogIndex,
    /// The member promises to start no attempt that is based on a state older than this index.
    pub fence: LogIndex,
    /// The member's wall clock time.
    pub clock: Timestamp,
    /// The newest data format that the member supports.
    pub format: u32,
    /// The pending work of the member's delivery loops.
    pub work: PendingWork,
    /// Whether the member is about to stop, is drained or has withdrawn, so that its shards should move.
    pub leaving: bool,
    /// Whether the leaving member has recorded all its attempts.
    pub attempts_recorded: bool,
    /// Whether the member must get no lease, because it has to catch up first or its disk is stalled.
    pub behind: bool,
    /// Whether the member is out of service until it is resumed or restarted.
    pub drained: bool,
    /// The member's disk space, once it has been measured.
    pub disk: Option<DiskSpace>,
    /// The binary that the member runs. Versions before 0.2.0 do not report it.
    pub build: Option<BuildInfo>,
    /// When the member's TLS certificates expire.
    pub certificates: CertificateExpiry,
    /// The number of destinations whose credentials the member cannot decrypt.
    pub locked_destinations: u64,
}

/// When the TLS certificates that a node uses expire. A field is `None` if the node has no such certificate, or runs a
/// version that does not report it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CertificateExpiry {
    /// The certificate of the gRPC and HTTP ports.
    pub api: Option<Timestamp>,
    /// The certificate for connections between nodes.
    pub peer: Option<Timestamp>,
    /// The first to expire of the certificate authorities that the node trusts for its peers.
    pub peer_ca: Option<Timestamp>,
}

/// Identifies the binary that a node runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuildInfo {
    /// The version, such as `0.2.0`.
    pub version: String,
    /// The abbreviated Git commit, or `unknown`.
    pub commit: String,
}

/// The pending work of a node's delivery loops.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingWork {
    /// The number of scheduled deliveries in the node's shards.
    pub depth: u64,
    /// How long the oldest due delivery has been due, or zero if none is due.
    pub oldest_due_age: Duration,
    /// The number of shards that the node owns, according to its own state.
    pub shards: u32,
    /// The node's recent delivery load, or `None` if it runs a release that does not report it.
    pub load: Option<DeliveryLoad>,
}

/// A node's deliveries in the last few seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveryLoad {
    /// The rate of successful deliveries.
    pub deliveries_per_second: u32,
    /// The rate of successful deliveries in each of the node's busiest shards, per second.
    pub busiest: BTreeMap<ShardId, u32>,
    /// How late deliveries start because the node is short of CPU.
    pub lag: Duration,
    /// The limits that held deliveries back.
    pub limits: BTreeSet<DeliveryLimit>,
}

/// A limit of a node that can make due deliveries wait. The numbers are sent between nodes, and are those of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
pub enum DeliveryLimit {
    /// The setting `delivery.concurrency`.
    Concurrency = 1,
    /// The attempts in flight that the limit on open files allows.
    OpenFiles = 2,
    /// The memory for deliveries.
    Memory = 3,
    /// The setting `delivery.unrecorded_max`.
    Unrecorded = 4,
    /// The time of the script processes.
    Scripts = 5,
    /// The DNS lookups, the connections to databases and brokers, or the driver processes.
    Connections = 6,
    /// The machine's CPU.
    Cpu = 7,
}

/// What the leader knows about its term and the members. The shard balancer bases its decisions on this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderView {
    /// The leader's term. Shard moves are proposed only in this term.
    pub term: u64,
    /// When this node became the leader.
    pub since: Instant,
    /// Whether every lease from a previous leader has expired or been renewed by this leader. No shard may move before
    /// then.
    pub previous_leases_expired: bool,
    /// All members, sorted by ID.
    pub members: Vec<MemberView>,
}

/// The information about a member that the shard balancer needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member's node ID.
    pub node: NodeId,
    /// Whether the member is a voter.
    pub voter: bool,
    /// When the member last reported to this leader.
    pub last_seen: Option<Instant>,
    /// Whether the member definitely holds no lease, so that its shards can be reassigned immediately.
    pub lease_expired: bool,
    /// The member's last report.
    pub report: Option<MemberReport>,
    /// Whether the member is leaving the cluster permanently, so that its shards should move.
    pub retiring: bool,
}
