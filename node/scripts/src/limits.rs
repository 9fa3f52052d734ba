//! The limits of scripts, each with its reason.

use std::time::Duration;

const KIB: usize = 1024;
pub(crate) const MIB: usize = 1024 * KIB;

/// Limits a script's text, which is replicated and travels with every batch.
pub const SOURCE_BYTES_MAX: usize = 32 * KIB;
/// The maximum size of a transform's body, which is stored like a payload.
pub(crate) const BODY_BYTES_MAX: usize = MIB;
/// Common web servers accept no more for the URL and the headers together.
pub(crate) const HEAD_BYTES_MAX: usize = 16 * KIB;
/// An error's message is stored with each dead letter.
pub(crate) const MESSAGE_BYTES_MAX: usize = 300;

/// The engine must notice a recursion long before the process's stack ends.
pub(crate) const STACK_BYTES_MAX: usize = MIB;
/// A child keeps the runtimes of this many tenants; building one again takes milliseconds.
pub(crate) const RUNTIMES_MAX: usize = 256;
/// A runtime that uses more memory than this between batches is dropped, so that idle tenants stay small.
pub(crate) const IDLE_BYTES_MAX: i64 = 2 << 20;
/// A runtime is dropped when its cached sources exceed this size, because old versions of scripts are never reused.
pub(crate) const CACHED_SOURCE_BYTES_MAX: usize = 256 * KIB;
/// The kernel enforces this on a child in case the engine's own accounting fails.
pub(crate) const PROCESS_BYTES_MAX: u64 = 2 << 30;

/// A batch of this many runs makes the cost of its round trip negligible.
pub(crate) const BATCH_RUNS_MAX: usize = 128;
/// A request or reply is complete once it reaches this size, because the unprocessed part of a request is resent.
pub(crate) const BATCH_BYTES: usize = 256 * KIB;
/// A reply holds a full batch and one more output at most.
pub(crate) const REPLY_BYTES_MAX: usize = 2 * MIB;
/// A tenant's turn ends once its scripts have used this much CPU time.
pub(crate) const TURN_TIME: Duration = Duration::from_millis(20);
/// An unresponsive child is replaced after this time, which leaves a publisher time for the retry.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// After a filter hits a limit on this many consecutive events, the waiting events fail, so that publishing can
/// respond.
pub(crate) const LIMITS_IN_A_ROW_MAX: usize = 8;
/// Building a runtime and parsing a payload are not the script's work, and have this CPU time of their own.
pub(crate) const SETUP_TIME: Duration = Duration::from_secs(2);

/// Returns a run's CPU time: 50 ms, and as much again for each 256 KiB of payload.
pub(crate) fn cpu_time_max(payload_bytes: usize) -> Duration {
    Duration::from_millis(50 * (1 + payload_bytes / (256 * KIB)) as u64)
}

/// Returns a run's memory. Parsed JSON of small objects takes dozens of times the size of its text.
pub(crate) fn memory_bytes_max(payload_bytes: usize) -> usize {
    16 * MIB + 64 * payload_bytes
}
