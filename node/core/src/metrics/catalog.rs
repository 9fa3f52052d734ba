//! Lists every metric with its labels and description, in the same order as `node/docs/metrics.md`.

use pushrail_raft::metrics as raft;

use super::{
    ATTEMPT_DURATION_SECONDS, ATTEMPTS_IN_FLIGHT, ATTEMPTS_TOTAL, AUTO_DISABLE_PAUSED, AWAITS_RESUME,
    BACKUP_TIMESTAMP_SECONDS, BUILD_INFO, CERTIFICATE_END_TIMESTAMP_SECONDS, CREDENTIALS,
    CREDENTIALS_SEALED_ANEW_TOTAL, DEAD_LETTERS, DELIVERIES_TOTAL, DENIED_TOTAL, EMAILS_TOTAL,
    OLDEST_PENDING_AGE_SECONDS, PENDING, PUBLISH_ACK_DURATION_SECONDS, PUBLISH_ACKNOWLEDGED_TOTAL,
    PUBLISH_REJECTED_TOTAL, PUBLISH_TO_RECEIVER_SECONDS, RETENTION_DROPPED_TOTAL, RETENTION_OVERDUE_SECONDS,
    RETRIES_SCHEDULED_TOTAL, ROCKSDB_BACKGROUND_ERRORS, ROCKSDB_BACKGROUND_JOBS, ROCKSDB_BLOB_BYTES,
    ROCKSDB_CACHE_BYTES, ROCKSDB_COMPACTION_PENDING_BYTES, ROCKSDB_LEVEL_FILES, ROCKSDB_LEVEL0_FILES,
    ROCKSDB_MEMTABLE_BYTES, ROCKSDB_TABLE_BYTES, ROCKSDB_WRITES_STALLED, SHARDS_OWNED, TRACE_SPANS_TOTAL,
    UNRECORDED,
};
use crate::telemetry::LOG_LINES_DROPPED_TOTAL;

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricType {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// Counts observations by size.
    Histogram,
}

impl MetricType {
    /// Returns the type's name in `node/docs/metrics.md`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// A metric.
#[derive(Clone, Copy, Debug)]
pub struct MetricSpec {
    /// The metric's name.
    pub name: &'static str,
    /// The metric's type.
    pub metric_type: MetricType,
    /// The metric's label names. Each label has a bounded set of values.
    pub labels: &'static [&'static str],
    /// The metric's description.
    pub description: &'static str,
}

const fn metric(
    name: &'static str,
    metric_type: MetricType,
    labels: &'static [&'static str],
    description: &'static str,
) -> MetricSpec {
    MetricSpec {
        name,
        metric_type,
        labels,
        description,
    }
}

