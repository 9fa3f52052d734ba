//! The size, time and memory limits for scripts, and the reasons for their values.

use std::time::Duration;

const KIB: usize = 1024;
pub(crate) const MIB: usize = 1024 * KIB;

/// The maximum size of a script's source code. It is small because the source is replicated to all nodes, and is sent
/// to the child process with every batch.
pub const SOURCE_BYTES_MAX: usize = 32 * KIB;
/// The maximum size of the body that a transform returns. The body is stored like a payload.
pub(crate) const BODY_BYTES_MAX: usize = MIB;
/// The maximum combined size of the URL and the headers that a transform returns. Common web servers accept no more
/// than this.
pub(crate) const HEAD_BYTES_MAX: usize = 16 * KIB;
/// The maximum size of a script's error message, which is stored with each dead letter.
pub(crate) const MESSAGE_BYTES_MAX: usize = 300;

/// The JavaScript engine's stack limit. It is far below the process's stack size, so that the engine detects deep
/// recursion before the process crashes.
pub(crate) const STACK_BYTES_MAX: usize = MIB;
/// The most memory for the kept runtimes of one child process. It leaves room for a script below `PROCESS_BYTES_MAX`.
pub(crate) const PROCESS_CACHE_BYTES_MAX: usize = 1024 * MIB;
/// A runtime that uses more memory than this between batches is dropped, so that idle tenants use little memory.
pub(crate) const IDLE_BYTES_MAX: usize = 2 * MIB;
/// A runtime is dropped when its cached scripts exceed this total size. Otherwise old versions of scripts, which never
/// run again, would accumulate.
pub(crate) const CACHED_SOURCE_BYTES_MAX: usize = 256 * KIB;
/// The memory limit that the kernel enforces on a child process, in case the JavaScript engine's own limit fails. It
/// includes 1 GiB of address space that the allocator reserves and hardly uses, and `PROCESS_CACHE_BYTES_MAX`.
pub(crate) const PROCESS_BYTES_MAX: u64 = 3 << 30;

/// The maximum number of script runs in one batch. At this batch size, the cost of the round trip to the child process
/// is negligible.
pub(crate) const BATCH_RUNS_MAX: usize = 128;
/// Nothing more is added to a request or a reply once it reaches this size. Requests are kept small because the child
/// may process only a part of a request, and the rest must be sent again.
pub(crate) const BATCH_BYTES: usize = 256 * KIB;
/// The maximum size of a reply from the child. It has room for `BATCH_BYTES` plus one more transform output.
pub(crate) const REPLY_BYTES_MAX: usize = 2 * MIB;
/// The child ends a tenant's batch once it has used this much CPU time, so that other tenants get their turn.
pub(crate) const TIME_SLICE: Duration = Duration::from_millis(20);
/// The CPU time that a tenant is charged for a batch without a reply. It is about that of a long batch.
pub(crate) const LOST_BATCH_TIME: Duration = Duration::from_millis(100);
/// After this many turns for a tenant's normal jobs, its background jobs get one, so that they always advance.
pub(crate) const NORMAL_TURNS_MAX: usize = 4;
/// A child that does not reply within this time is replaced. The timeout is short enough that the script can be retried
/// before the publish call times out.
pub(crate) const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// If a filter hits a limit on this many consecutive events, it fails for all waiting events without being run. This
/// lets the publish call return in time.
pub(crate) const CONSECUTIVE_LIMIT_HITS_MAX: usize = 8;
/// A filter that hit a limit is retried after this many other jobs. That is late enough to spare the retries of a filter
/// that always hits it, and early enough for the event to be accepted in the same publish call.
pub(crate) const FILTER_RETRY_AFTER_JOBS: usize = 2 * CONSECUTIVE_LIMIT_HITS_MAX;
/// The CPU time allowed for creating a runtime and parsing a payload. This work does not count towards the script's own
/// time limit.
pub(crate) const SETUP_TIME: Duration = Duration::from_secs(2);

/// The CPU time limit for checking a filter for common mistakes. If the check takes longer, the filter is accepted.
pub(crate) const LINT_TIME: Duration = Duration::from_millis(250);

/// Returns the CPU time limit of one script run: 50 ms, plus 50 ms for each full 256 KiB of payload.
pub(crate) fn cpu_time_max(payload_bytes: usize) -> Duration {
    Duration::from_millis(50 * (1 + payload_bytes / (256 * KIB)) as u64)
}

/// Returns the memory limit of one script run. It grows with the payload, because parsed JSON with many small objects
/// takes dozens of times the size of its text.
pub(crate) fn memory_bytes_max(payload_bytes: usize) -> usize {
    16 * MIB + 64 * payload_bytes
}
