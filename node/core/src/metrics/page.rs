//! Lists every metric with its labels and description, in the same order as `node/docs/metrics.md`.

use pushrail_raft::metrics as raft;

use super::{
    ATTEMPT_DURATION_SECONDS, ATTEMPTS_IN_FLIGHT, ATTEMPTS_TOTAL, AWAITS_RESUME, BACKUP_TIMESTAMP_SECONDS,
    BUILD_INFO, CERTIFICATE_END_TIMESTAMP_SECONDS, CREDENTIALS, CREDENTIALS_SEALED_ANEW_TOTAL, DEAD_LETTERS,
    DELIVERIES_TOTAL, DENIED_TOTAL, OLDEST_PENDING_AGE_SECONDS, PENDING, PUBLISH_ACK_DURATION_SECONDS,
    PUBLISH_ACKNOWLEDGED_TOTAL, PUBLISH_REJECTED_TOTAL, PUBLISH_TO_RECEIVER_SECONDS, RETENTION_DROPPED_TOTAL,
    RETRIES_SCHEDULED_TOTAL, ROCKSDB_BACKGROUND_ERRORS, ROCKSDB_BACKGROUND_JOBS, ROCKSDB_BLOB_BYTES,
    ROCKSDB_CACHE_BYTES, ROCKSDB_COMPACTION_PENDING_BYTES, ROCKSDB_LEVEL_FILES, ROCKSDB_LEVEL0_FILES,
    ROCKSDB_MEMTABLE_BYTES, ROCKSDB_TABLE_BYTES, ROCKSDB_WRITES_STALLED, SHARDS_OWNED, UNRECORDED,
};
use crate::telemetry::LOG_LINES_DROPPED_TOTAL;

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricType {
    /// Only rises.
    Counter,
    /// Rises and falls.
    Gauge,
    /// Counts observations by size.
    Histogram,
}

impl MetricType {
    /// Its name on the page.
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
pub struct Metric {
    /// Its name.
    pub name: &'static str,
    /// Its type.
    pub metric_type: MetricType,
    /// Its labels, all from closed sets.
    pub labels: &'static [&'static str],
    /// Its description.
    pub what: &'static str,
}

const fn metric(
    name: &'static str,
    metric_type: MetricType,
    labels: &'static [&'static str],
    what: &'static str,
) -> Metric {
    Metric {
        name,
        metric_type,
        labels,
        what,
    }
}

