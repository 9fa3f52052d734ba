//! The names of this crate's metrics.

/// Plaintext connections accepted on a port that has a certificate, by `kind`: `client`, `http`, `peer`.
pub const PLAIN_CONNECTIONS_TOTAL: &str = "pushrail_plain_connections_total";
/// Connections that a port closed, by `kind` (`client`, `http`, `peer`) and `reason` (`limit`, `timeout`).
pub const CONNECTIONS_CLOSED_TOTAL: &str = "pushrail_connections_closed_total";
/// 1 while this node leads, else 0.
pub const RAFT_IS_LEADER: &str = "pushrail_raft_is_leader";
/// The current term.
pub const RAFT_TERM: &str = "pushrail_raft_term";
/// The number of leader changes that this node has seen.
pub const RAFT_LEADER_CHANGES_TOTAL: &str = "pushrail_raft_leader_changes_total";
/// Entries that the leader has committed and this node has not applied.
pub const RAFT_APPLIED_LAG_ENTRIES: &str = "pushrail_raft_applied_lag_entries";
/// The size of the log on disk.
pub const RAFT_LOG_BYTES: &str = "pushrail_raft_log_bytes";
/// The number of entries in the log.
pub const RAFT_LOG_ENTRIES: &str = "pushrail_raft_log_entries";
/// How long one fsync of the log took.
pub const RAFT_FSYNC_DURATION_SECONDS: &str = "pushrail_raft_fsync_duration_seconds";
/// The last index of the newest snapshot.
pub const RAFT_SNAPSHOT_INDEX: &str = "pushrail_raft_snapshot_index";
/// Snapshots that this node has received and installed.
pub const SNAPSHOTS_INSTALLED_TOTAL: &str = "pushrail_snapshots_installed_total";
/// Bytes of snapshots that this node has sent.
pub const SNAPSHOT_SENT_BYTES_TOTAL: &str = "pushrail_snapshot_sent_bytes_total";
/// The disk space that this node lacks for the snapshot that it is offered.
pub const SNAPSHOT_MISSING_BYTES: &str = "pushrail_snapshot_missing_bytes";
/// Bytes of the state that the background scrub has verified.
pub const SCRUB_BYTES_TOTAL: &str = "pushrail_scrub_bytes_total";
/// Completed rounds of the background scrub.
pub const SCRUB_ROUNDS_TOTAL: &str = "pushrail_scrub_rounds_total";
/// The fraction of the state that the current scrub round has read.
pub const SCRUB_PROGRESS_RATIO: &str = "pushrail_scrub_progress_ratio";
/// How long the current scrub round has exceeded its time limit.
pub const SCRUB_OVERDUE_SECONDS: &str = "pushrail_scrub_overdue_seconds";
/// 1 while this node's disk may still hold erased payloads, else 0.
pub const ERASURE_PENDING: &str = "pushrail_erasure_pending";
/// 1 while this node's disk may still hold destroyed keys of private events, else 0.
pub const KEY_ERASURE_PENDING: &str = "pushrail_key_erasure_pending";
/// How long ago erased data should have been removed from this node's disk, by `kind`: `payloads`, `keys`.
pub const ERASURE_OVERDUE_SECONDS: &str = "pushrail_erasure_overdue_seconds";
/// How long applying one group of entries took.
pub const APPLY_DURATION_SECONDS: &str = "pushrail_apply_duration_seconds";
/// The time left on this node's lease, during which it may start attempts.
pub const LEASE_REMAINING_SECONDS: &str = "pushrail_lease_remaining_seconds";
/// 1 while this node is drained, else 0.
pub const DRAINED: &str = "pushrail_drained";
/// How far a member's wall clock is ahead of the median of a majority's clocks, by `node`. Only the leader reports it.
pub const CLOCK_OFFSET_SECONDS: &str = "pushrail_clock_offset_seconds";
/// 1 while this leader has stopped proposing because its clock differs too much from those of a majority of the nodes,
/// else 0.
pub const CLOCKS_APART: &str = "pushrail_clocks_apart";
/// How far the state's time is ahead of the median of a majority's clocks. Only the leader reports it.
pub const STATE_TIME_OFFSET_SECONDS: &str = "pushrail_state_time_offset_seconds";
/// The time from a command's arrival at the batcher to its response.
pub const PROPOSE_DURATION_SECONDS: &str = "pushrail_propose_duration_seconds";
/// Commands that got no response, by `outcome`: `not_accepted`, `unknown`.
pub const PROPOSE_FAILED_TOTAL: &str = "pushrail_propose_failed_total";
/// Batches that were sent again.
pub const PROPOSE_RESENT_TOTAL: &str = "pushrail_propose_resent_total";
/// The number of batches in each entry that this leader proposes.
pub const ENTRY_BATCHES: &str = "pushrail_entry_batches";
/// The size of each entry that this leader proposes.
pub const ENTRY_BYTES: &str = "pushrail_entry_bytes";
/// Free bytes on the disk of the data directory.
pub const DISK_FREE_BYTES: &str = "pushrail_disk_free_bytes";
/// This node's disk reserve.
pub const DISK_RESERVE_BYTES: &str = "pushrail_disk_reserve_bytes";
/// 1 while fewer than a majority of voters are above their disk reserve, else 0.
pub const DISK_RESERVE_REACHED: &str = "pushrail_disk_reserve_reached";
/// 1 if the nodes' states differed at their last comparison, else 0.
pub const STATE_MISMATCH: &str = "pushrail_state_mismatch";
/// When this node's state last agreed with that of a majority.
pub const STATE_VERIFIED_TIMESTAMP_SECONDS: &str = "pushrail_state_verified_timestamp_seconds";
/// How late the scheduled comparison of the nodes' states is.
pub const VERIFICATION_OVERDUE_SECONDS: &str = "pushrail_verification_overdue_seconds";
/// Bytes of keys and values that this node has read for comparisons.
pub const VERIFICATION_READ_BYTES_TOTAL: &str = "pushrail_verification_read_bytes_total";
/// 1 while this node has a fault, else 0, by `cause`: `sync_stalled`, `apply_stalled`, `lagging`, `outbound_network`.
pub const NODE_FAULT: &str = "pushrail_node_fault";
/// 1 while this node has given up its work because of a fault, else 0, by `cause`.
pub const NODE_WITHDRAWN: &str = "pushrail_node_withdrawn";
/// The longest sync of the log in the last few seconds, including one that has not finished.
pub const RAFT_SYNC_DELAY_SECONDS: &str = "pushrail_raft_sync_delay_seconds";
/// How long after the leader has committed an entry this node applies it, at most, in the last few seconds.
pub const RAFT_APPLIED_LAG_SECONDS: &str = "pushrail_raft_applied_lag_seconds";
/// 1 while another member does not respond to this node, else 0, by `peer`.
pub const PEER_UNREACHABLE: &str = "pushrail_peer_unreachable";
/// The round-trip time to another member, by `peer`. It is 0 while the member does not respond.
pub const PEER_ROUND_TRIP_SECONDS: &str = "pushrail_peer_round_trip_seconds";
/// The number of members in the cluster.
pub const MEMBERS: &str = "pushrail_members";
/// The number of members that respond to this node, including itself.
pub const MEMBERS_LIVE: &str = "pushrail_members_live";
/// Eras in this node's state. An era holds the events of about a day.
pub const STATE_ERAS: &str = "pushrail_state_eras";
/// Finished eras that this node has not sealed yet.
pub const STATE_UNSEALED_ERAS: &str = "pushrail_state_unsealed_eras";
/// Size of the files of all eras.
pub const STATE_EVENT_BYTES: &str = "pushrail_state_event_bytes";
/// Size of the files written for eras, except those that were replaced within half a second.
pub const STATE_EVENT_WRITTEN_BYTES_TOTAL: &str = "pushrail_state_event_written_bytes_total";
/// Size of the files that replaced files with erased payloads.
pub const ERASURE_REWRITTEN_BYTES_TOTAL: &str = "pushrail_erasure_rewritten_bytes_total";
