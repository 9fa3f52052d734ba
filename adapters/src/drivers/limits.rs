//! The limits of driver processes, each with its reason.

use std::time::Duration;

const MIB: u64 = 1024 * 1024;

/// Returns the memory limit of the driver process that all destinations share. The node's memory budget keeps
/// the requests in flight below half of it, and the rest is for connections and responses.
pub(super) fn shared_process_memory_bytes_max(attempts_max: usize) -> u64 {
    attempts_max.max(512) as u64 * 3 * MIB / 2
}

/// The memory limit of a spare driver process is the shared process's limit divided by this number. A spare process
/// serves one destination. Its limit is lower so that a destination that exhausted the shared process's memory also
/// fails when it runs alone.
pub(super) const SPARE_MEMORY_DIVISOR: u64 = 2;
/// How much writable address space the kernel allows a driver process beyond its memory limit. The allocator and thread
/// stacks reserve far more address space than they use.
pub(super) const RESERVED_BYTES_MAX: u64 = 2048 * MIB;
/// The stack size of the thread that runs the drivers. It equals Rust's default for new threads.
pub(super) const STACK_BYTES: usize = 2 * 1024 * 1024;
/// The maximum size of a message from a driver process. A message holds at most one error for each event of a batch.
pub(super) const REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum number of concurrent relay requests that the node handles for one child.
pub(super) const RELAY_CALLS_MAX: usize = 1024;

/// How often a child reports that its event loop is running.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(500);
/// A driver process that sends no message, not even a heartbeat, for this long is replaced.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);
/// A child gets this long to start, because the binary may have to be read from disk.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(10);
/// A destination's connections are closed after this long without a request.
pub(super) const SESSION_IDLE_MAX: Duration = Duration::from_secs(60);
/// How much longer a destination's unused connections stay open if its server blocks publishers. This exceeds the
/// default delays between retries.
pub(super) const SESSION_BLOCKED_MAX: Duration = Duration::from_secs(8 * 3600);

/// The maximum number of spare driver processes at a time. A spare process serves a single destination that may have
/// caused a crash. One tenant gets at most half of the spare processes.
pub(super) const SPARES_MAX: usize = 6;
/// The maximum number of spare driver processes for each of these two groups of destinations:
///
/// - Isolated destinations, which crashed a process that served only them.
/// - Destinations that are suspected of a crash and were already failing before it.
///
/// Both groups can hang until their attempts time out. The limit leaves the other spare processes for destinations that
/// were healthy.
pub(super) const SPARES_PER_GROUP_MAX: usize = 2;
/// How long a spare driver process accepts requests for its one destination. It then exits, so that another destination
/// can get a spare process.
pub(super) const SPARE_TIME_SLICE: Duration = Duration::from_secs(1);
/// How long a request that needs a driver process of its own waits for one before the request is requeued.
pub(super) const SPARE_WAIT: Duration = Duration::from_secs(1);
/// How long after a destination's last request the node still remembers that the destination caused a driver crash or
/// is suspected of one. This is longer than any retry window.
pub(super) const QUARANTINE_TTL: Duration = Duration::from_secs(8 * 24 * 3600);