/// All metrics, in the order of the page.
pub const ALL: &[Metric] = &[
    metric(
        DELIVERIES_TOTAL,
        MetricType::Counter,
        &["kind", "outcome"],
        "deliveries that came to an end here: `delivered` or `dead`",
    ),
    metric(
        ATTEMPTS_TOTAL,
        MetricType::Counter,
        &["kind", "outcome", "class", "cause"],
        "attempts made by this node; `class` and `cause` are `none` where it was delivered",
    ),
    metric(
        ATTEMPT_DURATION_SECONDS,
        MetricType::Histogram,
        &["kind", "outcome"],
        "how long an attempt took",
    ),
    metric(
        RETRIES_SCHEDULED_TOTAL,
        MetricType::Counter,
        &["kind"],
        "retries that attempts of this node led to",
    ),
    metric(
        PUBLISH_ACKNOWLEDGED_TOTAL,
        MetricType::Counter,
        &["outcome"],
        "events that this node acknowledged: `accepted`, or `duplicate` where the idempotency key was known",
    ),
    metric(
        PUBLISH_TO_RECEIVER_SECONDS,
        MetricType::Histogram,
        &["kind"],
        "from an event's acceptance to its receiver's yes, where the first attempt got one",
    ),
    metric(
        PUBLISH_ACK_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "from the arrival of a publish on this node to its acknowledgement",
    ),
    metric(
        PUBLISH_REJECTED_TOTAL,
        MetricType::Counter,
        &["reason"],
        "events that this node did not accept; the reasons are those of the API's errors",
    ),
    metric(
        DENIED_TOTAL,
        MetricType::Counter,
        &["reason"],
        "calls that this node refused for their API key; the reasons are those of the API's errors",
    ),
    metric(
        PENDING,
        MetricType::Gauge,
        &[],
        "deliveries scheduled in the shards that this node owns",
    ),
    metric(
        OLDEST_PENDING_AGE_SECONDS,
        MetricType::Gauge,
        &[],
        "how long the oldest due delivery of this node's shards has been due, held destinations aside",
    ),
    metric(
        DEAD_LETTERS,
        MetricType::Gauge,
        &[],
        "dead letters of the whole cluster, as this node's state has them; looked up every 5 s, so a scrape may find it that much behind",
    ),
    metric(
        RETENTION_DROPPED_TOTAL,
        MetricType::Counter,
        &["what"],
        "what went because its retention had ended: `attempt_days` (of a tenant), `dead_letters`, `events`, `idempotency_keys`, `requests` (what is left of them); counted by the leader",
    ),
    metric(
        ATTEMPTS_IN_FLIGHT,
        MetricType::Gauge,
        &[],
        "attempts of this node under way",
    ),
    metric(
        UNRECORDED,
        MetricType::Gauge,
        &[],
        "deliveries started here whose attempt is not on record yet",
    ),
    metric(
        SHARDS_OWNED,
        MetricType::Gauge,
        &[],
        "shards that this node delivers for",
    ),
    metric(
        raft::LEASE_REMAINING_SECONDS,
        MetricType::Gauge,
        &[],
        "how long this node may still start attempts without hearing from the leader",
    ),
    metric(
        raft::DRAINED,
        MetricType::Gauge,
        &[],
        "1 while this node is drained, else 0",
    ),
    metric(
        raft::CLOCK_OFFSET_SECONDS,
        MetricType::Gauge,
        &["node"],
        "on the leader: how far a member's wall clock is ahead of the median of a majority's; 0 on one that leads no more, absent where it never did",
    ),
    metric(
        raft::CLOCKS_APART,
        MetricType::Gauge,
        &[],
        "1 on a leader that accepts nothing because its clock and those of a majority differ too far, else 0",
    ),
    metric(
        raft::STATE_TIME_OFFSET_SECONDS,
        MetricType::Gauge,
        &[],
        "on the leader: how far the state's time is ahead of the median of a majority's clocks; elsewhere 0",
    ),
    metric(
        raft::RAFT_IS_LEADER,
        MetricType::Gauge,
        &[],
        "1 while this node leads, else 0",
    ),
    metric(raft::RAFT_TERM, MetricType::Gauge, &[], "the present term"),
    metric(
        raft::RAFT_LEADER_CHANGES_TOTAL,
        MetricType::Counter,
        &[],
        "how often this node saw another leader than before",
    ),
    metric(
        raft::RAFT_APPLIED_LAG_ENTRIES,
        MetricType::Gauge,
        &[],
        "entries known to be committed that this node has not applied",
    ),
    metric(
        raft::RAFT_LOG_BYTES,
        MetricType::Gauge,
        &[],
        "bytes of the log on disk",
    ),
    metric(
        raft::RAFT_LOG_ENTRIES,
        MetricType::Gauge,
        &[],
        "entries that the log holds",
    ),
    metric(
        raft::RAFT_FSYNC_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "how long one fsync of the log took",
    ),
    metric(
        raft::APPLY_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "how long applying one group of entries took",
    ),
    metric(
        raft::RAFT_SNAPSHOT_INDEX,
        MetricType::Gauge,
        &[],
        "the last entry of the newest snapshot, up to which the log may go; 0: the log was short enough so far",
    ),
    metric(
        raft::SNAPSHOTS_INSTALLED_TOTAL,
        MetricType::Counter,
        &[],
        "copies of the state that this node was sent, since it had been away for longer than the log reaches back",
    ),
    metric(
        raft::SNAPSHOT_SENT_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "bytes of such copies that this node sent to others",
    ),
    metric(
        raft::SCRUB_BYTES_TOTAL,
        MetricType::Counter,
        &[],
        "bytes of the state that were read and found whole, in the background",
    ),
    metric(
        raft::SCRUB_ROUNDS_TOTAL,
        MetricType::Counter,
        &[],
        "times that all of the state was read through; what it finds damaged stops the node",
    ),
    metric(
        raft::SCRUB_PROGRESS_RATIO,
        MetricType::Gauge,
        &[],
        "what part of the state the present round has read, 0 to 1",
    ),
    metric(
        raft::ERASURE_PENDING,
        MetricType::Gauge,
        &[],
        "1 while this node's disk may still hold expunged payloads, else 0",
    ),
    metric(
        raft::PROPOSE_DURATION_SECONDS,
        MetricType::Histogram,
        &[],
        "from a command's arrival at the log to its answer",
    ),
    metric(
        raft::PROPOSE_FAILED_TOTAL,
        MetricType::Counter,
        &["outcome"],
        "commands without an answer: `not_accepted` or `unknown`",
    ),
    metric(
        raft::PROPOSE_RESENT_TOTAL,
        MetricType::Counter,
        &[],
        "batches that were sent again",
    ),
    metric(
        raft::ENTRY_BATCHES,
        MetricType::Histogram,
        &[],
        "batches in one entry of this leader",
    ),
    metric(
        raft::ENTRY_BYTES,
        MetricType::Histogram,
        &[],
        "bytes of one entry of this leader",
    ),
    metric(
        CREDENTIALS,
        MetricType::Gauge,
        &["state"],
        "destinations of the whole cluster by how their credentials lie, as this node sees it: `sealed` by its first \
         key, `retiring` under another of its keys, `unsealed`, or `locked`: by a key that it has not got",
    ),
    metric(
        CREDENTIALS_SEALED_ANEW_TOTAL,
        MetricType::Counter,
        &[],
        "destinations whose credentials this node sealed anew while it led",
    ),
    metric(
        CERTIFICATE_END_TIMESTAMP_SECONDS,
        MetricType::Gauge,
        &["kind"],
        "when a certificate that is in use ends, in seconds since 1970: of the ports for callers (`client`), of the port \
         for other nodes (`peer`), and of the authority that ends first (`peer_ca`); the log warns \
         from 14 days before; absent without TLS",
    ),
    metric(
        raft::CONNECTIONS_CLOSED_TOTAL,
        MetricType::Counter,
        &["kind", "reason"],
        "connections that a port (`client` for gRPC, `http`, `peer`) closed to make room (`limit`), or because they \
         missed a deadline (`timeout`)",
    ),
    metric(
        raft::PLAIN_CONNECTIONS_TOTAL,
        MetricType::Counter,
        &["kind"],
        "connections in plain text that ports with a certificate accepted, since `tls.accept_plain` is true: of callers \
         (`client` for gRPC, `http`) and of other nodes (`peer`)",
    ),
    metric(
        raft::DISK_FREE_BYTES,
        MetricType::Gauge,
        &[],
        "free bytes on the disk of the data directory",
    ),
    metric(
        raft::DISK_RESERVE_BYTES,
        MetricType::Gauge,
        &[],
        "this node's `disk.reserve`",
    ),
    metric(
        raft::DISK_RESERVE_REACHED,
        MetricType::Gauge,
        &[],
        "1 while the cluster refuses publishes for want of disk space, else 0",
    ),
    metric(
        raft::STATE_MISMATCH,
        MetricType::Gauge,
        &[],
        "1 if the nodes' states differed at their last comparison, else 0",
    ),
    metric(
        raft::STATE_VERIFIED_TIMESTAMP_SECONDS,
        MetricType::Gauge,
        &[],
        "when this node's state last agreed with a majority, in seconds since 1970; 0: not since its start",
    ),
    metric(
        BACKUP_TIMESTAMP_SECONDS,
        MetricType::Gauge,
        &[],
        "when the last backup from this node was stored, in seconds since 1970; 0: none since its start",
    ),
    metric(
        AWAITS_RESUME,
        MetricType::Gauge,
        &[],
        "1 while a restored cluster waits for `pushrail cluster resume`, else 0",
    ),
    metric(
        ROCKSDB_MEMTABLE_BYTES,
        MetricType::Gauge,
        &[],
        "bytes in the memtables of the state's database",
    ),
    metric(
        ROCKSDB_CACHE_BYTES,
        MetricType::Gauge,
        &[],
        "bytes in its block cache",
    ),
    metric(
        ROCKSDB_TABLE_BYTES,
        MetricType::Gauge,
        &[],
        "bytes of its table files",
    ),
    metric(
        ROCKSDB_BLOB_BYTES,
        MetricType::Gauge,
        &[],
        "bytes of its blob files",
    ),
    metric(
        ROCKSDB_COMPACTION_PENDING_BYTES,
        MetricType::Gauge,
        &[],
        "bytes that its compaction still has to rewrite",
    ),
    metric(
        ROCKSDB_LEVEL0_FILES,
        MetricType::Gauge,
        &[],
        "files of its level 0, in the column family that has most",
    ),
    metric(
        ROCKSDB_LEVEL_FILES,
        MetricType::Gauge,
        &["level"],
        "files of each of its levels, 0 to 6",
    ),
    metric(
        ROCKSDB_BACKGROUND_JOBS,
        MetricType::Gauge,
        &[],
        "flushes and compactions of it under way",
    ),
    metric(
        ROCKSDB_BACKGROUND_ERRORS,
        MetricType::Gauge,
        &[],
        "flushes and compactions of it that failed since the start; the first one ends the node",
    ),
    metric(
        ROCKSDB_WRITES_STALLED,
        MetricType::Gauge,
        &[],
        "1 while writes to it are slowed down or stopped, else 0",
    ),
    metric(
        LOG_LINES_DROPPED_TOTAL,
        MetricType::Counter,
        &[],
        "lines of the process log that stderr did not take: its reader is slow, stuck or gone, or its disk is full",
    ),
    metric(BUILD_INFO, MetricType::Gauge, &["version"], "1"),
];
