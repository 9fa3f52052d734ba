//! Defines the names of all metrics. They are documented in `node/docs/metrics.md`, and a test checks that the two
//! match.

mod catalog;

use std::sync::OnceLock;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use pushrail_api::reasons;
use pushrail_raft::metrics as raft;

pub use catalog::{ALL, MetricSpec, MetricType};

use crate::telemetry;

/// Completed deliveries, by `kind` and `outcome` (`delivered`, `dead`).
pub const DELIVERIES_TOTAL: &str = "pushrail_deliveries_total";
/// Attempts made, by `kind`, `outcome`, `class` and `cause`.
pub const ATTEMPTS_TOTAL: &str = "pushrail_attempts_total";
/// How long an attempt took, by `kind` and `outcome`.
pub const ATTEMPT_DURATION_SECONDS: &str = "pushrail_attempt_duration_seconds";
/// When the last backup from this node was stored.
pub const BACKUP_TIMESTAMP_SECONDS: &str = "pushrail_backup_timestamp_seconds";
/// 1 while a restored cluster waits to be resumed, else 0.
pub const AWAITS_RESUME: &str = "pushrail_awaits_resume";
/// 1 on the leader while automatic disabling is paused, else 0.
pub const AUTO_DISABLE_PAUSED: &str = "pushrail_auto_disable_paused";
/// Retries that were scheduled.
pub const RETRIES_SCHEDULED_TOTAL: &str = "pushrail_retries_scheduled_total";
/// The time from receiving a publish request on this node to acknowledging it.
pub const PUBLISH_ACK_DURATION_SECONDS: &str = "pushrail_publish_ack_duration_seconds";
/// Events not accepted, by `reason`.
pub const PUBLISH_REJECTED_TOTAL: &str = "pushrail_publish_rejected_total";
/// Events that this node acknowledged, by `outcome` (`accepted`, `duplicate`).
pub const PUBLISH_ACKNOWLEDGED_TOTAL: &str = "pushrail_publish_acknowledged_total";
/// The time from accepting an event to delivering it, if the first attempt succeeded.
pub const PUBLISH_TO_RECEIVER_SECONDS: &str = "pushrail_publish_to_receiver_seconds";
/// Calls that failed authentication or authorization, by `reason`.
pub const DENIED_TOTAL: &str = "pushrail_denied_total";
/// Deliveries scheduled in the shards that this node owns.
pub const PENDING: &str = "pushrail_pending";
/// How long the most overdue delivery in this node's shards has been due.
pub const OLDEST_PENDING_AGE_SECONDS: &str = "pushrail_oldest_pending_age_seconds";
/// Dead letters in the cluster, according to this node's state.
pub const DEAD_LETTERS: &str = "pushrail_dead_letters";
/// Items that the leader deleted because their retention period ended, by `what`.
pub const RETENTION_DROPPED_TOTAL: &str = "pushrail_retention_dropped_total";
/// How late the leader's hourly deletion of expired data is.
pub const RETENTION_OVERDUE_SECONDS: &str = "pushrail_retention_overdue_seconds";
/// Attempts in flight on this node.
pub const ATTEMPTS_IN_FLIGHT: &str = "pushrail_attempts_in_flight";
/// Deliveries started on this node whose attempt is not recorded yet.
pub const UNRECORDED: &str = "pushrail_unrecorded";
/// Shards that this node owns.
pub const SHARDS_OWNED: &str = "pushrail_shards_owned";
/// Destinations by the `state` of their credential: `sealed` (encrypted with this node's first key), `retiring`
/// (encrypted with another of its keys), `unsealed` (not encrypted) or `locked` (this node cannot decrypt it).
pub const CREDENTIALS: &str = "pushrail_credentials";
/// Destinations whose credentials this node re-encrypted while it was the leader.
pub const CREDENTIALS_SEALED_ANEW_TOTAL: &str = "pushrail_credentials_sealed_anew_total";
/// When the node's certificates expire, as a Unix timestamp, by `kind`: `client`, `peer`, `peer_ca`.
pub const CERTIFICATE_END_TIMESTAMP_SECONDS: &str = "pushrail_certificate_end_timestamp_seconds";
/// Bytes in the state's memtables.
pub const ROCKSDB_MEMTABLE_BYTES: &str = "pushrail_rocksdb_memtable_bytes";
/// Bytes in the state's block cache.
pub const ROCKSDB_CACHE_BYTES: &str = "pushrail_rocksdb_cache_bytes";
/// Bytes of the state's table files.
pub const ROCKSDB_TABLE_BYTES: &str = "pushrail_rocksdb_table_bytes";
/// Bytes of the state's blob files.
pub const ROCKSDB_BLOB_BYTES: &str = "pushrail_rocksdb_blob_bytes";
/// Bytes that compaction still has to rewrite.
pub const ROCKSDB_COMPACTION_PENDING_BYTES: &str = "pushrail_rocksdb_compaction_pending_bytes";
/// The number of level 0 files in the column family that has the most such files.
pub const ROCKSDB_LEVEL0_FILES: &str = "pushrail_rocksdb_level0_files";
/// Files of each level, by `level`.
pub const ROCKSDB_LEVEL_FILES: &str = "pushrail_rocksdb_level_files";
/// Running flushes and compactions.
pub const ROCKSDB_BACKGROUND_JOBS: &str = "pushrail_rocksdb_background_jobs";
/// Flushes and compactions that failed since the start.
pub const ROCKSDB_BACKGROUND_ERRORS: &str = "pushrail_rocksdb_background_errors";
/// Whether writes are delayed or stopped.
pub const ROCKSDB_WRITES_STALLED: &str = "pushrail_rocksdb_writes_stalled";
/// Results of emails on the leader, by `outcome`.
pub const EMAILS_TOTAL: &str = "pushrail_emails_total";
/// Sampled spans, by `outcome` (`exported`, `failed`, `dropped`).
pub const TRACE_SPANS_TOTAL: &str = "pushrail_trace_spans_total";
/// Always 1, with the label `version`.
pub const BUILD_INFO: &str = "pushrail_build_info";

