//! A replica's configuration, and the configuration of the Raft core (openraft) that is derived from it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::SnapshotPolicy;
use pushrail_model::ids::NodeId;
pub use pushrail_rocks::RocksOptions;

use crate::error::StartError;
use crate::status::BuildInfo;
use crate::tls::PeerTls;

/// How long a lease lasts, measured from when it was requested.
pub const LEASE_DURATION: Duration = Duration::from_secs(2);
/// Extra time that the leader waits before it treats a lease as expired, because clocks may run at different rates.
pub const LEASE_MARGIN: Duration = Duration::from_millis(200);
/// How long the leader keeps granting leases to a node that no longer responds to its Raft messages. This is far longer
/// than a slow disk would delay a response.
pub(crate) const REACHABILITY_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a node requests a lease.
pub const LEASE_INTERVAL: Duration = Duration::from_millis(300);
/// How long a proposed command waits for its response before it times out.
pub const PROPOSE_DEADLINE: Duration = Duration::from_millis(4_800);
/// The default limit on the difference between the members' wall clocks.
pub const CLOCK_BOUND: Duration = Duration::from_secs(10);

/// The default rate limit for sending snapshots. It copies 2 TB in under six hours, and fits a link of 1 Gbit/s.
pub const SNAPSHOT_BYTES_PER_SECOND: u64 = 100 * 1024 * 1024;

/// The default time within which erased data is removed from a node's disk.
pub const ERASE_WITHIN: Duration = Duration::from_secs(24 * 60 * 60);

/// The configuration of a replica.
#[derive(Clone)]
pub struct ReplicaConfig {
    /// This node's ID. It never changes and is never reused.
    pub node: NodeId,
    /// The directory that stores the log and the state.
    pub data_dir: PathBuf,
    /// The address to listen on for peer connections.
    pub peer_listen: SocketAddr,
    /// The heartbeat interval and election timeouts.
    pub timings: RaftTimings,
    /// The maximum difference between the members' wall clocks. A leader proposes nothing unless its clock is within
    /// this bound of the clocks of a majority of the members.
    pub clock_bound: Duration,
    /// The policy for the background scrub, which reads the whole state to detect corruption.
    pub scrub: ScrubPolicy,
    /// The memory and file sizes of the state.
    pub store: RocksOptions,
    /// The size limits of the log.
    pub log: LogLimits,
    /// The rate limit for sending snapshots, shared by all transfers from this node.
    pub snapshot_bytes_per_second: u64,
    /// The time within which erased data is removed from the log, the snapshots and the state's files.
    pub erase_within: Duration,
    /// The number of bytes to keep free on this node's disk.
    pub disk_reserve_bytes: u64,
    /// The TLS configuration for peer connections. If `None`, they use plain text.
    pub tls: Option<PeerTls>,
    /// Decides which peers can communicate. Only tests that inject faults block any communication.
    pub filter: Arc<dyn PeerFilter>,
    /// The binary that this node runs, which it reports to the leader.
    pub build: Option<BuildInfo>,
}

impl ReplicaConfig {
    /// Creates a configuration with default settings.
    pub fn new(node: NodeId, data_dir: PathBuf, peer_listen: SocketAddr) -> Self {
        Self {
            node,
            data_dir,
            peer_listen,
            timings: RaftTimings::default(),
            clock_bound: CLOCK_BOUND,
            scrub: ScrubPolicy::default(),
            store: RocksOptions::default(),
            log: LogLimits::default(),
            snapshot_bytes_per_second: SNAPSHOT_BYTES_PER_SECOND,
            erase_within: ERASE_WITHIN,
            disk_reserve_bytes: 0,
            tls: None,
            filter: Arc::new(AllowAllFilter),
            build: None,
        }
    }
}

/// The policy for the background scrub of the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScrubPolicy {
    /// The scrub runs continuously at a rate that follows the size of the state.
    #[default]
    Automatic,
    /// The scrub is disabled.
    Never,
    /// The scrub runs continuously at a limited rate.
    Paced {
        /// The read rate.
        bytes_per_second: u64,
    },
}

/// The sizes above which the log's oldest entries are purged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLimits {
    /// The limit while no member needs the oldest entries. `max` applies instead where it is lower.
    pub target: LogSize,
    /// The limit while entries are kept for a member that is behind.
    pub max: LogSize,
}

/// The size of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogSize {
    /// The size on disk.
    pub bytes: u64,
    /// The number of entries. Each uses about 150 bytes of memory.
    pub entries: u64,
}

impl Default for LogLimits {
    /// Returns limits whose maximum lasts about nine hours at 1,000 events per second.
    fn default() -> Self {
        Self {
            target: LogSize {
                bytes: 1 << 30,
                entries: 250_000,
            },
            max: LogSize {
                bytes: 32 << 30,
                entries: 2_000_000,
            },
        }
    }
}

/// The heartbeat interval and election timeouts of the Raft core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimings {
    /// How often a leader sends heartbeats to its followers.
    pub heartbeat: Duration,
    /// The minimum time that a follower waits without hearing from a leader before it starts an election.
    pub election_min: Duration,
    /// The exclusive upper bound of the election timeout.
    pub election_max: Duration,
}

impl Default for RaftTimings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(500),
            election_max: Duration::from_millis(900),
        }
    }
}

/// Decides which nodes can communicate. Tests use it to simulate network partitions.
pub trait PeerFilter: Send + Sync + 'static {
    /// Whether a message from one node may reach the other.
    fn allows(&self, from: NodeId, to: NodeId) -> bool;
}

/// A filter that allows all messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct AllowAllFilter;

impl PeerFilter for AllowAllFilter {
    fn allows(&self, _from: NodeId, _to: NodeId) -> bool {
        true
    }
}

/// Builds the openraft configuration.
pub(crate) fn openraft_config(timings: &RaftTimings) -> Result<openraft::Config, StartError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    openraft::Config {
        cluster_name: "pushrail".to_owned(),
        heartbeat_interval: millis(timings.heartbeat),
        // A follower that has just acknowledged entries does not also need a heartbeat.
        heartbeat_min_interval: Some(millis(timings.heartbeat) / 2),
        election_timeout_min: millis(timings.election_min),
        election_timeout_max: millis(timings.election_max),
        // With pre-vote, a node that reconnects cannot force a healthy leader to step down.
        enable_pre_vote: Some(true),
        // A leader that restarts must be elected again, because its state may be older than it was before the restart.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        // A leader that has lost its majority may still reach some nodes. Make this interval several election timeouts
        // long, so that those nodes have time to elect a new leader.
        quorum_loss_probe_interval: Some(millis(timings.election_max) * 4),
        // `trim.rs` triggers snapshots and purges when the log exceeds its limits.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        install_snapshot_timeout: 600_000,
        // The byte limit in `limited_get_log_entries` is normally reached before this limit on the number of entries.
        max_payload_entries: 512,
        // A node whose `apply` hangs keeps voting. The waiting commands hold no payloads.
        enable_unbounded_state_machine_buffer: Some(true),
        api_batch_capacity: Some(4096),
        api_batch_linger_ms: Some(0),
        // Retry an unreachable node quickly, because it may be needed for a majority as soon as it is back.
        backoff: Some("50ms 100ms 200ms ..500ms".to_owned()),
        ..openraft::Config::default()
    }
    .validate()
    .map_err(|error| StartError::Setting(format!("invalid Raft timing settings: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_timings_are_valid() {
        assert!(openraft_config(&RaftTimings::default()).is_ok());
    }
}