/// All metrics, in the order of `node/docs/metrics.md`.
pub const ALL: &[MetricSpec] = &[
    metric(
        DELIVERIES_TOTAL,
        MetricType::Counter,
        &["kind", "outcome"],
        "Deliveries completed by this node. `kind` is the destination type. `outcome` is `delivered` or `dead`.",
    ),
    metric(
        ATTEMPTS_TOTAL,
        MetricType::Counter,
        &["kind", "outcome", "class", "cause"],
        "Attempts made by this node. `class` and `cause` categorize a failure, and are `none` for a successful \
         attempt.",
    ),
    metric(
        ATTEMPT_DURATION_SECONDS,
        MetricType::Histogram,
        &["kind", "outcome"],
        "Duration of an attempt.",
    ),
    metric(
        RETRIES_SCHEDULED_TOTAL,
        MetricType::Counter,
        &["kind"],
        "Retries scheduled after attempts failed on this node.",
    ),
    metric(
        PUBLISH_ACKNOWLEDGED_TOTAL,
        MetricType::Counter,
        &["outcome"],
        "Events acknowledged by this node. `outcome` is `accepted`, or `duplicate` if the idempotency key was already \
         used.",
    ),
    metric(
        PUBLISH_TO_RECEIVER_SECONDS,
        MetricType::Histogram,
        &["kind"],
        "Time from accepting an event to delivering it, for deliveries whose first attempt succeeded.",
    ),
    metric(
        PUBLISH_ACK_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "Time from receiving a publish request on this node to acknowledging it.",
    ),
    metric(
        PUBLISH_REJECTED_TOTAL,
        MetricType::Counter,
        &["reason"],
        "Events that this node did not accept, by API error reason.",
    ),
    metric(
        DENIED_TOTAL,
        MetricType::Counter,
        &["reason"],
        "Calls to this node that failed authentication or authorization, by API error reason.",
    ),
    metric(
        PENDING,
        MetricType::Gauge,
        &[],
        "Scheduled deliveries in the shards that this node owns.",
    ),
    metric(
        OLDEST_PENDING_AGE_SECONDS,
        MetricType::Gauge,
        &[],
        "How long the most overdue delivery in this node's shards has been waiting since it became due. \
         Excludes destinations that are paused or disabled, or whose credential this node cannot decrypt.",
    ),
    metric(
        DEAD_LETTERS,
        MetricType::Gauge,
        &[],
        "Dead letters in the whole cluster, according to this node. Updated every 5 s.",
    ),
    metric(
        RETENTION_DROPPED_TOTAL,
        MetricType::Counter,
        &["what"],
        "Items deleted because their retention period ended, counted by the leader. `what` is `attempt_days` (one \
         tenant's attempts of one day), `dead_letters`, `events`, `idempotency_keys` or `requests` (stored request \
         ids).",
    ),
    metric(
        RETENTION_OVERDUE_SECONDS,
        MetricType::Gauge,
        &[],
        "How late the leader's hourly deletion of expired data is. Each run has an hour to complete. The value is 0 \
         while retention is on time, and on the other nodes.",
    ),
    metric(
        ATTEMPTS_IN_FLIGHT,
        MetricType::Gauge,
        &[],
        "Attempts in flight on this node.",
    ),
    metric(
        UNRECORDED,
        MetricType::Gauge,
        &[],
        "Deliveries started on this node whose attempt is not recorded yet.",
    ),
    metric(
        SHARDS_OWNED,
        MetricType::Gauge,
        &[],
        "Shards that this node owns, according to its own copy of the state. A node that is stalled or cut off \
         keeps its last value even after its shards have moved.",
    ),
    metric(
        raft::LEASE_REMAINING_SECONDS,
        MetricType::Gauge,
        &[],
        "Time left on this node's lease: how long it can keep starting attempts without hearing from the \
         leader.",
    ),
    metric(
        raft::DRAINED,
        MetricType::Gauge,
        &[],
        "1 if this node is drained (taken out of service until it is resumed or restarted), otherwise 0.",
    ),
    metric(
        raft::NODE_FAULT,
        MetricType::Gauge,
        &["cause"],
        "1 while this node has a fault, otherwise 0. `cause` is `sync_stalled`, `apply_stalled`, `lagging` or \
         `outbound_network`.",
    ),
    metric(
        raft::NODE_WITHDRAWN,
        MetricType::Gauge,
        &["cause"],
        "1 while this node has given up its work because of a fault, otherwise 0. It stays 1 for up to five minutes \
         after the fault has ended.",
    ),
    metric(
        raft::RAFT_SYNC_DELAY_SECONDS,
        MetricType::Gauge,
        &[],
        "The longest sync of the Raft log in the last few seconds, including a sync that has not finished.",
    ),
    metric(
        raft::RAFT_APPLIED_LAG_SECONDS,
        MetricType::Gauge,
        &[],
        "The longest time in the last few seconds from the leader committing an entry to this node applying it.",
    ),
    metric(
        raft::PEER_UNREACHABLE,
        MetricType::Gauge,
        &["peer"],
        "1 while the member with the ID `peer` does not respond to this node, otherwise 0.",
    ),
    metric(
        raft::PEER_ROUND_TRIP_SECONDS,
        MetricType::Gauge,
        &["peer"],
        "Round-trip time from this node to another member. 0 while that member does not respond.",
    ),
    metric(
        raft::MEMBERS,
        MetricType::Gauge,
        &[],
        "Members of the cluster, as this node knows them.",
    ),
    metric(
        raft::MEMBERS_LIVE,
        MetricType::Gauge,
        &[],
        "Members that respond to this node, including the node itself.",
    ),
    metric(
        raft::CLOCK_OFFSET_SECONDS,
        MetricType::Gauge,
        &["node"],
        "How far a member's wall clock is ahead of the median clock of a majority of the nodes. Reported by the \
         leader; 0 on a former leader, and absent on a node that was never the leader.",
    ),
    metric(
        raft::CLOCKS_APART,
        MetricType::Gauge,
        &[],
        "1 if this node is the leader and rejects writes because its clock differs too much from the clocks of \
         a majority of the nodes, otherwise 0.",
    ),
    metric(
        raft::STATE_TIME_OFFSET_SECONDS,
        MetricType::Gauge,
        &[],
        "How far the cluster's time, which is kept in the replicated state, is ahead of the median clock of a \
         majority of the nodes. Reported by the leader; 0 on other nodes.",
    ),
    metric(
        raft::RAFT_IS_LEADER,
        MetricType::Gauge,
        &[],
        "1 if this node is the leader, otherwise 0.",
    ),
    metric(raft::RAFT_TERM, MetricType::Gauge, &[], "The current Raft term."),
    metric(
        raft::RAFT_LEADER_CHANGES_TOTAL,
        MetricType::Counter,
        &[],
        "Leader changes seen by this node.",
    ),
    metric(
        raft::RAFT_APPLIED_LAG_ENTRIES,
        MetricType::Gauge,
        &[],
        "Log entries that the leader has committed and this node has not applied yet.",
    ),
    metric(
        raft::RAFT_LOG_BYTES,
        MetricType::Gauge,
        &[],
        "Size of the Raft log on disk.",
    ),
    metric(
        raft::RAFT_LOG_ENTRIES,
        MetricType::Gauge,
        &[],
        "Entries in the Raft log.",
    ),
    metric(
        raft::RAFT_FSYNC_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "Duration of one fsync of the Raft log.",
    ),
    metric(
        raft::APPLY_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "Time to apply one group of Raft log entries to this node's state.",
    ),
    metric(
        raft::RAFT_SNAPSHOT_INDEX,
        MetricType::Gauge,
        &[],
        "Index of the last Raft log entry that the latest snapshot includes. The log can be purged up to this \
         index. 0 if no snapshot has been needed yet.",
    ),
    metric(
        raft::SNAPSHOTS_INSTALLED_TOTAL,
        MetricType::Counter,
        &[],
        "Snapshots that this node installed because it needed log entries that were already purged.",
    ),
    metric(
        raft::SNAPSHOT_SENT_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "Snapshot bytes that this node sent to other nodes.",
    ),
    metric(
        raft::SNAPSHOT_MISSING_BYTES,
        MetricType::Gauge,
        &[],
        "Disk space that this node lacks to receive the snapshot that it needs, otherwise 0.",
    ),
    metric(
        raft::SCRUB_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "Bytes of this node's stored state that the scrub (a background check for corruption) has read and \
         verified.",
    ),
    metric(
        raft::SCRUB_ROUNDS_TOTAL,
        MetricType::Counter,
        &[],
        "Completed scrubs of the whole state. If a scrub finds corruption, the node stops.",
    ),
    metric(
        raft::SCRUB_PROGRESS_RATIO,
        MetricType::Gauge,
        &[],
        "Fraction of the state that the current scrub has read, from 0 to 1.",
    ),
    metric(
        raft::SCRUB_OVERDUE_SECONDS,
        MetricType::Gauge,
        &[],
        "How long the current scrub has been running beyond 30 days. 0 if it is on time or turned off.",
    ),
    metric(
        raft::ERASURE_PENDING,
        MetricType::Gauge,
        &[],
        "1 if this node's disk may still contain erased payloads, otherwise 0.",
    ),
    metric(
        raft::KEY_ERASURE_PENDING,
        MetricType::Gauge,
        &[],
        "1 if this node's disk may still contain destroyed keys of private events, otherwise 0.",
    ),
    metric(
        raft::ERASURE_OVERDUE_SECONDS,
        MetricType::Gauge,
        &["kind"],
        "Time by which removing erased `payloads` or `keys` from disk exceeds `raft.erase_within`, otherwise 0.",
    ),
    metric(
        raft::PROPOSE_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "Time from proposing a command (a write) to the Raft log until its result arrives.",
    ),
    metric(
        raft::PROPOSE_FAILED_TOTAL,
        MetricType::Counter,
        &["outcome"],
        "Proposed commands that failed without a result. `outcome` is `not_accepted` if the command certainly \
         had no effect, or `unknown` if it may have been applied.",
    ),
    metric(
        raft::PROPOSE_RESENT_TOTAL,
        MetricType::Counter,
        &[],
        "Batches of commands that were resent to the leader.",
    ),
    metric(
        raft::ENTRY_BATCHES,
        MetricType::Histogram,
        &[],
        "Batches of commands in each log entry that this node created as the leader.",
    ),
    metric(
        raft::ENTRY_BYTES,
        MetricType::Histogram,
        &[],
        "Size of each log entry created by this node as the leader.",
    ),
    metric(
        CREDENTIALS,
        MetricType::Gauge,
        &["state"],
        "Destinations in the whole cluster, by how their credentials are encrypted, plus the issuer's signing keys. \
         `state` is `sealed` (with this node's first key), `retiring` (with another of its keys), `unsealed` (not \
         encrypted) or `locked` (with a key that this node does not have).",
    ),
    metric(
        CREDENTIALS_SEALED_ANEW_TOTAL,
        MetricType::Counter,
        &[],
        "Destinations whose credentials this node re-encrypted while it was the leader.",
    ),
    metric(
        CERTIFICATE_END_TIMESTAMP_SECONDS,
        MetricType::Gauge,
        &["kind"],
        "When a certificate in use expires, as a Unix timestamp. `kind` is `client` (gRPC and HTTP ports), \
         `peer` (peer port) or `peer_ca` (the CA certificate that expires first). The node logs warnings during \
         the last 14 days before expiry. Absent without TLS.",
    ),
    metric(
        raft::CONNECTIONS_CLOSED_TOTAL,
        MetricType::Counter,
        &["kind", "reason"],
        "Connections closed by this node. `kind` is the port: `client` (gRPC), `http` or `peer`. `reason` is \
         `limit` (closed to make room for other connections) or `timeout`.",
    ),
    metric(
        raft::PLAIN_CONNECTIONS_TOTAL,
        MetricType::Counter,
        &["kind"],
        "Plaintext connections that a TLS port accepted because `tls.accept_plain` is true. `kind` is the port: \
         `client` (gRPC), `http` or `peer`.",
    ),
    metric(
        raft::DISK_FREE_BYTES,
        MetricType::Gauge,
        &[],
        "Free space on the disk of the data directory.",
    ),
    metric(
        raft::DISK_RESERVE_BYTES,
        MetricType::Gauge,
        &[],
        "The value of the `disk.reserve` setting on this node. The cluster accepts new events only while a \
         majority of the nodes have more free space than their reserve.",
    ),
    metric(
        raft::DISK_RESERVE_REACHED,
        MetricType::Gauge,
        &[],
        "1 if the cluster rejects new events because it is low on disk space, otherwise 0.",
    ),
    metric(
        raft::STATE_MISMATCH,
        MetricType::Gauge,
        &[],
        "1 if the nodes' copies of the replicated state differed when they were last compared, otherwise 0.",
    ),
    metric(
        raft::STATE_VERIFIED_TIMESTAMP_SECONDS,
        MetricType::Gauge,
        &[],
        "When this node's state last matched the state of a majority of the nodes, as a Unix timestamp. 0 if \
         that has not happened since the node started.",
    ),
    metric(
        raft::VERIFICATION_OVERDUE_SECONDS,
        MetricType::Gauge,
        &[],
        "How late the scheduled comparison of the nodes' states is. It must advance within 3 intervals of \
         `state.verify_every`, and cover the whole state within 30. 0 if it is on time or turned off.",
    ),
    metric(
        raft::VERIFICATION_READ_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "Bytes of keys and values that this node has read to compare the nodes' states.",
    ),
    metric(
        BACKUP_TIMESTAMP_SECONDS,
        MetricType::Gauge,
        &[],
        "When the last backup from this node was stored, as a Unix timestamp. 0 if there was none since the node \
         started.",
    ),
    metric(
        AUTO_DISABLE_PAUSED,
        MetricType::Gauge,
        &[],
        "1 on the leader while automatic disabling is paused because nodes cannot connect to destinations, otherwise 0.",
    ),
    metric(
        AWAITS_RESUME,
        MetricType::Gauge,
        &[],
        "1 if the cluster was restored from a backup and is waiting for `pushrail cluster resume`, otherwise 0.",
    ),
    metric(
        ROCKSDB_MEMTABLE_BYTES,
        MetricType::Gauge,
        &[],
        "Size of the RocksDB memtables.",
    ),
    metric(
        ROCKSDB_CACHE_BYTES,
        MetricType::Gauge,
        &[],
        "Size of the data in the RocksDB block cache.",
    ),
    metric(
        ROCKSDB_TABLE_BYTES,
        MetricType::Gauge,
        &[],
        "Size of the RocksDB table files.",
    ),
    metric(
        raft::STATE_ERAS,
        MetricType::Gauge,
        &[],
        "Eras in this node's state. An era holds the events of about a day.",
    ),
    metric(
        raft::STATE_UNSEALED_ERAS,
        MetricType::Gauge,
        &[],
        "Finished eras that this node has not sealed yet.",
    ),
    metric(
        raft::STATE_EVENT_BYTES,
        MetricType::Gauge,
        &[],
        "Size of the files of all eras.",
    ),
    metric(
        raft::STATE_EVENT_WRITTEN_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "Size of the files written for eras, except those that were replaced within half a second.",
    ),
    metric(
        raft::ERASURE_REWRITTEN_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "Size of the files that replaced files with erased payloads.",
    ),
    metric(
        ROCKSDB_BLOB_BYTES,
        MetricType::Gauge,
        &[],
        "Size of the RocksDB blob files.",
    ),
    metric(
        ROCKSDB_COMPACTION_PENDING_BYTES,
        MetricType::Gauge,
        &[],
        "Bytes that RocksDB compaction still has to rewrite.",
    ),
    metric(
        ROCKSDB_LEVEL0_FILES,
        MetricType::Gauge,
        &[],
        "Number of level 0 files in the RocksDB column family that has the most of them.",
    ),
    metric(
        ROCKSDB_LEVEL_FILES,
        MetricType::Gauge,
        &["level"],
        "RocksDB files in each level, from 0 to 6.",
    ),
    metric(
        ROCKSDB_BACKGROUND_JOBS,
        MetricType::Gauge,
        &[],
        "Running RocksDB flushes and compactions.",
    ),
    metric(
        ROCKSDB_BACKGROUND_ERRORS,
        MetricType::Gauge,
        &[],
        "RocksDB flushes and compactions that failed since the node started. The first failure stops the node.",
    ),
    metric(
        ROCKSDB_WRITES_STALLED,
        MetricType::Gauge,
        &[],
        "1 if RocksDB is delaying or blocking writes, otherwise 0.",
    ),
    metric(
        EMAILS_TOTAL,
        MetricType::Counter,
        &["outcome"],
        "Results of emails while this node was the leader. `outcome` is `sent`, `retried`, `failed`, `cancelled` or \
         `limited` (not queued because of the tenant's daily limit).",
    ),
    metric(
        TRACE_SPANS_TOTAL,
        MetricType::Counter,
        &["outcome"],
        "Sampled spans. `outcome` is `exported`, `failed` (the collector did not accept them) or `dropped` (the \
         queue was full).",
    ),
    metric(
        LOG_LINES_DROPPED_TOTAL,
        MetricType::Counter,
        &[],
        "Log lines dropped because they could not be written to stderr: the process that reads stderr is slow, \
         stuck or has exited, or the disk is full.",
    ),
    metric(
        BUILD_INFO,
        MetricType::Gauge,
        &["version"],
        "Always 1. `version` is the version of Pushrail.",
    ),
];