/// Histogram buckets in seconds. They range from the duration of a request over an idle loopback connection to the
/// default timeout of an attempt.
const SECONDS_BUCKETS: &[f64] = &[
    0.000_25, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 20.0,
];
const COUNT_BUCKETS: &[f64] = &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];
const BYTES_BUCKETS: &[f64] = &[
    256.0,
    1_024.0,
    4_096.0,
    16_384.0,
    65_536.0,
    262_144.0,
    1_048_576.0,
    2_097_152.0,
];

/// Installs the metrics recorder. This happens once per process, so several nodes in one process share their metrics.
pub fn install_recorder() -> &'static PrometheusHandle {
    static HANDLE: OnceLock<PrometheusHandle> = OnceLock::new();
    HANDLE.get_or_init(|| {
        let builder = PrometheusBuilder::new();
        let builder = builder
            .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), SECONDS_BUCKETS)
            .and_then(|builder| {
                builder.set_buckets_for_metric(Matcher::Full(raft::ENTRY_BATCHES.to_owned()), COUNT_BUCKETS)
            })
            .and_then(|builder| {
                builder.set_buckets_for_metric(Matcher::Full(raft::ENTRY_BYTES.to_owned()), BYTES_BUCKETS)
            })
            .expect("the list of histogram buckets is not empty");
        let recorder = builder.build_recorder();
        let handle = recorder.handle();
        // If there is another recorder, as in tests, these metrics stay empty.
        metrics::set_global_recorder(recorder).ok();
        describe_all();
        init_counters_to_zero();
        metrics::gauge!(BUILD_INFO, "version" => env!("CARGO_PKG_VERSION")).set(1.0);
        handle
    })
}

fn describe_all() {
    for metric in ALL {
        match metric.metric_type {
            MetricType::Counter => metrics::describe_counter!(metric.name, metric.description),
            MetricType::Gauge => metrics::describe_gauge!(metric.name, metric.description),
            MetricType::Histogram => metrics::describe_histogram!(metric.name, metric.description),
        }
    }
}

/// The counters that have one label. Each entry has the counter's name, the label's name and the label's usual values.
const KNOWN_LABELS: &[(&str, &str, &[&str])] = &[
    (
        raft::PROPOSE_FAILED_TOTAL,
        "outcome",
        &["not_accepted", "unknown"],
    ),
    (PUBLISH_ACKNOWLEDGED_TOTAL, "outcome", &["accepted", "duplicate"]),
    (
        DENIED_TOTAL,
        "reason",
        &[
            reasons::API_KEY_REQUIRED.name,
            reasons::API_KEY_INVALID.name,
            reasons::NOT_ALLOWED.name,
        ],
    ),
    (
        PUBLISH_REJECTED_TOTAL,
        "reason",
        &[
            reasons::DISK_RESERVE.name,
            reasons::FIELD_INVALID.name,
            reasons::IDEMPOTENCY_KEY_CONFLICT.name,
            reasons::NO_QUORUM.name,
            reasons::TENANT_NOT_FOUND.name,
        ],
    ),
    (
        EMAILS_TOTAL,
        "outcome",
        &["sent", "retried", "failed", "cancelled", "limited"],
    ),
    (TRACE_SPANS_TOTAL, "outcome", &["exported", "failed", "dropped"]),
    (RETRIES_SCHEDULED_TOTAL, "kind", &["webhook"]),
    (raft::PLAIN_CONNECTIONS_TOTAL, "kind", &["client", "http", "peer"]),
    (
        RETENTION_DROPPED_TOTAL,
        "what",
        &[
            "attempt_days",
            "dead_letters",
            "events",
            "idempotency_keys",
            "requests",
        ],
    ),
];

/// Registers the counters with a value of zero, so that rates computed from them include their first increment.
fn init_counters_to_zero() {
    for metric in ALL {
        if metric.metric_type == MetricType::Counter && metric.labels.is_empty() {
            metrics::counter!(metric.name).absolute(0);
        }
    }
    metrics::gauge!(RETENTION_OVERDUE_SECONDS).set(0);
    metrics::gauge!(BACKUP_TIMESTAMP_SECONDS).set(0);
    // Logging starts before the metrics do, so initialize this counter with the number of log lines that have already
    // been dropped.
    metrics::counter!(telemetry::LOG_LINES_DROPPED_TOTAL).absolute(telemetry::dropped_lines());
    for (name, label, values) in KNOWN_LABELS {
        for value in *values {
            metrics::counter!(*name, *label => *value).absolute(0);
        }
    }
}

#[cfg(test)]
mod tests;
